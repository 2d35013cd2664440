//! Safe wrappers of epan's types and functions. All `unsafe` code of the project is in this folder.
//!
//! # Why they are safe
//!
//! - **Threads.** epan registers, dissects and draws in one thread. The thread that reads ahead only records a [`Script`].
//!   It gets *frozen* copies of the flags that epan changes, and a debug build panics if it reads any other state of epan.
//! - **Exceptions.** epan throws with `longjmp`, which must not cross a Rust frame. So `build.rs` only binds functions that do
//!   not throw. Any other is an action of a [`Call`], a step of a [`Painting`], or has a `kraft_try_` function in C.
//! - **Panics.** Each function that C calls runs its body with [`enter`](turn::enter).
//! - **Lifetimes.** epan frees buffers and trees after their packet, so their wrappers only live for one callback. What is
//!   registered is never freed.
//! - **Calls back into the plugin.** Whatever may make one needs a `&mut` [`Turn`], and all shared state borrows that.
//!
//! A function that exists in only some versions would keep Wireshark from saying that the plugin is for another one, so few are
//! used.

// The widths of numbers and of booleans differ between the versions of Wireshark.
#![allow(clippy::unnecessary_cast, clippy::useless_conversion)]

mod buffer;
mod call;
mod caller;
mod conversation;
mod dissectors;
mod entry_points;
mod exception;
mod experts;
mod fields;
pub(super) mod gui;
mod objects;
mod packet;
mod painting;
mod panics;
mod playing;
mod preferences;
pub(super) mod program;
mod protocol;
mod statistics;
mod steps;
mod sys;
mod table_window;
pub(super) mod taps;
mod text;
mod text_window;
pub(super) mod threads;
mod toolbar;
mod turn;

pub(super) use self::buffer::Buffer;
pub(super) use self::call::{Call, Outcome, PduReader};
pub(super) use self::caller::{Caller, CallingLayer, TcpInfo};
pub(super) use self::conversation::{Conversation, TcpState, tcp_stream_count};
pub(super) use self::dissectors::{Dissector, Heuristic, NameTable, PortTable};
pub(super) use self::entry_points::DissectorFunction;
pub(super) use self::exception::Exception;
pub(super) use self::experts::{ExpertRow, RegisteredExpert, SeverityLevel};
pub(super) use self::fields::{FieldDescription, FieldSet, HeaderField, Subtree, register_fields};
pub(super) use self::objects::{ObjectSink, register_export_objects};
pub(super) use self::packet::{Address, PacketInfo, PacketSlot, TextSlot, Tree};
pub(super) use self::painting::{Item, MAX_LABEL_LEN, Painting};
pub(super) use self::panics::{catch_panic, is_asked_by_test, panic_for_test};
pub(super) use self::playing::{QueuedCall, Script};
pub(super) use self::preferences::{
    FlagPreference, NumberPreference, PathPreference, PortsPreference, PreferenceModule, PreferenceTexts,
    table_has_rows,
};
pub(super) use self::protocol::Protocol;
pub(super) use self::statistics::{ResponseTimes, StatisticsTree, register_response_times, register_tree};
pub(super) use self::table_window::{TableColumn, TableDescription, TableListener, TableWindow};
pub(super) use self::text_window::TextWindow;
pub(super) use self::toolbar::{Selector, Toolbar};
pub(super) use self::turn::{Global, Registered, Turn, drop_file_state};
