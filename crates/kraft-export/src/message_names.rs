//! Rejects the names that no [`Message`](crate::Message) can have, so that a test with such a name cannot pass.

use std::sync::LazyLock;

use foldhash::HashSet;
use kraft_datum::DATUM_EXPERT_INFOS;
use kraft_diagnosis::ExpertTarget;
use kraft_diagnosis::checks::expert_rules;
use kraft_protocol::bytes::{ExpertInfo, FAULT_EXPERT_INFOS};
use kraft_protocol::schema::{FILTER_NAMES, FilterId, generated};

/// The generated fields that depend on later frames.
pub(crate) const NEEDING_LATER_FRAMES: [FilterId; 3] = [
    generated::RESPONSE_IN,
    generated::OCCURRENCES,
    generated::LAST_OCCURRENCE,
];

/// Panics if no message can have a filter name.
#[track_caller]
pub(crate) fn assert_is_filter_name(name: &str) {
    static ALL: LazyLock<HashSet<&str>> = LazyLock::new(|| HashSet::from_iter(FILTER_NAMES));

    let is_among = |filters: &[FilterId]| filters.iter().any(|filter| filter.name() == name);
    let is_expert = |info: &ExpertInfo| name.strip_prefix(generated::EXPERT) == Some(info.name);
    assert!(
        !is_among(&NEEDING_LATER_FRAMES) && !generated::MARK_FIELDS.contains(&name),
        "No message has {name}, because it needs later frames"
    );
    assert!(
        !is_among(&generated::DATUM_FIELDS) && !DATUM_EXPERT_INFOS.iter().any(is_expert),
        "No message has {name}. To decode Avro or Protobuf, use Reader::schemas and Reader::records"
    );
    assert!(
        !is_among(&generated::PAYLOAD_FIELDS),
        "No message has {name}. Use the bytes of the key or value, or Reader::records"
    );
    assert!(
        !is_among(&generated::ROW_FIELDS),
        "No message has {name}. Use Reader::records"
    );
    let is_known = ALL.contains(name)
        || FAULT_EXPERT_INFOS.iter().any(is_expert)
        || expert_rules().any(|rule| is_expert(&rule.info) && rule.expert_item != Some(ExpertTarget::Connection));
    if is_known {
        return;
    }
    assert!(
        !expert_rules().any(|rule| is_expert(&rule.info)),
        "No message has {name}, because it is about a connection. Look for it in the report"
    );
    panic!(
        "{name:?} is no filter name of a message. docs/reference/fields.md and docs/reference/rules.md list all names"
    );
}
