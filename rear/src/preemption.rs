//! Decides which guests of an offer make room, and for whom. [`Scene::plan`] is a pure function.
//!
//! | in this order | who leaves |
//! |---|---|
//! | a pause, the end of the hours, a GPU that the owner uses | every guest that it concerns |
//! | owners' standby orders, then their outside programs | the youngest guests, and no more than needed |
//! | a borrower's standby order | slots of domains that hold more, between two tasks |
//!
//! The users of one domain take turns by the same rule, in a scene that only has that domain's part of the offer.
//!
//! Guests that are leaving count as gone, so a repeated plan gives no further notices.

use std::cmp::Reverse;

use kernel::{AllocationId, DomainKey, Key, Resource, Resources, Span, Time};
use rear_proto::lending::NoticeCause;

/// A slot of this age gives way even if its domain then holds less than the next one. This rotates places that can't be
/// divided equally, while starting workers takes only a small part of the time.
pub(crate) const TURN: Span = Span::secs(600);

/// Whose share an allocation or an order counts towards.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Party {
    Domain(DomainKey),
    User(Key),
}

/// An offer, with all who have or want a part of it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Scene {
    pub(crate) now: Time,
    pub(crate) base: Resources,
    /// The capacity that would be free without any guests.
    pub(crate) room: Resources,
    /// The guests that have not been given notice.
    pub(crate) guests: Vec<Occupant>,
    /// The owners' standby orders, oldest first.
    pub(crate) owners: Vec<(Key, Resources)>,
    pub(crate) borrower: Option<Borrower>,
    /// The capacity that new guests can't have.
    pub(crate) withheld: Resources,
    /// The capacity that outside programs take back from guests.
    pub(crate) reclaimed: Resources,
}

/// A guest, as far as the plan needs to know it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Occupant {
    pub(crate) id: AllocationId,
    pub(crate) party: Party,
    pub(crate) part: Resources,
    pub(crate) since: Time,
    pub(crate) activity: Activity,
    /// Why it can't stay, however much room there is.
    pub(crate) must_leave: Option<NoticeCause>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Activity {
    /// Anything but a slot; it takes no turns.
    Continuous,
    /// A slot that may be running a task.
    Task,
    /// A slot that has yielded, and waits for the decision.
    BetweenTasks,
    /// A slot that only hands over results. It gives way to nothing but owners' orders.
    Collecting,
}

/// A borrower's standby order.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Borrower {
    pub(crate) id: Key,
    pub(crate) party: Party,
    pub(crate) part: Resources,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Plan {
    pub(crate) notices: Vec<(AllocationId, NoticeCause)>,
    /// The slots that must not start another task.
    pub(crate) yielding: Vec<AllocationId>,
    /// The standby orders for which no room can be made. Room is kept for all others.
    pub(crate) refused: Vec<Key>,
    /// Whether the borrower has its room once the guests with a notice have left.
    pub(crate) is_turn_settled: bool,
}

impl Scene {
    pub(crate) fn plan(mut self) -> Plan {
        let mut plan = Plan::default();
        plan.notices.extend(self.guests.iter().filter_map(|it| Some((it.id, it.must_leave?))));
        self.guests.retain(|it| it.must_leave.is_none());
        self.guests.sort_by_key(|it| (Reverse(it.since), it.id));

        let mut for_owners = Resources::default();
        for (id, part) in &self.owners {
            match for_owners.checked_add(part).filter(|sum| self.room.holds(sum).is_ok()) {
                Some(sum) => for_owners = sum,
                None => plan.refused.push(*id),
            }
        }
        let victims = fewest(self.guests.clone(), &self.lack(&for_owners));
        self.give_notice(&mut plan, &victims, NoticeCause::Owner);
        self.room = self.room.saturating_sub(&for_owners);

        let working = self.guests.iter().filter(|it| it.activity != Activity::Collecting);
        let victims = fewest(working.copied().collect(), &self.lack(&self.reclaimed));
        self.give_notice(&mut plan, &victims, NoticeCause::OutsideUse);
        self.room = self.room.saturating_sub(&self.withheld);

        if let Some(borrower) = self.borrower {
            self.plan_turn(&mut plan, &borrower);
        }
        plan
    }

    /// Any slot that could give way yields, since nobody knows which task ends first. None leaves until enough have.
    fn plan_turn(&mut self, plan: &mut Plan, borrower: &Borrower) {
        let lack = self.lack(&borrower.part);
        let is_slot = |it: &&Occupant| matches!(it.activity, Activity::Task | Activity::BetweenTasks);
        let mut slots: Vec<_> = self.guests.iter().filter(is_slot).filter(|it| helps(it, &lack)).copied().collect();
        let idle: Vec<_> = slots.iter().filter(|it| it.activity == Activity::BetweenTasks).copied().collect();
        if let Some(donors) = self.donors(&idle, borrower, self.now) {
            self.give_notice(plan, &donors, NoticeCause::Turn);
            plan.is_turn_settled = true;
        } else if self.donors(&slots, borrower, self.now).is_some() {
            slots.retain(|it| self.gives_way(it, &[], borrower, self.now));
            plan.yielding = slots.iter().map(|it| it.id).collect();
        } else if self.donors(&slots, borrower, Time::MAX).is_none() {
            plan.refused.push(borrower.id);
        }
    }

    /// Chooses slots that give way at the time `at`; returns `None` if they don't make enough room.
    fn donors(&self, slots: &[Occupant], borrower: &Borrower, at: Time) -> Option<Vec<Occupant>> {
        let lack = self.lack(&borrower.part);
        let mut donors = Vec::new();
        for slot in slots {
            if helps(slot, &lack.saturating_sub(&total(&donors))) && self.gives_way(slot, &donors, borrower, at) {
                donors.push(*slot);
            }
        }
        total(&donors).holds(&lack).is_ok().then(|| fewest(donors, &lack))
    }

    /// Returns whether a slot gives way to a borrower, in addition to those that are `gone`.
    fn gives_way(&self, slot: &Occupant, gone: &[Occupant], borrower: &Borrower, at: Time) -> bool {
        let theirs = held(&self.guests, slot.party).saturating_sub(&held(gone, slot.party));
        let ours = held(&self.guests, borrower.party);
        let stays_ahead =
            self.share(&theirs.saturating_sub(&slot.part)) >= self.share(&ours.saturating_add(&borrower.part));
        self.share(&theirs) > self.share(&ours) && (stays_ahead || at.since(slot.since) >= TURN)
    }

    /// Returns the share of the offer that a party holds.
    pub(crate) fn share_of(&self, party: Party) -> u128 {
        self.share(&held(&self.guests, party))
    }

    /// Returns the largest share of the offer's cores, memory or GPUs, in millionths.
    fn share(&self, amount: &Resources) -> u128 {
        let of = |it| amount.of(it).nanos().saturating_mul(1_000_000).checked_div(self.base.of(it).nanos());
        [Resource::Cpu, Resource::Memory, Resource::Gpu].into_iter().filter_map(of).max().unwrap_or_default()
    }

    /// Returns how much the guests must give up, so that `wanted` fits beside them.
    fn lack(&self, wanted: &Resources) -> Resources {
        let excess = total(&self.guests).saturating_add(wanted).saturating_sub(&self.room);
        let mut lack = Resources::default();
        for resource in Resource::ALL.into_iter().filter(|it| !wanted.of(*it).is_zero()) {
            *lack.of_mut(resource) = excess.of(resource);
        }
        lack
    }

    fn give_notice(&mut self, plan: &mut Plan, leaving: &[Occupant], cause: NoticeCause) {
        plan.notices.extend(leaving.iter().map(|it| (it.id, cause)));
        self.guests.retain(|guest| leaving.iter().all(|it| it.id != guest.id));
    }
}

/// Spares every candidate without whom the others still cover as much of `lack`, beginning with the last.
fn fewest(mut candidates: Vec<Occupant>, lack: &Resources) -> Vec<Occupant> {
    let mut surplus = total(&candidates).saturating_sub(lack);
    candidates.reverse();
    candidates.retain(|it| {
        let rest = surplus.checked_sub(&it.part).ok();
        surplus = rest.unwrap_or(surplus);
        rest.is_none()
    });
    candidates
}

fn helps(guest: &Occupant, lack: &Resources) -> bool {
    !guest.part.min(lack).is_zero()
}

fn held(guests: &[Occupant], party: Party) -> Resources {
    sum(guests.iter().filter(|it| it.party == party).map(|it| it.part))
}

fn total(guests: &[Occupant]) -> Resources {
    sum(guests.iter().map(|it| it.part))
}

pub(crate) fn sum(parts: impl Iterator<Item = Resources>) -> Resources {
    parts.fold(Resources::default(), |sum, part| sum.saturating_add(&part))
}

#[cfg(test)]
mod tests;
