//! Finds the names that stay in an extract.

use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_protocol::bytes::{FieldId, StructView, Tape};
use kraft_protocol::decode::RecordsWanted;
use kraft_protocol::redact::{Pseudonyms, names_in};
use kraft_protocol::schema::messages::{API_VERSIONS_REQUEST, SASL_AUTHENTICATE_RESPONSE, SASL_HANDSHAKE_REQUEST};
use kraft_protocol::util::Direction;
use kraft_report::Narrowing;

use crate::dissect::PduObserver;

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
pub(crate) struct NameCollector(pub(crate) Pseudonyms);

impl PduObserver for NameCollector {
    fn on_pdu(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        if dissection.is_malformed {
            return;
        }
        if self.0.keeps_names() {
            for name in names_in(tape, pdu.captured) {
                self.0.keep(name);
            }
        }
        let state = analysis.state();
        let session = &state.connection(pdu.connection).session;
        let Some(user) = session.user else { return };
        let user = state.names.bytes(user);
        let user = String::from_utf8_lossy(&user);
        if session.sasl_turn.is_none() && !self.0.is_authenticated(&user) && is_success(dissection, pdu, tape) {
            self.0.add_authenticated_user(&user);
        }
    }

    fn wanted_records(&self) -> fn() -> RecordsWanted {
        if self.0.keeps_names() {
            || RecordsWanted::InternalTopics
        } else {
            || RecordsWanted::Nothing
        }
    }
}

/// Whether a PDU is a response that a client only gets if its credentials are right.
fn is_success(dissection: &Dissection, pdu: &Pdu, tape: &Tape) -> bool {
    const SASL_ERROR: FieldId = SASL_AUTHENTICATE_RESPONSE.id_of("ErrorCode");

    let (Direction::Response, Some((key, _)), Some(body)) = (dissection.direction, dissection.api, dissection.body)
    else {
        return false;
    };
    let is_before_login = [API_VERSIONS_REQUEST.key, SASL_HANDSHAKE_REQUEST.key].contains(&key);
    let mut values = StructView::new(tape.events(), pdu.captured, body.id).all_values();
    !is_before_login && !values.any(|(field, value)| field == SASL_ERROR && value.int() != Some(0))
}
