//! The texts of findings.
//!
//! A rule writes its text at the place where it finds something, with the values by their names. People read these texts in a
//! list that is cut off after some 80 characters. So a text begins with the cause and the machines that matter; then comes what to do.
//! The same cause has the same text each time: frames and counts are shown as items below it. Each text is stored once.
//!
//! A broker in trouble has the same findings for hours. So a text is recognized by its values, and only a new one is written.

use std::any::type_name;
use std::fmt::{self, Display, Write};
use std::hash::{BuildHasher, Hash, Hasher};
use std::rc::Rc;
use std::sync::LazyLock;

use foldhash::HashMap;
use foldhash::fast::RandomState;
use smallvec::SmallVec;

use crate::bytes::text;
use crate::schema::values::{self, Names};
use crate::state::machine::Machine;
use crate::state::text::Text;
use crate::state::topics::Target;
use crate::state::{DEFAULT_SESSION_TIMEOUT_NS, State};

/// The maximum number of texts. Findings beyond it only have the summary of their rule.
const MAX_WORDINGS: usize = 20_000;

/// A cause or a remedy. Values that are written differently must have different hashes.
pub trait Phrase: Display + Hash {}

impl<T: Display + Hash> Phrase for T {}

/// A text that is only written if it is new: `words!("Broker {id} is at {host}", id, host = case.name(host))`. The compiler checks that
/// all values are listed.
macro_rules! words {
    ($text:literal $(, $name:ident $(= $value:expr)?)* $(,)?) => {
        $crate::findings::wording::Words {
            fingerprint: $crate::findings::wording::fingerprint(
                ($text.as_ptr(), $text.len(), $(&words!(@value $name $($value)?)),*)
            ),
            // `concat!` keeps the text from using variables that are not listed.
            text: format_args!(concat!($text) $(, $name = words!(@value $name $($value)?))*),
        }
    };
    (@value $name:ident) => { $name };
    (@value $name:ident $value:expr) => { $value };
}
pub(crate) use words;

/// What `words!` makes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Words<'a> {
    pub fingerprint: u64,
    pub text: fmt::Arguments<'a>,
}

impl Display for Words<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_fmt(self.text)
    }
}

impl Hash for Words<'_> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write_u64(self.fingerprint);
    }
}

/// A number that stands for values. It is another one in each run, so no capture can be made to confuse two texts.
#[inline]
pub(crate) fn fingerprint(values: impl Hash) -> u64 {
    static SEEDED: LazyLock<RandomState> = LazyLock::new(RandomState::default);
    SEEDED.hash_one(values)
}

/// The number of a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Wording(u32);

impl Wording {
    /// The number itself. Texts are numbered from 0, without gaps.
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}

/// All texts of findings.
#[derive(Debug, Default)]
pub struct Wordings {
    all: Vec<Stored>,
    numbers: HashMap<Rc<str>, Wording>,
    by_fingerprint: HashMap<u64, Wording>,
    /// A text that may be new.
    buffer: String,
}

#[derive(Debug)]
struct Stored {
    text: Rc<str>,
    /// The length of the cause, which is the start of the text.
    cause: usize,
}

impl Wordings {
    /// The number of a text, which consists of the cause and of what to do. Either can be empty.
    #[inline]
    pub fn number<C: Phrase, R: Phrase>(&mut self, cause: &C, remedy: &R) -> Wording {
        self.recognize(fingerprint((type_name::<(C, R)>().as_ptr(), cause, remedy)), cause, remedy)
    }

    fn recognize(&mut self, fingerprint: u64, cause: &dyn Display, remedy: &dyn Display) -> Wording {
        if let Some(&known) = self.by_fingerprint.get(&fingerprint) {
            debug_assert_eq!(known, self.write(cause, remedy), "the hash of `{cause}` leaves out a value");
            return known;
        }
        let number = self.write(cause, remedy);
        if self.by_fingerprint.len() < MAX_WORDINGS {
            self.by_fingerprint.insert(fingerprint, number);
        }
        number
    }

    /// Different rules may write the same text. It has one number then.
    #[cold]
    fn write(&mut self, cause: &dyn Display, remedy: &dyn Display) -> Wording {
        let text = &mut self.buffer;
        text.clear();
        let _ = write!(text, "{cause}");
        let end = text.len();
        text.push_str(if text.ends_with('?') { " " } else { ". " });
        let start = text.len();
        let _ = write!(text, "{remedy}");
        if text.len() == start {
            text.truncate(end);
        }
        if let Some(known) = self.numbers.get(text.as_str()) {
            return *known;
        }
        let number = Wording(self.all.len() as u32);
        if self.all.len() < MAX_WORDINGS {
            let text: Rc<str> = Rc::from(text.as_str());
            self.all.push(Stored { text: Rc::clone(&text), cause: end });
            self.numbers.insert(text, number);
        }
        number
    }

    /// The whole text; `None` if there were too many.
    pub fn text(&self, number: Wording) -> Option<&str> {
        self.all.get(number.0 as usize).map(|stored| &*stored.text)
    }

    /// Only the cause.
    pub fn cause(&self, number: Wording) -> Option<&str> {
        self.all.get(number.0 as usize).and_then(|stored| stored.text.get(..stored.cause))
    }
}

/// A text from the capture.
#[derive(Clone, Copy)]
pub struct Named<'a>(pub Text, pub &'a State);

impl Display for Named<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bytes = self.1.bytes(self.0);
        match std::str::from_utf8(&bytes) {
            Ok(text) if text::is_harmless(text) => f.write_str(text),
            _ => {
                let mut out = String::new();
                text::write_text(&bytes, &mut out);
                f.write_str(&out)
            }
        }
    }
}

/// `topic orders` or `partition orders-0`.
#[derive(Clone, Copy)]
pub struct NamedTarget<'a>(pub Target, pub &'a State);

impl Display for NamedTarget<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let topic = Named(self.0.topic, self.1);
        match self.0.partition {
            Some(partition) => write!(f, "partition {topic}-{partition}"),
            None => write!(f, "topic {topic}"),
        }
    }
}

/// The address of a machine.
#[derive(Clone, Copy)]
pub struct Located<'a>(pub Machine, pub &'a State);

impl Display for Located<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Located(Machine { host, port }, state) = *self;
        if !self.0.is_known() {
            return f.write_str("an unknown address");
        }
        let (host, is_ipv6) = (Named(host, state), port > 0 && state.bytes(host).contains(&b':'));
        match port {
            0 => write!(f, "{host}"),
            _ if is_ipv6 => write!(f, "[{host}]:{port}"),
            _ => write!(f, "{host}:{port}"),
        }
    }
}

/// Implements `Hash` for a value that is shown with the help of the state, which never changes a stored text.
macro_rules! hash_of_value {
    ($($shown:ident),*) => {$(
        impl Hash for $shown<'_> {
            fn hash<H: Hasher>(&self, hasher: &mut H) {
                self.0.hash(hasher);
            }
        }
    )*};
}
hash_of_value!(Named, NamedTarget, Located);

/// An id, as Kafka writes it.
#[derive(Clone, Copy, Hash)]
pub struct KafkaUuid(pub [u8; 16]);

impl Display for KafkaUuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&text::kafka_uuid(self.0))
    }
}

/// Ids of nodes: `3001, 3002`. Only the first ones of a long list are shown.
#[derive(Clone, Debug, Default, Hash)]
pub struct List {
    first: SmallVec<[i32; MOST_LISTED]>,
    goes_on: bool,
}

const MOST_LISTED: usize = 5;

impl List {
    /// A list of these ids.
    pub fn of(mut ids: impl Iterator<Item = i32>) -> List {
        let first = ids.by_ref().take(MOST_LISTED).collect();
        List { first, goes_on: ids.next().is_some() }
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.first.is_empty()
    }
}

impl Display for List {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, id) in self.first.iter().enumerate() {
            write!(f, "{}{id}", if i > 0 { ", " } else { "" })?;
        }
        f.write_str(if self.goes_on { " ..." } else { "" })
    }
}

/// An error by its name in Kafka and its code: `NOT_CONTROLLER (41)`.
#[derive(Clone, Copy, Hash)]
pub struct KafkaError(pub i64);

impl Display for KafkaError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", Names::ErrorCodes.of(self.0).unwrap_or("an unknown error"), self.0)
    }
}

/// A level of metadata.version, with its release if that is known: `21 (3.9-IV0)`.
#[derive(Clone, Copy, Hash)]
pub struct Level(pub i64);

impl Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match values::metadata_version(self.0) {
            Some(release) => write!(f, "{} ({release})", self.0),
            None => write!(f, "{}", self.0),
        }
    }
}

/// A session timeout in nanoseconds; 0 if only Kafka's default is known.
#[derive(Clone, Copy, Hash)]
pub struct Timeout(pub i64);

impl Display for Timeout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            0 => write!(f, "default {} s", DEFAULT_SESSION_TIMEOUT_NS / 1_000_000_000),
            ns => write!(f, "{:.1} s", ns as f64 / 1e9),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_text_is_stored_once() {
        let mut all = Wordings::default();
        let (id, port) = (1, 9093);
        let one = all.number(&words!("Broker {id} is alone", id), &"Start another");
        let other = all.number(&words!("Port {port} is closed: why?", port), &"Look there");
        assert_eq!(all.number(&"Broker 1 is alone", &"Start another"), one);
        let bare = all.number(&"Broker 1 is alone", &"");
        assert_eq!(
            [one, other, bare].map(|number| (all.text(number), all.cause(number))),
            [
                (Some("Broker 1 is alone. Start another"), Some("Broker 1 is alone")),
                (Some("Port 9093 is closed: why? Look there"), Some("Port 9093 is closed: why?")),
                (Some("Broker 1 is alone"), Some("Broker 1 is alone")),
            ]
        );
    }

    #[test]
    fn other_values_give_another_text() {
        let mut all = Wordings::default();
        let mut text = |(id, port): (i32, i32)| {
            let number = all.number(&words!("Broker {id}", id), &words!("Open {port}", port));
            all.text(number).expect("it is stored").to_owned()
        };
        let expected = ["Broker 1. Open 2", "Broker 2. Open 1", "Broker 1. Open 1", "Broker 1. Open 2"];
        assert_eq!([(1, 2), (2, 1), (1, 1), (1, 2)].map(&mut text), expected);
        assert_eq!(all.by_fingerprint.len(), 3);
    }

    #[test]
    fn the_number_of_texts_is_limited() {
        let mut all = Wordings::default();
        let last = (0..MAX_WORDINGS + 5).map(|i| all.number(&i, &"")).last().expect("there are some");
        assert_eq!((all.all.len(), all.text(last)), (MAX_WORDINGS, None));
        assert_eq!(all.text(all.numbers["7"]), Some("7"));
    }

    #[test]
    fn values_are_shown_as_people_know_them() {
        let state = State::default();
        let broker = Machine { host: state.text(b"broker-1"), port: 9092 };
        let name = Named(state.text(b"a\nb"), &state);
        let shown = format!("{name} {} {} {}", Located(broker, &state), KafkaError(101), Level(21));
        assert_eq!(shown, "a\u{240a}b broker-1:9092 DUPLICATE_BROKER_REGISTRATION (101) 21 (3.9-IV0)");
        assert_eq!([0, 2_500_000_000].map(|ns| Timeout(ns).to_string()), ["default 9 s", "2.5 s"]);
        assert_eq!([2, 6].map(|count| List::of(1..=count).to_string()), ["1, 2", "1, 2, 3, 4, 5 ..."]);
        assert_eq!([KafkaError(9999).to_string(), Level(999).to_string()], ["an unknown error (9999)", "999"]);
    }
}
