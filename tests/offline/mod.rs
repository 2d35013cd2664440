//! Tests of capture files, TCP reassembly without Wireshark, and extracts.

mod encapsulation;
mod extract;
mod files;
mod tcp;
mod tls;
