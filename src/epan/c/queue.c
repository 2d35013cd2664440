/*
 * Decides when the analysis may run in batches: in a first pass whose results nobody reads, as when Wireshark loads a
 * file, or tshark only prints statistics. crates/kraft-analysis/src/queue.rs explains why, and decides which
 * input can wait.
 */
#include "parts.h"

#include <glib/gstdio.h>
#include <wsutil/wslog.h>

/* The number of bytes that may follow the last frame of a file, such as resolved names in pcapng. */
#define MAX_TRAILER (1024 * 1024)

/* The taps that get results. The GUI always listens to some others. */
static const char *const tap_names[] = { "expert", "kraft", "kraft_eo", KRAFT_TAP };

static struct {
    gboolean is_started;
    int taps[G_N_ELEMENTS(tap_names)];
    gsize tap_count;
    gint64 last_frames_at; /* the offset in the file from which on each frame may be the last one */
} queue;

/* Called at the first Kafka segment of a file. Other traffic gains nothing from the queue. */
void
kraft_start_queue(void)
{
    const capture_file *file = kraft_gui_file();
    GStatBuf status;

    queue.is_started = !kraft_is_exporting();
    queue.tap_count = G_N_ELEMENTS(tap_names);
    if (kraft_has_second_pass()) {
        /* tshark opens its listeners at the start, but they get nothing from the first of two passes. */
        queue.tap_count = 0;
    } else if (kraft_is_tshark()) {
        /* tshark prints its reports and tables at the end, so the last tap can wait. */
        queue.tap_count--;
    }
    for (gsize i = 0; i < queue.tap_count; i++)
        queue.taps[i] = find_tap_id(tap_names[i]);
    /* Only the GUI shows the highest severity. */
    queue.last_frames_at = G_MAXINT64;
    if (file)
        queue.last_frames_at = g_stat(file->filename, &status) == 0 ? status.st_size - MAX_TRAILER : 0;
}

/* Whether nobody reads the results for this frame. */
gboolean
kraft_may_queue(const packet_info *pinfo, const proto_tree *tree)
{
    if (!queue.is_started || tree || pinfo->cinfo || PINFO_FD_VISITED(pinfo) || kraft_has_marks(pinfo))
        return FALSE;
    for (gsize i = 0; i < queue.tap_count; i++) {
        if (have_tap_listener(queue.taps[i]))
            return FALSE;
    }
    return TRUE;
}

/*
 * Ends a frame that may be queued. The status bar shows the highest severity in the file, which epan only accepts
 * together with a frame. So the highest severity of a batch is added to the current frame, as an expert item that is
 * never shown. Near the end of the file, the queue runs after every frame.
 */
void
kraft_end_queued_frame(packet_info *pinfo)
{
    const gboolean may_be_last = pinfo->fd->file_off >= queue.last_frames_at;
    expert_field *worst = kraft_queue_frame_end(kraft_frame_time_of(pinfo), may_be_last);

    if (worst)
        expert_add_info(pinfo, NULL, worst);
}

/*
 * Runs the queue and ends the worker, whose thread must not outlive the plugin. epan does not announce the end of every first
 * pass, so this is also called when the file is closed, and before the plugin is unloaded.
 */
void
kraft_stop_queue(void)
{
    kraft_batch_counts counts;

    if (!queue.is_started)
        return;
    queue.is_started = FALSE;
    counts = kraft_finish_queue();
    ws_log("KRaft", LOG_LEVEL_INFO,
        "%" PRIu64 " messages were analyzed in %" PRIu64 " batches. The worker got %" PRIu64 " batches. Errors so far: %s",
        counts.messages, counts.batches, counts.lent_batches, expert_get_highest_severity() == PI_ERROR ? "yes" : "no");
}

void
kraft_register_queue(void)
{
    register_postseq_cleanup_routine(kraft_stop_queue);
    register_shutdown_routine(kraft_stop_queue);
}
