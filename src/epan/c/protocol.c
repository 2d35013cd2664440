/*
 * The id of the protocol, the pseudo-protocols under which gates are registered, and the helpers that all parts share:
 * which program this is, and how to listen to a tap. ports.c explains gates.
 */
#include "parts.h"

int proto_kraft = -1;

/* A part of the protocol that adds no layer to a frame. It is also the key for the conversation data of ports.c. */
int proto_kraft_gate = -1;

/* Whether the user has left the protocol enabled. epan does not check that for the gates of other protocols. */
gboolean
kraft_is_enabled(void)
{
    return proto_is_protocol_enabled(find_protocol_by_id(proto_kraft));
}

/* Each Wireshark program sets a fixed program name, so this also works if the executable was renamed. */
gboolean
kraft_is_tshark(void)
{
    return g_strcmp0(g_get_prgname(), "tshark") == 0;
}

/*
 * Registers the pseudo-protocol of a gate, which is enabled along with `parent`. It must add no layer to a frame, or
 * callers.c would take it for a foreign protocol. After Wireshark 4.6, only the type FT_BYTES ensures that.
 */
int
kraft_register_gate(const char *name, const char *short_name, const char *filter, int parent)
{
    return proto_register_protocol_in_name_only(name, short_name, filter, parent, FT_BYTES);
}

/*
 * Creates a gate as a part of its owner's protocol. It needs a unique name, because Decode As reports duplicates. The
 * handle needs a name, too: TCP exports the PDUs of a conversation under the name of its dissector.
 */
dissector_handle_t
kraft_create_gate(dissector_t gate, dissector_handle_t owner, const char *suffix)
{
    int protocol = dissector_handle_get_protocol_index(owner);
    char *name = g_strdup_printf("%s%s", dissector_handle_get_protocol_short_name(owner), suffix);
    char *filter = g_strdup_printf("kraft.gate.%s", proto_get_protocol_filter_name(protocol));

    return register_dissector(filter, gate, kraft_register_gate(name, name, filter, protocol));
}

/* Adds a listener without a filter to a tap. `data` identifies it, and any of the functions may be NULL. */
void
kraft_listen(const char *tap, void *data, tap_reset_cb on_reset, tap_packet_cb on_packet, tap_draw_cb on_draw)
{
    GString *error = register_tap_listener(tap, data, NULL, TL_REQUIRES_NOTHING, on_reset, on_packet, on_draw, NULL);

    if (error)
        g_error("%s", error->str); /* only if there is no such tap */
}
