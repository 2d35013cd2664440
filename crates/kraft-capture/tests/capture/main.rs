//! Tests of capture files, TCP reassembly without Wireshark, and extracts.

mod encapsulation;
mod extract;
mod files;
mod hostile_memory;
mod memory;
mod tcp;
mod tls;
