//! Tests of capture files, TCP reassembly without Wireshark, extracts, and the decoder of single messages.

mod damaged;
mod decoder;
mod encapsulation;
mod extract;
mod files;
mod hostile_memory;
mod memory;
mod redact;
mod tcp;
mod tls;
