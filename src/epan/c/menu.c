/*
 * The menu Kafka. epan has no function that opens a statistics window, so an entry does what the option -z does. That
 * option does not reach the tree "Kafka KRaft", which is therefore only in the menu Statistics.
 */
#include "parts.h"

#include <string.h>

#include <epan/stat_tap_ui.h>

/* The start of the title of each table. The entries of this menu leave it out. */
#define TITLE_PREFIX "Kafka KRaft "

static void
on_diagnosis(unsigned gui_type _U_, gpointer object _U_, gpointer data _U_)
{
    kraft_open_window();
}

static void
on_report_in_browser(unsigned gui_type _U_, gpointer object _U_, gpointer data _U_)
{
    kraft_open_report_in_browser();
}

static void
on_statistics(unsigned gui_type _U_, gpointer object _U_, gpointer argument)
{
    if (process_stat_cmd_arg(argument))
        start_requested_stats();
}

/* The tables of a submenu are adjacent, and the last ones are about latency. */
void
kraft_register_menu(const kraft_table *tables, guint32 count)
{
    kraft_menu *menu, *parent;

    if (!kraft_gui.register_menu)
        return;
    menu = kraft_gui.register_menu(proto_kraft, "&Kafka", TRUE);
    parent = menu;
    kraft_gui.add_entry(menu, "&Diagnosis", "Diagnose the Kafka traffic in this capture", on_diagnosis, NULL);
    kraft_gui.add_entry(menu, "Report in &browser", "Open the report with its diagrams and charts", on_report_in_browser, NULL);
    kraft_gui.add_separator(menu);
    for (guint32 i = 0; i < count; i++) {
        const char *title = tables[i].title;
        const char *label = g_str_has_prefix(title, TITLE_PREFIX) ? title + strlen(TITLE_PREFIX) : title;
        const char *submenu = tables[i].submenu;

        if (!submenu)
            parent = menu;
        else if (i == 0 || g_strcmp0(submenu, tables[i - 1].submenu) != 0)
            parent = kraft_gui.add_submenu(menu, submenu);
        kraft_gui.add_entry(parent, label, title, on_statistics, (gpointer)tables[i].argument);
    }
    kraft_gui.add_entry(parent, "Service Response Time", "KRaft Service Response Time", on_statistics, "kraft,srt");
}
