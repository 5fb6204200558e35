//! The volumes that are on their way to other providers. Only their two places are stored: after a restart, the contracts are
//! ordered again, and the copies find what they have already sent.

use std::collections::BTreeSet;

use kernel::{Key, RequestId, Span, Time};
use manager_messages::{DataPlace, DataTerms, ToOrchestrator, ToRear, ToVfabric};
use rear_proto::{Code, Mode, Trace, local::Placement};
use serde::{Deserialize, Serialize};

use super::{
    idle::{IdleData, Notice},
    keep::Stop,
    set::{PendingRelease, ReplicaSet},
    state::{ReplicaData, Volumes},
};
use crate::{
    context::Context,
    intent::Intent,
    messages::Effect,
    volumes::{DataAccess, DataCopy},
};

/// How long the contract at the target lasts without contact. It is short, because the workload may be down meanwhile.
const AWAY: Span = Span::secs(120);
pub(crate) const ORDER_RETRY_PAUSE: Span = Span::secs(2);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Relocation {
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

kernel::rebase!(Relocation: parts, blocked_since);

/// The volumes of one replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Part {
    pub(crate) from: DataPlace,
    /// The provider's name of the replica.
    name: String,
    /// Its workload in the next version.
    heir: String,
    pub(crate) target: Option<ReplicaData>,
    /// The order for the target, with its contract once it has one.
    #[serde(skip)]
    order: Option<(RequestId, Option<Placement>)>,
    #[serde(skip)]
    next_order: Time,
    #[serde(skip)]
    pub(crate) progress: Copied,
    /// Why its source or its target was last unavailable.
    #[serde(skip)]
    pub(crate) obstacle: Option<String>,
}

kernel::rebase!(Part: next_order);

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

impl Part {
    pub(crate) fn new(from: DataPlace, name: &str, heir: &str) -> Self {
        Self {
            from,
            name: name.to_owned(),
            heir: heir.to_owned(),
            target: None,
            order: None,
            next_order: Time::default(),
            progress: Copied::Nothing,
            obstacle: None,
        }
    }

    pub(crate) fn has_ordered(&self, request: RequestId) -> bool {
        self.order.is_some_and(|(own, _)| own == request)
    }

    /// Keeps its source open and its target ordered.
    pub(crate) fn tend(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, next: &Intent) {
        if self.progress == Copied::Needless {
            return set.close_data(cx, self.access());
        }
        if let Some(DataAccess::Failed(refusal)) = set.data_access(self.access()) {
            self.obstacle = Some(refusal.text());
            // Others could write to the source until it is open again.
            self.progress = self.progress.min(Copied::Most);
            set.close_data(cx, self.access());
        }
        if set.data_access(self.access()).is_none()
            && let Err(refusal) = set.open_data(cx, self.access(), self.from.into(), false)
        {
            self.obstacle = Some(refusal.text());
        }
        if !self.is_idle(set) {
            self.progress = self.progress.min(Copied::Most);
        }
        if self.order.is_none() && self.next_order <= cx.now {
            let request = cx.open(usize::MAX, 0);
            self.order = Some((request, None));
            self.request_target(cx, next, request, true);
        }
    }

    /// Returns the copy that would be next, if both of its ends are available.
    pub(crate) fn copy(&self, set: &ReplicaSet) -> Option<DataCopy> {
        let (request, to) = self.order?;
        let DataAccess::Ready { on: from, workload } = set.data_access(self.access())? else { return None };
        // Idle volumes are reached under a new contract, which their provider only grants once the workload has stopped.
        let is_final = self.is_idle(set);
        let source = match from {
            Placement::Local(allocation) => allocation.0,
            Placement::Remote(contract) => contract.0,
        };
        let id = number(Key::derive("copy", &[&source, &request.0.to_le_bytes(), &[is_final.into()]]));
        Some(DataCopy { intent: set.id, id, from: (from, workload.clone()), to: (to?, workload), is_final })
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
            ToOrchestrator::LookedUp { local: None, .. } => return self.request_target(cx, next, request, false),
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
                return self
                    .lose_target(cx, format!("no suitable provider has accepted '{}': {}", self.heir, refusal.text()));
            }
            ToOrchestrator::Ended { ref text, .. } => {
                return self.lose_target(cx, format!("the contract with the new provider has ended: {text}"));
            }
            _ => return,
        };
        let Some((place, terms)) = place.zip(terms).filter(|(_, terms)| terms.kept_for > Span::ZERO) else {
            cx.emit(Effect::Rear(ToRear::Avoid { request }));
            return self.lose_target(cx, "the new provider doesn't keep data after a contract".to_owned());
        };
        cx.mark_changed();
        let is_same_offer = match (self.from, place) {
            (DataPlace::Remote(old), DataPlace::Remote(new)) => old.origin == new.origin,
            _ => set.holding(self.from.into()).is_ok_and(|it| it.data.node == node),
        };
        if is_same_offer {
            cx.release(request);
            self.order = None;
            self.progress = Copied::Needless;
            return;
        }
        self.order = Some((request, Some(on)));
        self.obstacle = None;
        self.target = Some(ReplicaData {
            becomes_overdue: terms.becomes_overdue,
            ..ReplicaData::new(place, node, terms.kept_for)
        });
    }

    /// Makes the target the data that the replica will claim. The source stays for the stated time.
    pub(crate) fn switch(self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        let keep = set.keep(usize::MAX, Stop::Removal);
        if let Some((target, source)) = self.target.zip(set.custody.idle_at(self.from)) {
            source.is_stale = true;
            source.lower(keep);
            let contents = set.custody.inventory.at(self.from).clone();
            set.custody.inventory.put(target.place, contents);
        }
        self.leave_target(cx, set, Stop::Pause);
    }

    /// Deletes the copy, on which nothing has run.
    pub(crate) fn discard(self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        self.leave_target(cx, set, Stop::DeleteData);
    }

    /// Ends its contracts, and turns the target into idle data.
    fn leave_target(self, cx: &mut Context<'_>, set: &mut ReplicaSet, stop: Stop) {
        set.close_data(cx, self.access());
        let keep = set.keep(usize::MAX, stop);
        let mut notice = Notice::Due;
        match self.order {
            Some((request, Some(on))) => {
                cx.emit(Effect::Vfabric(ToVfabric::Undeploy { request, on, workload: self.name.clone(), keep }));
                set.releases.push(PendingRelease::new(request, usize::MAX, self.origin(), Some(on), true));
                notice = Notice::Stopping(on, keep);
            }
            Some((request, None)) => cx.release(request),
            None => {}
        }
        let Some(target) = self.target else { return };
        let source = set.holding(self.from.into()).ok();
        let idle = IdleData {
            component: source.map_or(self.heir, |it| it.component.to_owned()),
            number: source.map_or(1, |it| it.number),
            name: self.name,
            service: None,
            data: ReplicaData {
                is_written: true,
                until: Some(cx.now + target.kept_for),
                volumes: Volumes::Certain,
                began_in_image: source.is_some_and(|it| it.data.began_in_image),
                ..target
            },
            keep,
            notice,
            next_order: cx.now,
            failures: 0,
            is_late: false,
            is_stale: false,
        };
        set.custody.idle.push(idle);
    }

    /// Orders what the replica will need, so that it finds room after the copy.
    fn request_target(&self, cx: &mut Context<'_>, next: &Intent, request: RequestId, may_be_here: bool) {
        let Some(workload) = next.component(&self.heir).map(|it| it.replica(1)) else { return };
        let selector = next.selector(&self.heir, &workload);
        let origin = self.origin();
        let trace = Trace::None;
        let (local, remote) = match self.target.map(|it| it.place) {
            Some(DataPlace::Local(allocation)) => (Some(allocation), None),
            Some(DataPlace::Remote(data)) => (None, Some(data)),
            None => (None, None),
        };
        cx.emit(Effect::Rear(if may_be_here && remote.is_none() {
            ToRear::LookUp { request, selector, data: local, origin, trace }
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
                origin,
                trace,
            }
        }));
    }

    fn lose_target(&mut self, cx: &mut Context<'_>, why: String) {
        self.order.take().into_iter().for_each(|(request, _)| cx.release(request));
        self.next_order = cx.now + ORDER_RETRY_PAUSE;
        self.progress = Copied::Nothing;
        self.obstacle = Some(why);
        cx.changed = true;
    }

    fn is_idle(&self, set: &ReplicaSet) -> bool {
        set.custody.idle.iter().any(|it| it.data.place == self.from)
    }

    fn origin(&self) -> Key {
        crate::volumes::PlaceId::from(self.from).0
    }

    fn access(&self) -> u64 {
        number(self.origin())
    }
}

fn number(key: Key) -> u64 {
    key.0.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}
