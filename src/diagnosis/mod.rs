//! Judges the health of each component from what it was seen to do.
//!
//! ```text
//! messages, TCP and TLS events ─► health ─► marks ─► status ─► symptoms ─┐
//!                                                                        ├─► correlate ─► entries of the report
//! rules ─────────────────────────────────► journal ─► findings ──────────┘
//! ```
//!
//! The modules in [`health`] know what working means for one kind of [`component`], and only record [`marks`]. One
//! function turns marks into a [`status`], with the numbers in [`thresholds`](crate::thresholds). [`correlate`] attaches causes, which never change a status, and
//! [`fold`] is the only place that groups and orders.

pub(crate) mod assessment;
pub mod causes;
pub mod component;
pub(crate) mod correlate;
pub mod data_causes;
mod describe;
pub(crate) mod fold;
pub mod health;
pub(crate) mod marks;
pub mod status;
pub mod symptom;
