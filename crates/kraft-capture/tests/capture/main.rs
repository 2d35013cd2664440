//! Tests of capture files, TCP reassembly without Wireshark, extracts, and the decoder of single messages.

mod damaged;
mod decoder;
mod early_ends;
mod encapsulation;
mod encode;
mod extract;
mod files;
mod hostile_memory;
mod late_names;
mod load_balancer;
mod memory;
mod newer_versions;
mod parts;
mod redact;
mod resets;
mod several_files;
mod tcp;
mod time_range;
mod tls;
