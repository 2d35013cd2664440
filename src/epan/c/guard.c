/*
 * Wraps each function of epan that Rust calls and that may throw an exception.
 *
 * epan throws with longjmp, which must not cross a Rust frame: it would skip destructors and catch_unwind. So each
 * wrapper catches the exception, stores it, and returns NULL. All further calls do nothing, until Rust has returned and
 * the shim takes the exception. build.rs generates no bindings for the wrapped functions.
 */
#include "parts.h"

#include <string.h>

#include <epan/exceptions.h>
#include <epan/proto_data.h>

static kraft_exception pending;

static void
store_exception(unsigned long code, const char *message)
{
    static char *copy;

    /* The text is only valid inside the handler. */
    g_free(copy);
    copy = g_strdup(message);
    pending = (kraft_exception){ .thrown = TRUE, .code = code, .message = copy };
}

/* Returns the exception of a wrapped call, if there is one, and enables the wrappers again. */
kraft_exception
kraft_take_exception(void)
{
    const kraft_exception taken = pending;

    pending.thrown = FALSE;
    return taken;
}

/* Throws the exception of a wrapped call, if there is one. Call this only after Rust has returned. */
void
kraft_rethrow(void)
{
    const kraft_exception taken = kraft_take_exception();

    if (taken.thrown)
        except_throw(XCEPT_GROUP_WIRESHARK, taken.code, taken.message);
}

#define GUARDED(statement)                             \
    if (!pending.thrown) {                             \
        TRY {                                          \
            statement;                                 \
        }                                              \
        CATCH_ALL {                                    \
            store_exception(EXCEPT_CODE, GET_MESSAGE); \
        }                                              \
        ENDTRY;                                        \
    }

#define RETURN_GUARDED(call)      \
    void *volatile result = NULL; \
    GUARDED(result = (call));     \
    return result

/* --- Registration. The arrays must never be freed, except for that of pointers to subtrees. --- */

void
kraft_register_fields(hf_register_info *fields, int count)
{
    GUARDED(proto_register_field_array(proto_kraft, fields, count));
}

void
kraft_register_subtrees(int *const *subtrees, int count)
{
    GUARDED(proto_register_subtree_array(subtrees, count));
}

void
kraft_register_experts(ei_register_info *experts, int count)
{
    GUARDED(expert_register_field_array(expert_register_protocol(proto_kraft), experts, count));
}

/* --- Items. epan copies all texts and bytes. --- */

proto_item *
kraft_add_item(proto_tree *tree, int hf, tvbuff_t *tvb, int start, int length)
{
    RETURN_GUARDED(proto_tree_add_item(tree, hf, tvb, start, length, ENC_NA));
}

proto_item *
kraft_add_int(proto_tree *tree, int hf, tvbuff_t *tvb, int start, int length, gint32 value)
{
    RETURN_GUARDED(proto_tree_add_int(tree, hf, tvb, start, length, value));
}

proto_item *
kraft_add_uint(proto_tree *tree, int hf, tvbuff_t *tvb, int start, int length, guint32 value)
{
    RETURN_GUARDED(proto_tree_add_uint(tree, hf, tvb, start, length, value));
}

proto_item *
kraft_add_int64(proto_tree *tree, int hf, tvbuff_t *tvb, int start, int length, gint64 value)
{
    RETURN_GUARDED(proto_tree_add_int64(tree, hf, tvb, start, length, value));
}

proto_item *
kraft_add_double(proto_tree *tree, int hf, tvbuff_t *tvb, int start, int length, double value)
{
    RETURN_GUARDED(proto_tree_add_double(tree, hf, tvb, start, length, value));
}

proto_item *
kraft_add_boolean(proto_tree *tree, int hf, tvbuff_t *tvb, int start, int length, guint8 value)
{
    RETURN_GUARDED(proto_tree_add_boolean(tree, hf, tvb, start, length, value));
}

proto_item *
kraft_add_string(proto_tree *tree, int hf, tvbuff_t *tvb, int start, int length, const char *value)
{
    RETURN_GUARDED(proto_tree_add_string(tree, hf, tvb, start, length, value));
}

proto_item *
kraft_add_time(proto_tree *tree, int hf, tvbuff_t *tvb, int start, int length, const nstime_t *value)
{
    RETURN_GUARDED(proto_tree_add_time(tree, hf, tvb, start, length, value));
}

proto_item *
kraft_add_guid(proto_tree *tree, int hf, tvbuff_t *tvb, int start, int length, const e_guid_t *value)
{
    RETURN_GUARDED(proto_tree_add_guid(tree, hf, tvb, start, length, value));
}

proto_item *
kraft_add_bytes(proto_tree *tree, int hf, tvbuff_t *tvb, int start, int length, const guint8 *value, int value_length)
{
    RETURN_GUARDED(proto_tree_add_bytes_with_length(tree, hf, tvb, start, length, value, value_length));
}

/* Adds an item without a value. */
proto_item *
kraft_add_none(proto_tree *tree, int hf, tvbuff_t *tvb, int start, int length, const char *label)
{
    RETURN_GUARDED(proto_tree_add_none_format(tree, hf, tvb, start, length, "%s", label));
}

/* Adds an item of the protocol for the first `length` bytes. */
proto_item *
kraft_add_protocol(proto_tree *tree, tvbuff_t *tvb, int length, const char *label)
{
    RETURN_GUARDED(proto_tree_add_protocol_format(tree, proto_kraft, tvb, 0, length, "%s", label));
}

/* Replaces the label of an item. */
void
kraft_set_text(proto_item *item, const char *text)
{
    GUARDED(proto_item_set_text(item, "%s", text));
}

/* Appends to the label of an item. */
void
kraft_append_text(proto_item *item, const char *text)
{
    GUARDED(proto_item_append_text(item, "%s", text));
}

/* Says which bytes a generated item results from. Wireshark highlights them when the user selects the item. */
void
kraft_set_origin(proto_item *item, tvbuff_t *tvb, guint32 start, guint32 length)
{
    GUARDED(proto_tree_set_appendix(item, tvb, start, length));
}

/* --- Expert items --- */

/* The severity in the Expert column, or 0 if it is empty or not shown. */
static guint32
shown_severity(packet_info *pinfo)
{
    const char *shown = pinfo->cinfo ? col_get_text(pinfo->cinfo, COL_EXPERT) : NULL;

    return shown ? str_to_val(shown, expert_severity_vals, 0) : 0;
}

/* epan shows the severity of the last expert item in the column. This restores an earlier one that is higher. */
static void
keep_severity(packet_info *pinfo, guint32 earlier)
{
    if (earlier > 0 && earlier > shown_severity(pinfo))
        col_add_str(pinfo->cinfo, COL_EXPERT, try_val_to_str(earlier, expert_severity_vals));
}

/* Adds an expert item below an item, which may be NULL. */
void
kraft_add_expert(packet_info *pinfo, proto_item *item, expert_field *expert, const char *text)
{
    const guint32 earlier = shown_severity(pinfo);

    GUARDED(expert_add_info_format(pinfo, item, expert, "%s", text));
    keep_severity(pinfo, earlier);
}

/* Adds an expert item for bytes that have no item. */
void
kraft_add_expert_at(proto_tree *tree, packet_info *pinfo, expert_field *expert, tvbuff_t *tvb, int start, int length,
    const char *text)
{
    const guint32 earlier = shown_severity(pinfo);

    GUARDED(proto_tree_add_expert_format(tree, pinfo, expert, tvb, start, length, "%s", text));
    keep_severity(pinfo, earlier);
}

/* Adds an expert item of which only the severity is needed. */
void
kraft_add_severity(packet_info *pinfo, expert_field *expert)
{
    const guint32 earlier = shown_severity(pinfo);

    GUARDED(expert_add_info(pinfo, NULL, expert));
    keep_severity(pinfo, earlier);
}

/* --- Buffers --- */

/* A part of a buffer, as a buffer of its own. */
tvbuff_t *
kraft_new_subset(tvbuff_t *tvb, guint32 start, guint32 length)
{
    RETURN_GUARDED(tvb_new_subset_length(tvb, start, length));
}

static tvbuff_t *
add_data_source(tvbuff_t *parent, packet_info *pinfo, const guint8 *bytes, guint32 length, const char *name)
{
    guint8 *copy = (guint8 *)wmem_memdup(pinfo->pool, length ? bytes : (const guint8 *)"", length ? length : 1);
    tvbuff_t *tvb = tvb_new_child_real_data(parent, copy, length, length);

    add_new_data_source(pinfo, tvb, name);
    return tvb;
}

/*
 * Adds decompressed or reassembled bytes as a data source, which the GUI shows in an additional tab. The copy is valid
 * as long as the packet.
 */
tvbuff_t *
kraft_add_data_source(tvbuff_t *parent, packet_info *pinfo, const guint8 *bytes, guint32 length, const char *name)
{
    RETURN_GUARDED(add_data_source(parent, pinfo, bytes, length, name));
}

/* A copy of a data source. All PDUs in that source share it. */
typedef struct {
    tvbuff_t *source;
    tvbuff_t *copy;
} source_copy;

static tvbuff_t *
copy_of_source(tvbuff_t *source, packet_info *pinfo)
{
    source_copy *last = p_get_proto_data(pinfo->pool, pinfo, proto_kraft, KRAFT_DATA_SOURCE_COPY);
    const guint length = tvb_captured_length(source);

    if (!last) {
        last = wmem_new0(pinfo->pool, source_copy);
        p_add_proto_data(pinfo->pool, pinfo, proto_kraft, KRAFT_DATA_SOURCE_COPY, last);
    }
    if (last->source != source) {
        const guint8 *bytes = tvb_memdup(pinfo->pool, source, 0, length);

        last->copy = tvb_new_child_real_data(source, bytes, length, tvb_reported_length(source));
        last->source = source;
        add_new_data_source(pinfo, last->copy, "Without secrets");
    }
    return last->copy;
}

static tvbuff_t *
move_to_copy(proto_item *item, tvbuff_t *tvb, packet_info *pinfo)
{
    tvbuff_t *copy = copy_of_source(tvb_get_ds_tvb(tvb), pinfo);

    if (item && PITEM_FINFO(item))
        PITEM_FINFO(item)->ds_tvb = copy;
    return tvb_new_subset_length(copy, tvb_raw_offset(tvb), tvb_reported_length(tvb));
}

/*
 * Returns a copy of the buffer of an item, at the same position in a copy of its data source. The output then takes the
 * bytes of the item from there. Its value, which filters read, stays the same.
 */
tvbuff_t *
kraft_move_to_copy(proto_item *item, tvbuff_t *tvb, packet_info *pinfo)
{
    RETURN_GUARDED(move_to_copy(item, tvb, pinfo));
}

/* Overwrites a part of a buffer that kraft_move_to_copy() has returned. */
void
kraft_fill_copy(tvbuff_t *copy, guint32 start, guint32 length, guint8 filler)
{
    if (length > 0)
        GUARDED(memset((guint8 *)tvb_get_ptr(copy, start, length), filler, length));
}
