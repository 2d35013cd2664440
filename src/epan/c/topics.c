/*
 * Passes the keys and values of records to subdissectors. They are selected by topic name in dissector tables, which
 * Decode As and Lua can fill. Other values go to the JSON dissector if they are JSON.
 */
#include "parts.h"

#include <epan/decode_as.h>
#include <epan/exceptions.h>
#include <epan/proto_data.h>
#include <epan/show_exception.h>

/* A key or value that is queued for a subdissector. */
typedef struct {
    dissector_handle_t handle;
    tvbuff_t *tvb;
    proto_tree *tree;
} subdissector_call;

/* The dissectors for values and keys, by topic name. */
static dissector_table_t value_dissectors;
static dissector_table_t key_dissectors;

/* Whether the tables contain any dissectors. */
static gboolean has_subdissectors;

static void
check_table_entry(const gchar *table _U_, ftenum_t selector _U_, gpointer key _U_, gpointer value, gpointer found)
{
    if (dtbl_entry_get_handle((dtbl_entry_t *)value))
        *(gboolean *)found = TRUE;
}

/*
 * Checks the tables once per file, because a lookup for each packet would be slow, and the tables are usually empty.
 * Decode As is loaded before a file is opened, and Wireshark reloads the file when it changes.
 */
void
kraft_check_subdissectors(void)
{
    has_subdissectors = FALSE;
    dissector_table_foreach("kraft.topic", check_table_entry, &has_subdissectors);
    dissector_table_foreach("kraft.topic.key", check_table_entry, &has_subdissectors);
}

gboolean
kraft_has_subdissectors(void)
{
    return has_subdissectors;
}

/* Wireshark's JSON dissector and its protocol; NULL if there is none. */
static dissector_handle_t json_handle;
static const header_field_info *json_protocol;

/* The JSON dissector, if it is enabled and somebody reads its items; otherwise NULL. */
dissector_handle_t
kraft_json_if_needed(gboolean is_visible)
{
    if (!json_handle || (!is_visible && json_protocol->ref_type == HF_REF_TYPE_NONE))
        return NULL;
    return proto_is_protocol_enabled(find_protocol_by_id(json_protocol->id)) ? json_handle : NULL;
}

/* The dissector for the keys or values of a topic, or NULL. Remembers the first topic of the packet for Decode As. */
dissector_handle_t
kraft_find_subdissector(const kraft_pdu *pdu, const char *topic, gboolean is_key)
{
    packet_info *pinfo = pdu->pinfo;

    if (!p_get_proto_data(pinfo->pool, pinfo, proto_kraft, KRAFT_DATA_TOPIC))
        p_add_proto_data(pinfo->pool, pinfo, proto_kraft, KRAFT_DATA_TOPIC, wmem_strdup(pinfo->pool, topic));
    return dissector_get_string_handle(is_key ? key_dissectors : value_dissectors, topic);
}

void
kraft_queue_subdissector(const kraft_pdu *pdu, dissector_handle_t handle, tvbuff_t *tvb, guint32 start,
    guint32 length, proto_tree *tree)
{
    subdissector_call *call = wmem_new(pdu->pinfo->pool, subdissector_call);

    /* If this fails, the shim discards all calls of the PDU. */
    call->tvb = kraft_new_subset(tvb, start, length);
    call->handle = handle;
    call->tree = tree;
    if (!pdu->frame_state->subdissector_calls)
        pdu->frame_state->subdissector_calls = wmem_list_new(pdu->pinfo->pool);
    wmem_list_append(pdu->frame_state->subdissector_calls, call);
}

/*
 * If the dissector fails, the message and the following values are not affected. It leaves no layer in the frame: epan
 * allows only 500, and TCP and TLS find their data by layer numbers, which must not depend on who needs the records.
 */
static void
call_subdissector(const subdissector_call *call, packet_info *pinfo)
{
    const guint layer_count = wmem_list_count(pinfo->layers);
    const guint8 layer = pinfo->curr_layer_num;
    const guint8 protocol_layer = pinfo->curr_proto_layer_num;

    TRY {
        call_dissector_only(call->handle, call->tvb, pinfo, call->tree, NULL);
    }
    CATCH_NONFATAL_ERRORS {
        show_exception(call->tvb, pinfo, call->tree, EXCEPT_CODE, GET_MESSAGE);
    }
    ENDTRY;
    while (wmem_list_count(pinfo->layers) > layer_count)
        wmem_list_remove_frame(pinfo->layers, wmem_list_tail(pinfo->layers));
    pinfo->curr_layer_num = layer;
    pinfo->curr_proto_layer_num = protocol_layer;
}

static void
call_all_subdissectors(wmem_list_t *subdissector_calls, packet_info *pinfo)
{
    for (wmem_list_frame_t *frame = wmem_list_head(subdissector_calls); frame; frame = wmem_list_frame_next(frame))
        call_subdissector((const subdissector_call *)wmem_list_frame_data(frame), pinfo);
}

/*
 * Calls the queued subdissectors. They may throw exceptions or call this dissector again, so Rust must have returned.
 * They must not change the columns.
 */
void
kraft_call_subdissectors(kraft_pdu *pdu)
{
    packet_info *pinfo = pdu->pinfo;
    wmem_list_t *subdissector_calls = pdu->frame_state->subdissector_calls;
    volatile gboolean was_writable;

    if (!subdissector_calls)
        return;
    pdu->frame_state->subdissector_calls = NULL;
    was_writable = col_get_writable(pinfo->cinfo, -1);
    col_set_writable(pinfo->cinfo, -1, FALSE);
    TRY {
        call_all_subdissectors(subdissector_calls, pinfo);
    }
    FINALLY {
        col_set_writable(pinfo->cinfo, -1, was_writable);
    }
    ENDTRY;
}

/* Common formats of records, which Decode As offers for topics. Lua can add others. */
static const char *const formats[] = { "json", "xml", "protobuf", "cbor", "msgpack", "bson", "data-text-lines",
    "data" };

static void
topic_label(packet_info *pinfo, gchar *result)
{
    const char *topic = (const char *)p_get_proto_data(pinfo->pool, pinfo, proto_kraft, KRAFT_DATA_TOPIC);

    snprintf(result, MAX_DECODE_AS_PROMPT_LEN, "Kafka topic %s as", topic ? topic : "(none in this packet)");
}

static gpointer
topic_value(packet_info *pinfo)
{
    return p_get_proto_data(pinfo->pool, pinfo, proto_kraft, KRAFT_DATA_TOPIC);
}

void
kraft_register_topics(void)
{
    static build_valid_func topic_values[] = { topic_value };
    static decode_as_value_t topics = { topic_label, 1, topic_values };
    static decode_as_t value_decode_as = {
        .name = "kraft",
        .table_name = "kraft.topic",
        .num_items = 1,
        .values = &topics,
        .populate_list = decode_as_default_populate_list,
        .reset_value = decode_as_default_reset,
        .change_value = decode_as_default_change,
    };
    static decode_as_t key_decode_as;

    key_decode_as = value_decode_as;
    key_decode_as.table_name = "kraft.topic.key";
    value_dissectors = register_dissector_table("kraft.topic", "Kafka topic (values)", proto_kraft, FT_STRING, FALSE);
    key_dissectors = register_dissector_table("kraft.topic.key", "Kafka topic (keys)", proto_kraft, FT_STRING, FALSE);
    /*
     * For a new row, the dialog selects the table that was registered first in 4.0, and the last one in 4.4. Select
     * values.
     */
#if KRAFT_WIRESHARK >= 404
    register_decode_as(&key_decode_as);
    register_decode_as(&value_decode_as);
#else
    register_decode_as(&value_decode_as);
    register_decode_as(&key_decode_as);
#endif
}

/* Called in the handoff, when all dissectors are registered. */
void
kraft_register_formats(void)
{
    json_handle = find_dissector("json");
    if (json_handle)
        json_protocol = proto_registrar_get_nth(dissector_handle_get_protocol_index(json_handle));
    for (guint i = 0; i < array_length(formats); i++) {
        dissector_handle_t format = find_dissector(formats[i]);

        if (format) {
            dissector_add_for_decode_as("kraft.topic", format);
            dissector_add_for_decode_as("kraft.topic.key", format);
        }
    }
}
