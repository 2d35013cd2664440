//! Tests that the files which users have stored with earlier releases open whole.
//!
//! Each folder has what that release wrote. Never change or regenerate these files: if a test fails, so does a user's file.
//!
//! | file | written by |
//! | --- | --- |
//! | `0.6.0/report.json` | `kraftshark --json captures/faults/clients-record-without-key.pcap` |
//! | `0.7.0/report.json` | `kraftshark --json captures/faults/report-unknown-magic-byte.pcap` |
//! | `0.7.0/NAME.baseline` | `kraftshark baseline captures/runs/NAME.pcap` |
//! | `0.7.0/extract.pcapng` | `kraftshark extract captures/tls/split-prefix.pcapng` |
//! | `0.7.0/extract.COMMAND.jsonl` | `kraftshark COMMAND` for that extract |
//! | `0.7.0/preferences` | `tshark -G currentprefs` with each preference changed; these are the plugin's lines |
//! | `0.7.0/profile` | `install.sh`, which copies `packaging/profile/KRaft` |
//! | `0.8.0/report.json` | `kraftshark --json captures/faults/{clients-wrong-address.pcap,limit-lowered.pcap.zst}` |
//! | `0.8.0/extract.*` | the same commands as for 0.7.0 |
//! | `0.8.0/decode.json` | `kraftshark decode --json` for a BrokerRegistration and its response |
//! | `0.9.0/report.json` | `kraftshark --json captures/{cluster/restart-without-disk,faults/retries-used-up}.pcap.zst` |
//! | `0.9.0/crash-and-disk.baseline` | `kraftshark baseline captures/cluster/crash-and-disk.pcap.zst` |
//! | `0.9.0/extract.*`, `0.9.0/preferences`, `0.9.0/profile` | the same commands as for 0.7.0 |
//! | `0.9.0/encode.jsonl` | `kraftshark messages` for some messages of the bundled captures, and two short lines |
//! | `0.9.0/encode.hex` | `kraftshark encode` for that file |
//! | `0.9.0/records.pcapng`, `0.9.0/records.jsonl` | `kraftshark records captures/records/shop.pcap` for two clients, with and without `-w` |
//! | `0.9.0/metadata-records.pcapng` | `kraftshark records -w` for `captures/cluster/__cluster_metadata-0/*131*.checkpoint` |

mod command;
#[cfg(feature = "plugin")]
mod plugin;

use std::fs;

use kraft_testing::files::in_repository;

/// The text of a file in this folder.
fn read(path: &str) -> String {
    fs::read_to_string(in_repository("tests/stored").join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}
