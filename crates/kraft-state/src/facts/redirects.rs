//! The errors with which a broker sends a client to another one, and the leaders that it names then (KIP-951).

use kraft_protocol::bytes::StructView;
use kraft_protocol::schema::error_codes::code;
use kraft_protocol::schema::messages::{FETCH_RESPONSE as FETCH, PRODUCE_RESPONSE as PRODUCE};

use super::errors::ResponseError;

/// The error of a broker that does not lead a partition.
pub const NOT_LEADER: i64 = code("NOT_LEADER_OR_FOLLOWER");

/// The error of a broker that does not coordinate a group or a transactional id.
pub const NOT_COORDINATOR: i64 = code("NOT_COORDINATOR");

/// The errors after which a client looks for a partition or a coordinator anew, and goes on where that is now.
pub const REDIRECTS: [i64; 3] = [NOT_LEADER, code("FENCED_LEADER_EPOCH"), NOT_COORDINATOR];

/// Whether an error says that a leader or a coordinator cannot serve for now, as when a broker that it needs is missing.
pub fn is_unavailable(error: i64) -> bool {
    const UNAVAILABLE: [i64; 5] = [
        code("LEADER_NOT_AVAILABLE"),
        code("COORDINATOR_NOT_AVAILABLE"),
        code("COORDINATOR_LOAD_IN_PROGRESS"),
        code("REQUEST_TIMED_OUT"),
        code("NETWORK_EXCEPTION"),
    ];
    REDIRECTS.contains(&error) || UNAVAILABLE.contains(&error)
}

/// A NOT_LEADER_OR_FOLLOWER error that names the leader.
#[derive(Clone, Copy, Debug)]
pub struct Redirect<'a> {
    /// The error, with its partition.
    pub error: &'a ResponseError<'a>,
    /// The broker id of the leader.
    pub leader: i32,
    /// The leader epoch.
    pub epoch: i64,
}

/// The ordinals of the fields of a [`Redirect`] in one type of message.
struct RedirectFields {
    message: u16,
    topics: u16,
    partitions: u16,
    error: u16,
    current_leader: u16,
    id: u16,
    epoch: u16,
}

static FIELDS: [RedirectFields; 2] = [
    RedirectFields {
        message: PRODUCE.id,
        topics: PRODUCE.ord("Responses"),
        partitions: PRODUCE.ord("Responses.Response.PartitionResponses"),
        error: PRODUCE.ord("Responses.Response.PartitionResponses.PartitionResponse.ErrorCode"),
        current_leader: PRODUCE.ord("Responses.Response.PartitionResponses.PartitionResponse.CurrentLeader"),
        id: PRODUCE.ord("Responses.Response.PartitionResponses.PartitionResponse.CurrentLeader.LeaderId"),
        epoch: PRODUCE.ord("Responses.Response.PartitionResponses.PartitionResponse.CurrentLeader.LeaderEpoch"),
    },
    RedirectFields {
        message: FETCH.id,
        topics: FETCH.ord("Responses"),
        partitions: FETCH.ord("Responses.Response.Partitions"),
        error: FETCH.ord("Responses.Response.Partitions.Partition.ErrorCode"),
        current_leader: FETCH.ord("Responses.Response.Partitions.Partition.CurrentLeader"),
        id: FETCH.ord("Responses.Response.Partitions.Partition.CurrentLeader.LeaderId"),
        epoch: FETCH.ord("Responses.Response.Partitions.Partition.CurrentLeader.LeaderEpoch"),
    },
];

/// The redirects in a response whose type has the id `message`. There are none in other messages, or before Kafka 3.7.
pub fn read<'a>(
    message: u16,
    body: &'a StructView<'a>,
    errors: &'a [ResponseError<'a>],
) -> impl Iterator<Item = Redirect<'a>> {
    let of_message = FIELDS.iter().filter(move |fields| fields.message == message);
    of_message.flat_map(move |fields| {
        let topics = body.structs(fields.topics);
        let partitions = topics.flat_map(|topic| topic.structs(fields.partitions));
        partitions.filter_map(move |partition| fields.read(&partition, errors))
    })
}

impl RedirectFields {
    /// Reads one partition. `errors` are those of the whole response, in the order of their bytes.
    fn read<'a>(&self, partition: &StructView, errors: &'a [ResponseError<'a>]) -> Option<Redirect<'a>> {
        let error_code = partition.find(self.error)?;
        if error_code.int()? != NOT_LEADER {
            return None;
        }
        let current_leader = partition.nested_struct(self.current_leader)?;
        let leader = i32::try_from(current_leader.int(self.id)?).ok().filter(|id| *id >= 0)?;
        let index = errors
            .binary_search_by_key(&error_code.range().at, |error| error.range.at)
            .ok()?;
        Some(Redirect {
            error: &errors[index],
            leader,
            epoch: current_leader.int(self.epoch)?,
        })
    }
}
