//! Allocations of type VirtualNode: from a signed contract to a virtual node in use, and its end.

use kernel::{
    AllocationId, ContractId, Key, RequestId, Span,
    planted::{self, Bug},
};
use manager_messages::{BoughtContract, DataPlace, DataTerms, RemoteData, ToContract, ToOrchestrator, ToVfabric};
use rear_proto::{Code, Refusal, Trace, message::EndReason, story::Action};

use super::Manager;
use crate::{
    allocation::{Allocation, Role, Status},
    attempt::Attempt,
    messages::{Context, Effect},
    request::{EndNotice, Request, Stage},
};

impl Manager {
    // -- creation ---------------------------------------------------------------------------------------

    pub(crate) fn signed(&mut self, cx: &mut Context<'_>, id: RequestId, key: Key, bought: BoughtContract) {
        if self.bought.contains_key(&key) {
            return;
        }
        if self.operator_orders.contains_key(&id) {
            self.ratings.note_contract(cx, bought.seller);
            return self.signed_for_operator(cx, id, key, bought);
        }
        let waits = |request: &&mut Request| matches!(request.stage, Stage::Reserving(order) | Stage::Purchasing(order) if order == key);
        let Some(request) = self.requests.get_mut(&id).filter(waits) else {
            // No request waits for this contract any more; end it, unless that has been requested already.
            if !self.orders.contains_key(&key) {
                cx.emit(Effect::Contract(ToContract::End { key, reason: EndReason::Released }));
            }
            return;
        };
        let (origin, allocation, trace) = (request.origin, bought.allocation, request.trace);
        request.report_once(cx, Action::VirtualNodeAllocated);
        request.stage = Stage::Peering(allocation);
        let chosen = request.search.as_ref().and_then(|search| search.current.as_ref());
        request.bought = chosen.map(|attempt| (attempt.seller.node, attempt.flavour));
        request.source = chosen.map(|attempt| attempt.source);
        request.cluster = chosen.and_then(|attempt| attempt.cluster);
        request.source.into_iter().for_each(|source| self.setbacks.note_sale(source));
        let wanted = request.search.as_ref().and_then(|search| search.data);
        let origin_of = |attempt: &Attempt| RemoteData { origin: attempt.capacity.1, channel: key };
        request.place = wanted.or_else(|| chosen.map(origin_of)).map(DataPlace::Remote);
        self.users.insert((allocation, id));
        self.ratings.note_contract(cx, bought.seller);
        self.allocate(cx, key, &bought, origin);
        self.end_standby_of(cx, id);
        if let Some(request) = self.requests.get_mut(&id) {
            request.report_once(cx, Action::PeeringStarted);
        }
        cx.emit(Effect::Vfabric(ToVfabric::Peer { allocation, contract: bought.id, provider: bought.seller, trace }));
    }

    /// Creates the allocation for a contract.
    pub(crate) fn allocate(&mut self, cx: &mut Context<'_>, key: Key, bought: &BoughtContract, origin: Option<Key>) {
        let role = Role::VirtualNode { key, seller: bought.seller, price: bought.price, origin };
        let allocation =
            Allocation { contract: Some(bought.id), ..Allocation::new(bought.allocation, role, bought.partition) };
        self.index(&allocation);
        self.bought_notices.extend(bought.notice.map(|notice| (bought.allocation, notice)));
        self.capacity.put(cx, allocation);
    }

    /// Lets a request use a contract that the operator made.
    pub(crate) fn use_contract(&mut self, cx: &mut Context<'_>, id: RequestId, contract: ContractId, trace: Trace) {
        if self.requests.contains_key(&id) {
            return;
        }
        let Some(allocation) = self.by_contract.get(&contract).copied().filter(|a| self.is_virtual_node(a)) else {
            let refusal = Refusal::new(Code::NotFound, format!("this node has no purchased contract {contract}"));
            return self.fail(cx, id, refusal);
        };
        if self.origin_of(&allocation).is_some() {
            let text = format!("contract {contract} belongs to another workload");
            return self.fail(cx, id, Refusal::new(Code::Unavailable, text));
        }
        self.requests.insert(id, Request::new(None, trace, Stage::Peering(allocation)));
        self.peer(cx, id, allocation);
    }

    /// After a restart: reconnects a request with its virtual node, once the contract is confirmed.
    pub(crate) fn adopt_remote(&mut self, cx: &mut Context<'_>, id: RequestId, contract: ContractId, origin: Key) {
        if self.requests.contains_key(&id) {
            return;
        }
        let mut request = Request::new(Some(origin), Trace::None, Stage::Adopting(contract));
        request.adopted = true;
        request.place = self.places.remove(&contract).map(DataPlace::Remote);
        cx.emit_all(request.place.map(|place| Effect::Orchestrator(ToOrchestrator::Place { request: id, place })));
        self.requests.insert(id, request);
        match self.by_contract.get(&contract).copied().filter(|a| self.is_virtual_node(a)) {
            Some(allocation) if !self.unconfirmed.contains(&allocation) => self.peer(cx, id, allocation),
            // It is confirmed soon, or dropped at `settles_at`.
            Some(_) => {}
            None if self.settles_at.is_some() => {}
            None => self.report_end(cx, id, EndReason::Forgotten, "its contract was not found"),
        }
    }

    /// After a restart: handles the confirmation that a contract still exists.
    pub(crate) fn restored(&mut self, cx: &mut Context<'_>, key: Key, bought: BoughtContract) {
        let allocation = bought.allocation;
        self.unconfirmed.remove(&allocation);
        self.bought_notices.extend(bought.notice.map(|notice| (allocation, notice)));
        if !self.is_virtual_node(&allocation) {
            // Allocations and contracts are stored in one batch, so this does not happen; if it did, no request could
            // claim it.
            self.allocate(cx, key, &bought, Some(key));
        }
        let waits = |(id, request): (&RequestId, &Request)| {
            (request.stage == Stage::Adopting(bought.id) && !request.releasing).then_some(*id)
        };
        for id in self.requests.iter().filter_map(waits).collect::<Vec<_>>() {
            self.peer(cx, id, allocation);
        }
    }

    /// Opens the peering with a request's virtual node, unless it is open already.
    fn peer(&mut self, cx: &mut Context<'_>, id: RequestId, allocation: AllocationId) {
        let Some(Allocation { role: Role::VirtualNode { seller, .. }, status, contract: Some(contract), .. }) =
            self.capacity.allocation(&allocation).cloned()
        else {
            return;
        };
        let Some(request) = self.requests.get_mut(&id) else { return };
        request.stage = Stage::Peering(allocation);
        self.users.insert((allocation, id));
        let trace = request.trace;
        if status == Status::Active {
            self.ready(cx, id, None);
        } else if request.adopted {
            cx.emit(Effect::Vfabric(ToVfabric::PeerAgain { allocation, contract, provider: seller }));
        } else {
            request.report_once(cx, Action::PeeringStarted);
            cx.emit(Effect::Vfabric(ToVfabric::Peer { allocation, contract, provider: seller, trace }));
        }
    }

    // -- use --------------------------------------------------------------------------------------------

    pub(crate) fn peered(&mut self, cx: &mut Context<'_>, id: AllocationId, data: Option<DataTerms>, trace: Trace) {
        if !self.is_virtual_node(&id) {
            return self.peered_as_provider(cx, id, trace);
        }
        self.capacity.set_status(&id, Status::Active);
        for request in self.users_of(&id) {
            self.ready(cx, request, data);
        }
    }

    fn ready(&mut self, cx: &mut Context<'_>, id: RequestId, data: Option<DataTerms>) {
        let Some(request) = self.requests.get_mut(&id) else { return };
        let Stage::Peering(allocation) = request.stage else { return };
        let Some(Allocation { role: Role::VirtualNode { seller, price, .. }, contract: Some(contract), .. }) =
            self.capacity.allocation(&allocation)
        else {
            return;
        };
        request.stage = Stage::Ready(allocation, EndNotice::NotSent);
        request.search = None;
        request.report_once(cx, Action::ConsumerActivated);
        request.report_once(cx, Action::PhasesOver);
        if let Some(cluster) = request.cluster {
            cx.emit(Effect::Orchestrator(ToOrchestrator::InCluster { request: id, cluster }));
        }
        cx.emit(Effect::Orchestrator(ToOrchestrator::Ready {
            request: id,
            contract: *contract,
            provider: *seller,
            price: *price,
            notice: self.bought_notices.get(&allocation).copied(),
            place: request.place,
            data,
        }));
    }

    /// Tells the orchestrator that a provider does not respond. After a restart, requests first get their places back, since
    /// their workloads may still run there.
    pub(crate) fn silent(&mut self, cx: &mut Context<'_>, allocation: AllocationId, lasts: Span) {
        for request in self.users_of(&allocation) {
            self.ready(cx, request, None);
            cx.emit(Effect::Orchestrator(ToOrchestrator::Silent { request, lasts }));
        }
    }

    /// Tells the orchestrator that a provider responds again.
    pub(crate) fn heard(&self, cx: &mut Context<'_>, allocation: AllocationId) {
        let users = self.users_of(&allocation).into_iter();
        cx.emit_all(users.map(|request| Effect::Orchestrator(ToOrchestrator::Heard { request })));
    }

    // -- end --------------------------------------------------------------------------------------------

    /// Handles a peering that failed or was lost. A contract for a request is ended; one that the operator made stays.
    pub(crate) fn unpeered(&mut self, cx: &mut Context<'_>, allocation: AllocationId, refusal: Refusal) {
        if !self.is_virtual_node(&allocation) {
            return;
        }
        let users = self.users_of(&allocation);
        let by_request = self.origin_of(&allocation).is_some();
        match (by_request, self.key_of(&allocation)) {
            (true, Some(key)) => self.end_order(cx, key, users.first().copied(), EndReason::Lost),
            (true | false, _) => self.capacity.set_status(&allocation, Status::Inactive),
        }
        for id in users {
            self.remove_placement(cx, id, EndReason::Lost, refusal.clone());
        }
    }

    /// Handles the end of an order, a hold or a contract.
    pub(crate) fn ended(&mut self, cx: &mut Context<'_>, key: Key, reason: EndReason) {
        if let Some(allocation) = self.bought.get(&key).copied().filter(|_| !planted::is(Bug::KeepVirtualNode)) {
            let users = self.users_of(&allocation);
            self.drop_virtual_node(cx, allocation);
            let refusal = Refusal::new(Code::Closed, ending(reason));
            for id in users {
                self.remove_placement(cx, id, reason, refusal.clone());
            }
        }
        self.ended_for_operator(cx, key, reason);
        // A hold has expired, or an order has failed.
        if let Some(id) = self.orders.get(&key).copied()
            && let Some(request) = self.requests.get(&id)
            && request.order() == Some(key)
        {
            self.orders.remove(&key);
            let refusal = Refusal::new(Code::Closed, format!("the reservation has ended: {}", reason.name()));
            if request.stage == Stage::Reserving(key) {
                self.next_after(cx, id, refusal);
            } else {
                self.report_end(cx, id, reason, &refusal.text());
            }
        }
        self.order_ended(cx, key);
    }

    /// Handles the seller's refusal to renew: tells the orchestrator now, so that it can move the workload in time.
    pub(crate) fn not_renewed(&mut self, cx: &mut Context<'_>, key: Key, refusal: &Refusal) {
        let Some(allocation) = self.bought.get(&key).copied() else { return };
        for id in self.users_of(&allocation) {
            let Some(request) = self.requests.get_mut(&id) else { continue };
            if request.stage == Stage::Ready(allocation, EndNotice::NotSent) && !request.releasing {
                request.stage = Stage::Ready(allocation, EndNotice::Sent);
                let text = format!("its contract ends soon, and the provider refused to renew it: {}", refusal.text());
                cx.emit(Effect::Orchestrator(ToOrchestrator::Ended { request: id, reason: EndReason::Expired, text }));
            }
        }
    }

    /// Removes the virtual node from a request.
    pub(crate) fn remove_placement(
        &mut self,
        cx: &mut Context<'_>,
        id: RequestId,
        reason: EndReason,
        refusal: Refusal,
    ) {
        let Some(request) = self.requests.get_mut(&id) else { return };
        if let Some(allocation) = request.allocation() {
            self.users.remove(&(allocation, id));
        }
        match request.stage {
            _ if request.releasing => {}
            // The orchestrator does not know of this placement yet, so it need not be told.
            Stage::Peering(_) if !request.adopted => self.next_after(cx, id, refusal),
            Stage::Ready(_, EndNotice::Sent) => self.end_request(cx, id),
            Stage::Peering(_) | Stage::Adopting(_) | Stage::Ready(_, EndNotice::NotSent) => {
                self.report_end(cx, id, reason, &refusal.text());
            }
            Stage::Finding
            | Stage::Discovering
            | Stage::Reserving(_)
            | Stage::Held(_)
            | Stage::Purchasing(_)
            | Stage::Local(_)
            | Stage::Over => {}
        }
    }

    /// Reports to the orchestrator that a request's placement has ended, and ends the request.
    pub(crate) fn report_end(&mut self, cx: &mut Context<'_>, id: RequestId, reason: EndReason, text: &str) {
        cx.emit(Effect::Orchestrator(ToOrchestrator::Ended { request: id, reason, text: text.to_owned() }));
        self.end_request(cx, id);
    }

    /// Removes an allocation of type VirtualNode.
    pub(crate) fn drop_virtual_node(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        self.unconfirmed.remove(&id);
        self.bought_notices.remove(&id);
        if let Some(freed) = self.capacity.free(cx, &id) {
            if let Role::VirtualNode { key, .. } = freed.role {
                self.bought.remove(&key);
            }
            if let Some(contract) = freed.contract {
                self.by_contract.remove(&contract);
            }
        }
    }

    // -- queries ----------------------------------------------------------------------------------------

    /// Returns the requests that use an allocation.
    pub(crate) fn users_of(&self, id: &AllocationId) -> Vec<RequestId> {
        self.users.range((*id, RequestId(0))..=(*id, RequestId(u64::MAX))).map(|(_, request)| *request).collect()
    }

    pub(crate) fn key_of(&self, id: &AllocationId) -> Option<Key> {
        match self.capacity.allocation(id)?.role {
            Role::VirtualNode { key, .. } => Some(key),
            Role::Node { .. } | Role::Forwarding { .. } | Role::Local { .. } | Role::Found { .. } => None,
        }
    }

    /// Returns the key of the request that a virtual node was bought for; `None` if the operator bought it.
    pub(crate) fn origin_of(&self, id: &AllocationId) -> Option<Key> {
        match self.capacity.allocation(id)?.role {
            Role::VirtualNode { origin, .. } => origin,
            Role::Node { .. } | Role::Forwarding { .. } | Role::Local { .. } | Role::Found { .. } => None,
        }
    }
}

/// Returns why a workload has lost its contract.
const fn ending(reason: EndReason) -> &'static str {
    match reason {
        EndReason::Released => "the contract was ended early, for example because the owner needs the machine",
        EndReason::Expired => "the contract has expired",
        EndReason::Lost => "the contract has ended, because the provider couldn't be reached",
        EndReason::NotActivated => "the contract has ended, because it wasn't activated in time",
        EndReason::Forgotten => "the provider no longer has the contract",
        EndReason::Removed => "the contract has ended, because a membership or partnership has ended",
    }
}
