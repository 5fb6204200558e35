//! Standby orders: orders that don't fit yet, and for which this node makes room and keeps it.
//!
//! The orders are only in memory, and last as long as their buyers repeat them. An offer can have any number of orders
//! from *owners* (nodes of this machine's domain), which are served oldest first. Behind them, one order from a
//! *borrower* (another domain) is next in line. Each kind of buyer can have this much of an offer:
//!
//! ```text
//! owners, collectors:  free − kept for owners
//! other domains:       free − kept for owners − kept for a borrower − withheld;  nothing while the machine is closed
//! ```
//!
//! *Withheld* capacity is in use by the owner's programs outside Tombolo. A borrower or a user has a *turn* when it
//! gets capacity. Of two that hold equally much, the party whose last turn was longer ago goes first.

mod guests;
mod turns;

use std::collections::BTreeMap;

use kernel::{AllocationId, DomainKey, FlavourId, Key, Resources, Span, Time, planted::Bug};
use rear_proto::{
    Flavour,
    lending::{LendingTerms, STANDBY_TIMEOUT},
};

use super::{allocations::Allocations, offers::Offers, terms::Terms};
use crate::{
    allocation::Allocation,
    preemption::{Party, Scene, sum},
};

pub(super) use self::turns::Turn;

/// A borrower's order lapses after this time, so that one long task doesn't keep other slots idle for days.
const LONGEST_WAIT: Span = Span::secs(3600);
/// A buyer repeats its order after an eighth of the time that it has waited so far, which adds little to the wait.
const RETRIES_PER_WAIT: u64 = 8;
const SHORTEST_RETRY_PAUSE: Span = Span::secs(1);
/// The longest pause between two repeats of an order while guests are leaving for it.
const IMMINENT_RETRY_PAUSE: Span = Span::secs(5);
/// The longest pause between two repeats of any other order. Several repeats may be lost before the order lapses.
const LONGEST_RETRY_PAUSE: Span = Span::secs(20);
/// How long guests can't have room that an owner has just taken, even if the owner gives it back. Replicas that must
/// start together give their room back until all of them have some, so this covers three of their retries.
const RETAKE_GRACE: Span = IMMINENT_RETRY_PAUSE.times(3);
/// Maximum number of standby orders, and of borrowers whose last turn is remembered. No machine has nearly this many
/// guests.
const MAX_ENTRIES: usize = 1024;

/// An accepted standby order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StandbyOrder {
    pub id: Key,
    pub flavour: FlavourId,
    pub part: Resources,
    /// The buyer's domain; `None` if the buyer is an owner of this machine.
    pub borrower: Option<DomainKey>,
    pub since: Time,
    /// When the buyer last sent the order.
    repeated: Time,
    /// Since when a borrower's order has kept capacity idle.
    idle_since: Option<Time>,
}

#[derive(Debug, Default)]
pub(crate) struct Queue {
    /// The orders for which guests make room, oldest first.
    orders: Vec<StandbyOrder>,
    /// The room that owners have just taken, by the ids of their orders.
    taken: BTreeMap<Key, Taken>,
    /// When each borrower or user last had a turn. A time in the future bars the party from turns until then.
    served: BTreeMap<Party, Time>,
    /// The orders that wait for the slots of colleagues, who are other users of the buyer's domain.
    turns: Vec<Turn>,
    /// The slots that start no further task, and whether each slot has finished its last task.
    yielding: BTreeMap<AllocationId, bool>,
}

/// Room that an owner has taken with a standby order, and that guests can't have for [`RETAKE_GRACE`].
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

    /// Returns when the order lapses, unless its buyer repeats it. Only a planted mistake makes this `None`.
    fn lapses(&self) -> Option<Time> {
        if Bug::KeepStandby.is_active() {
            return None;
        }
        let latest = if self.borrower.is_some() { self.since + LONGEST_WAIT } else { Time::MAX };
        Some(latest.min(self.repeated + STANDBY_TIMEOUT))
    }

    fn has_lapsed(&self, now: Time) -> bool {
        self.lapses().is_some_and(|at| at <= now)
    }

    /// Returns until when the buyer gets no turn after this order has lapsed. The buyer sits out for as long as the
    /// order has kept capacity idle in vain.
    fn barred_until(&self, lapsed: Time) -> Time {
        let idle_for = lapsed.since(self.idle_since.unwrap_or(lapsed));
        lapsed + idle_for
    }

    /// Notes whether capacity is idle for the sake of this order.
    fn note_idle(&mut self, now: Time, is_idle: bool) {
        if !is_idle {
            self.idle_since = None;
        } else if self.idle_since.is_none() {
            self.idle_since = Some(now);
        }
    }

    /// Returns whether this is the order with this id from this borrower, or from an owner if `borrower` is `None`.
    fn is_from(&self, borrower: Option<DomainKey>, id: Option<Key>) -> bool {
        Some(self.id) == id && self.borrower == borrower
    }

    /// Notes that the buyer has repeated the order, and returns the pause until the next repeat.
    pub(super) fn repeat(&mut self, now: Time) -> Span {
        self.repeated = now;
        self.retry_pause()
    }

    /// Returns whether two orders compete for the single place in line that an offer has for borrowers.
    pub(super) fn is_rival_of(&self, other: &Self) -> bool {
        self.flavour == other.flavour && self.borrower.is_some() && other.borrower.is_some()
    }

    /// Returns how long the buyer should wait before it repeats the order.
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

    /// Returns the number of standby orders, and of slots that yield to those orders.
    pub(crate) fn pending(&self) -> usize {
        self.orders.len() + self.turns.len() + self.yielding.len()
    }

    pub(super) fn of(&self, flavour: FlavourId) -> impl Iterator<Item = &StandbyOrder> {
        self.orders.iter().filter(move |order| order.flavour == flavour)
    }

    /// Returns the room that is kept for the orders ahead of a buyer. `id` is the buyer's own standby order, if it has
    /// one.
    fn ahead(&self, flavour: FlavourId, borrower: Option<DomainKey>, id: Option<Key>) -> Resources {
        // An owner only waits behind older orders of owners. A borrower waits behind all owners, and behind the
        // borrower that is next in line.
        let of_owners =
            self.of(flavour).filter(|order| order.borrower.is_none()).take_while(|order| !order.is_from(borrower, id));
        let of_borrowers = self
            .of(flavour)
            .filter(|order| borrower.is_some() && order.borrower.is_some() && !order.is_from(borrower, id));

        let mut kept = Resources::default();
        for order in of_owners.chain(of_borrowers) {
            if !Bug::SellKeptRoom.is_active() {
                kept = kept.saturating_add(&order.part);
            }
        }
        kept
    }

    /// Returns the room that owners have given back right after taking it.
    fn given_back(&self, allocations: &Allocations, flavour: FlavourId) -> Resources {
        let given_back = self
            .taken
            .values()
            .filter(|taken| taken.flavour == flavour && allocations.get(&taken.allocation).is_none());
        sum(given_back.map(|taken| taken.part))
    }

    pub(super) fn kept_room(&self, flavour: FlavourId) -> Resources {
        sum(self.orders().chain(self.turns()).filter(|order| order.flavour == flavour).map(|order| order.part))
    }

    /// Returns the capacity that a buyer can have now. `borrower` is `None` for an owner, and `standby` is the id of
    /// the buyer's own standby order, whose kept room the buyer may take.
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
            None if standby.is_some() && Bug::GrantWhileLeaving.is_active() => {
                let leaving = allocations.parts_of(&offered.id).filter(|part| part.notice().is_some());
                room.saturating_add(&sum(leaving.map(|part| part.resources)))
            }
            None => room,
        }
    }

    /// Returns an offer as other nodes see it: without the room that is kept for owners, and with the terms for guests.
    pub(super) fn with_terms(
        &self,
        offers: &Offers,
        allocations: &Allocations,
        terms: &Terms,
        mut offered: Flavour,
    ) -> Flavour {
        // The offer shows the room for an owner that has no standby order.
        let available = self.room_for(offers, allocations, terms, &offered, None, None);
        let mut shown = LendingTerms {
            notice: terms.notice_of(&offered),
            closed: terms.closure_of(&offered),
            ..LendingTerms::default()
        };

        // Without a standby order, it doesn't matter which domain borrows, so this node's own key stands in for any.
        let any_borrower = Some(offers.domain().key);
        let lendable = self.room_for(offers, allocations, terms, &offered, any_borrower, None);
        if lendable != available {
            shown.lendable = Some(lendable);
        }

        let guests = allocations.parts_of(&offered.id).filter_map(|part| part.guest);
        shown.youngest = guests.map(|guest| guest.since).max();
        if shown.youngest.is_some() {
            // The room that is kept ahead of an owner without a standby order isn't preemptible.
            let kept = self.ahead(offered.id, None, None);
            shown.preemptible = allocations.without_guests(&offered).saturating_sub(&kept).saturating_sub(&available);
        }

        let slots = allocations.parts_of(&offered.id).filter(|part| part.is_slot && part.tenure.is_some());
        shown.slots = sum(slots.map(|slot| slot.resources));

        if !terms.used_outside(offers, allocations, &offered).gpu.is_zero() {
            manager_messages::withheld_gpus::announce(&mut offered.properties);
        }
        offered.available = available;
        offered.lending = shown;
        terms.announce_retention(&mut offered);
        if let Some(hours) = terms.hours_of(&offered) {
            manager_messages::hours::announce(&mut offered.properties, hours);
        }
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
            let party = Party::Domain(domain);
            // The borrower that is next in line keeps its place if it ranks no worse, or if slots are already leaving
            // for it.
            let rival = self.orders().find(|other| other.is_rival_of(order)).and_then(|rival| rival.borrower);
            let is_behind = rival.is_some_and(|rival| {
                self.rank(&scene, Party::Domain(rival)) <= self.rank(&scene, party)
                    || self.scene(offers, allocations, terms, now, flavour, None).plan().is_turn_settled
            });

            if terms.closed().is_some() || self.is_barred(party, now) {
                return false;
            }
            if is_behind && !Bug::NewestStandbyWins.is_active() {
                return false;
            }
        }

        let has_guests = allocations.parts_of(&flavour).any(|part| part.guest.is_some());
        has_guests && self.orders.len() < MAX_ENTRIES && !scene.plan().refused.contains(&id)
    }

    /// Ranks a party's claim to the next turn, lowest first: by its share of the offer, and then by its last turn.
    fn rank(&self, scene: &Scene, party: Party) -> (u128, Option<Time>) {
        (scene.share_of(party), self.served.get(&party).copied())
    }

    /// Returns whether a party has to sit out, because an order of its own has kept capacity idle and then lapsed.
    fn is_barred(&self, party: Party, now: Time) -> bool {
        self.served.get(&party).is_some_and(|until| *until > now)
    }

    pub(super) fn push(&mut self, order: StandbyOrder) {
        self.orders.push(order);
    }

    /// Removes the orders for which `is_over` holds, and returns their flavours.
    pub(super) fn remove_orders(&mut self, is_over: impl Fn(&StandbyOrder) -> bool) -> Vec<FlavourId> {
        self.orders.extract_if(.., |order| is_over(order)).map(|order| order.flavour).collect()
    }

    /// Records the time of a party's turn, unless a later time is recorded already.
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

    /// Removes the orders that have lapsed, and returns their flavours. A borrower's lapsed order counts as its turn.
    pub(super) fn expire_orders(&mut self, now: Time) -> Vec<FlavourId> {
        let lapsed_orders: Vec<_> = self.orders().copied().filter(|order| order.has_lapsed(now)).collect();
        for order in lapsed_orders {
            if let (Some(borrower), Some(lapsed)) = (order.borrower, order.lapses()) {
                self.note_turn(Party::Domain(borrower), order.barred_until(lapsed));
            }
        }
        self.remove_orders(|order| order.has_lapsed(now))
    }

    /// Stops keeping the room that owners have given back, and returns its flavours.
    pub(super) fn expire_taken(&mut self, now: Time) -> Vec<FlavourId> {
        self.taken.extract_if(.., |_, taken| taken.until <= now).map(|(_, taken)| taken.flavour).collect()
    }
}
