/*
 * Finds the connection of a packet, and passes each TCP header to Rust.
 *
 * Wireshark calls the dissector only for segments with data, so it never sees a refused SYN or an ACK. A listener on the
 * tap `tcp` is called too late to add items to a frame, and not at all in the first of tshark's two passes. Therefore, a
 * gate in front of Wireshark's TCP dissector reads the headers, and a postdissector shows the findings.
 */
#include "parts.h"

#include <string.h>

#include <epan/conversation.h>
#include <epan/dissectors/packet-ip.h>
#include <epan/proto_data.h>

/* The numbers of protocols in an IP header (IANA). */
#define ICMP_PROTOCOL_NUMBER 1
#define TCP_PROTOCOL_NUMBER 6
#define ICMPV6_PROTOCOL_NUMBER 58

/*
 * A postdissector is called for every frame, which costs time. Therefore, it is only registered when it is needed: for
 * a report, at the first SYN to a port of Kafka, or at the first Kafka message. It then stays registered.
 */
static dissector_handle_t postdissector_handle;
static gboolean is_postdissector_enabled;

void
kraft_enable_postdissector(void)
{
    if (is_postdissector_enabled || !postdissector_handle)
        return;
    is_postdissector_enabled = TRUE;
    register_postdissector(postdissector_handle);
}

/* The connection of a conversation. Each half of a redirected connection is a conversation of its own. */
typedef struct {
    guint32 number;       /* from kraft_add_connection() */
    gboolean is_reversed; /* whether side A by the ports of the conversation is side B of the connection */
} connection_ref;

/* A copy of one endpoint of a connection, which stays valid after the packet. */
typedef struct {
    int type;   /* of the address */
    int length; /* of the address; -1 if the address is too long to be stored */
    guint8 bytes[16];
    guint32 port;
} cached_endpoint;

static gboolean
endpoint_matches(const cached_endpoint *endpoint, const address *addr, guint32 port)
{
    return endpoint->port == port && endpoint->length == addr->len && endpoint->type == addr->type
        && (endpoint->length == 0 || memcmp(endpoint->bytes, addr->data, (size_t)endpoint->length) == 0);
}

static void
store_endpoint(cached_endpoint *endpoint, const address *addr, guint32 port)
{
    endpoint->type = addr->type;
    endpoint->length = addr->len <= (int)sizeof endpoint->bytes ? addr->len : -1;
    if (endpoint->length > 0)
        memcpy(endpoint->bytes, addr->data, (size_t)endpoint->length);
    endpoint->port = port;
}

/*
 * A cache of recent connections, by their ports, because a lookup takes as long as decoding a small message. Valid in
 * the first pass only: later passes see frames in any order, so they always look up the connection. A new TCP stream
 * can be a new conversation with the same addresses and ports, so entries from before the newest stream are not used.
 */
typedef struct {
    connection_ref connection;
    gboolean is_from_first_pass;  /* whether it was looked up on the first pass; false in an empty slot */
    guint32 stream_count;         /* number of TCP streams at that time */
    cached_endpoint endpoints[2]; /* indexed by kraft_source_is_b() */
} cached_connection;

static cached_connection cache[64];

static cached_connection *
cache_slot_of(packet_info *pinfo)
{
    return &cache[(pinfo->srcport ^ pinfo->destport) % G_N_ELEMENTS(cache)];
}

/* The cached connection of a packet; NULL if it is not in the cache. */
static const cached_connection *
find_in_cache(packet_info *pinfo)
{
    const cached_connection *entry = cache_slot_of(pinfo);
    gboolean is_b = kraft_source_is_b(pinfo);

    if (!entry->is_from_first_pass || PINFO_FD_VISITED(pinfo))
        return NULL;
    if (entry->stream_count != get_tcp_stream_count())
        return NULL;
    if (!endpoint_matches(&entry->endpoints[is_b], &pinfo->src, pinfo->srcport))
        return NULL;
    if (!endpoint_matches(&entry->endpoints[!is_b], &pinfo->dst, pinfo->destport))
        return NULL;
    return entry;
}

static const cached_connection *
add_to_cache(packet_info *pinfo, connection_ref connection)
{
    cached_connection *entry = cache_slot_of(pinfo);
    gboolean is_b = kraft_source_is_b(pinfo);

    entry->connection = connection;
    entry->is_from_first_pass = !PINFO_FD_VISITED(pinfo);
    entry->stream_count = get_tcp_stream_count();
    store_endpoint(&entry->endpoints[is_b], &pinfo->src, pinfo->srcport);
    store_endpoint(&entry->endpoints[!is_b], &pinfo->dst, pinfo->destport);
    return entry;
}

/*
 * The conversation of the packet's own addresses, by which the cache is keyed, too. From 4.4 on, the dissector of the
 * PROXY protocol redirects the search to the addresses in its header.
 */
static conversation_t *
own_conversation(packet_info *pinfo)
{
#if KRAFT_WIRESHARK >= 404
    const bool is_redirected = pinfo->use_conv_addr_port_endpoints;
    conversation_t *conversation;

    pinfo->use_conv_addr_port_endpoints = false;
    conversation = find_or_create_conversation(pinfo);
    pinfo->use_conv_addr_port_endpoints = is_redirected;
    return conversation;
#else
    return find_or_create_conversation(pinfo);
#endif
}

static const cached_connection *
connection_of(packet_info *pinfo)
{
    const cached_connection *cached = find_in_cache(pinfo);
    conversation_t *conversation;
    connection_ref *connection;

    if (cached)
        return cached;
    conversation = own_conversation(pinfo);
    connection = (connection_ref *)conversation_get_proto_data(conversation, proto_kraft);
    if (!connection) {
        kraft_packet packet = kraft_packet_of(pinfo);

        connection = wmem_new(wmem_file_scope(), connection_ref);
        connection->number = kraft_add_connection(&packet);
        connection->is_reversed = packet.sender_is_b != kraft_source_is_b(pinfo);
        conversation_add_proto_data(conversation, proto_kraft, connection);
        kraft_enable_postdissector();
    }
    return add_to_cache(pinfo, *connection);
}

guint32
kraft_connection_of(packet_info *pinfo)
{
    return connection_of(pinfo)->connection.number;
}

/* Whether the sender of a packet is side B of its connection. */
gboolean
kraft_sender_is_b(packet_info *pinfo)
{
    return kraft_source_is_b(pinfo) != connection_of(pinfo)->connection.is_reversed;
}

/* The side whose port selected this dissector. With heuristics, match_uint is not a port of this packet. */
static gint
server_by_port(packet_info *pinfo, gboolean source_is_b)
{
    if (pinfo->match_uint == pinfo->destport)
        return !source_is_b;
    return pinfo->match_uint == pinfo->srcport ? source_is_b : -1;
}

/*
 * Makes TCP call a dissector for the connection from first_frame on. Earlier frames must look the same in a second
 * pass. Does nothing unless the caller is TCP.
 */
void
kraft_hand_over(packet_info *pinfo, const kraft_caller *caller, guint32 first_frame, dissector_handle_t handle)
{
    if (caller->layer == KRAFT_FROM_TCP && !PINFO_FD_VISITED(pinfo))
        conversation_set_dissector_from_frame_number(find_or_create_conversation(pinfo), first_frame, handle);
}

/* Sets the connection of a PDU, and its sides. */
void
kraft_fill_connection(kraft_pdu *pdu)
{
    packet_info *pinfo = pdu->pinfo;
    const connection_ref connection = connection_of(pinfo)->connection;
    const gboolean is_b = kraft_source_is_b(pinfo) != connection.is_reversed;

    pdu->connection = PINFO_FD_VISITED(pinfo) ? connection.number : kraft_route_payload(connection.number);
    pdu->sender_is_b = is_b;
    pdu->lacks_direction = pinfo->srcport == pinfo->destport && addresses_equal(&pinfo->src, &pinfo->dst);
    pdu->server = server_by_port(pinfo, is_b);
}

/* Connections of the previous file are no longer valid. */
void
kraft_clear_connection_cache(void)
{
    memset(cache, 0, sizeof cache);
}

static kraft_reclaimer reclaim_conversation;

/* Describes an IP payload. `ip` is what the IP dissector passes to the protocol above it, or NULL. */
static kraft_ip_packet
ip_packet_of(tvbuff_t *tvb, packet_info *pinfo, void *ip)
{
    const ws_ip4 *ipv4 = WS_IP4_PTR(ip);

    return (kraft_ip_packet){
        .frame = kraft_frame_of(pinfo),
        .time_ns = kraft_nanoseconds(&pinfo->abs_ts),
        .source = (const guint8 *)pinfo->src.data,
        .destination = (const guint8 *)pinfo->dst.data,
        .address_length = kraft_ip_length(pinfo),
        .id = ipv4 ? ipv4->ip_id : 0,
        .payload = kraft_segment_of(tvb, NULL),
    };
}

/* Whether Rust needs an IP payload. An ICMP error quotes the start of one, and so does a fragment that is not reassembled. */
static gboolean
is_reported(const packet_info *pinfo)
{
    return !PINFO_FD_VISITED(pinfo) && !pinfo->flags.in_error_pkt && !pinfo->fragmented && kraft_is_enabled();
}

static kraft_tcp_hint
report_tcp_segment(tvbuff_t *tvb, packet_info *pinfo, const proto_tree *tree, void *ip)
{
    const kraft_ip_packet packet = ip_packet_of(tvb, pinfo, ip);
    kraft_tcp_hint hint;

    if (kraft_may_queue(pinfo, tree) && kraft_queue_header(&packet))
        return (kraft_tcp_hint){ 0 };
    hint = kraft_on_tcp_segment(&packet);
    if (hint.may_open)
        kraft_enable_postdissector();
    if (hint.restarts)
        kraft_restart_conversation(tvb, pinfo);
    if (hint.resumes || hint.implied_port)
        reclaim_conversation(pinfo, tvb_get_ntohs(tvb, TCP_SOURCE_PORT_AT),
            tvb_get_ntohs(tvb, TCP_DESTINATION_PORT_AT), hint);
    return hint;
}

static void
report_icmp_message(tvbuff_t *tvb, packet_info *pinfo)
{
    const kraft_ip_packet packet = ip_packet_of(tvb, pinfo, NULL);

    if (kraft_on_icmp_message(&packet).may_open)
        kraft_enable_postdissector();
}

/* Wireshark's own dissectors. */
static dissector_handle_t tcp_handle, icmp_handle, icmpv6_handle;

static int
dissect_tcp_gate(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)
{
    kraft_tcp_hint hint = { 0 };

    if (is_reported(pinfo))
        hint = report_tcp_segment(tvb, pinfo, tree, data);
    if (!PINFO_FD_VISITED(pinfo) && kraft_is_reset(tvb))
        return kraft_dissect_reset(tcp_handle, hint, tvb, pinfo, tree, data);
    return kraft_call_tcp(tcp_handle, hint, tvb, pinfo, tree, data);
}

static int
dissect_icmp_gate(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)
{
    dissector_handle_t owner = pinfo->match_uint == ICMPV6_PROTOCOL_NUMBER ? icmpv6_handle : icmp_handle;

    if (is_reported(pinfo))
        report_icmp_message(tvb, pinfo);
    return call_dissector_only(owner, tvb, pinfo, tree, data);
}

/* Puts a gate in front of the dissector of an IP protocol. Returns that dissector, or NULL if there is none. */
static dissector_handle_t
install_gate(guint32 protocol, dissector_t gate)
{
    dissector_table_t protocols = find_dissector_table("ip.proto");
    dissector_handle_t owner = protocols ? dissector_get_uint_handle(protocols, protocol) : NULL;

    if (owner)
        dissector_add_uint("ip.proto", protocol, kraft_create_gate(gate, owner, ", seen by KRaft"));
    return owner;
}

/* Called in the handoff, after TCP has registered itself. */
void
kraft_register_tcp(dissector_t postdissector, kraft_reclaimer reclaimer)
{
    reclaim_conversation = reclaimer;
    postdissector_handle = create_dissector_handle(postdissector, proto_kraft_gate);
    tcp_handle = install_gate(TCP_PROTOCOL_NUMBER, dissect_tcp_gate);
    icmp_handle = install_gate(ICMP_PROTOCOL_NUMBER, dissect_icmp_gate);
    icmpv6_handle = install_gate(ICMPV6_PROTOCOL_NUMBER, dissect_icmp_gate);
}
