//! What the text and the HTML page both derive from a finished report.

pub(crate) mod headline;
pub(crate) mod overview;
pub(crate) mod participants;
pub(crate) mod ranked_events;
mod table_json;
pub(crate) mod table_names;
