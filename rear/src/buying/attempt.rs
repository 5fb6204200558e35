//! An offer that a buyer is about to order, with its seller, amount and price.
//!
//! The *owner* is the node that has the capacity. The *seller* is the node that gets the order: either the owner, or a
//! supernode that relays the order. One offer may therefore be reachable by several *paths*.

use std::collections::VecDeque;

use kernel::{FlavourId, NodeId, Resources, Time};
use manager_messages::{ClusterId, allocations::Lifetime};
use rear_proto::{Epoch, flavour::Party, local::Candidate, price::Rate};

use super::{packing::PackingCost, setbacks::Source};

/// A candidate to try.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Attempt {
    pub(crate) seller: Party,
    pub(crate) flavour: FlavourId,
    /// The owner according to the seller, and the origin that all paths to the capacity share.
    pub(crate) capacity: (NodeId, FlavourId),
    pub(crate) source: Source,
    pub(crate) cluster: Option<ClusterId>,
    pub(crate) lifetime: Option<Lifetime>,
    /// Whether the seller is the owner, and not a relay.
    pub(crate) direct: bool,
    /// Other sellers of the same offer, which are tried if the order doesn't reach the owner.
    pub(crate) detours: VecDeque<Party>,
    /// Whether this attempt goes through one of those other sellers.
    pub(crate) is_detour: bool,
    /// Whether the seller has not responded to the order.
    pub(crate) silent: bool,
    /// Whether the offer's owner may take the capacity back.
    pub(crate) has_notice: bool,
    pub(crate) packing: PackingCost,
    /// When the offer was last reported.
    pub(crate) seen: Time,
    pub(crate) epoch: Epoch,
    pub(crate) partition: Resources,
    pub(crate) price: Rate,
}

kernel::rebase!(Attempt: seen);

impl Attempt {
    pub(crate) fn new(candidate: Candidate, is_of_domain: bool, partition: Resources, price: Rate) -> Self {
        let Candidate { flavour, seen, .. } = candidate;
        let direct = is_of_domain && flavour.provider.node == flavour.owner;
        let source = Source::of(&flavour, is_of_domain);
        Self {
            has_notice: !is_of_domain && flavour.lending.notice.is_some(),
            packing: PackingCost::default(),
            seen,
            source,
            cluster: ClusterId::read(&flavour.properties),
            lifetime: Lifetime::read(&flavour.properties),
            seller: flavour.provider,
            flavour: flavour.id,
            capacity: (flavour.owner, flavour.origin),
            direct,
            detours: VecDeque::new(),
            is_detour: false,
            silent: false,
            epoch: flavour.epoch,
            partition,
            price,
        }
    }

    pub(crate) const fn owner(&self) -> NodeId {
        let (owner, _) = self.capacity;
        owner
    }

    /// Returns the id that all paths to the offer share.
    pub(crate) const fn origin(&self) -> FlavourId {
        let (_, origin) = self.capacity;
        origin
    }

    /// Returns the seller, and the id under which that seller shows the offer.
    pub(crate) const fn path(&self) -> (NodeId, FlavourId) {
        (self.seller.node, self.flavour)
    }

    pub(crate) const fn is_priced(&self) -> bool {
        self.price.amount.0 > 0
    }

    pub(crate) const fn is_of_domain(&self) -> bool {
        matches!(self.source, Source::Member(_))
    }

    /// Returns whether the offer belongs to this node's own domain, and is free of charge.
    pub(crate) const fn is_free_in_domain(&self) -> bool {
        self.is_of_domain() && !self.is_priced()
    }

    /// Returns the same order for the next of the other sellers.
    pub(crate) fn detour(mut self) -> Option<Self> {
        let seller = self.detours.pop_front()?;
        let direct = seller.node == self.owner();
        Some(Self { direct, seller, is_detour: true, silent: false, ..self })
    }

    /// Returns the ceiling for the order: slightly above the price seen, but never above the buyer's maximum.
    pub(crate) fn ceiling(&self, most: Option<&Rate>, tolerance_percent: u64) -> Rate {
        let tolerant = Rate { amount: self.price.amount.with_tolerance(tolerance_percent), ..self.price };
        match most {
            Some(most) if tolerant.within(most) != Some(true) => *most,
            Some(_) | None => tolerant,
        }
    }
}
