//! Orders that this node placed, from the first RESERVE to the contract, with their tries.

use std::collections::BTreeMap;

use kernel::{ClockCorrection, ContractId, Key, NodeId, OutgoingRequestId, Rebase, RequestId, Span, Time, rebase};
use rear_proto::{
    Endorsement, Mode, Order, Purchase, Request, Signed, Trace,
    flavour::Party,
    message::{PurchaseRequest, Reserve},
};

/// The orders that a node placed, by their keys.
#[derive(Debug, Default)]
pub(crate) struct OwnOrders(BTreeMap<Key, OwnOrder>);

/// One order of this node: requested, held or bought.
#[derive(Debug)]
pub(crate) struct OwnOrder {
    /// The REAR request that waits for the order; `None` at a relay, and after a restart.
    pub(crate) request: Option<RequestId>,
    pub(crate) trace: Trace,
    pub(crate) seller: Party,
    pub(crate) order: Signed<Order>,
    /// At a relay: the endorsement of the order's tunnel key, which belongs to another node.
    pub(crate) endorsement: Option<Endorsement>,
    pub(crate) mode: Mode,
    pub(crate) renew: bool,
    /// The user whose usage the contract counts towards, if the order is for an intent of this node.
    pub(crate) user: Option<rear_proto::user::UserName>,
    pub(crate) stage: Stage,
}

/// The progress of an order.
#[derive(Debug)]
pub(crate) enum Stage {
    /// Waits for the response to RESERVE.
    Reserving(Tries),
    /// The seller has given this node a hold, which hasn't been purchased yet.
    Held,
    /// Waits for the response to PURCHASE.
    Purchasing(Box<Signed<Purchase>>, Tries),
    /// The order has become a contract.
    Live(ContractId),
}

/// The tries of a request that is repeated until it gets a response.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Tries {
    /// When the first try was sent.
    pub(crate) since: Time,
    /// When a response is no longer useful.
    until: Time,
    /// How many tries were sent.
    count: u32,
    /// The latest try, while it waits for its response.
    inflight: Option<OutgoingRequestId>,
}

rebase!(OwnOrders: 0);
rebase!(Tries: since, until);

impl Rebase for OwnOrder {
    fn rebase(&mut self, set: &ClockCorrection) {
        if let Some(tries) = self.stage.tries() {
            tries.rebase(set);
        }
    }
}

impl OwnOrders {
    pub(crate) fn get(&self, key: &Key) -> Option<&OwnOrder> {
        self.0.get(key)
    }

    pub(crate) fn get_mut(&mut self, key: &Key) -> Option<&mut OwnOrder> {
        self.0.get_mut(key)
    }

    /// Returns the stage of the order with this key.
    pub(crate) fn stage(&self, key: &Key) -> Option<&Stage> {
        self.get(key).map(|own_order| &own_order.stage)
    }

    /// Returns the tries of a pending request.
    pub(crate) fn tries(&mut self, key: &Key) -> Option<&mut Tries> {
        self.get_mut(key)?.stage.tries()
    }

    pub(crate) fn add(&mut self, key: Key, own_order: OwnOrder) {
        self.0.insert(key, own_order);
    }

    pub(crate) fn remove(&mut self, key: &Key) -> Option<OwnOrder> {
        self.0.remove(key)
    }

    /// Returns the keys of all orders to one seller.
    pub(crate) fn of_seller(&self, seller: &NodeId) -> Vec<Key> {
        self.0.iter().filter(|(_, own_order)| own_order.seller.node == *seller).map(|(key, _)| *key).collect()
    }

    /// Returns whether a request to this seller is pending.
    pub(crate) fn has_pending_to(&self, seller: &NodeId) -> bool {
        self.0.values().any(|own_order| own_order.seller.node == *seller && own_order.stage.is_pending())
    }

    /// Returns how many requests are pending.
    pub(crate) fn pending_count(&self) -> usize {
        self.0.values().filter(|own_order| own_order.stage.is_pending()).count()
    }

    /// Returns whether there are no orders.
    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl OwnOrder {
    /// Returns an order from before a restart, which no request waits for.
    pub(crate) const fn restored(seller: Party, order: Signed<Order>, mode: Mode, renew: bool, stage: Stage) -> Self {
        Self { request: None, trace: Trace::None, seller, order, endorsement: None, mode, renew, user: None, stage }
    }

    /// Returns the pending RESERVE or PURCHASE as a message to send now, and its timeout. `None` if no request is
    /// pending.
    ///
    /// The timeout is `at_most`, or less if a response that late would no longer be useful.
    pub(crate) fn pending_request(
        &self,
        now: Time,
        at_most: Span,
        endorsement: Endorsement,
    ) -> Option<(Request, Span)> {
        let (Stage::Reserving(tries) | Stage::Purchasing(_, tries)) = &self.stage else { return None };
        let deadline = now.until(tries.until).min(at_most);
        let age = Some(now.since(tries.since)).filter(|age| *age > Span::ZERO);

        let request = match &self.stage {
            Stage::Reserving(_) => {
                Request::Reserve(Reserve { now, deadline, endorsement, order: self.order.clone(), age })
            }
            Stage::Purchasing(purchase, _) => {
                Request::Purchase(PurchaseRequest { now, deadline, purchase: (**purchase).clone(), age })
            }
            Stage::Held | Stage::Live(_) => return None,
        };
        Some((request, deadline))
    }
}

impl Stage {
    const fn tries(&mut self) -> Option<&mut Tries> {
        match self {
            Self::Reserving(tries) | Self::Purchasing(_, tries) => Some(tries),
            Self::Held | Self::Live(_) => None,
        }
    }

    pub(crate) const fn is_pending(&self) -> bool {
        matches!(self, Self::Reserving(_) | Self::Purchasing(..))
    }
}

impl Tries {
    pub(crate) const fn new(since: Time, until: Time) -> Self {
        Self { since, until, count: 0, inflight: None }
    }

    /// Counts another try; returns the number of tries so far.
    pub(crate) const fn record_sent(&mut self, request_id: OutgoingRequestId) -> u32 {
        self.count += 1;
        self.inflight = Some(request_id);
        self.count
    }

    /// Returns whether this is the latest try, and still pending.
    pub(crate) fn is_latest(&self, request_id: OutgoingRequestId) -> bool {
        self.inflight == Some(request_id)
    }

    /// Returns whether there were several tries.
    pub(crate) const fn is_repeated(&self) -> bool {
        self.count > 1
    }

    /// Returns whether fewer than `most` tries were sent, and another could still get a response in time.
    pub(crate) fn may_repeat(&self, now: Time, most: u32) -> bool {
        self.count < most && now < self.until
    }

    /// Notes that the latest try got no response; returns whether another try at the time `retry_at` is worthwhile.
    pub(crate) fn record_timeout(&mut self, retry_at: Time, most: u32) -> bool {
        self.inflight = None;
        self.may_repeat(retry_at, most)
    }

    /// Postpones the request, because the seller asked for a retry at the time `retry_at`.
    ///
    /// Returns whether a response is still useful then. If it is, the refused try does not count towards the limit.
    pub(crate) fn postpone(&mut self, retry_at: Time) -> bool {
        let is_useful = retry_at < self.until;
        if is_useful {
            self.inflight = None;
            self.count = self.count.saturating_sub(1);
        }
        is_useful
    }
}
