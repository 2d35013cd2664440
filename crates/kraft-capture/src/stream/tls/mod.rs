//! Decrypts TLS 1.2 and 1.3 with the secrets of a key log. The plugin leaves this to Wireshark.
//!
//! There is no state machine for the handshake. If the current key does not open a record, the other keys that it may have
//! are tried, and its authentication tag decides. That covers resumption, KeyUpdate, HelloRetryRequest, client
//! certificates and gaps alike.
//!
//! A redacted capture is encrypted again, with made-up secrets that are written to the same file. So they need not be secret,
//! and are the same for all connections.
//!
//! Nothing here prints a secret, not even with `Debug`.

mod key_log;
mod key_log_file;
mod keys;
pub(crate) mod secrets;
mod session;
pub(crate) mod stream;

pub(crate) use key_log::SecretsId;
pub(crate) use keys::{Seal, rename_handshake};
