//! Tells the user of a reader about the searches that run ahead of its frames.

use std::cell::RefCell;
use std::rc::Rc;

use super::progress::ReaderProgress;

/// The argument of the function that is given to [`Reader::on_name_search`](crate::Reader::on_name_search).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NameSearchEvent {
    /// A search has read on. When it stops, the position equals the size. A later frame may start it again.
    Progress(ReaderProgress),
    /// A topic is selected by its name, but a stream cannot be searched. The text is for the user, and has the remedy.
    Warning(String),
}

type Handler = dyn FnMut(NameSearchEvent);

/// Passes the events of one search on. Its clones share the user's function.
#[derive(Clone, Default)]
pub(crate) struct SearchProgress {
    handler: Option<Rc<RefCell<Handler>>>,
    /// The position that was passed on last.
    position: u64,
    /// The size of the files, if the search has read on since it last stopped.
    running_to: Option<u64>,
}

impl SearchProgress {
    pub(crate) fn new(handler: impl FnMut(NameSearchEvent) + 'static) -> SearchProgress {
        SearchProgress {
            handler: Some(Rc::new(RefCell::new(handler))),
            ..SearchProgress::default()
        }
    }

    /// Reports how many bytes of the files were read, if that has changed.
    pub(crate) fn update(&mut self, (position, size): (u64, Option<u64>)) {
        if position != self.position {
            self.position = position;
            self.running_to = size;
            self.notify(NameSearchEvent::Progress(ReaderProgress::at(position, size)));
        }
    }

    /// Reports that the search has stopped, if it was reported to run.
    pub(crate) fn stop(&mut self) {
        if let Some(size) = self.running_to.take() {
            self.notify(NameSearchEvent::Progress(ReaderProgress::at(size, Some(size))));
        }
    }

    pub(crate) fn warn(&self, text: String) {
        self.notify(NameSearchEvent::Warning(text));
    }

    fn notify(&self, event: NameSearchEvent) {
        if let Some(handler) = &self.handler {
            handler.borrow_mut()(event);
        }
    }
}
