//! Tests that the README and the pages in `docs` are true.

mod example;
mod from_git;
mod incident;
mod limits;
#[cfg(feature = "plugin")]
pub(crate) mod pages;
mod readme;
mod resend;
mod testing_page;
