/* The preferences. They are in C, because their types depend on the Wireshark version. */
#include "parts.h"

#include <epan/prefs-int.h>

kraft_preferences kraft_prefs = {
    .desegment = TRUE,
    .analyzes = TRUE,
    .verifies_all_records = TRUE,
    .max_message_size = 100 * 1024 * 1024,
    .session_timeout_ms = 9000,
    .schemas = "",
};

static const char *topic_names_file = "";
static range_t *broker_ports;

void
kraft_register_preferences(void)
{
    module_t *module = prefs_register_protocol(proto_kraft, NULL);

    broker_ports = range_empty(wmem_epan_scope());
    prefs_register_range_preference(module, "broker_ports", "Further broker ports",
        "The ports of your brokers other than 9092, as with kraftshark --port. Failed connections to them count as Kafka's.",
        &broker_ports, G_MAXUINT16);
    prefs_register_bool_preference(module, "desegment", "Reassemble KRaft messages spanning multiple TCP segments",
        "Whether the KRaft dissector should reassemble messages spanning multiple TCP segments. To use this option, you must "
        "also enable \"Allow subdissectors to reassemble TCP streams\" in the TCP protocol settings.",
        &kraft_prefs.desegment);
    prefs_register_bool_preference(module, "analyze", "Analyze and diagnose Kafka traffic",
        "Turn this off to load a large capture faster. Messages are still decoded and paired, and secrets stay hidden, but there "
        "is no diagnosis and no table, lag or latency breakdown, and the response time statistics include long polls.",
        &kraft_prefs.analyzes);
    prefs_register_uint_preference(module, "max_message_size", "Maximum message size (bytes)",
        "A message with a larger size prefix is reported as an error and is not reassembled. The default is Kafka's default "
        "for socket.request.max.bytes (104857600).",
        10, &kraft_prefs.max_message_size);
    prefs_register_uint_preference(module, "session_timeout", "Broker session timeout (ms)",
        "Set this to broker.session.timeout.ms of your controllers (Kafka's default is 9000). A controller fences a broker that "
        "sends no heartbeat for that long. If the metadata log in the capture shows another timeout, that one is used.",
        10, &kraft_prefs.session_timeout_ms);
    prefs_register_bool_preference(module, "verify", "Check the records of every batch for the report",
        "The report decompresses and checks all records. Turn this off to get it faster: it then checks only the header and the "
        "checksum of each batch.",
        &kraft_prefs.verifies_all_records);
    prefs_register_directory_preference(module, "schemas", "Schemas (folder or file)",
        "The saved response of a registry to GET /schemas, or a folder with such responses, or with files that are named "
        "after an id or a topic, such as 42.avsc or orders-value.proto.",
        &kraft_prefs.schemas);
    prefs_register_filename_preference(module, "topic_names", "File with topic names",
        "The output of kafka-topics.sh --describe, for topic ids whose names are not in the capture.", &topic_names_file, FALSE);
}

/* The controller ports from the preference. */
static range_t *controller_ports;

/* The value of a boolean preference of TCP, or `by_default` if Wireshark does not have it. */
static gboolean
tcp_preference(const char *name, gboolean by_default)
{
    module_t *tcp = prefs_find_module("tcp");
    pref_t *preference = tcp ? prefs_find_preference(tcp, name) : NULL;

    return preference ? prefs_get_bool_value(preference, pref_current) : by_default;
}

static void
add_broker_port(guint32 port, gpointer data _U_)
{
    kraft_add_broker_port((guint16)port);
}

/*
 * Starts the analysis of a file with the current preferences. Wireshark reloads the file when they change. A reload
 * also finds schemas that were added to the folder.
 */
void
kraft_start_analysis(void)
{
    const gboolean reassembles = kraft_prefs.desegment && tcp_preference("desegment_tcp_streams", TRUE);
    const gboolean analyzes_sequences = tcp_preference("analyze_sequence_numbers", TRUE);

    controller_ports = range_copy(wmem_file_scope(), prefs_get_range_value("kraft", "tcp.port"));
    kraft_file_opened(controller_ports, prefs_get_range_value("kraft", "tls.port"), kraft_prefs.session_timeout_ms,
        kraft_prefs.verifies_all_records, reassembles, analyzes_sequences && tcp_preference("reassemble_out_of_order", FALSE),
        tcp_preference("check_checksum", FALSE), topic_names_file ? topic_names_file : "");
    kraft_prefs.has_relative_sequences = analyzes_sequences && tcp_preference("relative_sequence_numbers", TRUE);
    range_foreach(broker_ports, add_broker_port, NULL);
    kraft_prefs.has_schemas = kraft_prefs.schemas && kraft_prefs.schemas[0] != '\0';
    kraft_set_schemas(kraft_prefs.has_schemas ? kraft_prefs.schemas : NULL);
}

/* Whether the analysis runs. The user can turn it off with its preference, or by disabling the protocol. */
gboolean
kraft_analyzes(void)
{
    return kraft_prefs.analyzes && kraft_is_enabled();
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
