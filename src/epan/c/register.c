/* Registers the plugin with Wireshark. This file calls the others, and none of them calls it. */
#include "parts.h"

/* Registers the protocol. This is the first of two calls from Wireshark. */
static void
kraft_register_protocol(void)
{
    kraft_find_gui();
    proto_kraft = proto_register_protocol("Apache Kafka (KRaft)", "KRaft", "kraft");
    kraft_register_items();
    kraft_rethrow();
    proto_kraft_gate = kraft_register_gate("KRaft, by content", "KRaft by content", "kraft.by_content", proto_kraft);
    kraft_register_topics();
    kraft_register_preferences();
    kraft_register_statistics_tap();
    kraft_register_follower();
    register_srt_table(proto_kraft, NULL, 1, kraft_srt_packet, kraft_srt_init, NULL);
    kraft_register_conversation_filters();
    kraft_register_objects();
    kraft_register_marks();
    kraft_register_queue();
    kraft_register_window();
    kraft_register_reports();
}

/* Wireshark calls this before it reads a file, and before it redissects one. */
static void
on_file_open(void)
{
    static gboolean has_expanded;

    /* Only the first time, so that what the user collapses stays collapsed. */
    if (!has_expanded && !kraft_is_tshark())
        kraft_expand_content();
    has_expanded = TRUE;

    kraft_start_analysis();
    kraft_set_depth(kraft_analyzes(), kraft_may_ask_for_report());
    /* A report needs the time of every frame, and its evidence may be a frame of any protocol. */
    if (kraft_may_ask_for_report() && kraft_is_enabled())
        kraft_enable_postdissector();
    kraft_claim_tls_ports();
    kraft_find_chosen_ports();
    kraft_check_subdissectors();
    kraft_clear_connection_cache();
    kraft_clear_fragments();
    kraft_clear_reordered_segments();
    kraft_reset_first_pass();
    kraft_reset_capture_start();
}

static void
on_file_close(void)
{
    kraft_stop_queue();
    kraft_file_closed(kraft_keeps_marks());
}

/* Registers the ports and heuristics that lead to the dissector. This is the second call from Wireshark. */
static void
kraft_register_handoff(void)
{
    kraft_find_lower_protocols();
    kraft_register_dissectors();
    kraft_register_tls();
    kraft_register_dns();
    kraft_register_networks();
    kraft_register_tcp(kraft_postdissect_frame, kraft_reclaim_conversation);
    kraft_register_formats();
    register_init_routine(on_file_open);
    stats_tree_register_plugin("kraft", "kraft", "Kafka KRaft", TL_REQUIRES_NOTHING, kraft_tree_packet, kraft_tree_init,
        NULL);
}

void
kraft_register_plugin(void)
{
    static const proto_plugin plugin = { kraft_register_protocol, kraft_register_handoff };

    register_cleanup_routine(on_file_close);
    register_shutdown_routine(kraft_options_free);
    proto_register_plugin(&plugin);
}
