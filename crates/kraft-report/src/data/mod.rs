//! The report as data, which is also its stored form: JSON in format 4. Each later release must still read what an earlier
//! one has written, so a new field needs a default. `tests/stored` has such files.

pub(crate) mod cell;
pub(crate) mod entry;
pub(crate) mod event;
pub(crate) mod file_frames;
pub(crate) mod newer_versions;
pub(crate) mod not_read;
pub(crate) mod report;
pub(crate) mod rule_name;
pub(crate) mod timeline;
