//! The error codes in a message, at any depth.

use super::model::Message;
use super::values::Names;
use crate::bytes::tape::{Event, Value, View};

/// An error code in a message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ErrorCode {
    /// Its field.
    pub(crate) ord: u16,
    /// The code. 0 means success.
    pub(crate) code: i64,
}

/// The error codes in a message, also those that mean success. If all of them do, there are none here, and nothing is searched.
pub(crate) fn error_codes<'a>(message: &'static Message, view: &View<'a>) -> impl Iterator<Item = ErrorCode> + use<'a> {
    let (fields, events) = (message.fields(), if view.refuses() { view.events() } else { &[] });
    events.iter().filter_map(move |event| match *event {
        Event::Leaf { field, value: Value::Int(code), .. } if field.message == message.id => {
            let is_code = fields.get(usize::from(field.ord))?.names == Names::ErrorCodes;
            is_code.then_some(ErrorCode { ord: field.ord, code })
        }
        _ => None,
    })
}
