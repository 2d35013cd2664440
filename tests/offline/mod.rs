//! Tests of the library and of the command `kraftshark`, as their users call them.

mod api;
#[cfg(target_os = "linux")]
mod capture;
mod command;
mod encrypted;
mod files;
mod mask;
mod memory;
mod messages;
mod news;
mod page;
mod report;
mod slow;
mod tcp;
mod timeline;
mod variants;
mod verdict;
