/* Carries out the steps that the painter has written. epan copies all texts and bytes, except for the name of the protocol. */
#include "ffi.h"

#include <string.h>

#include <epan/exceptions.h>

/* The copy is valid as long as the packet. */
static tvbuff_t *
add_data_source(const kraft_step *step, const void *data, tvbuff_t *parent, packet_info *pinfo)
{
    const guint32 length = step->data_length;
    const guint8 *copy = wmem_memdup(pinfo->pool, length ? data : "", length ? length : 1);
    tvbuff_t *tvb = tvb_new_child_real_data(parent, copy, length, length);

    add_new_data_source(pinfo, tvb, step->value.name);
    return tvb;
}

/* Returns the new item or buffer, if the step makes one. */
static inline void *
run_step(const kraft_step *step, const void *data, proto_item *item, tvbuff_t *tvb, packet_info *pinfo)
{
    const int id = step->id, start = step->start, length = step->length;
    const char *text = data;

    switch (step->kind) {
    case KRAFT_ADD_ITEM:
        return proto_tree_add_item(item, id, tvb, start, length, ENC_NA);
    case KRAFT_ADD_INT:
        return proto_tree_add_int(item, id, tvb, start, length, (gint32)step->value.integer);
    case KRAFT_ADD_UINT:
        return proto_tree_add_uint(item, id, tvb, start, length, (guint32)step->value.integer);
    case KRAFT_ADD_INT64:
        return proto_tree_add_int64(item, id, tvb, start, length, step->value.integer);
    case KRAFT_ADD_DOUBLE:
        return proto_tree_add_double(item, id, tvb, start, length, step->value.real);
    case KRAFT_ADD_BOOLEAN:
        return proto_tree_add_boolean(item, id, tvb, start, length, (guint8)step->value.integer);
    /* The data is not aligned. */
    case KRAFT_ADD_TIME:
        return proto_tree_add_time(item, id, tvb, start, length, memcpy(&(nstime_t){ 0 }, data, sizeof(nstime_t)));
    case KRAFT_ADD_GUID:
        return proto_tree_add_guid(item, id, tvb, start, length, memcpy(&(e_guid_t){ 0 }, data, sizeof(e_guid_t)));
    case KRAFT_ADD_BYTES:
        return proto_tree_add_bytes_with_length(item, id, tvb, start, length, data, step->data_length);
    case KRAFT_ADD_STRING:
        return proto_tree_add_string(item, id, tvb, start, length, text);
    case KRAFT_ADD_LABEL:
        return proto_tree_add_none_format(item, id, tvb, start, length, "%s", text);
    case KRAFT_ADD_PROTOCOL:
        return proto_tree_add_protocol_format(item, id, tvb, start, length, "%s", text);

    case KRAFT_SET_SUBTREE:
        return proto_item_add_subtree(item, id);
    case KRAFT_SET_GENERATED:
        proto_item_set_generated(item);
        break;
    case KRAFT_SET_HIDDEN:
        proto_item_set_hidden(item);
        break;
    case KRAFT_SET_ORIGIN:
        proto_tree_set_appendix(item, tvb, start, length);
        break;
    case KRAFT_SET_TEXT:
        proto_item_set_text(item, "%s", text);
        break;
    case KRAFT_APPEND_TEXT:
        proto_item_append_text(item, "%s", text);
        break;
    case KRAFT_RESET_COUNT:
        if (item)
            PTREE_DATA(item)->count = 0;
        break;

    case KRAFT_ADD_EXPERT:
        expert_add_info_format(pinfo, item, step->value.expert, "%s", text);
        break;
    case KRAFT_ADD_EXPERT_AT:
        return proto_tree_add_expert_format(item, pinfo, step->value.expert, tvb, start, length, "%s", text);
    case KRAFT_ADD_SEVERITY:
        expert_add_info(pinfo, NULL, step->value.expert);
        break;

    case KRAFT_ADD_DATA_SOURCE:
        return add_data_source(step, data, tvb, pinfo);
    case KRAFT_TAKE_SUBSET:
        return tvb_new_subset_length(tvb, start, length);

    case KRAFT_SET_PROTOCOL:
        col_set_str(pinfo->cinfo, COL_PROTOCOL, step->value.name);
        break;
    case KRAFT_SET_INFO:
        col_add_str(pinfo->cinfo, COL_INFO, text);
        break;
    case KRAFT_APPEND_INFO:
        col_append_str(pinfo->cinfo, COL_INFO, text);
        break;
    case KRAFT_PREPEND_INFO:
        col_prepend_fstr(pinfo->cinfo, COL_INFO, "%s", text);
        break;

    case KRAFT_DEPEND_ON:
        kraft_depend_on(pinfo, (guint32)step->value.integer);
        break;
    }
    return NULL;
}

/* In the function with setjmp, the compiler would keep no variable in a register. */
[[gnu::noinline]] static void
run_steps(const kraft_step *steps, size_t count, const char *data, void **results, packet_info *pinfo)
{
    for (const kraft_step *step = steps; step < steps + count; step++)
        results[step->result] = run_step(step, data + step->data_start, results[step->item], results[step->tvb], pinfo);
}

void
kraft_run_steps(const kraft_step *steps, size_t count, const void *data, void **results, packet_info *pinfo,
    kraft_exception *caught)
{
    KRAFT_CATCHING(run_steps(steps, count, data, results, pinfo), *caught);
}
