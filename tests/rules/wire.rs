//! Test cases for the rules about the bytes of a message.

use super::edit::{drop_last_bytes, replace_field, replace_length_prefix};
use super::messages::{heartbeat, listener, registration};
use super::pair::Pair;
use super::scenes::{REGISTRATION_VERSION, send_registration, start_registration};
use crate::support::scenario::{Address, CONTROLLER, HOST_1, Scenario};

/// The test cases of this file, grouped by subject.
pub const PAIRS: &[&[Pair]] = &[REJECTED, TOLERATED, UNDECODED];

/// Encodings that Kafka's decoder rejects.
const REJECTED: &[Pair] = &[
    Pair {
        rule: "truncated",
        triggers: |scenario| send_edited(scenario, |bytes| drop_last_bytes(bytes, 5)),
        does_not_trigger: |scenario| send_edited(scenario, |bytes| drop_last_bytes(bytes, 0)),
        field: "Undecoded",
        evidence_frame: None,
        text: "needs 8 bytes, but only 4 are left in the message",
    },
    Pair {
        rule: "count_too_large",
        triggers: |scenario| send_edited(scenario, |bytes| replace_length_prefix(bytes, "LogDirs", &[27])),
        does_not_trigger: |scenario| send_edited(scenario, |bytes| replace_length_prefix(bytes, "LogDirs", &[26])),
        field: "Undecoded",
        evidence_frame: None,
        text: "declares 26 elements, but only 25 bytes are left in the message",
    },
    Pair {
        rule: "varint_too_long",
        triggers: |scenario| {
            send_edited(scenario, |bytes| {
                replace_field(bytes, "Rack", &[0x80, 0x80, 0x80, 0x80, 0x80, 0x00])
            });
        },
        does_not_trigger: |scenario| {
            send_edited(scenario, |bytes| {
                replace_field(bytes, "Rack", &[0x80, 0x80, 0x80, 0x80, 0x00])
            });
        },
        field: "Undecoded",
        evidence_frame: None,
        text: "has a varint that continues after its fifth byte",
    },
    Pair {
        rule: "null_not_allowed",
        triggers: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "ClusterId", &[0])),
        does_not_trigger: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "Rack", &[0])),
        field: "ClusterId",
        evidence_frame: None,
        text: "is null, which Kafka does not allow here",
    },
    Pair {
        rule: "string_too_long",
        triggers: |scenario| send_host_of_length(scenario, 32_768),
        does_not_trigger: |scenario| send_host_of_length(scenario, 32_767),
        field: "Listeners[0].Host length",
        evidence_frame: None,
        text: "is 32768 bytes long, but Kafka allows at most 32767",
    },
    Pair {
        rule: "frame_length",
        triggers: |scenario| send_edited(scenario, |bytes| [&[0xff; 4], &bytes[4..]].concat()),
        does_not_trigger: |scenario| send_edited(scenario, |bytes| bytes),
        field: "Size",
        evidence_frame: None,
        text: "size -1 is not plausible: framing is lost here",
    },
];

/// Unusual encodings that Kafka's decoder accepts silently.
const TOLERATED: &[Pair] = &[
    Pair {
        rule: "negative_length",
        triggers: |scenario| {
            send_edited(scenario, |bytes| {
                replace_field(bytes, "RequestHeader.ClientId", &[0xff, 0xfe])
            });
        },
        does_not_trigger: |scenario| {
            send_edited(scenario, |bytes| {
                replace_field(bytes, "RequestHeader.ClientId", &[0xff, 0xff])
            });
        },
        field: "RequestHeader.ClientId",
        evidence_frame: None,
        text: "length -2 is read as null",
    },
    Pair {
        rule: "odd_bool",
        triggers: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "IsMigratingZkBroker", &[2])),
        does_not_trigger: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "IsMigratingZkBroker", &[1])),
        field: "IsMigratingZkBroker",
        evidence_frame: None,
        text: "byte 0x02 is read as true",
    },
    Pair {
        rule: "invalid_utf8",
        triggers: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "Rack", &[3, 0xc3, 0x28])),
        does_not_trigger: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "Rack", &[3, 0xc3, 0xa9])),
        field: "Rack text",
        evidence_frame: None,
        text: "is not valid UTF-8; Kafka replaces invalid bytes with U+FFFD",
    },
    Pair {
        rule: "padded_varint",
        triggers: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "Rack", &[0x80, 0x00])),
        does_not_trigger: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "Rack", &[0x00])),
        field: "Rack",
        evidence_frame: None,
        text: "varint is longer than necessary",
    },
    Pair {
        rule: "varint_overflow",
        triggers: |scenario| {
            send_edited(scenario, |bytes| {
                replace_field(bytes, "Rack", &[0x80, 0x80, 0x80, 0x80, 0x10])
            });
        },
        does_not_trigger: |scenario| {
            send_edited(scenario, |bytes| {
                replace_field(bytes, "Rack", &[0x80, 0x80, 0x80, 0x80, 0x00])
            });
        },
        field: "Rack",
        evidence_frame: None,
        text: "varint exceeds 32 bits; Kafka drops the excess",
    },
    Pair {
        rule: "tag_order",
        triggers: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "TaggedFields", &[2, 9, 0, 8, 0])),
        does_not_trigger: |scenario| {
            send_edited(scenario, |bytes| replace_field(bytes, "TaggedFields", &[2, 8, 0, 9, 0]));
        },
        field: "TaggedFields[1].Tag",
        evidence_frame: None,
        text: "tag 8 follows tag 9",
    },
    Pair {
        rule: "tag_order",
        triggers: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "TaggedFields", &[2, 9, 0, 9, 0])),
        does_not_trigger: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "TaggedFields", &[1, 9, 0])),
        field: "TaggedFields[1].Tag",
        evidence_frame: None,
        text: "tag 9 is repeated",
    },
    Pair {
        rule: "trailing_bytes",
        triggers: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "TaggedFields", &[0, 1, 2, 3])),
        does_not_trigger: |scenario| {
            send_edited(scenario, |bytes| replace_field(bytes, "TaggedFields", &[1, 1, 2, 3, 4]));
        },
        field: "Undecoded",
        evidence_frame: None,
        text: "3 bytes follow the end of the message",
    },
    Pair {
        rule: "tag_size",
        triggers: |scenario| send_heartbeat_with_tags(scenario, &[1, 0, 3, 1, 0xaa, 0xbb]),
        does_not_trigger: |scenario| send_heartbeat_with_tags(scenario, &[1, 0, 1, 1]),
        field: "OfflineLogDirs",
        evidence_frame: None,
        text: "has the size 1, but its tagged field declares 3; Kafka ignores that size",
    },
    Pair {
        rule: "tag_not_in_version",
        triggers: |scenario| send_old_heartbeat_with_tags(scenario, &[1, 0, 1, 1]),
        does_not_trigger: |scenario| send_old_heartbeat_with_tags(scenario, &[1, 9, 1, 1]),
        field: "TaggedFields[0].Tag",
        evidence_frame: None,
        text: "0 is not valid in this version; it was added in v1",
    },
];

/// Bytes that the plugin cannot decode.
const UNDECODED: &[Pair] = &[
    Pair {
        rule: "unknown_version",
        triggers: |scenario| {
            send_edited(scenario, |bytes| {
                replace_field(bytes, "RequestHeader.RequestApiVersion", &[0, 5])
            });
        },
        does_not_trigger: |scenario| {
            send_edited(scenario, |bytes| {
                replace_field(bytes, "RequestHeader.RequestApiVersion", &[0, 4])
            });
        },
        field: "RequestHeader.RequestApiVersion",
        evidence_frame: None,
        text: "v5 is unknown; this plugin decodes v0 to v4",
    },
    Pair {
        rule: "unframed",
        triggers: |scenario| {
            let connection = start_registration(scenario, &registration(1));
            scenario.stray_client_bytes(connection, vec![1, 2, 3, 4, 5]);
        },
        does_not_trigger: |scenario| {
            let connection = start_registration(scenario, &registration(1));
            scenario.client_bytes(connection, vec![0, 0, 0, 1, 5]);
        },
        field: "Undecoded",
        evidence_frame: None,
        text: "belongs to no known message: framing was lost, or the capture starts mid-stream. Decoding resumes at the next \
               message that is recognized",
    },
    Pair {
        rule: "plaintext_to_tls_listener",
        triggers: |scenario| respond_with_tls_alert(scenario, HOST_1, CONTROLLER),
        does_not_trigger: |scenario| {
            let connection = start_registration(scenario, &registration(1));
            scenario.stray_server_bytes(connection, vec![21, 2, 3, 0, 2, 2, 40]);
        },
        field: "",
        evidence_frame: None,
        text: "[::]:9093 speaks TLS, but the client speaks plaintext. Check security.protocol and listener.security.protocol.map",
    },
    Pair {
        rule: "http_response",
        triggers: |scenario| {
            let connection = start_registration(scenario, &registration(1));
            scenario.stray_server_bytes(connection, b"HTTP/1.1 400 Bad Request\r\n".to_vec());
        },
        does_not_trigger: |scenario| {
            let connection = start_registration(scenario, &registration(1));
            scenario.stray_server_bytes(connection, b"SSH-2.0-OpenSSH_9.2\r\n".to_vec());
        },
        field: "",
        evidence_frame: None,
        text: "[::]:9093 is a web server, not Kafka. Check the address: bootstrap.servers, or controller.quorum.bootstrap.servers",
    },
    Pair {
        rule: "other_protocol",
        triggers: |scenario| {
            let connection = start_registration(scenario, &registration(1));
            scenario.stray_server_bytes(connection, vec![21, 3, 3, 0, 2, 2, 40]);
        },
        does_not_trigger: |scenario| {
            let connection = start_registration(scenario, &registration(1));
            scenario.stray_server_bytes(connection, vec![21, 2, 3, 0, 2, 2, 40]);
        },
        field: "Undecoded",
        evidence_frame: None,
        text: "is not Kafka's protocol",
    },
    Pair {
        rule: "too_many_values",
        triggers: |scenario| send_empty_tags(scenario, 80_000),
        does_not_trigger: |scenario| send_empty_tags(scenario, 60_000),
        field: "Undecoded",
        evidence_frame: None,
        text: "has more than 400000 values; the rest is not shown",
    },
];

/// Sends a registration whose encoded bytes are modified by `change`.
fn send_edited(scenario: &mut Scenario, change: fn(Vec<u8>) -> Vec<u8>) {
    let connection = scenario.connect(HOST_1);
    scenario.request_with(connection, REGISTRATION_VERSION, &registration(1), change);
}

fn send_host_of_length(scenario: &mut Scenario, bytes: usize) {
    let listener = listener("PLAINTEXT", "").with_host("h".repeat(bytes).into());
    send_registration(scenario, &registration(1).with_listeners(vec![listener]));
}

fn send_heartbeat_with_tags(scenario: &mut Scenario, tags: &[u8]) {
    let connection = scenario.connect(HOST_1);
    scenario.request_with(connection, 1, &heartbeat(1, 7), |bytes| {
        replace_field(bytes, "TaggedFields", tags)
    });
}

/// Sends a heartbeat in v0, which has no tagged fields of its own, with these bytes as its tagged field section.
fn send_old_heartbeat_with_tags(scenario: &mut Scenario, tags: &[u8]) {
    let connection = scenario.connect(HOST_1);
    scenario.request_with(connection, 0, &heartbeat(1, 7), |bytes| {
        replace_field(bytes, "TaggedFields", tags)
    });
}

/// Sends a registration with `count` empty tagged fields, all with tag 0.
fn send_empty_tags(scenario: &mut Scenario, count: usize) {
    let count_bytes = [count as u8 | 0x80, (count >> 7) as u8 | 0x80, (count >> 14) as u8];
    let tags = [&count_bytes[..], &vec![0; 2 * count]].concat();
    let connection = scenario.connect(HOST_1);
    scenario.request_with(connection, REGISTRATION_VERSION, &registration(1), |bytes| {
        replace_field(bytes, "TaggedFields", &tags)
    });
}

/// A broker sends a registration, and the server responds with a TLS alert.
fn respond_with_tls_alert(scenario: &mut Scenario, client: Address, server: Address) {
    let connection = scenario.connect_to(client, server);
    scenario.request(connection, REGISTRATION_VERSION, &registration(1));
    scenario.stray_server_bytes(connection, vec![21, 3, 3, 0, 2, 2, 40]);
}
