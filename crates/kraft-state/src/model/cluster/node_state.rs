//! The state of one node of a quorum: its votes, its attempts, and how far it has fetched the metadata log.

use kraft_protocol::util::{ConnectionId, Endpoint, FrameRef, PduId, PduRef, TimeDelta, Timestamp};
use smallvec::SmallVec;

use super::log_fetch::LastLogFetches;
use super::quorum::Quorum;
use crate::facts::image::MAX_VOTERS;
use crate::facts::{Release, Vote};
use crate::model::occurrences::Occurrences;
use crate::thresholds::{LONG_FETCH_PAUSE, STOP_AFTER_REMOVAL};

/// A normal election has fewer rejected votes than this.
const MANY_REJECTED_VOTES: u32 = 4;

/// The progress of a node in fetching the metadata log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeProgress {
    /// The last fetch offset.
    pub offset: i64,
    /// The first request with this offset.
    pub since: PduId,
    /// The last request.
    pub last: PduId,
    /// The time of the last request.
    pub last_at: Timestamp,
    /// The first request with this offset after the log had grown beyond it, and its time.
    pub behind: Option<(PduId, Timestamp)>,
    /// The number of successful responses since the request in `behind`, or else since the offset last changed.
    pub responses: u32,
    /// The high watermark at the time of the last request.
    high_watermark: Option<i64>,
}

impl NodeProgress {
    /// The high watermark at the node's last request, and the current one. Returns `None` unless the log has grown.
    pub fn growth(&self, quorum: &Quorum) -> Option<(i64, i64)> {
        let then = self.high_watermark?;
        let now = quorum.high_watermark()?;
        if now > then { Some((then, now)) } else { None }
    }
}

/// The votes that a candidate has received in one round.
#[derive(Clone, Copy, Debug)]
struct GrantedVotes {
    epoch: i32,
    pre_vote: bool,
    count: u32,
}

/// A vote that one voter has denied to a candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct DeniedVote {
    voter: i32,
    epoch: i32,
    pre_vote: bool,
}

/// The votes that a node has requested in vain, because the voters follow another leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RejectedVotes {
    /// The first rejected request.
    pub since: PduId,
    /// The time of the first rejection.
    pub(crate) began: Timestamp,
    /// The number of rejections.
    pub(crate) count: u32,
}

impl RejectedVotes {
    /// Whether there have been enough rejections, over a long enough time, to report them.
    pub fn is_long(&self, now: Timestamp) -> bool {
        self.count >= MANY_REJECTED_VOTES && now - self.began >= LONG_FETCH_PAUSE
    }
}

/// A snapshot that a node is fetching (KIP-630).
#[derive(Clone, Copy, Debug)]
pub struct SnapshotFetch {
    /// The end offset of the snapshot.
    pub end_offset: i64,
    /// The first FetchSnapshot request.
    pub first_request: PduId,
    /// The time of `first_request`.
    pub began: Timestamp,
}

/// The ControllerRegistration requests of a controller that have not succeeded.
#[derive(Clone, Copy, Debug)]
pub struct ControllerRegistrations {
    /// The first request.
    pub first: PduId,
    /// The number of requests.
    pub attempts: u32,
    /// The error code in the last response; `None` if there was no response.
    pub last_error: Option<i64>,
}

/// The Fetch, FetchSnapshot and Vote requests of a node since it has last led, or made progress in the metadata log.
#[derive(Clone, Copy, Debug)]
pub struct Attempts {
    /// The requests.
    pub requests: Occurrences<PduRef>,
    /// The connection of the last one.
    pub connection: ConnectionId,
    /// The server of that connection.
    pub server: Endpoint,
    /// The time and the error code of the last response that came before the node gave up.
    pub response: Option<(Timestamp, i64)>,
}

/// The state of one node of a quorum.
#[derive(Clone, Debug)]
pub struct NodeState {
    /// Whether the node has requested votes, and has neither fetched nor become the leader since.
    pub(super) is_candidate: bool,
    /// The last known epoch of the node; -1 if none is known.
    pub(crate) epoch: i32,
    /// The log end offset of the node, if it is known.
    pub log_end_offset: Option<i64>,
    /// The node's last message.
    pub last_pdu: PduId,
    /// The time of `last_pdu`.
    pub(crate) last_seen_at: Timestamp,
    /// Whether the last Fetch response for the node had an error.
    pub has_fetch_error: bool,
    /// The requests that have not led to progress yet.
    pub attempts: Option<Attempts>,
    /// The release that the node ran at its last registration, and the highest `metadata.version` in that request.
    pub supported_level: Option<(Release, i16)>,
    /// The progress in fetching the log.
    pub progress: Option<NodeProgress>,
    /// The latest successful Fetch responses for the node, since the last long pause between two of them.
    pub served: Option<Occurrences>,
    /// The last Fetch requests.
    pub fetches: LastLogFetches,
    /// The leader that the node was last redirected to, and has not fetched from since.
    pub redirected_to: Option<i32>,
    /// The leader that the node was redirected to just before its process ended.
    pub stopped_after_redirect_to: Option<i32>,
    /// The epoch and the request of the node's last candidacy. Pre-votes do not count.
    pub candidacy: Option<(i32, PduId)>,
    /// The votes that the node has received in its latest successful round.
    granted_votes: GrantedVotes,
    /// The last vote that each voter has denied to the node.
    denied_votes: SmallVec<DeniedVote, 4>,
    /// The votes rejected by voters that follow another leader, since the node last fetched or received a vote.
    pub rejected_votes: Option<RejectedVotes>,
    /// The last epoch in which the node stopped being the leader without announcing it.
    stepped_down_epoch: i32,
    /// The last epoch that the node ended with an EndQuorumEpoch request.
    ended_epoch: i32,
    /// The snapshot that the node is fetching.
    pub snapshot: Option<SnapshotFetch>,
    /// The number of times that the node has requested the start of that snapshot.
    pub snapshot_starts: u32,
    /// The request that removed the node from the voters, and the time of its response.
    pub removed: Option<(PduId, Timestamp)>,
    /// The last time that the node left the voter set, even if it has been added again.
    pub left_voters_at: Option<Timestamp>,
    /// The unsuccessful attempts of the node to register as a controller.
    pub registering: Option<ControllerRegistrations>,
}

impl NodeState {
    pub(super) fn new(at: PduRef) -> NodeState {
        NodeState {
            is_candidate: false,
            epoch: -1,
            log_end_offset: None,
            last_pdu: at.pdu,
            last_seen_at: at.time,
            has_fetch_error: false,
            attempts: None,
            supported_level: None,
            progress: None,
            served: None,
            fetches: LastLogFetches::default(),
            redirected_to: None,
            stopped_after_redirect_to: None,
            candidacy: None,
            granted_votes: GrantedVotes {
                epoch: -1,
                pre_vote: false,
                count: 0,
            },
            denied_votes: SmallVec::new(),
            rejected_votes: None,
            stepped_down_epoch: -1,
            ended_epoch: -1,
            snapshot: None,
            snapshot_starts: 0,
            removed: None,
            left_voters_at: None,
            registering: None,
        }
    }

    /// Whether a message at `now` means that the node was not stopped after its removal from the voters.
    pub fn is_running_after_removal(&self, now: Timestamp) -> bool {
        self.removed
            .is_some_and(|(_, removed_at)| now - removed_at >= STOP_AFTER_REMOVAL)
    }

    /// Whether the node has given up its leadership in `epoch` or later, with or without announcing it.
    pub fn has_resigned(&self, epoch: i32) -> bool {
        self.stepped_down_epoch >= epoch || self.has_ended_epoch(epoch)
    }

    /// Whether the node has sent an EndQuorumEpoch request for `epoch` or a later one.
    pub fn has_ended_epoch(&self, epoch: i32) -> bool {
        self.ended_epoch >= epoch
    }

    /// The number of records that the node was behind at its last fetch. The log may have grown further since.
    ///
    /// Returns `None` if the node has not fetched, or if the high watermark was unknown then.
    pub fn lag(&self) -> Option<i64> {
        let progress = self.progress?;
        Some(progress.high_watermark?.saturating_sub(progress.offset).max(0))
    }

    /// Records that the node leads `epoch`.
    pub(super) fn record_election(&mut self, epoch: i32) {
        self.is_candidate = false;
        self.attempts = None;
        self.raise_epoch(epoch);
    }

    /// Records that the node has given up its leadership in `epoch`, with an EndQuorumEpoch request if it `is_announced`.
    pub(super) fn record_resignation(&mut self, epoch: i32, is_announced: bool) {
        self.raise_epoch(epoch);
        if is_announced {
            self.ended_epoch = epoch;
        } else {
            self.stepped_down_epoch = epoch;
        }
    }

    /// Records that the node requests a vote.
    pub(super) fn record_vote_request(&mut self, vote: Vote, request: PduId) {
        self.log_end_offset = Some(vote.last_offset);
        self.is_candidate = true;
        self.raise_epoch(vote.epoch);
        if !vote.pre_vote {
            self.candidacy = Some((vote.epoch, request));
        }
    }

    /// Records that the node has received a vote.
    pub(super) fn record_vote_granted(&mut self, vote: Vote) {
        self.rejected_votes = None;
        self.granted_votes = GrantedVotes {
            epoch: vote.epoch,
            pre_vote: vote.pre_vote,
            count: self.votes(vote.epoch, vote.pre_vote).saturating_add(1),
        };
    }

    /// Records that a voter has rejected the `request` of the node at `time`.
    pub(super) fn record_vote_rejected(
        &mut self,
        vote: Vote,
        request: PduId,
        time: Timestamp,
        follows_other_leader: bool,
    ) {
        if let Some(voter) = vote.voter {
            self.denied_votes.retain(|denied| denied.voter != voter);
            self.denied_votes.push(DeniedVote {
                voter,
                epoch: vote.epoch,
                pre_vote: vote.pre_vote,
            });
            if self.denied_votes.len() > MAX_VOTERS {
                self.denied_votes.remove(0);
            }
        }

        if follows_other_leader {
            let rejected = self.rejected_votes.get_or_insert(RejectedVotes {
                since: request,
                began: time,
                count: 0,
            });
            rejected.count = rejected.count.saturating_add(1);
        }
    }

    /// Records a Fetch request of the node. `high_watermark` is that of its quorum at that time.
    pub(super) fn record_fetch_request(
        &mut self,
        offset: i64,
        epoch: i32,
        high_watermark: Option<i64>,
        request: PduRef,
    ) {
        self.is_candidate = false;
        self.log_end_offset = Some(offset);
        self.raise_epoch(epoch);

        let mut progress = NodeProgress {
            offset,
            since: request.pdu,
            last: request.pdu,
            last_at: request.time,
            behind: None,
            responses: 0,
            high_watermark,
        };
        if let Some(previous) = self.progress.filter(|previous| previous.offset == offset) {
            progress.since = previous.since;
            progress.behind = previous.behind;
            progress.responses = previous.responses;
        }
        let is_behind = high_watermark.is_some_and(|high_watermark| high_watermark > offset);
        if is_behind && progress.behind.is_none() {
            progress.behind = Some((request.pdu, request.time));
            progress.responses = 0;
        }
        self.progress = Some(progress);
    }

    /// Records a successful Fetch response for the node.
    pub(crate) fn record_served(&mut self, at: FrameRef) {
        let earlier = self
            .served
            .filter(|served| at.time - served.last.time < LONG_FETCH_PAUSE);
        self.served = Some(Occurrences::after(earlier, at));
    }

    /// Records that the node knows this epoch.
    pub(crate) fn raise_epoch(&mut self, epoch: i32) {
        self.epoch = self.epoch.max(epoch);
    }

    /// Whether the same voter has rejected this same vote before.
    pub fn was_rejected(&self, vote: &Vote) -> bool {
        let Some(voter) = vote.voter else { return false };
        self.denied_votes.contains(&DeniedVote {
            voter,
            epoch: vote.epoch,
            pre_vote: vote.pre_vote,
        })
    }

    /// The number of votes or pre-votes that the node has received in `epoch`, without its own.
    pub fn votes(&self, epoch: i32, pre_vote: bool) -> u32 {
        let granted = self.granted_votes;
        if granted.epoch == epoch && granted.pre_vote == pre_vote {
            granted.count
        } else {
            0
        }
    }

    /// The time for which the node has fetched the same offset successfully, although the log is longer.
    ///
    /// Returns `None` if the node is not behind, or has had at most one response since it fell behind.
    pub fn stalled_for(&self, now: Timestamp) -> Option<TimeDelta> {
        let progress = self.progress.filter(|progress| progress.responses > 1)?;
        let (_, behind_since) = progress.behind?;
        Some(now - behind_since)
    }
}
