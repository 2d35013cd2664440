//! The code of the fuzz targets, for tests with fixed inputs.

#[allow(dead_code, reason = "fuzz targets use more of this module")]
#[path = "../../fuzz/src/batches.rs"]
pub mod batches;
#[path = "../../fuzz/src/capture.rs"]
pub mod capture;
#[path = "../../fuzz/src/codecs.rs"]
pub mod codecs;
#[path = "../../fuzz/src/connection.rs"]
pub mod connection;
#[path = "../../fuzz/src/invariants.rs"]
pub mod invariants;
#[path = "../../fuzz/src/mutator.rs"]
pub mod mutator;
#[path = "../../fuzz/src/opening.rs"]
pub mod opening;
#[path = "../../fuzz/src/pdu.rs"]
pub mod pdu;

use super::{expert_items, random, tiling};
