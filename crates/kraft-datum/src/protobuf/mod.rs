//! Protocol Buffers: `.proto` files, the wire format, and the choice of a message.
//!
//! The parser is our own, and has only the part of the grammar that decoding needs. `protobuf-parse` only reads from disk
//! and lacks editions, `protox` is not compatible with GPL 2, and `tree-sitter-proto` does not say why it rejects a file, and takes
//! quadratic time for unclosed comments.

pub(crate) mod builtin;
pub(crate) mod guess;
mod lexer;
pub(crate) mod linker;
mod options;
pub(crate) mod parser;
pub(crate) mod reader;
pub(crate) mod selection;
pub(crate) mod syntax;
pub(crate) mod types;
pub(crate) mod wire;
