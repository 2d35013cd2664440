//! Registers an expert item for each fault and each rule.

use std::ffi::{CString, c_char, c_int};
use std::mem;

use foldhash::HashMap;
use kraft_datum::DATUM_EXPERT_INFOS;
use kraft_diagnosis::checks::expert_rules;
use kraft_protocol::bytes::{ExpertGroup, ExpertInfo, FAULT_EXPERT_INFOS, Severity};
use kraft_protocol::schema::generated;
use kraft_report::MARK_EXPERT_INFOS;

use crate::epan::registry::{ExpertRow, INTERNAL_ERROR, RegisteredExpert};
use crate::epan::sys;

/// Registers all expert items, and returns them by their names.
///
/// # Safety
/// Call this only during epan's registration.
pub(super) unsafe fn register_experts() -> HashMap<&'static str, RegisteredExpert> {
    let mut infos: Vec<&'static ExpertInfo> = FAULT_EXPERT_INFOS.iter().collect();
    infos.extend(&DATUM_EXPERT_INFOS);
    infos.extend(&MARK_EXPERT_INFOS);
    infos.push(&INTERNAL_ERROR);
    for rule in expert_rules() {
        // Some messages share rules.
        if infos.iter().all(|info| info.name != rule.info.name) {
            infos.push(&rule.info);
        }
    }

    let items: Vec<sys::ei_register_info> = infos
        .iter()
        .map(|info| expert_register_info(info, leak_c_string(info.summary)))
        .collect();
    let first = items.leak().as_mut_ptr();
    // SAFETY: as the caller promises. The array and everything in it are leaked, and the indexes are valid.
    unsafe {
        sys::kraft_register_experts(first, infos.len() as c_int);
        infos
            .iter()
            .enumerate()
            .map(|(index, info)| (info.name, RegisteredExpert::new(first.add(index))))
            .collect()
    }
}

/// Registers copies of the expert item of a mark, so that each of the first problems or warnings gets its own row in
/// *Expert Information*. Later entries share a row.
///
/// # Safety
/// Call this only during epan's registration.
pub(super) unsafe fn register_mark_rows(info: &ExpertInfo) -> Vec<ExpertRow> {
    const ROWS: usize = 20;

    let mut rows = Vec::new();
    for _ in 0..ROWS {
        let mut text = Box::new([0; ExpertRow::CAPACITY]);
        text[..info.summary.len()].copy_from_slice(info.summary.as_bytes());
        let summary = Box::into_raw(text);
        let item = Box::into_raw(Box::new(expert_register_info(info, summary.cast())));
        // SAFETY: as the caller promises. The item and everything in it are leaked.
        let expert = unsafe {
            sys::kraft_register_experts(item, 1);
            RegisteredExpert::new(item)
        };
        rows.push(ExpertRow { expert, summary });
    }
    rows
}

/// Copies a text to a C string that is never freed.
fn leak_c_string(text: &str) -> *const c_char {
    CString::new(text).unwrap_or_default().into_raw()
}

/// The registration data of an expert item. Its name is leaked.
fn expert_register_info(info: &ExpertInfo, summary: *const c_char) -> sys::ei_register_info {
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
            name: leak_c_string(&[generated::EXPERT, info.name].concat()),
            group: group as c_int,
            severity: severity as c_int,
            summary,
            // SAFETY: the other members are numbers and pointers, which epan fills in (EXPFILL in expert.h).
            ..unsafe { mem::zeroed() }
        },
    }
}
