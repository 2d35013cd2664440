//! The order of the steps for a new PDU: read its facts, check them, and then update the state.
//!
//! The order matters: if the state were updated first, a check would compare a message with itself.
//! Only what describes the message itself is recorded before the checks: its arrival, sender, offsets and outcome.
//!
//! The methods of [`DecodedPdu`] are in [`kraft_state::pdu`], and the rules in [`kraft_diagnosis::checks`].

use kraft_diagnosis::checks::{self, Context};
use kraft_protocol::bytes::{FieldIndex, Tape};
use kraft_protocol::schema::messages::PRODUCE_REQUEST;
use kraft_state::facts::{RequestInfo, read_partitions};
use kraft_state::pdu::{DecodedPdu, Dissection, MessageBody, NewPdu, Pdu, affects_other_messages};
use kraft_state::{PendingRequest, apply_identity, apply_message, read_log, update_accounts, update_image};
use smallvec::SmallVec;

use super::{Analysis, events, violations};

impl Analysis {
    /// Processes a PDU that the first pass has just decoded onto `tape`. `pdu` has its bytes, `dissection` what each pass
    /// knows about it, and `new_pdu` what only the first pass knows.
    pub(crate) fn diagnose(&mut self, dissection: &Dissection, new_pdu: &NewPdu, pdu: &Pdu, tape: &Tape) {
        let state = &mut self.state;
        let is_analyzed = self.engine.depth.tracks_state() || affects_other_messages(dissection, pdu, tape);

        // Index the fields and read the partitions once, for all later steps.
        let view = dissection.evidence(pdu.captured, tape);
        let index = view.as_ref().map(FieldIndex::new);
        let view = view.zip(index.as_ref()).map(|(view, index)| view.indexed(index));
        let partitions = match (dissection.body, view) {
            // Even without the analysis, produced records are shown with the offsets from their response.
            (Some(kind), Some(view)) if is_analyzed || kind.key == PRODUCE_REQUEST.key => read_partitions(view),
            _ => SmallVec::new(),
        };
        let decoded = DecodedPdu::new(dissection, new_pdu, pdu, tape, view, &partitions);

        // Each step adds what it learns about the PDU to `pending`. For a request, that is kept until the response.
        let mut pending = decoded.record_arrival(state);
        // A capture on both sides of a NAT or a proxy has each message twice.
        let is_original = decoded.record_sender(&mut pending, state);
        if !is_original || !is_analyzed {
            decoded.keep_for_decoding(pending, state);
            return;
        }

        if let Some(body) = &decoded.body {
            self.process_body(&decoded, body, &mut pending);
        }
        self.check_encoding(&decoded, &mut pending);
        self.finish_latency_windows();
        decoded.record_exchange(pending, &mut self.state);
    }

    /// Judges the windows of latency that are over. Only a report needs the result.
    fn finish_latency_windows(&mut self) {
        let state = &mut self.state;
        while let Some(window) = state.latency.windows.take_due(state.now) {
            let is_held_up = self.engine.depth.prepares_report() && checks::is_held_up(&window, state);
            state.latency.windows.finish(window, is_held_up);
        }
    }

    /// Processes the message in a PDU, and the one inside it if it is an Envelope.
    fn process_body<'a>(&mut self, decoded: &DecodedPdu<'a>, body: &MessageBody<'a>, pending: &mut PendingRequest) {
        let depth = self.engine.depth;
        // The facts of a Fetch response need the offsets of its fetch session.
        if depth.tracks_state() {
            decoded.record_offsets(body, pending, &mut self.state);
        }
        pending.info = self.process_message(decoded, body);
        if let Some(forwarded) = decoded.open_envelope(body, pending, &self.state) {
            // The response needs the data of the inner request. The Envelope itself has none.
            pending.info = self.process_message(decoded, &forwarded);
        }
        if depth.prepares_report() {
            decoded.record_outdated_version(&mut self.state);
        }
        decoded.record_pacing(&mut self.state);
    }

    /// Reads, checks and applies one message. For a request, returns the data to keep until its response.
    fn process_message<'a>(&mut self, decoded: &DecodedPdu<'a>, body: &MessageBody<'a>) -> RequestInfo {
        let Analysis { state, engine, .. } = self;
        let exchange = decoded.new_pdu.exchange.as_ref();

        // 1. Read the facts, and record the outcome of the exchange, which node and cluster it is about, and
        // what it adds to the metadata log.
        let errors = decoded.record_outcome(body, state);
        let parts = decoded.read_parts(body, state);
        let mut facts = decoded.facts(body, &parts, &errors, state);
        apply_identity(&facts, state);
        let log = read_log(&facts, engine.depth.prepares_report(), state);
        facts.log = log.as_deref();

        // 2. Compare them with the state before the message.
        checks::on_message(&Context::new(&facts, exchange, state), engine);

        // 3. Update the state. Only a report needs the counts of delivered records, and the images of clusters.
        if engine.depth.prepares_report() {
            update_accounts::apply(&facts, state);
        }
        let info = apply_message(&facts, state);
        if engine.depth.prepares_report() {
            update_image::apply(&facts, state);
        }

        // 4. Check the transitions that the update has listed, such as each fencing in a response with metadata records.
        if !state.transitions.is_empty() && engine.depth.checks_messages() {
            checks::on_transitions(&Context::new(&facts, exchange, state), engine);
        }
        state.clear_transitions();
        info
    }

    /// Checks whether a PDU and its record batches follow the protocol. That decides whether its bytes count as read.
    ///
    /// These checks come after the update, and also run for a PDU that is too malformed to have facts.
    fn check_encoding(&mut self, decoded: &DecodedPdu, pending: &mut PendingRequest) {
        let Analysis {
            state,
            engine,
            batches,
            decompressed,
            ..
        } = self;
        events::check_foreign_response(decoded, state, engine);
        violations::check(decoded, pending, state, engine);
        // The ledger reads the records that the check has decompressed.
        let has_sent_records = decoded.has_sent_records(state);
        let lends_buffer = has_sent_records && engine.depth.prepares_report() && batches.decompressed().is_none();
        if lends_buffer {
            *batches.decompressed() = Some(std::mem::take(decompressed));
        }
        let has_unchecked_records =
            engine.depth.prepares_report() && violations::check_batches(decoded, batches, pending, state, engine);
        decoded.record_coverage(pending.is_doubtful, has_unchecked_records, state);
        if has_sent_records {
            let checked = batches.decompressed().as_ref();
            decoded.record_sent_records(checked, state);
        }
        if lends_buffer {
            *decompressed = batches.decompressed().take().unwrap_or_default();
            decompressed.clear();
        }
    }
}
