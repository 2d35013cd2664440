//! Tests that an extract has no records, credentials and names, and can still be read. Each search for a leak is also run on an
//! extract with payloads, in which it has to succeed.

mod damaged;
mod guesses;
mod messages;
mod names;
mod packets;
mod tls;
