/* Changes two defaults of Wireshark, without which the packets of common Linux networks never reach TCP. */
#include "parts.h"

#include <epan/prefs-int.h>

/* The port of VXLAN in RFC 7348, and the default of Linux, Flannel and Cilium. */
#define VXLAN_PORT 4789
#define LINUX_VXLAN_PORT 8472

/* Wireshark 4.0 only knows the standard port. */
static void
add_linux_vxlan_port(void)
{
    dissector_table_t ports = find_dissector_table("udp.port");
    dissector_handle_t vxlan = ports ? dissector_get_uint_handle(ports, VXLAN_PORT) : NULL;

    if (vxlan && !dissector_get_uint_handle(ports, LINUX_VXLAN_PORT))
        dissector_add_uint("udp.port", LINUX_VXLAN_PORT, vxlan);
}

/*
 * With BIG TCP, an IPv6 packet of more than 64 KiB has the payload length 0. Wireshark accepts that by default only for
 * IPv4. The user's preferences are read later, and still apply.
 */
static void
accept_big_tcp(void)
{
    module_t *ipv6 = prefs_find_module("ipv6");
    pref_t *preference = ipv6 ? prefs_find_preference(ipv6, "tso_support") : NULL;

    if (!preference)
        return;
    prefs_set_bool_value(preference, TRUE, pref_default);
    prefs_set_bool_value(preference, TRUE, pref_current);
}

void
kraft_register_networks(void)
{
    accept_big_tcp();
    /* Another plugin may register the port after this one. */
    register_final_registration_routine(add_linux_vxlan_port);
}
