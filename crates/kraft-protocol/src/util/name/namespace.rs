//! Tells apart the topics, groups and transactional ids that have the same name in several clusters.
//!
//! A [`Name`] belongs to the first cluster that uses it. Any other cluster gets a *namesake*: another handle with the
//! same text. So all that is keyed by names is separate for each cluster, and a cluster with other names changes nothing.
//!
//! Servers whose cluster is unknown share the first handle. If they turn out to be in different clusters, that handle
//! is *mixed*: its state combines the traffic of both clusters, so each cluster continues with a namesake of its own.

use std::collections::BTreeSet;

use foldhash::HashMap;

use super::handle::{Endpoint, Name, NameKind};
use crate::util::pdu::{PduId, PduRef};

/// The maximum number of pairs of a name and a server without a cluster id. Further names are not found to be mixed.
const MAX_UNCONFIRMED_USES: usize = 50_000;

/// The exchange whose names are being interned.
#[derive(Clone, Copy, Debug, Default)]
pub struct NameOrigin {
    /// The PDU at which the cluster was determined.
    pub pdu: PduId,
    /// The cluster id, if it is known or assumed.
    pub cluster: Option<Name>,
    /// The server, if its cluster is not confirmed, so that the exchange may mix the state of two clusters.
    pub unconfirmed_server: Option<Endpoint>,
    /// Whether the exchange shows the offsets of logs. Other exchanges only mention their topics.
    pub has_log_offsets: bool,
}

/// The cluster of each name. No entry ever changes, so a later pass gets the same handles as the first.
#[derive(Clone, Debug, Default)]
pub struct Namespaces {
    /// The exchange that was dissected last.
    pub(super) origin: NameOrigin,
    /// The id of the cluster to which each name belongs.
    owners: HashMap<Name, Name>,
    /// For a name and the id of a cluster that cannot use it, the handle that takes its place.
    namesakes: HashMap<(Name, Name), Name>,
    /// For each handle that shares its text with other handles, the first handle with that text.
    originals: HashMap<Name, Name>,
    /// The mixed names, each with the response that has revealed that several clusters use it.
    mixed: HashMap<Name, PduId>,
    /// For each cluster id, the last response that has shown one of its names to be mixed.
    separations: HashMap<Name, PduRef>,
    /// The names that each server has used while its cluster was not confirmed.
    unconfirmed_uses: BTreeSet<(Endpoint, Name)>,
    /// The last addition to `unconfirmed_uses`. The next one is often the same.
    last_use: Option<(Endpoint, Name)>,
}

impl Namespaces {
    /// Returns the handle of a name in the current exchange. `add` creates another handle with the same text.
    #[inline]
    pub(super) fn localize(&mut self, mut name: Name, add: impl FnMut() -> Name) -> Name {
        if let Some(cluster) = self.origin.cluster {
            name = self.claim(name, cluster, add);
        }
        if let Some(server) = self.origin.unconfirmed_server {
            let has_state = name.kind() != NameKind::Topic || self.origin.has_log_offsets;
            let is_new = has_state && self.last_use != Some((server, name));
            if is_new && name.is_known() && self.unconfirmed_uses.len() < MAX_UNCONFIRMED_USES {
                self.last_use = Some((server, name));
                self.unconfirmed_uses.insert((server, name));
            }
        }
        name
    }

    /// Returns the namesake of a mixed name in the cluster that had it, and any other name as it is.
    pub(super) fn replace_mixed(&mut self, name: Name, add: impl FnMut() -> Name) -> Name {
        if self.is_mixed(name) {
            self.claim(name, self.owners[&name], add)
        } else {
            name
        }
    }

    /// Returns the handle of a name in a cluster: the name itself if it is free, or else a namesake.
    pub(super) fn claim(&mut self, mut name: Name, cluster: Name, mut add: impl FnMut() -> Name) -> Name {
        while name.is_known() {
            let owner = *self.owners.entry(name).or_insert(cluster);
            if owner == cluster && self.mixed.get(&name).is_none_or(|since| self.origin.pdu < *since) {
                break;
            }
            let original = *self.originals.entry(name).or_insert(name);
            name = match self.namesakes.get(&(name, cluster)) {
                Some(&namesake) => namesake,
                None => {
                    let namesake = add();
                    if namesake.is_known() {
                        self.namesakes.insert((name, cluster), namesake);
                        self.originals.insert(namesake, original);
                    }
                    namesake
                }
            };
        }
        name
    }

    /// Gives a cluster the names that a server has used before `response` showed that it is in that cluster.
    pub fn confirm(&mut self, server: Endpoint, cluster: Name, response: PduRef) {
        let uses = self.unconfirmed_uses.range((server, Name::MIN)..);
        let own: Vec<_> = uses.take_while(|(user, _)| *user == server).copied().collect();
        for (_, name) in own {
            self.unconfirmed_uses.remove(&(server, name));
            let owner = *self.owners.entry(name).or_insert(cluster);
            if owner != cluster || self.is_mixed(name) {
                self.mixed.entry(name).or_insert(response.pdu);
                self.separations.extend([(owner, response), (cluster, response)]);
            }
        }
    }

    /// The handle with the text of `name` that a cluster uses by now, or `name` if that cluster has none.
    pub fn namesake_in(&self, name: Name, cluster: Option<Name>) -> Name {
        let (Some(&original), Some(cluster)) = (self.originals.get(&name), cluster) else {
            return name;
        };
        let mut latest = original;
        while let Some(&namesake) = self.namesakes.get(&(latest, cluster)) {
            latest = namesake;
        }
        if self.owners.get(&latest) == Some(&cluster) {
            latest
        } else {
            name
        }
    }

    /// The first handle with the text of `name`, by which names can be compared across clusters.
    pub fn original(&self, name: Name) -> Name {
        self.originals.get(&name).copied().unwrap_or(name)
    }

    /// The cluster id of a name, if it is known and another cluster has the same name.
    pub fn distinct_cluster(&self, name: Name) -> Option<Name> {
        if !self.originals.contains_key(&name) || self.is_mixed(name) {
            return None;
        }
        self.owners.get(&name).copied()
    }

    /// Whether several clusters have used this handle before they could be told apart.
    pub fn is_mixed(&self, name: Name) -> bool {
        self.mixed.contains_key(&name)
    }

    /// The mixed names, in no particular order.
    pub fn mixed(&self) -> impl Iterator<Item = Name> {
        self.mixed.keys().copied()
    }

    /// The last response after which a cluster has had to replace a mixed name.
    pub fn last_separation(&self, cluster: Name) -> Option<PduRef> {
        self.separations.get(&cluster).copied()
    }
}
