//! Registered expert items. epan keeps pointers to their descriptions, so these are leaked on purpose.

use std::ffi::{c_char, c_int};

use kraft_protocol::bytes::{ExpertGroup, ExpertInfo, Severity};
use kraft_protocol::schema::generated;

use super::exception::{Exception, catching};
use super::fields::HeaderField;
use super::protocol::Protocol;
use super::sys;
use super::text::leak;
use super::threads::assert_epan_thread;

/// The severity of an expert item in epan. The default is below all others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SeverityLevel(pub(super) c_int);

impl SeverityLevel {
    pub(crate) const ERROR: SeverityLevel = SeverityLevel(sys::PI_ERROR as c_int);

    /// The highest one in the file so far, which Wireshark's status bar shows.
    #[inline]
    pub(crate) fn highest_in_file() -> SeverityLevel {
        // SAFETY: the function only reads a number.
        SeverityLevel(unsafe { sys::expert_get_highest_severity() })
    }
}

/// A registered expert item. epan and the user's preferences may change its settings.
#[derive(Clone, Copy)]
pub(crate) struct RegisteredExpert {
    raw: *mut sys::ei_register_info,
    /// Its severity and whether it is referenced, if it does not follow epan.
    frozen: Option<(SeverityLevel, bool)>,
}

// SAFETY: registered items are never freed. Only epan's thread reads what it changes of them, which a debug build checks.
unsafe impl Send for RegisteredExpert {}
// SAFETY: as above.
unsafe impl Sync for RegisteredExpert {}

impl RegisteredExpert {
    /// A copy that keeps the current settings, on any thread.
    pub(crate) fn frozen(self) -> RegisteredExpert {
        RegisteredExpert {
            frozen: Some((self.severity(), self.is_referenced())),
            ..self
        }
    }

    /// Whether a filter, column or output option names its field.
    pub(crate) fn is_referenced(self) -> bool {
        self.frozen
            .map_or_else(|| self.hf().is_referenced(), |(_, is_referenced)| is_referenced)
    }

    /// Registers expert items, and returns them in the same order.
    pub(crate) fn register(infos: &[&ExpertInfo]) -> Result<Vec<RegisteredExpert>, Exception> {
        let items = infos.iter().map(|info| register_info(info, leak(info.summary)));
        register(items.collect())
    }

    /// The identifier that epan's functions need.
    pub(super) fn ids(self) -> *mut sys::expert_field {
        // SAFETY: registered items are never freed.
        unsafe { (*self.raw).ids }
    }

    /// The filter field of the expert item.
    pub(crate) fn hf(self) -> HeaderField {
        // SAFETY: registered items are never freed, and epan has registered this field.
        HeaderField(unsafe { &raw const (*self.raw).eiinfo.hf_info.hfinfo })
    }

    /// Users can change it.
    pub(crate) fn severity(self) -> SeverityLevel {
        if let Some((severity, _)) = self.frozen {
            return severity;
        }
        assert_epan_thread();
        // SAFETY: registered items are never freed.
        SeverityLevel(unsafe { (*self.raw).eiinfo.severity })
    }
}

fn register(items: Vec<sys::ei_register_info>) -> Result<Vec<RegisteredExpert>, Exception> {
    let count = items.len();
    let first = items.leak().as_mut_ptr();
    // SAFETY: the array and everything in it are leaked, and the indexes are valid.
    unsafe {
        catching(|caught| sys::kraft_try_register_experts(Protocol::own().0, first, count as c_int, caught))?;
        Ok((0..count)
            .map(|index| RegisteredExpert {
                raw: first.add(index),
                frozen: None,
            })
            .collect())
    }
}

fn register_info(info: &ExpertInfo, summary: *const c_char) -> sys::ei_register_info {
    let group = match info.group {
        ExpertGroup::Malformed => sys::PI_MALFORMED,
        ExpertGroup::Protocol => sys::PI_PROTOCOL,
        ExpertGroup::Undecoded => sys::PI_UNDECODED,
        ExpertGroup::Request => sys::PI_REQUEST_CODE,
        ExpertGroup::Response => sys::PI_RESPONSE_CODE,
        ExpertGroup::Sequence => sys::PI_SEQUENCE,
    };
    let severity = match info.severity {
        Severity::Chat => sys::PI_CHAT,
        Severity::Note => sys::PI_NOTE,
        Severity::Warn => sys::PI_WARN,
        Severity::Error => sys::PI_ERROR,
    };
    sys::ei_register_info {
        ids: Box::leak(Box::new(sys::expert_field { ei: -1, hf: -1 })),
        eiinfo: sys::expert_field_info {
            name: leak(&[generated::EXPERT, info.name].concat()),
            group: group as c_int,
            severity: severity as c_int,
            summary,
            // epan fills in the other members (EXPFILL in expert.h).
            ..Default::default()
        },
    }
}

/// An expert item that stands for one entry of the report. *Expert Information* groups by item, and labels each group with
/// the registered summary. epan keeps only the pointer to that text, so the plugin can rewrite it for each capture.
pub(crate) struct ExpertRow {
    expert: RegisteredExpert,
    /// The leaked buffer that was registered as the summary.
    summary: *mut [u8; ExpertRow::CAPACITY],
}

impl ExpertRow {
    /// The size of the summary with its NUL, in bytes.
    const CAPACITY: usize = 240;

    /// Registers a further copy of an expert item.
    pub(crate) fn register(info: &ExpertInfo) -> Result<ExpertRow, Exception> {
        let mut text = Box::new([0; ExpertRow::CAPACITY]);
        text[..info.summary.len()].copy_from_slice(info.summary.as_bytes());
        let summary = Box::into_raw(text);
        let expert = register(vec![register_info(info, summary.cast())])?[0];
        Ok(ExpertRow { expert, summary })
    }

    /// Sets the summary, which must fit, and the severity that the user has chosen for all marks. Returns the item.
    pub(crate) fn relabel(&self, summary: &str, severity: SeverityLevel) -> RegisteredExpert {
        let bytes = summary.as_bytes();
        // SAFETY: the buffer and the item are never freed, and epan and the GUI only read them on this thread.
        unsafe {
            let buffer = &mut *self.summary;
            buffer[bytes.len()] = 0;
            buffer[..bytes.len()].copy_from_slice(bytes);
            (*self.expert.raw).eiinfo.severity = severity.0;
        }
        self.expert
    }
}
