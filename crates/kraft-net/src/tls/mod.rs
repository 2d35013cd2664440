//! What TLS reveals about a connection without keys: its records, its hellos, the outcome of its handshake, and the pattern of
//! its requests. Sources: RFC 5246 and RFC 8446.

mod certificate;
mod decryption;
pub mod der;
mod event;
mod handshake;
mod hello;
mod message;
mod probe;
mod reader;
mod record;
mod session;

pub use certificate::Certificate;
pub use decryption::{DecryptionFailure, DecryptionOutcome};
pub use event::{TlsEvent, TlsFailure, TlsFailureCause, alert};
pub use hello::{Hellos, Random};
pub use message::{MessageHeader, big_endian, extension_type, handshake_type};
pub use probe::TlsProbe;
pub use reader::TlsReader;
pub use record::{
    RECORD_HEADER_LENGTH, RecordHeader, content_type, has_application_data, record_length, record_or_junk_length,
    starts_with_application_data, starts_with_client_hello, starts_with_record,
};
pub use session::{DecryptionStatus, MAX_SHORT_RECORD, TlsSession};
