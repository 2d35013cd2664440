//! What TLS has kept from being read.

use super::NotReadReason;
use crate::findings::sentence::{Sentence, say};
use crate::state::State;

const WITH_KEYS: &str =
    "Capture them with their TLS keys: kraftshark capture FILE -- PROGRAM. For other ways, see docs/tls.md";
const WITHOUT_GAPS: &str = "If packets are only out of order, tshark -o tcp.reassemble_out_of_order:TRUE reads on. If one is missing, \
                            capture again with a larger buffer (dumpcap -B 64)";

/// The connections that nobody could decrypt, and those that were only decrypted up to a gap: reason, text, remedy and count.
pub(super) fn of(state: &State) -> impl Iterator<Item = (NotReadReason, Sentence, &'static str, u64)> {
    let both = state
        .coverage
        .encrypted
        .into_iter()
        .chain(state.capture_defects().unanswered);
    let encrypted = both
        .reduce(|(count, first), (more, _)| (count + more, first))
        .map(|(count, server)| {
            let text = match count {
                1 => say!("A connection to {server} is encrypted", server),
                _ => say!(
                    "{count} connections are encrypted, the first one to {server}",
                    count = count as i64,
                    server
                ),
            };
            (NotReadReason::Encrypted, text, WITH_KEYS, count)
        });
    let mut stopped = state
        .connections()
        .filter(|it| it.has_stopped_decrypting())
        .filter_map(|it| it.server());
    let stopped = stopped.next().map(|server| {
        let count = 1 + stopped.count();
        let which = match count {
            1 => say!("a connection to {server}", server),
            _ => say!("{count} connections, the first one to {server}", count, server),
        };
        let text = say!(
            "Decryption stopped at a gap in {which}. The traffic after the gap was not read, in one or both directions",
            which
        );
        (NotReadReason::DecryptionStopped, text, WITHOUT_GAPS, count as u64)
    });
    encrypted.into_iter().chain(stopped)
}
