//! The timeline: a lane for each trouble, controller, broker and group.

use std::collections::BTreeMap;
use std::fmt::Write;

use maud::{Markup, html};

use super::axis::TimeAxis;
use super::entries::anchor;
use super::limits::{PageLimits, omitted_note};
use crate::bytes::time::Timestamp;
use crate::report::Report;
use crate::report::text::report::EntryList;
use crate::report::timeline::{Lane, LaneSegment, LaneState};

/// The number of troubles of each list that have a lane of their own, and that another lane shows.
const OWN_LANES: usize = 5;
const IN_LANE: usize = 3;
/// A phase has its name inside if it has so many percent of the width. A narrow page needs more.
const NAMED: f64 = 9.0;
const ALWAYS_NAMED: f64 = 28.0;

/// The name of a state, and the class with its color.
const fn look(state: LaneState) -> (&'static str, &'static str) {
    match state {
        LaneState::Active => ("active", "grey"),
        LaneState::Follower => ("follower", "sky"),
        LaneState::Running => ("running", "green"),
        LaneState::Empty => ("empty", "pale"),
        LaneState::Stable => ("stable", "green"),
        LaneState::Candidate => ("candidate", "yellow"),
        LaneState::Leader => ("leader", "blue"),
        LaneState::Resigned => ("resigned", "pink"),
        LaneState::Registering => ("registering", "yellow"),
        LaneState::ShuttingDown => ("shutting down", "pink"),
        LaneState::Gone => ("gone", "pale"),
        LaneState::Rebalancing => ("rebalancing", "yellow"),
        LaneState::WaitingForTopics => ("waiting for topics", "orange"),
        LaneState::Fenced => ("fenced", "orange"),
        LaneState::Rejected => ("rejected", "red"),
        LaneState::Errors => ("responds with errors", "red"),
    }
}

/// The section, unless there is nothing to draw.
pub(super) fn section(report: &Report, axis: &TimeAxis, room: PageLimits) -> Markup {
    let [troubles, earlier, _] = report.lists();
    let lanes = &report.timeline.lanes;
    // An open trouble lasts until the end, however long ago it was last seen.
    let lists = [(troubles, report.capture.end), (earlier, None)];
    let shown = &lanes[..lanes.len().min(room.lanes)];
    html! {
        @if !(lanes.is_empty() && troubles.entries.is_empty() && earlier.entries.is_empty()) {
            section {
                h2 { "State over time" }
                (legend(shown))
                (ruler(axis))
                @for (list, end) in lists {
                    @for place in 0..list.entries.len().min(OWN_LANES).min(room.entries) {
                        .lane {
                            a href={ "#" (anchor(list, place)) } { (list.name_of(place)) }
                            .track { (stripe((list, end), place, axis, html! { (room.truncate(&list.entries[place].text)) })) }
                        }
                    }
                }
                @for it in shown { (lane(it, lists, axis, room)) }
                (ruler(axis))
                (omitted_note((lanes.len() - shown.len()) as u64 + report.timeline.lanes_omitted, "lane"))
            }
        }
    }
}

fn legend(lanes: &[Lane]) -> Markup {
    let states: BTreeMap<LaneState, _> = lanes
        .iter()
        .flat_map(|it| &it.phases)
        .map(|it| (it.state, look(it.state)))
        .collect();
    html! {
        p.legend {
            @for (name, color) in states.values() { span { i class=(color) {} (name) } }
            span { i.blank {} "nothing captured" }
        }
    }
}

fn ruler(axis: &TimeAxis) -> Markup {
    html! {
        .ruler.wide { @for (at, time) in axis.ticks(10) { span style=(format!("left:{at:.2}%")) { (time) } } }
        .ruler.narrow { @for (at, time) in axis.ticks(4) { span style=(format!("left:{at:.2}%")) { (time) } } }
    }
}

/// A list, and the time at which all its troubles end.
type ListWithEnd<'a> = (EntryList<'a>, Option<Timestamp>);

fn stripe((list, end): ListWithEnd, place: usize, axis: &TimeAxis, text: Markup) -> Markup {
    html! {
        @if let Some(entry) = list.entries.get(place) {
            a.stripe.over[end.is_none()] href={ "#" (anchor(list, place)) } title=(list.name_of(place))
                style=(extent(entry.first_time, end.unwrap_or(entry.last_time), axis)) { (text) }
        }
    }
}

fn extent(start: Timestamp, end: Timestamp, axis: &TimeAxis) -> String {
    format!(
        "margin-left:{:.2}%;width:{:.2}%",
        axis.percent(start),
        (axis.percent(end) - axis.percent(start)).max(0.0)
    )
}

fn lane(lane: &Lane, lists: [ListWithEnd; 2], axis: &TimeAxis, room: PageLimits) -> Markup {
    let width = |phase: &LaneSegment| axis.percent(phase.end) - axis.percent(phase.start);
    // One path for each state, because a group may have hundreds of phases.
    let mut paths: BTreeMap<LaneState, String> = BTreeMap::new();
    for phase in &lane.phases {
        let _ = write!(
            paths.entry(phase.state).or_default(),
            "M{:.2} 1h{:.2}",
            axis.percent(phase.start),
            width(phase)
        );
    }
    html! {
        .lane {
            span { (room.truncate(&lane.name)) }
            div {
                .track {
                    svg viewBox="0 0 100 2" preserveAspectRatio="none" {
                        @for (state, path) in &paths { path class=(look(*state).1) d=(path) { title { (look(*state).0) } } }
                    }
                    @for phase in lane.phases.iter().filter(|phase| width(phase) >= NAMED) {
                        span.(look(phase.state).1).wide[width(phase) < ALWAYS_NAMED] style=(extent(phase.start, phase.end, axis)) {
                            (look(phase.state).0)
                        }
                    }
                }
                @for (lasting, places) in lists.into_iter().zip([&lane.problems, &lane.resolved]) {
                    @for place in places.iter().take(IN_LANE) { (stripe(lasting, *place, axis, html! {})) }
                }
            }
        }
    }
}
