//! Finds the changes of the cluster that came just before an entry: of a config, an ACL or a quota, or a deletion, for one
//! of its topics, groups or clients. That is only the order of events, and no cause.

use foldhash::HashSet;
use kraft_diagnosis::{Argument, EntryGroup, Sentence, say};
use kraft_protocol::schema::values::{RESOURCE_TYPES, enum_name};
use kraft_protocol::util::{FrameRef, Name, RedactableText};
use kraft_state::facts::{Acl, ChangeSubject, ChangeValue, ClientKey, ClusterChange, QuotaEntity, QuotaTarget};
use kraft_state::thresholds::LONG_AGO;
use kraft_state::{RecordedChange, State};

use crate::data::entry::PrecedingChange;
use crate::select::scope::Labels;
use crate::words::changes::describe_cluster_change;

/// The changes that an entry may name.
pub(crate) struct ChangeHistory<'a> {
    state: &'a State,
    /// The changes in the order of their times.
    changes: Vec<&'a RecordedChange>,
}

impl<'a> ChangeHistory<'a> {
    pub(crate) fn new(state: &'a State) -> ChangeHistory<'a> {
        let all = state.timeline.cluster_changes.iter();
        let mut changes = Vec::from_iter(all.filter(|recorded| may_disturb(&recorded.change)));
        changes.sort_by_key(|recorded| (recorded.at.time, recorded.at.frame));
        ChangeHistory { state, changes }
    }

    /// The last few changes before an entry that concern it, oldest first.
    pub(crate) fn before(
        &self,
        entry: &EntryGroup,
        write: impl Fn(Sentence) -> RedactableText,
    ) -> Vec<PrecedingChange> {
        const MAX_CHANGES: usize = 3;

        let FrameRef { time: began, frame } = entry.span().first;
        let end = self
            .changes
            .partition_point(|recorded| (recorded.at.time, recorded.at.frame) <= (began, frame));
        let start = self.changes[..end].partition_point(|recorded| began - recorded.at.time > LONG_AGO);
        if start == end {
            return Vec::new();
        }

        let subjects = Subjects::of(entry, self.state);
        let recent = self.changes[start..end].iter().rev();
        let concerning = recent.filter(|recorded| subjects.include(recorded.change.subject, self.state));
        let mut preceding = Vec::new();
        for recorded in concerning.take(MAX_CHANGES) {
            let text = say!(
                "{change}, {lead} earlier",
                change = describe_cluster_change(recorded),
                lead = Argument::Time(began - recorded.at.time)
            );
            preceding.push(PrecedingChange {
                time: recorded.at.time,
                frame: recorded.at.frame,
                frame_in_file: None,
                text: write(text),
            });
        }
        preceding.reverse();
        preceding
    }
}

/// Whether a change is of a config, an ACL or a quota, or is a deletion.
fn may_disturb(change: &ClusterChange) -> bool {
    match change.subject {
        ChangeSubject::Config(_) | ChangeSubject::Acl(_) | ChangeSubject::Quota(..) | ChangeSubject::LogStart(_) => {
            true
        }
        ChangeSubject::Topic(_) | ChangeSubject::Group(_) => change.value == ChangeValue::Deleted,
        _ => false,
    }
}

/// The topics, groups and clients that an entry is about.
#[derive(Default)]
struct Subjects {
    topics: HashSet<Name>,
    groups: HashSet<Name>,
    /// Each client, with each SASL user under which it has connected.
    clients: HashSet<(ClientKey, Option<Name>)>,
}

impl Subjects {
    fn of(entry: &EntryGroup, state: &State) -> Subjects {
        let mut subjects = Subjects::default();
        let mut clients = HashSet::default();
        let members = entry.members.iter();
        for labels in members.flat_map(|problem| Labels::of_problem(problem, state)) {
            subjects.topics.extend(labels.topic);
            subjects.groups.extend(labels.group);
            clients.extend(labels.client);
        }
        for client in clients {
            subjects.clients.insert((client, None));
            let users = state.connections_of(client).map(|connection| connection.session.user);
            subjects.clients.extend(users.map(|user| (client, user)));
        }
        subjects
    }

    fn include(&self, subject: ChangeSubject, state: &State) -> bool {
        match subject {
            ChangeSubject::Quota(entity, _) => self.have_quota(entity),
            ChangeSubject::Acl(acl) => self.have_acl(acl, state),
            _ => {
                let topic = subject.target().map(|target| target.topic);
                topic.is_some_and(|topic| self.topics.contains(&state.names.resolve_placeholder(topic)))
                    || subject.group().is_some_and(|group| self.groups.contains(&group))
            }
        }
    }

    fn have_quota(&self, entity: QuotaEntity) -> bool {
        let allows = |target: Option<QuotaTarget>, name: Option<Name>| match target {
            Some(QuotaTarget::Named(wanted)) => name == Some(wanted),
            Some(QuotaTarget::Default) | None => true,
        };
        self.clients.iter().any(|(client, user)| {
            allows(entity.user, *user) && allows(entity.client_id, client.id) && allows(entity.host, Some(client.host))
        })
    }

    /// An ACL of a topic or a group counts whoever it is for, because the first one locks all others out. One of another
    /// resource only counts for its principal.
    fn have_acl(&self, acl: Acl, state: &State) -> bool {
        let pattern = state.names.bytes(acl.resource);
        let covers = |name: &Name| {
            let name = state.names.bytes(*name);
            *name == *pattern || *pattern == *b"*" || (acl.is_prefixed && name.starts_with(&pattern))
        };
        match enum_name(RESOURCE_TYPES, acl.resource_type) {
            Some("TOPIC") => self.topics.iter().any(covers),
            Some("GROUP") => self.groups.iter().any(covers),
            _ => {
                let principal = state.names.bytes(acl.principal);
                let wanted = principal.strip_prefix(b"User:").unwrap_or(&principal);
                self.clients.iter().any(|(_, user)| match user {
                    _ if wanted == b"*" => true,
                    Some(user) => state.names.equals(*user, wanted),
                    None => wanted == b"ANONYMOUS",
                })
            }
        }
    }
}
