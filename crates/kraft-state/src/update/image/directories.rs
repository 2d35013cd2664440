//! Follows the log directories in DescribeLogDirs responses.

use std::collections::BTreeMap;

use foldhash::HashSet;
use kraft_protocol::schema::error_codes::code;
use kraft_protocol::util::{Name, NameKind, NameTable, limits};
use kraft_protocol::views::DescribeLogDirsResponse;

use crate::facts::{Facts, RequestInfo};
use crate::model::image::observed::DescribedDirectory;
use crate::state::State;

pub(super) fn on_response(facts: &Facts, response: DescribeLogDirsResponse, state: &mut State) {
    let (observed, names) = state.observed_mut(facts);
    let mut described = read_directories(facts, response, names);
    if described.is_empty() {
        return;
    }
    let listed: HashSet<(Name, i32)> = described
        .values()
        .flat_map(|directory| directory.partitions.iter().copied())
        .collect();
    let known = observed.directories.entry(facts.server);
    for (path, mut before) in std::mem::take(known) {
        let Some(now) = described.get_mut(&path).filter(|now| !now.has_all) else {
            continue;
        };
        // A directory that has failed lists nothing, and a request for some partitions says nothing about the others.
        for partition in &listed {
            before.partitions.remove(partition);
        }
        if !before.partitions.is_empty() && before.partitions.len() < limits::PARTITIONS {
            before.partitions.extend(now.partitions.drain());
            now.partitions = before.partitions;
            now.listed_frame = before.listed_frame;
            now.has_all = before.has_all;
        }
    }
    *known = described;
}

/// The directories in a response, by their paths.
fn read_directories(
    facts: &Facts,
    response: DescribeLogDirsResponse,
    names: &NameTable,
) -> BTreeMap<Name, DescribedDirectory> {
    let mut directories = BTreeMap::new();
    for result in response.results().take(limits::REGISTRATION_ENTRIES) {
        let (Some(path), Some(error)) = (result.log_dir(), result.error_code()) else {
            continue;
        };
        let mut directory = DescribedDirectory {
            is_offline: i64::from(error) == const { code("KAFKA_STORAGE_ERROR") },
            is_cordoned: result.is_cordoned() == Some(true),
            frame: facts.frame,
            listed_frame: facts.frame,
            has_all: error == 0 && matches!(facts.request_info, RequestInfo::AllLogDirs),
            ..DescribedDirectory::default()
        };
        for topic in result.topics() {
            let name = names.intern(NameKind::Topic, topic.name().unwrap_or_default());
            for partition in topic.partitions() {
                let set = if partition.is_future_key() == Some(true) {
                    &mut directory.arriving
                } else {
                    &mut directory.partitions
                };
                set.extend(partition.partition_index().map(|index| (name, index)));
            }
        }
        directories.insert(names.intern(NameKind::Path, path), directory);
    }
    directories
}
