/*
 * Finds the connection of a packet, and reports the state of Wireshark's TCP analysis to Rust.
 *
 * Wireshark calls the dissector only for segments with data, so it never sees a refused SYN. There are three ways to
 * see such frames. A listener on the tap `tcp` is called too late to add items to a frame, and not at all in the first
 * of tshark's two passes. A postdissector is called for every frame of every protocol, which costs time. The dissector
 * of TCP's MSS option is called for each SYN. This file combines the last two.
 */
#include "parts.h"

#include <string.h>

#include <epan/conversation.h>
#include <epan/proto_data.h>

/* The controller ports from the preference. */
static range_t *controller_ports;

/* Called once per file. Preferences are loaded before, and Wireshark reloads the file when they change. */
void
kraft_read_controller_ports(void)
{
    controller_ports = range_copy(wmem_file_scope(), prefs_get_range_value("kraft", "tcp.port"));
    if (controller_ports)
        kraft_file_opened(controller_ports->ranges, controller_ports->nranges);
    else
        kraft_file_opened(NULL, 0);
}

/* Whether the preference contains a port. Wireshark itself keeps calling the dissector for ports that were removed. */
gboolean
kraft_is_controller_port(guint32 port)
{
    return value_is_in_range(controller_ports, port);
}

/* Whether the preference contains this port only. */
gboolean
kraft_is_only_controller_port(guint32 port)
{
    return controller_ports && controller_ports->nranges == 1 && controller_ports->ranges[0].low == port &&
        controller_ports->ranges[0].high == port;
}

/* Whether the sender of a packet is side B. The sides are ordered by port, and then by address. */
gboolean
kraft_source_is_b(packet_info *pinfo)
{
    if (pinfo->srcport != pinfo->destport)
        return pinfo->srcport > pinfo->destport;
    return cmp_address(&pinfo->src, &pinfo->dst) > 0;
}

/*
 * A postdissector is called for every frame, which costs time. Therefore, it is only registered when it is needed: at
 * the first SYN to a port of Kafka (noticed by its MSS option), or at the first Kafka message. It then stays
 * registered. Captures without Kafka are not affected.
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

static gint64
nanoseconds(const nstime_t *time)
{
    return (gint64)time->secs * 1000000000 + time->nsecs;
}

/*
 * The TCP analysis of a conversation. get_tcp_conversation_data() would discard what the analysis has found about this
 * segment.
 */
static const struct tcp_analysis *
analysis_of(conversation_t *conversation)
{
    static int proto_tcp;

    if (!proto_tcp)
        proto_tcp = proto_get_id_by_filter_name("tcp");
    return (const struct tcp_analysis *)conversation_get_proto_data(conversation, proto_tcp);
}

/* The frame and endpoints of a packet. Without its conversation, the port of the server is not looked up. */
kraft_packet
kraft_packet_of(packet_info *pinfo, conversation_t *conversation)
{
    const struct tcp_analysis *tcp = conversation && pinfo->ptype == PT_TCP ? analysis_of(conversation) : NULL;
    gboolean is_b = kraft_source_is_b(pinfo);
    kraft_packet packet = { .sender_is_b = is_b, .server_port = tcp ? tcp->server_port : 0 };

    packet.frame = kraft_frame_of(pinfo);
    packet.time_ns = nanoseconds(&pinfo->abs_ts);
    packet.addresses[is_b] = (const guint8 *)pinfo->src.data;
    packet.address_lengths[is_b] = pinfo->src.len;
    packet.ports[is_b] = pinfo->srcport;
    packet.addresses[!is_b] = (const guint8 *)pinfo->dst.data;
    packet.address_lengths[!is_b] = pinfo->dst.len;
    packet.ports[!is_b] = pinfo->destport;
    return packet;
}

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
    conversation_t *conversation; /* NULL if there is none */
    guint32 connection;           /* from kraft_add_connection() */
    gboolean is_from_first_pass;  /* whether it was looked up on the first pass */
    guint32 stream_count;         /* number of TCP streams at that time */
    cached_endpoint endpoints[2]; /* A and B, as in kraft_pdu */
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

    if (!entry->conversation || !entry->is_from_first_pass || PINFO_FD_VISITED(pinfo))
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
add_to_cache(packet_info *pinfo, conversation_t *conversation, guint32 connection)
{
    cached_connection *entry = cache_slot_of(pinfo);
    gboolean is_b = kraft_source_is_b(pinfo);

    entry->conversation = conversation;
    entry->connection = connection;
    entry->is_from_first_pass = !PINFO_FD_VISITED(pinfo);
    entry->stream_count = get_tcp_stream_count();
    store_endpoint(&entry->endpoints[is_b], &pinfo->src, pinfo->srcport);
    store_endpoint(&entry->endpoints[!is_b], &pinfo->dst, pinfo->destport);
    return entry;
}

static const cached_connection *
connection_of(packet_info *pinfo)
{
    const cached_connection *cached = find_in_cache(pinfo);
    conversation_t *conversation;
    guint32 connection;

    if (cached)
        return cached;
    conversation = find_or_create_conversation(pinfo);
    connection = GPOINTER_TO_UINT(conversation_get_proto_data(conversation, proto_kraft));
    if (connection == 0) {
        const kraft_packet packet = kraft_packet_of(pinfo, conversation);

        connection = kraft_add_connection(&packet);
        conversation_add_proto_data(conversation, proto_kraft, GUINT_TO_POINTER(connection));
        kraft_enable_postdissector();
    }
    return add_to_cache(pinfo, conversation, connection);
}

guint32
kraft_connection_of(packet_info *pinfo)
{
    return connection_of(pinfo)->connection;
}

/* The conversation of a frame in the first pass, even if another dissector processed it; NULL if there is none. */
static conversation_t *
conversation_of_frame(packet_info *pinfo)
{
    const cached_connection *cached = find_in_cache(pinfo);

    return cached ? cached->conversation : find_conversation_pinfo(pinfo, 0);
}

/* The side whose port selected this dissector. With heuristics, match_uint is not a port of this packet. */
static gint
server_by_port(packet_info *pinfo, gboolean source_is_b)
{
    if (pinfo->match_uint == pinfo->destport)
        return !source_is_b;
    return pinfo->match_uint == pinfo->srcport ? source_is_b : -1;
}

/* Whether the TCP header of the current frame has been reported. */
static gboolean is_header_reported;

/*
 * In the first pass, reports the TCP header of each frame of a connection once: before its first PDU, or else at its
 * end.
 */
static void
report_tcp_header(packet_info *pinfo, const struct tcp_analysis *tcp, guint32 connection)
{
    const tcp_analyze_seq_flow_info_t *info = tcp && tcp->fwd ? tcp->fwd->tcp_analyze_seq_info : NULL;
    kraft_tcp_header header = { .connection = connection };

    is_header_reported = TRUE;
    if (!info)
        return;
    /* TCP's analysis has the newest segment with data first. */
    if (info->segments && info->segments->frame == pinfo->num) {
        header.begin = info->segments->seq;
        header.end = info->segments->nextseq;
    }
    header.time_ns = nanoseconds(&pinfo->abs_ts);
    header.sender_is_b = kraft_source_is_b(pinfo);
    header.last_ack = info->lastack;
    header.window = (guint16)tcp->fwd->window;
    header.scale = tcp->fwd->win_scale;
    kraft_on_tcp_header(&header);
}

/* Sets the connection of a PDU, and its sides. */
void
kraft_fill_connection(kraft_pdu *pdu)
{
    packet_info *pinfo = pdu->pinfo;
    const cached_connection *entry = connection_of(pinfo);
    gboolean is_b = kraft_source_is_b(pinfo);

    pdu->connection = entry->connection;
    pdu->sender_is_b = is_b;
    pdu->server = server_by_port(pinfo, is_b);
    if (!is_header_reported && !PINFO_FD_VISITED(pinfo) && pinfo->ptype == PT_TCP)
        report_tcp_header(pinfo, analysis_of(entry->conversation), entry->connection);
}

/* Connections of the previous file are no longer valid. */
void
kraft_clear_connection_cache(void)
{
    memset(cache, 0, sizeof cache);
}

/* The sequence numbers of one direction. */
static kraft_tcp_flow
flow_of(const tcp_flow_t *flow)
{
    const guint8 base_is_known = 1; /* TCP_S_BASE_SEQ_SET of packet-tcp.c */
    const tcp_analyze_seq_flow_info_t *info = flow ? flow->tcp_analyze_seq_info : NULL;

    if (!info)
        return (kraft_tcp_flow){ 0 };
    return (kraft_tcp_flow){
        .has_base = (flow->static_flags & base_is_known) != 0,
        .base = flow->base_seq,
        .next = info->nextseq,
        .last_ack = info->lastack,
        .unacknowledged = info->segments,
    };
}

/*
 * Whether the last two segments of a side are the same, and not acknowledged. TCP's analysis has the newest one first.
 */
static gboolean
repeats_last_segment(const tcp_flow_t *flow)
{
    const tcp_unacked_t *last = flow && flow->tcp_analyze_seq_info ? flow->tcp_analyze_seq_info->segments : NULL;

    return last && last->next && last->next->seq == last->seq;
}

/* The flags TCP_A_... of packet-tcp.c. */
enum {
    LOST_PACKET = 0x0002,
    ACK_LOST_PACKET = 0x0004,
    /* RETRANSMISSION, OUT_OF_ORDER, FAST_RETRANSMISSION, SPURIOUS_RETRANSMISSION */
    ANY_RETRANSMISSION = 0x0001 | 0x0200 | 0x0400 | 0x2000
};

/* Whether TCP's analysis has found any of these about this segment. */
static gboolean
has_flag(const struct tcp_analysis *tcp, guint flags)
{
    return tcp->ta && (tcp->ta->flags & flags) != 0;
}

/* In the first pass, passes the changes after a frame to Rust. */
static void
report_tcp_state(packet_info *pinfo)
{
    conversation_t *conversation = conversation_of_frame(pinfo);
    const struct tcp_analysis *tcp = conversation ? analysis_of(conversation) : NULL;
    guint32 connection;
    kraft_packet packet;
    kraft_tcp_state state;
    gboolean is_relevant;

    if (!tcp)
        return;
    connection = GPOINTER_TO_UINT(conversation_get_proto_data(conversation, proto_kraft));
    if (connection != 0 && !is_header_reported)
        report_tcp_header(pinfo, tcp, connection);
    is_relevant = kraft_is_completeness_relevant(tcp->stream, tcp->conversation_completeness)
        || repeats_last_segment(tcp->fwd)
        || has_flag(tcp, LOST_PACKET | ACK_LOST_PACKET | ANY_RETRANSMISSION);
    if (!is_relevant)
        return;
    /* An ICMP error contains the headers of a packet, but it is not a part of the connection. */
    if (proto_is_frame_protocol(pinfo->layers, "icmp") || proto_is_frame_protocol(pinfo->layers, "icmpv6"))
        return;
    packet = kraft_packet_of(pinfo, conversation);
    packet.connection = connection;
    state.stream = tcp->stream;
    state.completeness = tcp->conversation_completeness;
    state.is_tls = proto_is_frame_protocol(pinfo->layers, "tls");
    state.previous_not_captured = has_flag(tcp, LOST_PACKET);
    state.acks_unseen = has_flag(tcp, ACK_LOST_PACKET);
    state.is_retransmission = has_flag(tcp, ANY_RETRANSMISSION);
    state.sides[packet.sender_is_b] = flow_of(tcp->fwd);
    state.sides[!packet.sender_is_b] = flow_of(tcp->rev);
    kraft_on_tcp_frame(&packet, &state);
}

/* Reports a frame of any protocol at its end, in the first pass. */
void
kraft_report_frame(packet_info *pinfo)
{
    kraft_on_frame(kraft_frame_of(pinfo), nanoseconds(&pinfo->abs_ts), nanoseconds(&pinfo->rel_ts));
    if (pinfo->ptype == PT_TCP)
        report_tcp_state(pinfo);
    is_header_reported = FALSE;
}

/* Wireshark's dissector for the MSS option, which every SYN contains. It still shows the option. */
static dissector_handle_t mss_handle;

static int
dissect_mss(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)
{
    if (!is_postdissector_enabled && kraft_may_be_server_port((guint16)pinfo->destport)
        && proto_is_protocol_enabled(find_protocol_by_id(proto_kraft)))
        kraft_enable_postdissector();
    return call_dissector_only(mss_handle, tvb, pinfo, tree, data);
}

/*
 * Called in the handoff, after TCP has registered its options. TCP shows the name of the dissector's protocol for an
 * option.
 */
void
kraft_register_postdissector(dissector_t postdissector, int protocol)
{
    const guint32 maximum_segment_size = 2; /* RFC 9293, 3.2 */
    dissector_table_t options = find_dissector_table("tcp.option");

    postdissector_handle = create_dissector_handle(postdissector, protocol);
    mss_handle = options ? dissector_get_uint_handle(options, maximum_segment_size) : NULL;
    if (mss_handle)
        dissector_add_uint("tcp.option", maximum_segment_size,
            create_dissector_handle(dissect_mss, dissector_handle_get_protocol_index(mss_handle)));
}
