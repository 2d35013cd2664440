//! The destination of the reassembled bytes.

use kraft_analysis::Analysis;
use kraft_protocol::bytes::Tape;

use super::name_lookahead::NameLookahead;
use super::observer::PduObserver;
use super::tls::secrets::TlsSecrets;

/// The destination for the PDUs of all connections.
pub struct PduSink<O: ?Sized> {
    /// The analysis, which dissects the PDUs.
    pub analysis: Analysis,
    /// The fields of the last PDU.
    pub(crate) tape: Tape,
    /// The secrets for TLS.
    pub(crate) secrets: TlsSecrets,
    /// The buffer for the plaintext of one record.
    pub(crate) plaintext: Vec<u8>,
    pub(crate) name_lookahead: NameLookahead,
    /// The observer, which gets each PDU after the analysis.
    pub observer: O,
}

/// A sink with any observer. Reassembly and TLS take this type, so that they are compiled only once.
pub(crate) type DynSink<'o> = PduSink<dyn PduObserver + 'o>;
