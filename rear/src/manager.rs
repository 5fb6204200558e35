//! The manager, which passes each input to the part that it concerns, and connects the parts.

mod endings;
mod restart;
mod views;

use std::sync::Arc;

use kernel::{ClockCorrection, DomainKey, NodeId, Rebase as _, Time, Wake};
use manager_messages::{Keep, PeerOutcome, ToRear};
use rear_proto::{local::Placement, message::EndReason};

use crate::{
    buying::{Buyer, LocalWish, OperatorOrder, Search, is_virtual_node},
    capacity::{Capacity, Taker},
    config::Config,
    custody::{self, Custodian},
    messages::{CommandResponse, Context, Effect, Input},
    selling::{GpuFaults, Seller},
};

/// The REAR Manager.
#[derive(Debug)]
pub struct Manager {
    config: Arc<Config>,
    capacity: Capacity,
    custodian: Custodian,
    buyer: Buyer,
    seller: Seller,
    gpu_faults: GpuFaults,
}

impl Manager {
    /// Creates an empty manager for node `me`; [`Input::Named`] provides the name of the domain.
    pub fn new(config: Config, me: NodeId, domain: DomainKey) -> Self {
        let config = Arc::new(config);
        Self {
            capacity: Capacity::new(me, domain, &config),
            custodian: Custodian::new(config.clone()),
            buyer: Buyer::new(config.clone(), me),
            seller: Seller::default(),
            gpu_faults: GpuFaults::default(),
            config,
        }
    }

    /// Handles a message from another manager of this node.
    fn handle_message(&mut self, cx: &mut Context<'_>, message: ToRear) {
        let Self { capacity, custodian, buyer, seller, .. } = self;
        match message {
            ToRear::LookUp { request, selector, data, options, origin, trace } => {
                buyer.look_up(cx, capacity, request, &LocalWish { selector, data, options, origin }, trace);
            }
            ToRear::Acquire {
                request,
                selector,
                mode,
                term,
                away,
                data,
                ceiling,
                options,
                preferences,
                origin,
                trace,
            } => {
                let mut search = Search::new(selector, mode, term, away, data, ceiling);
                search.options = options;
                search.preferences = *preferences;
                buyer.acquire(cx, capacity, request, search, origin, trace);
            }
            ToRear::EndStandby { origin } => buyer.waitlists_mut().end(cx, capacity, origin),
            ToRear::Probe { request, on, selector, term, ceiling } => {
                buyer.probe(cx, capacity, request, on, selector, term, ceiling);
            }
            ToRear::Use { request, contract, trace } => buyer.use_contract(cx, capacity, request, contract, trace),
            ToRear::Adopt { request, on: Placement::Local(allocation), origin } => {
                buyer.adopt_local(cx, capacity, request, allocation, origin);
            }
            ToRear::Adopt { request, on: Placement::Remote(contract), origin } => {
                buyer.adopt_remote(cx, capacity, request, contract, origin);
            }
            ToRear::Purchase { request } => buyer.requests_mut().purchase(cx, request),
            ToRear::Avoid { request } => buyer.avoid(capacity, cx.now, request),
            ToRear::Release { request } => {
                if let Some(local) = buyer.release(cx, capacity, request, EndReason::Released) {
                    custodian.release(cx, capacity, local, Keep::Wanted);
                }
            }
            ToRear::GiveUp { request } => {
                if let Some(local) = buyer.give_up(cx, capacity, request) {
                    custodian.release(cx, capacity, local, Keep::Wanted);
                }
            }

            ToRear::Found { request, candidates } => buyer.found(cx, capacity, request, candidates),
            ToRear::Discovered { request, partial: _, silent } => buyer.discovered(cx, request, silent),

            ToRear::Reserve {
                allocation,
                buyer,
                flavour,
                partition,
                ceiling,
                is_probe,
                workload,
                name,
                borrower,
                domain,
                standby,
                holder,
                excess,
                trace,
            } => {
                let taker = Taker::Remote {
                    buyer,
                    ceiling,
                    is_probe,
                    workload,
                    name,
                    borrower: &borrower,
                    domain,
                    standby,
                    holder,
                    excess: excess.as_deref(),
                };
                seller.reserve(cx, capacity, allocation, flavour, partition, taker, trace);
            }
            ToRear::Withdrawn { standby } => capacity.withdraw_standby(cx, standby),
            ToRear::Bind { allocation, contract } => {
                seller.bind(cx, capacity, buyer.ratings_mut(), allocation, contract)
            }
            ToRear::Close { allocation, reason: _ } => seller.close(cx, capacity, custodian, allocation),
            ToRear::Vacate { allocation } => seller.vacate(cx, capacity, allocation),
            ToRear::EndSale { contract } => seller.end_contract(cx, capacity, contract),

            ToRear::Forward { allocation, buyer: from, seller: to, resources } => {
                seller.forward(cx, capacity, allocation, from, to, resources);
            }
            ToRear::Forwarding { allocation } => seller.forwarding(capacity, allocation),

            ToRear::Held { request, key, price, purchase_within } => {
                buyer.held(cx, capacity, request, key, price, purchase_within);
            }
            ToRear::Signed { request, key, contract, trace: _ } => buyer.signed(cx, capacity, request, key, contract),
            ToRear::Refused { request, key, refusal } => buyer.refused(cx, capacity, request, key, refusal),
            ToRear::Ended { key, allocation: _, reason } => buyer.ended(cx, capacity, key, reason),
            ToRear::NotRenewed { key, refusal } => buyer.not_renewed(cx, key, &refusal),
            ToRear::Restored { key, contract } => buyer.restored(cx, capacity, key, contract),
            ToRear::PeerObserved { peer, outcome } => {
                // If a supernode can pass the order on, a timeout is more likely the fault of a firewall than of the
                // peer, so it doesn't count against the peer's rating.
                let may_be_the_path = outcome == PeerOutcome::Silent && buyer.requests_mut().record_timeout(peer);
                if !may_be_the_path {
                    buyer.ratings_mut().note_outcome(cx, peer, outcome);
                }
            }

            // Both ends of a peering get this message, and the type of the allocation tells which end this node is.
            ToRear::Peered { allocation, data, .. } if is_virtual_node(capacity, &allocation) => {
                buyer.peered(cx, capacity, allocation, data)
            }
            ToRear::Peered { allocation, trace, .. } => seller.peered(cx, capacity, allocation, trace),
            ToRear::Unpeered { allocation, refusal } => buyer.unpeered(cx, capacity, allocation, refusal),
            ToRear::Silent { allocation, lasts } => buyer.silent(cx, capacity, allocation, lasts),
            ToRear::Heard { allocation } => buyer.requests().heard(cx, allocation),
            ToRear::Cleared { allocation, left } => self.cleared(cx, allocation, left),
            ToRear::DataFound { allocation } => custodian.data_found(cx, capacity, allocation),
            ToRear::Burstable { allocation } => capacity.note_burstable(allocation),
            ToRear::Written { allocation, bytes } => capacity.written(cx, allocation, bytes),
            ToRear::Slot { allocation } => capacity.note_slot(cx, allocation),
            ToRear::Stateless { allocation, on } => capacity.note_stateless(cx, allocation, on),
            ToRear::Yielded { allocation } => capacity.note_yielded(allocation),
            ToRear::Idle { allocation } => custody::end_idle(cx, capacity, allocation),
            ToRear::Occupied { allocation, used } => capacity.note_disk_use(&allocation, used),
            ToRear::SharesUpdated(shares) => capacity.apply_shares(cx, &shares),
            ToRear::Shares(shares) => {
                capacity.apply_shares(cx, &shares);
                custodian.note_shares(shares);
            }
            ToRear::MemberGone { node, removed } => buyer.member_gone(node, removed),
        }
    }
}

impl kernel::Manager for Manager {
    type Input = Input;
    type Effect = Effect;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);

        // After the machine has slept, an order may arrive before the overdue timer fires. Review first, so that the
        // order is judged by the current lending terms.
        self.review_guests(cx);

        let Self { capacity, buyer, seller, .. } = self;
        match input {
            Input::Manager(message) => self.handle_message(cx, message),
            Input::Unused(sale) => capacity.mark_unused(cx, sale),
            Input::NotUnused(allocation) => capacity.unmark_unused(cx, &allocation),
            Input::Offer { ticket, offer } => {
                let result = capacity.offer(cx, *offer).map(CommandResponse::Offered);
                cx.emit(Effect::Respond { ticket, result });
            }
            Input::Withdraw { ticket, flavour } => {
                let result = capacity.withdraw(cx, flavour).map(|()| CommandResponse::Withdrawn);
                cx.emit(Effect::Respond { ticket, result });
            }
            Input::Vacated { allocation } => self.vacated(cx, allocation),
            Input::Lending { ticket, change } => {
                let result = capacity.change_lending(cx, change).map(|()| CommandResponse::LendingChanged);
                self.review_guests(cx);
                cx.emit(Effect::Respond { ticket, result });
            }
            Input::Eviction { ticket, command } => seller.change_evictions(cx, capacity, ticket, *command),
            Input::Drain { ticket, on } => seller.drain(cx, capacity, ticket, on),
            Input::OperatorReserve { ticket, flavour, provider, need, exactly, mode, term, activate_within, key } => {
                let order = OperatorOrder {
                    flavour,
                    need,
                    exactly,
                    mode,
                    term,
                    activate_within,
                    ..OperatorOrder::new(ticket, key)
                };
                buyer.reserve_for_operator(cx, capacity, order, provider);
            }
            Input::OperatorPurchase { ticket, key } => buyer.purchase_for_operator(cx, capacity, ticket, key),
            Input::OperatorRelease { ticket, id, deletes_data } => {
                // The id doesn't say whether this node has bought or sold the capacity, so both parts are asked.
                let is_bought = buyer.release_for_operator(cx, capacity, ticket, id);
                if !is_bought && let Err(refusal) = seller.release_for_operator(cx, capacity, ticket, id, deletes_data)
                {
                    cx.emit(Effect::Respond { ticket, result: Err(refusal) });
                }
            }
            Input::Storage { ok } => custody::disk_changed(cx, capacity, ok),
            Input::EngineDisk { has_room } => {
                capacity.change_engine(cx, |engine| engine.note_disk(has_room));
                custody::disk_changed(cx, capacity, has_room);
            }
            Input::Engine(state) => capacity.change_engine(cx, |engine| engine.note_state(state)),
            Input::OutsideUse(report) => capacity.note_outside_use(now, report),
            Input::Gpus(devices) => self.gpus_found(cx, devices),
            Input::Preempted(allocation) => self.displaced(cx, allocation),
            Input::NoRoom(allocation) => self.lacks_room(cx, allocation),

            Input::Named { domain, addresses } => capacity.name(cx, domain, addresses),
            Input::RoundTrip { peer, span } => buyer.ratings_mut().note_round_trip(cx, peer, span),
        }

        // Both calls do nothing unless the input has changed something that concerns them.
        self.review_guests(cx);
        self.capacity.report_limits(cx);
    }

    fn clock_set(&mut self, set: &ClockCorrection, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(set.after, out);
        self.buyer.rebase(set);
        self.seller.evictions_mut().rebase_times(cx, set);
        self.custodian.rebase(set);
        self.capacity.rebase_times(cx, set);
        self.buyer.ratings_mut().rebase_times(cx, set);
        self.resume_notices(cx);
    }

    fn next_wake(&self) -> Option<Wake> {
        let settles = self.buyer.settles_at().map(|at| (at, "unclaimed allocations after a start"));
        let rating = self.buyer.sellers().ratings().next_wake().map(|at| (at, "rating to store"));
        let custody = self.custodian.due().map(|at| (at, "kept data"));
        let guests = self.capacity.terms().review_due().map(|at| (at, "guests"));
        [settles, guests, custody, rating].into_iter().flatten().min()
    }

    fn wake(&mut self, now: Time, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        self.buyer.ratings_mut().wake(cx);
        if self.custodian.due().is_some_and(|at| at <= now) {
            self.custodian.count(cx, &mut self.capacity);
        }
        if self.buyer.settles_at().is_some_and(|at| at <= now) {
            self.free_unclaimed(cx);
        }
        self.review_guests(cx);
    }
}

#[cfg(test)]
mod inspection {
    use super::*;

    impl Manager {
        pub(crate) fn capacity_mut(&mut self) -> &mut Capacity {
            &mut self.capacity
        }

        pub(crate) fn buyer(&self) -> &Buyer {
            &self.buyer
        }

        pub(crate) fn buyer_mut(&mut self) -> &mut Buyer {
            &mut self.buyer
        }
    }
}
