/*
 * Keeps a reset from making Wireshark's TCP dissector take later segments for retransmissions, which it would not pass on.
 */
#include "parts.h"

#include <epan/conversation.h>

gboolean
kraft_is_reset(tvbuff_t *tvb)
{
    return tvb_captured_length(tvb) >= TCP_FLAGS_AT + sizeof(guint16) && (tvb_get_ntohs(tvb, TCP_FLAGS_AT) & TH_RST);
}

/*
 * Calls TCP for an RST in the first pass, and keeps it from moving the sequence number that TCP expects on a Kafka
 * connection. A receiver ignores an RST that lies ahead of the stream (RFC 5961, section 3.2), but TCP would drop all data
 * up to there.
 */
int
kraft_dissect_reset(dissector_handle_t handle, kraft_tcp_hint hint, tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree,
    void *data)
{
    conversation_t *conversation = kraft_conversation_of(tvb, pinfo);
    const struct tcp_analysis *tcp = kraft_tcp_analysis_of(conversation, handle);
    /* Both are NULL if the preference tcp.analyze_sequence_numbers is off. */
    tcp_analyze_seq_flow_info_t *flow1 = tcp ? tcp->flow1.tcp_analyze_seq_info : NULL;
    tcp_analyze_seq_flow_info_t *flow2 = tcp ? tcp->flow2.tcp_analyze_seq_info : NULL;

    if (!flow1 || !flow2 || !conversation_get_proto_data(conversation, proto_kraft))
        return kraft_call_tcp(handle, hint, tvb, pinfo, tree, data);

    const guint32 next_of_flow1 = flow1->nextseq;
    const guint32 next_of_flow2 = flow2->nextseq;
    const int length = kraft_call_tcp(handle, hint, tvb, pinfo, tree, data);

    flow1->nextseq = next_of_flow1;
    flow2->nextseq = next_of_flow2;
    return length;
}

/*
 * Begins a new conversation at a SYN-ACK. Wireshark 4.0 would compare the server's data with the sequence numbers of the
 * connection that was reset, and pass on none of it if those are higher.
 */
void
kraft_restart_conversation(tvbuff_t *tvb, packet_info *pinfo)
{
    conversation_new(pinfo->num, &pinfo->dst, &pinfo->src, CONVERSATION_TCP, tvb_get_ntohs(tvb, TCP_DESTINATION_PORT_AT),
        tvb_get_ntohs(tvb, TCP_SOURCE_PORT_AT), 0);
}
