//! The statistics tree (`-z kraft,tree`), the service response times (`-z kraft,srt`), and *Follow Stream*.
//!
//! While a packet is dissected, each of its PDUs is queued for the taps that have listeners. After the packet, epan passes them
//! to those whose filter matches.

use std::borrow::Cow;

use kraft_analysis::Pdu;
use kraft_net::PduKind;
use kraft_protocol::schema::{self, ApiVersion};
use kraft_protocol::util::{Direction, TimeDelta};
use kraft_report::not_read::describe_analysis_off;

use crate::epan::paint::write_transcript;
use crate::epan::state::plugin::Plugin;
use crate::epan::state::session::with_plugin;
use crate::epan::wrappers::program::warn_in_tshark;
use crate::epan::wrappers::taps::{FollowTap, Tap};
use crate::epan::wrappers::{self, Buffer, PacketInfo, Registered, ResponseTimes, StatisticsTree, Turn};

/// The row above those of the APIs.
const MESSAGES: &str = "Messages";

/// The number of rows in each table of response times. The index of a row is its API key.
const API_ROWS: u8 = 128;

/// epan warns of each entry beyond 5000 in a packet. Only crafted packets have so many PDUs.
const MAX_QUEUED_PDUS: u32 = 2000;

pub(crate) static TAP: Registered<Tap<CountedMessage>> = Registered::new();
pub(crate) static FOLLOW_TAP: Registered<FollowTap> = Registered::new();

/// A PDU, as the tree and the response times count it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CountedMessage {
    /// False for a raw SASL token, and for bytes outside of any known message.
    is_message: bool,
    direction: Direction,
    api: Option<ApiVersion>,
    /// The time from the first byte of the request.
    response_time: Option<TimeDelta>,
    /// The part of that time in which the server waited for records.
    long_poll: TimeDelta,
}

pub(super) fn register() {
    TAP.set(Tap::register(c"kraft"));
    FOLLOW_TAP.set(FollowTap::register(c"kraft_follow"));
    wrappers::register_response_times(TAP.get(), describe_response_times, CountedMessage::times);
}

pub(crate) fn register_tree() {
    let begin = |tree: &mut StatisticsTree| tree.count(&[MESSAGES], 0);
    let count = |tree: &mut StatisticsTree, message: CountedMessage| tree.count(&message.path(), 1);
    wrappers::register_tree(TAP.get(), c"Kafka KRaft", begin, count);
}

/// Passes the PDU that was dissected last to the statistics, if any is open.
#[inline]
pub(crate) fn feed(turn: &Turn, packet: PacketInfo, ordinal: u32) {
    if TAP.get().id.has_listeners()
        && ordinal < MAX_QUEUED_PDUS
        && let Some(message) = with_plugin(turn, |plugin| CountedMessage::of_last_pdu(plugin)).flatten()
    {
        TAP.get().queue(packet, message);
    }
}

/// Passes the lines of the PDU that was dissected last to *Follow Stream*.
pub(crate) fn feed_follower<'p>(turn: &Turn, packet: PacketInfo<'p>, bytes: Buffer<'p>, pdu: &Pdu, ordinal: u32) {
    if ordinal >= MAX_QUEUED_PDUS {
        return;
    }
    let lines = with_plugin(turn, |plugin| {
        let annotated = plugin.analysis.annotate(plugin.dissection.as_ref()?, pdu, &plugin.tape);
        let mut lines = String::new();
        write_transcript(&annotated, &mut lines);
        Some(lines)
    });
    let lines = lines.flatten();
    let text = lines.as_deref().unwrap_or("Message on which the plugin failed\n");
    FOLLOW_TAP.get().queue(packet, bytes, text);
}

impl CountedMessage {
    /// Returns `None` if the plugin has failed on it, or if it is a copy.
    fn of_last_pdu(plugin: &Plugin) -> Option<CountedMessage> {
        let dissection = plugin.dissection.as_ref()?;
        // epan's counters cannot be taken back, and nothing tells them that the capture ends. So a PDU that is only
        // suspected to be a copy counts, as it does for the filter `not kraft.copy`.
        let copies = &plugin.analysis.state().connections.copies;
        if copies.status(dissection.id?).is_copy() {
            return None;
        }
        let timing = plugin.analysis.timing_of(dissection).unwrap_or_default();
        Some(CountedMessage {
            is_message: dissection.kind == PduKind::Message,
            direction: dissection.direction,
            api: dissection.api,
            response_time: dissection.response_time.map(|time| time + timing.sending),
            long_poll: timing.long_poll,
        })
    }

    /// The rows of the tree that count it. Unknown keys and versions are counted together, so the number of rows is bounded.
    fn path(self) -> Vec<Cow<'static, str>> {
        let (direction, without_api) = match self.direction {
            Direction::Request => ("Requests", "Requests with an unreadable header"),
            Direction::Response => ("Responses", "Responses without request"),
        };
        let (api, version) = match self.api.map(|api| (schema::api(api.key), api.version)) {
            _ if !self.is_message => return vec!["Other data".into()],
            None => return vec![MESSAGES.into(), without_api.into()],
            Some((Some(api), version)) if api.versions().contains(version) => (api.name, format!("v{version}").into()),
            Some((api, _)) => (api.map_or("unknown API key", |api| api.name), "unknown version".into()),
        };
        vec![MESSAGES.into(), api.into(), version, direction.into()]
    }

    /// What it adds to the response times, and to the time that servers have waited for new records as the clients had asked.
    fn times(self) -> [Option<(u8, TimeDelta)>; 2] {
        let row = self
            .api
            .and_then(|api| u8::try_from(api.key).ok())
            .filter(|row| *row < API_ROWS);
        let Some((row, time)) = row.zip(self.response_time.filter(|time| time.0 >= 0)) else {
            return [None; 2];
        };
        [
            Some((row, time - self.long_poll)),
            (self.long_poll.0 > 0).then_some((row, self.long_poll)),
        ]
    }
}

fn describe_response_times(turn: &mut Turn) -> ResponseTimes {
    if with_plugin(turn, |plugin| plugin.analysis.engine().depth.diagnoses()) == Some(false) {
        warn_in_tshark(&describe_analysis_off("the response times include long polls").to_string());
    }
    let name = |key: u8| schema::api(key.into()).map_or_else(|| format!("API key {key}"), |api| api.name.to_owned());
    ResponseTimes {
        titles: [
            [c"Kafka KRaft", c"KRaft", c"API"],
            [c"Kafka KRaft long polls", c"Long polls", c"Long polls"],
        ],
        field: c"kraft.api_key",
        rows: (0..API_ROWS).map(name).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(key: i16, version: i16) -> CountedMessage {
        CountedMessage {
            is_message: true,
            direction: Direction::Response,
            api: Some(ApiVersion { key, version }),
            response_time: Some(TimeDelta(500)),
            long_poll: TimeDelta(400),
        }
    }

    #[test]
    fn unknown_keys_and_versions_share_their_rows() {
        assert_eq!(response(1, 12).path(), ["Messages", "Fetch", "v12", "Responses"]);
        assert_eq!(
            response(1, 99).path(),
            ["Messages", "Fetch", "unknown version", "Responses"]
        );
        assert_eq!(
            response(999, 0).path(),
            ["Messages", "unknown API key", "unknown version", "Responses"]
        );
        assert_eq!(
            CountedMessage {
                api: None,
                ..response(1, 0)
            }
            .path(),
            ["Messages", "Responses without request"]
        );
        assert_eq!(
            CountedMessage {
                is_message: false,
                ..response(1, 0)
            }
            .path(),
            ["Other data"]
        );
    }

    #[test]
    fn a_long_poll_has_its_own_table_and_no_key_leads_outside_the_table() {
        assert_eq!(
            response(1, 12).times(),
            [Some((1, TimeDelta(100))), Some((1, TimeDelta(400)))]
        );
        for key in [-1, 128, 300] {
            assert_eq!(response(key, 0).times(), [None; 2]);
        }
    }
}
