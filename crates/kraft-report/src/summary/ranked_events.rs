//! Chooses the events that a report shows if it cannot show all.

use kraft_protocol::util::OrderBy;

use crate::data::event::Event;

/// An event, and the part of its text that is shown.
pub(crate) type ShownEvent<'a> = (&'a Event, &'a str);

/// Splits events into the `limit` most important ones, and the others. Among equals, the latest are kept. Both parts stay
/// in their order.
pub(crate) fn split_by_importance<'a>(events: &[ShownEvent<'a>], limit: usize) -> [Vec<ShownEvent<'a>>; 2] {
    let mut others: Vec<(usize, ShownEvent)> = events.iter().copied().enumerate().collect();
    others.order_by(|(_, (event, _))| event.importance);
    let kept = others.split_off(events.len().saturating_sub(limit));
    [kept, others].map(|mut part| {
        part.order_by(|(index, _)| *index);
        part.into_iter().map(|(_, event)| event).collect()
    })
}
