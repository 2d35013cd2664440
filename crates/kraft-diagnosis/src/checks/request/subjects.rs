//! Tells whether a request that succeeds is the one that was rejected: it has the same config, ACL or feature level, is for the same
//! group or transaction, and is no mere validation.

use foldhash::HashSet;
use kraft_protocol::schema::messages::{
    ADD_OFFSETS_TO_TXN_REQUEST, ADD_PARTITIONS_TO_TXN_REQUEST, ALTER_SHARE_GROUP_OFFSETS_REQUEST,
    DELETE_SHARE_GROUP_OFFSETS_REQUEST, DESCRIBE_LOG_DIRS_REQUEST, END_TXN_REQUEST, OFFSET_DELETE_REQUEST,
    TXN_OFFSET_COMMIT_REQUEST, UNREGISTER_BROKER_REQUEST, UNREGISTER_CONTROLLER_REQUEST, UPDATE_FEATURES_REQUEST,
};
use kraft_protocol::util::{Endpoint, Name, NameKind};
use kraft_state::facts::{ResponseError, Subject, SubjectResults, Subjects};

use crate::checks::context::Context;
use crate::{Detail, Failure, FailureSink, Recorder};

/// The APIs whose responses do not name the group or the transactional id of their request.
const FOR_GROUP_OR_TRANSACTION: [i16; 7] = [
    OFFSET_DELETE_REQUEST.key,
    ALTER_SHARE_GROUP_OFFSETS_REQUEST.key,
    DELETE_SHARE_GROUP_OFFSETS_REQUEST.key,
    ADD_PARTITIONS_TO_TXN_REQUEST.key,
    ADD_OFFSETS_TO_TXN_REQUEST.key,
    TXN_OFFSET_COMMIT_REQUEST.key,
    END_TXN_REQUEST.key,
];

/// The APIs of one-time steps in the life of a cluster. Each run of a tool may have another client id, and it does not matter
/// which one takes the step.
const FOR_CLUSTER: [i16; 3] = [
    UPDATE_FEATURES_REQUEST.key,
    UNREGISTER_BROKER_REQUEST.key,
    UNREGISTER_CONTROLLER_REQUEST.key,
];

/// What holds for all parts of a request, and must be the same for its success to end a rejection.
#[derive(Clone, Copy, Hash)]
pub(super) struct RequestScope {
    group: Option<Name>,
    transactional_id: Option<Name>,
    hidden_names: Option<Subject>,
    is_validation: bool,
    /// The broker of a DescribeLogDirs request. A success at another one says nothing about its directories.
    server: Option<Endpoint>,
}

impl RequestScope {
    /// That of the request of a response; `None` if all requests of its API have the same one.
    pub(super) fn of(context: &Context) -> Option<RequestScope> {
        let admin = context.facts.request_info.admin();
        let server = (context.facts.kind.key == DESCRIBE_LOG_DIRS_REQUEST.key).then_some(context.facts.server);
        if admin.is_none() && server.is_none() && !FOR_GROUP_OR_TRANSACTION.contains(&context.facts.kind.key) {
            return None;
        }
        Some(RequestScope {
            group: context.requested_id(NameKind::Group),
            transactional_id: context.requested_id(NameKind::Id),
            hidden_names: admin.and_then(|request| request.hidden_names),
            is_validation: admin.is_some_and(|request| request.is_validation),
            server,
        })
    }

    /// Whether a success with this scope can end a rejection. A real change also shows that its validation would pass.
    pub(super) fn covers(self, failure: &Failure) -> bool {
        let validation = RequestScope {
            is_validation: true,
            ..self
        };
        failure.is_for(self) || failure.is_for(validation)
    }
}

/// The subjects of a request, and the results in its response.
pub(super) struct AnsweredSubjects<'a> {
    subjects: &'a Subjects,
    results: SubjectResults,
    is_for_cluster: bool,
}

impl<'a> AnsweredSubjects<'a> {
    /// Returns `None` if the request of a response has no subjects.
    pub(super) fn of(context: &Context<'a>) -> Option<AnsweredSubjects<'a>> {
        let facts = context.facts;
        let subjects = &facts.request_info.admin()?.subjects;
        (!subjects.is_empty()).then(|| AnsweredSubjects {
            subjects,
            results: SubjectResults::of(facts.message, &context.state.names),
            is_for_cluster: FOR_CLUSTER.contains(&facts.kind.key),
        })
    }

    /// The details for the episodes of an error, one for each subject that it rejects.
    pub(super) fn rejected_by(&self, error: &ResponseError) -> impl Iterator<Item = Detail> {
        let result = self.results.with_error_at(error.range);
        self.subjects.of_result(result).map(detail_of)
    }

    /// Whether the success of any client ends the failure for a subject.
    pub(super) const fn is_for_cluster(&self) -> bool {
        self.is_for_cluster
    }

    /// Ends the episodes of the subjects that have no error, if `is_over` holds for them.
    pub(super) fn on_successes(&self, context: &Context, is_over: impl Fn(&Failure) -> bool, out: &mut Recorder) {
        let errors = context.facts.errors.errors.iter();
        let failed: Option<HashSet<_>> = errors.map(|error| self.results.with_error_at(error.range)).collect();
        let Some(failed) = failed else { return };
        for (_, subject) in self.subjects.iter().filter(|(result, _)| !failed.contains(result)) {
            let detail = detail_of(subject);
            out.recovery(context.requests(), detail, &is_over);
            if self.is_for_cluster {
                for other in out.engine().sharers_of(context.facts.kind.key, detail) {
                    out.recovery(other, detail, &is_over);
                }
            }
        }
    }
}

const fn detail_of(subject: Subject) -> Detail {
    Detail::Resource(subject.0)
}
