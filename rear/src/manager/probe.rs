//! Probes: before a workload gives up its place for a larger one, a hold of the difference shows that the provider has room.
//!
//! The hold passes the same checks as any order, including the quota of a loan. It has a channel key of its own, so it can't
//! disturb the running contract. An owner needs no hold where only guests are in its way: it preempts them when it orders.

use kernel::{AllocationId, Key, RequestId, Resources, Span};
use manager_messages::{DataPlace, ToOrchestrator};
use rear_proto::{Code, Flavour, Mode, Refusal, Selector, Trace, local::Placement, price::Rate};

use super::Manager;
use crate::{
    allocation::Role,
    capacity::Consumer,
    messages::{Context, Effect},
    request::{Probe, Request, Search, Stage},
    setbacks::Source,
};

impl Manager {
    /// Returns the capacity of an allocation that a workload of this node is using. A probe uses none.
    pub fn local_use(&self, id: &AllocationId) -> Option<Resources> {
        let allocation = self.capacity.allocation(id).filter(|it| it.status == crate::allocation::Status::Active)?;
        let Role::Local { origin, .. } = allocation.role else { return None };
        let is_probe = self.living().any(|it| it.is_local() && probe_origin(&it.id) == origin);
        (!is_probe).then_some(allocation.resources)
    }

    pub(super) fn probe(
        &mut self,
        cx: &mut Context<'_>,
        id: RequestId,
        on: Placement,
        selector: Selector,
        term: Span,
        ceiling: Option<Rate>,
    ) {
        if self.requests.contains_key(&id) {
            return;
        }
        let allocation = match &on {
            Placement::Local(allocation) => Some(allocation),
            Placement::Remote(contract) => self.by_contract.get(contract),
        };
        let Some(allocation) = allocation.and_then(|it| self.capacity.allocation(it)) else {
            return self.fail(
                cx,
                id,
                Refusal::new(Code::Closed, "the workload has just lost its reserved capacity: try again"),
            );
        };
        let present = allocation.resources;
        let more = selector.need().saturating_sub(&present);
        let origin = probe_origin(&allocation.id);
        let place = self.users_of(&allocation.id).iter().find_map(|user| self.requests.get(user)?.place);
        if let Role::Local { flavour, .. } = allocation.role {
            let hold = self.new_local_id(origin);
            if let Err(refusal) = self.capacity.take(cx, hold, flavour, more, Consumer::Local { origin }, Trace::None) {
                if self
                    .capacity
                    .flavour(&flavour)
                    .and_then(|it| reclaimable(&it))
                    .is_some_and(|it| it.holds(&more).is_ok())
                {
                    return self.pass_probe(cx, id);
                }
                return self.fail(cx, id, lacking(&more, &refusal));
            }
            self.requests.insert(id, Request::new(Some(origin), Trace::None, Stage::Local(hold)));
            self.users.insert((hold, id));
            cx.emit(Effect::Orchestrator(ToOrchestrator::Held { request: id }));
        } else if let Some(DataPlace::Remote(data)) = place {
            let mut search = Search::new(selector, Mode::Hold, term, Span::ZERO, Some(data), ceiling);
            search.probe = Some(Probe { present, available: Resources::default(), reclaimable: None });
            let mut request = Request::new(Some(origin), Trace::None, Stage::Finding);
            request.search = Some(search);
            self.requests.insert(id, request);
            // This starts with a discovery, because the offer may be gone by now.
            self.try_next(cx, id);
        } else if more.is_zero() {
            self.pass_probe(cx, id);
        } else {
            let refusal = Refusal::new(Code::TooLarge, "a manually created contract cannot be given more resources");
            self.fail(cx, id, lacking(&more, &refusal));
        }
    }

    /// Ends a probe that has succeeded without a hold.
    pub(super) fn pass_probe(&mut self, cx: &mut Context<'_>, id: RequestId) {
        cx.emit(Effect::Orchestrator(ToOrchestrator::Held { request: id }));
        self.end_request(cx, id);
    }

    /// Ends a request if it is a probe, and the refusal of its hold is about capacity; returns whether it has.
    pub(super) fn settle_probe(&mut self, cx: &mut Context<'_>, id: RequestId, refusal: &Refusal) -> bool {
        let search = self.requests.get(&id).and_then(|request| request.search.as_ref());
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
}

/// Returns the room in an offer without its guests, if it has any. Their data stays.
pub(super) fn reclaimable(offer: &Flavour) -> Option<Resources> {
    Some(Resources { storage: offer.available.storage, ..offer.without_guests().available })
        .filter(|it| *it != offer.available)
}

fn lacking(more: &Resources, refusal: &Refusal) -> Refusal {
    Refusal::new(refusal.code(), format!("the provider cannot add {more}: {}", refusal.text()))
}

fn probe_origin(probed: &AllocationId) -> Key {
    Key::derive("origin of a probe", &[probed.as_bytes()])
}
