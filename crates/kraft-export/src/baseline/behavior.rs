//! The things that a baseline says about a program, and their lines.

use std::collections::BTreeMap;

use foldhash::{HashMap, HashSet};
use kraft_protocol::decode::Codec;
use kraft_protocol::schema::values::{self, SECURITY_PROTOCOLS, enum_name};
use kraft_protocol::schema::{self};
use kraft_protocol::util::{Name, NameKind};
use kraft_state::State;
use kraft_state::facts::group::GroupProtocol;

use super::settings::{ClientSetting, SettingValue};
use super::shapes::{ShapeCounts, TopicShape};
use super::stable_name::without_variable_parts;
use super::start_offsets::{ConsumerStart, StartPosition};

/// Something that a program does, or says about itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Behavior {
    Api {
        key: i16,
        /// `None` if versions are not listed.
        version: Option<i16>,
    },
    Authentication {
        uses_tls: bool,
        mechanism: Option<Name>,
    },
    /// The client has a connection whose start was not captured.
    UnknownAuthentication,
    Setting(ClientSetting),
    Idempotence(bool),
    /// `None` for an uncompressed batch.
    Codec(Option<Codec>),
    Produces(Name),
    Header {
        topic: Name,
        key: Name,
    },
    /// The client consumes a topic. Each fetch also adds `None`, which only gets a line if no topic was captured.
    Consumes(Option<Name>),
    Starts(ConsumerStart),
    /// The client uses a group, as a member or only for its offsets.
    Group(Name),
    GroupProtocol(GroupProtocol),
    Member(Name),
    /// The client leaves a group, or removes others from it.
    Leaves(Name),
    Listener {
        name: Name,
        protocol: i64,
    },
    Feature {
        name: Name,
        min: i16,
        max: i16,
    },
    Rack(Option<Name>),
    /// The number of log directories, if there are several.
    Directories(usize),
}

impl Behavior {
    /// The topic that the program produces to or consumes.
    pub(super) const fn topic(self) -> Option<Name> {
        match self {
            Behavior::Produces(topic) => Some(topic),
            Behavior::Consumes(topic) => topic,
            _ => None,
        }
    }
}

/// All behaviors of the programs that have the same stable name.
#[derive(Debug, Default)]
pub(super) struct ProgramBehaviors {
    behaviors: HashSet<Behavior>,
    /// The produced records, by the stable name of their topic.
    topics: BTreeMap<String, TopicShape>,
    highest_versions: HashMap<i16, Option<i16>>,
    /// The numbers of each setting that varies between requests, by its line.
    ranges: HashMap<&'static str, SettingRange>,
    compresses: bool,
    has_topics: bool,
    has_authentication: bool,
}

/// The numbers that a program has sent for one setting.
#[derive(Debug)]
struct SettingRange {
    lowest: i64,
    highest: i64,
    /// Whether any value is not a round number, such as 4999. That is more likely the time left until a deadline than a
    /// configured timeout.
    has_odd_value: bool,
}

impl ProgramBehaviors {
    /// Adds a behavior, and the produced records that show it.
    pub(super) fn add(&mut self, behavior: Behavior, counts: ShapeCounts, state: &State) {
        match behavior {
            Behavior::Api { key, version } => {
                let highest = self.highest_versions.entry(key).or_default();
                *highest = version.max(*highest);
            }
            Behavior::Setting(setting) => self.add_to_range(&setting),
            Behavior::Produces(topic) => self.shape_of(topic, state).counts.add(counts),
            Behavior::Header { topic, key } => {
                let headers = &mut self.shape_of(topic, state).headers;
                headers.entry(stable_name(key, state)).or_default().add(counts);
            }
            Behavior::Codec(Some(_)) => self.compresses = true,
            Behavior::Consumes(Some(_)) => self.has_topics = true,
            Behavior::Authentication { .. } => self.has_authentication = true,
            _ => {}
        }
        self.behaviors.insert(behavior);
    }

    fn shape_of(&mut self, topic: Name, state: &State) -> &mut TopicShape {
        self.topics.entry(stable_topic(topic, state)).or_default()
    }

    fn add_to_range(&mut self, setting: &ClientSetting) {
        let (SettingValue::Growing(number) | SettingValue::MaybeRemaining(number)) = setting.values[0] else {
            return;
        };
        let range = self.ranges.entry(setting.line).or_insert(SettingRange {
            lowest: number,
            highest: number,
            has_odd_value: false,
        });
        range.lowest = range.lowest.min(number);
        range.highest = range.highest.max(number);
        // People choose 1, 5 or 25 ms, but round numbers above that.
        range.has_odd_value |= number > 25 && number % 10 != 0;
    }

    /// The lines without the name of the program, in no order, and not distinct.
    pub(super) fn lines(&self, state: &State) -> Vec<String> {
        let stable = self.behaviors.iter().filter(|behavior| self.is_stable(behavior));
        let mut lines = Vec::from_iter(stable.filter_map(|behavior| self.describe(behavior, state)));
        for (topic, shape) in &self.topics {
            for phrase in shape.describe() {
                lines.push(format!("produces {topic} with {phrase}"));
            }
        }
        lines
    }

    /// Whether a behavior does not depend on timing. A client falls back to an older version until it has learned a topic id
    /// or a feature, and it may leave a small batch uncompressed. Authentication and topics are only `(not captured)` if no
    /// connection of the client shows them, and an empty partition only counts if no other one shows a later start.
    fn is_stable(&self, behavior: &Behavior) -> bool {
        match *behavior {
            Behavior::Api { key, version } => self.highest_versions[&key] == version,
            Behavior::Codec(None) => !self.compresses,
            Behavior::Consumes(None) => !self.has_topics,
            Behavior::UnknownAuthentication => !self.has_authentication,
            Behavior::Starts(start) if start.position == StartPosition::EmptyPartition => {
                let has = |position| {
                    self.behaviors
                        .contains(&Behavior::Starts(ConsumerStart { position, ..start }))
                };
                !has(StartPosition::Latest) && !has(StartPosition::Timestamp)
            }
            _ => true,
        }
    }

    fn describe_setting(&self, setting: &ClientSetting, state: &State) -> String {
        let mut parts = setting.line.split("{}");
        let mut line = parts.next().unwrap_or_default().to_owned();
        for (value, part) in setting.values.into_iter().zip(parts) {
            line += &match (value, self.ranges.get(setting.line)) {
                (SettingValue::Growing(_), Some(range)) => range.lowest.to_string(),
                (SettingValue::MaybeRemaining(_), Some(range)) if range.has_odd_value => {
                    let step = if range.highest > 1000 { 1000 } else { 100 };
                    format!("up to {}", range.highest.unsigned_abs().next_multiple_of(step))
                }
                (
                    SettingValue::Number(number) | SettingValue::Growing(number) | SettingValue::MaybeRemaining(number),
                    _,
                ) => number.to_string(),
                (SettingValue::Unset, _) => "(not set)".to_owned(),
                (SettingValue::Word(word), _) => word.to_ascii_lowercase(),
                (SettingValue::Text(text), _) => stable_name(text, state),
            };
            line += part;
        }
        line
    }

    /// Returns `None` for a behavior that only changes other lines.
    fn describe(&self, behavior: &Behavior, state: &State) -> Option<String> {
        let name = |name| stable_name(name, state);
        let topic = |topic| stable_topic(topic, state);
        Some(match *behavior {
            Behavior::Header { .. } | Behavior::Leaves(_) => return None,
            Behavior::Api { key, version } => describe_api(key, version),
            Behavior::UnknownAuthentication => "authentication (not captured)".to_owned(),
            Behavior::Authentication { uses_tls, mechanism } => match (uses_tls, mechanism) {
                (false, None) => "authentication none".to_owned(),
                (true, None) => "authentication TLS".to_owned(),
                (false, Some(mechanism)) => format!("authentication SASL/{}", name(mechanism)),
                (true, Some(mechanism)) => format!("authentication TLS, SASL/{}", name(mechanism)),
            },
            Behavior::Setting(setting) => self.describe_setting(&setting, state),
            Behavior::Idempotence(true) => "idempotence on".to_owned(),
            Behavior::Idempotence(false) => "idempotence off".to_owned(),
            Behavior::Codec(codec) => format!("codec {}", codec.map_or("none", Codec::name)),
            Behavior::Produces(produced) => format!("produces {}", topic(produced)),
            Behavior::Consumes(Some(consumed)) => format!("consumes {}", topic(consumed)),
            Behavior::Consumes(None) => "consumes (not captured)".to_owned(),
            Behavior::Starts(start) => describe_start(start, state),
            Behavior::GroupProtocol(protocol) => format!("group.protocol {}", protocol.name()),
            Behavior::Member(group) if self.behaviors.contains(&Behavior::Leaves(group)) => {
                format!("leaves group {}", name(group))
            }
            Behavior::Member(group) => format!("does not leave group {}", name(group)),
            Behavior::Group(group) => format!("group {}", name(group)),
            Behavior::Listener {
                name: listener,
                protocol,
            } => {
                let known = enum_name(SECURITY_PROTOCOLS, protocol);
                let protocol = known.map_or_else(|| protocol.to_string(), str::to_owned);
                format!("listener {} with protocol {protocol}", name(listener))
            }
            Behavior::Feature {
                name: feature,
                min,
                max,
            } => describe_feature(&name(feature), min, max),
            Behavior::Rack(Some(rack)) => format!("rack {}", name(rack)),
            Behavior::Rack(None) => "rack (none)".to_owned(),
            Behavior::Directories(count) => format!("{count} log directories"),
        })
    }
}

fn describe_api(key: i16, version: Option<i16>) -> String {
    let name = schema::api(key).map_or_else(|| key.to_string(), |api| api.name.to_owned());
    match version {
        Some(version) => format!("API {name} v{version}"),
        None => format!("API {name}"),
    }
}

fn describe_start(start: ConsumerStart, state: &State) -> String {
    let position = match start.position {
        // Whether a partition is still empty may depend on timing.
        StartPosition::Earliest | StartPosition::EmptyPartition => "the earliest offset",
        StartPosition::Latest => "the latest offset",
        StartPosition::Timestamp => "the offset of a timestamp",
    };
    match start.group {
        Some(group) => format!("group {} starts at {position}", stable_name(group, state)),
        None => format!("starts at {position}"),
    }
}

/// Returns `feature kraft.version 0-1`, or `feature metadata.version 1-21 (3.0-IV1 to 3.9-IV0)`.
fn describe_feature(name: &str, min: i16, max: i16) -> String {
    let releases = [min, max].map(|level| values::metadata_version(level.into()));
    match (name, releases) {
        ("metadata.version", [Some(oldest), Some(newest)]) => {
            format!("feature {name} {min}-{max} ({oldest} to {newest})")
        }
        _ => format!("feature {name} {min}-{max}"),
    }
}

/// The name of a topic; `None` if the capture has only its id.
pub(super) fn name_of_topic(topic: Name, state: &State) -> Option<Name> {
    Some(state.names.resolve_placeholder(topic)).filter(|name| name.kind() != NameKind::Id)
}

fn stable_topic(topic: Name, state: &State) -> String {
    name_of_topic(topic, state).map_or_else(|| "<topic id>".to_owned(), |name| stable_name(name, state))
}

/// The stable form of a client id.
pub(super) fn client_name(id: Option<Name>, state: &State) -> String {
    id.map_or_else(|| "(no id)".to_owned(), |id| stable_name(id, state))
}

fn stable_name(name: Name, state: &State) -> String {
    let mut text = String::new();
    state.names.write(name, &mut text);
    without_variable_parts(&text)
}
