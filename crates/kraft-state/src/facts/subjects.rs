//! Reads what an admin request is about, where its response tells that too vaguely. A response names the topic whose configs were
//! rejected, but not the configs, and names no ACL at all.

use std::hash::{BuildHasher, Hash};

use foldhash::quality::FixedState;
use kraft_protocol::bytes::{ByteRange, BytesField, FieldValue, StructView};
use kraft_protocol::schema::{self, FieldStyle};
use kraft_protocol::util::NameTable;
use kraft_protocol::views::{Body, ConfigChangeRequest, ConfigChangeResponse, View};

use super::quotas::{self, QuotaEntity};

/// The maximum number of subjects that are kept of one request. No more errors of a response get an episode.
const MAX_SUBJECTS: usize = 5000;

/// Stands for the result of a response that has none of its own for each subject.
const WHOLE_RESPONSE: ResultId = ResultId(0);

/// Identifies one config of one resource, one ACL, one level of a feature, or the like.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Subject(pub u64);

/// Identifies an element of a response that has its own error code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ResultId(u64);

/// The subjects of a request, each with the result that decides it.
#[derive(Clone, Debug, Default)]
pub struct Subjects {
    /// Sorted.
    all: Vec<(ResultId, Subject)>,
}

impl Subjects {
    /// Reads those of a request. Most APIs have none.
    pub(crate) fn of(request: StructView, names: &NameTable) -> Subjects {
        let mut subjects = Subjects::default();
        match Body::new(request) {
            Body::AlterConfigsRequest(request) => subjects.add_configs(request.into()),
            Body::IncrementalAlterConfigsRequest(request) => subjects.add_configs(request.into()),
            Body::AlterClientQuotasRequest(request) => {
                for quota in quotas::requested(request, names) {
                    subjects.add(result_id(quota.entity), (quota.entity, quota.name));
                }
            }
            Body::CreateAclsRequest(request) => subjects.add_by_position(request.creations()),
            Body::DeleteAclsRequest(request) => subjects.add_by_position(request.filters()),
            Body::AlterUserScramCredentialsRequest(request) => {
                let deleted = request.deletions().map(|it| (it.name(), it.mechanism(), false));
                let set = request.upsertions().map(|it| (it.name(), it.mechanism(), true));
                for change @ (user, ..) in deleted.chain(set) {
                    subjects.add(result_id(user), change);
                }
            }
            Body::UpdateFeaturesRequest(request) => {
                for update in request.feature_updates() {
                    let feature = update.feature();
                    subjects.add(result_id(feature), (feature, update.max_version_level()));
                }
            }
            Body::DescribeTransactionsRequest(request) => {
                for id in request.transactional_ids() {
                    subjects.add(result_id(Some(id)), id);
                }
            }
            Body::UnregisterBrokerRequest(request) => subjects.add(WHOLE_RESPONSE, request.broker_id()),
            Body::UnregisterControllerRequest(request) => subjects.add(WHOLE_RESPONSE, request.controller_id()),
            Body::CreateDelegationTokenRequest(request) => subjects.add(WHOLE_RESPONSE, request.owner_principal_name()),
            Body::RenewDelegationTokenRequest(request) => subjects.add_token(request.hmac_bytes()),
            Body::ExpireDelegationTokenRequest(request) => subjects.add_token(request.hmac_bytes()),
            _ => {}
        }
        subjects.all.sort_unstable();
        subjects.all.dedup();
        subjects
    }

    fn add(&mut self, result: ResultId, subject: impl Hash) {
        if self.all.len() < MAX_SUBJECTS {
            self.all
                .push((result, Subject(FixedState::default().hash_one(subject))));
        }
    }

    fn add_token(&mut self, hmac: Option<BytesField>) {
        self.add(WHOLE_RESPONSE, hmac.map(|hmac| hmac.captured));
    }

    fn add_configs(&mut self, request: ConfigChangeRequest) {
        for resource in request.resources() {
            let id = (resource.resource_type(), resource.resource_name());
            for config in resource.configs() {
                self.add(result_id(id), (id, config.name()));
            }
        }
    }

    /// Adds elements that are identified by all their values, and whose results are in the same order.
    fn add_by_position<'a>(&mut self, elements: impl Iterator<Item = impl View<'a>>) {
        for (position, element) in elements.enumerate() {
            let values = element.untyped().all_values();
            let values = Vec::from_iter(values.map(|(_, value)| (value.int(), value.text())));
            self.add(result_id(position), values);
        }
    }

    /// Whether the request has no subjects.
    pub const fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// All subjects, each with the result that decides it.
    pub fn iter(&self) -> impl Iterator<Item = (ResultId, Subject)> {
        self.all.iter().copied()
    }

    /// The subjects of one result, or with `None`, those of the whole request.
    pub fn of_result(&self, result: Option<ResultId>) -> impl Iterator<Item = Subject> {
        let start = self.all.partition_point(|(id, _)| Some(*id) < result);
        let own = self.all[start..].iter();
        own.take_while(move |(id, _)| result.is_none_or(|result| *id == result))
            .map(|(_, subject)| *subject)
    }
}

/// The results in the response to a request with [`Subjects`].
#[derive(Debug, Default)]
pub struct SubjectResults {
    /// In the order of the message.
    all: Vec<(ByteRange, ResultId)>,
}

impl SubjectResults {
    /// Reads those of a response.
    pub fn of(response: StructView, names: &NameTable) -> SubjectResults {
        let mut results = SubjectResults::default();
        let of_configs = |results: &mut SubjectResults, response: ConfigChangeResponse| {
            results.add(response.responses(), |_, it| (it.resource_type(), it.resource_name()));
        };
        match Body::new(response) {
            Body::AlterConfigsResponse(response) => of_configs(&mut results, response.into()),
            Body::IncrementalAlterConfigsResponse(response) => of_configs(&mut results, response.into()),
            Body::AlterClientQuotasResponse(response) => {
                let entries = response.entries();
                let entities = entries.filter_map(|it| Some((it, QuotaEntity::read(it.entity(), names)?)));
                results.all = Vec::from_iter(entities.map(|(it, entity)| (it.untyped().range(), result_id(entity))));
            }
            Body::CreateAclsResponse(response) => results.add(response.results(), |position, _| position),
            Body::DeleteAclsResponse(response) => results.add(response.filter_results(), |position, _| position),
            Body::AlterUserScramCredentialsResponse(response) => results.add(response.results(), |_, it| it.user()),
            Body::UpdateFeaturesResponse(response) => results.add(response.results(), |_, it| it.feature()),
            Body::DescribeTransactionsResponse(response) => {
                results.add(response.transaction_states(), |_, it| it.transactional_id());
            }
            _ => {}
        }
        results
    }

    fn add<'a, T: View<'a>, I: Hash>(&mut self, results: impl Iterator<Item = T>, identify: impl Fn(usize, T) -> I) {
        for (position, result) in results.enumerate() {
            self.all
                .push((result.untyped().range(), result_id(identify(position, result))));
        }
    }

    /// The result that has an error code at this place; `None` if the code is that of the whole response.
    pub fn with_error_at(&self, code: ByteRange) -> Option<ResultId> {
        let index = self.all.partition_point(|(range, _)| range.at <= code.at);
        let (range, id) = self.all[index.checked_sub(1)?];
        (code.at - range.at < range.len).then_some(id)
    }
}

/// Identifies all hidden strings of a request, apart from secrets and the values of configs, which a retry may correct.
/// Returns `None` if there are none.
pub(crate) fn hidden_names(request: StructView) -> Option<Subject> {
    let is_plain = |id| schema::field(id).is_some_and(|field| field.style == FieldStyle::Plain);
    let hidden = request.all_values().filter(|(id, value)| {
        matches!(value.value, FieldValue::Hidden { .. }) && id.message == request.message() && is_plain(*id)
    });
    let names = Vec::from_iter(hidden.map(|(_, value)| value.bytes_even_if_hidden()));
    (!names.is_empty()).then(|| Subject(FixedState::default().hash_one(names)))
}

fn result_id(identity: impl Hash) -> ResultId {
    ResultId(FixedState::default().hash_one(identity))
}
