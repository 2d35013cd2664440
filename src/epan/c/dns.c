/*
 * Reads DNS messages before Wireshark's DNS dissector does: a client that cannot resolve the name of a broker never
 * connects to it.
 */
#include "parts.h"

#define DNS_PORT 53

static dissector_handle_t dns_handle;

static int
dissect_dns_gate(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)
{
    /* An ICMP error only quotes a message. */
    if (!PINFO_FD_VISITED(pinfo) && !pinfo->flags.in_error_pkt && kraft_analyzes()) {
        const kraft_segment message = kraft_segment_of(tvb, NULL);
        const kraft_packet packet = kraft_packet_of(pinfo);

        kraft_on_dns_message(&packet, &message);
    }
    return call_dissector_only(dns_handle, tvb, pinfo, tree, data);
}

void
kraft_register_dns(void)
{
    dissector_table_t ports = find_dissector_table("udp.port");

    dns_handle = ports ? dissector_get_uint_handle(ports, DNS_PORT) : NULL;
    if (dns_handle)
        dissector_add_uint("udp.port", DNS_PORT, kraft_create_gate(dissect_dns_gate, dns_handle, ", seen by KRaft"));
}
