/*
 * File > Export Objects, and tshark's --export-objects.
 *
 * A produced record is listed with its response, which has the offset. Records without a response are listed at the end
 * of the capture, which epan does not announce. In tshark, the draw callback of an additional tap listener signals the
 * end. In the GUI, the end is the last frame with a PDU.
 */
#include "parts.h"

#include <epan/export_object.h>

static int objects_tap;

/* The last frame with a PDU. */
static guint32 last_frame;

/* Whether tshark has the option --export-objects for this protocol. */
gboolean
kraft_exports_objects(void)
{
    return kraft_is_tshark() && have_tap_listener(objects_tap);
}

void
kraft_set_last_pdu_frame(guint32 frame)
{
    last_frame = frame;
}

void
kraft_feed_objects(const kraft_pdu *pdu)
{
    if (pdu->first_pass)
        kraft_set_last_pdu_frame(pdu->frame);
    if (!have_tap_listener(objects_tap))
        return;
    kraft_objects_pdu(pdu);
    if (pdu->ordinal == 0)
        tap_queue_packet(objects_tap, pdu->pinfo, NULL);
}

/* Adds a row to the list, which owns the copies of the texts and the bytes. */
void
kraft_add_object(void *list, guint32 frame, const char *topic, const char *content_type, const char *name,
    const guint8 *bytes, size_t length)
{
    const export_object_list_t *objects = list;
    export_object_entry_t *entry = g_new0(export_object_entry_t, 1);

    entry->pkt_num = frame;
    entry->hostname = g_strdup(topic);
    entry->content_type = g_strdup(content_type);
    entry->filename = g_strdup(name);
    entry->payload_len = length;
    entry->payload_data = wmem_memdup(NULL, bytes, length);
    objects->add_entry(objects->gui_data, entry);
}

/* The only list of tshark; NULL before the first packet. */
static void *tshark_list;

static void
finish_tshark_list(void *data _U_)
{
    kraft_objects_finish(tshark_list);
}

static tap_packet_status
objects_packet(void *list, packet_info *pinfo, epan_dissect_t *edt _U_, const void *tap_data _U_, tap_flags_t flags _U_)
{
    const guint32 frame = kraft_frame_of(pinfo);

    kraft_objects_packet(list, frame);
    if (kraft_is_tshark())
        tshark_list = list;
    else if (PINFO_FD_VISITED(pinfo) && frame == last_frame)
        kraft_objects_finish(list);
    return TAP_PACKET_REDRAW;
}

/* tshark starts its export before it opens the file. What was not read is reported even if no packet is tapped. */
static void
on_file_open(void)
{
    static gboolean is_listening;

    if (is_listening || !kraft_exports_objects())
        return;
    is_listening = TRUE;
    kraft_listen("kraft_eo", &tshark_list, NULL, NULL, finish_tshark_list);
}

void
kraft_register_objects(void)
{
    objects_tap = register_export_object(proto_kraft, objects_packet, NULL);
    register_init_routine(on_file_open);
}
