//! Finds the names that stay in an extract.

use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_protocol::bytes::{FieldId, StructView, Tape};
use kraft_protocol::decode::RecordsWanted;
use kraft_protocol::redact::{MessageCleaner, Pseudonyms, names_in};
use kraft_protocol::schema::ApiVersion;
use kraft_protocol::schema::messages::{API_VERSIONS_REQUEST, SASL_AUTHENTICATE_RESPONSE, SASL_HANDSHAKE_REQUEST};
use kraft_protocol::util::Direction;
use kraft_report::Narrowing;
use kraft_state::State;

use super::coordinators::CoordinatorSurvey;
use crate::stream::observer::PduObserver;

/// Lets the names stay that the user has selected.
pub(super) fn keep_selected(names: &Narrowing, pseudonyms: &mut Pseudonyms) {
    for name in [&names.clients, &names.groups, &names.topics].into_iter().flatten() {
        pseudonyms.keep(name);
    }
    for (id, address) in names.clients.iter().filter_map(|client| client.rsplit_once('@')) {
        if address.parse::<std::net::IpAddr>().is_ok() {
            pseudonyms.keep(id);
            pseudonyms.keep(address);
        }
    }
}

/// Collects names before anything is replaced. Only a later message shows that the user in a SASL token is not a mistyped
/// password. And if all names are to stay, a text may quote one before any field has it.
pub(crate) struct NameCollector {
    cleaner: MessageCleaner,
    coordinators: CoordinatorSurvey,
}

impl NameCollector {
    pub(crate) fn new(keeps_names: bool) -> NameCollector {
        let mut cleaner = MessageCleaner::default();
        if keeps_names {
            cleaner.pseudonyms.keep_names();
        }
        NameCollector {
            cleaner,
            coordinators: CoordinatorSurvey::default(),
        }
    }

    /// Returns a cleaner that knows the authenticated users, the names that stay, and the topics of coordinators.
    pub(crate) fn finish(mut self, state: &State) -> MessageCleaner {
        self.cleaner.partitions = self.coordinators.finish(state);
        self.cleaner
    }
}

impl PduObserver for NameCollector {
    fn on_pdu(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        if dissection.is_malformed {
            return;
        }
        let state = analysis.state();
        if let Some(body) = dissection.evidence(pdu.captured, tape) {
            self.coordinators.add(body, state);
        }
        let pseudonyms = &mut self.cleaner.pseudonyms;
        if pseudonyms.keeps_names() {
            for name in names_in(tape, pdu.captured) {
                pseudonyms.keep(name);
            }
        }
        let session = &state.connection(pdu.connection).session;
        let Some(user) = session.user else { return };
        let user = state.names.bytes(user);
        let user = String::from_utf8_lossy(&user);
        if session.sasl_turn.is_none() && !pseudonyms.is_authenticated(&user) && is_success(dissection, pdu, tape) {
            pseudonyms.add_authenticated_user(&user);
        }
    }

    fn wanted_records(&self) -> fn() -> RecordsWanted {
        if self.cleaner.pseudonyms.keeps_names() {
            || RecordsWanted::MetadataLog
        } else {
            || RecordsWanted::Metadata
        }
    }
}

/// Whether a PDU is a response that a client only gets if its credentials are right.
fn is_success(dissection: &Dissection, pdu: &Pdu, tape: &Tape) -> bool {
    const SASL_ERROR: FieldId = SASL_AUTHENTICATE_RESPONSE.id_of("ErrorCode");

    let (Direction::Response, Some(ApiVersion { key, .. }), Some(body)) =
        (dissection.direction, dissection.api, dissection.body)
    else {
        return false;
    };
    let is_before_login = [API_VERSIONS_REQUEST.key, SASL_HANDSHAKE_REQUEST.key].contains(&key);
    let mut values = StructView::new(tape.events(), pdu.captured, body.id).all_values();
    !is_before_login && !values.any(|(field, value)| field == SASL_ERROR && value.int() != Some(0))
}
