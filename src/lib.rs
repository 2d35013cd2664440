//! Diagnoses Kafka from a capture of its traffic. This is the analysis behind the Wireshark plugin and the command
//! `kraftshark`, for regression tests over captures. Without default features, it needs neither Wireshark nor clang.
//!
//! [`report()`] returns the problems in a capture. If this test fails, it prints the whole report:
//!
//! ```
//! # fn main() -> std::io::Result<()> { this_capture_has_no_problems() }
//! fn this_capture_has_no_problems() -> std::io::Result<()> {
//!     let report = kraft::report("captures/healthy/v4-kafka-4.4.pcap")?;
//!     // `Ok` also means that the capture has Kafka traffic, and that none of it is known to be unread.
//!     assert_eq!(report.verdict, kraft::Verdict::Ok, "{report}");
//!     assert!(report.resolved.is_empty(), "{report}");
//!     Ok(())
//! }
//! ```
//!
//! [`messages()`] gives the requests and responses, with their fields by the names of Wireshark's filters:
//!
//! ```
//! # fn main() -> std::io::Result<()> { broker_1_registers_with_rack_a() }
//! fn broker_1_registers_with_rack_a() -> std::io::Result<()> {
//!     let registration = kraft::messages("captures/healthy/v4-kafka-4.4.pcap")?
//!         .filter(|message| message.is_request_of("BrokerRegistration"))
//!         .find(|request| request["kraft.broker_id"] == 1)
//!         .expect("broker 1 registers");
//!     assert_eq!(registration["kraft.rack"], "rack-a");
//!     Ok(())
//! }
//! ```
//!
//! A message can also be [walked](Message::body) as nested values, and leads to its [request](Message::request) or
//! [response](Message::response). [`records()`] gives the records that clients produce and consume:
//!
//! ```
//! # fn main() -> std::io::Result<()> { all_orders_are_acknowledged() }
//! fn all_orders_are_acknowledged() -> std::io::Result<()> {
//!     let reader = kraft::Reader::new().file("captures/records/shop.pcap").topic("orders");
//!     for record in reader.direction(kraft::RecordDirection::Produce).records()? {
//!         assert_eq!(record.status, "ok", "{record:?}");
//!     }
//!     Ok(())
//! }
//! ```
//!
//! [`baseline()`] says how the programs behave, in lines that a test can compare with a committed file.
//!
//! A test cannot pass by mistake: a misspelled name of a field, an API, an error or a rule panics, and so do the iterators
//! over messages and records if they could not read everything.
//!
//! [`decode()`] needs no capture: it decodes and checks the messages in a byte slice, for the tests of a client or broker.
//!
//! [`report_from`] takes any reader. A [`Reader`] merges several captures, takes other ports, and follows a live capture. The
//! library decrypts TLS with [`Reader::keys`]. Without keys, the report has [`NotReadReason::Encrypted`].

// ```text
// Wireshark (epan) ─┐  segments, PDUs, and what                 ┌─► Tape + Summary ─► protocol tree, columns, `Message`
//                   ├─ TCP, TLS and DNS show ─────► Analysis ───┤
// files (offline) ──┘                                           └─► facts ─► checks, state, engine ─► Report ─► text, JSON, HTML, windows
// ```
//
// All unsafe code is in `epan`, behind the feature `plugin`. The rest has no global state but the lists of fields of each version, which
// never change once they are made. Values in a message never determine how much memory is allocated.
//
// The modules are layers. Each one imports only modules to its left: `util` < `bytes` < `thresholds` < `schema` < `decode` < `summary` < `net` <
// `facts` < `state` < `diagnosis` < `checks` < `analysis` < `report` < `export` < `epan` < `offline` < `bin`.

#![cfg_attr(not(feature = "plugin"), forbid(unsafe_code))]
#![deny(unsafe_code)]
#![cfg_attr(
    not(feature = "plugin"),
    allow(dead_code, unused_imports, reason = "only the plugin uses some of the analysis")
)]

#[path = "../crates/kraft-analysis/src/lib.rs"]
mod analysis;
#[path = "../crates/kraft-protocol/src/bytes/mod.rs"]
mod bytes;
#[path = "../crates/kraft-protocol/src/decode/mod.rs"]
mod decode;
#[path = "../crates/kraft-diagnosis/src/lib.rs"]
mod diagnosis;
#[cfg(feature = "plugin")]
mod epan;
#[path = "../crates/kraft-export/src/lib.rs"]
mod export;
#[path = "../crates/kraft-state/src/facts/mod.rs"]
mod facts;

#[path = "../crates/kraft-diagnosis/src/checks/mod.rs"]
mod checks;
#[path = "../crates/kraft-state/src/net/mod.rs"]
mod net;
#[path = "../crates/kraft-capture/src/lib.rs"]
mod offline;
#[path = "../crates/kraft-report/src/lib.rs"]
mod report;
#[path = "../crates/kraft-protocol/src/schema/mod.rs"]
mod schema;
#[path = "../crates/kraft-state/src/lib.rs"]
mod state;
#[path = "../crates/kraft-protocol/src/summary/mod.rs"]
mod summary;
#[path = "../crates/kraft-state/src/thresholds/mod.rs"]
mod thresholds;
#[path = "../crates/kraft-protocol/src/util/mod.rs"]
mod util;

/// For the tests, benchmarks and fuzz targets of this package. It may change with any commit.
#[cfg(feature = "internals")]
#[doc(hidden)]
pub mod internals {
    pub mod analysis {
        pub use crate::analysis::*;
    }
    pub mod bytes {
        pub use crate::bytes::*;
    }
    pub mod checks {
        pub use crate::checks::*;
    }
    pub mod decode {
        pub use crate::decode::*;
    }
    pub mod diagnosis {
        pub use crate::diagnosis::*;
    }
    pub mod export {
        pub use crate::export::*;
    }
    pub mod facts {
        pub use crate::facts::*;
    }

    pub mod net {
        pub use crate::net::*;
    }
    pub mod offline {
        pub use crate::offline::*;
    }
    pub mod report {
        pub use crate::report::*;
    }

    pub mod schema {
        pub use crate::schema::*;
    }
    pub mod state {
        pub use crate::state::*;
    }
    pub mod summary {
        pub use crate::summary::*;
    }
    pub mod util {
        pub use crate::util::*;
    }
}

// The public API is this list. All else is `pub(crate)`, unless tests need it.
pub use bytes::expert::Severity;
pub use diagnosis::component::ComponentKind;
pub use diagnosis::component::Status;
pub use diagnosis::sentence::Certainty;
pub use export::baseline::Baseline;
pub use export::decoded::{Decoded, DecodedKind, DecodedMessage, Diagnostic, Validity};
pub use export::message::Message;
pub use export::object_tree::DecodedField;
pub use export::records::record::{Record, RecordDirection, RecordHeader, RecordStatus, TimestampType};
pub use export::value::Value;
pub use offline::decoder::{Decoder, decode};
pub use offline::exports::WrittenMessages;
pub use offline::extract::{Extract, ExtractTarget};
pub use offline::messages::Messages;
pub use offline::pipeline::{ReadStep, ReaderProgress};
pub use offline::reader::{IncrementalReader, Reader, baseline, messages, records, report, report_from};
pub use offline::records::{RecordReader, Records};
pub use report::cell::{Cell, Cells};
pub use report::entry::{Cause, ComponentName, Entry, EvidenceItem};
pub use report::events::{Event, Importance};
pub use report::rule_name::RuleName;
pub use report::scope::Narrowing;
pub use report::text::Style;
pub use report::timeline::{GroupLag, Interval, Lane, LaneSegment, LaneState, Timeline};
pub use report::updates::ProblemUpdate;
pub use report::{CaptureSummary, HiddenEntries, NotRead, NotReadReason, Report, Verdict};
pub use util::name::RedactableText;
pub use util::time::{TimeDelta, Timestamp};
