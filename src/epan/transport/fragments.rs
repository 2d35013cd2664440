//! Joins the first segments or TLS records of a request, until they can be recognized.
//!
//! Some clients send the size prefix by itself. Asking TCP for more would take every connection that starts with a length from
//! its dissector. So the heuristics decline such a fragment, keep a copy, and try again with the next segment.

use foldhash::HashMap;
use kraft_net::{SIZE_PREFIX_LENGTH, SeqRange, is_request_fragment};

use crate::epan::dissect::bytes::segment_of;
use crate::epan::dissect::connections::sender_of;
use crate::epan::dissect::segment::dissect_messages;
use crate::epan::state::flows::Sender;
use crate::epan::state::session::{frame_of, with_plugin};
use crate::epan::wrappers::{Buffer, Call, Caller, CallingLayer, Conversation, Global, Outcome, catch_panic};

/// The length of the longest fragment, in bytes.
const MAX_FRAGMENT: usize = 1024;

/// Where a segment comes from.
#[derive(Clone, Copy)]
struct Origin {
    /// Those of the source and the destination.
    ports: [u32; 2],
    layer: CallingLayer,
    /// `None` inside TLS.
    sequence: Option<SeqRange>,
}

impl Origin {
    fn of(call: &Call, caller: &Caller) -> Origin {
        Origin {
            ports: call.packet.ports(),
            layer: caller.layer,
            sequence: caller.tcp.map(|tcp| tcp.sequence()),
        }
    }
}

struct Fragment {
    conversation: usize,
    origin: Origin,
    bytes: Vec<u8>,
}

/// The fragments of the first pass. They are found by their ports, so that other traffic needs no lookup of its conversation.
struct Fragments([Option<Fragment>; 64]);

impl Default for Fragments {
    fn default() -> Fragments {
        Fragments([const { None }; _])
    }
}

impl Fragments {
    fn slot(&mut self, origin: Origin) -> &mut Option<Fragment> {
        &mut self.0[(origin.ports[0] ^ origin.ports[1]) as usize % self.0.len()]
    }

    /// Removes the fragment of a sender, and returns it if its next segment continues it.
    fn take(&mut self, next: Origin, conversation: impl FnOnce() -> usize) -> Option<Vec<u8>> {
        let fragment = self.slot(next).take_if(|held| {
            held.origin.ports[0] == next.ports[0]
                && held.origin.layer == next.layer
                && held.conversation == conversation()
        })?;
        let follows = next
            .sequence
            .is_none_or(|next| fragment.origin.sequence.is_some_and(|held| held.end == next.start));
        follows.then_some(fragment.bytes)
    }
}

/// A segment together with the fragment before it.
struct JoinedSegment {
    bytes: Box<[u8]>,
    fragment_length: usize,
}

static FRAGMENTS: Global<Fragments> = Global::per_file();
/// The joined segments that have started a connection, by their frames.
static JOINED: Global<HashMap<u32, JoinedSegment>> = Global::per_file();

/// Keeps `bytes`, which end with the current segment, if they may be the start of a request. Returns whether they may.
pub(super) fn hold(call: &Call, bytes: Buffer, caller: &Caller) -> bool {
    let fits = bytes.is_whole() && (1..=MAX_FRAGMENT).contains(&bytes.captured().len());
    if !fits || catch_panic(|| is_request_fragment(segment_of(bytes, None).captured)) != Some(true) {
        return false;
    }
    let origin = Origin::of(call, caller);
    let conversation = Conversation::of(call.packet).id();
    *FRAGMENTS.get(&call.turn).slot(origin) = Some(Fragment {
        conversation,
        origin,
        bytes: bytes.captured().into(),
    });
    true
}

/// Removes the fragment that the current segment continues, if there is one, and returns both in one buffer.
pub(super) fn join<'p>(call: &Call<'p>, caller: &Caller) -> Option<Buffer<'p>> {
    let mut bytes = FRAGMENTS
        .get(&call.turn)
        .take(Origin::of(call, caller), || Conversation::of(call.packet).id())?;
    let length = bytes.len() as u32 + call.bytes.length();
    bytes.extend(call.bytes.captured());
    Some(call.bytes.new_child(call.packet, &bytes, length))
}

/// Makes all passes dissect `joined` in place of the current segment, if its first request is complete. TCP cannot reassemble a
/// longer one without its start, so that request is missed, and the report lists its bytes as not read.
pub(super) fn keep_joined(call: &Call, joined: Buffer) {
    let size_prefix = joined
        .captured()
        .first_chunk()
        .map(|prefix| u32::from_be_bytes(*prefix));
    if !joined.is_whole() || size_prefix.is_none_or(|size| size > joined.length() - SIZE_PREFIX_LENGTH) {
        return;
    }
    let turn = &call.turn;
    let fragment_length = joined.captured().len() - call.bytes.captured().len();
    let kept = JoinedSegment {
        bytes: joined.captured().into(),
        fragment_length,
    };
    JOINED.get(turn).insert(frame_of(turn, call.packet), kept);
    let connection = sender_of(turn, call.packet).connection;
    with_plugin(turn, |plugin| {
        plugin.analysis.on_joined_start(connection, joined.length());
        plugin.analysis.on_repeated_plaintext(fragment_length as u32);
    });
}

/// The buffer that was kept for `bytes`, if there is one, as a new data source.
#[inline]
fn kept_joined<'p>(call: &Call<'p>, bytes: Buffer<'p>) -> Option<Buffer<'p>> {
    let all = JOINED.get(&call.turn);
    if all.is_empty() {
        return None;
    }
    // A frame may have several TLS records.
    let kept = all
        .get(&frame_of(&call.turn, call.packet))
        .filter(|kept| kept.bytes[kept.fragment_length..] == *bytes.captured())?;
    let joined = bytes.new_child(call.packet, &kept.bytes, kept.bytes.len() as u32);
    joined.show_as_data_source(call.packet, c"Reassembled Kafka request");
    Some(joined)
}

/// Dissects a segment, with the fragment before it if a heuristic has needed that.
#[inline]
pub(super) async fn dissect_segment<'p>(
    call: &mut Call<'p>,
    bytes: Buffer<'p>,
    caller: &Caller,
    sender: Sender,
) -> Outcome {
    let joined = kept_joined(call, bytes).unwrap_or(bytes);
    let fragment_length = joined.captured_length() - bytes.captured_length();
    let caller = Caller {
        tcp: caller.tcp.map(|tcp| tcp.moved_by(-(fragment_length as i32))),
        ..*caller
    };
    dissect_messages(call, joined, &caller, sender).await?;
    if fragment_length > 0
        && let Some(start) = call.packet.reassembly_start()
    {
        call.packet.set_reassembly_start(start.saturating_sub(fragment_length));
    }
    Ok(bytes.captured_length())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origin(ports: [u32; 2], start: u32) -> Origin {
        Origin {
            ports,
            layer: CallingLayer::Tcp,
            sequence: Some(SeqRange { start, end: start + 4 }),
        }
    }

    #[test]
    fn a_fragment_only_joins_the_next_segment_of_its_sender() {
        let (client, server) = ([50_000, 9092], [9092, 50_000]);
        let mut fragments = Fragments::default();
        let hold = |fragments: &mut Fragments| {
            let origin = origin(client, 100);
            *fragments.slot(origin) = Some(Fragment {
                conversation: 1,
                origin,
                bytes: vec![0; 4],
            });
        };
        hold(&mut fragments);
        assert_eq!(fragments.take(origin(server, 104), || 1), None);
        assert_eq!(fragments.take(origin(client, 104), || 2), None);
        assert_eq!(
            fragments.take(
                Origin {
                    layer: CallingLayer::Tls,
                    ..origin(client, 104)
                },
                || 1
            ),
            None
        );
        assert_eq!(fragments.take(origin(client, 104), || 1), Some(vec![0; 4]));

        // After a gap, it is gone.
        hold(&mut fragments);
        assert_eq!(fragments.take(origin(client, 108), || 1), None);
        assert_eq!(fragments.take(origin(client, 104), || 1), None);
    }
}
