//! The table of the orchestrator's requests, with the steps that concern no other part of the buyer.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{AllocationId, Key, NodeId, RequestId, Resources};
use manager_messages::{DataPlace, Site, ToContract, ToOrchestrator};
use rear_proto::{Code, Refusal, Trace, message::EndReason};

use super::request::{EndNotice, Request, Search, Stage};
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

    /// Returns the machine and the size of each allocation that this node's intents use.
    pub(super) fn places(&self, capacity: &Capacity) -> impl Iterator<Item = (Site, Resources)> {
        self.open.values().filter_map(|request| {
            let site = match (request.stage, request.place) {
                (Stage::Local(_), _) => Site::Local,
                (_, Some(DataPlace::Remote(data))) => Site::Remote(data.origin),
                (_, Some(DataPlace::Local(_)) | None) => return None,
            };
            let allocation = capacity.allocation(&request.allocation()?)?;
            Some((site, allocation.resources))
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

    /// Removes a node from the candidates and detours of all searches.
    pub(super) fn drop_seller(&mut self, node: NodeId) {
        for search in self.open.values_mut().filter_map(|request| request.search.as_mut()) {
            search.queue.retain(|attempt| attempt.seller.node != node);
            search.postponed.retain(|attempt| attempt.seller.node != node);
            for attempt in search.queue.iter_mut().chain(&mut search.postponed).chain(&mut search.current) {
                attempt.detours.retain(|seller| seller.node != node);
            }
        }
    }

    /// Records that a peer did not respond, so that the refusal that follows isn't taken for the peer's own answer.
    ///
    /// Returns whether the peer owns the ordered capacity, and a supernode can pass the order on instead. A firewall
    /// between the two nodes is then the likely cause.
    pub(crate) fn record_timeout(&mut self, peer: NodeId) -> bool {
        let mut has_detour = false;
        for search in self.open.values_mut().filter_map(|request| request.search.as_mut()) {
            if let Some(attempt) = &mut search.current
                && attempt.seller.node == peer
            {
                attempt.silent = true;
                if attempt.direct && !attempt.detours.is_empty() {
                    has_detour = true;
                }
            }
        }
        has_detour
    }

    /// Tells the orchestrator that a provider responds again.
    pub(crate) fn heard(&self, cx: &mut Context<'_>, allocation: AllocationId) {
        for request in self.users_of(&allocation) {
            cx.emit(Effect::Orchestrator(ToOrchestrator::Heard { request }));
        }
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

    /// Decides a probe by the refusal of its hold, and returns whether that has ended the request. Returns `false` if
    /// the request is no probe, or if the refusal says nothing about capacity.
    pub(super) fn settle_probe(&mut self, cx: &mut Context<'_>, id: RequestId, refusal: &Refusal) -> bool {
        let search = self.search(&id);
        let Some(Search { probe: Some(probe), current: Some(attempt), stub: None, .. }) = search else { return false };
        let more = attempt.partition;

        // On a machine of this domain, guests are no obstacle: the real order will preempt them.
        let can_preempt = attempt.is_of_domain() && probe.reclaimable.is_some_and(|room| room.holds(&more).is_ok());
        match refusal.code() {
            Code::Unavailable | Code::Evicted if can_preempt && !attempt.silent => self.pass_probe(cx, id),
            Code::Unavailable | Code::QuotaExceeded | Code::Evicted if !attempt.silent => {
                self.fail(cx, id, lacking(&more, refusal))
            }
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

    /// Ends a request, which then has no allocation. The request is only removed once all its orders have ended too.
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

/// Returns the refusal for a probe that has failed to get the additional amount `more`.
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
