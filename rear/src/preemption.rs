//! Decides which guests of an offer make room, and for whom. [`Scene::plan`] is a pure function.
//!
//! | in this order | who leaves |
//! |---|---|
//! | a pause, the end of the hours, a GPU that the owner uses | every guest that it concerns |
//! | owners' standby orders, then their outside programs | the youngest guests, and no more than needed |
//! | a borrower's standby order | slots of domains that hold more, between two tasks |
//!
//! The last row is a *turn*. Slots first *yield*: they finish their tasks and start no others. Once enough slots are
//! idle, they become *donors*, and get notice. The users of one domain take turns by the same rule, in a scene that
//! only has that domain's part of the offer.
//!
//! Guests that are leaving count as gone, so a repeated plan gives no further notices.

use std::cmp::Reverse;

use kernel::{AllocationId, DomainKey, Key, Resource, Resources, Span, Time};
use rear_proto::lending::NoticeCause;

/// A slot of this age gives way even if its domain then holds less than the domain that is next in line. This rotates
/// places that can't be divided equally, and is long enough that starting workers takes only a small part of the time.
pub(crate) const TURN: Span = Span::secs(600);

/// Whose share an allocation or an order counts towards.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Party {
    Domain(DomainKey),
    User(Key),
}

/// The input of the planner: an offer, with all parties that have or want a part of it.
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
    /// The borrower that is next in line.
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
    /// Why the guest can't stay, however much room there is.
    pub(crate) must_leave: Option<NoticeCause>,
}

/// What a guest is doing, which decides whether and when it gives way in a turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Activity {
    /// Anything but a slot, such as a server. It never gives way in a turn.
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
        for guest in &self.guests {
            if let Some(cause) = guest.must_leave {
                plan.notices.push((guest.id, cause));
            }
        }
        self.guests.retain(|guest| guest.must_leave.is_none());
        // Youngest first: all later steps prefer to take guests from the front.
        self.guests.sort_by_key(|guest| (Reverse(guest.since), guest.id));

        // Owners come first. An order that wouldn't fit even without any guests must not make a guest leave.
        let mut for_owners = Resources::default();
        for (id, part) in &self.owners {
            match for_owners.checked_add(part) {
                Some(with_order) if self.room.holds(&with_order).is_ok() => for_owners = with_order,
                Some(_) | None => plan.refused.push(*id),
            }
        }
        let victims = fewest(self.guests.clone(), &self.lack(&for_owners));
        self.give_notice(&mut plan, &victims, NoticeCause::Owner);
        self.room = self.room.saturating_sub(&for_owners);

        // Then come the owner's outside programs, for which collectors don't leave.
        let working = self.guests.iter().filter(|guest| guest.activity != Activity::Collecting);
        let victims = fewest(working.copied().collect(), &self.lack(&self.reclaimed));
        self.give_notice(&mut plan, &victims, NoticeCause::OutsideUse);
        self.room = self.room.saturating_sub(&self.withheld);

        if let Some(borrower) = self.borrower {
            self.plan_turn(&mut plan, &borrower);
        }
        plan
    }

    /// Plans which slots give way to the borrower that is next in line.
    fn plan_turn(&mut self, plan: &mut Plan, borrower: &Borrower) {
        let lack = self.lack(&borrower.part);
        let slots: Vec<_> = self
            .guests
            .iter()
            .filter(|guest| matches!(guest.activity, Activity::Task | Activity::BetweenTasks) && helps(guest, &lack))
            .copied()
            .collect();
        let idle: Vec<_> = slots.iter().filter(|slot| slot.activity == Activity::BetweenTasks).copied().collect();

        if let Some(donors) = self.donors(&idle, borrower, self.now) {
            // No slot leaves until enough slots are idle.
            self.give_notice(plan, &donors, NoticeCause::Turn);
            plan.is_turn_settled = true;
        } else if self.donors(&slots, borrower, self.now).is_some() {
            // Every slot that could give way yields, since nobody knows which task will end first.
            let yielding = slots.iter().filter(|slot| self.gives_way(slot, &[], borrower, self.now));
            plan.yielding = yielding.map(|slot| slot.id).collect();
        } else if self.donors(&slots, borrower, Time::MAX).is_none() {
            // The slots wouldn't make enough room even once all of them are older than `TURN`, so waiting is useless.
            plan.refused.push(borrower.id);
        }
    }

    /// Chooses slots that give way at the time `at`; returns `None` if they don't make enough room.
    fn donors(&self, slots: &[Occupant], borrower: &Borrower, at: Time) -> Option<Vec<Occupant>> {
        let lack = self.lack(&borrower.part);
        let mut donors = Vec::new();
        for slot in slots {
            let still_lacking = lack.saturating_sub(&total(&donors));
            if helps(slot, &still_lacking) && self.gives_way(slot, &donors, borrower, at) {
                donors.push(*slot);
            }
        }

        if total(&donors).holds(&lack).is_err() {
            return None;
        }
        Some(fewest(donors, &lack))
    }

    /// Returns whether a slot gives way to a borrower at the time `at`, after the slots in `gone` have done so.
    fn gives_way(&self, slot: &Occupant, gone: &[Occupant], borrower: &Borrower, at: Time) -> bool {
        let taken_by_donor = taken_by(&self.guests, slot.party).saturating_sub(&taken_by(gone, slot.party));
        let taken_by_borrower = taken_by(&self.guests, borrower.party);
        if self.share(&taken_by_donor) <= self.share(&taken_by_borrower) {
            return false;
        }

        // If the handover would put the borrower ahead, the slot first gets a whole turn. Otherwise the two parties
        // would take the place from each other after every task.
        let donor_after = self.share(&taken_by_donor.saturating_sub(&slot.part));
        let borrower_after = self.share(&taken_by_borrower.saturating_add(&borrower.part));
        donor_after >= borrower_after || at.since(slot.since) >= TURN
    }

    /// Returns the share of the offer that a party holds.
    pub(crate) fn share_of(&self, party: Party) -> u128 {
        self.share(&taken_by(&self.guests, party))
    }

    /// Returns the largest share of the offer's cores, memory or GPUs, in millionths.
    fn share(&self, amount: &Resources) -> u128 {
        let mut largest = 0;
        for resource in [Resource::Cpu, Resource::Memory, Resource::Gpu] {
            let scaled = amount.of(resource).nanos().saturating_mul(1_000_000);
            if let Some(share) = scaled.checked_div(self.base.of(resource).nanos()) {
                largest = largest.max(share);
            }
        }
        largest
    }

    /// Returns how much the guests must give up, so that `wanted` fits beside them.
    fn lack(&self, wanted: &Resources) -> Resources {
        let excess = total(&self.guests).saturating_add(wanted).saturating_sub(&self.room);
        let mut lack = Resources::default();
        // No guest has to leave over a resource that isn't wanted, even if the guests have too much of it.
        for resource in Resource::ALL.into_iter().filter(|resource| !wanted.of(*resource).is_zero()) {
            *lack.of_mut(resource) = excess.of(resource);
        }
        lack
    }

    fn give_notice(&mut self, plan: &mut Plan, leaving: &[Occupant], cause: NoticeCause) {
        plan.notices.extend(leaving.iter().map(|guest| (guest.id, cause)));
        self.guests.retain(|guest| leaving.iter().all(|other| other.id != guest.id));
    }
}

/// Returns the candidates that have to leave to cover as much of `lack` as possible. Beginning with the last candidate,
/// each is spared if the others cover as much without it.
fn fewest(candidates: Vec<Occupant>, lack: &Resources) -> Vec<Occupant> {
    let mut surplus = total(&candidates).saturating_sub(lack);
    let mut leaving = Vec::new();
    for candidate in candidates.into_iter().rev() {
        match surplus.checked_sub(&candidate.part) {
            Ok(rest) => surplus = rest,
            Err(_) => leaving.push(candidate),
        }
    }
    leaving
}

/// Returns whether a guest has any of the resources that are lacking.
fn helps(guest: &Occupant, lack: &Resources) -> bool {
    !guest.part.min(lack).is_zero()
}

fn taken_by(guests: &[Occupant], party: Party) -> Resources {
    sum(guests.iter().filter(|guest| guest.party == party).map(|guest| guest.part))
}

fn total(guests: &[Occupant]) -> Resources {
    sum(guests.iter().map(|guest| guest.part))
}

pub(crate) fn sum(parts: impl Iterator<Item = Resources>) -> Resources {
    parts.fold(Resources::default(), |sum, part| sum.saturating_add(&part))
}

#[cfg(test)]
mod tests;
