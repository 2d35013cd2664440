//! Connects the exports of messages and of the baseline to the reader of capture files.

use std::io::Write;
use std::ops::Range;

use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_export::{BaselineBuilder, MessageExport};
use kraft_protocol::bytes::Tape;
use kraft_protocol::decode::RecordsWanted;
use kraft_protocol::util::Timestamp;
use kraft_report::NotRead;

use crate::stream::observer::PduObserver;

/// The result of [`Reader::write_messages`](crate::Reader::write_messages).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct WrittenMessages {
    /// The number of lines.
    pub count: u64,
    /// The parts of the captures that could not be read, so that messages or fields may be missing.
    pub not_read: Vec<NotRead>,
}

impl<W: Write> PduObserver for MessageExport<W> {
    fn shows_topics(&self, dissection: &Dissection, _: &Pdu, _: &Analysis) -> bool {
        self.is_selected(dissection)
    }

    fn select_time(&mut self, times: Range<Timestamp>) -> bool {
        self.filter.times = Some(times);
        true
    }

    fn wanted_records(&self) -> fn() -> RecordsWanted {
        if self.needs_records() {
            || RecordsWanted::All
        } else {
            || RecordsWanted::Metadata
        }
    }

    fn on_pdu(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        MessageExport::on_pdu(self, dissection, pdu, tape, analysis);
    }
}

impl PduObserver for BaselineBuilder {
    fn on_pdu(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        BaselineBuilder::on_pdu(self, dissection, pdu, tape, analysis);
    }
}
