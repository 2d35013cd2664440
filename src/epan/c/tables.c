/*
 * Statistics tables (-z kraft,brokers and others), based on Wireshark's simple tables. tshark prints a table after the last
 * packet; the GUI has a menu entry for each. Wireshark keeps only one table of each kind, even if it is opened several times.
 *
 * tshark draws its listeners after the last packet, the newest one first. With the first packet for a table, the plugin adds a
 * listener of its own, which therefore shows all rows just before tshark prints them. A window of Wireshark does not announce when it
 * draws. It reads all packets once more, takes the rows after the last one, and closes its listener. So the rows are shown after the last
 * packet that tables count.
 */
#include "parts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <epan/tap.h>
#include <wsutil/report_message.h>

typedef struct {
    stat_tap_table_ui ui;
    stat_tap_table_item *columns;
    const char **names;          /* of the columns, without padding */
    guint *widths;               /* of the columns, when printed */
    gboolean is_printed;         /* by tshark, which does not align columns itself */
    stat_tap_table **sections;   /* NULL if it has had no row yet, so that empty ones are not shown */
    guint *made;                 /* by section: rows that exist; Wireshark may show fewer */
    const kraft_table *table;
} shown_table;

static shown_table *tables;
static guint table_count;

static shown_table *
shown_of(const stat_tap_table_ui *ui)
{
    for (guint i = 0; i < table_count; i++) {
        if (&tables[i].ui == ui)
            return &tables[i];
    }
    return NULL;
}

/* Whether Wireshark has the table. It frees the sections when the last window is closed. */
static gboolean
is_open(const shown_table *shown)
{
    return shown->ui.tables && shown->ui.tables->len > 0;
}

/* The maximum width of a printed column. Longer texts are not aligned. The last column has no width. */
#define WIDEST 50

/* Sets the width of a printed column: that of its widest cell. */
static void
set_width(shown_table *shown, guint column, guint width)
{
    static const char *const formats[] = { "%%-%us", "%%%ud", "%%%uu", "%%%u.0f", "%%%u.3f" };
    stat_tap_table_item *item = &shown->columns[column];

    shown->widths[column] = width;
    g_free((gpointer)item->field_format);
    g_free((gpointer)item->column_name);
    item->field_format = g_strdup_printf(formats[shown->table->columns[column].kind], width);
    item->column_name = g_strdup_printf(item->align == TAP_ALIGN_RIGHT ? "%*s" : "%-*s", (int)width, shown->names[column]);
}

static void
note_width(shown_table *shown, guint column, guint width)
{
    if (shown->is_printed && width > shown->widths[column] && width <= WIDEST && column + 1 < shown->table->column_count)
        set_width(shown, column, width);
}

/* tshark calls this before it creates a table. The GUI does not. */
static void
table_is_printed(const char *argument, const char **filter _U_, char **error _U_)
{
    for (guint i = 0; i < table_count; i++) {
        shown_table *shown = &tables[i];

        if (shown->is_printed || !g_str_has_prefix(argument, shown->ui.cli_string))
            continue;
        shown->is_printed = TRUE;
        for (guint column = 0; column + 1 < shown->table->column_count; column++)
            set_width(shown, column, (guint)strlen(shown->names[column]));
    }
}

static void
add_section(shown_table *shown, guint32 section)
{
    shown->made[section] = 0;
    shown->sections[section] = stat_tap_init_table(shown->table->sections[section], (int)shown->table->column_count, 0, NULL);
    stat_tap_add_table(&shown->ui, shown->sections[section]);
}

/* When the rows of windows were last shown or cleared. Sections are listed in the order in which they first had rows. */
static gint64 shown_at;

static void
init_table(stat_tap_table_ui *ui)
{
    shown_table *shown = shown_of(ui);

    shown_at = g_get_monotonic_time();
    if (!is_open(shown)) {
        memset(shown->sections, 0, shown->table->section_count * sizeof *shown->sections);
        add_section(shown, 0);
    }
    kraft_table_reset((guint32)(shown - tables));
}

static void
set_cell(stat_tap_table *section, guint row, guint column, stat_tap_table_item_type *cell)
{
    stat_tap_table_item_type *old = stat_tap_get_field_data(section, row, column);
    char *text = old->type == TABLE_ITEM_STRING ? (char *)old->value.string_value : NULL;

    stat_tap_set_field_data(section, row, column, cell);
    g_free(text);
}

/* All cells of a column need the same type: tshark would stop printing the row, and a window compares them. An unknown number is -1. */
static void
empty_row(const shown_table *shown, stat_tap_table *section, guint row)
{
    for (guint column = 0; column < shown->table->column_count; column++) {
        stat_tap_table_item_type cell = { 0 };

        cell.type = shown->columns[column].type;
        if (cell.type == TABLE_ITEM_FLOAT && !shown->is_printed)
            cell.type = TABLE_ITEM_STRING; /* see kraft_show_number() */
        if (cell.type == TABLE_ITEM_STRING)
            cell.value.string_value = g_strdup("");
        if (cell.type == TABLE_ITEM_INT)
            cell.value.int_value = -1;
        if (cell.type == TABLE_ITEM_FLOAT && shown->table->columns[column].kind == KRAFT_TOTAL)
            cell.value.float_value = -1;
        set_cell(section, row, column, &cell);
    }
}

/* Clears a table. The rows are hidden but not freed, because an open window may still use them. */
void
kraft_clear_table(guint32 table)
{
    shown_table *shown = &tables[table];

    for (guint32 i = 0; is_open(shown) && i < shown->table->section_count; i++) {
        stat_tap_table *section = shown->sections[i];

        if (!section)
            continue;

        section->num_elements = shown->made[i];
        for (guint row = 0; row < section->num_elements; row++)
            empty_row(shown, section, row);
        section->num_elements = 0;
    }
}

static void
reset_table(stat_tap_table *section)
{
    for (guint i = 0; i < table_count; i++) {
        if (is_open(&tables[i]) && tables[i].sections[0] == section)
            kraft_table_reset(i);
    }
}

static void
free_cell(stat_tap_table *section, guint row, guint column, stat_tap_table_item_type *cell)
{
    if (row == 0 && column == 0) {
        /* Include hidden rows, so that they are freed, too. */
        for (guint i = 0; i < table_count; i++) {
            for (guint32 j = 0; is_open(&tables[i]) && j < tables[i].table->section_count; j++) {
                if (tables[i].sections[j] == section)
                    section->num_elements = tables[i].made[j];
            }
        }
    }
    if (cell->type == TABLE_ITEM_STRING)
        g_free((char *)cell->value.string_value);
    cell->type = TABLE_ITEM_NONE;
}

static void
show_tables(void *data _U_)
{
    for (guint32 i = 0; i < table_count; i++) {
        if (is_open(&tables[i]))
            kraft_table_show(i);
    }
}

/* Adds the listener that shows the tables before tshark prints them. */
static void
show_before_printing(void)
{
    static gboolean is_added;
    GString *error;

    if (is_added)
        return;
    is_added = TRUE;
    error = register_tap_listener(KRAFT_TAP, tables, NULL, TL_REQUIRES_NOTHING, NULL, NULL, show_tables, NULL);
    if (error)
        g_error("%s", error->str); /* only if there is no such tap */
}

static int tap;

gboolean
kraft_has_listeners(void)
{
    return have_tap_listener(tap);
}

/* The last frame that tables count. */
static guint32 last_counted;

/* Called for each frame with PDUs, or with findings about its connection. The first pass sees all frames in order. */
void
kraft_tell_frame(packet_info *pinfo)
{
    if (!PINFO_FD_VISITED(pinfo))
        last_counted = pinfo->num;
    if (kraft_has_listeners())
        tap_queue_packet(tap, pinfo, NULL);
}

/* Whether a window has ever counted packets. */
static gboolean is_window_counting;

/* Shows the rows of all windows after the last frame, and each second before, because windows show their progress. */
void
kraft_show_windows(guint32 frame)
{
    if (!is_window_counting || frame > last_counted || (frame < last_counted && g_get_monotonic_time() - shown_at < G_USEC_PER_SEC))
        return;
    for (guint32 i = 0; kraft_has_listeners() && i < table_count; i++) {
        if (!tables[i].is_printed && is_open(&tables[i]))
            kraft_table_show(i);
    }
    shown_at = g_get_monotonic_time();
}

static tap_packet_status
table_packet(void *data, packet_info *pinfo, epan_dissect_t *edt _U_, const void *told _U_, tap_flags_t flags _U_)
{
    const shown_table *shown = shown_of(((const stat_data_t *)data)->stat_tap_data);

    kraft_table_packet((guint32)(shown - tables), pinfo->num);
    is_window_counting |= !shown->is_printed;
    if (shown->is_printed)
        show_before_printing();
    else
        kraft_show_windows(pinfo->num);
    return TAP_PACKET_REDRAW;
}

/* The section of a row. Adds rows up to this one if necessary. */
static stat_tap_table *
section_with(const kraft_place *place)
{
    shown_table *shown = &tables[place->table];
    guint *made = &shown->made[place->section];
    stat_tap_table *section;

    if (!shown->sections[place->section])
        add_section(shown, place->section);
    section = shown->sections[place->section];
    while (section->num_elements <= place->row && section->num_elements < *made)
        section->num_elements++;
    while (section->num_elements <= place->row) {
        stat_tap_table_item_type nothing = { 0 };

        stat_tap_init_table_row(section, section->num_elements, 1, &nothing);
        *made = section->num_elements;
        empty_row(shown, section, *made - 1);
    }
    return section;
}

void
kraft_show_text(const kraft_place *place, guint32 column, const char *text)
{
    stat_tap_table *section = section_with(place);
    stat_tap_table_item_type cell = { 0 };

    cell.type = TABLE_ITEM_STRING;
    cell.value.string_value = g_strdup(text);
    set_cell(section, place->row, column, &cell);
    note_width(&tables[place->table], column, (guint)g_utf8_strlen(text, -1));
}

/* For all other columns. Wireshark's whole numbers have 32 bits, so totals are floats. */
void
kraft_show_number(const kraft_place *place, guint32 column, double number)
{
    shown_table *shown = &tables[place->table];
    const gboolean is_seconds = shown->table->columns[column].kind == KRAFT_SECONDS;
    stat_tap_table_item_type cell = { .type = shown->columns[column].type };
    gchar digits[64];

    if (cell.type == TABLE_ITEM_FLOAT && !shown->is_printed) {
        /* A window would show six decimals. It sorts texts by their characters, so all have the same length. */
        snprintf(digits, sizeof digits, is_seconds ? "%10.3f s" : "%13.0f", number);
        kraft_show_text(place, column, digits);
        return;
    }
    if (cell.type == TABLE_ITEM_FLOAT)
        cell.value.float_value = number;
    else if (cell.type == TABLE_ITEM_UINT)
        cell.value.uint_value = (guint)MIN(number, G_MAXUINT);
    else
        cell.value.int_value = (gint)number;
    set_cell(section_with(place), place->row, column, &cell);
    if (shown->is_printed)
        note_width(shown, column, (guint)snprintf(digits, sizeof digits, "%.*f", is_seconds ? 3 : 0, number));
}

static void
describe_columns(shown_table *shown)
{
    static const stat_tap_table_item_enum types[] = { TABLE_ITEM_STRING, TABLE_ITEM_INT, TABLE_ITEM_UINT, TABLE_ITEM_FLOAT,
        TABLE_ITEM_FLOAT };
    static const char *const formats[] = { "%s", "%d", "%u", "%.0f", "%.3f" };
    guint count = shown->table->column_count;

    shown->columns = g_new0(stat_tap_table_item, count);
    shown->names = g_new0(const char *, count);
    shown->widths = g_new0(guint, count);
    for (guint column = 0; column < count; column++) {
        const kraft_column *of = &shown->table->columns[column];

        shown->names[column] = of->name;
        shown->columns[column].type = types[of->kind];
        shown->columns[column].align = of->kind == KRAFT_TEXT ? TAP_ALIGN_LEFT : TAP_ALIGN_RIGHT;
        shown->columns[column].column_name = g_strdup(of->name);
        shown->columns[column].field_format = g_strdup(formats[of->kind]);
    }
}

static void
register_table(shown_table *shown, const kraft_table *table)
{
    static tap_param parameters[] = { { PARAM_FILTER, "filter", "Filter", NULL, TRUE } };

    shown->table = table;
    shown->sections = g_new0(stat_tap_table *, table->section_count);
    shown->made = g_new0(guint, table->section_count);
    describe_columns(shown);
    shown->ui.group = REGISTER_PACKET_STAT_GROUP_UNSORTED;
    shown->ui.title = table->title;
    shown->ui.tap_name = KRAFT_TAP;
    shown->ui.cli_string = table->argument;
    shown->ui.stat_tap_init_cb = init_table;
    shown->ui.packet_func = table_packet;
    shown->ui.stat_tap_reset_table_cb = reset_table;
    shown->ui.stat_tap_free_table_item_cb = free_cell;
    shown->ui.stat_filter_check_cb = table_is_printed;
    shown->ui.nfields = table->column_count;
    shown->ui.fields = shown->columns;
    shown->ui.nparams = array_length(parameters);
    shown->ui.params = parameters;
    register_stat_tap_table_ui(&shown->ui);
}

/* An option -z NAME[,mask][,FILTER] for which the plugin prints all by itself. */
typedef struct {
    stat_tap_ui ui;
    guint32 listener;
    gboolean is_given;
    gboolean is_masked;
} printed_option;

static tap_packet_status
option_packet(void *data, packet_info *pinfo, epan_dissect_t *edt _U_, const void *told _U_, tap_flags_t flags _U_)
{
    kraft_table_packet(((const printed_option *)data)->listener, pinfo->num);
    return TAP_PACKET_REDRAW;
}

static void
print_option(void *data)
{
    const printed_option *option = data;

    fflush(stdout);
    if (!kraft_print_report(option->listener, option->is_masked))
        report_failure("The report of -z %s could not be printed.", option->ui.cli_string);
}

static gboolean
listen_for(printed_option *option, const char *argument)
{
    const char *name = option->ui.cli_string, *rest = argument + strlen(name);
    GString *error;

    if (option->is_given) {
        report_failure("-z %s can be given only once. Run tshark once for each filter.", name);
        return FALSE;
    }
    option->is_given = TRUE;
    option->is_masked = strcmp(rest, ",mask") == 0 || g_str_has_prefix(rest, ",mask,");
    if (option->is_masked)
        rest += strlen(",mask");
    error = register_tap_listener(KRAFT_TAP, option, *rest == ',' ? rest + 1 : NULL, TL_REQUIRES_NOTHING, NULL, option_packet, print_option, NULL);
    if (error) {
        report_failure("-z %s: %s", name, error->str);
        g_string_free(error, TRUE);
        return FALSE;
    }
    /* The report says how long the capture is, also if there is no Kafka in it. */
    kraft_watch();
    return TRUE;
}

#if KRAFT_WIRESHARK >= 406
static bool
init_option(const char *argument, void *data)
{
    return listen_for(data, argument);
}
#else
static void
init_option(const char *argument, void *data)
{
    /* As tshark's own statistics do. */
    if (!listen_for(data, argument))
        exit(1);
}
#endif

/*
 * Of two options with one name, epan keeps the first. Programs add those of tables after all protocols, so ours replaces that of a
 * table. Only tshark gets it, because Wireshark must open the table's window. Each program has a fixed name, whatever its file is called.
 */
void
kraft_register_option(const char *name, guint32 listener)
{
    printed_option *option;

    if (g_strcmp0(g_get_prgname(), "tshark") != 0)
        return;
    option = wmem_new0(wmem_epan_scope(), printed_option);
    option->ui.group = REGISTER_PACKET_STAT_GROUP_UNSORTED;
    option->ui.cli_string = name;
    option->ui.tap_init_cb = init_option;
    option->listener = listener;
    register_stat_tap_ui(&option->ui, option);
}

void
kraft_register_tables(const kraft_table *all, guint32 count)
{
    tap = register_tap(KRAFT_TAP);
    tables = g_new0(shown_table, count);
    table_count = count;
    for (guint32 i = 0; i < count; i++)
        register_table(&tables[i], &all[i]);
}
