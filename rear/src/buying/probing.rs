//! Probes. Before a workload gives up its place for a larger place, a hold of the difference shows that the provider
//! has enough room.
//!
//! The hold passes the same checks as any order, including the quota of a loan. It has a channel key of its own, so it
//! can't disturb the running contract. An owner needs no hold where only guests are in its way, because it will preempt
//! them when it orders.

use kernel::{AllocationId, Key, RequestId, Span};
use manager_messages::{Ability, DataPlace, ToOrchestrator};
use rear_proto::{Code, Mode, Refusal, Selector, Trace, local::Placement, price::Rate};

use super::{
    Buyer,
    request::{Probe, Request, Search, Stage},
    requests::lacking,
};
use crate::{
    allocation::Role,
    capacity::{Capacity, Taker},
    messages::{Context, Effect},
};

impl Buyer {
    /// Tests whether the placement `on` could be replaced by a placement that matches `selector`.
    #[expect(clippy::too_many_arguments, reason = "they are the fields of one message")]
    pub(crate) fn probe(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        id: RequestId,
        on: Placement,
        selector: Selector,
        term: Span,
        ceiling: Option<Rate>,
    ) {
        if self.requests.get(&id).is_some() {
            return;
        }
        let allocation = match on {
            Placement::Local(allocation) => Some(allocation),
            Placement::Remote(contract) => self.virtual_nodes.of_contract(&contract),
        };
        let Some(allocation) = allocation.and_then(|id| capacity.allocation(&id)) else {
            let text = "the workload has just lost its reserved capacity: try again";
            return self.requests.fail(cx, id, Refusal::new(Code::Closed, text));
        };

        let present = allocation.resources;
        let more = selector.need().saturating_sub(&present);
        let origin = probe_origin(&allocation.id);
        let place = self.requests.users_of(&allocation.id).iter().find_map(|user| self.requests.get(user)?.place);

        if let Role::Local { flavour, .. } = allocation.role {
            let isolation = Ability::NoIsolation.excluded();
            if selector.filters.contains(&isolation)
                && let Some(own) = capacity.flavour(&flavour)
                && !(Selector { filters: vec![isolation] }).failed(&own, None).is_empty()
            {
                let text = "it isn't known to enforce NetworkPolicies";
                return self.requests.fail(cx, id, Refusal::new(Code::Unavailable, text));
            }
            let hold = self.orders.new_local_id(origin);
            if let Err(refusal) = capacity.take(cx, hold, flavour, more, Taker::Local { origin }, Trace::None) {
                let reclaimable = capacity.flavour(&flavour).as_ref().and_then(Probe::reclaimable);
                if reclaimable.is_some_and(|room| room.holds(&more).is_ok()) {
                    return self.requests.pass_probe(cx, id);
                }
                return self.requests.fail(cx, id, lacking(&more, &refusal));
            }
            self.requests.add_local(id, origin, Trace::None, hold);
            cx.emit(Effect::Orchestrator(ToOrchestrator::Held { request: id }));
        } else if let Some(DataPlace::Remote(data)) = place {
            let mut search = Search::new(selector, Mode::Hold, term, Span::ZERO, Some(data), ceiling);
            search.probe = Some(Probe { present, reclaimable: None });
            let mut request = Request::new(Some(origin), Trace::None, Stage::Finding);
            request.search = Some(search);
            self.requests.insert(id, request);
            // Start with a discovery instead of the index, because the offer may be gone by now.
            self.try_next(cx, capacity, id);
        } else if more.is_zero() {
            // A contract that the operator made has no place, and can't grow, but this one is large enough already.
            self.requests.pass_probe(cx, id);
        } else {
            let refusal = Refusal::new(Code::TooLarge, "a manually created contract cannot be given more resources");
            self.requests.fail(cx, id, lacking(&more, &refusal));
        }
    }
}

/// Returns the origin of the requests that probe an allocation.
pub(crate) fn probe_origin(probed: &AllocationId) -> Key {
    Key::derive("origin of a probe", &[probed.as_bytes()])
}
