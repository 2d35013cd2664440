/*
 * The ways in which epan offers a segment: by port, by Decode As, and to heuristics, in TCP and inside TLS. Also
 * contains the gates for ports that belong to other dissectors.
 * crates/kraft-analysis/src/classify.rs decides which protocol a segment has.
 */
#include "parts.h"

#include <epan/conversation.h>
#include <epan/proto_data.h>

static dissector_handle_t kraft_handle;

/* The default port of controllers, for the preference and as a number. */
#define CONTROLLER_PORTS "9093"
#define CONTROLLER_PORT 9093
/* The default port of brokers. It is not in the preference, whose ports are assumed to be those of controllers. */
#define BROKER_PORT 9092

/* The last frame that came here by its port, and was left to other dissectors. */
static guint32 declined_frame;

/* Determines the protocol of a segment. `port` is the matching port if nothing else suggests Kafka, and otherwise 0. */
static kraft_classification
classify_segment(tvbuff_t *tvb, packet_info *pinfo, const struct tcpinfo *tcp, guint32 port)
{
    const kraft_incoming_segment incoming = {
        .segment = kraft_segment_of(tvb, tcp),
        .connection = kraft_connection_of(pinfo),
        .sender_is_b = kraft_sender_is_b(pinfo),
        .frame = kraft_frame_of(pinfo),
        .first_pass = !PINFO_FD_VISITED(pinfo),
        .port = (guint16)port,
    };
    const kraft_classification result = kraft_classify_segment(&incoming);

    if (result.protocol == KRAFT_OTHER)
        declined_frame = incoming.frame;
    return result;
}

/* Shows a PROXY protocol header with Wireshark's dissector for it. */
static void
show_proxy_header(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data, guint length)
{
    heur_dtbl_entry_t *proxy = find_heur_dissector_by_unique_short_name("proxy_tcp");

    if (proxy && proxy->enabled)
        call_heur_dissector_direct(proxy, tvb_new_subset_length(tvb, 0, length), pinfo, tree, data);
}

/*
 * Cancels a TCP reassembly that another dissector has requested. That dissector may have taken the server's bytes
 * before the first captured request, and asked TCP for more. TCP would then put the next response behind those bytes.
 */
static void
cancel_reassembly(const tcp_flow_t *flow)
{
    struct tcp_multisegment_pdu *last = NULL;

    if (flow && flow->multisegment_pdus)
        last = (struct tcp_multisegment_pdu *)wmem_tree_lookup32_le(flow->multisegment_pdus, G_MAXUINT32);
    if (last && !(last->flags & MSP_FLAGS_GOT_ALL_SEGMENTS))
        last->nxtpdu = last->seq;
}

/* After the first request, the conversation stores the dissector, which is faster than checking each segment. */
static void
claim_if_plaintext_kafka(packet_info *pinfo, const kraft_caller *caller)
{
    if (!PINFO_FD_VISITED(pinfo) && kraft_is_plaintext_kafka(kraft_connection_of(pinfo)))
        kraft_hand_over(pinfo, caller, pinfo->num, kraft_handle);
}

/*
 * Dissects a segment with a PROXY header and more data. From 4.4 on, the dissector of the header claims the connection.
 * This makes sure that a second pass shows the same as the first.
 */
static int
dissect_proxied(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, kraft_caller caller, kraft_classification result)
{
    tvbuff_t *payload = tvb_new_subset_remaining(tvb, result.proxy_header);
    struct tcpinfo rest;

    if (caller.tcp) {
        rest = *caller.tcp;
        show_proxy_header(tvb, pinfo, tree, &rest, result.proxy_header);
        rest.seq += result.proxy_header;
        caller.tcp = &rest;
    }
    if (result.protocol == KRAFT_TLS)
        kraft_dissect_tls_records(payload, pinfo, tree, &caller, pinfo->num + 1);
    else
        kraft_dissect_segment(payload, pinfo, tree, &caller);
    claim_if_plaintext_kafka(pinfo, &caller);
    return tvb_captured_length(tvb);
}

/*
 * Whether the dissector was probably called because the port is in the preference kraft.tcp.port, and not because of
 * Decode As. Wireshark handles a changed preference like Decode As for all of its ports. With the default preference,
 * port 9093 goes to its gate, so a direct call for that port comes from Decode As.
 */
static gboolean
is_called_by_preference(guint32 port)
{
    return kraft_is_controller_port(port) && !(port == CONTROLLER_PORT && kraft_is_only_controller_port(port));
}

/*
 * Dissects connections selected with Decode As, ports in the preference, and claimed connections. With Decode As, the
 * content is not checked.
 */
static int
dissect_tcp(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)
{
    const kraft_caller caller = kraft_caller_of(pinfo, data);
    const guint32 port = is_called_by_preference(pinfo->match_uint) ? pinfo->match_uint : 0;
    kraft_classification result;

    if (kraft_is_withholding())
        return tvb_captured_length(tvb);
    if (port == 0 && kraft_may_queue(pinfo, tree) && kraft_queue_segment(tvb, pinfo, &caller))
        return tvb_captured_length(tvb);
    result = classify_segment(tvb, pinfo, caller.tcp, port);
    if (result.protocol == KRAFT_OTHER)
        return 0;
    if (result.proxy_header > 0)
        return dissect_proxied(tvb, pinfo, tree, caller, result);
    /* TLS gets the connection, and returns the decrypted data. */
    if (result.protocol == KRAFT_TLS)
        return kraft_dissect_tls_records(tvb, pinfo, tree, &caller, pinfo->num);
    return kraft_dissect_segment(tvb, pinfo, tree, &caller);
}

/* The key of a frame's last plaintext that the heuristic has declined. TLS then offers it to the dissector of its port. */
#define DECLINED_PLAINTEXT 0

static int
dissect_tls(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data _U_)
{
    kraft_caller caller = kraft_caller_of(pinfo, NULL);

    if (tvb == p_get_proto_data(pinfo->pool, pinfo, proto_kraft_gate, DECLINED_PLAINTEXT))
        kraft_on_repeated_plaintext(tvb_reported_length(tvb));
    caller.is_decrypted = TRUE;
    return kraft_dissect_segment(tvb, pinfo, tree, &caller);
}

/*
 * Whether the segment may start with a request, which segments of other protocols rarely appear to do. On a port of
 * Kafka, the request may also start inside it. Later passes know the connection already.
 */
static gboolean
may_start_kafka(tvbuff_t *tvb, packet_info *pinfo)
{
    const guint length = PINFO_FD_VISITED(pinfo) ? 0 : tvb_captured_length(tvb);

    if (length == 0)
        return FALSE;
    return kraft_frame_of(pinfo) == declined_frame || kraft_may_start_kafka(tvb_get_ptr(tvb, 0, length), length);
}

/* What the heuristics and the gates have found out about a conversation. */
typedef struct {
    guint32 first_kafka_frame; /* 0 if no request was recognized */
    gboolean has_other_owner;  /* the owner of its port has accepted a segment */
    guint16 implied_port;      /* as in kraft_tcp_hint */
} conversation_state;

static conversation_state *
state_of(conversation_t *conversation)
{
    conversation_state *state = (conversation_state *)conversation_get_proto_data(conversation, proto_kraft_gate);

    if (!state) {
        state = wmem_new0(wmem_file_scope(), conversation_state);
        conversation_add_proto_data(conversation, proto_kraft_gate, state);
    }
    return state;
}

static conversation_state *
conversation_state_of(packet_info *pinfo)
{
    return state_of(find_or_create_conversation(pinfo));
}

/* Whether a connection uses Kafka from this segment on. If so, it is claimed. */
static gboolean
claim_if_kafka_starts(tvbuff_t *tvb, packet_info *pinfo, const kraft_caller *caller)
{
    const kraft_segment segment = kraft_segment_of(tvb, NULL);
    const kraft_packet packet = kraft_packet_of(pinfo);

    if (!kraft_starts_kafka(&packet, &segment))
        return FALSE;
    kraft_set_client(kraft_connection_of(pinfo), kraft_sender_is_b(pinfo));
    conversation_state_of(pinfo)->first_kafka_frame = kraft_frame_of(pinfo);
    kraft_hand_over(pinfo, caller, pinfo->num, kraft_handle);
    if (caller->layer == KRAFT_FROM_TCP) {
        conversation_t *conversation = kraft_tcp_conversation(pinfo, pinfo->srcport, pinfo->destport);
        const struct tcp_analysis *tcp = conversation ? get_tcp_conversation_data(conversation, pinfo) : NULL;

        cancel_reassembly(tcp ? tcp->rev : NULL);
    }
    return TRUE;
}

/* Whether the dissector of the PROXY protocol has the connection, and passes its data on with the ports in the header. */
static gboolean
is_behind_proxy_header([[maybe_unused]] const packet_info *pinfo)
{
#if KRAFT_WIRESHARK >= 404
    return pinfo->use_conv_addr_port_endpoints;
#else
    return FALSE;
#endif
}

/* Whether the connection was claimed before. TCP remembers that itself, but other callers ask for each segment. */
static gboolean
is_claimed(packet_info *pinfo, const kraft_caller *caller)
{
    guint32 first_frame;

    if (caller->layer == KRAFT_FROM_TCP && !is_behind_proxy_header(pinfo))
        return FALSE;
    first_frame = conversation_state_of(pinfo)->first_kafka_frame;
    return first_frame != 0 && first_frame <= kraft_frame_of(pinfo);
}

/* Claims a connection if a request starts in a segment, or in the fragment before it. Only for the first pass. */
static gboolean
claim_by_content(tvbuff_t *tvb, packet_info *pinfo, const kraft_caller *caller)
{
    tvbuff_t *joined = kraft_join_fragment(tvb, pinfo, caller);
    const gboolean is_held = joined && kraft_hold_fragment(joined, pinfo, caller);

    if (joined && !is_held && may_start_kafka(joined, pinfo) && claim_if_kafka_starts(joined, pinfo, caller)) {
        kraft_keep_joined(joined, tvb, pinfo);
        return TRUE;
    }
    if (may_start_kafka(tvb, pinfo) && claim_if_kafka_starts(tvb, pinfo, caller))
        return TRUE;
    if (!is_held && (caller->layer == KRAFT_FROM_TCP || caller->layer == KRAFT_FROM_TLS))
        kraft_hold_fragment(tvb, pinfo, caller);
    return FALSE;
}

/* Whether a heuristic accepts a segment. */
static gboolean
is_recognized(tvbuff_t *tvb, packet_info *pinfo, const kraft_caller *caller)
{
    if (is_claimed(pinfo, caller))
        return TRUE;
    if (!PINFO_FD_VISITED(pinfo) && claim_by_content(tvb, pinfo, caller))
        return TRUE;
    /*
     * An exported PDU names this heuristic instead of a port if the heuristic accepted it in the original capture.
     * Trust that decision: it may have relied on the TCP handshake, which the export lacks.
     */
    return caller->layer == KRAFT_FROM_EXPORT && pinfo->match_uint != pinfo->srcport
        && pinfo->match_uint != pinfo->destport;
}

static kraft_bool
heuristic_tcp(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)
{
    const kraft_caller caller = kraft_caller_of(pinfo, data);

    if (kraft_is_withholding())
        return TRUE;
    /*
     * The dissector of the conversation would be called first. It did not accept this frame, and the first pass
     * dissected it as Kafka.
     */
    if (PINFO_FD_VISITED(pinfo) && kraft_frame_has_pdus(kraft_frame_of(pinfo)))
        return dissect_tcp(tvb, pinfo, tree, data) != 0;
    if (!is_recognized(tvb, pinfo, &caller))
        return FALSE;
    dissect_tcp(tvb, pinfo, tree, data);
    return TRUE;
}

static dissector_handle_t kraft_tls_handle;

/*
 * Some clients send the size prefix in a record of its own. On a Kafka port, that is accepted at once, so that TLS
 * reassembles a request of any size.
 */
static gboolean
is_lone_size_prefix(tvbuff_t *tvb, packet_info *pinfo)
{
    const guint length = tvb_captured_length(tvb);

    return length > 0 && length <= sizeof(gint32) && *tvb_get_ptr(tvb, 0, 1) == 0 && kraft_reads_tls_records(pinfo);
}

/* Inside TLS, the TLS session stores the dissector, not the conversation. */
static kraft_bool
heuristic_tls(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)
{
    const kraft_caller caller = kraft_caller_of(pinfo, data);
    dissector_handle_t *app_handle = kraft_tls_app_handle(&caller, data);

    if (!is_lone_size_prefix(tvb, pinfo) && !is_recognized(tvb, pinfo, &caller)) {
        const kraft_segment plaintext = kraft_segment_of(tvb, NULL);

        /* Otherwise, the analysis would only see the records, and say that their secrets are missing. */
        if (!PINFO_FD_VISITED(pinfo) && caller.layer == KRAFT_FROM_TLS) {
            kraft_on_unrecognized_plaintext(&plaintext);
            p_add_proto_data(pinfo->pool, pinfo, proto_kraft_gate, DECLINED_PLAINTEXT, tvb);
        }
        return FALSE;
    }
    if (caller.layer == KRAFT_FROM_TLS)
        kraft_start_reading_tls_records(pinfo);
    if (app_handle)
        *app_handle = kraft_tls_handle;
    dissect_tls(tvb, pinfo, tree, data);
    return TRUE;
}

/*
 * Gates: dissectors in front of others. Some of Linux's ephemeral ports, from which brokers connect, belong to other
 * dissectors. Wireshark checks ports before heuristics, so the owner of such a port would always get the connection.
 * Therefore, a gate replaces each owner. If a connection starts with a request, it is Kafka; everything else goes to
 * the owner.
 *
 * Such a gate is registered as a part of its owner's protocol and has its name. It therefore still works if KRaft is
 * disabled, and Decode As shows the owner. Ports 9092 and 9093 have gates of their own.
 */
#define FIRST_EPHEMERAL_PORT 32768
#define LAST_EPHEMERAL_PORT 60999

static GHashTable *port_owners;

/*
 * A gate does the same as the heuristic, only earlier. If the user disables the heuristic, the gates must not claim
 * connections, either.
 */
static gboolean
heuristic_is_on(void)
{
    static heur_dtbl_entry_t *heuristic;

    if (!heuristic)
        heuristic = find_heur_dissector_by_unique_short_name("kraft_tcp");
    return heuristic && heuristic->enabled && kraft_is_enabled();
}

/* The dissector of a reclaimed conversation, until TCP passes a segment that makes it Kafka's for good. */
static dissector_handle_t reclaimed_handle;

static int
dissect_reclaimed(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)
{
    const kraft_caller caller = kraft_caller_of(pinfo, data);

    if (PINFO_FD_VISITED(pinfo) || !claim_if_kafka_starts(tvb, pinfo, &caller))
        return 0;
    return dissect_tcp(tvb, pinfo, tree, data);
}

/* Whether the user has given a port to a dissector, or taken it from one. */
static gboolean
is_chosen(guint16 port)
{
    return dissector_is_uint_changed(find_dissector_table("tcp.port"), port);
}

/* Whether a port leads to KRaft by default, for plaintext and TLS. */
static gboolean
is_default_port(guint16 port)
{
    return port == BROKER_PORT || port == CONTROLLER_PORT;
}

/* Whether a port has a dissector other than KRaft's, by default or by the user's choice. */
static gboolean
has_other_dissector(guint16 port)
{
    dissector_handle_t handle = dissector_get_uint_handle(find_dissector_table("tcp.port"), port);

    if (is_chosen(port))
        return handle != kraft_handle;
    return handle && !is_default_port(port) && !kraft_is_tls_port(port);
}

/* The dissector of the conversations that are read as if their port were listed. */
static dissector_handle_t implied_port_handle;

/* Makes TCP call a dissector from this frame on, and forget what another one has asked for. */
static void
take_conversation(conversation_t *conversation, const conversation_t *of_tcp, const packet_info *pinfo, dissector_handle_t handle)
{
    const struct tcp_analysis *tcp = of_tcp ? conversation_get_proto_data(of_tcp, proto_get_id_by_filter_name("tcp")) : NULL;

    conversation_set_dissector_from_frame_number(conversation, pinfo->num, handle);
    if (tcp) {
        cancel_reassembly(&tcp->flow1);
        cancel_reassembly(&tcp->flow2);
    }
}

/*
 * Takes a conversation before TCP dissects the segment that has given a hint. No heuristic would recognize one that has only
 * responses. SMPP's accepts many of them, and TCP would then try no other heuristic.
 */
void
kraft_reclaim_conversation(packet_info *pinfo, guint16 source_port, guint16 destination_port, kraft_tcp_hint hint)
{
    conversation_t *conversation =
        find_conversation(pinfo->num, &pinfo->src, &pinfo->dst, CONVERSATION_TCP, source_port, destination_port, 0);
    const conversation_t *of_tcp = kraft_tcp_conversation(pinfo, source_port, destination_port);

    if (!heuristic_is_on())
        return;
    if (conversation && hint.resumes && !has_other_dissector(source_port) && !has_other_dissector(destination_port)) {
        take_conversation(conversation, of_tcp, pinfo, reclaimed_handle);
        return;
    }

    if (!hint.implied_port || is_chosen(source_port) || is_chosen(destination_port))
        return;
    if (is_default_port(source_port) || is_default_port(destination_port))
        return;
    if (has_other_dissector(hint.implied_port) && !kraft_is_port_of_tls_dissector(hint.implied_port))
        return;
    if (!conversation)
        conversation = conversation_new(pinfo->num, &pinfo->src, &pinfo->dst, CONVERSATION_TCP, source_port, destination_port, 0);
    if (!conversation_get_proto_data(conversation, proto_kraft)) {
        state_of(conversation)->implied_port = hint.implied_port;
        take_conversation(conversation, of_tcp, pinfo, implied_port_handle);
    }
}

/* Whether a connection on a port of another dissector uses Kafka from this segment on. */
static gboolean
passes_gate(tvbuff_t *tvb, packet_info *pinfo, const kraft_caller *caller)
{
    if (kraft_is_withholding() || is_claimed(pinfo, caller))
        return TRUE;
    if (!may_start_kafka(tvb, pinfo) || !heuristic_is_on() || conversation_state_of(pinfo)->has_other_owner)
        return FALSE;
    return claim_if_kafka_starts(tvb, pinfo, caller);
}

/* Passes a segment to the owner of the port, and records that the owner has accepted it. */
static int
call_port_owner(dissector_handle_t owner, tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)
{
    int consumed = owner ? call_dissector_only(owner, tvb, pinfo, tree, data) : 0;

    if (consumed != 0 && !PINFO_FD_VISITED(pinfo))
        conversation_state_of(pinfo)->has_other_owner = TRUE;
    return consumed;
}

/* Dissects a segment of a connection that was found by its port, unless its content is something else. */
static int
dissect_by_port(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data, guint32 port)
{
    const kraft_caller caller = kraft_caller_of(pinfo, data);
    kraft_classification result;

    if (kraft_is_withholding())
        return tvb_captured_length(tvb);
    result = classify_segment(tvb, pinfo, caller.tcp, port);
    if (result.protocol == KRAFT_OTHER)
        return 0;
    if (result.protocol == KRAFT_TLS && result.proxy_header == 0)
        return kraft_dissect_tls_records(tvb, pinfo, tree, &caller, pinfo->num);
    claim_if_plaintext_kafka(pinfo, &caller);
    return call_dissector_only(kraft_handle, tvb, pinfo, tree, data);
}

static int
dissect_implied_port(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)
{
    pinfo->can_desegment = pinfo->saved_can_desegment;
    return dissect_by_port(tvb, pinfo, tree, data, conversation_state_of(pinfo)->implied_port);
}

static int
dissect_gate(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)
{
    const kraft_caller caller = kraft_caller_of(pinfo, data);
    dissector_handle_t owner =
        (dissector_handle_t)g_hash_table_lookup(port_owners, GUINT_TO_POINTER(pinfo->match_uint));

    /*
     * epan accepts requests for more data only from the dissector directly above TCP. That must be the called
     * dissector, not the gate.
     */
    pinfo->can_desegment = pinfo->saved_can_desegment;
    if (!passes_gate(tvb, pinfo, &caller))
        return call_port_owner(owner, tvb, pinfo, tree, data);
    return call_dissector_only(kraft_handle, tvb, pinfo, tree, data);
}

/* The gate of port 9093. It rejects connections if the user has removed the port from the preference. */
static int
dissect_controller_port(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)
{
    pinfo->can_desegment = pinfo->saved_can_desegment;
    return kraft_is_controller_port(pinfo->match_uint) ? dissect_by_port(tvb, pinfo, tree, data, pinfo->match_uint) : 0;
}

/* Wireshark's built-in Kafka dissector, which has port 9092 without the plugin. */
static dissector_handle_t kafka_handle;

/*
 * The gate of port 9092. Wireshark's built-in dissector gets nothing while KRaft is enabled: the diagnosis would miss
 * those messages, and that dissector shows passwords.
 */
static int
dissect_broker_port(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)
{
    pinfo->can_desegment = pinfo->saved_can_desegment;
    if (kraft_is_enabled())
        return dissect_by_port(tvb, pinfo, tree, data, pinfo->match_uint);
    return kafka_handle ? call_dissector_only(kafka_handle, tvb, pinfo, tree, data) : 0;
}

static void
report_chosen_port(const gchar *table _U_, ftenum_t selector _U_, gpointer key, gpointer value, gpointer data _U_)
{
    dissector_handle_t handle = dtbl_entry_get_handle((dtbl_entry_t *)value);
    const guint16 port = (guint16)GPOINTER_TO_UINT(key);

    if (kafka_handle && handle == kafka_handle) {
        kraft_add_builtin_port(port);
        kraft_enable_postdissector();
    }
    /* The option -d leaves the preference alone. The dialog Decode As does not, so its ports count as controllers'. */
    if (handle == kraft_handle && !kraft_is_controller_port(port))
        kraft_add_broker_port(port);
}

/* Reports the ports that the user has given to KRaft or to the built-in dissector. Called once per file. */
void
kraft_find_chosen_ports(void)
{
    dissector_table_foreach("tcp.port", report_chosen_port, NULL);
}

/* The gate is a part of TCP's protocol, so that it works if either KRaft or Kafka is disabled. */
static void
claim_broker_port(void)
{
    const char *name = "KRaft instead of Kafka";
    int tcp = proto_get_id_by_filter_name("tcp");
    int gate = kraft_register_gate(name, name, "kraft.gate.kafka", tcp);

    kafka_handle = find_dissector_add_dependency("kafka", proto_kraft);
    dissector_add_uint("tcp.port", BROKER_PORT, create_dissector_handle(dissect_broker_port, gate));
}

static void
record_port_owner(const gchar *table _U_, ftenum_t selector _U_, gpointer key, gpointer value, gpointer user_data _U_)
{
    guint port = GPOINTER_TO_UINT(key);
    dissector_handle_t owner = dtbl_entry_get_initial_handle((dtbl_entry_t *)value);

    if (owner && port >= FIRST_EPHEMERAL_PORT && port <= LAST_EPHEMERAL_PORT)
        g_hash_table_insert(port_owners, key, owner);
}

/* Registers the gate for a port. Ports of the same owner share a gate. */
static void
install_gate(gpointer port, gpointer owner, gpointer gates)
{
    dissector_handle_t gate = (dissector_handle_t)g_hash_table_lookup((GHashTable *)gates, owner);

    if (!gate) {
        gate = kraft_create_gate(dissect_gate, (dissector_handle_t)owner, ", or KRaft by content");
        g_hash_table_insert((GHashTable *)gates, owner, gate);
    }
    dissector_add_uint("tcp.port", GPOINTER_TO_UINT(port), gate);
}

static void
register_ephemeral_gates(void)
{
    GHashTable *gates = g_hash_table_new(g_direct_hash, g_direct_equal);

    port_owners = g_hash_table_new(g_direct_hash, g_direct_equal);
    dissector_table_foreach("tcp.port", record_port_owner, NULL);
    g_hash_table_foreach(port_owners, install_gate, gates);
    g_hash_table_destroy(gates);
}

void
kraft_register_dissectors(void)
{
    /*
     * Controllers use port 9093 by default. Wireshark checks ports before heuristics, and some ephemeral ports belong
     * to other protocols. This also creates the preferences kraft.tcp.port and kraft.tls.port.
     */
    kraft_handle = register_dissector("kraft", dissect_tcp, proto_kraft);
    /* With a description of its own, Wireshark 4.4 would call the preference kraft.tls.port.kraft_tls. */
    kraft_tls_handle = register_dissector("kraft_tls", dissect_tls, proto_kraft);
    dissector_add_uint_range_with_preference("tcp.port", CONTROLLER_PORTS, kraft_handle);
    dissector_add_uint_range_with_preference("tls.port", CONTROLLER_PORTS, kraft_tls_handle);
    heur_dissector_add("tcp", heuristic_tcp, "KRaft over TCP", "kraft_tcp", proto_kraft, HEURISTIC_ENABLE);
    heur_dissector_add("tls", heuristic_tls, "KRaft over TLS", "kraft_tls", proto_kraft, HEURISTIC_ENABLE);
    reclaimed_handle = create_dissector_handle(dissect_reclaimed, proto_kraft);
    implied_port_handle = register_dissector("kraft.gate.known_server", dissect_implied_port, proto_kraft_gate);
    dissector_add_uint("tcp.port", CONTROLLER_PORT,
        kraft_create_gate(dissect_controller_port, kraft_handle, " by port"));
    claim_broker_port();
    /* Other plugins, such as Wireshark's own for EtherCAT, may register their ports after this one. */
    register_final_registration_routine(register_ephemeral_gates);
}
