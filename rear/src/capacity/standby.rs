//! Standby orders: orders that don't fit yet, and for which room is made and kept. They live in memory, while their buyers
//! repeat them. An offer has any number from owners, served in their order, and then one from a borrower.

use std::collections::BTreeMap;

use kernel::{AllocationId, DomainKey, FlavourId, Key, Resources, Span, Time, planted::Mutation};
use rear_proto::lending::STANDBY_TIMEOUT;

use super::Capacity;
use crate::{
    messages::Context,
    preemption::{Party, sum},
};

/// A borrower's order lapses after this time, so that one long task doesn't keep other slots idle for days.
pub(super) const LONGEST_WAIT: Span = Span::secs(3600);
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
pub(super) const MAX_ENTRIES: usize = 1024;

/// An accepted standby order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StandbyOrder {
    pub id: Key,
    pub flavour: FlavourId,
    pub part: Resources,
    /// `None` for an owner.
    pub borrower: Option<DomainKey>,
    pub since: Time,
    pub(super) repeated: Time,
    /// Since when a borrower's order has kept capacity idle.
    pub(super) idle_since: Option<Time>,
}

#[derive(Debug, Default)]
pub(super) struct Standbys {
    /// Oldest first.
    orders: Vec<StandbyOrder>,
    /// The room that owners have just taken, by the ids of their orders.
    taken: BTreeMap<Key, Taken>,
    /// When each borrower or user last had a turn. Until a time in the future, it gets none.
    pub(super) served: BTreeMap<Party, Time>,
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
kernel::rebase!(Standbys: orders, taken, served);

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

    pub(super) fn retry_pause(&self) -> Span {
        let is_imminent = self.borrower.is_none() || self.idle_since.is_some();
        let longest = if is_imminent { IMMINENT_RETRY_PAUSE } else { LONGEST_RETRY_PAUSE };
        self.repeated.since(self.since).divided(RETRIES_PER_WAIT).clamp(SHORTEST_RETRY_PAUSE, longest)
    }
}

impl Standbys {
    pub(super) fn of(&self, flavour: FlavourId) -> impl Iterator<Item = &StandbyOrder> {
        self.orders.iter().filter(move |it| it.flavour == flavour)
    }

    /// Returns the room that is kept for orders ahead of a buyer, whose own standby order may be `id`.
    pub(super) fn ahead(&self, flavour: FlavourId, borrower: Option<DomainKey>, id: Option<Key>) -> Resources {
        let is_other = |it: &&StandbyOrder| Some(it.id) != id || it.borrower != borrower;
        let owners = self.of(flavour).filter(|it| it.borrower.is_none()).take_while(is_other);
        let next = self.of(flavour).filter(|it| it.borrower.is_some() && borrower.is_some()).filter(is_other);
        sum(owners.chain(next).filter(|_| !Mutation::SellKeptRoom.is_active()).map(|it| it.part))
    }

    /// Notes whether capacity is idle for the sake of the borrower's order of a flavour.
    pub(super) fn note_idle(&mut self, now: Time, flavour: FlavourId, is_idle: bool) {
        for order in self.orders.iter_mut().filter(|it| it.flavour == flavour && it.borrower.is_some()) {
            order.idle_since = is_idle.then_some(order.idle_since.unwrap_or(now));
        }
    }

    pub(super) fn deadlines(&self) -> impl Iterator<Item = Time> {
        self.orders.iter().filter_map(StandbyOrder::lapses).chain(self.taken.values().map(|it| it.until))
    }

    pub(super) fn note_turn(&mut self, party: Party, at: Time) {
        let served = self.served.entry(party).or_default();
        *served = at.max(*served);
        if self.served.len() > MAX_ENTRIES {
            let oldest = self.served.values().min().copied();
            self.served.retain(|_, at| Some(*at) != oldest);
        }
    }
}

impl Capacity {
    pub(crate) fn standbys(&self) -> impl Iterator<Item = &StandbyOrder> {
        self.standbys.orders.iter()
    }

    /// Accepts or renews a standby order, and returns when to repeat it; `None` if no room can be made for it.
    pub(crate) fn stand_by(&mut self, cx: &mut Context<'_>, order: StandbyOrder) -> Option<Span> {
        let StandbyOrder { id, flavour, part, borrower, .. } = order;
        self.guests.is_stale = true;
        match self.standbys.orders.iter_mut().find(|it| it.id == id && it.flavour == flavour) {
            Some(known) if known.borrower != borrower => return None,
            Some(known) if known.part == part => {
                known.repeated = cx.now;
                return Some(known.retry_pause());
            }
            Some(_) => self.remove_standbys(cx, |it| it.id == id && it.flavour == flavour),
            None => {}
        }
        if self.would_spoil_turn(&order) {
            return None;
        }
        let scene = self.scene(cx.now, flavour, Some(&order));
        let is_rival = |it: &StandbyOrder| it.flavour == flavour && it.borrower.is_some() && borrower.is_some();
        if let Some(domain) = borrower {
            let served = |domain| self.standbys.served.get(&Party::Domain(domain)).copied();
            let rank = |domain| (scene.share_of(Party::Domain(domain)), served(domain));
            let is_behind = self.standbys().find(|it| is_rival(it)).and_then(|it| it.borrower).is_some_and(|rival| {
                rank(rival) <= rank(domain) || self.scene(cx.now, flavour, None).plan().is_turn_settled
            });
            let is_barred = self.guests.closed.is_some() || served(domain) > Some(cx.now);
            if is_barred || is_behind && !Mutation::NewestStandbyWins.is_active() {
                return None;
            }
        }
        let has_guests = self.parts_of(&flavour).any(|it| it.guest.is_some());
        if !has_guests || self.standbys.orders.len() >= MAX_ENTRIES || scene.plan().refused.contains(&id) {
            return None;
        }
        self.standbys.orders.retain(|it| !is_rival(it));
        self.remove_turns(cx, |it| it.id == id && it.flavour == flavour);
        self.standbys.orders.push(order);
        self.changed(cx, flavour);
        Some(order.retry_pause())
    }

    pub(crate) fn withdraw_standby(&mut self, cx: &mut Context<'_>, id: Key) {
        self.remove_turns(cx, |it| it.id == id);
        self.remove_standbys(cx, |it| it.id == id && !Mutation::KeepStandby.is_active());
    }

    /// Notes that a buyer has got an allocation, which ends its standby order.
    pub(super) fn note_served(
        &mut self,
        cx: &mut Context<'_>,
        allocation: AllocationId,
        borrower: Option<DomainKey>,
        standby: Option<Key>,
    ) {
        let Some(granted) = self.allocations.get(&allocation) else { return };
        if let Some(guest) = granted.guest {
            self.standbys.note_turn(Party::Domain(guest.domain), cx.now);
        }
        let Some((id, flavour)) = standby.zip(granted.role.flavour()) else { return };
        if borrower.is_none() && (self.standbys.taken.contains_key(&id) || self.standbys().any(|it| it.id == id)) {
            let taken = Taken { flavour, part: granted.resources, allocation, until: cx.now + RETAKE_GRACE };
            self.standbys.taken.insert(id, taken);
        }
        self.remove_standbys(cx, |it| it.id == id && it.borrower == borrower);
        self.remove_turns(cx, |it| it.id == id && it.borrower == borrower);
    }

    /// Returns the room that owners have given back right after taking it.
    pub(super) fn given_back(&self, flavour: FlavourId) -> Resources {
        let taken = self.standbys.taken.values().filter(|it| it.flavour == flavour);
        sum(taken.filter(|it| !self.allocations.contains_key(&it.allocation)).map(|it| it.part))
    }

    /// Removes the orders that have lapsed. That counts as a borrower's turn, and it sits out for as long as it has kept
    /// capacity idle in vain.
    pub(super) fn expire_standbys(&mut self, cx: &mut Context<'_>) {
        let now = cx.now;
        let has_lapsed = |it: &StandbyOrder| it.lapses().is_some_and(|at| at <= now);
        for order in self.standbys().copied().filter(has_lapsed).collect::<Vec<_>>() {
            if let Some((borrower, lapsed)) = order.borrower.zip(order.lapses()) {
                self.standbys
                    .note_turn(Party::Domain(borrower), lapsed + lapsed.since(order.idle_since.unwrap_or(lapsed)));
            }
        }
        self.remove_standbys(cx, has_lapsed);
        for (_, taken) in self.standbys.taken.extract_if(.., |_, it| it.until <= now).collect::<Vec<_>>() {
            self.changed(cx, taken.flavour);
        }
    }

    pub(super) fn remove_standbys(&mut self, cx: &mut Context<'_>, is_over: impl Fn(&StandbyOrder) -> bool) {
        for order in self.standbys.orders.extract_if(.., |it| is_over(it)).collect::<Vec<_>>() {
            self.changed(cx, order.flavour);
        }
    }
}
