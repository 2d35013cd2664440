//! Turns sentences and parties into the texts of a report.

use kraft_diagnosis::{Argument, Component, ComponentKind, ExpertTarget, LoggedFinding, say};
use kraft_protocol::util::text::write_text;
use kraft_protocol::util::{NameTable, RedactableText};
use kraft_state::facts::ClientKey;
use kraft_state::{ReaderId, State};

/// Creates a text from a function that writes it.
pub(crate) fn build_text(write: impl FnOnce(&mut RedactableText)) -> RedactableText {
    let mut text = RedactableText::default();
    write(&mut text);
    text.compact()
}

/// The text of a sentence, or of a single value such as a name or an address.
pub(crate) fn text_of(value: impl Into<Argument>, state: &State) -> RedactableText {
    build_text(|out| value.into().write(&state.names, out))
}

/// Returns `Broker 3: ` or `Node 3: `, spelled as in the second argument. Returns `None` if the finding affects no
/// node, or if the finding already names that node or is about the metadata log.
pub(crate) fn label(logged: &LoggedFinding, [broker, node]: [&str; 2]) -> Option<String> {
    let affected = logged.origin.affected();
    let id = affected.node_id()?;
    let kind = if affected.kind() == ComponentKind::Broker {
        broker
    } else {
        node
    };
    (logged.finding.rule.expert_item != Some(ExpertTarget::LogRecord) && !logged.finding.concerns().nodes.contains(&id))
        .then(|| format!("{kind} {id}: "))
}

/// Writes the name of a party: `broker 1`, or `shop (10.0.0.7)`.
pub(crate) fn write_who(who: Component, names: &NameTable, out: &mut RedactableText) {
    let name = match who {
        Component::Quorum(_) => say!("the quorum"),
        Component::Client(ClientKey { host, id: Some(id) }, _) => say!("{id} ({host})", id, host),
        Component::Reader(reader @ ReaderId::Replica(_), _) => say!("{reader}", reader),
        _ => who.name(),
    };
    name.write(names, out);
}

/// Escapes the characters that a terminal would interpret.
pub fn sanitize(text: &str) -> String {
    let mut sanitized = String::new();
    write_text(text.as_bytes(), &mut sanitized);
    sanitized
}
