//! The texts that many rows repeat. A table of a million partitions has each of them only once.

use std::cell::RefCell;

use foldhash::HashMap;
use kraft_diagnosis::Argument;
use kraft_protocol::util::text::write_number;
use kraft_protocol::util::{Name, RedactableText};
use kraft_state::State;

use crate::data::cell::Cell;
use crate::words::texts::{build_text, text_of};

/// What a shared text says.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum SharedText {
    /// Fixed words, which are never masked.
    Word(&'static str),
    /// A name from the wire.
    Name(Name),
    /// An id, as Kafka writes it.
    Uuid([u8; 16]),
    /// A topic and an index: `orders-3`.
    Partition(Name, i32),
}

/// The cell of each text so far.
#[derive(Debug, Default)]
pub(super) struct SharedTexts(RefCell<HashMap<SharedText, Cell>>);

impl SharedTexts {
    pub(super) fn cell(&self, text: SharedText, state: &State) -> Cell {
        let mut cells = self.0.borrow_mut();
        let cell = cells.entry(text).or_insert_with(|| text.write(state).into());
        cell.clone()
    }
}

impl SharedText {
    fn write(self, state: &State) -> RedactableText {
        match self {
            SharedText::Word(word) => word.to_owned().into(),
            SharedText::Name(name) => text_of(name, state),
            SharedText::Uuid(id) => text_of(Argument::Uuid(id), state),
            SharedText::Partition(topic, index) => build_text(|out| {
                state.names.write(topic, out);
                out.text.push('-');
                write_number(index, &mut out.text);
            }),
        }
    }
}
