//! Decides when departed clients and empty groups are evicted, and keeps those that a diagnosis needs.

use foldhash::HashSet;
use kraft_diagnosis::{EvictionCost, checks};
use kraft_protocol::util::{ConnectionId, limits};
use kraft_state::ClientsAndGroups;

use super::Analysis;

impl Analysis {
    /// Evicts the departed clients and empty groups beyond the limit, if the state has grown since the last time.
    #[inline]
    pub(crate) fn limit_departed(&mut self) {
        if self.evicts_departed && self.state.population() > limits::DEPARTED.max(self.population_to_check) {
            self.evict_departed(limits::DEPARTED);
            let population = self.state.population();
            self.population_to_check = population + population / 8;
        }
    }

    /// Evicts the departed clients and the empty groups beyond a `limit` for each, unless a diagnosis needs them.
    #[cold]
    pub fn evict_departed(&mut self, limit: usize) {
        let mut departed = self.state.departed_beyond(limit);
        if departed.clients.is_empty() && departed.groups.is_empty() {
            return;
        }
        let needed = self.needed_for_diagnosis();
        departed.clients.retain(|client| !needed.clients.contains(client));
        departed.groups.retain(|group| !needed.groups.contains(group));
        self.state.evict_departed(&departed);
        self.engine.evict_departed(&departed);
    }

    /// The clients and groups whose state decides how an episode is judged, or shows a problem or warning by itself.
    fn needed_for_diagnosis(&self) -> ClientsAndGroups {
        let at_end = checks::at_end(&self.engine, &self.state);
        let serious = at_end
            .episodes()
            .filter(|it| at_end.eviction_cost(it, &self.state) == EvictionCost::Serious);
        let undecided = self.engine.episodes().filter(|episode| episode.may_be_revised());

        let mut needed = ClientsAndGroups::default();
        for episode in serious.chain(undecided) {
            needed.clients.extend(episode.component.client());
            needed.clients.extend(episode.failure.attributes.client);
            needed.groups.extend(episode.component.group());
        }
        needed
    }

    /// The connections that may show, even after their close, how a client has failed.
    pub fn connections_with_evidence(&self) -> HashSet<ConnectionId> {
        if !self.engine.depth.prepares_report() {
            return HashSet::default();
        }
        let needed = self.needed_for_diagnosis().clients;
        let clients = needed.iter().filter_map(|client| self.state.clients.get(*client));
        clients.flat_map(|client| &client.connections).copied().collect()
    }
}
