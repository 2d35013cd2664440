/*
 * Reads the TLS records of connections to Kafka's ports before Wireshark's TLS dissector does. Wireshark's tap for TLS
 * only has decrypted records, and comes too late to add findings to a frame. crates/kraft-net/src/tls/handshake.rs explains
 * what the records reveal.
 */
#include "parts.h"

#include <epan/conversation.h>
#include <epan/prefs.h>

static dissector_handle_t tls_handle;
static dissector_handle_t records_handle;

/* A record that continues in the next segment comes again, after TCP has reassembled it. */
static int
dissect_records(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)
{
    const kraft_caller caller = kraft_caller_of(pinfo, data);

    if (!PINFO_FD_VISITED(pinfo) && kraft_is_enabled()) {
        kraft_packet packet = kraft_packet_of(pinfo);
        const kraft_segment segment = kraft_segment_of(tvb, NULL);

        packet.connection = kraft_route_payload(kraft_connection_of(pinfo));
        packet.sender_is_b = kraft_sender_is_b(pinfo);
        /* Once further records reveal nothing, TCP calls the TLS dissector directly, which saves time. */
        if (!kraft_on_tls_segment(&packet, &segment))
            kraft_hand_over(pinfo, &caller, pinfo->num + 1, tls_handle);
    }
    /* epan accepts requests for more data only from the dissector directly above TCP. */
    pinfo->can_desegment = pinfo->saved_can_desegment;
    return call_dissector_only(tls_handle, tvb, pinfo, tree, caller.tcp);
}

/*
 * Dissects a segment that begins with a TLS record, on a connection to a port of Kafka. From first_frame on, the
 * connection is TLS.
 */
int
kraft_dissect_tls_records(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, const kraft_caller *caller,
    guint32 first_frame)
{
    if (!tls_handle)
        return 0;
    kraft_hand_over(pinfo, caller, first_frame, records_handle);
    pinfo->can_desegment = pinfo->saved_can_desegment;
    return call_dissector_only(records_handle, tvb, pinfo, tree, caller->tcp);
}

/* Whether Wireshark reads a port as TLS, such as 443. The TLS dissector still gets the records that are read here. */
gboolean
kraft_is_port_of_tls_dissector(guint16 port)
{
    return dissector_get_uint_handle(find_dissector_table("tcp.port"), port) == tls_handle;
}

/* Whether the records of this connection are read, as they are on each port of Kafka. */
gboolean
kraft_reads_tls_records(packet_info *pinfo)
{
    return records_handle && conversation_get_dissector(find_or_create_conversation(pinfo), pinfo->num) == records_handle;
}

/* Reads the further records of a connection on another port, once its plaintext is Kafka. They show alerts. */
void
kraft_start_reading_tls_records(packet_info *pinfo)
{
    conversation_t *conversation = find_or_create_conversation(pinfo);
    dissector_handle_t current = conversation_get_dissector(conversation, pinfo->num);

    /* On a port of TLS, such as 443, the conversation has no dissector of its own. */
    if (tls_handle && !PINFO_FD_VISITED(pinfo) && (current == tls_handle || !current))
        conversation_set_dissector_from_frame_number(conversation, pinfo->num + 1, records_handle);
}

/*
 * The gate of the ports on which only TLS is assumed to be Kafka. Everything else goes to the dissector that had the
 * port, or to the heuristics. A port keeps its gate when it leaves the preference.
 */
static dissector_handle_t gate_handle;
static GHashTable *port_owners;

static int
dissect_port(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)
{
    const kraft_caller caller = kraft_caller_of(pinfo, data);
    const kraft_segment segment = kraft_segment_of(tvb, NULL);
    dissector_handle_t owner =
        (dissector_handle_t)g_hash_table_lookup(port_owners, GUINT_TO_POINTER(pinfo->match_uint));

    if (kraft_is_tls_port((guint16)pinfo->match_uint) && kraft_begins_tls_record(&segment) && kraft_is_enabled())
        return kraft_dissect_tls_records(tvb, pinfo, tree, &caller, pinfo->num);
    pinfo->can_desegment = pinfo->saved_can_desegment;
    return owner ? call_dissector_only(owner, tvb, pinfo, tree, data) : 0;
}

/* Called once per file. What the user has chosen with Decode As stays. */
void
kraft_claim_tls_ports(void)
{
    dissector_table_t table = find_dissector_table("tcp.port");

    for (guint32 port = 1; gate_handle && port <= G_MAXUINT16; port++) {
        dissector_handle_t owner;

        if (!kraft_is_tls_port((guint16)port))
            continue;
        owner = dissector_get_uint_handle(table, port);
        if (owner == gate_handle || owner != dissector_get_default_uint_handle("tcp.port", port))
            continue;
        g_hash_table_insert(port_owners, GUINT_TO_POINTER(port), owner);
        dissector_add_uint("tcp.port", port, gate_handle);
    }
}

void
kraft_register_tls(void)
{
    const char *name = "KRaft if it is TLS";

    tls_handle = find_dissector("tls");
    if (!tls_handle)
        return;
    records_handle = kraft_create_gate(dissect_records, tls_handle, ", seen by KRaft");
    /* It is a part of TCP's protocol, so that the owner of a port gets its segments if KRaft or TLS is disabled. */
    gate_handle = create_dissector_handle(dissect_port,
        kraft_register_gate(name, name, "kraft.gate.tls_port", proto_get_id_by_filter_name("tcp")));
    port_owners = g_hash_table_new(g_direct_hash, g_direct_equal);
}
