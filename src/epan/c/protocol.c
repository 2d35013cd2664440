/* The id of the protocol, and the pseudo-protocols under which gates are registered. ports.c explains gates. */
#include "parts.h"

int proto_kraft = -1;

/* Creates a gate as a part of its owner's protocol. It needs a unique name, because Decode As reports duplicates. */
dissector_handle_t
kraft_create_gate(dissector_t gate, dissector_handle_t owner, const char *suffix)
{
    int protocol = dissector_handle_get_protocol_index(owner);
    char *name = g_strdup_printf("%s%s", dissector_handle_get_protocol_short_name(owner), suffix);
    char *filter = g_strdup_printf("kraft.gate.%s", proto_get_protocol_filter_name(protocol));

    return create_dissector_handle(gate,
        proto_register_protocol_in_name_only(name, name, filter, protocol, FT_PROTOCOL));
}
