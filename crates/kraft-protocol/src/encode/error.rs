//! The reason why JSON cannot be encoded, with the path to its place.

use std::fmt;

/// What is wrong at one place in the JSON of a message. It is displayed as `body.Listeners[0].Port: is 70000, but ...`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodeError(Box<Details>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Details {
    /// Each key in it has a dot before it.
    path: String,
    text: String,
}

pub(super) type Result<T> = std::result::Result<T, EncodeError>;

impl EncodeError {
    /// An error about the current value. The `text` begins with a verb, of which the value is the subject.
    #[cold]
    pub fn new(text: impl Into<String>) -> EncodeError {
        EncodeError(Box::new(Details {
            path: String::new(),
            text: text.into(),
        }))
    }

    /// An error about a key of the current object.
    #[cold]
    pub fn of_key(key: &str, text: impl Into<String>) -> EncodeError {
        EncodeError::new(text).inside(format_args!(".{key}"))
    }

    /// The error for a key whose value is another one than `other` implies.
    #[cold]
    pub(super) fn disagreement(key: &str, other: &str) -> EncodeError {
        EncodeError::of_key(
            key,
            format!("disagrees with {other}. Change both, or remove one of them"),
        )
    }

    #[cold]
    fn inside(mut self, step: fmt::Arguments) -> EncodeError {
        self.0.path = format!("{step}{}", self.0.path);
        self
    }
}

impl fmt::Display for EncodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.path.strip_prefix('.') {
            Some(path) => write!(f, "{path}: {}", self.0.text),
            None => write!(f, "the message {}", self.0.text),
        }
    }
}

impl std::error::Error for EncodeError {}

/// Extends the path of an error on its way up.
pub(super) trait ErrorPath {
    /// The error is in the value of this key.
    fn in_key(self, key: &str) -> Self;
    /// The error is in this element of an array.
    fn in_element(self, index: usize) -> Self;
}

impl<T> ErrorPath for Result<T> {
    #[inline]
    fn in_key(self, key: &str) -> Self {
        self.map_err(|error| error.inside(format_args!(".{key}")))
    }

    #[inline]
    fn in_element(self, index: usize) -> Self {
        self.map_err(|error| error.inside(format_args!("[{index}]")))
    }
}
