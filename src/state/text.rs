//! Stores the texts that findings refer to. Each text is stored once.

use std::cell::RefCell;
use std::rc::Rc;

use foldhash::HashMap;

/// The maximum number of texts, and of bytes per text.
const MAX_TEXTS: usize = 100_000;
const MAX_TEXT: usize = 256;

/// The number of a stored text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Text(pub u32);

impl Text {
    /// Stands for all texts beyond the limit.
    pub const FORGOTTEN: Text = Text(u32::MAX);
}

/// All stored texts. Adding one does not need a mutable reference, because rules only read the state.
#[derive(Debug, Default)]
pub struct Texts(RefCell<Known>);

#[derive(Debug, Default)]
struct Known {
    by_number: Vec<Rc<[u8]>>,
    numbers: HashMap<Rc<[u8]>, Text>,
    /// The last two texts that were searched for, the newest first. Often they are searched for again: most captures are of one
    /// cluster, and its id takes turns with host names.
    recent: [usize; 2],
}

impl Texts {
    /// The number of a text, which is added if it is new. Long texts are cut off. If too many are stored, the result is
    /// [`Text::FORGOTTEN`].
    pub fn number(&self, bytes: &[u8]) -> Text {
        let bytes = &bytes[..bytes.len().min(MAX_TEXT)];
        let mut known = self.0.borrow_mut();
        let [newest, other] = known.recent;
        let is_it = |number: usize| known.by_number.get(number).is_some_and(|recent| **recent == *bytes);
        if is_it(newest) {
            return Text(newest as u32);
        }
        if is_it(other) {
            known.recent = [other, newest];
            return Text(other as u32);
        }
        if let Some(&text) = known.numbers.get(bytes) {
            known.recent = [text.0 as usize, newest];
            return text;
        }
        if known.by_number.len() >= MAX_TEXTS {
            return Text::FORGOTTEN;
        }
        let (text, bytes) = (Text(known.by_number.len() as u32), Rc::from(bytes));
        known.by_number.push(Rc::clone(&bytes));
        known.numbers.insert(bytes, text);
        text
    }

    /// The text with this number.
    pub fn bytes(&self, text: Text) -> Rc<[u8]> {
        self.0.borrow().by_number.get(text.0 as usize).cloned().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_have_one_number_each_and_a_limit() {
        let texts = Texts::default();
        let (a, b) = (texts.number(b"a"), texts.number(b"b"));
        assert_ne!(a, b);
        assert_eq!((texts.number(b"a"), &*texts.bytes(a)), (a, &b"a"[..]));
        let long = texts.number(&[b'x'; 1000]);
        assert_eq!(texts.bytes(long).len(), MAX_TEXT);
        for i in 0..MAX_TEXTS {
            texts.number(&i.to_be_bytes());
        }
        assert_eq!(texts.0.borrow().by_number.len(), MAX_TEXTS);
        assert_eq!((texts.number(b"a"), &*texts.bytes(texts.number(b"beyond"))), (a, &b""[..]));
    }
}
