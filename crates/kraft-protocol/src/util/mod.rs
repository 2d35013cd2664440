//! Building blocks that know no Kafka message: time, interned names, references to PDUs, and bounded collections.

mod bounded;
mod cursor;
mod eviction;
pub mod limits;
mod name;
mod numbered;
mod pdu;
mod ranges;
mod series;
mod similar;
mod sort;
pub mod text;
mod time;

pub use bounded::{BoundedMap, Cache, StableMap};
pub use cursor::SearchCursor;
pub use eviction::{EvictionPolicy, Health, KeepSettled, Oldest, Overflow};
pub use name::handle::{Endpoint, Name, NameKind};
pub use name::namespace::NameOrigin;
pub use name::topic_list::TopicList;
pub use name::{NameTable, RedactableText, TextSink, is_loopback, truncate_name};
pub use numbered::NumberedList;
pub use pdu::{ConnectionId, Direction, FindingId, FrameRef, PduId, PduRef};
pub use ranges::OffsetRanges;
pub use series::{MAX_INTERVALS, MIN_STEP, Mergeable, StateSummary, TimeGrid, TimeSeries, merge_into};
pub use similar::similar_names;
pub use sort::OrderBy;
pub use time::{TimeDelta, Timestamp};
