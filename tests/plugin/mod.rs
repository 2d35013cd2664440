//! Tests of the plugin in a real tshark.

mod bounds;
mod connect;
mod cost;
mod cut_packets;
mod damaged_batches;
mod failing_items;
mod floods;
mod found;
mod golden;
mod kafka_port;
mod large_cluster;
mod leaks;
mod messages;
mod odd_names;
mod packaging;
mod pages;
mod report;
mod scripts;
mod secrets;
mod statistics;
mod story;
mod topics;
mod traffic;
mod transport;
mod tshark;
mod verdict;
