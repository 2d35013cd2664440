//! The texts and lists that many rows repeat. A table of a million partitions has each of them only once.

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
}

/// The cells that were built so far, by their content.
#[derive(Debug, Default)]
pub(crate) struct SharedCells {
    texts: RefCell<HashMap<SharedText, Cell>>,
    /// The partitions of each topic. Lists have them in this order, so that each small map stays in the processor's cache.
    partitions: RefCell<HashMap<Name, HashMap<i32, Cell>>>,
    broker_lists: RefCell<HashMap<Box<[i32]>, Cell>>,
}

impl SharedCells {
    pub(super) fn text(&self, text: SharedText, state: &State) -> Cell {
        let mut cells = self.texts.borrow_mut();
        let cell = cells.entry(text).or_insert_with(|| text.write(state).into());
        cell.clone()
    }

    /// A topic and an index: `orders-3`.
    pub(crate) fn partition(&self, topic: Name, index: i32, state: &State) -> Cell {
        let write = |out: &mut RedactableText| {
            state.names.write(topic, out);
            out.text.push('-');
            write_number(index, &mut out.text);
        };
        let mut topics = self.partitions.borrow_mut();
        let cell = topics.entry(topic).or_default().entry(index);
        cell.or_insert_with(|| build_text(write).into()).clone()
    }

    /// A list of broker ids.
    pub(crate) fn brokers(&self, ids: &[i32]) -> Cell {
        let mut lists = self.broker_lists.borrow_mut();
        if let Some(list) = lists.get(ids) {
            return list.clone();
        }
        let list: Cell = ids.iter().map(|id| Cell::Number((*id).into())).collect();
        lists.insert(ids.into(), list.clone());
        list
    }
}

impl SharedText {
    fn write(self, state: &State) -> RedactableText {
        match self {
            SharedText::Word(word) => word.to_owned().into(),
            SharedText::Name(name) => text_of(name, state),
            SharedText::Uuid(id) => text_of(Argument::Uuid(id), state),
        }
    }
}
