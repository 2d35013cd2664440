/*
 * The windows with tables, and the options -z kraft,NAME of tshark.
 *
 * The windows are based on Wireshark's simple tables. Wireshark keeps only one table of each kind, even if it is opened
 * several times. A window does not announce when it draws. It reads all packets once more, takes the rows after the last
 * one, and closes its listener. So the rows are shown after the last packet that tables count.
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
    stat_tap_table *section;
    guint allocated_rows; /* Wireshark may show fewer */
    const kraft_table *table;
} table_state;

static table_state *tables;
static guint table_count;

static table_state *
state_of_ui(const stat_tap_table_ui *ui)
{
    for (guint i = 0; i < table_count; i++) {
        if (&tables[i].ui == ui)
            return &tables[i];
    }
    return NULL;
}

/* Whether Wireshark has the table. It frees the section when the last window is closed. */
static gboolean
is_open(const table_state *state)
{
    return state->ui.tables && state->ui.tables->len > 0;
}

/* When the rows of windows were last shown or cleared. */
static gint64 last_refresh_time;

static void
init_table(stat_tap_table_ui *ui)
{
    table_state *state = state_of_ui(ui);

    last_refresh_time = g_get_monotonic_time();
    if (!is_open(state)) {
        state->allocated_rows = 0;
        state->section = stat_tap_init_table(state->table->section, (int)state->table->column_count, 0, NULL);
        stat_tap_add_table(ui, state->section);
    }
    kraft_table_reset((guint32)(state - tables));
}

/* The text of all empty cells. Most cells are empty, so they share it. */
static const char empty_text[] = "";

static void
free_text(const char *text)
{
    if (text != empty_text)
        g_free((char *)text);
}

static void
set_cell(stat_tap_table *section, guint row, guint column, stat_tap_table_item_type *cell)
{
    stat_tap_table_item_type *old = stat_tap_get_field_data(section, row, column);
    const char *text = old->type == TABLE_ITEM_STRING ? old->value.string_value : NULL;

    stat_tap_set_field_data(section, row, column, cell);
    free_text(text);
}

/* An empty cell needs a type, too: a window compares the cells. */
static void
clear_row(const table_state *state, guint row)
{
    for (guint column = 0; column < state->table->column_count; column++) {
        stat_tap_table_item_type cell = { .type = TABLE_ITEM_STRING, .value.string_value = empty_text };

        set_cell(state->section, row, column, &cell);
    }
}

/* Clears a table. The rows are hidden but not freed, because an open window may still use them. */
void
kraft_clear_table(guint32 table)
{
    table_state *state = &tables[table];

    if (!is_open(state))
        return;
    state->section->num_elements = state->allocated_rows;
    for (guint row = 0; row < state->allocated_rows; row++)
        clear_row(state, row);
    state->section->num_elements = 0;
}

static void
reset_table(stat_tap_table *section)
{
    for (guint i = 0; i < table_count; i++) {
        if (is_open(&tables[i]) && tables[i].section == section)
            kraft_table_reset(i);
    }
}

static void
free_cell(stat_tap_table *section, guint row, guint column, stat_tap_table_item_type *cell)
{
    if (row == 0 && column == 0) {
        /* Include hidden rows, so that they are freed, too. */
        for (guint i = 0; i < table_count; i++) {
            if (is_open(&tables[i]) && tables[i].section == section)
                section->num_elements = tables[i].allocated_rows;
        }
    }
    if (cell->type == TABLE_ITEM_STRING)
        free_text(cell->value.string_value);
    cell->type = TABLE_ITEM_NONE;
}

static int tap;

gboolean
kraft_has_listeners(void)
{
    return have_tap_listener(tap);
}

/* The last frame that tables count. */
static guint32 last_counted_frame;

/* Called for each frame with PDUs, or with findings about its connection. The first pass sees all frames in order. */
void
kraft_tap_frame(packet_info *pinfo)
{
    if (!PINFO_FD_VISITED(pinfo))
        last_counted_frame = pinfo->num;
    if (kraft_has_listeners())
        tap_queue_packet(tap, pinfo, NULL);
}

/* Whether a window has ever counted packets. */
static gboolean is_window_counting;

/* Shows the rows of all windows after the last frame, and each second before, because windows show their progress. */
void
kraft_refresh_windows(guint32 frame)
{
    if (!is_window_counting || frame > last_counted_frame)
        return;
    if (frame < last_counted_frame && g_get_monotonic_time() - last_refresh_time < G_USEC_PER_SEC)
        return;
    for (guint32 i = 0; kraft_has_listeners() && i < table_count; i++) {
        if (is_open(&tables[i]))
            kraft_table_show(i);
    }
    last_refresh_time = g_get_monotonic_time();
}

static tap_packet_status
table_packet(void *data, packet_info *pinfo, epan_dissect_t *edt _U_, const void *tap_data _U_, tap_flags_t flags _U_)
{
    const table_state *state = state_of_ui(((const stat_data_t *)data)->stat_tap_data);

    kraft_table_packet((guint32)(state - tables), kraft_frame_of(pinfo));
    is_window_counting = TRUE;
    kraft_refresh_windows(pinfo->num);
    return TAP_PACKET_REDRAW;
}

/* Sets the text of a cell, and adds rows up to that one if necessary. */
void
kraft_show_text(guint32 table, guint32 row, guint32 column, const char *text)
{
    table_state *state = &tables[table];
    stat_tap_table *section = state->section;
    stat_tap_table_item_type cell = { .type = TABLE_ITEM_STRING, .value.string_value = g_strdup(text) };

    while (section->num_elements <= row && section->num_elements < state->allocated_rows)
        section->num_elements++;
    while (section->num_elements <= row) {
        stat_tap_table_item_type empty_cell = { 0 };

        stat_tap_init_table_row(section, section->num_elements, 1, &empty_cell);
        state->allocated_rows = section->num_elements;
        clear_row(state, state->allocated_rows - 1);
    }
    set_cell(section, row, column, &cell);
}

static void
describe_columns(table_state *state)
{
    guint count = state->table->column_count;

    state->columns = g_new0(stat_tap_table_item, count);
    for (guint column = 0; column < count; column++) {
        const kraft_column *description = &state->table->columns[column];

        state->columns[column].type = TABLE_ITEM_STRING;
        state->columns[column].align = description->is_right_aligned ? TAP_ALIGN_RIGHT : TAP_ALIGN_LEFT;
        state->columns[column].column_name = description->name;
        state->columns[column].field_format = "%s";
    }
}

static void
register_table(table_state *state, const kraft_table *table)
{
    static tap_param parameters[] = { { PARAM_FILTER, "filter", "Filter", NULL, TRUE } };

    state->table = table;
    describe_columns(state);
    /* The tables are in the menu Kafka. Wireshark has no menu for this group, so they stay out of Statistics. */
    state->ui.group = REGISTER_LOG_STAT_GROUP_UNSORTED;
    state->ui.title = table->title;
    state->ui.tap_name = KRAFT_TAP;
    state->ui.cli_string = table->argument;
    state->ui.stat_tap_init_cb = init_table;
    state->ui.packet_func = table_packet;
    state->ui.stat_tap_reset_table_cb = reset_table;
    state->ui.stat_tap_free_table_item_cb = free_cell;
    state->ui.nfields = table->column_count;
    state->ui.fields = state->columns;
    state->ui.nparams = array_length(parameters);
    state->ui.params = parameters;
    register_stat_tap_table_ui(&state->ui);
}

/* An option -z NAME[,WORD]...[,FILTER] whose output the plugin prints itself. */
typedef struct {
    stat_tap_ui ui;
    guint32 listener; /* an export such as KRAFT_RECORDS, or the index of a report or table */
    gboolean is_given;
} printed_option;

static tap_packet_status
option_packet(void *data, packet_info *pinfo, epan_dissect_t *edt _U_, const void *tap_data _U_, tap_flags_t flags _U_)
{
    kraft_report_packet(((const printed_option *)data)->listener, kraft_frame_of(pinfo));
    return TAP_PACKET_REDRAW;
}

static void
print_option(void *data)
{
    const printed_option *option = data;

    fflush(stdout);
    kraft_print_report(option->ui.cli_string, option->listener);
}

static tap_packet_status
export_packet(void *data, packet_info *pinfo, epan_dissect_t *edt _U_, const void *tap_data _U_, tap_flags_t flags _U_)
{
    if (((const printed_option *)data)->listener == KRAFT_RECORDS)
        kraft_records_packet(kraft_frame_of(pinfo));
    return TAP_PACKET_REDRAW;
}

static void
finish_export(void *data)
{
    const printed_option *option = data;

    kraft_export_finish(option->ui.cli_string, option->listener);
}

/* Writes what tshark has printed so far, so that a line from Rust does not land in the middle of one of its lines. */
void
kraft_flush_stdout(void)
{
    fflush(stdout);
}

void
kraft_report_warning(const char *text)
{
    report_warning("%s", text);
}

/* Whether the command line has asked for a report or a table. */
static gboolean has_printed_option;

/*
 * Whether a report may be needed. In a single pass, only an option -z can ask for one. Later passes always need the
 * report, to mark the packets that are its evidence.
 */
gboolean
kraft_may_ask_for_report(void)
{
    return has_printed_option || kraft_has_later_passes();
}

static gboolean
start_option(printed_option *option, const char *argument)
{
    const char *name = option->ui.cli_string;
    const char *rest = argument + strlen(name);
    const gboolean is_export = option->listener >= KRAFT_RECORDS;
    char *filter;
    GString *error;
    int filter_start, filter_length;

    if (option->is_given) {
        report_failure("-z %s can be given only once. Run tshark once for each filter.", name);
        return FALSE;
    }
    option->is_given = TRUE;
    filter_start = kraft_option_start(name, option->listener, rest, &filter_length);
    if (filter_start < 0)
        return FALSE;
    filter = filter_length > 0 ? g_strndup(rest + filter_start, (gsize)filter_length) : NULL;
    error = register_tap_listener(KRAFT_TAP, option, filter, TL_REQUIRES_NOTHING, NULL,
        is_export ? export_packet : option_packet, is_export ? finish_export : print_option, NULL);
    g_free(filter);
    if (error) {
        report_failure("-z %s: %s", name, error->str);
        g_string_free(error, TRUE);
        return FALSE;
    }
    /* tshark has opened the file, but reads no frame until it has started its options. */
    has_printed_option |= !is_export;
    kraft_set_depth(kraft_analyzes(), kraft_may_ask_for_report());
    /* The report says how long the capture is, also if there is no Kafka in it. */
    kraft_enable_postdissector();
    return TRUE;
}

#if KRAFT_WIRESHARK >= 406
static bool
init_option(const char *argument, void *data)
{
    return start_option(data, argument);
}
#else
static void
init_option(const char *argument, void *data)
{
    /* As tshark's own statistics do. */
    if (!start_option(data, argument))
        exit(1);
}
#endif

/* Only tshark gets these options. Wireshark has windows instead. */
void
kraft_register_option(const char *name, guint32 listener)
{
    printed_option *option = wmem_new0(wmem_epan_scope(), printed_option);

    option->ui.group = REGISTER_PACKET_STAT_GROUP_UNSORTED;
    option->ui.cli_string = wmem_strdup(wmem_epan_scope(), name);
    option->ui.tap_init_cb = init_option;
    option->listener = listener;
    register_stat_tap_ui(&option->ui, option);
}

void
kraft_register_tables(const kraft_table *descriptions, guint32 count)
{
    tap = register_tap(KRAFT_TAP);
    tables = g_new0(table_state, count);
    table_count = count;
    for (guint32 i = 0; i < count; i++)
        register_table(&tables[i], &descriptions[i]);
    if (!kraft_is_tshark())
        kraft_register_menu(descriptions, count);
}
