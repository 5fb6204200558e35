//! What this node knows about the nodes that it buys from, and which of their failures count as faults.
//!
//! A failure can have three consequences. It may lower the seller's rating (`rating.rs`). It may be a *setback*, after
//! which all searches try the offer last (`setbacks.rs`). And the replica concerned may *avoid* the offer, which it
//! then only tries again if there is no other.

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
    request::{Request, Stage},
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
    /// Recently removed nodes, oldest first. They get no orders, even for candidates that were found earlier.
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
        // A node only needs to be remembered while a discovery that began before its removal may return its offers.
        // After this many further removals, any such discovery is over.
        if self.removed.len() >= MAX_REMOVED {
            self.removed.pop_front();
        }
        self.removed.push_back(node);
    }

    /// Notes that the offer that a request uses could not provide its service.
    pub(crate) fn avoid(&mut self, capacity: &Capacity, now: Time, request: &Request) {
        if let Some(source) = request.source {
            self.setbacks.note_fault(now, source, Fault::Unable);
        }

        let own_flavour = match request.stage {
            Stage::Local(id) => capacity.allocation(&id).and_then(|allocation| allocation.role.flavour()),
            _ => None,
        };
        let offer = match own_flavour {
            Some(flavour) => Some((capacity.offers().me(), flavour)),
            None => request.bought,
        };
        let Some(offer) = offer else { return };
        let Some(origin) = request.origin else { return };

        if self.avoided.len() >= MAX_AVOIDED {
            self.avoided.pop_first();
        }
        self.avoided.entry(origin).or_default().insert(offer);
    }

    pub(super) fn avoids(&self, origin: &Key, seller: NodeId, flavour: FlavourId) -> bool {
        self.avoided.get(origin).is_some_and(|avoided| avoided.contains(&(seller, flavour)))
    }

    pub(super) fn avoided_by(&self, origin: &Key) -> impl Iterator<Item = FlavourId> {
        self.avoided.get(origin).into_iter().flatten().map(|(_, flavour)| *flavour)
    }

    /// Gives the offers that a replica avoids another chance; returns whether there are any.
    pub(super) fn stop_avoiding(&mut self, origin: &Key) -> bool {
        self.avoided.remove(origin).is_some()
    }

    /// Decides whether the failure of a request's current order, purchase or peering is the seller's fault, and records
    /// it if so.
    pub(super) fn judge_failure(&mut self, cx: &mut Context<'_>, request: &Request, refusal: &Refusal) {
        let Some(search) = &request.search else { return };
        let Some(attempt) = &search.current else { return };
        let source = attempt.source;
        if refusal.code() == Code::Evicted {
            return;
        }
        // While another path to the same offer is left to try, the fault may lie with the path rather than the offer.
        if search.queue.iter().any(|other| other.source == source && other.flavour == attempt.flavour) {
            return;
        }

        // The seller doesn't sell what it has offered. That may be bad luck, so only repeated refusals are faults.
        let is_withheld = matches!(refusal.code(), Code::Unavailable | Code::NotFound | Code::PriceTooLow);
        let is_ordering = matches!(request.stage, Stage::Reserving(_));
        if is_ordering && is_withheld {
            // A paused provider shows nothing as free, but still gets orders from buyers with data there. It may refuse
            // them.
            if search.data.is_some() && refusal.code() == Code::Unavailable && !attempt.direct {
                return;
            }
            let is_fault = self.setbacks.note_refusal(cx.now, source, attempt.flavour, attempt.seen);
            if is_fault && attempt.direct {
                // Contract doesn't know what was offered, and has rated the refusal as a response, so lower the rating
                // here.
                self.ratings.note_outcome(cx, attempt.seller.node, PeerOutcome::Silent);
            }
            return;
        }

        // The seller has not sold what it held, has not responded properly, or has not opened the peering.
        let is_broken = is_withheld
            || matches!(refusal.code(), Code::Timeout | Code::Malformed)
            || matches!(request.stage, Stage::Peering(_));
        if is_broken && attempt.detours.is_empty() {
            self.setbacks.note_fault(cx.now, source, Fault::Broken);
        }
    }

    /// Judges a provider that a request gives up: either because the provider is silent, or because it has not started
    /// the workload, in which case the request already avoids it. Returns the reason with which the contract ends.
    pub(super) fn give_up(&mut self, now: Time, request: &Request) -> EndReason {
        let Request { origin: Some(origin), bought: Some((seller, flavour)), source: Some(source), .. } = *request
        else {
            return EndReason::Lost;
        };
        if !self.avoids(&origin, seller, flavour) {
            return EndReason::Lost;
        }
        self.setbacks.note_fault(now, source, Fault::Undelivered);
        // A lost contract lowers the rating of its seller. If the seller is a supernode that has only relayed the
        // contract, it has done its part, so the contract is released instead.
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
