//! The calls from epan into Rust, and the state that outlasts them.

use std::cell::{RefCell, RefMut};
use std::marker::PhantomData;
use std::mem;
use std::sync::OnceLock;

use super::panics::catch_panic;
use super::threads::assert_epan_thread;

/// One call from epan into the plugin.
///
/// Reading or changing a [`Global`] borrows it. A function during which epan may call the plugin again needs it exclusively.
/// So the compiler rejects a borrow of the state across such a function.
pub(crate) struct Turn(PhantomData<*mut ()>);

/// Runs the body of a function that C has called. Returns `None` if it panics.
#[inline]
pub(super) fn enter<T>(body: impl FnOnce(&mut Turn) -> T) -> Option<T> {
    catch_panic(|| body(&mut Turn::new()))
}

impl Turn {
    pub(super) const fn new() -> Turn {
        Turn(PhantomData)
    }
}

/// A function that captures nothing. Many of epan's callbacks get no pointer of ours, so their type has to say what they call.
pub(crate) trait Stateless: Copy + 'static {
    /// The only value of the type. Its caller must have been given one.
    fn conjure() -> Self;
}

impl<F: Copy + 'static> Stateless for F {
    #[inline]
    fn conjure() -> F {
        const { assert!(size_of::<F>() == 0, "a callback must not capture anything") };
        // SAFETY: the type has no bytes, and is `Copy`. The function that has registered the callback had a value of it.
        unsafe { mem::zeroed() }
    }
}

/// State of epan's thread, which is created on its first use.
pub(crate) struct Global<T> {
    state: RefCell<Option<T>>,
    is_per_file: bool,
}

// SAFETY: each access needs a `Turn`, which only exists on epan's thread.
unsafe impl<T> Sync for Global<T> {}

impl<T: Default> Global<T> {
    pub(crate) const fn new() -> Global<T> {
        Global {
            state: RefCell::new(None),
            is_per_file: false,
        }
    }

    /// State that begins anew with each file, because [`drop_file_state`] removes it.
    pub(crate) const fn per_file() -> Global<T> {
        Global {
            state: RefCell::new(None),
            is_per_file: true,
        }
    }

    /// Panics if the state is borrowed already.
    #[inline]
    pub(crate) fn get<'t>(&'static self, turn: &'t Turn) -> RefMut<'t, T> {
        RefMut::map(self.state.borrow_mut(), |state| match state {
            Some(state) => state,
            None => self.create(state, turn),
        })
    }

    /// Removes the state, so that its next use begins anew.
    pub(crate) fn take(&self, _: &Turn) -> Option<T> {
        self.state.take()
    }

    /// If this were inlined, each user would reserve room for the state on its stack.
    #[cold]
    #[inline(never)]
    fn create<'s>(&'static self, state: &'s mut Option<T>, turn: &Turn) -> &'s mut T {
        if self.is_per_file {
            FILE_CLEANUPS.get(turn).push(Box::new(|| drop(self.state.take())));
        }
        state.insert(T::default())
    }
}

/// A function for each [`Global::per_file`] that is in use, which removes its state.
static FILE_CLEANUPS: Global<Vec<Box<dyn FnOnce()>>> = Global::new();

/// Removes the state of each [`Global::per_file`].
pub(crate) fn drop_file_state(turn: &Turn) {
    for cleanup in FILE_CLEANUPS.take(turn).unwrap_or_default() {
        cleanup();
    }
}

/// What was registered with epan. It is set once, and never freed.
pub(crate) struct Registered<T>(OnceLock<T>);

// SAFETY: only epan's thread uses what was registered, which a debug build checks.
unsafe impl<T> Sync for Registered<T> {}

impl<T> Registered<T> {
    pub(crate) const fn new() -> Registered<T> {
        Registered(OnceLock::new())
    }

    /// Only the first call has an effect.
    pub(crate) fn set(&self, value: T) {
        self.0.get_or_init(|| value);
    }

    /// Panics if it was not set.
    #[inline]
    pub(crate) fn get(&self) -> &T {
        assert_epan_thread();
        self.0.get().expect("epan registers the plugin before it uses it")
    }

    /// For what can only be looked up when all plugins are registered.
    #[inline]
    pub(crate) fn get_or_init(&self, look_up: impl FnOnce() -> T) -> &T {
        assert_epan_thread();
        self.0.get_or_init(look_up)
    }
}
