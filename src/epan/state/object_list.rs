//! The rows of *Export Objects*: the values of the records that `kraftshark records` prints. Nothing here calls Wireshark.

use std::mem;

use foldhash::HashMap;
use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_export::{RecordExport, RecordFile, Transfer};
use kraft_protocol::bytes::Tape;
use kraft_protocol::util::limits;
use kraft_report::{ResetLoss, not_read};

/// The state of one pass over the capture.
#[derive(Debug, Default)]
pub(crate) struct ObjectList {
    export: RecordExport,
    /// The batches in the packet that is being dissected. The GUI also dissects packets that it does not pass to taps.
    transfers: Vec<Transfer>,
    /// The last frame that was passed to the tap.
    frame: u32,
    /// How often each name has occurred. Wireshark numbers only 1000 files of one name, and overwrites the last.
    names: HashMap<String, usize>,
    count: usize,
    bytes: usize,
    /// Whether a record has exceeded a limit.
    is_full: bool,
}

impl ObjectList {
    /// Starts a new packet.
    pub(crate) fn begin_packet(&mut self) {
        self.transfers.clear();
    }

    /// Processes the PDU that was dissected last.
    pub(crate) fn on_pdu(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        self.transfers
            .extend(self.export.read_pdu(dissection, pdu, tape, analysis.state()));
    }

    /// Adds the batches of the current packet. If the frame number has not increased, a new pass has begun, and the
    /// list starts over.
    pub(crate) fn on_tapped_frame(&mut self, frame: u32, analysis: &Analysis) {
        let transfers = mem::take(&mut self.transfers);
        if frame <= self.frame {
            *self = ObjectList::default();
        }
        self.frame = frame;
        if self.is_full {
            return;
        }
        for transfer in transfers {
            self.export.add(transfer, analysis.state());
        }
    }

    /// Stops waiting for outstanding Produce responses, so that the records of these requests can be listed.
    pub(crate) fn finish(&mut self, analysis: &Analysis) {
        self.export.finish(analysis.state());
    }

    /// Passes each value whose outcome is known to `add`, with its frame. Returns a message if this reaches a limit.
    pub(crate) fn drain(&mut self, analysis: &Analysis, mut add: impl FnMut(u32, RecordFile)) -> Option<String> {
        loop {
            let record = self.export.next_record(analysis.state())?;
            let Some(mut file) = RecordFile::of(&record, self.count + 1) else {
                continue;
            };
            if self.count == limits::OBJECTS || self.bytes + file.bytes.len() > limits::OBJECT_BYTES {
                self.is_full = true;
                self.export = RecordExport::default();
                return Some(format!(
                    "The export of Kafka records has stopped at frame {}, after {} values with {} bytes. For all of them, \
                     use kraftshark records, or open a smaller part of the capture.",
                    record.frame, self.count, self.bytes
                ));
            }
            let earlier = self.names.entry(file.name.clone()).or_default();
            if let (1.., Some(dot)) = (*earlier, file.name.rfind('.')) {
                file.name.insert_str(dot, &format!("({earlier})"));
            }
            *earlier += 1;
            self.count += 1;
            self.bytes += file.bytes.len();
            add(record.frame, file);
        }
    }

    /// Describes everything that may hide records.
    pub(crate) fn not_read(&self, analysis: &Analysis) -> Vec<String> {
        let resets = not_read::describe_session_resets(ResetLoss::EarlierFrames, analysis.state());
        let of_capture = not_read::without_report(analysis, Vec::from_iter(resets));
        let entries = self.export.not_read(of_capture, analysis.state());
        entries.iter().map(ToString::to_string).collect()
    }
}
