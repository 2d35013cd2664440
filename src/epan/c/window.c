/*
 * The Diagnosis window. This is the text window that Wireshark lends to scripts (epan/funnel.h). It cannot scroll on
 * command, and a line cannot be clicked. So the selected problem is on top, and buttons lead to its packets.
 *
 * While Wireshark applies a filter or reads a file, it handles clicks. So the user may have closed the window by the
 * time such a call returns.
 */
#include "parts.h"

#include <glib/gstdio.h>

#include <epan/funnel.h>
#include <wsutil/report_message.h>

#define TITLE "Diagnosis"
#define READING "Reading the capture ... If you have stopped that, choose Kafka > Diagnosis again."
#define NO_CAPTURE "Open a capture, or start one. The report will appear here."

/* There is at most one window. */
static struct {
    funnel_text_window_t *text; /* NULL if it is closed */
    char *shown;                /* the current text; setting it again would scroll to the top */
    char *filter;               /* the last display filter of Show packets, or NULL; it outlasts the window */
    gboolean is_masked;
    gboolean is_rich;           /* whether it shows HTML */
    gboolean missed_start;      /* opened while Wireshark was reading; waits for the next pass */
    gboolean is_disordered;     /* new frames of a live capture have come between those of a retap */
    guint32 frame;              /* the last frame that the window has seen */
    guint32 reported_frame;     /* the last frame that the report covers */
} window;

static void
set_text(const char *text)
{
    if (!window.text || g_strcmp0(text, window.shown) == 0)
        return;
    g_free(window.shown);
    window.shown = g_strdup(text);
    funnel_get_funnel_ops()->set_text(window.text, text);
}

/* Whether Wireshark has a file or a live capture. */
static gboolean has_capture;

/*
 * A line that says that the report does not cover the whole capture, or NULL. "No problems detected" may not be true of
 * the rest.
 */
static char *
coverage_line(void)
{
    const capture_file *file = kraft_gui_file();

    if (!file)
        return NULL;
    if (window.reported_frame < file->count && file->state != FILE_READ_IN_PROGRESS)
        return g_strdup_printf("ONLY FRAMES 1 TO %u OF %u WERE READ.", window.reported_frame, file->count);
    if (file->state != FILE_READ_DONE)
        return g_strdup_printf("So far, up to frame %u. New problems appear by themselves; Refresh updates the rest.",
            window.reported_frame);
    return NULL;
}

/* Appends a paragraph and an empty line. Does nothing if the paragraph is NULL. */
static void
append_paragraph(GString *text, const char *paragraph, gboolean is_rich)
{
    char *element;

    if (!paragraph)
        return;
    if (!is_rich) {
        g_string_append_printf(text, "%s\n\n", paragraph);
        return;
    }
    element = g_markup_printf_escaped("<p style=\"margin:0;white-space:pre-wrap\">%s<br></p>", paragraph);
    g_string_append(text, element);
    g_free(element);
}

/* Appends the report, as plain text or as HTML. Returns FALSE if there is none. */
static gboolean
append_report(GString *text, gboolean is_rich)
{
    const kraft_view view = kraft_window_view(window.is_masked);
    char *coverage;

    if (!view.text)
        return FALSE;
    coverage = coverage_line();
    append_paragraph(text, coverage, is_rich);
    g_free(coverage);

    if (!is_rich)
        g_string_append(text, view.text);
    else if (view.rich_text)
        g_string_append(text, view.rich_text);
    else
        append_paragraph(text, view.text, is_rich);
    return TRUE;
}

/* Shows the report, below a status line that says what a button has done. */
static void
show_report(const char *status)
{
    GString *text = g_string_new(NULL);

    append_paragraph(text, status, window.is_rich);
    if (!append_report(text, window.is_rich))
        append_paragraph(text, has_capture ? READING : NO_CAPTURE, window.is_rich);
    set_text(text->str);
    g_string_free(text, TRUE);
}

/* --- Frames --- */

static void
reset(void *data _U_)
{
    window.missed_start = FALSE;
    window.is_disordered = FALSE;
    window.frame = 0;
    kraft_window_reset();
}

static tap_packet_status
on_kafka_frame(void *data _U_, packet_info *pinfo, epan_dissect_t *edt _U_, const void *tap_data _U_,
    tap_flags_t flags _U_)
{
    kraft_window_packet(kraft_frame_of(pinfo));
    return TAP_PACKET_DONT_REDRAW;
}

/* Any frame may change the report, because time passes in which requests get no response. */
static tap_packet_status
on_any_frame(void *data _U_, packet_info *pinfo, epan_dissect_t *edt _U_, const void *tap_data _U_,
    tap_flags_t flags _U_)
{
    window.is_disordered |= pinfo->num < window.frame;
    window.frame = pinfo->num;
    return TAP_PACKET_REDRAW;
}

/*
 * Shows a new report if there are new frames. Unless is_forced is set, the report is only replaced if its verdict,
 * problems or warnings have changed.
 */
static void
update(gboolean is_forced)
{
    if (window.missed_start || window.frame <= window.reported_frame || !kraft_window_update(window.frame, is_forced))
        return;
    window.reported_frame = window.frame;
    show_report(NULL);
}

/*
 * Wireshark calls this every few seconds while it reads, and at the end. A new text scrolls to the top, so numbers that
 * merely grow must not replace what somebody is reading.
 */
static void
draw(void *data _U_)
{
    update(!kraft_is_reading());
}

static void
on_first_pass_done(void)
{
    if (window.text) {
        update(TRUE);
        show_report(NULL);
    }
}

static void
on_file_open(void)
{
    has_capture = TRUE;
    if (window.text) {
        reset(NULL);
        show_report(NULL);
    }
}

/* The report on a file must not stay when the file is closed. Wireshark also closes a file before it redissects it. */
static void
on_file_close(void)
{
    GString *text = g_string_new(NULL);

    has_capture = FALSE;
    window.reported_frame = 0;
    append_paragraph(text, NO_CAPTURE, window.is_rich);
    set_text(text->str);
    g_string_free(text, TRUE);
}

/* --- Buttons --- */

/* Applies the filter that the selected entry prints. The view must be the latest one, and have a filter. */
static void
show_packets(const kraft_view *view)
{
    char *filter = g_strdup(view->filter);

    g_free(window.filter);
    window.filter = g_strdup(filter);
    show_report(NULL);
    kraft_gui.apply_filter(filter, TRUE);
    kraft_gui.goto_frame(view->frame);
    g_free(filter);
}

/* Whether the display filter hides a frame. Asked to go there, Wireshark would select another one, or stay where it is. */
static gboolean
is_hidden(const capture_file *file, guint32 number)
{
    const frame_data *frame = file->provider.frames ? frame_data_sequence_find(file->provider.frames, number) : NULL;

    return frame && !frame->passed_dfilter;
}

/*
 * Selects another entry, and goes to its packets. A display filter that Show packets has set is replaced with the
 * filter of the new entry. A filter that the user has typed is kept.
 */
static void
select_entry(int step)
{
    const capture_file *file = kraft_gui_file();
    kraft_view view;

    kraft_window_select(step);
    show_report(kraft_window_view(window.is_masked).entries > 1 ? NULL : "There are no other problems or notes.");
    view = kraft_window_view(window.is_masked);
    if (!file || !view.filter || view.is_renumbered)
        return;
    if (view.entries > 1 && window.filter && g_strcmp0(window.filter, file->dfilter) == 0)
        show_packets(&view);
    else if (is_hidden(file, view.frame))
        show_report("The display filter hides the first frame of this entry. Click Show packets.");
    else
        kraft_gui.goto_frame(view.frame);
}

static kraft_bool
on_previous_problem(funnel_text_window_t *text _U_, void *data _U_)
{
    select_entry(-1);
    return TRUE;
}

static kraft_bool
on_next_problem(funnel_text_window_t *text _U_, void *data _U_)
{
    select_entry(1);
    return TRUE;
}

static kraft_bool
on_refresh(funnel_text_window_t *text _U_, void *data _U_)
{
    update(TRUE);
    return TRUE;
}

static kraft_bool
on_show_packets(funnel_text_window_t *text _U_, void *data _U_)
{
    const kraft_view view = kraft_window_view(window.is_masked);

    if (view.is_renumbered)
        show_report("A read filter has renumbered the frames. To show the packets, open the file without it.");
    else if (!view.filter)
        show_report("The report has no entries, so there are no packets to show.");
    else
        show_packets(&view);
    return TRUE;
}

static kraft_bool
on_mask(funnel_text_window_t *text _U_, void *data _U_)
{
    window.is_masked = !window.is_masked;
    show_report(NULL);
    return TRUE;
}

static kraft_bool
on_copy(funnel_text_window_t *clicked _U_, void *data _U_)
{
    GString *report = g_string_new(NULL);

    if (append_report(report, FALSE))
        funnel_get_funnel_ops()->copy_to_clipboard(report);
    show_report(report->len > 0 ? "Copied to the clipboard." : "There is no report to copy.");
    g_string_free(report, TRUE);
    return TRUE;
}

/* Saves the report as HTML in a new file. Returns NULL, or an error message, which the caller frees. */
static char *
save_page(const char *path)
{
    const capture_file *file = kraft_gui_file();
    const char *capture = file && !file->is_tempfile ? file->filename : NULL;

    return g_strdup(kraft_window_save(path, capture ? capture : "", window.is_masked));
}

/* The dialog may outlast the window. */
static void
on_save_confirmed(gchar **fields, void *data _U_)
{
    const char *names = window.is_masked ? ", with masked names" : ". It has the real names: to replace them, click Mask first";
    char *status = save_page(fields[0]);

    if (!status)
        status = g_strdup_printf("Saved %s%s.", fields[0], names);

    if (window.text)
        show_report(status);
    else
        report_warning("%s", status);
    g_free(status);
    g_strfreev(fields);
}

/* A file in the home folder that does not exist. */
static char *
unused_html_path(void)
{
    char *path = g_build_filename(g_get_home_dir(), "kafka.html", NULL);

    for (guint number = 2; g_file_test(path, G_FILE_TEST_EXISTS); number++) {
        g_free(path);
        path = g_strdup_printf("%s" G_DIR_SEPARATOR_S "kafka-%u.html", g_get_home_dir(), number);
    }
    return path;
}

static kraft_bool
on_save_html(funnel_text_window_t *text _U_, void *data _U_)
{
    const funnel_ops_t *ops = funnel_get_funnel_ops();
    char *path = unused_html_path();
    const char *names[] = { "File", NULL };
    const char *values[] = { path, NULL };

    ops->new_dialog(ops->ops_id, "Save the report as HTML", names, values, on_save_confirmed, NULL, NULL);
    g_free(path);
    return TRUE;
}

/* --- The window --- */

/* The addresses of these variables identify the two tap listeners. */
static char message_listener;
static char frame_listener;

static void
on_window_closed(void *data _U_)
{
    remove_tap_listener(&message_listener);
    remove_tap_listener(&frame_listener);
    reset(NULL);
    window.text = NULL;
    g_clear_pointer(&window.shown, g_free);
}

/*
 * Wireshark refuses to retap while it is busy, and mixes the new frames of a live capture into a retap. In these cases,
 * request a redissection, which Wireshark runs when it is done, and in order. That is only the last resort: in a first
 * pass, a display filter sees nothing of later frames, such as kraft.response_in.
 */
static void
read_frames(const funnel_ops_t *ops)
{
    ops->retap_packets(ops->ops_id);
    window.missed_start = window.text && (window.frame == 0 || window.is_disordered);
    if (window.missed_start)
        ops->redissect_packets(ops->ops_id);
    else if (window.text)
        update(TRUE);
}

/* Whether the window shows HTML. Qt does that with a text that begins with a tag, but epan does not promise it. */
static gboolean
shows_html(const funnel_ops_t *ops)
{
    ops->set_text(window.text, "<p>x</p>");
    return g_strcmp0(ops->get_text(window.text), "x") == 0;
}

void
kraft_open_window(void)
{
    static const struct { const char *label; funnel_bt_cb_t click; } buttons[] = {
        { "Previous problem", on_previous_problem },
        { "Next problem", on_next_problem },
        { "Show packets", on_show_packets },
        { "Refresh", on_refresh },
        { "Mask", on_mask },
        { "Copy", on_copy },
        { "Save HTML...", on_save_html },
    };
    const funnel_ops_t *ops = funnel_get_funnel_ops();

    /* A window cannot be raised. A new one comes to the front. */
    if (window.text)
        ops->destroy_text_window(window.text);
    window.text = ops->new_text_window(ops->ops_id, TITLE);
    window.reported_frame = 0;
    window.is_rich = shows_html(ops);
    ops->set_close_cb(window.text, on_window_closed, NULL);
    for (size_t i = 0; i < array_length(buttons); i++) {
        funnel_bt_t *button = g_new0(funnel_bt_t, 1);

        *button = (funnel_bt_t){ .tw = window.text, .func = buttons[i].click, .free_fcn = g_free };
        ops->add_button(window.text, button, buttons[i].label);
    }
    kraft_listen(KRAFT_TAP, &message_listener, NULL, on_kafka_frame, NULL);
    kraft_listen("frame", &frame_listener, reset, on_any_frame, draw);
    set_text(has_capture ? READING : NO_CAPTURE);
    if (has_capture)
        read_frames(ops);
}

/* --- The report in a browser --- */

/* The last page that was opened, and its folder, which only the user can enter. Both are NULL if there is none. */
static char *page_folder;
static char *page_path;

static void
remove_page(void)
{
    if (!page_folder)
        return;
    g_remove(page_path);
    g_rmdir(page_folder);
    g_clear_pointer(&page_path, g_free);
    g_clear_pointer(&page_folder, g_free);
}

/* Saves the page, and asks for a browser. Returns a status message, which the caller frees. */
static char *
open_page(void)
{
    char *error, *url;

    remove_page();
    page_folder = g_dir_make_tmp("kraft-XXXXXX", NULL);
    if (!page_folder)
        return g_strdup_printf("No folder can be created in %s. Click Save HTML instead.", g_get_tmp_dir());
    page_path = g_build_filename(page_folder, "kafka.html", NULL);
    error = save_page(page_path);
    if (error)
        return error;
    g_chmod(page_path, 0600);

    /* The result only says whether a helper such as xdg-open has started, so the path is always shown. */
    url = g_filename_to_uri(page_path, NULL, NULL);
    if (url)
        funnel_get_funnel_ops()->browser_open_url(url);
    g_free(url);
    return g_strdup_printf("If no browser opens, open %s yourself. That file is temporary: to keep the page, click Save HTML.", page_path);
}

/* The page is the report of the window, which also shows where it is, or why there is none. */
void
kraft_open_report_in_browser(void)
{
    char *status;

    kraft_open_window();
    if (!window.text || !has_capture)
        return;
    status = window.reported_frame > 0 ? open_page() : g_strdup("There is no report yet. Choose Kafka > Report in browser again when it appears.");
    show_report(status);
    g_free(status);
}

void
kraft_register_window(void)
{
    if (kraft_is_tshark())
        return;
    register_init_routine(on_file_open);
    register_cleanup_routine(on_file_close);
    register_postseq_cleanup_routine(on_first_pass_done);
    register_shutdown_routine(remove_page);
}
