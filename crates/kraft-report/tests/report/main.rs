//! Tests of the report and its tables, on synthetic scenarios and on captures.

mod brief;
mod changes;
mod events;
mod headline;
mod html;
mod ledger;
mod mask;
mod metadata_log;
mod numbers;
mod overview;
mod parts;
mod preceding;
mod produced;
mod proof;
mod quorum;
mod rebalances;
mod recordings;
mod scope;
mod tables;
mod timeline;
mod updates;
