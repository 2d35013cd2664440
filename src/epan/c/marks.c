/*
 * Decides when the evidence for the report's problems and warnings is marked: only after the first pass has ended, because
 * any frame can change the verdict.
 *
 * epan announces that end for a file and for a live capture, but not for a redissection. So the marks are also computed
 * at the first frame that is revisited while Wireshark is not reading. That is too late for the display filter, which
 * runs during the redissection. A redissection that only serves to show the marks therefore keeps them.
 */
#include "parts.h"

#include <epan/funnel.h>

static struct {
    gboolean are_computed;
    gboolean exist;
    gboolean has_unmarked_row;   /* a frame was shown before the first pass ended, as in a live capture */
    gboolean await_redissection; /* a redissection was requested for such rows; Wireshark starts it later */
    gboolean are_kept;           /* from before that redissection, for its first pass */
} marks;

/* Whether the GUI is in its first pass. Other programs revisit no frame during theirs. */
gboolean
kraft_is_reading(void)
{
    const capture_file *file = kraft_gui_file();

    return file && (file->state == FILE_READ_IN_PROGRESS || file->redissecting);
}

static void
compute_marks(void)
{
    if (marks.are_computed)
        return;
    marks.are_computed = TRUE;
    marks.exist = kraft_is_enabled() && kraft_compute_marks();
}

/* Whether any frame has a mark in the pass that dissects this packet. */
gboolean
kraft_has_marks(const packet_info *pinfo)
{
    if (!PINFO_FD_VISITED(pinfo))
        return marks.are_kept;
    if (!marks.are_computed && kraft_is_reading())
        marks.has_unmarked_row = TRUE;
    else
        compute_marks();
    return marks.exist;
}

static const char *
filter_of(const capture_file *file)
{
    return file->dfilter ? file->dfilter : "";
}

/*
 * Refreshes what the GUI has derived from frames without marks. Only a redissection recolors the packet list.
 * Reapplying the display filter refreshes its result and the open statistics. Both are only done if necessary: they
 * take another pass, during which a table that the option -z opens gets no packets.
 */
static void
on_first_pass_done(void)
{
    const capture_file *file = kraft_gui_file();
    const funnel_ops_t *ops = funnel_get_funnel_ops();

    if (!file || !(marks.has_unmarked_row || kraft_filter_reads_marks(filter_of(file))))
        return;
    compute_marks();
    if (!marks.exist)
        return;
    if (marks.has_unmarked_row) {
        marks.await_redissection = TRUE;
        ops->redissect_packets(ops->ops_id);
        return;
    }
    ops->set_filter(ops->ops_id, filter_of(file));
    ops->apply_filter(ops->ops_id);
}

/* Whether the file is closed and opened only for the redissection that shows the marks. */
gboolean
kraft_keeps_marks(void)
{
    const capture_file *file = marks.await_redissection ? kraft_gui_file() : NULL;

    return file && file->redissecting;
}

static void
on_file_open(void)
{
    marks.are_kept = kraft_keeps_marks();
    marks.await_redissection = FALSE;
    marks.are_computed = FALSE;
    marks.exist = FALSE;
    marks.has_unmarked_row = FALSE;
}

void
kraft_register_marks(void)
{
    register_init_routine(on_file_open);
    register_postseq_cleanup_routine(on_first_pass_done);
}
