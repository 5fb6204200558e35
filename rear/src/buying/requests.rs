//! The table of the orchestrator's requests, with the steps that concern nothing else.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{AllocationId, Key, NodeId, RequestId, Resources};
use manager_messages::{DataPlace, Site, ToContract, ToOrchestrator};
use rear_proto::{Code, Refusal, Trace, message::EndReason};

use super::{
    request::{EndNotice, Request, Search, Stage},
    setbacks::Source,
};
use crate::{
    capacity::Capacity,
    messages::{Context, Effect},
};

#[derive(Debug, Default)]
pub(crate) struct Requests {
    open: BTreeMap<RequestId, Request>,
    /// The requests that use each allocation.
    users: BTreeSet<(AllocationId, RequestId)>,
}

kernel::rebase!(Requests: open);

impl Requests {
    pub(crate) fn get(&self, id: &RequestId) -> Option<&Request> {
        self.open.get(id)
    }

    pub(super) fn get_mut(&mut self, id: &RequestId) -> Option<&mut Request> {
        self.open.get_mut(id)
    }

    pub(super) fn search(&self, id: &RequestId) -> Option<&Search> {
        self.get(id)?.search.as_ref()
    }

    pub(super) fn search_mut(&mut self, id: &RequestId) -> Option<&mut Search> {
        self.get_mut(id)?.search.as_mut()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Request> {
        self.open.values()
    }

    pub(super) fn select(&self, is_wanted: impl Fn(&Request) -> bool) -> Vec<RequestId> {
        self.open.iter().filter(|(_, request)| is_wanted(request)).map(|(id, _)| *id).collect()
    }

    /// Returns the requests that use an allocation.
    pub(crate) fn users_of(&self, id: &AllocationId) -> Vec<RequestId> {
        self.users.range((*id, RequestId(0))..=(*id, RequestId(u64::MAX))).map(|(_, request)| *request).collect()
    }

    /// Returns the site and the size of each place that this node's intents have.
    pub(super) fn places(&self, capacity: &Capacity) -> impl Iterator<Item = (Site, Resources)> {
        self.open.values().filter_map(|request| {
            let site = match (request.stage, request.place) {
                (Stage::Local(_), _) => Site::Local,
                (_, Some(DataPlace::Remote(data))) => Site::Remote(data.origin),
                (_, Some(DataPlace::Local(_)) | None) => return None,
            };
            Some((site, capacity.allocation(&request.allocation()?)?.resources))
        })
    }

    pub(super) fn insert(&mut self, id: RequestId, request: Request) {
        self.open.insert(id, request);
    }

    /// Adds a request that uses capacity of this node.
    pub(super) fn add_local(&mut self, id: RequestId, origin: Key, trace: Trace, allocation: AllocationId) {
        self.open.entry(id).or_insert(Request::new(Some(origin), trace, Stage::Local(allocation)));
        self.add_user(allocation, id);
    }

    pub(super) fn add_user(&mut self, allocation: AllocationId, id: RequestId) {
        self.users.insert((allocation, id));
    }

    /// Notes that a request no longer uses its allocation.
    pub(super) fn remove_user(&mut self, id: RequestId) {
        if let Some(allocation) = self.get(&id).and_then(Request::allocation) {
            self.users.remove(&(allocation, id));
        }
    }

    pub(crate) fn purchase(&mut self, cx: &mut Context<'_>, id: RequestId) {
        let Some(request) = self.get_mut(&id) else { return };
        if let Stage::Held(key) = request.stage {
            request.stage = Stage::Purchasing(key);
            cx.emit(Effect::Contract(ToContract::Purchase { request: id, key, trace: request.trace }));
        }
    }

    pub(super) fn drop_seller(&mut self, node: NodeId) {
        for search in self.open.values_mut().filter_map(|request| request.search.as_mut()) {
            search.queue.retain(|attempt| attempt.seller.node != node);
            search.postponed.retain(|attempt| attempt.seller.node != node);
            for attempt in search.queue.iter_mut().chain(&mut search.postponed).chain(&mut search.current) {
                attempt.detours.retain(|seller| seller.node != node);
            }
        }
    }

    /// Records that a peer did not respond: a refusal of its order is then not the peer's own. Returns whether the peer owns the
    /// capacity and a supernode can pass the order on: a firewall in between is then the likely cause.
    pub(crate) fn record_timeout(&mut self, peer: NodeId) -> bool {
        let mut has_detour = false;
        let searches = self.open.values_mut().filter_map(|request| request.search.as_mut());
        for attempt in searches.filter_map(|search| search.current.as_mut()).filter(|it| it.seller.node == peer) {
            attempt.silent = true;
            has_detour |= attempt.direct && !attempt.detours.is_empty();
        }
        has_detour
    }

    /// Tells the orchestrator that a provider responds again.
    pub(crate) fn heard(&self, cx: &mut Context<'_>, allocation: AllocationId) {
        let users = self.users_of(&allocation).into_iter();
        cx.emit_all(users.map(|request| Effect::Orchestrator(ToOrchestrator::Heard { request })));
    }

    /// Handles the seller's refusal to renew: tells the orchestrator now, so that it can move the workload in time.
    pub(crate) fn not_renewed(&mut self, cx: &mut Context<'_>, allocation: AllocationId, refusal: &Refusal) {
        for id in self.users_of(&allocation) {
            let Some(request) = self.get_mut(&id) else { continue };
            if request.stage == Stage::Ready(allocation, EndNotice::NotSent) && !request.releasing {
                request.stage = Stage::Ready(allocation, EndNotice::Sent);
                let text = format!("its contract ends soon, and the provider refused to renew it: {}", refusal.text());
                cx.emit(Effect::Orchestrator(ToOrchestrator::Ended { request: id, reason: EndReason::Expired, text }));
            }
        }
    }

    /// Ends a probe that has succeeded without a hold.
    pub(super) fn pass_probe(&mut self, cx: &mut Context<'_>, id: RequestId) {
        cx.emit(Effect::Orchestrator(ToOrchestrator::Held { request: id }));
        self.end(cx, id);
    }

    /// Ends a request if it is a probe, and the refusal of its hold is about capacity; returns whether it has.
    pub(super) fn settle_probe(&mut self, cx: &mut Context<'_>, id: RequestId, refusal: &Refusal) -> bool {
        let search = self.search(&id);
        let Some(Search { probe: Some(probe), current: Some(attempt), stub: None, .. }) = search else { return false };
        let more = attempt.partition;
        let can_preempt =
            matches!(attempt.source, Source::Member(_)) && probe.reclaimable.is_some_and(|it| it.holds(&more).is_ok());
        match refusal.code() {
            Code::Unavailable if can_preempt && !attempt.silent => self.pass_probe(cx, id),
            // Earlier versions only hold valid partitions, so the offer has to decide.
            Code::BelowMinimum | Code::NotAStep => match probe.available.holds(&more) {
                Ok(()) => self.pass_probe(cx, id),
                Err(shortage) => {
                    self.fail(cx, id, lacking(&more, &Refusal::new(Code::Unavailable, shortage.to_string())))
                }
            },
            Code::Unavailable | Code::QuotaExceeded if !attempt.silent => self.fail(cx, id, lacking(&more, refusal)),
            _ => return false,
        }
        true
    }

    /// Reports that a request has failed, and ends it.
    pub(super) fn fail(&mut self, cx: &mut Context<'_>, id: RequestId, refusal: Refusal) {
        cx.emit(Effect::Orchestrator(ToOrchestrator::Failed { request: id, refusal }));
        self.end(cx, id);
    }

    /// Reports to the orchestrator that a request's placement has ended, and ends the request.
    pub(crate) fn report_end(&mut self, cx: &mut Context<'_>, id: RequestId, reason: EndReason, text: &str) {
        cx.emit(Effect::Orchestrator(ToOrchestrator::Ended { request: id, reason, text: text.to_owned() }));
        self.end(cx, id);
    }

    /// Ends the requests of a local allocation whose capacity is free again.
    pub(crate) fn local_freed(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        for id in self.users_of(&allocation) {
            self.end(cx, id);
        }
    }

    /// Ends a request without an allocation; it is removed once none of its orders are left to end.
    pub(crate) fn end(&mut self, cx: &mut Context<'_>, id: RequestId) {
        self.remove_user(id);
        let Some(request) = self.get_mut(&id) else { return };
        request.stage = Stage::Over;
        request.search = None;
        if request.ending.is_empty() {
            if request.releasing {
                cx.emit(Effect::Orchestrator(ToOrchestrator::Released { request: id }));
            }
            self.open.remove(&id);
        }
    }
}

/// Returns why a probe for `more` has failed.
pub(super) fn lacking(more: &Resources, refusal: &Refusal) -> Refusal {
    Refusal::new(refusal.code(), format!("the provider cannot add {more}: {}", refusal.text()))
}

#[cfg(test)]
mod inspection {
    impl super::Requests {
        pub(crate) fn has_users(&self) -> bool {
            !self.users.is_empty()
        }
    }
}
