//! Standby orders: orders that don't fit yet, and for which room is made and kept. They live in memory, while their buyers
//! repeat them. An offer has any number from owners, served in their order, and then one from a borrower.
//!
//! ```text
//! owners, collectors:  free − kept for owners
//! other domains:       free − kept for owners − kept for a borrower − withheld;  nothing while the machine is closed
//! ```

mod guests;
mod turns;

use std::collections::BTreeMap;

use kernel::{AllocationId, DomainKey, FlavourId, Key, Resources, Span, Time, planted::Mutation};
use rear_proto::{
    Flavour,
    lending::{LendingTerms, STANDBY_TIMEOUT},
};

use super::{allocations::Allocations, offers::Offers, terms::Terms};
use crate::{
    allocation::Allocation,
    preemption::{Party, sum},
};

pub(super) use self::turns::Turn;

/// A borrower's order lapses after this time, so that one long task doesn't keep other slots idle for days.
const LONGEST_WAIT: Span = Span::secs(3600);
/// A buyer repeats its order after an eighth of its wait so far, which adds little to that wait.
const RETRIES_PER_WAIT: u64 = 8;
const SHORTEST_RETRY_PAUSE: Span = Span::secs(1);
/// The longest pause while guests are leaving for an order.
const IMMINENT_RETRY_PAUSE: Span = Span::secs(5);
/// The longest pause otherwise; several repeats may be lost before the order lapses.
const LONGEST_RETRY_PAUSE: Span = Span::secs(20);
/// Replicas that start together give their room back until all have some. Guests can't have it for three of their retries.
const RETAKE_GRACE: Span = IMMINENT_RETRY_PAUSE.times(3);
/// Maximum number of standby orders, and of borrowers whose last turn is remembered; far more than a machine has guests.
const MAX_ENTRIES: usize = 1024;

/// An accepted standby order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StandbyOrder {
    pub id: Key,
    pub flavour: FlavourId,
    pub part: Resources,
    /// `None` for an owner.
    pub borrower: Option<DomainKey>,
    pub since: Time,
    repeated: Time,
    /// Since when a borrower's order has kept capacity idle.
    idle_since: Option<Time>,
}

#[derive(Debug, Default)]
pub(crate) struct Queue {
    /// Oldest first.
    orders: Vec<StandbyOrder>,
    /// The room that owners have just taken, by the ids of their orders.
    taken: BTreeMap<Key, Taken>,
    /// When each borrower or user last had a turn. Until a time in the future, it gets none.
    served: BTreeMap<Party, Time>,
    /// The orders that wait for colleagues.
    turns: Vec<Turn>,
    /// The slots that start no further task, and whether each has finished its last one.
    yielding: BTreeMap<AllocationId, bool>,
}

#[derive(Debug)]
struct Taken {
    flavour: FlavourId,
    part: Resources,
    allocation: AllocationId,
    until: Time,
}

kernel::rebase!(StandbyOrder: since, repeated, idle_since);
kernel::rebase!(Taken: until);
kernel::rebase!(Queue: orders, taken, served, turns);

impl StandbyOrder {
    pub(crate) const fn new(
        now: Time,
        id: Key,
        flavour: FlavourId,
        part: Resources,
        borrower: Option<DomainKey>,
    ) -> Self {
        Self { id, flavour, part, borrower, since: now, repeated: now, idle_since: None }
    }

    fn lapses(&self) -> Option<Time> {
        let limit = self.borrower.map_or(Time::MAX, |_| self.since + LONGEST_WAIT);
        (!Mutation::KeepStandby.is_active()).then_some(limit.min(self.repeated + STANDBY_TIMEOUT))
    }

    /// Notes that its buyer has repeated it, and returns the pause until the next repeat.
    pub(super) fn repeat(&mut self, now: Time) -> Span {
        self.repeated = now;
        self.retry_pause()
    }

    /// Returns whether only one of two orders can be next in line.
    pub(super) fn is_rival_of(&self, other: &Self) -> bool {
        self.flavour == other.flavour && self.borrower.is_some() && other.borrower.is_some()
    }

    pub(super) fn retry_pause(&self) -> Span {
        let is_imminent = self.borrower.is_none() || self.idle_since.is_some();
        let longest = if is_imminent { IMMINENT_RETRY_PAUSE } else { LONGEST_RETRY_PAUSE };
        self.repeated.since(self.since).divided(RETRIES_PER_WAIT).clamp(SHORTEST_RETRY_PAUSE, longest)
    }
}

impl Queue {
    pub(crate) fn orders(&self) -> impl Iterator<Item = &StandbyOrder> {
        self.orders.iter()
    }

    pub(super) fn order_mut(&mut self, id: Key, flavour: FlavourId) -> Option<&mut StandbyOrder> {
        self.orders.iter_mut().find(|order| order.id == id && order.flavour == flavour)
    }

    /// Returns the number of orders, and of slots that yield to them.
    pub(crate) fn pending(&self) -> usize {
        self.orders.len() + self.turns.len() + self.yielding.len()
    }

    pub(super) fn of(&self, flavour: FlavourId) -> impl Iterator<Item = &StandbyOrder> {
        self.orders.iter().filter(move |it| it.flavour == flavour)
    }

    /// Returns the room that is kept for orders ahead of a buyer, whose own standby order may be `id`.
    fn ahead(&self, flavour: FlavourId, borrower: Option<DomainKey>, id: Option<Key>) -> Resources {
        let is_other = |it: &&StandbyOrder| Some(it.id) != id || it.borrower != borrower;
        let owners = self.of(flavour).filter(|it| it.borrower.is_none()).take_while(is_other);
        let next = self.of(flavour).filter(|it| it.borrower.is_some() && borrower.is_some()).filter(is_other);
        sum(owners.chain(next).filter(|_| !Mutation::SellKeptRoom.is_active()).map(|it| it.part))
    }

    /// Returns the room that owners have given back right after taking it.
    fn given_back(&self, allocations: &Allocations, flavour: FlavourId) -> Resources {
        let taken = self.taken.values().filter(|it| it.flavour == flavour);
        sum(taken.filter(|it| allocations.get(&it.allocation).is_none()).map(|it| it.part))
    }

    pub(super) fn kept_room(&self, flavour: FlavourId) -> Resources {
        sum(self.orders().chain(self.turns()).filter(|order| order.flavour == flavour).map(|order| order.part))
    }

    /// Returns the capacity that a borrower, or else an owner, can have now.
    pub(super) fn room_for(
        &self,
        offers: &Offers,
        allocations: &Allocations,
        terms: &Terms,
        offered: &Flavour,
        borrower: Option<DomainKey>,
        standby: Option<Key>,
    ) -> Resources {
        let room = offered.available.saturating_sub(&self.ahead(offered.id, borrower, standby));
        let room = room.saturating_sub(&self.kept_for_turns(offered, borrower, standby));
        match borrower {
            Some(_) if terms.closure_of(offered).is_some() => Resources::default(),
            Some(_) => room
                .saturating_sub(&terms.withheld(offers, allocations, offered))
                .saturating_sub(&self.given_back(allocations, offered.id)),
            None if standby.is_some() && Mutation::GrantWhileLeaving.is_active() => {
                let leaving = allocations.parts_of(&offered.id).filter(|it| it.notice().is_some());
                room.saturating_add(&sum(leaving.map(|it| it.resources)))
            }
            None => room,
        }
    }

    /// Returns an offer without the room that is kept for owners, and with the terms for guests.
    pub(super) fn with_terms(
        &self,
        offers: &Offers,
        allocations: &Allocations,
        terms: &Terms,
        mut offered: Flavour,
    ) -> Flavour {
        let available = self.room_for(offers, allocations, terms, &offered, None, None);
        let guests = || allocations.parts_of(&offered.id).filter_map(|it| it.guest);
        let mut shown = LendingTerms::default();
        shown.notice = terms.notice_of(&offered);
        shown.closed = terms.closure_of(&offered);
        // Without a standby order, it doesn't matter which domain borrows.
        shown.lendable = Some(self.room_for(offers, allocations, terms, &offered, Some(offers.domain().key), None))
            .filter(|it| *it != available);
        shown.youngest = guests().map(|it| it.since).max();
        if shown.youngest.is_some() {
            let kept = self.ahead(offered.id, None, None);
            shown.preemptible = allocations.without_guests(&offered).saturating_sub(&kept).saturating_sub(&available);
        }
        shown.slots = sum(allocations
            .parts_of(&offered.id)
            .filter(|part| part.is_slot && part.tenure.is_some())
            .map(|slot| slot.resources));
        offered.available = available;
        shown.write(&mut offered.properties);
        offered
    }

    /// Returns whether a new order would be next in line, and room can be made for it.
    pub(super) fn admits(
        &self,
        offers: &Offers,
        allocations: &Allocations,
        terms: &Terms,
        now: Time,
        order: &StandbyOrder,
    ) -> bool {
        let StandbyOrder { id, flavour, borrower, .. } = *order;
        if self.would_spoil_turn(order) {
            return false;
        }
        let scene = self.scene(offers, allocations, terms, now, flavour, Some(order));
        if let Some(domain) = borrower {
            let served = |domain| self.served.get(&Party::Domain(domain)).copied();
            let rank = |domain| (scene.share_of(Party::Domain(domain)), served(domain));
            let rival = self.orders().find(|other| other.is_rival_of(order)).and_then(|rival| rival.borrower);
            let is_behind = rival.is_some_and(|rival| {
                rank(rival) <= rank(domain)
                    || self.scene(offers, allocations, terms, now, flavour, None).plan().is_turn_settled
            });
            let is_barred = terms.closed().is_some() || served(domain) > Some(now);
            if is_barred || is_behind && !Mutation::NewestStandbyWins.is_active() {
                return false;
            }
        }
        let has_guests = allocations.parts_of(&flavour).any(|part| part.guest.is_some());
        has_guests && self.orders.len() < MAX_ENTRIES && !scene.plan().refused.contains(&id)
    }

    pub(super) fn push(&mut self, order: StandbyOrder) {
        self.orders.push(order);
    }

    pub(super) fn remove_orders(&mut self, is_over: impl Fn(&StandbyOrder) -> bool) -> Vec<FlavourId> {
        self.orders.extract_if(.., |order| is_over(order)).map(|order| order.flavour).collect()
    }

    pub(super) fn note_turn(&mut self, party: Party, at: Time) {
        let served = self.served.entry(party).or_default();
        *served = at.max(*served);
        if self.served.len() > MAX_ENTRIES {
            let oldest = self.served.values().min().copied();
            self.served.retain(|_, at| Some(*at) != oldest);
        }
    }

    /// Remembers the room that an owner has taken with its standby order.
    pub(super) fn note_taken(&mut self, now: Time, id: Key, flavour: FlavourId, granted: &Allocation) {
        if self.taken.contains_key(&id) || self.orders().any(|order| order.id == id) {
            let taken = Taken { flavour, part: granted.resources, allocation: granted.id, until: now + RETAKE_GRACE };
            self.taken.insert(id, taken);
        }
    }

    /// Removes the orders that have lapsed, and returns their flavours. That counts as a borrower's turn, and it sits out for as
    /// long as it has kept capacity idle in vain.
    pub(super) fn expire_orders(&mut self, now: Time) -> Vec<FlavourId> {
        let has_lapsed = |order: &StandbyOrder| order.lapses().is_some_and(|at| at <= now);
        for order in self.orders().copied().filter(has_lapsed).collect::<Vec<_>>() {
            if let Some((borrower, lapsed)) = order.borrower.zip(order.lapses()) {
                self.note_turn(Party::Domain(borrower), lapsed + lapsed.since(order.idle_since.unwrap_or(lapsed)));
            }
        }
        self.remove_orders(has_lapsed)
    }

    /// Stops keeping the room that owners have given back, and returns its flavours.
    pub(super) fn expire_taken(&mut self, now: Time) -> Vec<FlavourId> {
        self.taken.extract_if(.., |_, taken| taken.until <= now).map(|(_, taken)| taken.flavour).collect()
    }
}
