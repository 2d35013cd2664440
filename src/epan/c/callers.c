/*
 * Finds out who has called a dissector, a heuristic or a gate.
 *
 * The type of their argument `data` depends on the caller, and TCP and TLS are not the only ones. A file of exported
 * PDUs can name any dissector, heuristic or table, a user DLT any dissector, and a Lua script can call them or add them
 * to any table. Most of these pass NULL, some a struct of their own, and SCTP a number. So only this file casts `data`
 * to the types of TCP and TLS.
 */
#include "parts.h"

#include <epan/dissectors/packet-tls.h>

static int proto_tcp, proto_tls, proto_exported_pdu, proto_http, proto_proxy, proto_socks;

/* Called in the handoff, when all protocols are registered. */
void
kraft_find_lower_protocols(void)
{
    proto_tcp = proto_get_id_by_filter_name("tcp");
    proto_tls = proto_get_id_by_filter_name("tls");
    proto_exported_pdu = proto_get_id_by_filter_name("exported_pdu");
    proto_http = proto_get_id_by_filter_name("http");
    proto_proxy = proto_get_id_by_filter_name("proxy");
    proto_socks = proto_get_id_by_filter_name("socks");
}

/* Whether a protocol hands the stream of a proxy back to TCP, which then calls the next dissector as usual. */
static gboolean
is_tunnel(int protocol)
{
    return protocol == proto_http || protocol == proto_proxy || protocol == proto_socks;
}

/*
 * The layer that has made the current call: the last TCP, TLS or export, unless another protocol lies between that and
 * KRaft. The layers of a frame are a list, not a stack, so the layers of earlier calls in the same frame are still
 * there.
 */
static kraft_layer
calling_layer(const packet_info *pinfo)
{
    gboolean is_direct = TRUE;

    for (wmem_list_frame_t *layer = wmem_list_tail(pinfo->layers); layer; layer = wmem_list_frame_prev(layer)) {
        const int protocol = GPOINTER_TO_INT(wmem_list_frame_data(layer));

        if (protocol == proto_tcp)
            return is_direct ? KRAFT_FROM_TCP : KRAFT_FROM_OTHER;
        if (protocol == proto_tls)
            return is_direct ? KRAFT_FROM_TLS : KRAFT_FROM_OTHER;
        if (protocol == proto_exported_pdu)
            return is_direct ? KRAFT_FROM_EXPORT : KRAFT_FROM_OTHER;
        if (protocol == proto_kraft)
            is_direct = TRUE; /* the layers after it are subdissectors of records, which have returned */
        else if (!is_tunnel(protocol))
            is_direct = FALSE;
    }
    return KRAFT_FROM_OTHER;
}

/* The caller of an entry point that has got `data`. */
kraft_caller
kraft_caller_of(const packet_info *pinfo, void *data)
{
    kraft_caller caller = { .layer = calling_layer(pinfo) };

    /* TCP always passes its struct. Without one, a script is calling, such as a postdissector. */
    if (caller.layer == KRAFT_FROM_TCP && !data)
        caller.layer = KRAFT_FROM_OTHER;
    /* An exported PDU has TCP's struct if it was exported from TCP, and otherwise NULL. */
    if (pinfo->ptype == PT_TCP && (caller.layer == KRAFT_FROM_TCP || caller.layer == KRAFT_FROM_EXPORT))
        caller.tcp = (struct tcpinfo *)data;
    caller.is_decrypted = caller.layer == KRAFT_FROM_TLS;
    return caller;
}

/* Where a heuristic stores the dissector for the rest of a TLS session. NULL unless TLS has called the heuristic. */
dissector_handle_t *
kraft_tls_app_handle(const kraft_caller *caller, void *data)
{
    if (caller->layer != KRAFT_FROM_TLS || !data)
        return NULL;
#if KRAFT_WIRESHARK >= 402
    return ((struct tlsinfo *)data)->app_handle;
#else
    return (dissector_handle_t *)data;
#endif
}
