/*
 * The functions that epan calls, and from which a call into epan may throw. Each asks Rust for an action, carries it out after
 * Rust has returned, and asks again.
 */
#include "ffi.h"

#include <epan/exceptions.h>
#include <epan/show_exception.h>

/* The length of Kafka's size prefix in bytes. */
#define SIZE_PREFIX 4

static int run_call(kraft_decider begin, tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data);

static guint
pdu_length(packet_info *pinfo _U_, tvbuff_t *tvb, int offset, void *data)
{
    const kraft_call *outer = data;
    const guint32 size_prefix = tvb_get_ntohl(tvb, offset);

    return outer->target.pdus.length_of(outer->data, size_prefix, tvb_reported_length_remaining(tvb, offset));
}

static int
dissect_pdu(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)
{
    const kraft_call *outer = data;

    return run_call(outer->target.pdus.begin, tvb, pinfo, tree, outer->data);
}

static inline void
carry_out(kraft_call *call)
{
    packet_info *pinfo = call->pinfo;

    switch (call->action) {
    case KRAFT_RETURN:
        break;
    case KRAFT_THROW:
        kraft_throw(call->exception);
        break;
    case KRAFT_CALL_DISSECTOR:
        call->result = call_dissector_only(call->target.dissector, call->tvb, pinfo, call->tree, call->data);
        break;
    case KRAFT_CALL_HEURISTIC:
        call_heur_dissector_direct(call->target.heuristic, call->tvb, pinfo, call->tree, call->data);
        break;
    case KRAFT_DISSECT_PDUS:
        tcp_dissect_pdus(call->tvb, pinfo, call->tree, call->target.pdus.reassembles, SIZE_PREFIX, pdu_length, dissect_pdu,
            call);
        break;
    case KRAFT_DISSECT_PAYLOAD: {
        struct tcpinfo *info = call->data;

        dissect_tcp_payload(call->tvb, pinfo, 0, info->seq, info->nxtseq, pinfo->srcport, pinfo->destport, call->tree, NULL,
            call->target.tcp, info);
        break;
    }
    case KRAFT_REQUIRE_BYTES:
        tvb_ensure_bytes_exist(call->tvb, call->target.range.start, call->target.range.length);
        break;
    case KRAFT_SHOW_EXCEPTION:
        show_exception(call->tvb, pinfo, call->tree, call->exception.code, kraft_exception_message());
        break;
    }
}

static void
carry_out_catching(kraft_call *call)
{
    KRAFT_CATCHING(carry_out(call); call->exception.code = 0, call->exception);
}

static int
run_call(kraft_decider begin, tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)
{
    /* Rust sets the other members. An initializer would clear all of the state. */
    kraft_call call;

    call.tvb = tvb;
    call.pinfo = pinfo;
    call.tree = tree;
    call.data = data;
    for (begin(&call); call.action != KRAFT_RETURN; call.resume(&call)) {
        if (call.catches)
            carry_out_catching(&call);
        else
            carry_out(&call);
    }
    return call.result;
}

/* epan passes a dissector nothing that would identify it, so each needs a function of its own. */
#define FOR_EACH_ENTRY(X) X(0) X(1) X(2) X(3) X(4) X(5) X(6) X(7) X(8) X(9) X(10) X(11) X(12) X(13) X(14) X(15)
#define ENTRY_COUNT 16

static kraft_decider deciders[ENTRY_COUNT];
static size_t used_entries;

#define DEFINE_ENTRY(index)                                                                                   \
    static int dissector_##index(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)             \
    {                                                                                                         \
        return run_call(deciders[index], tvb, pinfo, tree, data);                                             \
    }                                                                                                         \
    static kraft_bool heuristic_##index(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)      \
    {                                                                                                         \
        return run_call(deciders[index], tvb, pinfo, tree, data) != 0;                                        \
    }
FOR_EACH_ENTRY(DEFINE_ENTRY)

#define LIST_ENTRY(index) { dissector_##index, heuristic_##index },
static const struct entry {
    dissector_t dissector;
    heur_dissector_t heuristic;
} entries[ENTRY_COUNT] = { FOR_EACH_ENTRY(LIST_ENTRY) };

static struct entry
new_entry(kraft_decider begin)
{
    if (used_entries == ENTRY_COUNT)
        return (struct entry){ 0 };
    deciders[used_entries] = begin;
    return entries[used_entries++];
}

dissector_t
kraft_new_dissector(kraft_decider begin)
{
    return new_entry(begin).dissector;
}

heur_dissector_t
kraft_new_heuristic(kraft_decider begin)
{
    return new_entry(begin).heuristic;
}

static kraft_exception (*protocol_phase)(void), (*handoff_phase)(void);

static void
kraft_register_protocol(void)
{
    kraft_throw(protocol_phase());
}

static void
kraft_register_handoff(void)
{
    kraft_throw(handoff_phase());
}

void
kraft_register_plugin(kraft_exception (*register_protocol)(void), kraft_exception (*register_handoff)(void))
{
    static const proto_plugin plugin = { kraft_register_protocol, kraft_register_handoff };

    protocol_phase = register_protocol;
    handoff_phase = register_handoff;
    proto_register_plugin(&plugin);
}
