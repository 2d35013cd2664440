//! Reads the messages of the quorum: senders, leaders, and offsets.

use crate::bytes::name::{Name, NameKind, NameTable};
use crate::bytes::tape::{ByteRange, FoundValue, StructView};
use crate::decode::message::{METADATA_TOPIC, METADATA_TOPIC_ID};
use crate::schema::MessageSpec;
use crate::schema::error_codes;
use crate::schema::messages::{
    ADD_RAFT_VOTER_REQUEST as ADD, ADD_RAFT_VOTER_RESPONSE as ADDED, BEGIN_QUORUM_EPOCH_REQUEST as BEGIN,
    BEGIN_QUORUM_EPOCH_RESPONSE as BEGUN, CONTROLLER_REGISTRATION_REQUEST as REGISTER,
    CONTROLLER_REGISTRATION_RESPONSE as REGISTERED, DESCRIBE_QUORUM_RESPONSE as DESCRIBED,
    END_QUORUM_EPOCH_REQUEST as END, END_QUORUM_EPOCH_RESPONSE as ENDED, FETCH_REQUEST as FETCH,
    FETCH_RESPONSE as FETCHED, FETCH_SNAPSHOT_REQUEST as LOAD, FETCH_SNAPSHOT_RESPONSE as LOADED,
    REMOVE_RAFT_VOTER_REQUEST as REMOVE, REMOVE_RAFT_VOTER_RESPONSE as REMOVED, UPDATE_RAFT_VOTER_REQUEST as UPDATE,
    UPDATE_RAFT_VOTER_RESPONSE as UPDATED, VOTE_REQUEST as VOTE, VOTE_RESPONSE as VOTED,
};

/// All messages about the quorum.
pub(crate) const MESSAGES: &[u16] = &[
    VOTE.id,
    VOTED.id,
    BEGIN.id,
    BEGUN.id,
    END.id,
    ENDED.id,
    FETCH.id,
    FETCHED.id,
    LOAD.id,
    LOADED.id,
    DESCRIBED.id,
    ADD.id,
    ADDED.id,
    REMOVE.id,
    REMOVED.id,
    UPDATE.id,
    UPDATED.id,
    REGISTER.id,
    REGISTERED.id,
];

/// The content of a message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QuorumMessage<'a> {
    /// The type of message.
    pub(crate) content: QuorumContent,
    /// The cluster id in a request.
    pub(crate) cluster: Option<&'a [u8]>,
    /// The leader according to the message.
    pub(crate) leader: Option<LeaderAndEpoch>,
    /// The error code of the partition, or else of the whole response.
    pub(crate) error: i64,
    /// The bytes of that error code.
    pub(crate) place: ByteRange,
    /// What a response does not repeat of its request.
    pub(crate) details: QuorumRequestDetails,
}

/// Errors after which a node tries again: the leader changes, or the node has to read something else.
const RETRIED: [i64; 9] = [
    error_codes::code("NONE"),
    error_codes::code("NOT_LEADER_OR_FOLLOWER"),
    error_codes::code("REQUEST_TIMED_OUT"),
    error_codes::code("BROKER_NOT_AVAILABLE"),
    error_codes::code("FENCED_LEADER_EPOCH"),
    error_codes::code("UNKNOWN_LEADER_EPOCH"),
    error_codes::code("SNAPSHOT_NOT_FOUND"),
    error_codes::code("OFFSET_OUT_OF_RANGE"),
    error_codes::code("POSITION_OUT_OF_RANGE"),
];

impl QuorumMessage<'_> {
    /// Whether a response refuses a node, and not only its request.
    pub(crate) fn rejects_node(&self) -> bool {
        !RETRIED.contains(&self.error)
    }
}

/// Details of a request that explain an error in its response.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct QuorumRequestDetails {
    /// The epoch that the sender knows.
    pub(crate) epoch: Option<i64>,
    /// The log directory of the voter that the request is for or that it changes.
    pub(crate) directory: Option<[u8; 16]>,
}

/// The leader of an epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaderAndEpoch {
    /// The node; `None` if the sender knows no leader.
    pub(crate) node: Option<i32>,
    /// The epoch.
    pub(crate) epoch: i32,
}

/// The type of message, with its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QuorumContent {
    /// A candidate requests a vote.
    VoteRequest(Vote),
    /// A vote is granted or refused.
    VoteResponse {
        /// Whether it is granted.
        granted: bool,
    },
    /// A new leader informs a voter.
    BeginEpoch {
        /// The voter (from v1 on).
        voter: Option<i32>,
    },
    /// A leader resigns.
    EndEpoch,
    /// The message only names the leader.
    EpochResponse,
    /// A request was refused, and the response says no more.
    Rejected,
    /// A node requests records.
    FetchRequest {
        /// The node; `None` for a normal consumer.
        replica: Option<i32>,
        /// The first requested offset.
        offset: i64,
        /// The epoch that the node knows; -1 if it knows none.
        epoch: i32,
    },
    /// The response to a Fetch request.
    FetchResponse {
        /// The high watermark; -1 if it is unknown.
        end: i64,
    },
    /// A node requests a chunk of a snapshot.
    SnapshotRequest {
        /// The node.
        replica: Option<i32>,
        /// The end offset of the snapshot.
        end: i64,
        /// The position in the snapshot.
        position: i64,
    },
    /// A chunk of a snapshot.
    SnapshotResponse {
        /// The position of its end, in bytes.
        read: i64,
        /// The size of the snapshot in bytes.
        size: i64,
    },
    /// A description of the quorum.
    DescribeResponse {
        /// The high watermark.
        end: i64,
    },
    /// A change of the voters is requested.
    VoterChangeRequest(VoterChange, i32),
    /// The response to that request.
    VoterChangeResponse(VoterChange),
    /// A controller registers.
    RegistrationRequest {
        /// Its id.
        controller: i32,
    },
    /// The response to that registration.
    RegistrationResponse,
}

impl QuorumContent {
    /// The node that sent a request, if the request names it. `claim` is the leader in the request.
    pub(crate) fn sender(self, claim: Option<LeaderAndEpoch>) -> Option<i32> {
        match self {
            QuorumContent::VoteRequest(vote) => Some(vote.candidate),
            QuorumContent::BeginEpoch { .. } | QuorumContent::EndEpoch => claim?.node,
            QuorumContent::FetchRequest { replica, .. } | QuorumContent::SnapshotRequest { replica, .. } => replica,
            QuorumContent::RegistrationRequest { controller } => Some(controller),
            // An administrator adds and removes voters. Each voter updates its own entry.
            QuorumContent::VoterChangeRequest(VoterChange::Update, voter) => Some(voter),
            _ => None,
        }
    }

    /// The voter that a request is for or that it changes.
    pub(crate) fn voter(self) -> Option<i32> {
        match self {
            QuorumContent::VoteRequest(vote) => vote.voter,
            QuorumContent::BeginEpoch { voter } => voter,
            QuorumContent::VoterChangeRequest(_, voter) => Some(voter),
            _ => None,
        }
    }
}

/// Reads a message about the quorum of the metadata log. `answers_quorum` tells whether a response answers a request about it:
/// after an error, the response may not name the metadata log.
pub(crate) fn read<'a>(message: u16, view: &StructView<'a>, answers_quorum: bool) -> Option<QuorumMessage<'a>> {
    match message {
        id if id == FETCH.id => fetch(view),
        id if id == FETCHED.id => answer(view, &FETCHED_LAYOUT, answers_quorum, fetched),
        id if id == VOTE.id => vote(view),
        id if id == VOTED.id => answer(view, &VOTED_LAYOUT, answers_quorum, voted),
        id if id == BEGIN.id => begin(view),
        id if id == END.id => end(view),
        id if id == BEGUN.id => answer(view, &BEGUN_LAYOUT, answers_quorum, |_| {
            Some(QuorumContent::EpochResponse)
        }),
        id if id == ENDED.id => answer(view, &ENDED_LAYOUT, answers_quorum, |_| {
            Some(QuorumContent::EpochResponse)
        }),
        id if id == LOAD.id => load(view),
        id if id == LOADED.id => answer(view, &LOADED_LAYOUT, answers_quorum, loaded),
        id if id == DESCRIBED.id => answer(view, &DESCRIBED_LAYOUT, answers_quorum, described),
        id if id == REGISTER.id => Some(asked(
            None,
            QuorumContent::RegistrationRequest {
                controller: number(view, REGISTER.ord("ControllerId"))?,
            },
        )),
        id if id == REGISTERED.id => Some(answered(
            QuorumContent::RegistrationResponse,
            None,
            view.find(REGISTERED.ord("ErrorCode")),
        )),
        _ => voters(message, view),
    }
}

fn voters<'a>(message: u16, view: &StructView<'a>) -> Option<QuorumMessage<'a>> {
    let change = |change, cluster, voter, directory, epoch: Option<u16>| {
        let details = QuorumRequestDetails {
            directory: view.uuid(directory),
            epoch: epoch.and_then(|ord| view.int(ord)),
        };
        Some(QuorumMessage {
            details,
            ..asked(
                view.text(cluster),
                QuorumContent::VoterChangeRequest(change, number(view, voter)?),
            )
        })
    };
    let done = |change, claim, error| {
        Some(answered(
            QuorumContent::VoterChangeResponse(change),
            claim,
            view.find(error),
        ))
    };
    match message {
        id if id == ADD.id => change(
            VoterChange::Add,
            ADD.ord("ClusterId"),
            ADD.ord("VoterId"),
            ADD.ord("VoterDirectoryId"),
            None,
        ),
        id if id == REMOVE.id => {
            let directory = REMOVE.ord("VoterDirectoryId");
            change(
                VoterChange::Remove,
                REMOVE.ord("ClusterId"),
                REMOVE.ord("VoterId"),
                directory,
                None,
            )
        }
        id if id == UPDATE.id => {
            let directory = UPDATE.ord("VoterDirectoryId");
            let epoch = Some(UPDATE.ord("CurrentLeaderEpoch"));
            change(
                VoterChange::Update,
                UPDATE.ord("ClusterId"),
                UPDATE.ord("VoterId"),
                directory,
                epoch,
            )
        }
        id if id == ADDED.id => done(VoterChange::Add, None, ADDED.ord("ErrorCode")),
        id if id == REMOVED.id => done(VoterChange::Remove, None, REMOVED.ord("ErrorCode")),
        id if id == UPDATED.id => {
            let leader = view.nested_struct(UPDATED.ord("CurrentLeader"));
            let claim = leader.and_then(|leader| {
                leader_of_epoch(
                    &leader,
                    [
                        UPDATED.ord("CurrentLeader.LeaderId"),
                        UPDATED.ord("CurrentLeader.LeaderEpoch"),
                    ],
                )
            });
            done(VoterChange::Update, claim, UPDATED.ord("ErrorCode"))
        }
        _ => None,
    }
}

fn asked(cluster: Option<&[u8]>, what: QuorumContent) -> QuorumMessage<'_> {
    let cluster = cluster.filter(|cluster| !cluster.is_empty());
    QuorumMessage {
        content: what,
        cluster,
        leader: None,
        error: 0,
        place: ByteRange::WHOLE_PDU,
        details: QuorumRequestDetails::default(),
    }
}

fn answered<'a>(what: QuorumContent, claim: Option<LeaderAndEpoch>, error: Option<FoundValue>) -> QuorumMessage<'a> {
    let (code, place) = error
        .and_then(|found| Some((found.int()?, found.range())))
        .unwrap_or((0, ByteRange::WHOLE_PDU));
    QuorumMessage {
        content: what,
        cluster: None,
        leader: claim,
        error: code,
        place,
        details: QuorumRequestDetails::default(),
    }
}

/// Where a response about the metadata log has its only partition, the error codes and the leader.
struct LogResponseFields {
    /// The error code of the whole response.
    error: u16,
    topics: u16,
    /// The name of a topic.
    name: u16,
    /// The id of a topic, which some versions of Fetch have instead.
    id: Option<u16>,
    partitions: u16,
    error_of_partition: u16,
    /// The struct that names the leader, if that is not the partition itself.
    leader: Option<u16>,
    claim: [u16; 2],
}

/// The layout of a response whose partitions name the leader directly.
const fn plain(message: &'static MessageSpec) -> LogResponseFields {
    LogResponseFields {
        error: message.ord("ErrorCode"),
        topics: message.ord("Topics"),
        name: message.ord("Topics.Topic.TopicName"),
        id: None,
        partitions: message.ord("Topics.Topic.Partitions"),
        error_of_partition: message.ord("Topics.Topic.Partitions.Partition.ErrorCode"),
        leader: None,
        claim: [
            message.ord("Topics.Topic.Partitions.Partition.LeaderId"),
            message.ord("Topics.Topic.Partitions.Partition.LeaderEpoch"),
        ],
    }
}

static VOTED_LAYOUT: LogResponseFields = plain(&VOTED);
static BEGUN_LAYOUT: LogResponseFields = plain(&BEGUN);
static ENDED_LAYOUT: LogResponseFields = plain(&ENDED);
static DESCRIBED_LAYOUT: LogResponseFields = plain(&DESCRIBED);
static FETCHED_LAYOUT: LogResponseFields = LogResponseFields {
    error: FETCHED.ord("ErrorCode"),
    topics: FETCHED.ord("Responses"),
    name: FETCHED.ord("Responses.Response.Topic"),
    id: Some(FETCHED.ord("Responses.Response.TopicId")),
    partitions: FETCHED.ord("Responses.Response.Partitions"),
    error_of_partition: FETCHED.ord("Responses.Response.Partitions.Partition.ErrorCode"),
    leader: Some(FETCHED.ord("Responses.Response.Partitions.Partition.CurrentLeader")),
    claim: [
        FETCHED.ord("Responses.Response.Partitions.Partition.CurrentLeader.LeaderId"),
        FETCHED.ord("Responses.Response.Partitions.Partition.CurrentLeader.LeaderEpoch"),
    ],
};
static LOADED_LAYOUT: LogResponseFields = LogResponseFields {
    error: LOADED.ord("ErrorCode"),
    topics: LOADED.ord("Topics"),
    name: LOADED.ord("Topics.Topic.Name"),
    id: None,
    partitions: LOADED.ord("Topics.Topic.Partitions"),
    error_of_partition: LOADED.ord("Topics.Topic.Partitions.Partition.ErrorCode"),
    leader: Some(LOADED.ord("Topics.Topic.Partitions.Partition.CurrentLeader")),
    claim: [
        LOADED.ord("Topics.Topic.Partitions.Partition.CurrentLeader.LeaderId"),
        LOADED.ord("Topics.Topic.Partitions.Partition.CurrentLeader.LeaderEpoch"),
    ],
};

impl LogResponseFields {
    /// The first partition, if it belongs to the metadata log.
    fn partition<'a>(&self, view: &StructView<'a>) -> Option<StructView<'a>> {
        let topic = view.structs(self.topics).next()?;
        let is_metadata = match self.id {
            Some(id) => is_metadata_topic(&topic, self.name, id),
            None => topic.text(self.name) == Some(METADATA_TOPIC),
        };
        topic.structs(self.partitions).next().filter(|_| is_metadata)
    }

    /// Why the request was refused, if the response says no more than that.
    fn refusal<'a>(&self, view: &StructView<'a>, answers_quorum: bool) -> Option<FoundValue<'a>> {
        let of_all = view.find(self.error).filter(|error| error.int() != Some(0));
        let is_of_quorum = |error: &FoundValue| error.int().is_some_and(|code| OF_QUORUM.contains(&code));
        // Only Fetch requests are also about other topics.
        if self.id.is_some() {
            return of_all.filter(|error| is_of_quorum(error) || answers_quorum);
        }
        let partition = || view.structs(self.topics).next()?.structs(self.partitions).next();
        of_all
            .or_else(|| partition()?.find(self.error_of_partition))
            .filter(|error| error.int() != Some(0))
    }
}

/// Errors of a whole Fetch response that only the quorum gives.
const OF_QUORUM: [i64; 2] = [
    error_codes::code("INCONSISTENT_CLUSTER_ID"),
    error_codes::code("CLUSTER_AUTHORIZATION_FAILED"),
];

/// Reads a response: its error, its leader, and `what` its partition says.
fn answer<'a>(
    view: &StructView<'a>,
    layout: &LogResponseFields,
    answers_quorum: bool,
    what: impl Fn(&StructView<'a>) -> Option<QuorumContent>,
) -> Option<QuorumMessage<'a>> {
    let Some(partition) = layout.partition(view) else {
        return layout
            .refusal(view, answers_quorum)
            .map(|error| answered(QuorumContent::Rejected, None, Some(error)));
    };
    let leader = layout
        .leader
        .map_or(Some(partition), |leader| partition.nested_struct(leader));
    let claim = leader.and_then(|leader| leader_of_epoch(&leader, layout.claim));
    let of_all = view.find(layout.error).filter(|error| error.int() != Some(0));
    Some(answered(
        what(&partition)?,
        claim,
        of_all.or_else(|| partition.find(layout.error_of_partition)),
    ))
}

/// A number that is a valid node id or epoch.
fn number(view: &StructView, ord: u16) -> Option<i32> {
    view.int(ord)?.try_into().ok()
}

/// The id of a node; `None` for -1.
fn node(view: &StructView, ord: u16) -> Option<i32> {
    number(view, ord).filter(|node| *node >= 0)
}

fn leader_of_epoch(view: &StructView, [node_at, epoch]: [u16; 2]) -> Option<LeaderAndEpoch> {
    Some(LeaderAndEpoch {
        node: node(view, node_at),
        epoch: number(view, epoch).filter(|epoch| *epoch >= 0)?,
    })
}

/// The `ord`s of topics, their names and their partitions.
type TopicFields = (u16, u16, u16);

/// The partition of the metadata log. It is the only one in a message of the quorum.
fn partition<'a>(view: &StructView<'a>, (topics, name, partitions): TopicFields) -> Option<StructView<'a>> {
    let topic = view.structs(topics).next()?;
    topic.text(name).filter(|name| *name == METADATA_TOPIC)?;
    topic.structs(partitions).next()
}

fn fetch<'a>(view: &StructView<'a>) -> Option<QuorumMessage<'a>> {
    const TOPICS: u16 = FETCH.ord("Topics");
    const NAME: u16 = FETCH.ord("Topics.Topic.Topic");
    const ID: u16 = FETCH.ord("Topics.Topic.TopicId");
    const PARTITIONS: u16 = FETCH.ord("Topics.Topic.Partitions");
    const OFFSET: u16 = FETCH.ord("Topics.Topic.Partitions.Partition.FetchOffset");
    const EPOCH: u16 = FETCH.ord("Topics.Topic.Partitions.Partition.CurrentLeaderEpoch");
    const CLUSTER: u16 = FETCH.ord("ClusterId");
    const REPLICA: u16 = FETCH.ord("ReplicaId");
    const STATE: u16 = FETCH.ord("ReplicaState");
    const STATE_REPLICA: u16 = FETCH.ord("ReplicaState.ReplicaId");
    let topic = view
        .structs(TOPICS)
        .next()
        .filter(|topic| is_metadata_topic(topic, NAME, ID))?;
    let partition = topic.structs(PARTITIONS).next()?;
    let offset = partition.int(OFFSET)?;
    let epoch = partition.int(EPOCH);
    let replica = node(view, REPLICA).or_else(|| node(&view.nested_struct(STATE)?, STATE_REPLICA));
    let details = QuorumRequestDetails { directory: None, epoch };
    let epoch = epoch.and_then(|epoch| epoch.try_into().ok()).unwrap_or(-1);
    Some(QuorumMessage {
        details,
        ..asked(
            view.text(CLUSTER),
            QuorumContent::FetchRequest { replica, offset, epoch },
        )
    })
}

/// Whether a topic is the metadata log. Depending on the version, a message contains its name or its id.
pub(crate) fn is_metadata_topic(topic: &StructView, name: u16, id: u16) -> bool {
    topic.text(name) == Some(METADATA_TOPIC) || topic.uuid(id) == Some(METADATA_TOPIC_ID)
}

fn fetched(partition: &StructView) -> Option<QuorumContent> {
    const HIGH_WATERMARK: u16 = FETCHED.ord("Responses.Response.Partitions.Partition.HighWatermark");

    Some(QuorumContent::FetchResponse {
        end: partition.int(HIGH_WATERMARK).unwrap_or(-1),
    })
}

fn vote<'a>(view: &StructView<'a>) -> Option<QuorumMessage<'a>> {
    const PARTS: TopicFields = (
        VOTE.ord("Topics"),
        VOTE.ord("Topics.Topic.TopicName"),
        VOTE.ord("Topics.Topic.Partitions"),
    );
    const EPOCH: u16 = VOTE.ord("Topics.Topic.Partitions.Partition.ReplicaEpoch");
    const CANDIDATE: u16 = VOTE.ord("Topics.Topic.Partitions.Partition.ReplicaId");
    const LAST_OFFSET: u16 = VOTE.ord("Topics.Topic.Partitions.Partition.LastOffset");
    const PRE_VOTE: u16 = VOTE.ord("Topics.Topic.Partitions.Partition.PreVote");
    const DIRECTORY: u16 = VOTE.ord("Topics.Topic.Partitions.Partition.VoterDirectoryId");
    let partition = partition(view, PARTS)?;
    let vote = Vote {
        candidate: node(&partition, CANDIDATE)?,
        epoch: number(&partition, EPOCH)?,
        voter: node(view, VOTE.ord("VoterId")),
        last_offset: partition.int(LAST_OFFSET)?,
        pre_vote: partition.boolean(PRE_VOTE) == Some(true),
    };
    let details = QuorumRequestDetails {
        epoch: Some(vote.epoch.into()),
        directory: partition.uuid(DIRECTORY),
    };
    Some(QuorumMessage {
        details,
        ..asked(view.text(VOTE.ord("ClusterId")), QuorumContent::VoteRequest(vote))
    })
}

fn voted(partition: &StructView) -> Option<QuorumContent> {
    Some(QuorumContent::VoteResponse {
        granted: partition.boolean(VOTED.ord("Topics.Topic.Partitions.Partition.VoteGranted"))?,
    })
}

fn begin<'a>(view: &StructView<'a>) -> Option<QuorumMessage<'a>> {
    const PARTS: TopicFields = (
        BEGIN.ord("Topics"),
        BEGIN.ord("Topics.Topic.TopicName"),
        BEGIN.ord("Topics.Topic.Partitions"),
    );
    const CLAIM: [u16; 2] = [
        BEGIN.ord("Topics.Topic.Partitions.Partition.LeaderId"),
        BEGIN.ord("Topics.Topic.Partitions.Partition.LeaderEpoch"),
    ];
    const DIRECTORY: u16 = BEGIN.ord("Topics.Topic.Partitions.Partition.VoterDirectoryId");
    let partition = partition(view, PARTS)?;
    let claim = leader_of_epoch(&partition, CLAIM);
    let what = QuorumContent::BeginEpoch {
        voter: node(view, BEGIN.ord("VoterId")),
    };
    let epoch = claim.map(|claim| claim.epoch.into());
    let details = QuorumRequestDetails {
        epoch,
        directory: partition.uuid(DIRECTORY),
    };
    Some(QuorumMessage {
        leader: claim,
        details,
        ..asked(view.text(BEGIN.ord("ClusterId")), what)
    })
}

fn end<'a>(view: &StructView<'a>) -> Option<QuorumMessage<'a>> {
    const PARTS: TopicFields = (
        END.ord("Topics"),
        END.ord("Topics.Topic.TopicName"),
        END.ord("Topics.Topic.Partitions"),
    );
    const CLAIM: [u16; 2] = [
        END.ord("Topics.Topic.Partitions.Partition.LeaderId"),
        END.ord("Topics.Topic.Partitions.Partition.LeaderEpoch"),
    ];
    let claim = leader_of_epoch(&partition(view, PARTS)?, CLAIM);
    let details = QuorumRequestDetails {
        directory: None,
        epoch: claim.map(|claim| claim.epoch.into()),
    };
    Some(QuorumMessage {
        leader: claim,
        details,
        ..asked(view.text(END.ord("ClusterId")), QuorumContent::EndEpoch)
    })
}

/// The preferred successors in an EndQuorumEpoch request, best first.
pub(crate) fn preferred_successors<'a>(view: &StructView<'a>) -> impl Iterator<Item = i64> + use<'a> {
    const PARTS: TopicFields = (
        END.ord("Topics"),
        END.ord("Topics.Topic.TopicName"),
        END.ord("Topics.Topic.Partitions"),
    );
    const SUCCESSORS: u16 = END.ord("Topics.Topic.Partitions.Partition.PreferredSuccessors");
    const CANDIDATES: u16 = END.ord("Topics.Topic.Partitions.Partition.PreferredCandidates");
    const CANDIDATE: u16 =
        END.ord("Topics.Topic.Partitions.Partition.PreferredCandidates.PreferredCandidate.CandidateId");
    partition(view, PARTS).into_iter().flat_map(|partition| {
        let candidates = partition
            .structs(CANDIDATES)
            .filter_map(|candidate| candidate.int(CANDIDATE));
        partition
            .values(SUCCESSORS)
            .filter_map(|found| found.int())
            .chain(candidates)
    })
}

fn load<'a>(view: &StructView<'a>) -> Option<QuorumMessage<'a>> {
    const PARTS: TopicFields = (
        LOAD.ord("Topics"),
        LOAD.ord("Topics.Topic.Name"),
        LOAD.ord("Topics.Topic.Partitions"),
    );
    const ID: u16 = LOAD.ord("Topics.Topic.Partitions.Partition.SnapshotId");
    const END_OFFSET: u16 = LOAD.ord("Topics.Topic.Partitions.Partition.SnapshotId.EndOffset");
    const EPOCH: u16 = LOAD.ord("Topics.Topic.Partitions.Partition.CurrentLeaderEpoch");
    let partition = partition(view, PARTS)?;
    let end = partition.nested_struct(ID)?.int(END_OFFSET)?;
    let position = partition.int(LOAD.ord("Topics.Topic.Partitions.Partition.Position"))?;
    let what = QuorumContent::SnapshotRequest {
        replica: node(view, LOAD.ord("ReplicaId")),
        end,
        position,
    };
    let details = QuorumRequestDetails {
        directory: None,
        epoch: partition.int(EPOCH),
    };
    Some(QuorumMessage {
        details,
        ..asked(view.text(LOAD.ord("ClusterId")), what)
    })
}

fn loaded(partition: &StructView) -> Option<QuorumContent> {
    const SIZE: u16 = LOADED.ord("Topics.Topic.Partitions.Partition.Size");
    const POSITION: u16 = LOADED.ord("Topics.Topic.Partitions.Partition.Position");
    const RECORDS: u16 = LOADED.ord("Topics.Topic.Partitions.Partition.UnalignedRecords");
    let read = partition
        .int(POSITION)?
        .saturating_add(partition.content_length(RECORDS).into());
    Some(QuorumContent::SnapshotResponse {
        read,
        size: partition.int(SIZE)?,
    })
}

fn described(partition: &StructView) -> Option<QuorumContent> {
    Some(QuorumContent::DescribeResponse {
        end: partition.int(DESCRIBED.ord("Topics.Topic.Partitions.Partition.HighWatermark"))?,
    })
}

/// The nodes in a description of the quorum: id, end of the log, and whether it is a voter.
pub(crate) fn replicas<'a>(view: &StructView<'a>) -> impl Iterator<Item = (i32, i64, bool)> + use<'a> {
    const VOTERS: u16 = DESCRIBED.ord("Topics.Topic.Partitions.Partition.CurrentVoters");
    const VOTER: [u16; 2] = [
        DESCRIBED.ord("Topics.Topic.Partitions.Partition.CurrentVoters.CurrentVoter.ReplicaId"),
        DESCRIBED.ord("Topics.Topic.Partitions.Partition.CurrentVoters.CurrentVoter.LogEndOffset"),
    ];
    const OBSERVERS: u16 = DESCRIBED.ord("Topics.Topic.Partitions.Partition.Observers");
    const OBSERVER: [u16; 2] = [
        DESCRIBED.ord("Topics.Topic.Partitions.Partition.Observers.Observer.ReplicaId"),
        DESCRIBED.ord("Topics.Topic.Partitions.Partition.Observers.Observer.LogEndOffset"),
    ];
    let one = |replica: StructView, [id, end]: [u16; 2]| Some((node(&replica, id)?, replica.int(end)?));
    DESCRIBED_LAYOUT.partition(view).into_iter().flat_map(move |partition| {
        let voters = partition
            .structs(VOTERS)
            .filter_map(move |of| one(of, VOTER))
            .map(|(id, end)| (id, end, true));
        let rest = partition.structs(OBSERVERS).filter_map(move |of| one(of, OBSERVER));
        voters.chain(rest.map(|(id, end)| (id, end, false)))
    })
}

/// The type of a change of the voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum VoterChange {
    /// A voter is added.
    Add,
    /// A voter is removed.
    Remove,
    /// The endpoints or versions of a voter change.
    Update,
}

/// A request for a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Vote {
    /// The candidate.
    pub(crate) candidate: i32,
    /// The epoch. For a pre-vote, this is the current epoch, otherwise the new one.
    pub(crate) epoch: i32,
    /// The voter that is asked (from v1 on).
    pub(crate) voter: Option<i32>,
    /// The end of the candidate's log.
    pub(crate) last_offset: i64,
    /// Whether this is a pre-vote.
    pub(crate) pre_vote: bool,
}

/// Kafka's error for an exception in the server.
pub(crate) const UNKNOWN_SERVER_ERROR: i64 = error_codes::code("UNKNOWN_SERVER_ERROR");

/// What is kept of a request to the quorum until its response.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PendingQuorumRequest {
    /// What it asks for.
    pub(crate) content: Option<QuorumContent>,
    /// The node that sent it.
    pub(crate) node: Option<i32>,
    /// The cluster id in the request.
    pub(crate) cluster: Option<Name>,
    /// The epoch that the node knows.
    pub(crate) epoch: Option<i64>,
    /// The voter that the request is for or that it changes, and its log directory.
    pub(crate) voter: Option<(i32, Option<[u8; 16]>)>,
}

impl QuorumMessage<'_> {
    /// What is kept of a request.
    pub(crate) fn to_pending(&self, names: &NameTable) -> PendingQuorumRequest {
        PendingQuorumRequest {
            content: Some(self.content),
            node: self.content.sender(self.leader).filter(|id| *id >= 0),
            cluster: self.cluster.map(|id| names.intern(NameKind::Cluster, id)),
            epoch: self.details.epoch,
            voter: self
                .content
                .voter()
                .filter(|id| *id >= 0)
                .map(|id| (id, self.details.directory)),
        }
    }
}
