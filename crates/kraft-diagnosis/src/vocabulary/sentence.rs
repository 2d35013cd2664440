//! The texts of findings and events: a template, and its values by name. Nothing is written until somebody reads it.
//!
//! People read these texts in a list that is cut off after some 80 characters. So a text begins with the cause and the
//! machines that matter; then comes what to do. Findings are deduplicated by the hash of their text, which leaves out
//! values that vary between occurrences of the same cause, such as measurements.

use std::fmt::Write;
use std::hash::{Hash, Hasher};
use std::mem::discriminant;
use std::sync::Arc;

use kraft_protocol::bytes::Fault;
use kraft_protocol::schema;
use kraft_protocol::schema::values::{self, ValueNames};
use kraft_protocol::util::text::kafka_uuid;
use kraft_protocol::util::{Endpoint, Name, NameKind, NameTable, TextSink, TimeDelta, Timestamp};
use kraft_state::State;
use kraft_state::facts::{ClientKey, TopicPartition};
use smallvec::SmallVec;

use super::hash::hash_of;
use super::settings::{self, Audience};

/// Makes a [`Sentence`]: `say!("Broker {id} is at {host}", id = node_id(id), host)`. The compiler checks that all values are listed.
#[macro_export]
macro_rules! say {
    ($text:literal $(, $name:ident $(= $value:expr)?)* $(,)?) => {{
        // `concat!` keeps the text from using variables that are not listed.
        let _ = format_args!(concat!($text) $(, $name = "")*);
        $crate::Sentence::new(
            &$crate::Template { text: $text, names: &[$(stringify!($name)),*] },
            smallvec::SmallVec::from([$($crate::Argument::from($crate::say!(@value $name $($value)?))),*]),
        )
    }};
    (@value $name:ident) => { $name };
    (@value $name:ident $value:expr) => { $value };
}

/// How sure a finding is of its cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Certainty {
    /// The bytes prove it.
    Proven,
    /// The cause fits, but something else may look the same.
    Likely,
    /// The cause is unknown. The finding says what can be seen.
    Symptom,
}

/// Marks the uncertain part of a sentence: `say!("Its transaction {LIKELY}took too long", LIKELY)`.
pub(crate) const LIKELY: Argument = Argument::Hedge;

/// A value in a sentence.
#[derive(Clone, Debug)]
pub enum Argument {
    /// Words of the plugin or of Kafka's protocol.
    Term(&'static str),
    /// The word `likely` with a space after it, unless a label says that already.
    Hedge,
    /// The id of a broker or a node.
    Node(i32),
    /// Several of them: `3001, 3002`.
    Nodes(Arc<[i32]>),
    /// Another number.
    Number(i64),
    /// A number that was measured. Not hashed.
    Measure(i64),
    /// A name from the wire.
    Name(Name),
    /// The client that has the problem, by its id or else by its host. Not hashed.
    Party(Name),
    /// The SASL user after the name of a client: ` (user alice)`, or nothing if it is unknown. Not hashed, so it does
    /// not matter whether the authentication was captured.
    User(Option<Name>),
    /// The topic or partition that the problem is about: `orders-0`. Not hashed.
    Target(TopicPartition),
    /// An address.
    Machine(Endpoint),
    /// An id, as Kafka writes it.
    Uuid([u8; 16]),
    /// A process, by the start of its incarnation id. That is enough to tell it from others.
    Process([u8; 16]),
    /// An error by its name in Kafka and its code: `NOT_CONTROLLER (41)`.
    Error(i64),
    /// An error that clients retry: `NOT_CONTROLLER (retriable)`.
    RetriableError(i64),
    /// A level of metadata.version, with its release if that is known: `21 (3.9-IV0)`.
    Level(i64),
    /// A configured time: `500 ms`, `2.5 s`.
    Seconds(TimeDelta),
    /// A time that was measured, with two or three digits: `62 ms`, `12.4 s`. Not hashed.
    Time(TimeDelta),
    /// A number of bytes that was measured: `77 kB`.
    Size(i64),
    /// A time of day in UTC that was measured: `12:04:10`.
    Clock(Timestamp),
    /// A day in UTC: `2026-01-01`.
    Day(Timestamp),
    /// A fault in the bytes of a message. Only its kind is hashed, and not its numbers.
    Fault(Fault),
    /// A part of the sentence that has values of its own.
    Part(Arc<Sentence>),
    /// A placeholder in the words of a symptom, which is filled in when its episode is judged.
    Extent(Extent),
    /// The place for the number of occurrences in words that are also those of a single packet. It is empty until an entry
    /// gives it [its count](Sentence::with_count).
    Uncounted,
}

/// A number of an episode that is only known when a report is made. It is not filled in inside an `Argument::Part`.
#[derive(Clone, Copy, Debug)]
pub enum Extent {
    /// `once`, or `9 times in 7 s`. An entry with another count [replaces it](Sentence::with_count).
    HowOften,
    /// `for 25 s`, or `3 times in 61 s, for up to 6 s`.
    HowLong,
    /// `from 12:04:10 to 12:05:12 UTC`, or for several episodes or days, the same as [`Extent::HowLong`].
    FromTo,
    /// `, each time after a Fetch request`, if the repeats of a loop have something in common.
    InCommon,
    /// The length of the episode in seconds.
    Seconds,
    /// The seconds from the first evidence to the last.
    Span,
    /// `for` or `the last time for`, before a duration that belongs to the last attempt.
    LastFor,
}

/// The id of a broker or a node. It links the entry to others about that node, so an `i32` never becomes one by itself.
pub const fn node_id(id: i32) -> Argument {
    Argument::Node(id)
}

/// A number that was measured. Entries that differ only in such numbers are joined.
pub(crate) fn measured(number: impl TryInto<i64>) -> Argument {
    Argument::Measure(number.try_into().unwrap_or(i64::MAX))
}

/// A duration that was measured, in whole seconds.
pub fn seconds(duration: TimeDelta) -> Argument {
    Argument::Measure(duration.as_secs_f64().round() as i64)
}

/// The number of ids that a list shows.
const MOST_LISTED: usize = 5;

impl Argument {
    /// The ids of nodes. Only the first ones of a long list are shown.
    pub fn nodes(ids: impl Iterator<Item = i32>) -> Argument {
        Argument::Nodes(ids.take(MOST_LISTED + 1).collect())
    }

    /// Writes it for people.
    pub fn write(&self, names: &NameTable, out: &mut impl TextSink) {
        let _ = match self {
            Argument::Name(name) | Argument::Party(name) => return names.write(*name, out),
            Argument::User(None) | Argument::Uncounted => return,
            Argument::User(Some(user)) => return say!(" (user {user})", user = *user).write(names, out),
            Argument::Machine(machine) => return names.write_endpoint(*machine, out),
            Argument::Uuid(id) => return out.write_name(NameKind::Id, |text| text.push_str(&kafka_uuid(*id))),
            Argument::Process(id) => return out.write_name(NameKind::Id, |text| text.push_str(&kafka_uuid(*id)[..6])),
            Argument::Part(part) => return part.write(names, out),
            Argument::Term(term) => return settings::write(term, Audience::DEFAULT, out.text()),
            Argument::Target(TopicPartition { topic, partition }) => {
                names.write(*topic, out);
                partition.map_or(Ok(()), |partition| write!(out.text(), "-{partition}"))
            }
            Argument::Hedge => write!(out.text(), "likely "),
            Argument::Node(id) => write!(out.text(), "{id}"),
            Argument::Nodes(ids) => return write_ids(ids, out.text()),
            Argument::Number(number) | Argument::Measure(number) => write!(out.text(), "{number}"),
            Argument::Error(code) => write!(out.text(), "{} ({code})", error_name(*code)),
            Argument::RetriableError(code) => write!(out.text(), "{} (retriable)", error_name(*code)),
            Argument::Level(level) => match values::metadata_version(*level) {
                Some(release) => write!(out.text(), "{level} ({release})"),
                None => write!(out.text(), "{level}"),
            },
            Argument::Seconds(span) if span.as_secs_f64().abs() < 1.0 => {
                write!(out.text(), "{} ms", span.rounded_millis())
            }
            Argument::Seconds(span) => write!(out.text(), "{} s", (span.as_secs_f64() * 1e3).round() / 1e3),
            Argument::Time(span) => match span.as_secs_f64() {
                ..0.00995 => write!(out.text(), "{:.1} ms", span.as_secs_f64() * 1e3),
                ..0.9995 => write!(out.text(), "{} ms", span.rounded_millis()),
                seconds => write!(out.text(), "{seconds:.1} s"),
            },
            Argument::Size(bytes) => match *bytes {
                ..1000 => write!(out.text(), "{bytes} bytes"),
                1000..999_500 => write!(out.text(), "{:.0} kB", *bytes as f64 / 1e3),
                _ => write!(out.text(), "{:.1} MB", *bytes as f64 / 1e6),
            },
            Argument::Extent(_) => write!(out.text(), "unknown"),
            Argument::Fault(fault) => write!(out.text(), "{fault}"),
            Argument::Clock(time) => {
                let (hour, minute, second) = time.date_time().to_hms();
                write!(out.text(), "{hour:02}:{minute:02}:{second:02}")
            }
            Argument::Day(time) => write!(out.text(), "{}", time.date_time().date()),
        };
    }
}

/// Writes `1, 2, 3`, with an ellipsis in place of the ids beyond [`MOST_LISTED`].
fn write_ids(ids: &[i32], out: &mut String) {
    for (index, id) in ids.iter().enumerate() {
        let _ = match index {
            0 => write!(out, "{id}"),
            MOST_LISTED => write!(out, " ..."),
            _ => write!(out, ", {id}"),
        };
    }
}

/// The name of an API: `Produce`.
pub(crate) fn api_name(key: i16) -> &'static str {
    schema::api(key).map_or("unknown API", |api| api.name)
}

/// The name of an error code in Kafka: `NOT_CONTROLLER`.
pub fn error_name(code: i64) -> &'static str {
    ValueNames::ErrorCodes.name_of(code).unwrap_or("an unknown error")
}

impl Hash for Argument {
    /// Hashes only the values that distinguish one cause from another.
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        match self {
            Argument::Party(_)
            | Argument::User(_)
            | Argument::Target(_)
            | Argument::Measure(_)
            | Argument::Time(_)
            | Argument::Size(_)
            | Argument::Clock(_)
            | Argument::Hedge
            | Argument::Uncounted
            | Argument::Extent(_) => {}
            Argument::Part(part) if part.role != PartRole::Wording => {}
            Argument::Term(term) => term.hash(hasher),
            Argument::Node(id) => id.hash(hasher),
            Argument::Nodes(ids) => ids.hash(hasher),
            Argument::Number(number)
            | Argument::Error(number)
            | Argument::RetriableError(number)
            | Argument::Level(number) => number.hash(hasher),
            Argument::Name(name) => name.hash(hasher),
            Argument::Machine(machine) => machine.hash(hasher),
            Argument::Uuid(id) | Argument::Process(id) => id.hash(hasher),
            Argument::Seconds(span) => span.hash(hasher),
            Argument::Day(time) => time.hash(hasher),
            Argument::Fault(Fault::InvalidBatch(defect)) => discriminant(defect).hash(hasher),
            Argument::Fault(fault) => discriminant(fault).hash(hasher),
            Argument::Part(part) => part.hash(hasher),
        }
    }
}

macro_rules! values_from {
    ($($from:ty => $make:expr),* $(,)?) => {$(
        impl From<$from> for Argument {
            fn from(value: $from) -> Argument {
                $make(value)
            }
        }
    )*};
}
values_from!(
    &'static str => Argument::Term,
    i64 => Argument::Number,
    i16 => |number: i16| Argument::Number(number.into()),
    u16 => |number: u16| Argument::Number(number.into()),
    u32 => |number: u32| Argument::Number(number.into()),
    u64 => |number: u64| Argument::Number(number.try_into().unwrap_or(i64::MAX)),
    usize => |number: usize| Argument::Number(number as i64),
    Extent => Argument::Extent,
    Fault => Argument::Fault,
    Name => Argument::Name,
    ClientKey => |client: ClientKey| Argument::Party(client.id.unwrap_or(client.host)),
    Endpoint => Argument::Machine,
    TopicPartition => Argument::Target,
    TimeDelta => Argument::Seconds,
    Sentence => |part| Argument::Part(Arc::new(part)),
    Option<Sentence> => |part: Option<Sentence>| part.map_or(Argument::Term(""), Argument::from),
);

/// A text with `{name}` at the place of each value.
#[derive(Debug)]
pub struct Template {
    /// The words, with their placeholders.
    pub text: &'static str,
    /// The names of its values.
    pub names: &'static [&'static str],
}

/// A cause, a remedy or an event. Two that have the same hash say the same, whichever client they are about.
#[derive(Debug)]
pub struct Sentence {
    template: &'static Template,
    pub(super) values: SmallVec<Argument, 3>,
    certainty: Certainty,
    /// The kind of program that the sentence is for, which decides how settings are named.
    audience: Audience,
    role: PartRole,
    /// Whether its hash differs from that of a sentence with the same words.
    is_apart: bool,
}

/// What a sentence is to the sentence that it is a part of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PartRole {
    /// It tells one cause from another.
    Wording,
    /// It only describes one of the occurrences.
    Example,
    /// It says how often something has happened.
    Count,
}

/// The `clone` of `SmallVec` rounds its capacity up, which adds megabytes to a report of thousands of problems.
impl Clone for Sentence {
    fn clone(&self) -> Sentence {
        let mut values = SmallVec::with_capacity(self.values.len());
        values.extend(self.values.iter().cloned());
        Sentence { values, ..*self }
    }
}

impl Sentence {
    /// A sentence with the values of its template. Use `say!`.
    #[inline]
    pub const fn new(template: &'static Template, values: SmallVec<Argument, 3>) -> Sentence {
        Sentence {
            template,
            values,
            certainty: Certainty::Proven,
            audience: Audience::DEFAULT,
            role: PartRole::Wording,
            is_apart: false,
        }
    }

    /// Says that this cause is only likely.
    pub const fn likely(mut self) -> Sentence {
        self.certainty = Certainty::Likely;
        self
    }

    /// Says that this is no cause, only what can be seen.
    pub(crate) const fn symptom(mut self) -> Sentence {
        self.certainty = Certainty::Symptom;
        self
    }

    /// Sets the kind of program that the sentence is for, which decides how settings are named.
    pub(crate) const fn for_audience(mut self, audience: Audience) -> Sentence {
        self.audience = audience;
        self
    }

    /// Says that this part only describes one of the occurrences. It is left out of the hash of the enclosing sentence.
    pub(crate) const fn example(mut self) -> Sentence {
        self.role = PartRole::Example;
        self
    }

    /// The same words with another [wording](Sentence::wording), so that they get an entry of their own.
    pub(crate) const fn set_apart(mut self) -> Sentence {
        self.is_apart = true;
        self
    }

    /// How sure it is: as sure as its weakest part.
    pub(crate) fn certainty(&self) -> Certainty {
        let parts = self.values.iter().filter_map(|value| {
            if let Argument::Part(part) = value {
                Some(part)
            } else {
                None
            }
        });
        parts.map(|part| part.certainty()).fold(self.certainty, Ord::max)
    }

    /// A hash of the words and values, without the client, the partition and the measured numbers. Sentences with the
    /// same wording can be printed as one. Problems of different components can have the same wording.
    pub fn wording(&self) -> u64 {
        hash_of(self)
    }

    /// The values with the names of their placeholders, including those of the parts. This is only for the key `values` of
    /// the JSON report: nothing may depend on such a name.
    pub fn named_values(&self) -> Vec<(&'static str, &Argument)> {
        let all = self
            .template
            .names
            .iter()
            .zip(&self.values)
            .flat_map(|(name, value)| match value {
                Argument::Part(part) => part.named_values(),
                Argument::User(None) | Argument::Hedge => Vec::new(),
                _ => vec![(*name, value)],
            });
        all.collect()
    }

    /// The value with this name.
    fn value(&self, name: &str) -> Option<&Argument> {
        self.values
            .get(self.template.names.iter().position(|known| *known == name)?)
    }

    /// Replaces the words that say how often something has happened, if the sentence has any.
    pub fn with_count(mut self, count: Argument) -> Sentence {
        let is_count = |value: &&mut Argument| match value {
            Argument::Part(part) => part.role == PartRole::Count,
            other => matches!(other, Argument::Uncounted),
        };
        if let Some(value) = self.values.iter_mut().find(is_count) {
            *value = count;
        }
        self
    }

    /// Replaces each [`Extent`] with its value.
    pub(crate) fn with_extents(mut self, value_of: impl Fn(Extent) -> Argument) -> Sentence {
        for value in &mut self.values {
            if let Argument::Extent(extent) = *value {
                *value = value_of(extent);
                if let Argument::Part(part) = value {
                    // The symptom is the same whether it has occurred once or often.
                    Arc::make_mut(part).role = match extent {
                        Extent::InCommon => PartRole::Wording,
                        Extent::HowOften => PartRole::Count,
                        _ => PartRole::Example,
                    };
                }
            }
        }
        self
    }

    /// The sentence with what the capture knows about each address: its host name as in Kafka's logs, and the node that has
    /// responded there, unless the sentence names it. The result is `broker 1 on kafka-1/10.0.0.1:9092`.
    pub fn with_server_names(&self, state: &State) -> Sentence {
        let mut named = self.clone();
        named.name_servers("", self, state);
        named
    }

    /// Names the servers in a part of the sentence `whole`, whose template has the words `lead` before that part.
    fn name_servers(&mut self, lead: &str, whole: &Sentence, state: &State) {
        for (name, value) in self.template.names.iter().zip(&mut self.values) {
            let before = match self.template.text.split_once(&format!("{{{name}}}")) {
                Some(("", _)) | None => lead,
                Some((before, _)) => before,
            };
            match value {
                Argument::Machine(address) => *value = describe_server(*address, before, whole, state).into(),
                Argument::Part(part) => Arc::make_mut(part).name_servers(before, whole, state),
                _ => {}
            }
        }
    }

    /// Replaces topic ids with the topic names that are known by now.
    pub(crate) fn name_topics(&mut self, names: &NameTable) {
        for value in &mut self.values {
            match value {
                Argument::Name(name) => *name = names.resolve_placeholder(*name),
                Argument::Target(target) => *target = target.named(names),
                Argument::Part(part) => Arc::make_mut(part).name_topics(names),
                _ => {}
            }
        }
    }

    /// Whether `is_it` holds for any value, including the values of nested parts.
    fn has_value(&self, is_it: &dyn Fn(&Argument) -> bool) -> bool {
        self.values.iter().any(|value| match value {
            Argument::Part(part) => part.has_value(is_it),
            _ => is_it(value),
        })
    }

    /// Writes it for people. A sentence that is only likely always says so: at its [`Argument::Hedge`], or else at its start.
    pub fn write(&self, names: &NameTable, out: &mut impl TextSink) {
        self.write_hedged(names, out);
        if self.may_misname_setting() {
            out.end_sentence();
            out.text().push_str(settings::JAVA_NAMES);
        }
    }

    fn write_hedged(&self, names: &NameTable, out: &mut impl TextSink) {
        if self.certainty() == Certainty::Likely && !self.has_value(&|value| matches!(value, Argument::Hedge)) {
            out.text().push_str("Likely: ");
        }
        self.write_words(self.audience, true, names, out);
    }

    /// Whether it names a setting for a client whose library is unknown.
    pub(crate) fn may_misname_setting(&self) -> bool {
        self.audience.has_unknown_library() && self.has_setting()
    }

    fn has_setting(&self) -> bool {
        let is_in_value = |value: &Argument| match value {
            Argument::Term(term) => settings::has_setting(term),
            Argument::Part(part) => part.has_setting(),
            _ => false,
        };
        settings::has_setting(self.template.text) || self.values.iter().any(is_in_value)
    }

    /// Writes it for a place whose label says how certain it is.
    pub fn write_unhedged(&self, names: &NameTable, out: &mut impl TextSink) {
        self.write_words(self.audience, false, names, out);
    }

    /// Writes it with the names that settings have for an `audience`.
    fn write_words(&self, audience: Audience, is_hedged: bool, names: &NameTable, out: &mut impl TextSink) {
        let mut rest = self.template.text;
        while let Some((before, (name, behind))) = rest
            .split_once('{')
            .and_then(|(before, rest)| Some((before, rest.split_once('}')?)))
        {
            settings::write(before, audience, out.text());
            match self.value(name) {
                Some(Argument::Term(term)) => settings::write(term, audience, out.text()),
                Some(Argument::Part(part)) => part.write_words(audience, is_hedged, names, out),
                Some(Argument::Hedge) if !is_hedged => {}
                Some(value) => value.write(names, out),
                None => {}
            }
            rest = behind;
        }
        settings::write(rest, audience, out.text());
    }

    /// Appends the sentence to a previous one in `out`. An empty sentence adds nothing, not even a separator.
    ///
    /// Such lines have little room, so they do not say whose names the settings have.
    pub fn write_next(&self, names: &NameTable, out: &mut impl TextSink) {
        let end = out.end_sentence();
        let start = out.text().len();
        self.write_hedged(names, out);
        if out.text().len() == start {
            out.text().truncate(end);
        }
    }
}

/// An address with its host name and its node, for a place in `sentence` that follows the words `before`.
fn describe_server(address: Endpoint, before: &str, sentence: &Sentence, state: &State) -> Sentence {
    let host = state.host_name_of(address).map(|name| say!("{name}/", name));
    let is_named = |id: i32| sentence.has_value(&|value| matches!(value, Argument::Node(named) if *named == id));
    let responder = state.responder_at(address).filter(|id| !is_named(*id));
    let role = match (before, state.endpoints.servers.get(address).is_controller) {
        _ if before.to_lowercase().ends_with("controller ") => "",
        ("", true) => "Controller ",
        ("", false) => "Broker ",
        (_, true) => "controller ",
        (_, false) => "broker ",
    };
    let node = responder.map(|id| say!("{role}{id} on ", role, id = node_id(id)));
    say!("{node}{host}{address}", node, host, address)
}

impl From<&'static str> for Sentence {
    fn from(text: &'static str) -> Sentence {
        static PLAIN: Template = Template {
            text: "{}",
            names: &[""],
        };
        Sentence::new(&PLAIN, smallvec::SmallVec::from([Argument::Term(text)]))
    }
}

impl Hash for Sentence {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (self.template.text, self.is_apart).hash(hasher);
        for value in &self.values {
            value.hash(hasher);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_only_a_value() {
        let names = NameTable::default();
        let mut text = String::new();
        let sentence = say!(
            "{host} refuses node {id}",
            host = names.intern(NameKind::Host, b"unlikely{id}\n"),
            id = node_id(7)
        );
        sentence.write(&names, &mut text);
        assert_eq!(
            (&*text, sentence.certainty()),
            ("unlikely{id}\u{240a} refuses node 7", Certainty::Proven)
        );
        assert_eq!(
            say!("{why}", why = say!("late").likely()).certainty(),
            Certainty::Likely
        );
    }

    #[test]
    fn a_likely_sentence_says_so_once_and_a_name_is_no_hedge() {
        let names = NameTable::default();
        let group = names.intern(NameKind::Group, b"likely");
        let cases = [
            (say!("Group {group} is late", group), "Likely: Group likely is late"),
            (
                say!("Group {group} is {LIKELY}late", group, LIKELY),
                "Group likely is likely late",
            ),
            (
                say!("Group {group} is {what}", group, what = say!("{LIKELY}late", LIKELY)),
                "Group likely is likely late",
            ),
        ];
        for (sentence, alone) in cases {
            let mut text = String::new();
            let sentence = sentence.likely();
            sentence.write(&names, &mut text);
            assert_eq!(text, alone);
            text.clear();
            sentence.write_unhedged(&names, &mut text);
            assert_eq!(text, "Group likely is late");
        }
    }

    #[test]
    fn a_cause_is_the_same_for_each_client_that_it_hits() {
        let names = NameTable::default();
        let hash = |client: &[u8], topic: &[u8]| {
            let client = Argument::Party(names.intern(NameKind::Client, client));
            let topic = names.intern(NameKind::Topic, topic);
            say!("{client} cannot produce to {topic}", client, topic).wording()
        };
        assert_eq!(hash(b"shop", b"orders"), hash(b"till", b"orders"));
        assert_ne!(hash(b"shop", b"orders"), hash(b"shop", b"prices"));
    }
}
