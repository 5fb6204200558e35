//! The volumes that are on their way to new places.
//!
//! A move has one *part* for each replica of the next version whose volumes must be copied. A part copies from its
//! *sources*, or from a backup, to its *target*, for which it orders a contract. Only the places are stored: after a
//! restart, the contracts are ordered again, and the copies find what they have already sent.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{Key, NodeId, RequestId, Span, Time};
use manager_messages::{
    ClusterId, DataPlace, DataTerms, RemoteData, SearchOptions, ToOrchestrator, ToRear, ToVfabric, Together,
};
use rear_proto::{Code, Mode, Refusal, Trace, local::Placement};
use serde::{Deserialize, Serialize};

use super::keep::Stop;
use crate::{
    context::Context,
    home::Home,
    intent::Intent,
    messages::Effect,
    replica::{
        identity::{data_label, workload_key},
        idle::{IdleData, Notice},
        inventory::{Contents, Volume},
        set::ReplicaSet,
        state::{ReplicaData, Volumes},
        visits::Visits,
    },
    volumes::{CopySource, DataAccess, DataCopy, PlaceId, VolumeSizes},
};

/// How long the contract at the target lasts without contact. It is short, because the workload may be down meanwhile.
const AWAY: Span = Span::secs(120);
/// Delay before a part orders a target again, after it was refused or has lost its contract.
pub(crate) const ORDER_RETRY_PAUSE: Span = Span::secs(2);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VolumeMove {
    /// The version that applies after the move, and its stopped services.
    pub(crate) intent: Intent,
    pub(crate) stopped: BTreeSet<String>,
    /// The services that stay stopped if the move fails.
    pub(crate) stopped_before: BTreeSet<String>,
    pub(crate) parts: Vec<Part>,
    /// Since when a part has lacked its source or its target.
    #[serde(skip)]
    pub(crate) blocked_since: Option<Time>,
}

kernel::rebase!(VolumeMove: parts, blocked_since);

/// The volumes of one replica of the next version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Part {
    pub(crate) sources: Vec<Source>,
    /// Set if the volumes come from a backup instead of from `sources`.
    pub(crate) backup: Option<BackupSource>,
    /// The bytes that the latest copy has done, and the total number of bytes to copy.
    #[serde(skip)]
    pub(crate) bytes: (u64, u64),
    /// The provider's name of the replica.
    name: String,
    /// The replica's workload in the next version.
    heir: String,
    number: u16,
    pub(crate) target: Option<ReplicaData>,
    #[serde(skip)]
    sizes: VolumeSizes,
    /// The order for the target, with the contract once there is one.
    #[serde(skip)]
    order: Option<(RequestId, Option<Placement>)>,
    /// The cluster in which that order has found a place.
    #[serde(skip)]
    cluster: Option<ClusterId>,
    /// The home that the order must keep to, because another part has chosen it.
    #[serde(skip)]
    within: Option<Home>,
    #[serde(skip)]
    next_order: Time,
    /// Whether a provider has agreed to make room for the target.
    #[serde(skip)]
    pub(crate) stands_by: bool,
    /// Why a source or the target was last unavailable.
    #[serde(skip)]
    pub(crate) obstacle: Option<String>,
}

kernel::rebase!(Part: next_order);

/// A place from which volumes are copied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Source {
    pub(crate) place: DataPlace,
    /// The old and the new keys of the volumes, if services are regrouped.
    keys: Option<BTreeMap<String, String>>,
    #[serde(skip)]
    progress: Copied,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BackupSource {
    pub(crate) number: u64,
    /// The names of the volumes in the backup, and their new keys.
    pub(crate) keys: BTreeMap<String, String>,
    #[serde(skip)]
    pub(crate) progress: Copied,
}

/// How much of a source has been copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) enum Copied {
    #[default]
    Nothing,
    /// Everything except for the latest writes of the running workload.
    Most,
    All,
    /// The search has led to the provider that already has the volumes.
    Needless,
}

/// The place that the order for a target has found.
struct FoundTarget {
    on: Placement,
    node: NodeId,
    /// Where the provider would keep the volumes, and on which terms; `None` if it hasn't said.
    data: Option<(DataPlace, DataTerms)>,
}

impl VolumeMove {
    /// Returns the number of the backup that the move restores; `None` if it copies from providers.
    pub(crate) fn backup(&self) -> Option<u64> {
        Some(self.parts.first()?.backup.as_ref()?.number)
    }

    /// Returns the part whose target a copy fills.
    pub(crate) fn part_of(&mut self, copy: &DataCopy) -> Option<&mut Part> {
        self.parts.iter_mut().find(|part| part.destination().as_ref() == Some(&copy.to))
    }
}

impl Source {
    pub(crate) const fn new(place: DataPlace, keys: Option<BTreeMap<String, String>>) -> Self {
        Self { place, keys, progress: Copied::Nothing }
    }

    /// Returns how far a copy can get at the moment.
    ///
    /// Only a copy of idle volumes can be complete: these are reached under a new contract, which their provider only
    /// grants once the workload has stopped.
    fn goal(&self, set: &ReplicaSet) -> Copied {
        if set.custody.at(self.place).is_some() { Copied::All } else { Copied::Most }
    }

    /// Returns the number of the move's access to this source, which is derived from the source's place.
    fn access(&self) -> u64 {
        let PlaceId(Key(bytes)) = self.place.into();
        bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
    }

    /// Opens the access to this source again if it has failed or ended. Returns why the source is unavailable,
    /// if known.
    fn keep_open(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, visits: &mut Visits) -> Option<Refusal> {
        self.progress = self.progress.min(self.goal(set));
        let earlier_failure = match visits.access(set, self.access()) {
            Some(DataAccess::Pending | DataAccess::Ready { .. }) => return None,
            Some(DataAccess::Failed(refusal)) => Some(refusal),
            None => None,
        };

        // Others may have written to the volumes while the access was closed, so the final copy must be repeated.
        self.progress = self.progress.min(Copied::Most);
        visits.close(cx, set, self.access());
        // A copy only reads its source, so the access doesn't ask to write.
        match visits.open(cx, set, self.access(), self.place.into(), false) {
            Ok(()) => earlier_failure,
            Err(refusal) => Some(refusal),
        }
    }
}

impl Part {
    pub(crate) fn new(sources: Vec<Source>, heir: &str, number: u16, name: &str) -> Self {
        Self {
            sources,
            backup: None,
            bytes: (0, 0),
            name: name.to_owned(),
            heir: heir.to_owned(),
            number,
            target: None,
            sizes: VolumeSizes::default(),
            order: None,
            cluster: None,
            within: None,
            next_order: Time::default(),
            stands_by: false,
            obstacle: None,
        }
    }

    /// Returns the progress of the source that is furthest behind.
    pub(crate) fn progress(&self) -> Copied {
        let of_sources = self.sources.iter().map(|source| source.progress);
        let of_backup = self.backup.as_ref().map(|backup| backup.progress);
        of_sources.chain(of_backup).min().unwrap_or_default()
    }

    /// Returns whether this part copies all the volumes that `other` copies, for the same workload.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        self.heir == other.heir
            && other
                .sources
                .iter()
                .all(|theirs| self.sources.iter().any(|own| own.place == theirs.place && own.keys == theirs.keys))
    }

    pub(crate) fn has_ordered(&self, request: RequestId) -> bool {
        self.order.is_some_and(|(own, _)| own == request)
    }

    /// Returns the home in which the part's volumes will be; `None` until it has found a place.
    fn home(&self) -> Option<Home> {
        match self.target {
            Some(target) => Some(Home::of(target.cluster)),
            None if self.progress() == Copied::Needless => Some(Home::of(self.cluster)),
            None => None,
        }
    }

    /// Keeps the sources of all parts open, and their targets ordered.
    pub(crate) fn tend_all(
        parts: &mut [Self],
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        visits: &mut Visits,
        next: &Intent,
    ) {
        let needs_one_home = next.needs_all_ports();
        let home = if needs_one_home { parts.iter().find_map(Self::home) } else { None };

        for (number, part) in parts.iter_mut().enumerate() {
            part.within = home;
            // If the parts need a common home, the first part chooses it, and the others wait for that choice.
            let may_order = number == 0 || home.is_some() || !needs_one_home;
            part.tend(cx, set, visits, next, may_order);
        }
    }

    fn tend(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        visits: &mut Visits,
        next: &Intent,
        may_order: bool,
    ) {
        if self.progress() == Copied::Needless {
            return self.close_sources(cx, set, visits);
        }

        for source in &mut self.sources {
            if let Some(refusal) = source.keep_open(cx, set, visits) {
                self.obstacle = Some(refusal.text());
            }
        }

        if may_order && self.order.is_none() && self.next_order <= cx.now {
            let request = cx.open(usize::MAX, 0);
            self.order = Some((request, None));
            self.cluster = None;
            self.sizes = next.component(&self.heir).map(VolumeSizes::new).unwrap_or_default();
            // The target `may_be_here`, so this node is tried first.
            self.request_target(cx, next, request, true);
        }
    }

    fn close_sources(&self, cx: &mut Context<'_>, set: &mut ReplicaSet, visits: &mut Visits) {
        for source in &self.sources {
            visits.close(cx, set, source.access());
        }
    }

    /// Returns whether a source or the target is unavailable.
    pub(crate) fn is_blocked(&self, set: &ReplicaSet, visits: &Visits) -> bool {
        let has_blocked_source = self
            .sources
            .iter()
            .any(|source| source.progress < Copied::All && self.copy_of(source, set, visits).is_none());
        let has_target_contract = matches!(self.order, Some((_, Some(_))));
        has_blocked_source || (self.backup.is_some() && !has_target_contract)
    }

    /// Returns the copy that is due; `None` if there is none, or if its source or the target is unavailable.
    ///
    /// The sources are copied one after another, because the target takes only one writer at a time.
    pub(crate) fn next_copy(&self, set: &ReplicaSet, visits: &Visits) -> Option<DataCopy> {
        if let Some(backup) = &self.backup
            && backup.progress < Copied::All
        {
            return Some(DataCopy {
                intent: set.id,
                from: CopySource::Backup { application: set.intent.full_name(), number: backup.number },
                to: self.destination()?,
                keys: Some(backup.keys.clone()),
                is_final: true,
                sizes: self.sizes.clone(),
            });
        }

        let source = self.sources.iter().find(|source| source.progress < source.goal(set))?;
        self.copy_of(source, set, visits)
    }

    /// Returns the contract for the target, and the provider's name of the replica.
    fn destination(&self) -> Option<(Placement, String)> {
        let (_, on) = self.order?;
        Some((on?, self.name.clone()))
    }

    /// Notes that the copy that was due has succeeded.
    pub(crate) fn note_copy(&mut self, set: &ReplicaSet) {
        if let Some(backup) = &mut self.backup {
            backup.progress = Copied::All;
        }
        if let Some(source) = self.sources.iter_mut().find(|source| source.progress < source.goal(set)) {
            source.progress = source.goal(set);
        }
    }

    /// Returns the copy from a source to the target; `None` if either is unavailable.
    fn copy_of(&self, source: &Source, set: &ReplicaSet, visits: &Visits) -> Option<DataCopy> {
        let DataAccess::Ready { on: from, workload } = visits.access(set, source.access())? else { return None };
        let is_final = source.goal(set) == Copied::All;

        Some(DataCopy {
            intent: set.id,
            from: CopySource::Replica(from, workload),
            to: self.destination()?,
            keys: source.keys.clone(),
            is_final,
            sizes: self.sizes.clone(),
        })
    }

    /// Handles a message about the order for the target.
    pub(crate) fn order_news(
        &mut self,
        cx: &mut Context<'_>,
        set: &ReplicaSet,
        next: &Intent,
        message: &ToOrchestrator,
    ) {
        let Some((request, _)) = self.order else { return };
        match *message {
            ToOrchestrator::InCluster { cluster, .. } => self.cluster = Some(cluster),
            // This node has no room. Try other nodes, unless the workload runs an image that was built here.
            ToOrchestrator::LookedUp { local: None, .. } => match next.local_build(&self.heir) {
                Some(build) => self.lose_target(cx, build.explain(format!("'{}' would leave this node", self.heir))),
                None => self.request_target(cx, next, request, false),
            },
            ToOrchestrator::LookedUp { local: Some(allocation), .. } => {
                let terms = DataTerms {
                    kept_for: cx.config.keep_data,
                    becomes_overdue: cx.config.becomes_overdue,
                    is_there: false,
                };
                let found = FoundTarget {
                    on: Placement::Local(allocation),
                    node: cx.me,
                    data: Some((DataPlace::Local(allocation), terms)),
                };
                self.target_found(cx, set, request, found);
            }
            ToOrchestrator::Ready { contract, provider, place, data: terms, .. } => {
                let found = FoundTarget { on: Placement::Remote(contract), node: provider, data: place.zip(terms) };
                self.target_found(cx, set, request, found);
            }
            ToOrchestrator::Failed { ref refusal, .. } => self.order_refused(cx, refusal),
            ToOrchestrator::Ended { ref text, .. } => {
                self.lose_target(cx, format!("the contract with the new provider has ended: {text}"));
            }
            _ => {}
        }
    }

    /// Makes the place that the order has found the target, unless the place is unsuitable or no copy is needed.
    fn target_found(&mut self, cx: &mut Context<'_>, set: &ReplicaSet, request: RequestId, found: FoundTarget) {
        let FoundTarget { on, node, data } = found;
        // The copy must outlast this contract, because the replica claims it under a contract of its own.
        let Some((place, terms)) = data.filter(|(_, terms)| terms.kept_for > Span::ZERO) else {
            cx.emit(Effect::Rear(ToRear::Avoid { request }));
            return self.lose_target(cx, "the new provider doesn't keep data after a contract ends".to_owned());
        };
        cx.mark_changed();

        // Volumes that aren't regrouped can stay where they are, if their present provider suits the next version.
        if let [source @ Source { keys: None, .. }] = &mut self.sources[..] {
            let is_same_provider = match (source.place, place) {
                (DataPlace::Remote(old), DataPlace::Remote(new)) => old.origin == new.origin,
                _ => set.holding(source.place.into()).is_ok_and(|holding| holding.data.node == node),
            };
            if is_same_provider {
                cx.release(request);
                self.order = None;
                source.progress = Copied::Needless;
                return;
            }
        }

        self.order = Some((request, Some(on)));
        self.obstacle = None;
        self.target = Some(ReplicaData {
            becomes_overdue: terms.becomes_overdue,
            cluster: self.cluster,
            ..ReplicaData::new(place, node, terms.kept_for)
        });
    }

    fn order_refused(&mut self, cx: &mut Context<'_>, refusal: &Refusal) {
        // If this node no longer has the target that it had provided, the next order must look for another.
        if refusal.code() == Code::NotFound {
            self.target.take_if(|target| matches!(target.place, DataPlace::Local(_)));
        }

        let problem = if refusal.is_standby() {
            self.stands_by = true;
            "no room yet for"
        } else {
            "no suitable provider has accepted the workload"
        };
        self.lose_target(cx, format!("{problem} '{}': {}", self.heir, refusal.text()));
    }

    /// Completes the part: the target becomes the idle data that the replica will claim. The sources stay for the time
    /// that their providers have stated.
    pub(crate) fn switch(self, cx: &mut Context<'_>, set: &mut ReplicaSet, visits: &mut Visits) {
        let keep = set.keep(usize::MAX, Stop::Removal);
        let target = self.target;
        if let Some(target) = target {
            let contents = self.copied_contents(set);
            for source in &self.sources {
                set.custody.mark_stale(source.place, keep);
            }
            set.inventory.put(target.place, contents);
        }

        // The sources have no volumes if the replica only had writable files, and has left them unchanged.
        let idle_sources = self.sources.iter().filter_map(|source| set.custody.at(source.place));
        let is_empty = idle_sources.map(|idle| idle.data.volumes).max() == Some(Volumes::None);

        self.leave_target(cx, set, visits, Stop::Pause);
        if is_empty && let Some(target) = target {
            set.custody.forget_volumes(target.place);
        }
    }

    /// Returns the volumes that the target has after the copies, under their new keys.
    fn copied_contents(&self, set: &ReplicaSet) -> Contents {
        let mut contents = Contents { is_reported: true, ..Contents::default() };
        for source in &self.sources {
            for (key, volume) in set.inventory.at(source.place).existing() {
                let new_key = match &source.keys {
                    Some(keys) => keys.get(key),
                    None => Some(key),
                };
                if let Some(new_key) = new_key {
                    // The space that a cluster had set aside belongs to the old place.
                    contents.volumes.insert(new_key.clone(), Volume { capacity: None, ..volume.clone() });
                }
            }
        }

        if let Some(backup) = &self.backup {
            for key in backup.keys.values() {
                contents.volumes.insert(key.clone(), Volume::default());
            }
        }
        contents
    }

    /// Gives up the part, and deletes its target, on which nothing has run.
    pub(crate) fn discard(self, cx: &mut Context<'_>, set: &mut ReplicaSet, visits: &mut Visits) {
        self.leave_target(cx, set, visits, Stop::DeleteData);
    }

    /// Ends the part's contracts, and turns the target into idle data. `stop` decides whether that data stays.
    fn leave_target(self, cx: &mut Context<'_>, set: &mut ReplicaSet, visits: &mut Visits, stop: Stop) {
        self.close_sources(cx, set, visits);
        let keep = set.keep(usize::MAX, stop);
        if self.stands_by {
            cx.emit(Effect::Rear(ToRear::EndStandby { origin: self.origin(cx) }));
        }

        let notice = match self.order {
            Some((request, Some(on))) => {
                // No workload runs under this contract, but Undeploy also tells the provider what should stay.
                cx.emit(Effect::Vfabric(ToVfabric::Undeploy { request, on, workload: self.name.clone(), keep }));
                set.releases.add(request, usize::MAX, self.origin(cx), Some(on), true);
                Notice::Stopping(on, keep)
            }
            Some((request, None)) => {
                cx.release(request);
                Notice::Due
            }
            None => Notice::Due,
        };

        let Some(target) = self.target else { return };
        let until = Some(cx.now + target.kept_for);
        set.custody.add(IdleData {
            component: self.heir,
            number: self.number,
            name: self.name,
            service: None,
            data: ReplicaData { is_written: true, until, volumes: Volumes::Certain, ..target },
            keep,
            notice,
            next_order: cx.now,
            failures: 0,
            is_late: false,
            is_stale: false,
        });
    }

    /// Orders a contract for the target, on this node first if `may_be_here`.
    ///
    /// The order asks for everything that the replica will need, so that the replica finds room there after the copy.
    fn request_target(&self, cx: &mut Context<'_>, next: &Intent, request: RequestId, may_be_here: bool) {
        let Some(component) = next.component(&self.heir) else { return };
        let workload = component.replica(1);
        let mut selector = next.selector(&self.heir, &workload);
        if let Some(home) = self.within {
            home.narrow(&mut selector);
        }

        // Return to an earlier target if there is one, since it has what was already copied.
        let (local, remote) = match self.target.map(|target| target.place) {
            Some(DataPlace::Local(allocation)) => (Some(allocation), None),
            Some(DataPlace::Remote(data)) => (None, Some(data)),
            None => (None, self.beside_source(cx, request)),
        };

        let origin = self.origin(cx);
        let trace = Trace::None;
        let chooses_home = next.needs_all_ports() && self.within.is_none();
        let options = SearchOptions {
            user: cx.line.shares.node_user.or(next.user),
            prefers_firm: true,
            workload: Some(workload_key(next, &self.heir)),
            // The target must not inherit earlier data with this label, because the copy would overwrite it.
            data_label: data_label(next, &self.name, false),
            stands_by: true,
            together: if chooses_home { Some(Together::default()) } else { None },
            ..SearchOptions::default()
        };

        let order = if may_be_here && remote.is_none() {
            // Only ask this node to make room if the target can't be anywhere else.
            let stands_by = local.is_some() || next.local_build(&self.heir).is_some();
            let options = SearchOptions { stands_by, ..options };
            ToRear::LookUp { request, selector, data: local, options, origin, trace }
        } else {
            ToRear::Acquire {
                request,
                selector,
                mode: Mode::Direct,
                term: next.term,
                away: AWAY,
                data: remote,
                ceiling: next.ceiling_with(workload.resources.gpu),
                options,
                origin,
                trace,
                preferences: Box::default(),
            }
        };
        cx.emit(Effect::Rear(order));
    }

    /// Ends the order for the target, and plans another one. All copies must then be repeated.
    fn lose_target(&mut self, cx: &mut Context<'_>, why: String) {
        if let Some((request, _)) = self.order.take() {
            cx.release(request);
        }
        self.next_order = cx.now + ORDER_RETRY_PAUSE;

        for source in &mut self.sources {
            source.progress = Copied::Nothing;
        }
        if let Some(backup) = &mut self.backup {
            backup.progress = Copied::Nothing;
        }
        self.obstacle = Some(why);
        cx.changed = true;
    }

    /// Returns an unused place at the provider of the first source, if services are only regrouped.
    fn beside_source(&self, cx: &Context<'_>, request: RequestId) -> Option<RemoteData> {
        let Source { place: DataPlace::Remote(data), keys: Some(_), .. } = self.sources.first()? else { return None };
        let channel =
            Key::derive("regrouped data", &[&data.channel.0, &cx.now.0.to_le_bytes(), &request.0.to_le_bytes()]);
        Some(RemoteData { channel, ..*data })
    }

    fn origin(&self, cx: &Context<'_>) -> Key {
        Key::derive("origin of a move", &[cx.intent.as_bytes(), self.name.as_bytes()])
    }
}
