/*
 * The interface between the C files in this folder. Each file only calls the files that are listed before it, except
 * that connections.c calls queue.c. register.c comes last. The interface to Rust is in ffi.h.
 */
#ifndef KRAFT_PARTS_H
#define KRAFT_PARTS_H

#include "ffi.h"

#if KRAFT_WIRESHARK == 402
/*
 * Wireshark 4.2 installs dfilter.h without dfilter-loc.h, which that includes (Debian bug 1068410). cfile.h leads to
 * it, but needs only one of its types.
 */
#define DFILTER_H
typedef struct epan_dfilter dfilter_t;
#endif

#if __has_include(<epan/cfile.h>)
#include <epan/cfile.h>
#else
#include <cfile.h> /* up to Wireshark 4.6 */
#endif

/*
 * Differences between Wireshark versions. Only use functions that exist in all versions. Otherwise, a plugin for
 * another version fails with a missing symbol, and Wireshark cannot report the wrong version.
 */
#if KRAFT_WIRESHARK >= 404
typedef bool kraft_bool;
#else
typedef gboolean kraft_bool;
#endif

/*
 * The number of the current frame in the file. Under a read filter, pinfo->num is not unique: frames.rs explains why.
 * Use pinfo->num only to talk to epan.
 */
static inline guint32
kraft_frame_of(const packet_info *pinfo)
{
    return kraft_number_in_file(pinfo->num, pinfo->fd->file_off, !PINFO_FD_VISITED(pinfo));
}

/*
 * One dissection of a frame. The PDUs of a frame are always dissected in the same order. Therefore, the id of the first
 * PDU and the index identify each PDU in later passes. Valid as long as the packet.
 */
typedef struct kraft_frame_state {
    guint32 first_id;                /* in later passes: plus 1; 0 if unknown */
    guint32 next_ordinal;            /* index of the next PDU */
    wmem_list_t *subdissector_calls; /* of the current PDU; NULL if there are none */
} kraft_frame_state;

/* The keys of the data that proto_kraft attaches to a packet. */
enum {
    KRAFT_DATA_FRAME_STATE,
    KRAFT_DATA_TOPIC,       /* the first topic of the packet, which Decode As suggests */
    KRAFT_DATA_SOURCE_COPY, /* the last copy of a data source, in which secrets are overwritten */
};

/* An exception of epan. The message may be NULL, and is valid until the next exception is caught. */
typedef struct {
    gboolean thrown;
    unsigned long code;
    const char *message;
} kraft_exception;

/* The tap of the tables, the reports and the Diagnosis window. */
#define KRAFT_TAP "kraft_tables"

/* protocol.c: the ids of the protocol and its gates, and the program around them */
extern int proto_kraft_gate;
gboolean kraft_is_enabled(void);
void kraft_listen(const char *tap, void *data, tap_reset_cb on_reset, tap_packet_cb on_packet, tap_draw_cb on_draw);
int kraft_register_gate(const char *name, const char *short_name, const char *filter, int parent);
dissector_handle_t kraft_create_gate(dissector_t gate, dissector_handle_t owner, const char *suffix);

/* gui.c: the functions of the GUI. In other programs, they may all be NULL. */
typedef struct _ext_menubar_t kraft_menu;
typedef void (*kraft_menu_action)(unsigned gui_type, void *object, void *data);

typedef struct {
    void *(*get_capture_file)(void *(*extract)(capture_file *file, void *data), void *data);
    void (*apply_filter)(const char *filter, kraft_bool force);
    void (*goto_frame)(guint32 frame);
    kraft_menu *(*register_menu)(int protocol, const char *label, kraft_bool is_plugin);
    kraft_menu *(*add_submenu)(kraft_menu *parent, const char *label);
    void (*add_entry)(kraft_menu *parent, const char *label, const char *tooltip, kraft_menu_action action, void *data);
    void (*add_separator)(kraft_menu *parent);
} kraft_gui_functions;

extern kraft_gui_functions kraft_gui;
void kraft_find_gui(void);
capture_file *kraft_gui_file(void);

/* guard.c: catches exceptions before they reach Rust */
kraft_exception kraft_take_exception(void);
void kraft_rethrow(void);
tvbuff_t *kraft_new_subset(tvbuff_t *tvb, guint32 start, guint32 length);

/* preferences.c: the settings of the user */
typedef struct {
    kraft_bool desegment;
    kraft_bool analyzes;
    guint max_message_size;     /* in bytes, without the size prefix */
    guint session_timeout_ms;
    kraft_bool verifies_all_records;
    const char *schemas;
    gboolean has_schemas;            /* when the file was opened */
    gboolean has_relative_sequences; /* in TCP, when the file was opened */
} kraft_preferences;

extern kraft_preferences kraft_prefs;
gboolean kraft_analyzes(void);
void kraft_register_preferences(void);
void kraft_start_analysis(void);
gboolean kraft_is_controller_port(guint32 port);
gboolean kraft_is_only_controller_port(guint32 port);

/* callers.c: finds out who has called an entry point, and what its argument `data` is */
typedef enum {
    KRAFT_FROM_TCP,
    KRAFT_FROM_TLS,
    KRAFT_FROM_EXPORT, /* a file of exported PDUs */
    KRAFT_FROM_OTHER,  /* a user DLT, a Lua script or another protocol */
} kraft_layer;

typedef struct {
    kraft_layer layer;
    struct tcpinfo *tcp;   /* NULL if there are no sequence numbers */
    gboolean is_decrypted; /* the bytes come from TLS, now or before they were exported */
} kraft_caller;

void kraft_find_lower_protocols(void);
kraft_caller kraft_caller_of(const packet_info *pinfo, void *data);
dissector_handle_t *kraft_tls_app_handle(const kraft_caller *caller, void *data);

/* packets.c: describes the current packet for Rust */
gboolean kraft_source_is_b(packet_info *pinfo);
gint64 kraft_nanoseconds(const nstime_t *time);
gboolean kraft_has_time(const packet_info *pinfo);
void kraft_reset_capture_start(void);
void kraft_report_untimed_frame(const packet_info *pinfo);
kraft_frame_time kraft_frame_time_of(const packet_info *pinfo);
guint32 kraft_ip_length(const packet_info *pinfo);
kraft_packet kraft_packet_of(packet_info *pinfo);
kraft_segment kraft_segment_of(tvbuff_t *tvb, const struct tcpinfo *tcp);

/* The offsets of fields in the TCP header (RFC 9293, section 3.1). */
#define TCP_SOURCE_PORT_AT 0
#define TCP_DESTINATION_PORT_AT 2
#define TCP_SEQUENCE_AT 4
#define TCP_FLAGS_AT 12 /* together with the length of the header */

/* reordering.c: passes segments to TCP's reassembly in order */
int kraft_call_tcp(dissector_handle_t handle, kraft_tcp_hint hint, tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree,
    void *data);
void kraft_clear_reordered_segments(void);
gboolean kraft_is_delivering(void);
gboolean kraft_is_withholding(void);
conversation_t *kraft_tcp_conversation(const packet_info *pinfo, guint32 source_port, guint32 destination_port);
conversation_t *kraft_conversation_of(tvbuff_t *tvb, const packet_info *pinfo);
struct tcp_analysis *kraft_tcp_analysis_of(const conversation_t *conversation, dissector_handle_t handle);

/* resets.c: keeps a reset from hiding later segments */
gboolean kraft_is_reset(tvbuff_t *tvb);
int kraft_dissect_reset(dissector_handle_t handle, kraft_tcp_hint hint, tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree,
    void *data);
void kraft_restart_conversation(tvbuff_t *tvb, packet_info *pinfo);

/* connections.c: finds the connection of a packet, and passes each TCP header to Rust */
guint32 kraft_connection_of(packet_info *pinfo);
gboolean kraft_sender_is_b(packet_info *pinfo);
void kraft_hand_over(packet_info *pinfo, const kraft_caller *caller, guint32 first_frame, dissector_handle_t handle);
void kraft_fill_connection(kraft_pdu *pdu);
void kraft_enable_postdissector(void);
void kraft_clear_connection_cache(void);
typedef void (*kraft_reclaimer)(packet_info *pinfo, guint16 source_port, guint16 destination_port, kraft_tcp_hint hint);
void kraft_register_tcp(dissector_t postdissector, kraft_reclaimer reclaimer);

/* fragments.c: joins the first segments of a request, until they can be recognized */
tvbuff_t *kraft_join_fragment(tvbuff_t *tvb, packet_info *pinfo, const kraft_caller *caller);
gboolean kraft_hold_fragment(tvbuff_t *bytes, packet_info *pinfo, const kraft_caller *caller);
void kraft_keep_joined(tvbuff_t *joined, tvbuff_t *tvb, packet_info *pinfo);
tvbuff_t *kraft_kept_joined(tvbuff_t *tvb, packet_info *pinfo);
void kraft_clear_fragments(void);

/* tls.c: finds out why TLS handshakes fail */
void kraft_register_tls(void);
gboolean kraft_reads_tls_records(packet_info *pinfo);
gboolean kraft_is_port_of_tls_dissector(guint16 port);
void kraft_start_reading_tls_records(packet_info *pinfo);
void kraft_claim_tls_ports(void);
int kraft_dissect_tls_records(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, const kraft_caller *caller,
    guint32 first_frame);

/* dns.c: finds failed DNS lookups */
void kraft_register_dns(void);

/* networks.c: lets Wireshark read the VXLAN and the BIG TCP of Linux */
void kraft_register_networks(void);

/* topics.c: passes keys and values to subdissectors */
gboolean kraft_has_subdissectors(void);
dissector_handle_t kraft_json_if_needed(gboolean is_visible);
void kraft_call_subdissectors(kraft_pdu *pdu);
void kraft_register_topics(void);
void kraft_register_formats(void);
void kraft_check_subdissectors(void);

/* objects.c: File > Export Objects */
void kraft_set_last_pdu_frame(guint32 frame);
void kraft_feed_objects(const kraft_pdu *pdu);
void kraft_register_objects(void);

/* filters.c: the entries in the menu Conversation Filter */
void kraft_register_conversation_filters(void);

/* marks.c: decides when the evidence for problems is marked */
gboolean kraft_is_reading(void);
gboolean kraft_has_marks(const packet_info *pinfo);
gboolean kraft_keeps_marks(void);
void kraft_register_marks(void);

/* queue.c: decides when the analysis may run in batches */
void kraft_start_queue(void);
gboolean kraft_may_queue(const packet_info *pinfo, const proto_tree *tree);
void kraft_end_queued_frame(packet_info *pinfo);
void kraft_stop_queue(void);
void kraft_register_queue(void);

/* window.c: the Diagnosis window */
void kraft_open_window(void);
void kraft_open_report_in_browser(void);
void kraft_register_window(void);

/* menu.c: the menu Kafka */
void kraft_register_menu(const kraft_table *tables, guint32 count);

/* tables.c: feeds the statistics tables, and refreshes their windows */
gboolean kraft_has_listeners(void);
gboolean kraft_may_ask_for_report(void);
void kraft_tap_frame(packet_info *pinfo);
void kraft_refresh_windows(guint32 frame);

/* shim.c: dissects the messages in a segment, and shows the findings about the connection of a frame */
int kraft_postdissect_frame(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data);
int kraft_dissect_segment(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, const kraft_caller *caller);
gboolean kraft_queue_segment(tvbuff_t *tvb, packet_info *pinfo, const kraft_caller *caller);
void kraft_reset_first_pass(void);
void kraft_register_statistics_tap(void);
void kraft_register_follower(void);

/* ports.c: finds Kafka connections */
void kraft_register_dissectors(void);
void kraft_find_chosen_ports(void);
void kraft_reclaim_conversation(packet_info *pinfo, guint16 source_port, guint16 destination_port, kraft_tcp_hint hint);

#endif
