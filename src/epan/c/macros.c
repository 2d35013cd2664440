/* What the headers hide in macros and bit fields. The layout of a bit field is up to the compiler, so Rust reads none. */
#include "ffi.h"

#include <stdio.h>

#include <epan/dissectors/packet-ip.h>

bool
kraft_is_visited(const packet_info *pinfo)
{
    return PINFO_FD_VISITED(pinfo);
}

bool
kraft_is_in_error_packet(const packet_info *pinfo)
{
    return pinfo->flags.in_error_pkt;
}

gint64
kraft_file_offset(const frame_data *frame)
{
    return frame->file_off;
}

guint32
kraft_last_displayed_frame(const frame_data *frame)
{
    return frame->prev_dis_num;
}

bool
kraft_has_passed_filter(const frame_data *frame)
{
    return frame->passed_dfilter;
}

void
kraft_clear_passed_filter(frame_data *frame)
{
    frame->passed_dfilter = 0;
}

bool
kraft_is_time_shifted(const frame_data *frame)
{
    return frame->shift_offset.secs != 0 || frame->shift_offset.nsecs != 0;
}

void
kraft_depend_on(packet_info *pinfo, guint32 frame)
{
#if KRAFT_WIRESHARK >= 402
    mark_frame_as_depended_upon(pinfo->fd, frame);
#else
    mark_frame_as_depended_upon(pinfo, frame);
#endif
}

/* `ip` is what an IP dissector passes to the protocol above it. Returns 0 for IPv6 and for NULL. */
guint16
kraft_ipv4_id(void *ip)
{
    const ws_ip4 *ipv4 = WS_IP4_PTR(ip);

    return ipv4 ? ipv4->ip_id : 0;
}

/* On Windows, only the header says how to import a variable. */
const value_string *
kraft_severity_names(void)
{
    return expert_severity_vals;
}

void
kraft_flush_stdout(void)
{
    fflush(stdout);
}

#if __has_include(<uiqt/plugin_if.h>)
#include <uiqt/plugin_if.h>
#define HAS_GUI_HEADER
#elif __has_include(<epan/plugin_if.h>)
#include <epan/plugin_if.h>
#define HAS_GUI_HEADER
#endif

#ifdef HAS_GUI_HEADER
/* This makes the compiler compare our declarations with those of the header. It imports no function. */
_Static_assert(sizeof((kraft_gui_functions){
    .get_capture_file = plugin_if_get_capture_file,
    .apply_filter = plugin_if_apply_filter,
    .goto_frame = plugin_if_goto_frame,
    .register_menu = ext_menubar_register_menu,
    .add_submenu = ext_menubar_add_submenu,
    .add_entry = ext_menubar_add_entry,
    .add_separator = ext_menubar_add_separator,
    .register_toolbar = ext_toolbar_register_toolbar,
    .add_toolbar_entry = ext_toolbar_add_entry,
    .update_toolbar_data = ext_toolbar_update_data,
    .update_toolbar_value = ext_toolbar_update_value,
}) > 0, "the types match");
_Static_assert((int)KRAFT_BUTTON == EXT_TOOLBAR_BUTTON && (int)KRAFT_SELECTOR == EXT_TOOLBAR_SELECTOR, "the kinds match");
_Static_assert(sizeof(kraft_toolbar_value) == sizeof(ext_toolbar_value_t), "the values match");
#endif
