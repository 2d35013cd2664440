/* The entries in Analyze > Conversation Filter, which take the client or the group from the selected packet. */
#include "parts.h"

#include <string.h>

#include <epan/conversation_filter.h>
#include <epan/epan_dissect.h>
#include <epan/to_str.h>

#if KRAFT_WIRESHARK >= 402
#define USER_DATA_PARAMETER , void *user_data _U_
#define NO_USER_DATA , NULL
#else
#define USER_DATA_PARAMETER
#define NO_USER_DATA
#endif

/* The first item of a field in the selected packet, or NULL. epan passes no tree, but the GUI has one. */
static field_info *
selected_field(const packet_info *pinfo, const char *name)
{
    const capture_file *file = kraft_gui_file();
    GPtrArray *items;
    field_info *first;

    if (!file || !file->edt || !file->edt->tree || file->edt->pi.num != pinfo->num)
        return NULL;
    items = proto_find_first_finfo(file->edt->tree, proto_registrar_get_id_byname(name));
    first = items->len > 0 ? g_ptr_array_index(items, 0) : NULL;
    g_ptr_array_free(items, TRUE);
    return first;
}

/* The filter for the value of that item, or NULL. The caller frees it. */
static char *
filter_for(const packet_info *pinfo, const char *name)
{
    field_info *item = selected_field(pinfo, name);
    char *filter = item ? proto_construct_match_selected_string(item, NULL) : NULL;
    char **parts;

    if (!filter)
        return NULL;
    /* Wireshark 4.0 expands macros even in quotes. */
    parts = g_strsplit(filter, "$", -1);
    g_free(filter);
    filter = g_strjoinv("\\x24", parts);
    g_strfreev(parts);
    return filter;
}

static kraft_bool
has_client(packet_info *pinfo USER_DATA_PARAMETER)
{
    return selected_field(pinfo, "kraft.client_id") != NULL;
}

/* A client is a client id on a host: many hosts have the default id of their library. */
static char *
client_filter(packet_info *pinfo USER_DATA_PARAMETER)
{
    const gboolean is_response = selected_field(pinfo, "kraft.response_to") != NULL;
    const address *host = is_response ? &pinfo->net_dst : &pinfo->net_src;
    char *of_id = filter_for(pinfo, "kraft.client_id");
    char *of_host;
    char *filter;

    if (!of_id || (host->type != AT_IPv4 && host->type != AT_IPv6))
        return of_id;
    of_host = filter_for(pinfo, "kraft.proxied_client");
    if (!of_host)
        of_host = g_strdup_printf("%s == %s", host->type == AT_IPv4 ? "ip.addr" : "ipv6.addr",
            address_to_str(pinfo->pool, host));
    filter = g_strdup_printf("%s and %s", of_id, of_host);
    g_free(of_host);
    g_free(of_id);
    return filter;
}

static kraft_bool
has_group(packet_info *pinfo USER_DATA_PARAMETER)
{
    return selected_field(pinfo, "kraft.group_id") != NULL;
}

static char *
group_filter(packet_info *pinfo USER_DATA_PARAMETER)
{
    /* The packet details have no item with the short name. */
    const char *name = "kraft.group_id";
    char *with_name = filter_for(pinfo, name);
    char *filter = with_name ? g_strconcat("kraft.group", with_name + strlen(name), NULL) : NULL;

    g_free(with_name);
    return filter;
}

void
kraft_register_conversation_filters(void)
{
    register_conversation_filter("kraft", "Kafka client", has_client, client_filter NO_USER_DATA);
    register_conversation_filter("kraft", "Kafka group", has_group, group_filter NO_USER_DATA);
}
