/*
 * Decides when the evidence for the report's problems and warnings is marked: only after the first pass has ended, because
 * any frame can change the verdict.
 *
 * epan announces that end for a file and for a live capture, but not for a redissection. So the marks are also computed
 * at the first frame that is revisited while Wireshark is not reading.
 */
#include "parts.h"

#include <epan/funnel.h>

static struct {
    gboolean are_computed;
    int severity;              /* of the worst mark; 0 if there is none */
    gboolean has_unmarked_row; /* a frame was shown before the first pass ended, as in a live capture */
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
    marks.severity = kraft_is_enabled() ? kraft_compute_marks() : 0;
}

/* Whether any frame has a mark. Call this only for a frame that is revisited. */
gboolean
kraft_has_marks(void)
{
    if (!marks.are_computed && kraft_is_reading())
        marks.has_unmarked_row = TRUE;
    else
        compute_marks();
    return marks.severity != 0;
}

/* Whether the first pass has given the display filter or the status bar another result than the marks would. */
static gboolean
needs_rescan(const capture_file *file)
{
    /* In a larger file, the color of the expert icon is not worth the wait. */
    const guint32 max_frames_for_icon = 100000;

    if (file->dfilter && kraft_filter_reads_marks(file->dfilter))
        return TRUE;
    return expert_get_highest_severity() < marks.severity && file->count <= max_frames_for_icon;
}

/*
 * Renews what the GUI has derived from frames without marks. Only a redissection colors its rows again. Applying the
 * filter again renews its result, the open statistics, and the highest severity in the status bar.
 */
static void
on_first_pass_done(void)
{
    const capture_file *file = kraft_gui_file();
    const funnel_ops_t *ops = funnel_get_funnel_ops();

    if (!file)
        return;
    compute_marks();
    if (marks.severity == 0 || !(marks.has_unmarked_row || needs_rescan(file)))
        return;
    if (marks.has_unmarked_row)
        ops->redissect_packets(ops->ops_id);
    ops->set_filter(ops->ops_id, file->dfilter ? file->dfilter : "");
    ops->apply_filter(ops->ops_id);
}

static void
on_file_open(void)
{
    marks.are_computed = FALSE;
    marks.severity = 0;
    marks.has_unmarked_row = FALSE;
}

void
kraft_register_marks(void)
{
    register_init_routine(on_file_open);
    register_postseq_cleanup_routine(on_first_pass_done);
}
