//! The places of the tables in Wireshark's menu *Kafka*.

/// A submenu with the windows of some sections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Submenu {
    /// What producers have sent.
    Producers,
    /// What consumers have fetched.
    Consumers,
    /// Consumer groups.
    Groups,
    /// Brokers, controllers, and the connections to them.
    Cluster,
    /// Where the time of requests goes.
    Latency,
}

impl Submenu {
    /// The label in the menu.
    pub const fn name(self) -> &'static str {
        match self {
            Submenu::Producers => "Producers",
            Submenu::Consumers => "Consumers",
            Submenu::Groups => "Groups",
            Submenu::Cluster => "Cluster",
            Submenu::Latency => "Latency",
        }
    }
}

/// The path to the window with this `title`: `Kafka > Cluster > Brokers`.
pub(crate) fn path_of(submenu: Option<Submenu>, title: &str) -> String {
    match submenu {
        Some(submenu) => format!("Kafka > {} > {title}", submenu.name()),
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
            .map(|layout| layout.section.submenu.map_or(layout.section.title, Submenu::name))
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
            .map(|layout| path_of(layout.section.submenu, layout.section.title))
            .collect();
        assert_eq!(paths, ["Kafka > Cluster > Failed connections"; 3]);
    }
}
