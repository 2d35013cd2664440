//! A toolbar of the main window, with lists to choose from and buttons.

use std::cell::RefCell;
use std::ffi::{CString, c_void};
use std::ptr;

use super::gui::functions;
use super::sys;
use super::text::{c_string, copy};
use super::turn::{Turn, enter};

#[derive(Clone, Copy)]
pub(crate) struct Toolbar(*mut sys::kraft_toolbar);

impl Toolbar {
    /// Returns `None` in a program without toolbars.
    pub(crate) fn register(label: &str) -> Option<Toolbar> {
        // SAFETY: the function copies the label, which is not empty.
        Some(Toolbar(unsafe {
            functions().register_toolbar?(c_string(label).as_ptr())
        }))
    }

    /// Adds a list. Its `first` choice always stays, and has an empty value. `action` gets the value that the user chooses.
    pub(crate) fn add_selector<F: Fn(&mut Turn, &str) + 'static>(
        self,
        label: &str,
        tooltip: &str,
        first: &'static str,
        action: F,
    ) -> Option<Selector> {
        /// # Safety
        /// `choice` must point to a `kraft_toolbar_value`, and `action` to an `F`.
        unsafe extern "C" fn choose<F: Fn(&mut Turn, &str)>(_: *mut c_void, choice: *mut c_void, action: *mut c_void) {
            // SAFETY: as the caller promises. The value is copied before the action can replace the choices.
            enter(|turn| unsafe {
                let value = copy((*choice.cast::<sys::kraft_toolbar_value>()).value);
                (*action.cast::<F>())(turn, &value);
            });
        }

        // Wireshark fills each new widget from the list that it has got first.
        let initial = Box::leak(Box::new(ChoiceList::new(first, [])));
        let entry = self.add(
            sys::KRAFT_SELECTOR,
            [label, tooltip],
            initial.head(),
            choose::<F>,
            action,
        )?;
        Some(Selector {
            entry,
            first,
            choices: RefCell::new(None),
        })
    }

    pub(crate) fn add_button<F: Fn(&mut Turn) + 'static>(self, label: &str, tooltip: &str, action: F) {
        /// # Safety
        /// `action` must point to an `F`.
        unsafe extern "C" fn click<F: Fn(&mut Turn)>(_: *mut c_void, _: *mut c_void, action: *mut c_void) {
            // SAFETY: as the caller promises.
            enter(unsafe { &*action.cast::<F>() });
        }

        self.add(sys::KRAFT_BUTTON, [label, tooltip], ptr::null_mut(), click::<F>, action);
    }

    /// `callback` gets a pointer to `action`. `choices` must be null, or never be freed.
    fn add<F>(
        self,
        kind: sys::kraft_toolbar_item,
        texts: [&str; 2],
        choices: *mut sys::GList,
        callback: unsafe extern "C" fn(*mut c_void, *mut c_void, *mut c_void),
        action: F,
    ) -> Option<*mut sys::kraft_toolbar> {
        let [label, tooltip] = texts.map(c_string);
        // SAFETY: the toolbar is registered, the function copies the texts, and the action is leaked.
        Some(unsafe {
            functions().add_toolbar_entry?(
                self.0,
                kind,
                label.as_ptr(),
                ptr::null(),
                tooltip.as_ptr(),
                false.into(),
                choices,
                false.into(),
                ptr::null(),
                Some(callback),
                Box::into_raw(Box::new(action)).cast(),
            )
        })
    }
}

/// A list in a toolbar. Its methods do not call its action.
pub(crate) struct Selector {
    entry: *mut sys::kraft_toolbar,
    first: &'static str,
    /// The widget has pointers into these.
    choices: RefCell<Option<ChoiceList>>,
}

impl Selector {
    /// Replaces the choices after the first one. Each has a label and a value.
    pub(crate) fn set_choices(&self, _: &Turn, choices: impl IntoIterator<Item = [String; 2]>) {
        let Some(update) = functions().update_toolbar_data else {
            return;
        };
        let mut list = ChoiceList::new(self.first, choices);
        // SAFETY: the widget drops its pointers into the old list, and the new one stays until it is replaced in the same way.
        unsafe { update(self.entry, list.head().cast(), true.into()) };
        self.choices.replace(Some(list));
    }

    pub(crate) fn select_first(&self, _: &Turn) {
        if let Some(update) = functions().update_toolbar_value {
            // SAFETY: the function only reads the text.
            unsafe { update(self.entry, c"".as_ptr().cast_mut().cast(), true.into()) };
        }
    }
}

/// A list of GLib in memory of Rust. It can be moved, because all that it points to is on the heap.
struct ChoiceList {
    _texts: Vec<[CString; 2]>,
    _values: Vec<sys::kraft_toolbar_value>,
    nodes: Vec<sys::GList>,
}

impl ChoiceList {
    fn new(first: &str, others: impl IntoIterator<Item = [String; 2]>) -> ChoiceList {
        let all = [[first.to_owned(), String::new()]].into_iter().chain(others);
        let texts = Vec::from_iter(all.map(|choice| choice.map(|text| c_string(&text))));
        let mut values = Vec::from_iter(texts.iter().map(|[label, value]| sys::kraft_toolbar_value {
            value: value.as_ptr().cast_mut(),
            display: label.as_ptr().cast_mut(),
            is_default: false.into(),
        }));
        let mut nodes: Vec<sys::GList> = Vec::with_capacity(values.len());
        let (first_node, first_value) = (nodes.as_mut_ptr(), values.as_mut_ptr());
        let node_at = |index: usize| {
            if index < texts.len() {
                first_node.wrapping_add(index)
            } else {
                ptr::null_mut()
            }
        };
        nodes.extend((0..texts.len()).map(|index| sys::GList {
            data: first_value.wrapping_add(index).cast(),
            next: node_at(index + 1),
            prev: node_at(index.wrapping_sub(1)),
        }));
        ChoiceList {
            _texts: texts,
            _values: values,
            nodes,
        }
    }

    const fn head(&mut self) -> *mut sys::GList {
        self.nodes.as_mut_ptr()
    }
}
