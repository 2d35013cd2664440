//! Reads changes of client quotas from AlterClientQuotas and from the metadata log (KIP-546).

use foldhash::HashSet;
use kraft_protocol::bytes::FoundValue;
use kraft_protocol::util::{Name, NameKind, NameTable};
use kraft_protocol::views::{AlterClientQuotasRequest, AlterClientQuotasResponse, ClientQuotaRecord, QuotaEntityPart};

use super::admin::{ChangeSubject, ChangeValue, ClusterChange, MAX_REQUESTED};

/// The clients that a quota is for. A part that is `None` does not restrict them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct QuotaEntity {
    /// The SASL user.
    pub user: Option<QuotaTarget>,
    /// The client id.
    pub client_id: Option<QuotaTarget>,
    /// The IP address.
    pub host: Option<QuotaTarget>,
}

/// One part of a [`QuotaEntity`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum QuotaTarget {
    /// All that have no quota of their own.
    Default,
    /// The user, client id or address with this name.
    Named(Name),
}

impl QuotaEntity {
    /// Returns `None` if a part has an unknown type.
    fn read<'a>(parts: impl Iterator<Item: Into<QuotaEntityPart<'a>>>, names: &NameTable) -> Option<QuotaEntity> {
        let mut entity = QuotaEntity::default();
        for part in parts.map(Into::<QuotaEntityPart>::into) {
            let (target, kind) = match part.entity_type()? {
                b"user" => (&mut entity.user, NameKind::User),
                b"client-id" => (&mut entity.client_id, NameKind::Client),
                b"ip" => (&mut entity.host, NameKind::Host),
                _ => return None,
            };
            let name = part.entity_name().map(|name| names.intern(kind, name));
            *target = Some(name.map_or(QuotaTarget::Default, QuotaTarget::Named));
        }
        Some(entity)
    }
}

/// The changes that a request asks for.
pub(super) fn requested(request: AlterClientQuotasRequest, names: &NameTable) -> Vec<ClusterChange> {
    let changes = request.entries().flat_map(|entry| {
        let entity = QuotaEntity::read(entry.entity(), names);
        entry
            .ops()
            .filter_map(move |op| change(entity?, op.key()?, op.value()?, op.remove()?, names))
    });
    changes.take(MAX_REQUESTED).collect()
}

/// The `requested` changes that a response confirms.
pub(super) fn confirmed(
    response: AlterClientQuotasResponse,
    requested: &[ClusterChange],
    names: &NameTable,
) -> Vec<ClusterChange> {
    let accepted: HashSet<QuotaEntity> = response
        .entries()
        .filter(|result| result.error_code() == Some(0))
        .filter_map(|result| QuotaEntity::read(result.entity(), names))
        .collect();
    let is_accepted = |change: &&ClusterChange| match change.subject {
        ChangeSubject::Quota(entity, _) => accepted.contains(&entity),
        _ => false,
    };
    requested.iter().filter(is_accepted).cloned().collect()
}

/// The change in a record of the metadata log.
pub(super) fn logged(record: ClientQuotaRecord, names: &NameTable) -> Option<ClusterChange> {
    let entity = QuotaEntity::read(record.entity(), names)?;
    change(entity, record.key()?, record.value()?, record.remove()?, names)
}

fn change(
    entity: QuotaEntity,
    key: &[u8],
    value: FoundValue,
    is_removed: bool,
    names: &NameTable,
) -> Option<ClusterChange> {
    let subject = ChangeSubject::Quota(entity, names.intern(NameKind::Keyword, key));
    let number = f64::from_bits(value.int()? as u64);
    let value = if is_removed {
        ChangeValue::Deleted
    } else if number as i64 as f64 == number {
        ChangeValue::Number(number as i64)
    } else {
        ChangeValue::Text(names.intern(NameKind::Keyword, number.to_string().as_bytes()))
    };
    Some(subject.becomes(value))
}
