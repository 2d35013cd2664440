/*
 * Reads the TLS records of connections to Kafka's ports before Wireshark's TLS dissector does. Wireshark's tap for TLS only has
 * decrypted records, and comes too late to add findings to a frame. src/net/tls.rs explains what the records reveal.
 */
#include "parts.h"

#include <epan/conversation.h>

static dissector_handle_t tls_handle;
static dissector_handle_t records_handle;

/* The next frames of the connection belong to this dissector. Earlier ones must look the same in a second pass. */
static void
hand_over(packet_info *pinfo, guint32 frame, dissector_handle_t to)
{
    conversation_set_dissector_from_frame_number(find_or_create_conversation(pinfo), frame, to);
}

/* A record that continues in the next segment comes again, when TCP has put it together. */
static int
dissect_records(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)
{
    if (!PINFO_FD_VISITED(pinfo)) {
        kraft_sight sight = kraft_sight_of(pinfo, NULL);
        const kraft_segment segment = kraft_segment_of(tvb, NULL);

        sight.connection = kraft_connection_of(pinfo);
        /* From then on, the connection costs nothing. */
        if (!kraft_see_tls(&sight, &segment))
            hand_over(pinfo, pinfo->num + 1, tls_handle);
    }
    /* epan accepts requests for more data only from the dissector directly above TCP. */
    pinfo->can_desegment = pinfo->saved_can_desegment;
    return call_dissector_only(tls_handle, tvb, pinfo, tree, data);
}

/* Dissects a segment that begins with a TLS record, on a connection to a port of Kafka. From the frame `from` on, all is TLS. */
int
kraft_dissect_tls_records(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data, guint32 from)
{
    if (!tls_handle)
        return 0;
    if (!PINFO_FD_VISITED(pinfo))
        hand_over(pinfo, from, records_handle);
    pinfo->can_desegment = pinfo->saved_can_desegment;
    return call_dissector_only(records_handle, tvb, pinfo, tree, data);
}

void
kraft_register_tls(void)
{
    tls_handle = find_dissector("tls");
    if (tls_handle)
        records_handle = kraft_gate_of(dissect_records, tls_handle, ", seen by KRaft");
}
