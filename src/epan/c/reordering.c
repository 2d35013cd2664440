/*
 * Passes segments to Wireshark's TCP reassembly in the order that reordering/mod.rs has decided on.
 *
 * TCP dissects the header of each segment as usual. If the payload has to wait, or is late, TCP is kept from reassembling it.
 * Afterwards, it gets the bytes that have become readable, as it does from the dissector of a proxy. The first pass records
 * these deliveries, and later passes repeat them.
 */
#include "parts.h"

#include <epan/conversation.h>
#include <epan/exceptions.h>
#include <epan/show_exception.h>

/* The layer numbers that are reserved for each delivery. */
#define LAYERS_PER_DELIVERY 16

/* Further deliveries leave no layers in their frame. epan gives up at 500 (preference gui.max_tree_depth). */
#define MAX_LAYERS 100

/* What the first pass has done with a segment. */
typedef struct {
    guint32 sequence; /* tells it from other segments in a tunnel */
    gboolean replaces_payload;
    wmem_list_t *deliveries; /* of kraft_delivery */
} reordered_segment;

/* By their frames; NULL while there are none. */
static wmem_tree_t *reordered_segments;

static gboolean is_delivering;

/* Whether TCP is dissecting a delivery, and not the payload of a segment. */
gboolean
kraft_is_delivering(void)
{
    return is_delivering;
}

static gboolean is_withholding;

/*
 * Whether TCP is dissecting a segment whose payload belongs to a delivery. If the snap length has cut it, TCP bypasses its
 * reassembly and passes it on anyway.
 */
gboolean
kraft_is_withholding(void)
{
    return is_withholding;
}

void
kraft_clear_reordered_segments(void)
{
    reordered_segments = NULL;
}

/*
 * The conversation in which TCP keeps its state for these ports; NULL if there is none yet. With the preference
 * protocols.conversation_deinterlacing_key, that is not the one by which it finds the next dissector.
 */
conversation_t *
kraft_tcp_conversation(const packet_info *pinfo, guint32 source_port, guint32 destination_port)
{
#if KRAFT_WIRESHARK >= 406
    return find_conversation_strat_xtd(pinfo, pinfo->num, &pinfo->src, &pinfo->dst, CONVERSATION_TCP, source_port,
        destination_port, 0);
#elif KRAFT_WIRESHARK >= 404
    packet_info with_ports = *pinfo;

    with_ports.srcport = source_port;
    with_ports.destport = destination_port;
    return find_conversation_strat(&with_ports, CONVERSATION_TCP, 0);
#else
    return find_conversation(pinfo->num, &pinfo->src, &pinfo->dst, CONVERSATION_TCP, source_port, destination_port, 0);
#endif
}

/* That conversation for a segment, before TCP has read its ports. */
conversation_t *
kraft_conversation_of(tvbuff_t *tvb, const packet_info *pinfo)
{
    return kraft_tcp_conversation(pinfo, tvb_get_ntohs(tvb, TCP_SOURCE_PORT_AT), tvb_get_ntohs(tvb, TCP_DESTINATION_PORT_AT));
}

/* What TCP, whose dissector is `handle`, knows of a conversation; NULL if it knows nothing, or if that is NULL. */
struct tcp_analysis *
kraft_tcp_analysis_of(const conversation_t *conversation, dissector_handle_t handle)
{
    return conversation ? conversation_get_proto_data(conversation, dissector_handle_get_protocol_index(handle)) : NULL;
}

/* A sequence number of the wire, as TCP's reassembly counts it. */
static guint32
sequence_in(const tcp_flow_t *flow, guint32 sequence)
{
    return kraft_prefs.has_relative_sequences ? sequence - flow->base_seq : sequence;
}

/* A list of reassemblies in which the current segment has already begun one. TCP then does no more than label its payload. */
static wmem_tree_t *
placeholder_reassemblies(const tcp_flow_t *flow, guint32 sequence, packet_info *pinfo)
{
    wmem_tree_t *reassemblies = wmem_tree_new(pinfo->pool);
    struct tcp_multisegment_pdu *placeholder = wmem_new0(pinfo->pool, struct tcp_multisegment_pdu);

    placeholder->seq = sequence_in(flow, sequence);
    placeholder->nxtpdu = G_MAXUINT32;
    placeholder->first_frame = pinfo->num;
    wmem_tree_insert32(reassemblies, placeholder->seq, placeholder);
    return reassemblies;
}

/* Lets TCP dissect a segment without reassembling its payload, or passing it on. */
static void
dissect_header(dissector_handle_t handle, struct tcp_analysis *tcp, tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree,
    void *data)
{
    const guint32 sequence = tvb_get_ntohl(tvb, TCP_SEQUENCE_AT);
    wmem_tree_t *const of_flow1 = tcp->flow1.multisegment_pdus;
    wmem_tree_t *const of_flow2 = tcp->flow2.multisegment_pdus;

    /* TCP has not determined the direction yet. */
    tcp->flow1.multisegment_pdus = placeholder_reassemblies(&tcp->flow1, sequence, pinfo);
    tcp->flow2.multisegment_pdus = placeholder_reassemblies(&tcp->flow2, sequence, pinfo);
    is_withholding = TRUE;
    TRY {
        call_dissector_only(handle, tvb, pinfo, tree, data);
    }
    FINALLY {
        is_withholding = FALSE;
        tcp->flow1.multisegment_pdus = of_flow1;
        tcp->flow2.multisegment_pdus = of_flow2;
    }
    ENDTRY;
}

static void
swap_addresses(address *first, address *second)
{
    const address copy = *first;

    *first = *second;
    *second = copy;
}

static void
reverse_direction(packet_info *pinfo)
{
    const guint32 source_port = pinfo->srcport;

    swap_addresses(&pinfo->src, &pinfo->dst);
    swap_addresses(&pinfo->net_src, &pinfo->net_dst);
    pinfo->srcport = pinfo->destport;
    pinfo->destport = source_port;
}

static void
reassemble(const kraft_delivery *delivery, conversation_t *conversation, tvbuff_t *bytes, packet_info *pinfo,
    proto_tree *tree)
{
    struct tcp_analysis *tcp = get_tcp_conversation_data(conversation, pinfo);
    const guint32 sequence = sequence_in(tcp->fwd, delivery->sequence);
    struct tcpinfo info = { .seq = sequence, .nxtseq = sequence + delivery->length, .flags = TH_ACK };

    /* The result of the sequence analysis, which calls a late segment a retransmission. */
    tcp->ta = NULL;
    /* As TCP sets it: epan lowers it once on the way to the next dissector, and a truncated segment is not reassembled. */
    pinfo->can_desegment = delivery->captured_length == delivery->length ? 2 : 0;
    dissect_tcp_payload(bytes, pinfo, 0, info.seq, info.nxtseq, pinfo->srcport, pinfo->destport, tree, NULL, tcp, &info);
}

static void
depend_on_frames_of(const kraft_delivery *delivery, packet_info *pinfo)
{
    for (guint32 i = 0; i < delivery->frame_count; i++) {
        if (delivery->frames[i] != pinfo->num)
            kraft_depend_on(pinfo, delivery->frames[i]);
    }
}

/* Lets TCP dissect a delivery. An exception is shown, so that the next delivery is not lost. */
static void
dissect_delivery(const kraft_delivery *delivery, conversation_t *conversation, tvbuff_t *tvb, packet_info *pinfo,
    proto_tree *tree)
{
    tvbuff_t *bytes = tvb_new_child_real_data(tvb, delivery->bytes, delivery->captured_length, (gint)delivery->length);
    const guint8 layer = pinfo->curr_layer_num;
    const guint kept_layers = MAX(wmem_list_count(pinfo->layers), MAX_LAYERS);

    add_new_data_source(pinfo, bytes, "Reordered TCP");
    depend_on_frames_of(delivery, pinfo);
    if (delivery->is_reversed)
        reverse_direction(pinfo);
    is_delivering = TRUE;
    TRY {
        reassemble(delivery, conversation, bytes, pinfo, tree);
    }
    CATCH_ALL {
        show_exception(bytes, pinfo, tree, EXCEPT_CODE, GET_MESSAGE);
    }
    FINALLY {
        is_delivering = FALSE;
    }
    ENDTRY;
    if (delivery->is_reversed)
        reverse_direction(pinfo);
    /* TCP finds a reassembled PDU by the number of its layer, and an incomplete PDU adds a layer only in the first pass. */
    pinfo->curr_layer_num = layer + LAYERS_PER_DELIVERY;
    while (wmem_list_count(pinfo->layers) > kept_layers)
        wmem_list_remove_frame(pinfo->layers, wmem_list_tail(pinfo->layers));
}

/* Takes the next delivery from Rust. Returns NULL after the last one. */
static kraft_delivery *
copy_next_delivery(wmem_allocator_t *scope)
{
    kraft_delivery next = kraft_next_delivery();

    if (next.length == 0)
        return NULL;
    next.bytes = (const guint8 *)wmem_memdup(scope, next.bytes, next.captured_length);
    next.frames = (const guint32 *)wmem_memdup(scope, next.frames, next.frame_count * sizeof *next.frames);
    return (kraft_delivery *)wmem_memdup(scope, &next, sizeof next);
}

static void
dissect_reordered(reordered_segment *segment, dissector_handle_t handle, tvbuff_t *tvb, packet_info *pinfo,
    proto_tree *tree, void *data)
{
    conversation_t *conversation = kraft_conversation_of(tvb, pinfo);
    struct tcp_analysis *tcp = kraft_tcp_analysis_of(conversation, handle);
    kraft_delivery *delivery;

    if (tcp && segment->replaces_payload)
        dissect_header(handle, tcp, tvb, pinfo, tree, data);
    else
        call_dissector_only(handle, tvb, pinfo, tree, data);
    if (!tcp)
        return;

    if (PINFO_FD_VISITED(pinfo)) {
        for (wmem_list_frame_t *entry = wmem_list_head(segment->deliveries); entry; entry = wmem_list_frame_next(entry))
            dissect_delivery((const kraft_delivery *)wmem_list_frame_data(entry), conversation, tvb, pinfo, tree);
        return;
    }
    while ((delivery = copy_next_delivery(kraft_has_later_passes() ? wmem_file_scope() : pinfo->pool))) {
        wmem_list_append(segment->deliveries, delivery);
        dissect_delivery(delivery, conversation, tvb, pinfo, tree);
    }
}

/* Begins the record of a segment in the first pass. */
static reordered_segment *
add_segment(tvbuff_t *tvb, packet_info *pinfo, gboolean replaces_payload)
{
    const gboolean is_kept = kraft_has_later_passes();
    wmem_allocator_t *scope = is_kept ? wmem_file_scope() : pinfo->pool;
    reordered_segment *segment = wmem_new(scope, reordered_segment);

    segment->sequence = tvb_get_ntohl(tvb, TCP_SEQUENCE_AT);
    segment->replaces_payload = replaces_payload;
    segment->deliveries = wmem_list_new(scope);
    if (is_kept && !reordered_segments)
        reordered_segments = wmem_tree_new(scope);
    if (is_kept)
        wmem_tree_insert32(reordered_segments, kraft_frame_of(pinfo), segment);
    return segment;
}

/* The record of a segment in a later pass; NULL if the segment was in order. */
static reordered_segment *
find_segment(tvbuff_t *tvb, packet_info *pinfo)
{
    reordered_segment *segment = (reordered_segment *)wmem_tree_lookup32(reordered_segments, kraft_frame_of(pinfo));

    if (!segment || !tvb_bytes_exist(tvb, TCP_SEQUENCE_AT, sizeof segment->sequence))
        return NULL;
    return segment->sequence == tvb_get_ntohl(tvb, TCP_SEQUENCE_AT) ? segment : NULL;
}

/*
 * If a frame needs one with deliveries, makes it depend on the frames that have waited for that one, too. From 4.2 on, Wireshark
 * follows such chains itself when it saves the displayed packets.
 */
static void
depend_on_waiting_frames([[maybe_unused]] packet_info *pinfo)
{
#if KRAFT_WIRESHARK < 402
    /* New entries are put before those that are visited. */
    for (const GSList *needed = pinfo->dependent_frames; needed; needed = needed->next) {
        const guint32 frame = GPOINTER_TO_UINT(needed->data);
        const reordered_segment *segment = (const reordered_segment *)wmem_tree_lookup32(reordered_segments, frame);

        if (!segment || frame == pinfo->num)
            continue;
        for (wmem_list_frame_t *entry = wmem_list_head(segment->deliveries); entry; entry = wmem_list_frame_next(entry))
            depend_on_frames_of((const kraft_delivery *)wmem_list_frame_data(entry), pinfo);
    }
#endif
}

/* Calls TCP, whose dissector is `handle`, for a segment. `hint` is empty in later passes. */
int
kraft_call_tcp(dissector_handle_t handle, kraft_tcp_hint hint, tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree,
    void *data)
{
    reordered_segment *segment = NULL;
    int length = tvb_captured_length(tvb);

    if (hint.replaces_payload || hint.has_deliveries)
        segment = add_segment(tvb, pinfo, hint.replaces_payload);
    else if (reordered_segments && PINFO_FD_VISITED(pinfo))
        segment = find_segment(tvb, pinfo);
    if (segment)
        dissect_reordered(segment, handle, tvb, pinfo, tree, data);
    else
        length = call_dissector_only(handle, tvb, pinfo, tree, data);
    if (reordered_segments)
        depend_on_waiting_frames(pinfo);
    return length;
}
