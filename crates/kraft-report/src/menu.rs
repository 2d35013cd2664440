//! The places of the tables in Wireshark's menu *Kafka*.

/// The submenu with the windows of the table `name`, or `None` if they are at the top level.
pub fn submenu_of(name: &str) -> Option<&'static str> {
    match name {
        "producers" => Some("Producers"),
        "consumers" => Some("Consumers"),
        "groups" | "members" | "offsets" | "rebalances" => Some("Groups"),
        "brokers" | "quorum" | "replication" | "servers" => Some("Cluster"),
        "latency" => Some("Latency"),
        _ => None,
    }
}

/// The path to the window with this `title`, which shows a section of the table `name`: `Kafka > Cluster > Brokers`.
pub(crate) fn path_of(name: &str, title: &str) -> String {
    match submenu_of(name) {
        Some(submenu) => format!("Kafka > {submenu} > {title}"),
        None => format!("Kafka > {title}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tables::layouts;

    #[test]
    fn the_tables_take_eight_entries_at_the_top_level() {
        let mut entries: Vec<&str> = layouts()
            .iter()
            .map(|layout| submenu_of(layout.table).unwrap_or(layout.section.title))
            .collect();
        entries.dedup();
        assert_eq!(
            entries.join(", "),
            "Clients, Errors, Producers, Consumers, Groups, Topics, Cluster, Latency"
        );
    }

    #[test]
    fn a_section_of_several_tables_has_one_path() {
        let paths: Vec<String> = layouts()
            .iter()
            .filter(|layout| layout.section.name == "failed_connections")
            .map(|layout| path_of(layout.table, layout.section.title))
            .collect();
        assert_eq!(paths, ["Kafka > Cluster > Failed connections"; 3]);
    }
}
