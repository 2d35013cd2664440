//! The expert log: each finding once, and the places at which it is shown. Nothing in it opens or ends.
//!
//! A failing broker has the same findings for hours. So a repetition is recognized by its key, and only counted.

use std::sync::Arc;

use foldhash::{HashMap, HashSet};
use kraft_protocol::bytes::{ByteRange, ExpertGroup, Severity};
use kraft_protocol::util::{FindingId, NameTable, PduId, SearchCursor};

use crate::vocabulary::finding::{Finding, FindingKey, FindingOrigin, Location, LoggedFinding};
use crate::vocabulary::rule::{Claim, Rule};

/// Where a finding is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PduOrFrame {
    /// In a PDU.
    Pdu(PduId),
    /// In a frame. It is about the connection.
    Frame(u32),
}

impl From<Location> for PduOrFrame {
    fn from(location: Location) -> PduOrFrame {
        location
            .pdu
            .map_or(PduOrFrame::Frame(location.at.frame), PduOrFrame::Pdu)
    }
}

/// A place at which a finding is shown.
///
/// Every PDU of a capture can have one. So the place and the evidence are stored as plain numbers with separate flags,
/// which avoids the padding of enums.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ExpertItem {
    /// The rule that found it.
    pub rule: &'static Rule,
    /// The finding, which has the text.
    pub finding: FindingId,
    /// The bytes it is about.
    pub range: ByteRange,
    /// Whether it stands for the repetitions of its finding, too. Otherwise, each has its own item.
    pub counts_repetitions: bool,
    is_in_pdu: bool,
    pdu_or_frame: u32,
    has_evidence: bool,
    evidence: PduId,
}

impl ExpertItem {
    /// The item for one occurrence of a finding.
    pub(crate) fn new(id: FindingId, finding: &Finding, location: Location, counts_repetitions: bool) -> ExpertItem {
        ExpertItem {
            rule: finding.rule,
            finding: id,
            range: finding.range,
            counts_repetitions,
            is_in_pdu: location.pdu.is_some(),
            pdu_or_frame: location.pdu.map_or(location.at.frame, |pdu| pdu.0),
            has_evidence: finding.evidence.is_some(),
            evidence: finding.evidence.unwrap_or(PduId(0)),
        }
    }

    /// The PDU or the frame.
    pub fn place(&self) -> PduOrFrame {
        if self.is_in_pdu {
            PduOrFrame::Pdu(PduId(self.pdu_or_frame))
        } else {
            PduOrFrame::Frame(self.pdu_or_frame)
        }
    }

    /// The PDU that is evidence.
    pub fn evidence(&self) -> Option<PduId> {
        if self.has_evidence { Some(self.evidence) } else { None }
    }

    /// Whether the finding explains the error of a response. A text that only repeats the error does not, and neither does a
    /// note without evidence.
    pub fn is_reason(&self) -> bool {
        let counts = self.rule.info.severity > Severity::Note || self.has_evidence;
        self.rule.info.group == ExpertGroup::Response && counts && self.rule.claim != Claim::ErrorCode
    }
}

/// All findings and expert items.
#[derive(Debug, Default)]
pub struct ExpertLog {
    pub(crate) findings: HashMap<FindingId, Arc<LoggedFinding>>,
    by_key: HashMap<FindingKey, FindingId>,
    next_id: u32,
    /// The number of evicted findings.
    pub(crate) evictions: u64,
    /// The items in PDUs, in the order of the capture.
    in_pdus: Vec<ExpertItem>,
    /// The items about connections, in the same order.
    in_frames: Vec<ExpertItem>,
    /// The PDUs that repeat a finding without an item of their own, so that a filter can count them.
    pub(crate) repeats: Vec<(PduId, FindingId)>,
    /// The PDUs in which a topic or partition works again, each with a finding about its errors.
    pub(crate) recoveries: Vec<(PduId, FindingId)>,
    /// Where the last searches in `in_pdus`, `repeats` and `recoveries` ended.
    places: [SearchCursor; 3],
}

impl ExpertLog {
    /// The finding with this id, unless it was evicted.
    pub fn get(&self, id: FindingId) -> Option<&Arc<LoggedFinding>> {
        self.findings.get(&id)
    }

    /// All findings, in no particular order.
    pub fn findings(&self) -> impl Iterator<Item = &Arc<LoggedFinding>> {
        self.findings.values()
    }

    /// The number of findings.
    pub fn finding_count(&self) -> usize {
        self.findings.len()
    }

    /// The items in a PDU. The newest PDU usually has none, and then nothing is searched.
    #[inline]
    pub fn items_of(&self, pdu: PduId) -> &[ExpertItem] {
        let is_before = |item: &ExpertItem| item.pdu_or_frame < pdu.0;
        if self.in_pdus.last().is_none_or(is_before) {
            return &[];
        }
        let rest = &self.in_pdus[self.places[0].partition_point(&self.in_pdus, is_before)..];
        &rest[..rest.iter().take_while(|item| item.pdu_or_frame == pdu.0).count()]
    }

    /// The items about all connections.
    pub fn connection_items(&self) -> &[ExpertItem] {
        &self.in_frames
    }

    /// The items about the connection in a frame.
    #[inline]
    pub fn items_in(&self, frame: u32) -> &[ExpertItem] {
        let start = self.in_frames.partition_point(|item| item.pdu_or_frame < frame);
        let rest = &self.in_frames[start..];
        &rest[..rest.iter().take_while(|item| item.pdu_or_frame == frame).count()]
    }

    /// Each place at which a finding has occurred, with that finding. Repetitions on frames without a PDU are missing.
    pub fn occurrences(&self) -> impl Iterator<Item = (PduOrFrame, FindingId)> {
        let shown = self
            .in_pdus
            .iter()
            .chain(&self.in_frames)
            .map(|item| (item.place(), item.finding));
        shown.chain(self.repeats.iter().map(|&(pdu, id)| (PduOrFrame::Pdu(pdu), id)))
    }

    /// The findings that a PDU repeats without an item of its own.
    pub fn repeated_in(&self, pdu: PduId) -> impl Iterator<Item = FindingId> {
        of_pdu(pdu, &self.repeats, &self.places[1])
    }

    /// The findings about the errors of the topics and partitions that work again in a PDU.
    pub fn recovered_in(&self, pdu: PduId) -> impl Iterator<Item = FindingId> {
        of_pdu(pdu, &self.recoveries, &self.places[2])
    }

    /// Drops the items, repeats and recoveries of all PDUs that are not `needed`, and the connection items of evicted
    /// findings.
    pub(crate) fn retain_pdus(&mut self, needed: &HashSet<PduId>) {
        self.in_pdus
            .retain(|item| matches!(item.place(), PduOrFrame::Pdu(pdu) if needed.contains(&pdu)));
        self.in_frames.retain(|item| self.findings.contains_key(&item.finding));
        self.repeats.retain(|(pdu, _)| needed.contains(pdu));
        self.recoveries.retain(|(pdu, _)| needed.contains(pdu));
    }

    /// A log that shares the findings of this one, and has no items.
    pub(crate) fn copy_findings(&self) -> ExpertLog {
        ExpertLog {
            findings: self.findings.clone(),
            next_id: self.next_id,
            evictions: self.evictions,
            ..ExpertLog::default()
        }
    }

    /// The number for a new finding.
    pub(crate) fn new_id(&mut self) -> FindingId {
        self.next_id = self.next_id.wrapping_add(1);
        FindingId(self.next_id)
    }

    /// Adds a new finding.
    pub(crate) fn insert(&mut self, key: FindingKey, finding: LoggedFinding) {
        self.by_key.insert(key, finding.id);
        self.findings.insert(finding.id, Arc::new(finding));
    }

    /// Replaces topic ids with the topic names that are known by now.
    pub(crate) fn name_topics(&mut self, names: &NameTable) {
        for finding in self.findings.values_mut() {
            Arc::make_mut(finding).name_topics(names);
        }
        for (key, id) in std::mem::take(&mut self.by_key) {
            let first = self.by_key.entry(key.named(names)).or_insert(id);
            *first = id.min(*first);
        }
    }

    /// Whether a finding has this key.
    pub(crate) fn has_key(&self, key: FindingKey) -> bool {
        self.by_key.contains_key(&key)
    }

    /// Counts another occurrence of the finding with this key. Returns `None` if there is no such finding.
    pub(crate) fn count_repetition(&mut self, key: FindingKey, origin: &FindingOrigin) -> Option<FindingId> {
        let id = *self.by_key.get(&key)?;
        Arc::make_mut(self.findings.get_mut(&id)?).repeat(origin);
        Some(id)
    }

    /// Adds an item about the newest PDU or frame.
    pub(crate) fn show(&mut self, item: ExpertItem) {
        match item.place() {
            PduOrFrame::Pdu(_) => self.in_pdus.push(item),
            PduOrFrame::Frame(_) => self.in_frames.push(item),
        }
    }

    /// Removes findings for lack of room. Their expert items stay.
    pub(crate) fn evict(&mut self, ids: impl Iterator<Item = FindingId>) {
        for id in ids {
            self.findings.remove(&id);
            self.evictions += 1;
        }
        self.by_key.retain(|_, id| self.findings.contains_key(id));
    }
}

/// The findings that `list` has for `pdu`. The list must be sorted by PDU.
fn of_pdu(pdu: PduId, list: &[(PduId, FindingId)], place: &SearchCursor) -> impl Iterator<Item = FindingId> {
    let start = place.partition_point(list, |(of, _)| *of < pdu);
    list[start..]
        .iter()
        .take_while(move |(of, _)| *of == pdu)
        .map(|(_, finding)| *finding)
}
