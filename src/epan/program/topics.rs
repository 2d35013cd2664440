//! The subdissectors for the keys and values of records. They are selected by the name of the topic, in tables that Decode As
//! and Lua can fill. Other values go to the JSON dissector if they are JSON.

use std::ffi::CStr;

use crate::epan::wrappers::{
    Dissector, Global, HeaderField, NameTable, PacketInfo, Protocol, Registered, TextSlot, Turn,
};

/// Common formats of records, which Decode As offers for topics. Lua can add others.
const FORMATS: [&CStr; 8] = [
    c"json",
    c"xml",
    c"protobuf",
    c"cbor",
    c"msgpack",
    c"bson",
    c"data-text-lines",
    c"data",
];

/// The tables for values and for keys.
static TABLES: Registered<[NameTable; 2]> = Registered::new();
/// Wireshark's JSON dissector and its protocol, if it has one.
static JSON: Registered<Option<(Dissector, Protocol, HeaderField)>> = Registered::new();
static HAS_SUBDISSECTORS: Global<bool> = Global::new();
/// The first topic of a packet, which Decode As suggests.
static FIRST_TOPIC: TextSlot = TextSlot::new();

pub(crate) fn register() {
    fn first_topic(packet: PacketInfo<'_>) -> Option<&CStr> {
        FIRST_TOPIC.get(packet)
    }
    fn prompt(packet: PacketInfo) -> String {
        let topic = first_topic(packet).unwrap_or(c"(none in this packet)");
        format!("Kafka topic {} as", topic.to_string_lossy())
    }

    let values = NameTable::register(c"kraft.topic", c"Kafka topic (values)");
    let keys = NameTable::register(c"kraft.topic.key", c"Kafka topic (keys)");
    TABLES.set([values, keys]);
    // For a new row, the dialog selects the table that was offered first in 4.0, and the last one in 4.4.
    for table in if cfg!(since_4_4) {
        [keys, values]
    } else {
        [values, keys]
    } {
        table.offer_in_decode_as(first_topic, prompt);
    }
}

/// Call this when all dissectors are registered.
pub(crate) fn offer_formats() {
    let json = Dissector::find(c"json").and_then(|json| Some((json, json.protocol()?)));
    JSON.set(json.map(|(json, protocol)| (json, protocol, HeaderField::of_protocol(protocol))));
    for format in FORMATS.into_iter().filter_map(Dissector::find) {
        for table in TABLES.get() {
            table.offer(format);
        }
    }
}

/// The tables are usually empty, and a lookup for each packet would be slow. Wireshark reloads the file when they change.
pub(crate) fn on_file_opened(turn: &Turn) {
    *HAS_SUBDISSECTORS.get(turn) = !TABLES.get().iter().all(|table| table.is_empty());
}

#[inline]
pub(crate) fn has_subdissectors(turn: &Turn) -> bool {
    *HAS_SUBDISSECTORS.get(turn)
}

/// The JSON dissector, if it is enabled and somebody reads its items. Also returns whether one of its fields is referenced.
#[inline]
pub(crate) fn json_if_needed(is_visible: bool) -> (Option<Dissector>, bool) {
    let Some((json, protocol, field)) = *JSON.get() else {
        return (None, false);
    };
    let is_referenced = field.is_referenced();
    (
        ((is_visible || is_referenced) && protocol.is_enabled()).then_some(json),
        is_referenced,
    )
}

/// The dissector that Decode As or a script has selected for the keys or the values of a topic, if any.
pub(crate) fn subdissector(packet: PacketInfo, topic: &str, is_key: bool) -> Option<Dissector> {
    if FIRST_TOPIC.get(packet).is_none() {
        FIRST_TOPIC.set(packet, topic);
    }
    TABLES.get()[usize::from(is_key)].get(topic)
}
