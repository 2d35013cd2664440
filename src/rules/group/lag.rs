//! How far groups are behind the end of the partitions that they read.

use crate::bytes::pdu::PduId;
use crate::bytes::rule::Group::Sequence;
use crate::bytes::rule::Severity::Note;
use crate::bytes::rule::{Rule, Until};
use crate::bytes::tape::{Place, View};
use crate::bytes::text::beginning;
use crate::decode::records::next_offset;
use crate::findings::case::{Case, Check, Facts, Report, Rules};
use crate::net::offsets::{HIGH_WATERMARK, Offsets};
use crate::schema::messages::FETCH_RESPONSE as RESPONSE;
use crate::state::State;
use crate::state::broker::Suspicions;
use crate::state::client::MAX_NAME;
use crate::state::group::Position;
use crate::state::text::Text;
use crate::state::topics::Target;

/// Rules for what a member of a group reads.
pub static READ: Rules = Rules::of(&RESPONSE).only_if(|facts, _| !facts.lags.is_empty()).checks(CHECKS).learn(learn);

const CHECKS: &[Check] = &[Check::new(
    Rule::new("group_falls_behind", Note, Sequence, "Group reads more slowly than others write")
        .until(Until::CatchesUp),
    behind,
)];

/// How far the reader of a partition is behind.
#[derive(Clone, Copy, Debug)]
pub struct Lag {
    /// Its group.
    group: Text,
    /// The topic and the number of the partition.
    partition: (Text, i64),
    /// The next offset that it reads.
    offset: i64,
    /// The number of records from there to the end.
    lag: i64,
    /// The place of the high watermark.
    place: Place,
}

/// The partitions in a Fetch response, if a member of a group gets it. `client` is its client id.
pub fn read(view: &View, response: PduId, client: Option<&[u8]>, offsets: &Offsets, state: &State) -> Vec<Lag> {
    const TOPICS: u16 = RESPONSE.ord("Responses");
    const NAME: u16 = RESPONSE.ord("Responses.Response.Topic");
    const ID: u16 = RESPONSE.ord("Responses.Response.TopicId");
    const PARTITIONS: u16 = RESPONSE.ord("Responses.Response.Partitions");
    const NUMBER: u16 = RESPONSE.ord("Responses.Response.Partitions.Partition.PartitionIndex");
    const RECORDS: u16 = RESPONSE.ord("Responses.Response.Partitions.Partition.Records");
    let client = client.map(|name| state.text(beginning(name, MAX_NAME)));
    let Some(group) = client.and_then(|client| state.groups.of_client(client)) else { return Vec::new() };
    let name = |topic: &View| {
        topic.text(NAME).map(|name| state.text(name)).or_else(|| Some(state.topics.name(topic.uuid(ID)?)?.0))
    };
    let topics = view.structs(TOPICS).filter_map(|topic| Some((name(&topic)?, topic)));
    let partitions = topics.flat_map(|(name, topic)| topic.structs(PARTITIONS).map(move |partition| (name, partition)));
    let lags = partitions.filter_map(|(topic, partition)| {
        let (end, number) = (partition.find(HIGH_WATERMARK.ord)?, partition.int(NUMBER)?);
        let lag = offsets.lag(response, end.at)?;
        let (end_offset, asked) = (end.int()?, end.int()?.saturating_sub(lag));
        // What the response brings is read.
        let offset = next_offset(partition.content(RECORDS)).map_or(asked, |next| next.max(asked));
        let lag = end_offset.saturating_sub(offset).max(0);
        Some(Lag { group, partition: (topic, number), offset, lag, place: end.place() })
    });
    lags.collect()
}

impl Lag {
    fn position(&self, facts: &Facts) -> Position {
        Position { time_ns: facts.sighting.time_ns, offset: self.offset, lag: self.lag }
    }
}

fn behind(case: &Case, report: &mut Report) {
    for lag in case.lags {
        let known = case.state.groups.get(lag.group).and_then(|group| group.partitions.get(&lag.partition));
        if known.is_some_and(|known| lag.lag >= known.last.lag && known.is_behind(lag.position(case))) {
            let ((topic, number), group) = (lag.partition, case.name(lag.group));
            report.about(Some(Target { topic, partition: number.try_into().ok() }));
            let topic = case.name(topic);
            let cause = format!(
                "Group {group} falls behind: it reads partition {topic}-{number} more slowly than others write"
            );
            let remedy = "Add consumers, or handle records faster";
            report.find_once((lag.group, lag.partition), lag.place, None, cause, remedy);
        }
    }
}

fn learn(facts: &Facts, state: &mut State, _: &Suspicions) {
    for lag in facts.lags {
        state.groups.read(lag.group, lag.partition, lag.position(facts));
    }
}
