//! The volumes that are on their way to new places. Only the places are stored: after a restart, the contracts are
//! ordered again, and the copies find what they have already sent.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{Key, RequestId, Span, Time};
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
        inventory::Contents,
        set::ReplicaSet,
        state::{ReplicaData, Volumes},
        visits::Visits,
    },
    volumes::{CopySource, DataAccess, DataCopy, PlaceId, VolumeSizes},
};

/// How long the contract at the target lasts without contact. It is short, because the workload may be down meanwhile.
const AWAY: Span = Span::secs(120);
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
    /// Takes the place of the sources.
    pub(crate) backup: Option<BackupSource>,
    /// The bytes that its latest copy has done, and their total.
    #[serde(skip)]
    pub(crate) bytes: (u64, u64),
    /// The provider's name of the replica.
    name: String,
    /// Its workload in the next version.
    heir: String,
    number: u16,
    pub(crate) target: Option<ReplicaData>,
    #[serde(skip)]
    sizes: VolumeSizes,
    /// The order for the target, with its contract once it has one.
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

    /// Why its source or its target was last unavailable.
    #[serde(skip)]
    pub(crate) obstacle: Option<String>,
}

kernel::rebase!(Part: next_order);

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

impl VolumeMove {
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

    /// Returns how far a copy can get now. Idle volumes are reached under a new contract, which their provider only grants once
    /// the workload has stopped.
    fn goal(&self, set: &ReplicaSet) -> Copied {
        if set.custody.at(self.place).is_some() { Copied::All } else { Copied::Most }
    }

    fn access(&self) -> u64 {
        let PlaceId(Key(bytes)) = self.place.into();
        bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
    }

    /// Keeps its access open, and returns what has prevented that.
    fn keep_open(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, visits: &mut Visits) -> Option<Refusal> {
        self.progress = self.progress.min(self.goal(set));
        let failure = match visits.access(set, self.access()) {
            Some(DataAccess::Pending | DataAccess::Ready { .. }) => return None,
            Some(DataAccess::Failed(refusal)) => Some(refusal),
            None => None,
        };
        // Others may have written to it meanwhile.
        self.progress = self.progress.min(Copied::Most);
        visits.close(cx, set, self.access());
        visits.open(cx, set, self.access(), self.place.into(), false).err().or(failure)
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

    pub(crate) fn progress(&self) -> Copied {
        self.sources
            .iter()
            .map(|it| it.progress)
            .chain(self.backup.as_ref().map(|it| it.progress))
            .min()
            .unwrap_or_default()
    }

    /// Returns whether it copies the same volumes as another part.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        let has = |source: &Source| self.sources.iter().any(|it| it.place == source.place && it.keys == source.keys);
        self.heir == other.heir && other.sources.iter().all(has)
    }

    pub(crate) fn has_ordered(&self, request: RequestId) -> bool {
        self.order.is_some_and(|(own, _)| own == request)
    }

    /// Returns where its volumes will be, once it has found a place.
    fn home(&self) -> Option<Home> {
        let is_staying = self.progress() == Copied::Needless;
        self.target.map(|it| it.cluster).or(is_staying.then_some(self.cluster)).map(Home::of)
    }

    /// Keeps the sources of all parts open, and their targets ordered. If they need one home, the first part chooses it.
    pub(crate) fn tend_all(
        parts: &mut [Self],
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        visits: &mut Visits,
        next: &Intent,
    ) {
        let home = parts.iter().find_map(Self::home).filter(|_| next.needs_all_ports());
        for (number, part) in parts.iter_mut().enumerate() {
            part.within = home;
            part.tend(cx, set, visits, next, number == 0 || home.is_some() || !next.needs_all_ports());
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
            return self.sources.iter().for_each(|it| visits.close(cx, set, it.access()));
        }
        for source in &mut self.sources {
            if let Some(refusal) = source.keep_open(cx, set, visits) {
                self.obstacle = Some(refusal.text());
            }
        }
        if may_order && self.order.is_none() && self.next_order <= cx.now {
            let request = cx.open(usize::MAX, 0);
            (self.order, self.cluster) = (Some((request, None)), None);
            self.sizes = next.component(&self.heir).map(VolumeSizes::new).unwrap_or_default();
            self.request_target(cx, next, request, true);
        }
    }

    /// Returns whether a source or the target is unavailable.
    pub(crate) fn is_blocked(&self, set: &ReplicaSet, visits: &Visits) -> bool {
        self.sources.iter().any(|it| it.progress < Copied::All && self.copy_of(it, set, visits).is_none())
            || self.backup.is_some() && !matches!(self.order, Some((_, Some(_))))
    }

    /// Returns the copy that is due. A place takes one writer at a time.
    pub(crate) fn next_copy(&self, set: &ReplicaSet, visits: &Visits) -> Option<DataCopy> {
        if let Some(backup) = self.backup.as_ref().filter(|it| it.progress < Copied::All) {
            return Some(DataCopy {
                intent: set.id,

                from: CopySource::Backup { application: set.intent.full_name(), number: backup.number },
                to: self.destination()?,
                keys: Some(backup.keys.clone()),
                is_final: true,
                sizes: self.sizes.clone(),
            });
        }
        self.copy_of(self.sources.iter().find(|it| it.progress < it.goal(set))?, set, visits)
    }

    /// Returns the contract for its target, and the provider's name of the replica.
    fn destination(&self) -> Option<(Placement, String)> {
        let (_, on) = self.order?;
        Some((on?, self.name.clone()))
    }

    /// Notes that the copy that was due has succeeded.
    pub(crate) fn note_copy(&mut self, set: &ReplicaSet) {
        self.backup.iter_mut().for_each(|it| it.progress = Copied::All);
        if let Some(source) = self.sources.iter_mut().find(|it| it.progress < it.goal(set)) {
            source.progress = source.goal(set);
        }
    }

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

    /// Handles a message about the order for its target.
    pub(crate) fn order_news(
        &mut self,
        cx: &mut Context<'_>,
        set: &ReplicaSet,
        next: &Intent,
        message: &ToOrchestrator,
    ) {
        let Some((request, _)) = self.order else { return };
        let (on, node, place, terms) = match *message {
            ToOrchestrator::InCluster { cluster, .. } => return self.cluster = Some(cluster),
            ToOrchestrator::LookedUp { local: None, .. } => {
                return match next.local_build(&self.heir) {
                    Some(build) => {
                        self.lose_target(cx, build.explain(format!("'{}' would leave this node", self.heir)))
                    }
                    None => self.request_target(cx, next, request, false),
                };
            }
            ToOrchestrator::LookedUp { local: Some(allocation), .. } => {
                let terms = DataTerms {
                    kept_for: cx.config.keep_data,
                    becomes_overdue: cx.config.becomes_overdue,
                    is_there: false,
                };
                (Placement::Local(allocation), cx.me, Some(DataPlace::Local(allocation)), Some(terms))
            }
            ToOrchestrator::Ready { contract, provider, place, data, .. } => {
                (Placement::Remote(contract), provider, place, data)
            }
            ToOrchestrator::Failed { ref refusal, .. } => {
                self.target.take_if(|it| matches!(it.place, DataPlace::Local(_)) && refusal.code() == Code::NotFound);
                self.stands_by |= refusal.is_standby();
                let problem = if refusal.is_standby() {
                    "no room yet for"
                } else {
                    "no suitable provider has accepted the workload"
                };
                return self.lose_target(cx, format!("{problem} '{}': {}", self.heir, refusal.text()));
            }
            ToOrchestrator::Ended { ref text, .. } => {
                return self.lose_target(cx, format!("the contract with the new provider has ended: {text}"));
            }
            _ => return,
        };
        let Some((place, terms)) = place.zip(terms).filter(|(_, terms)| terms.kept_for > Span::ZERO) else {
            cx.emit(Effect::Rear(ToRear::Avoid { request }));
            return self.lose_target(cx, "the new provider doesn't keep data after a contract ends".to_owned());
        };
        cx.mark_changed();
        let is_same_offer = |from: DataPlace| match (from, place) {
            (DataPlace::Remote(old), DataPlace::Remote(new)) => old.origin == new.origin,
            _ => set.holding(from.into()).is_ok_and(|it| it.data.node == node),
        };
        if let [source @ Source { keys: None, .. }] = &mut self.sources[..]
            && is_same_offer(source.place)
        {
            cx.release(request);
            self.order = None;
            source.progress = Copied::Needless;
            return;
        }
        self.order = Some((request, Some(on)));
        self.obstacle = None;
        self.target = Some(ReplicaData {
            becomes_overdue: terms.becomes_overdue,
            cluster: self.cluster,
            ..ReplicaData::new(place, node, terms.kept_for)
        });
    }

    /// Makes the target the data that the replica will claim. The source stays for the stated time.
    pub(crate) fn switch(self, cx: &mut Context<'_>, set: &mut ReplicaSet, visits: &mut Visits) {
        let keep = set.keep(usize::MAX, Stop::Removal);
        if let Some(target) = self.target {
            let mut contents = Contents { is_reported: true, ..Contents::default() };
            for Source { place, keys, .. } in &self.sources {
                for (key, volume) in set.inventory.at(*place).existing() {
                    let new = keys.as_ref().map_or(Some(key), |keys| keys.get(key));
                    contents.volumes.extend(new.map(|key| (key.clone(), volume.clone())));
                }
                set.custody.mark_stale(*place, keep);
            }
            let restored = self.backup.iter().flat_map(|it| it.keys.values());
            contents.volumes.extend(restored.map(|key| (key.clone(), Default::default())));
            contents.volumes.values_mut().for_each(|volume| volume.capacity = None);
            set.inventory.put(target.place, contents);
        }
        // The replica may have left its writable files unchanged.
        let volumes = self.sources.iter().filter_map(|it| Some(set.custody.at(it.place)?.data.volumes)).max();
        let empty = self.target.filter(|_| volumes == Some(Volumes::None));
        self.leave_target(cx, set, visits, Stop::Pause);
        if let Some(target) = empty {
            set.custody.forget_volumes(target.place);
        }
    }

    /// Deletes the copy, on which nothing has run.
    pub(crate) fn discard(self, cx: &mut Context<'_>, set: &mut ReplicaSet, visits: &mut Visits) {
        self.leave_target(cx, set, visits, Stop::DeleteData);
    }

    /// Ends its contracts, and turns the target into idle data.
    fn leave_target(self, cx: &mut Context<'_>, set: &mut ReplicaSet, visits: &mut Visits, stop: Stop) {
        self.sources.iter().for_each(|it| visits.close(cx, set, it.access()));
        let keep = set.keep(usize::MAX, stop);
        if self.stands_by {
            cx.emit(Effect::Rear(ToRear::EndStandby { origin: self.origin(cx) }));
        }
        let mut notice = Notice::Due;
        match self.order {
            Some((request, Some(on))) => {
                cx.emit(Effect::Vfabric(ToVfabric::Undeploy { request, on, workload: self.name.clone(), keep }));
                set.releases.add(request, usize::MAX, self.origin(cx), Some(on), true);
                notice = Notice::Stopping(on, keep);
            }
            Some((request, None)) => cx.release(request),
            None => {}
        }
        let Some(target) = self.target else { return };

        let idle = IdleData {
            component: self.heir,
            number: self.number,
            name: self.name,
            service: None,
            data: ReplicaData {
                is_written: true,
                until: Some(cx.now + target.kept_for),
                volumes: Volumes::Certain,

                ..target
            },
            keep,
            notice,
            next_order: cx.now,
            failures: 0,
            is_late: false,
            is_stale: false,
        };
        set.custody.add(idle);
    }

    /// Orders what the replica will need, so that it finds room after the copy.
    fn request_target(&self, cx: &mut Context<'_>, next: &Intent, request: RequestId, may_be_here: bool) {
        let Some(workload) = next.component(&self.heir).map(|it| it.replica(1)) else { return };
        let mut selector = next.selector(&self.heir, &workload);
        self.within.into_iter().for_each(|home| home.narrow(&mut selector));
        let origin = self.origin(cx);
        let trace = Trace::None;
        let (local, remote) = match self.target.map(|it| it.place) {
            Some(DataPlace::Local(allocation)) => (Some(allocation), None),
            Some(DataPlace::Remote(data)) => (None, Some(data)),
            None => (None, self.beside_source(cx, request)),
        };
        let options = SearchOptions {
            user: cx.line.shares.node_user.or(next.user),
            prefers_firm: true,
            workload: Some(workload_key(next, &self.heir)),
            data_label: data_label(next, &self.name, false),
            stands_by: true,
            together: (next.needs_all_ports() && self.within.is_none()).then(Together::default),
            ..SearchOptions::default()
        };
        cx.emit(Effect::Rear(if may_be_here && remote.is_none() {
            let stands_by = local.is_some() || next.local_build(&self.heir).is_some();
            ToRear::LookUp {
                request,
                selector,
                data: local,
                options: SearchOptions { stands_by, ..options },
                origin,
                trace,
            }
        } else {
            let ceiling = next.ceiling_with(workload.resources.gpu);
            ToRear::Acquire {
                request,
                selector,
                mode: Mode::Direct,
                term: next.term,
                away: AWAY,
                data: remote,
                ceiling,
                options,
                origin,
                trace,
            }
        }));
    }

    fn lose_target(&mut self, cx: &mut Context<'_>, why: String) {
        self.order.take().into_iter().for_each(|(request, _)| cx.release(request));
        self.next_order = cx.now + ORDER_RETRY_PAUSE;
        self.sources.iter_mut().for_each(|it| it.progress = Copied::Nothing);
        self.backup.iter_mut().for_each(|it| it.progress = Copied::Nothing);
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
