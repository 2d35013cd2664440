//! Selects the connections and DNS lookups of an extract.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};

use foldhash::HashSet;
use kraft_diagnosis::{Component, Diagnosis, EntryGroup, JudgedCapture, JudgedEpisode};
use kraft_report::{Entry, Labels, Narrowing, Report, Scope};
use kraft_state::{State, tls_servers};

use super::connection_map::{ConnectionMap, StreamSet};

/// The part of a capture that [`Reader::extract`](crate::Reader::extract) keeps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExtractTarget {
    /// The problem with this [number](Entry::number).
    Problem(u32),
    /// The warning with this [number](Entry::number).
    Warning(u32),
    /// Some clients, groups or topics.
    Names(Narrowing),
    /// All of Kafka's traffic, or all frames if [payloads are kept](crate::Reader::keep_payloads).
    All,
}

/// Collects the connections of an extract.
pub(super) struct StreamSelection<'a> {
    map: &'a ConnectionMap,
    judged: &'a JudgedCapture<'a>,
    state: &'a State,
    /// The connections that help to show the target.
    streams: StreamSet,
    /// The host names that the entries mention, in lower case.
    host_names: HashSet<Vec<u8>>,
}

impl<'a> StreamSelection<'a> {
    /// Starts with no connection.
    pub(super) fn new(map: &'a ConnectionMap, judged: &'a JudgedCapture<'a>, state: &'a State) -> StreamSelection<'a> {
        StreamSelection {
            map,
            judged,
            state,
            streams: StreamSet::default(),
            host_names: HashSet::default(),
        }
    }

    /// The connections so far, with their lookups and with those that name their topic ids.
    pub(super) fn streams(&self) -> StreamSet {
        let mut streams = self.streams.clone();
        self.map.add_lookups(&mut streams, &self.host_names);
        self.map.add_topic_namers(&mut streams);
        streams
    }

    /// Adds the connections between the nodes, the failed ones, and the other Kafka connections of the selected hosts.
    pub(super) fn add_neighbors(&mut self) {
        let hosts = self.map.client_hosts(&self.streams);
        self.add_kafka_from(|client| hosts.contains(&client));
        self.add_cluster();
    }

    /// Adds all of Kafka's connections, the others that the report mentions, and the lookups of their servers.
    pub(super) fn add_kafka(&mut self) {
        self.add_kafka_from(|_| true);
        self.add_cluster();
        for problem in &self.judged.problems {
            self.add_path(problem.component);
            self.add_mentioned(problem);
            let seen = &problem.headline.occurrences;
            self.map
                .add_senders(&mut self.streams, &[seen.first.frame, seen.last.frame]);
        }
        let advertised = self.state.endpoints.advertised.all();
        let hosts = advertised.map(|(address, _)| self.state.names.bytes(address.host).to_ascii_lowercase());
        self.host_names.extend(hosts);
        self.host_names.extend(self.map.names_of_servers(&self.streams));
    }

    /// Adds the connections from some hosts to the servers that are Kafka's, or that count as such in the report.
    fn add_kafka_from(&mut self, is_wanted: impl Fn(IpAddr) -> bool) {
        let state = self.state;
        let encrypted = tls_servers(state).into_iter().filter(|server| server.is_unread);
        let encrypted = HashSet::from_iter(encrypted.map(|server| server.address));
        let is_kafka = |server: SocketAddr| {
            let ports = &state.capture.ports;
            let has_port = ports.is_server_port(server.port()) || ports.is_tls_only_port(server.port());
            state.is_known_server(server)
                || encrypted.contains(&server)
                || (has_port && !state.endpoints.survey.is_foreign(server))
        };
        self.map.add_paths(&mut self.streams, is_wanted, is_kafka);
    }

    /// Selects the connections for a target, and returns its problems. `report` is that of the whole capture.
    pub(super) fn add_target(&mut self, target: &ExtractTarget, report: &Report) -> io::Result<Vec<Entry>> {
        let diagnosis = Diagnosis::new(self.judged, self.state);
        let mut problems = Vec::new();
        match target {
            ExtractTarget::Problem(number) => {
                problems.push(self.add_numbered("problem", *number, &diagnosis.problems, &report.problems)?);
            }
            ExtractTarget::Warning(number) => {
                problems.push(self.add_numbered("warning", *number, &diagnosis.warnings, &report.warnings)?);
            }
            ExtractTarget::All => {
                self.add_kafka();
                return Ok([&report.problems[..], &report.warnings].concat());
            }
            ExtractTarget::Names(narrowing) => {
                let scope = Scope::new(narrowing, self.state)?;
                self.add_clients_in(&scope);
                for (group, entry) in diagnosis.problems.iter().zip(&report.problems) {
                    if self.is_own_problem(group, &scope) {
                        self.add_components(group);
                        self.add_proof(group, entry);
                        problems.push(entry.clone());
                    }
                }
            }
        }
        if self.streams.is_empty() {
            let message = "No connection matches: the capture has these names, but no client that uses them";
            return Err(io::Error::new(ErrorKind::InvalidInput, message));
        }
        Ok(problems)
    }

    /// Selects the connections for the entry with a number in one list of the report, and returns it.
    fn add_numbered(&mut self, noun: &str, number: u32, groups: &[EntryGroup], entries: &[Entry]) -> io::Result<Entry> {
        let mut numbered = groups.iter().zip(entries);
        let Some((group, entry)) = numbered.find(|(_, entry)| entry.number == Some(number)) else {
            return Err(unknown_entry(noun, number, entries.len()));
        };
        self.add_components(group);
        self.add_proof(group, entry);
        Ok(entry.clone())
    }

    /// Whether an entry is about something in the scope, as opposed to the cluster.
    fn is_own_problem(&self, group: &EntryGroup, scope: &Scope) -> bool {
        let mut labels = group
            .members
            .iter()
            .flat_map(|member| Labels::of_problem(member, self.state));
        labels.any(|labels| labels != Labels::default() && scope.contains(labels))
    }

    fn add_clients_in(&mut self, scope: &Scope) {
        self.map
            .add_clients(&mut self.streams, |client| scope.contains(Labels::client(client)));
    }

    /// Adds the connections of all clients and nodes that an entry is about.
    fn add_components(&mut self, group: &EntryGroup) {
        let mut clients = HashSet::default();
        let mut shared = HashSet::default();
        for member in &group.members {
            for labels in Labels::of_problem(member, self.state) {
                clients.extend(labels.client);
                if labels.group.is_some() || labels.client.is_none() {
                    let topic = if labels.group.is_some() { None } else { labels.topic };
                    shared.insert(Labels {
                        client: None,
                        topic,
                        ..labels
                    });
                }
            }
            self.add_path(member.component);
            self.add_mentioned(member);
        }
        self.map
            .add_clients(&mut self.streams, |client| clients.contains(&client));
        for labels in shared {
            if labels.group.is_none() {
                self.add_cluster();
            }
            if let Some(scope) = Scope::around(labels, self.state) {
                self.add_clients_in(&scope);
            }
        }
    }

    /// Adds the connections between the nodes, and all failed connections: often nothing else shows that a node is
    /// gone.
    fn add_cluster(&mut self) {
        self.map.add_nodes(&mut self.streams);
        for failed in &self.judged.failed_connections {
            self.add_path(failed.episode.component);
        }
    }

    /// If the component is a pair of a client host and a server, adds the connections between the two.
    fn add_path(&mut self, component: Component) {
        if let Component::Endpoint { client_host, server } = component {
            self.map
                .add_path(&mut self.streams, client_host, server, &self.state.names);
        }
    }

    /// Adds the connections between the nodes if the problem's headline mentions a node, and notes its host names.
    fn add_mentioned(&mut self, problem: &JudgedEpisode) {
        let concerned = problem.headline.finding.concerns();
        if !concerned.nodes.is_empty() || !concerned.listed_nodes.is_empty() {
            self.map.add_nodes(&mut self.streams);
        }
        let servers = concerned.servers.into_iter();
        let of_servers = servers.map(|server| self.state.host_name_of(server).unwrap_or(server.host));
        for host in of_servers.chain(concerned.hosts) {
            self.host_names
                .insert(self.state.names.bytes(host).to_ascii_lowercase());
        }
    }

    /// Adds the connections that have the evidence and the occurrences of an entry, and all others of their clients.
    fn add_proof(&mut self, group: &EntryGroup, entry: &Entry) {
        let mut frames: Vec<u32> = entry.proof.iter().map(|item| item.frame).collect();
        for member in &group.members {
            for finding in member.symptom.iter().chain([&member.headline]) {
                frames.extend([finding.occurrences.first.frame, finding.occurrences.last.frame]);
                frames.extend(finding.frames.numbers().into_iter().flatten());
            }
        }
        self.map.add_senders(&mut self.streams, &frames);
    }
}

fn unknown_entry(noun: &str, number: u32, count: usize) -> io::Error {
    let message = match count {
        0 => format!("The report has no {noun}s"),
        1 => format!("There is no {noun} {number}: the report has only {noun} 1"),
        _ => format!("There is no {noun} {number}: the report has the {noun}s 1 to {count}"),
    };
    io::Error::new(ErrorKind::InvalidInput, message)
}
