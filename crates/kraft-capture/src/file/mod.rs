//! The packets of capture files, merged by time.

pub(crate) mod capture_file;
pub(crate) mod file_type;
pub(crate) mod merge;
pub(crate) mod origins;
pub(crate) mod packet;
pub(crate) mod pcapng;
pub(crate) mod points;
pub(crate) mod progress;
pub(crate) mod ring;
pub(crate) mod search_progress;
pub(crate) mod source;
pub(crate) mod time_bound;
pub(crate) mod time_selection;
