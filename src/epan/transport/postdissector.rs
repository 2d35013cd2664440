//! Ends each frame of any protocol, and shows its findings about a connection, its events and its marks.

use std::sync::Once;

use kraft_protocol::util::Timestamp;

use crate::epan::ahead;
use crate::epan::dissect::connections::has_connection;
use crate::epan::dissect::needs::needs_whole_tree;
use crate::epan::dissect::warnings;
use crate::epan::fields::registry;
use crate::epan::paint::{self, Packet, paint_connection, paint_events, paint_marks};
use crate::epan::program::demand::TSHARK;
use crate::epan::program::protocol::{self, SHORT_NAME};
use crate::epan::state::plugin::Plugin;
use crate::epan::state::session::{frame_ref_of, with_plugin};
use crate::epan::ui::{marks, tables};
use crate::epan::wrappers::{Call, Conversation, DissectorFunction, Exception, Global, Outcome, Painting};

/// Finds the time of the first frame. If a file begins with a frame without one, Wireshark 4.0 counts relative times from 1970.
#[derive(Default)]
struct CaptureStart {
    is_untimed: bool,
    /// In such a file: the first time.
    first_time: Option<Timestamp>,
}

impl CaptureStart {
    /// The start according to a frame of the first pass, which epan has given this time, and this number of nanoseconds since.
    fn at_frame(&mut self, time: Timestamp, relative_nanos: i64) -> Timestamp {
        if self.is_untimed {
            return *self.first_time.get_or_insert(time);
        }
        Timestamp(time.0.saturating_sub(relative_nanos))
    }
}

static START: Global<CaptureStart> = Global::per_file();

pub(super) fn register() {
    protocol::register_postdissector(DissectorFunction::new(dissect_frame));
}

async fn dissect_frame(call: &mut Call<'_>) -> Outcome {
    if call.packet.is_visited() {
        return end_frame(call).map(|()| 0);
    }
    allow_saving_as_dependency(call);
    let result = if ahead::is_played(call) {
        ahead::play_frame_end(call)
    } else {
        end_frame(call)
    };
    ahead::advance(call);
    result.map(|()| 0)
}

/// For a frame whose end was not recorded.
fn end_frame(call: &mut Call) -> Result<(), Exception> {
    static FIRST_FRAME: Once = Once::new();

    let (turn, packet) = (&call.turn, call.packet);
    let frame = frame_ref_of(turn, packet);
    FIRST_FRAME.call_once(|| warnings::of_empty_fields(turn));
    if packet.is_first_pass() {
        let start = packet
            .has_time()
            .then(|| START.get(turn).at_frame(frame.time, packet.relative_time().0));
        if start.is_none() && packet.number() == 1 {
            START.get(turn).is_untimed = true;
        }
        with_plugin(turn, |plugin| match start {
            Some(start) => plugin.analysis.on_frame(frame, start),
            None => plugin.analysis.on_untimed_frame(frame.frame),
        });
    } else if packet.is_read_ahead() {
        with_plugin(turn, |plugin| plugin.analysis.on_stop(frame.frame));
    }

    let frame = frame.frame;
    let (has_findings, has_failure) = with_plugin(turn, |plugin| {
        let engine = plugin.analysis.engine();
        (!engine.log.items_in(frame).is_empty(), engine.has_failure_in(frame))
    })
    .unwrap_or_default();
    // A filter that excludes the frame in which a connection has failed excludes that failure from a report.
    if has_findings || has_failure {
        tables::tap_frame(turn, packet);
    }
    // The frame may have a response that a table waits for, although it does not pass the filter.
    tables::refresh_windows(turn, packet);
    if has_findings {
        paint_frame(call, frame, |packet, plugin| {
            paint_connection(packet, &plugin.analysis, &plugin.frames);
        })?;
    }
    if marks::are_known(&mut call.turn, packet)
        && with_plugin(&call.turn, |plugin| plugin.marks.has_frame(frame)) == Some(true)
    {
        paint_marked_frame(call, frame)?;
    }
    Ok(())
}

fn paint_marked_frame(call: &Call, frame: u32) -> Result<(), Exception> {
    let has_events = with_plugin(&call.turn, |plugin| !plugin.marks.events_in(frame).is_empty()) == Some(true);
    let is_timeline = has_events && marks::is_timeline_shown(&call.turn);
    if is_timeline {
        call.packet.clear_info_fence();
    }
    paint_frame(call, frame, |packet, plugin| {
        paint_events(packet, plugin.marks.events_in(frame), is_timeline);
        paint_marks(packet, &plugin.analysis, &plugin.marks);
    })
}

/// From 4.4 on, a new frame counts as displayed. tshark never corrects that, and so does not save it when a displayed frame
/// depends on it. This gives the frames of Kafka connections the initial value of earlier versions.
#[inline]
fn allow_saving_as_dependency(call: &Call) {
    if call.tree.is_some()
        && call.packet.has_passed_filter()
        && TSHARK.as_ref().is_some_and(|options| options.has_two_passes)
        && Conversation::find(call.packet).is_some_and(|conversation| has_connection(&call.turn, conversation))
    {
        call.packet.clear_passed_filter();
    }
}

fn paint_frame(call: &Call, frame: u32, paint: impl FnOnce(&Packet, &Plugin)) -> Result<(), Exception> {
    let whole_tree = needs_whole_tree(call);
    call.packet.set_current_protocol(SHORT_NAME);
    Painting::run(call, call.bytes, |painting| {
        paint::paint_frame(painting, frame, whole_tree, registry(), |packet| {
            with_plugin(&call.turn, |plugin| paint(packet, plugin));
        });
    })?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_first_frame_without_a_time_the_capture_starts_at_the_first_time() {
        assert_eq!(CaptureStart::default().at_frame(Timestamp(900), 200), Timestamp(700));
        let mut start = CaptureStart {
            is_untimed: true,
            first_time: None,
        };
        assert_eq!(
            [900, 950].map(|time| start.at_frame(Timestamp(time), time)),
            [Timestamp(900); 2]
        );
    }
}
