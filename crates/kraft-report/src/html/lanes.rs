//! The state diagram, with a lane for each problem, controller, broker and group.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use kraft_protocol::util::{OrderBy, Timestamp};
use maud::{Html, html};

use super::axis::TimeAxis;
use super::entries::anchor;
use super::limits::{PageLimits, omitted_note};
use super::section::PageSection;
use crate::Report;
use crate::data::timeline::{Lane, LaneSegment, LaneState};
use crate::text::lines::pluralize;
use crate::text::report::EntryList;

/// The number of lanes of nodes and groups that are expanded at first.
const EXPANDED_LANES: usize = 12;
/// The number of problems in each list that get a lane of their own.
const MAX_PROBLEM_LANES: usize = 5;
/// The number of problems in each list that are marked in the lane of a node or group.
const MAX_PROBLEMS_PER_LANE: usize = 3;
/// The width in percent from which a segment has a label on a wide page.
const MIN_LABELED_WIDTH: f64 = 9.0;
/// The width in percent from which a segment has a label on a narrow page, too.
const MIN_LABELED_WIDTH_NARROW: f64 = 28.0;
/// The position in percent up to which a label of the ruler has room to its right on a wide page.
const MAX_LABEL_START: f64 = 90.0;
/// The position in percent up to which a label of the ruler has room on a narrow page.
const MAX_LABEL_START_NARROW: f64 = 78.0;

/// How a state is drawn.
struct StateStyle {
    label: &'static str,
    /// The CSS class with the color.
    color: &'static str,
}

const fn style_of(state: LaneState) -> StateStyle {
    let (label, color) = match state {
        LaneState::Active => ("active", "gray"),
        LaneState::Follower => ("follower", "sky"),
        LaneState::Running => ("running", "green"),
        LaneState::Empty => ("no members seen", "pale"),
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
    };
    StateStyle { label, color }
}

/// The section with the lanes; `None` if there is nothing to draw.
pub(super) fn section(report: &Report, axis: &TimeAxis, limits: PageLimits) -> Option<PageSection> {
    let [problems, warnings, resolved, _] = report.lists();
    let lists = [problems, warnings, resolved];
    let lanes = &report.timeline.lanes;
    if lanes.is_empty() && lists.iter().all(|list| list.entries.is_empty()) {
        return None;
    }

    let shown = &lanes[..lanes.len().min(limits.lanes)];
    let omitted = (lanes.len() - shown.len()) as u64 + report.timeline.lanes_omitted;
    let (first, folded) = split_for_folding(shown);
    let body = html! {
        (legend(shown, lists))
        (ruler(axis))
        @for list in lists { (problem_lanes(list, axis, limits)) }
        @for lane in first { (state_lane(lane, lists, axis, limits)) }
        @if !folded.is_empty() {
            details {
                summary { (pluralize(folded.len() as u64, "more lane")) }
                @for lane in folded { (state_lane(lane, lists, axis, limits)) }
            }
        }
        (ruler(axis))
        (omitted_note(omitted, "lane"))
    };
    Some(PageSection {
        title: "State over time",
        body,
    })
}

/// The lanes that are expanded at first, and the others. Lanes with a problem or a warning are preferred.
fn split_for_folding(lanes: &[Lane]) -> (Vec<&Lane>, Vec<&Lane>) {
    let mut expanded: Vec<&Lane> = lanes.iter().collect();
    if expanded.len() <= EXPANDED_LANES {
        return (expanded, Vec::new());
    }
    expanded.order_by(|lane| lane.problems.is_empty() && lane.warnings.is_empty());
    let folded = expanded.split_off(EXPANDED_LANES);
    (expanded, folded)
}

fn legend(lanes: &[Lane], lists: [EntryList; 3]) -> Html {
    let segments = lanes.iter().flat_map(|lane| &lane.phases);
    let states: BTreeSet<LaneState> = segments.map(|segment| segment.state).collect();
    html! {
        p.legend {
            @for list in lists {
                @if !list.entries.is_empty() { span { i.key.(list.class) {} (list.singular) } }
            }
            @for style in states.into_iter().map(style_of) {
                span { i class=(style.color) {} (style.label) }
            }
            @if !lanes.is_empty() { span { i.blank {} "nothing captured" } }
        }
    }
}

fn ruler(axis: &TimeAxis) -> Html {
    let labels = |max_ticks, max_percent| {
        html! {
            @for tick in axis.ticks(max_ticks).iter().filter(|tick| tick.percent <= max_percent) {
                span style=(format!("left:{:.2}%", tick.percent)) { (tick.label) }
            }
        }
    };
    html! {
        .ruler.wide { (labels(10, MAX_LABEL_START)) }
        .ruler.narrow { (labels(4, MAX_LABEL_START_NARROW)) }
    }
}

/// A lane for each of the first problems in a list.
fn problem_lanes(list: EntryList, axis: &TimeAxis, limits: PageLimits) -> Html {
    let count = MAX_PROBLEM_LANES.min(limits.entries);
    html! {
        @for (index, entry) in list.entries.iter().enumerate().take(count) {
            .lane {
                a href={ "#" (anchor(list, index)) } { (list.name_of(index)) }
                .track { (stripe(list, index, axis, &limits.truncate(&entry.text))) }
            }
        }
    }
}

/// A bar over the duration of a problem, which links to its entry.
fn stripe(list: EntryList, index: usize, axis: &TimeAxis, text: &str) -> Html {
    html! {
        @if let Some(entry) = list.entries.get(index) {
            a.stripe.(list.class) href={ "#" (anchor(list, index)) } title=(list.name_of(index))
                style=(extent_css(entry.first_time, entry.last_time, axis)) { (text) }
        }
    }
}

/// The CSS that places an element between two times.
fn extent_css(start: Timestamp, end: Timestamp, axis: &TimeAxis) -> String {
    let left = axis.percent(start);
    let width = (axis.percent(end) - left).max(0.0);
    format!("margin-left:{left:.2}%;width:{width:.2}%")
}

/// The lane of a controller, broker or group, with the stripes of its problems below.
fn state_lane(lane: &Lane, lists: [EntryList; 3], axis: &TimeAxis, limits: PageLimits) -> Html {
    let width = |segment: &LaneSegment| axis.percent(segment.end) - axis.percent(segment.start);
    // One SVG path for each state, because a group may have hundreds of segments.
    let mut paths: BTreeMap<LaneState, String> = BTreeMap::new();
    for segment in &lane.phases {
        let path = paths.entry(segment.state).or_default();
        let _ = write!(path, "M{:.2} 1h{:.2}", axis.percent(segment.start), width(segment));
    }

    html! {
        .lane {
            span { (limits.truncate(&lane.name)) }
            div {
                .track {
                    svg viewBox="0 0 100 2" preserveAspectRatio="none" {
                        @for (state, path) in &paths {
                            @let style = style_of(*state);
                            path class=(style.color) d=(path) { title { (style.label) } }
                        }
                    }
                    @for segment in lane.phases.iter().filter(|segment| width(segment) >= MIN_LABELED_WIDTH) {
                        @let style = style_of(segment.state);
                        span.(style.color).wide[width(segment) < MIN_LABELED_WIDTH_NARROW]
                            style=(extent_css(segment.start, segment.end, axis)) { (style.label) }
                    }
                }
                @for (list, indexes) in lists.into_iter().zip([&lane.problems, &lane.warnings, &lane.resolved]) {
                    @for index in indexes.iter().take(MAX_PROBLEMS_PER_LANE) { (stripe(list, *index, axis, "")) }
                }
            }
        }
    }
}
