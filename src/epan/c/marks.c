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
    gboolean exist;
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
    marks.exist = kraft_is_enabled() && kraft_compute_marks();
}

/* Whether any frame has a mark. Call this only for a frame that is revisited. */
gboolean
kraft_has_marks(void)
{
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
 * Renews what the GUI has derived from frames without marks. Only a redissection colors its rows again. Applying the
 * filter again renews its result and the open statistics. It is not done without need: it takes another pass, during
 * which a table that the option -z opens gets no packets.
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
    if (marks.has_unmarked_row)
        ops->redissect_packets(ops->ops_id);
    ops->set_filter(ops->ops_id, filter_of(file));
    ops->apply_filter(ops->ops_id);
}

static void
on_file_open(void)
{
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
