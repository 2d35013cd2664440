//! Reads changes of client quotas from AlterClientQuotas and from the metadata log (KIP-546).

use foldhash::HashSet;
use kraft_protocol::bytes::FoundValue;
use kraft_protocol::util::{Name, NameKind, NameTable};
use kraft_protocol::views::{AlterClientQuotasRequest, AlterClientQuotasResponse, ClientQuotaRecord, QuotaEntityPart};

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
    pub(super) fn read<'a>(
        parts: impl Iterator<Item: Into<QuotaEntityPart<'a>>>,
        names: &NameTable,
    ) -> Option<QuotaEntity> {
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

/// A quota that is set or removed.
pub(super) struct QuotaChange {
    pub(super) entity: QuotaEntity,
    /// The name of the quota, such as `producer_byte_rate`.
    pub(super) name: Name,
    /// `None` if the quota is removed.
    pub(super) value: Option<f64>,
}

/// The changes that a request asks for.
pub(super) fn requested(request: AlterClientQuotasRequest, names: &NameTable) -> impl Iterator<Item = QuotaChange> {
    request.entries().flat_map(move |entry| {
        let entity = QuotaEntity::read(entry.entity(), names);
        entry
            .ops()
            .filter_map(move |op| change(entity?, op.key()?, op.value()?, op.remove()?, names))
    })
}

/// The entities whose changes a response confirms.
pub(super) fn accepted(response: AlterClientQuotasResponse, names: &NameTable) -> HashSet<QuotaEntity> {
    response
        .entries()
        .filter(|result| result.error_code() == Some(0))
        .filter_map(|result| QuotaEntity::read(result.entity(), names))
        .collect()
}

/// The change in a record of the metadata log.
pub(super) fn logged(record: ClientQuotaRecord, names: &NameTable) -> Option<QuotaChange> {
    let entity = QuotaEntity::read(record.entity(), names)?;
    change(entity, record.key()?, record.value()?, record.remove()?, names)
}

fn change(
    entity: QuotaEntity,
    key: &[u8],
    value: FoundValue,
    is_removed: bool,
    names: &NameTable,
) -> Option<QuotaChange> {
    let number = f64::from_bits(value.int()? as u64);
    Some(QuotaChange {
        entity,
        name: names.intern(NameKind::Keyword, key),
        value: (!is_removed).then_some(number),
    })
}
