//! Carries out a [`Painting`] on the current packet: at once, or from a [`Script`] that was recorded before epan got there.

use std::ffi::c_int;
use std::ops::Range;

use super::buffer::Buffer;
use super::call::Call;
use super::dissectors::Dissector;
use super::exception::Exception;
use super::experts::SeverityLevel;
use super::packet::{PacketInfo, Tree};
use super::painting::{Buffers, NumberedCall, Painting};
use super::steps::Target;
use super::sys;
use super::turn::Global;

static BUFFERS: Global<Buffers> = Global::per_file();

/// A subdissector that is to add children to an item.
#[derive(Clone, Copy)]
pub(crate) struct QueuedCall<'p> {
    pub(crate) dissector: Dissector,
    pub(crate) bytes: Buffer<'p>,
    pub(crate) tree: Option<Tree<'p>>,
}

/// The subdissectors that have to be called after a painting, or its first exception.
type Played<'p> = Result<Vec<QueuedCall<'p>>, Exception>;

impl Painting<'_> {
    /// Paints `bytes` of the current packet.
    #[inline]
    pub(crate) fn run<'p>(call: &Call<'p>, bytes: Buffer<'p>, paint: impl FnOnce(&Painting)) -> Played<'p> {
        let buffers = &mut *BUFFERS.get(&call.turn);
        buffers.queued.get_mut().clear();
        buffers.steps.get_mut().clear();
        let earlier = begin(&mut buffers.steps.get_mut().target, call, bytes);
        let severity = buffers.paint(Some(call.packet), paint);
        let steps = buffers.steps.get_mut();
        steps.run();
        let queued = buffers.queued.get_mut();
        // SAFETY: all steps have run.
        unsafe { finish(&steps.target, call.packet, earlier.zip(severity), queued) }
    }
}

/// Paintings that any thread may record, and that epan's thread plays later.
#[derive(Default)]
pub(crate) struct Script {
    buffers: Buffers,
    paintings: Vec<RecordedPainting>,
}

// SAFETY: the steps have numbers in place of items and buffers. Their pointers are to what is registered, and are only passed on
// with a `Call`, which only exists on epan's thread.
unsafe impl Send for Script {}

struct RecordedPainting {
    steps: Range<usize>,
    queued: Range<usize>,
    /// How many numbers its steps use.
    numbers: u32,
    severity: Option<SeverityLevel>,
}

impl Script {
    /// The number of paintings, which is the index of the next one.
    #[inline]
    pub(crate) const fn len(&self) -> usize {
        self.paintings.len()
    }

    /// The memory that they take, in bytes.
    #[inline]
    pub(crate) fn size(&mut self) -> usize {
        let list = self.buffers.steps.get_mut();
        size_of_val(list.steps.as_slice()) + list.data.len() + size_of_val(self.paintings.as_slice())
    }

    pub(crate) fn clear(&mut self) {
        self.buffers.steps.get_mut().clear();
        self.buffers.queued.get_mut().clear();
        self.paintings.clear();
    }

    /// Adds a painting.
    #[inline]
    pub(crate) fn record(&mut self, paint: impl FnOnce(&Painting)) {
        let lengths = |buffers: &mut Buffers| (buffers.steps.get_mut().steps.len(), buffers.queued.get_mut().len());
        let (first_step, first_call) = lengths(&mut self.buffers);
        let severity = self.buffers.paint(None, paint);
        let (steps, calls) = lengths(&mut self.buffers);
        self.paintings.push(RecordedPainting {
            steps: first_step..steps,
            queued: first_call..calls,
            numbers: self.buffers.steps.get_mut().next_number,
            severity,
        });
    }

    /// Paints `bytes` of the current packet with the painting that has this index.
    #[inline]
    pub(crate) fn play<'p>(&mut self, index: usize, call: &Call<'p>, bytes: Buffer<'p>) -> Played<'p> {
        let (painting, list) = (&self.paintings[index], self.buffers.steps.get_mut());
        if painting.steps.is_empty() {
            return Ok(Vec::new());
        }
        let mut own = BUFFERS.get(&call.turn);
        let target = &mut own.steps.get_mut().target;
        let earlier = begin(target, call, bytes);
        let queued = &self.buffers.queued.get_mut()[painting.queued.clone()];
        // SAFETY: the target has the packet, and these are all steps of one painting. epan checks their ranges against the bytes.
        unsafe {
            target.run(&list.steps[painting.steps.clone()], &list.data, painting.numbers);
            finish(target, call.packet, earlier.zip(painting.severity), queued)
        }
    }
}

/// Aims at `bytes` of the current packet. Returns the severity in the Expert column, if there is such a column.
#[inline]
fn begin<'p>(target: &mut Target, call: &Call<'p>, bytes: Buffer<'p>) -> Option<SeverityLevel> {
    // SAFETY: the pointers are those of the call, and each painting begins anew.
    unsafe { target.begin(call.packet.raw, Tree::raw(call.tree), bytes.raw) };
    call.packet.has_expert_column().then(|| column_severity(call.packet))
}

/// `severities` are the result of [`begin`], and the highest of the painting.
///
/// # Safety
/// All steps of the painting must have been passed to the target.
#[inline]
unsafe fn finish<'p>(
    target: &Target,
    packet: PacketInfo<'p>,
    severities: Option<(SeverityLevel, SeverityLevel)>,
    queued: &[NumberedCall],
) -> Played<'p> {
    target.check()?;
    if let Some((earlier, own)) = severities {
        raise_column_severity(packet, earlier.max(own));
    }
    if queued.is_empty() {
        return Ok(Vec::new());
    }
    // SAFETY: no step has thrown, and their results live as long as the packet.
    let calls = queued.iter().map(|&(dissector, bytes, tree)| unsafe {
        QueuedCall {
            dissector,
            bytes: Buffer::new(target.result(bytes)),
            tree: Tree::new(target.result(tree)),
        }
    });
    Ok(calls.collect())
}

/// The severity in the Expert column.
fn column_severity(packet: PacketInfo) -> SeverityLevel {
    // SAFETY: the packet has columns, and the text is null or ends with NUL.
    unsafe {
        let text = sys::col_get_text((*packet.raw).cinfo, sys::COL_EXPERT as c_int);
        if text.is_null() {
            return SeverityLevel::default();
        }
        SeverityLevel(sys::str_to_val(text, sys::kraft_severity_names(), 0) as c_int)
    }
}

/// epan shows the severity of the last expert item in the column. This restores an earlier one that is higher.
fn raise_column_severity(packet: PacketInfo, highest: SeverityLevel) {
    // SAFETY: the packet has columns, and the name is null or static.
    unsafe {
        let name = sys::try_val_to_str(highest.0 as u32, sys::kraft_severity_names());
        if highest > column_severity(packet) && !name.is_null() {
            sys::col_add_str((*packet.raw).cinfo, sys::COL_EXPERT as c_int, name);
        }
    }
}
