//! Records what the checks find: the episodes, and the expert log.

pub(crate) mod depth;
pub(crate) mod episode;
pub(crate) mod eviction;
pub(crate) mod failure;
pub(crate) mod failure_kind;
pub(crate) mod finalizer;
pub(crate) mod key;
pub(crate) mod log;
pub(crate) mod open_episode;
mod outages;
pub(crate) mod recorder;
mod recurrence;
mod revision;
pub(crate) mod status;
pub(crate) mod store;

use std::collections::BTreeMap;
use std::sync::Arc;

use foldhash::HashSet;
use kraft_net::CaptureClock;
use kraft_protocol::util::{Cache, FindingId, NameTable, PduId, TimeDelta, limits};
use kraft_state::thresholds::{MIN_OUTAGE_TIME, STALE, WINDOW};
use smallvec::SmallVec;

use self::depth::AnalysisDepth;
use self::episode::Episode;
use self::failure::Failure;
use self::failure_kind::Persistence;
use self::key::Detail;
use self::log::ExpertLog;
use self::outages::Outages;
use self::recurrence::EpisodeWindow;
use self::store::EpisodeStore;
use crate::vocabulary::component::{Component, ComponentKind};
use crate::vocabulary::finding::{Location, LoggedFinding};
use crate::vocabulary::hash::hash_of;
use crate::vocabulary::period::Period;
use crate::vocabulary::rule::Rule;

/// The maximum number of components that are remembered as working.
const MAX_WORKING: usize = 2 * limits::PARTITIONS;
/// The maximum number of episodes. Past episodes with the same key are merged, and each separately stored period counts
/// as a further episode. With its finding, each takes about 4 kB while a report is made. This leaves room for a restart
/// in which 10,000 partitions change their leader.
pub(crate) const MAX_EPISODES: usize = limits::EPISODES;

/// The numbers of evicted episodes or findings.
#[derive(Clone, Copy, Debug, Default)]
pub struct EvictionCounts {
    /// The evictions that may hide a problem or a warning.
    pub serious: u64,
    /// The evictions of notes and resolved problems.
    pub harmless: u64,
}

/// The episodes and the expert log of a capture.
#[derive(Debug, Default)]
pub struct Engine {
    /// The findings and their expert items.
    pub log: ExpertLog,
    /// How much of the analysis runs.
    pub depth: AnalysisDepth,
    pub(crate) open: EpisodeStore,
    pub(crate) past: EpisodeStore,
    /// The components that were seen working.
    pub(crate) working: Arc<Cache<Component, (), MAX_WORKING>>,
    /// The hashes of the working components that were removed from `working` when their client or group was evicted.
    /// Each is hashed in the form [in which the report counts it](Component::as_counted).
    pub(crate) once_working: Arc<BTreeMap<ComponentKind, HashSet<u64>>>,
    /// The latest outage of each server.
    pub(crate) outages: Outages,
    /// The frames in which a connection has failed, in capture order.
    pub(crate) failed_frames: Vec<u32>,
    /// For each component and symptom, the past episodes of all its topics and partitions, and the last frame of the
    /// latest episode.
    across_targets: Cache<(Component, &'static str), (EpisodeWindow, u32), MAX_EPISODES>,
    /// For an API key and a detail, the components whose episodes the success of any other one ends.
    sharers: Cache<(i16, Detail), Vec<Component>, MAX_EPISODES>,
    /// The allocation of the episode that ended last, which the next episode reuses. Some symptoms open and end an
    /// episode for each message.
    spare: Option<Arc<Episode>>,
    next_number: u32,
    /// The episodes that were evicted, or were not opened for lack of room.
    pub evicted_episodes: EvictionCounts,
    /// The findings that were evicted.
    pub evicted_findings: EvictionCounts,
}

impl Engine {
    /// A copy for the checks at the end of the capture. What they add is not kept: a live capture may still go on.
    pub(crate) fn copy_for_end(&self) -> Engine {
        Engine {
            log: self.log.copy_findings(),
            open: self.open.clone(),
            past: self.past.clone(),
            working: Arc::clone(&self.working),
            once_working: Arc::clone(&self.once_working),
            next_number: self.next_number,
            ..Engine::default()
        }
    }

    /// The number of open episodes.
    pub const fn open_count(&self) -> usize {
        self.open.len()
    }

    /// The number of open and past episodes.
    pub const fn episode_count(&self) -> usize {
        self.open.len() + self.past.len()
    }

    /// All episodes, in no particular order.
    pub fn episodes(&self) -> impl Iterator<Item = &Arc<Episode>> {
        self.open.iter().chain(self.past.iter())
    }

    /// The frames in which components have worked again.
    pub fn recovery_frames(&self) -> impl Iterator<Item = u32> {
        self.past
            .iter()
            .filter_map(|episode| Some(episode.recovered_at()?.at.frame))
    }

    /// The last evidence of the past episodes of one detail of a component with this symptom.
    pub(crate) fn last_past_failure(&self, component: Component, detail: Detail, symptom: &Rule) -> Option<PduId> {
        let episodes = self.past.of_detail(component, detail).iter();
        episodes
            .filter(|episode| episode.failure.symptom == symptom)
            .filter_map(|episode| episode.failure.last.pdu)
            .max()
    }

    /// The open episodes of one detail of a component.
    pub(crate) fn open_episodes(&self, component: Component, detail: Detail) -> &[Arc<Episode>] {
        self.open.of_detail(component, detail)
    }

    /// The causes of the open episodes of one detail of a component.
    pub(crate) fn open_causes(
        &self,
        component: Component,
        detail: Detail,
    ) -> impl Iterator<Item = &Arc<LoggedFinding>> {
        let episodes = self.open.of_detail(component, detail).iter();
        episodes
            .flat_map(|episode| &episode.causes)
            .filter_map(|id| self.log.get(*id))
    }

    /// The `causes` whose time span overlaps `period`, or is at most `STALE` away from it.
    pub(crate) fn causes_during(&self, causes: &[FindingId], period: Period) -> SmallVec<FindingId, 2> {
        let findings = causes.iter().filter_map(|id| self.log.get(*id));
        let concurrent = findings.filter(|cause| cause.period().is_near(period, STALE));
        concurrent.map(|cause| cause.id).collect()
    }

    /// Whether the success of any topic, partition or resource could end an episode of a component.
    pub(crate) fn has_open_target(&self, component: Component) -> bool {
        let episodes = self.open.of(component).iter().rev();
        episodes
            .take_while(|episode| matches!(episode.failure.detail, Detail::Resource(_) | Detail::Target(_)))
            .any(|episode| episode.failure.persistence() != Persistence::Damage)
    }

    /// The components that have [shared](recorder::Recorder::share) a detail of an API.
    pub(crate) fn sharers_of(&self, api: i16, detail: Detail) -> Vec<Component> {
        self.sharers.get(&(api, detail)).cloned().unwrap_or_default()
    }

    /// An open episode of a component as a whole with this symptom.
    pub(crate) fn current(&self, component: Component, symptom: &Rule) -> Option<&Arc<Episode>> {
        let episodes = self.open.of_detail(component, Detail::Whole);
        episodes.iter().find(|episode| episode.failure.symptom == symptom)
    }

    /// The [stall](open_episode::FailureSink::stall) of one detail of a component that was last recorded, unless it has ended.
    pub(crate) fn open_stall(&self, component: Component, detail: Detail) -> Option<&Arc<Episode>> {
        let episodes = self.open.of_detail(component, detail);
        episodes.iter().find(|episode| episode.failure.is_snapshot())
    }

    /// The components that were seen working.
    pub(crate) fn working(&self) -> impl Iterator<Item = Component> {
        self.working.iter().map(|(component, ())| component)
    }

    /// Replaces topic ids with their newly learned names in everything that was recorded.
    pub(crate) fn name_topics(&mut self, names: &NameTable) {
        self.open.name_topics(names);
        self.past.name_topics(names);
        self.log.name_topics(names);
        Arc::make_mut(&mut self.working).merge_keys(|component| component.named(names), |(), ()| {});
    }

    /// Forgets that a component works, because it goes on under another name.
    pub(crate) fn forget_success(&mut self, component: Component) {
        Arc::make_mut(&mut self.working).remove(&component);
    }

    /// Whether a component was ever seen working. Once `working` has overflowed, this is assumed for every component.
    pub(crate) fn has_worked(&self, component: Component) -> bool {
        // A `Server` only has episodes for slow responses, so it has responded at least once.
        matches!(component, Component::Server(_))
            || self.working.get(&component).is_some()
            || self.working.evictions() > 0
            || self.has_once_worked(component)
    }

    /// Whether a component was counted as working when its client or group was evicted.
    pub(crate) fn has_once_worked(&self, component: Component) -> bool {
        let of_kind = self.once_working.get(&component.kind());
        of_kind.is_some_and(|hashes| hashes.contains(&hash_of(component.as_counted())))
    }

    /// Records that a frame without a PDU may be the evidence of a failure, so that display filters can select it.
    pub fn mark_evidence(&mut self, frame: u32) {
        if self.depth.prepares_report() {
            self.failed_frames.push(frame);
        }
    }

    /// Whether a connection has failed in this frame.
    pub fn has_failure_in(&self, frame: u32) -> bool {
        // The first pass asks about each frame, which is then mostly after the last failure.
        self.failed_frames.last() >= Some(&frame) && self.failed_frames.binary_search(&frame).is_ok()
    }

    /// Evicts the data that only a later pass or a display filter needs, but keeps the data of the `needed` PDUs.
    pub fn evict_history(&mut self, needed: &HashSet<PduId>) {
        self.log.retain_pdus(needed);
        self.failed_frames.clear();
    }

    /// Adds a failure to its episode, or opens one. The episode is outside the store until it is [kept](Engine::keep).
    pub(crate) fn take_episode(
        &mut self,
        component: Component,
        mut failure: Failure,
        clock: &CaptureClock,
    ) -> Arc<Episode> {
        self.assign_cluster(component, &mut failure);
        if let Some(mut episode) = self.open.take(component, &failure) {
            // `max_gap` only applies while an episode is still counting attempts toward its finding. Once it has that
            // finding, no gap ends it.
            if episode.is_one_finding()
                || failure.first.at.time - episode.failure.last.at.time <= episode.failure.max_gap
            {
                Arc::make_mut(&mut episode).add(failure);
                return episode;
            }
            self.end(episode, None, clock);
        }
        self.next_number = self.next_number.wrapping_add(1);
        let episode = Episode::new(component, failure, self.next_number);
        let Some(mut spare) = self.spare.take() else {
            return Arc::new(episode);
        };
        *Arc::make_mut(&mut spare) = episode;
        spare
    }

    /// Decides whether a new failure is [kept apart](key::StoreKey::is_kept_apart), because clusters may have the same addresses
    /// and client ids. If its cluster is unknown, it continues the open episode that has had the last failure.
    ///
    /// Damage has one episode in all clusters. Its status does not depend on its length, and its expert items must be the
    /// same if no report is prepared, in which case it has no episode.
    fn assign_cluster(&self, component: Component, failure: &mut Failure) {
        if failure.persistence() == Persistence::Damage {
            return;
        }
        let open = self.open.in_any_cluster(component, failure).iter();
        if let Some(own) = failure.seen_in {
            let mut all = open.chain(self.past.in_any_cluster(component, failure));
            failure.key.is_kept_apart = all.any(|other| match other.failure.cluster_in_key() {
                Some(cluster) => cluster == own,
                None => other.failure.is_of_other_cluster(Some(own)),
            });
        } else if let Some(latest) = open.max_by_key(|other| other.failure.last.at.frame) {
            failure.seen_in = latest.failure.seen_in;
            failure.key.is_kept_apart = latest.failure.key.is_kept_apart;
        }
    }

    /// Ends an episode. `recovery` is the place where the component works again, if it does.
    pub(crate) fn end(&mut self, episode: Arc<Episode>, recovery: Option<Location>, clock: &CaptureClock) {
        self.open.remove(&episode);
        if let Some(length) = episode.final_length(recovery, clock) {
            self.add_to_past(&episode, length, recovery);
        }
        self.spare = Some(episode);
    }

    /// Adds an episode that has just ended to the sum of the past episodes with its key, or starts that sum.
    fn add_to_past(&mut self, episode: &Episode, length: TimeDelta, recovery: Option<Location>) {
        self.close_past(episode, length);
        let mut sum = match self.past.take(episode.component, &episode.failure) {
            Some(mut earlier) => {
                Arc::make_mut(&mut earlier).add_ended(episode, length, recovery);
                earlier
            }
            None => {
                let mut first = episode.clone();
                first.end(length, recovery);
                Arc::new(first)
            }
        };
        // After a restart, a client is redirected for one partition after another.
        if matches!(episode.failure.detail, Detail::Target(_))
            && !episode.failure.is_redirect()
            && let Some(past) = &mut Arc::make_mut(&mut sum).past
        {
            past.recurring_for = past.recurring_for.max(self.recurs_across_targets(episode, length));
        }
        self.past.insert(sum);
    }

    /// Closes the merged past episodes with the key of `later`, so that `later` is not merged into them, if it comes
    /// much later and either side was long. `length` is the length of `later`. Merging would give an outage the text,
    /// cause and time of a brief failure that is hours away.
    pub(crate) fn close_past(&mut self, later: &Episode, length: TimeDelta) {
        let Some(earlier) = self.past.get(later.component, &later.failure) else {
            return;
        };
        let has_lasted = length >= MIN_OUTAGE_TIME || earlier.past.as_ref().is_some_and(|past| past.has_lasted());
        let is_far = later.failure.first.at.time - earlier.failure.last.at.time > WINDOW;
        // At the limit of periods, only short episodes may be merged and reported as flapping.
        let is_long = length.max(earlier.longest_span()) >= MIN_OUTAGE_TIME;
        let would_blur = is_long && earlier.has_max_parts() && earlier.is_quiet_until(&later.failure);
        if (has_lasted && is_far) || would_blur {
            let mut closed = Episode::clone(earlier);
            self.past.remove(&closed);
            closed.failure.key.closed_as = Some(closed.number);
            self.past.insert(Arc::new(closed));
        }
    }

    /// Counts an episode that has ended, and returns for how long its component has kept failing for one partition after
    /// another, if it does.
    fn recurs_across_targets(&mut self, episode: &Episode, length: TimeDelta) -> Option<TimeDelta> {
        let failure = &episode.failure;
        let (window, last_frame) = self
            .across_targets
            .entry((episode.component, failure.symptom.info.name));
        // Episodes that overlap are one outage.
        let is_later = failure.first.at.frame > *last_frame;
        *last_frame = failure.last.at.frame.max(*last_frame);
        if is_later { window.add(failure, length) } else { None }
    }

    /// Replaces an episode with a changed copy, which may have another key.
    pub(crate) fn replace(&mut self, original: &Arc<Episode>, changed: Episode) {
        let store = if changed.is_open() { &self.open } else { &self.past };
        let in_its_place = store.get(changed.component, &changed.failure);
        // A removal moves all later episodes of the component, which may have thousands.
        if in_its_place.is_none_or(|episode| !Arc::ptr_eq(episode, original)) {
            self.discard(original);
        }
        self.restore(Arc::new(changed));
    }

    /// Stores a changed episode, in place of the one with its key if there is one.
    pub(crate) fn restore(&mut self, episode: Arc<Episode>) {
        if episode.is_open() {
            self.open.insert(episode);
        } else {
            self.past.insert(episode);
        }
    }

    /// Discards the [current](Engine::current) episode of a component with this symptom, if there is one.
    pub(crate) fn discard_current(&mut self, component: Component, symptom: &Rule) {
        if let Some(episode) = self.current(component, symptom).cloned() {
            self.discard(&episode);
        }
    }

    /// Removes an episode, as if it had never been.
    pub(crate) fn discard(&mut self, episode: &Episode) {
        if episode.is_open() {
            self.open.remove(episode);
        } else {
            self.past.remove(episode);
        }
    }
}
