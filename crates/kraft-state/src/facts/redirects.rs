//! The errors that are part of normal operation, such as those with which a broker sends a client to another one, and the
//! leaders that it names then (KIP-951).

use kraft_protocol::bytes::StructView;
use kraft_protocol::schema::error_codes::code;
use kraft_protocol::util::{Endpoint, NameKind, NameTable};
use kraft_protocol::views::{RedirectingResponse, View, redirecting_response};

use super::errors::ResponseError;

/// The error of a broker that does not lead a partition.
pub const NOT_LEADER: i64 = code("NOT_LEADER_OR_FOLLOWER");

/// The error of a broker that does not coordinate a group or a transactional id.
pub const NOT_COORDINATOR: i64 = code("NOT_COORDINATOR");

/// The errors after which a client looks up the partition leader or the coordinator again, and retries there.
pub const REDIRECTS: [i64; 3] = [NOT_LEADER, code("FENCED_LEADER_EPOCH"), NOT_COORDINATOR];

/// The error for a batch whose sequence number is not the next one of its producer.
pub const OUT_OF_ORDER: i64 = code("OUT_OF_ORDER_SEQUENCE_NUMBER");

/// The other errors that healthy clients get all the time, and retry for a moment.
pub const PASSING_ERRORS: [i64; 5] = [
    code("CONCURRENT_TRANSACTIONS"),
    code("UNSTABLE_OFFSET_COMMIT"),
    code("STALE_MEMBER_EPOCH"),
    code("FETCH_SESSION_ID_NOT_FOUND"),
    OUT_OF_ORDER,
];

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
    pub epoch: i32,
}

/// The redirects in a Produce or Fetch response. There are none before Kafka 3.7.
pub fn read<'a>(
    response: RedirectingResponse<'a>,
    errors: &'a [ResponseError<'a>],
) -> impl Iterator<Item = Redirect<'a>> {
    let partitions = response.responses().flat_map(|topic| topic.partitions());
    partitions.filter_map(|partition| Redirect::read(partition, errors))
}

/// The address of the first leader that a Produce or Fetch response names in its NodeEndpoints.
pub(crate) fn leader_address(response: StructView, names: &NameTable) -> Option<Endpoint> {
    let leader = response.cast::<RedirectingResponse>()?.node_endpoints().next()?;
    Some(Endpoint {
        host: names.intern(NameKind::Host, leader.host()?),
        port: leader.port()?.try_into().ok()?,
    })
}

impl<'a> Redirect<'a> {
    /// Reads one partition. `errors` are those of the whole response, in the order of their bytes.
    fn read(partition: redirecting_response::Partition, errors: &'a [ResponseError<'a>]) -> Option<Redirect<'a>> {
        let error_code = partition.error_code_field()?;
        if error_code.int()? != NOT_LEADER {
            return None;
        }
        let current_leader = partition.current_leader()?;
        let leader = current_leader.leader_id().filter(|id| *id >= 0)?;
        let index = errors
            .binary_search_by_key(&error_code.range().at, |error| error.range.at)
            .ok()?;
        Some(Redirect {
            error: &errors[index],
            leader,
            epoch: current_leader.leader_epoch()?,
        })
    }
}
