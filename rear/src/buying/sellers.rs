//! What this node knows about the nodes that it buys from, and which of their failures are faults.

mod choosing;
mod returning;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use kernel::{FlavourId, Key, NodeId, Time};
use manager_messages::PeerOutcome;
use rear_proto::{Code, Refusal, local::Candidate, message::EndReason};

use super::{
    request::{Request, Search, Stage},
    setbacks::{Fault, Setbacks, Source},
};
use crate::{
    capacity::{Capacity, Offers},
    config::Config,
    messages::Context,
    rating::Ratings,
};

/// Number of removed nodes that are remembered.
const MAX_REMOVED: usize = 1024;
/// Number of replicas for which offers are avoided.
const MAX_AVOIDED: usize = 1024;

#[derive(Debug)]
pub(crate) struct Sellers {
    config: Arc<Config>,
    ratings: Ratings,
    setbacks: Setbacks,
    /// Whether a search has ever found an offer of another node of this domain.
    knows_own_offers: bool,
    /// Recently removed nodes, oldest first; candidates of them that were found earlier are not ordered.
    removed: VecDeque<NodeId>,
    /// Offers that could not provide a service for a replica, with their sellers, by the replica's origin.
    avoided: BTreeMap<Key, BTreeSet<(NodeId, FlavourId)>>,
}

kernel::rebase!(Sellers: setbacks);

impl Sellers {
    pub(super) fn new(config: Arc<Config>) -> Self {
        Self {
            ratings: Ratings::new(&config),
            setbacks: Setbacks::default(),
            knows_own_offers: false,
            removed: VecDeque::new(),
            avoided: BTreeMap::new(),
            config,
        }
    }

    pub(crate) fn ratings(&self) -> &Ratings {
        &self.ratings
    }

    pub(super) fn ratings_mut(&mut self) -> &mut Ratings {
        &mut self.ratings
    }

    pub(crate) fn setbacks(&self) -> &Setbacks {
        &self.setbacks
    }

    pub(super) fn note_sale(&mut self, source: Source) {
        self.setbacks.note_sale(source);
    }

    pub(super) fn note_offers(&mut self, offers: &Offers, candidates: &[Candidate]) {
        self.knows_own_offers |= candidates.iter().any(|candidate| offers.is_of_domain(&candidate.flavour));
    }

    pub(super) fn is_removed(&self, node: &NodeId) -> bool {
        self.removed.contains(node)
    }

    pub(super) fn note_removal(&mut self, node: NodeId) {
        if self.is_removed(&node) {
            return;
        }
        // A discovery may still return candidates of a node removed before it ended; after this many removals it is over.
        if self.removed.len() >= MAX_REMOVED {
            self.removed.pop_front();
        }
        self.removed.push_back(node);
    }

    /// Notes that an offer could not provide a service.
    pub(crate) fn avoid(&mut self, capacity: &Capacity, now: Time, request: &Request) {
        if let Some(source) = request.source {
            self.setbacks.note_fault(now, source, Fault::Unable);
        }
        let own = match request.stage {
            Stage::Local(allocation) => capacity.allocation(&allocation).and_then(|it| it.role.flavour()),
            _ => None,
        };
        let offer = own.map(|flavour| (capacity.offers().me(), flavour)).or(request.bought);
        if let (Some(origin), Some(offer)) = (request.origin, offer) {
            if self.avoided.len() >= MAX_AVOIDED {
                self.avoided.pop_first();
            }
            self.avoided.entry(origin).or_default().insert(offer);
        }
    }

    pub(super) fn avoids(&self, origin: &Key, seller: NodeId, flavour: FlavourId) -> bool {
        self.avoided.get(origin).is_some_and(|avoided| avoided.contains(&(seller, flavour)))
    }

    /// Gives the offers that a replica avoids another chance; returns whether there are any.
    pub(super) fn stop_avoiding(&mut self, origin: &Key) -> bool {
        self.avoided.remove(origin).is_some()
    }

    /// Judges the failure of a request's current order, purchase or peering.
    pub(super) fn judge_failure(&mut self, cx: &mut Context<'_>, request: &Request, refusal: &Refusal) {
        let Some(search @ Search { current: Some(attempt), .. }) = &request.search else { return };
        let source = attempt.source;
        let is_ordering = matches!(request.stage, Stage::Reserving(_));
        if refusal.is_eviction() {
            return;
        }
        // While another path is left, this one may be at fault.
        if search.queue.iter().any(|other| (other.source, other.flavour) == (source, attempt.flavour)) {
            return;
        }
        let is_withheld = matches!(refusal.code(), Code::Unavailable | Code::NotFound | Code::PriceTooLow);
        if is_ordering && is_withheld {
            // A lender that has paused shows nothing as free, but still gets the orders for its data.
            if search.data.is_some() && refusal.code() == Code::Unavailable && !attempt.direct {
                return;
            }
            // Contract rates a refusal as a response, since it doesn't know the offer.
            if self.setbacks.note_refusal(cx.now, source, attempt.flavour, attempt.seen) && attempt.direct {
                self.ratings.note_outcome(cx, attempt.seller.node, PeerOutcome::Silent);
            }
            return;
        }
        let is_broken = is_withheld
            || matches!(refusal.code(), Code::Timeout | Code::Malformed)
            || matches!(request.stage, Stage::Peering(_));
        if is_broken && attempt.detours.is_empty() {
            self.setbacks.note_fault(cx.now, source, Fault::Broken);
        }
    }

    /// Judges a provider that is silent, or that the request avoids because it has not started the workload. Returns the reason
    /// with which its contract ends.
    pub(super) fn give_up(&mut self, now: Time, request: &Request) -> EndReason {
        let Request { origin: Some(origin), bought: Some((seller, flavour)), source: Some(source), .. } = *request
        else {
            return EndReason::Lost;
        };
        if !self.avoids(&origin, seller, flavour) {
            return EndReason::Lost;
        }
        self.setbacks.note_fault(now, source, Fault::Undelivered);
        // A lost contract lowers the rating of its seller, but a supernode in between has done its part.
        if source == Source::Member(seller) { EndReason::Lost } else { EndReason::Released }
    }
}

#[cfg(test)]
mod inspection {
    use super::*;

    impl Sellers {
        pub(crate) fn setbacks_mut(&mut self) -> &mut Setbacks {
            &mut self.setbacks
        }

        pub(crate) fn avoid_none(&mut self) {
            self.avoided.clear();
        }

        pub(crate) fn removed(&self) -> &VecDeque<NodeId> {
            &self.removed
        }
    }
}
