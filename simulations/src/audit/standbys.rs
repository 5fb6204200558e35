//! Checks standby orders: just enough guests leave for them, their room goes to nobody else, and borrowers keep their order.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{DomainKey, Resource, Resources, Span, Time};
use rear::{Account, Allocation, StandbyOrder, Status};
use rear_proto::lending::{NoticeCause, STANDBY_TIMEOUT};

use super::{Checked, failed, notices::Changes};
use crate::{plan::NodeNo, world::World};

/// The time by which an order may lapse late.
const SLACK: Span = Span::secs(2);

/// The standby orders at one node since its start.
#[derive(Debug, Default)]
pub(super) struct Standbys {
    /// Each order with the time of its latest change, by the node's clock. A repeat is a change.
    orders: Vec<(StandbyOrder, Time)>,
    /// When each borrower was last admitted.
    served: BTreeMap<DomainKey, Time>,
    /// The borrowers that have let an order lapse, which may cost them their turn.
    lapsed: BTreeSet<DomainKey>,
}

/// An offer after an event.
struct Offer<'a> {
    node: NodeNo,
    book: Account,
    /// Its allocations that have neither ended nor been given notice.
    staying: Vec<&'a Allocation>,
    orders: Vec<StandbyOrder>,
}

impl Standbys {
    pub(super) fn check(
        &mut self,
        world: &World,
        node: NodeNo,
        rear: &rear::Manager,
        changes: &Changes<'_>,
    ) -> Checked {
        let now = world.clock(node);
        for book in rear.books().filter(|book| rear.standbys().any(|standby| standby.flavour == book.flavour)) {
            let own = rear.living().filter(|allocation| allocation.role.flavour() == Some(book.flavour));
            let staying = own.filter(|allocation| {
                allocation.status != Status::Released && allocation.guest.is_none_or(|guest| guest.leaving.is_none())
            });
            let orders = rear.standbys().filter(|order| order.flavour == book.flavour).collect();
            let offer = Offer { node, staying: staying.collect(), book, orders };
            offer.check_kept_room(changes)?;
            offer.check_preemption(changes)?;
            self.check_next_borrower(&offer, now)?;
        }
        let lapsed = self.orders.iter().filter(|(_, at)| *at + STANDBY_TIMEOUT <= now);
        self.lapsed.extend(lapsed.filter_map(|(order, _)| order.borrower));
        let changed = |order| self.orders.iter().find(|(other, _)| *other == order).map_or(now, |(_, at)| *at);
        self.orders = rear.standbys().map(|order| (order, changed(order))).collect();
        let admitted = rear.living().filter_map(|allocation| allocation.guest).filter(|guest| guest.since == now);
        self.served.extend(admitted.map(|guest| (guest.domain, world.now())));
        Ok(())
    }

    /// Checks that a borrower displaces another only if it holds less, or holds as much and has waited longer for a turn.
    fn check_next_borrower(&self, offer: &Offer<'_>, now: Time) -> Checked {
        let mut before =
            self.orders.iter().filter(|(order, at)| order.flavour == offer.book.flavour && *at + STANDBY_TIMEOUT > now);
        let before = before.find_map(|(order, _)| order.borrower);
        let Some((before, next)) = before.zip(offer.orders.iter().find_map(|order| order.borrower)) else {
            return Ok(());
        };
        let rank = |domain| (offer.share_of(domain), self.served.get(&domain));
        if rank(next) > rank(before) && !self.lapsed.contains(&before) {
            return failed(
                "turns",
                offer.node,
                format!(
                    "domain {next} is next in the queue for the lent capacity, although it is the turn of domain \
                     {before}"
                ),
            );
        }
        Ok(())
    }

    pub(super) fn sweep(&self, world: &World, node: NodeNo) -> Checked {
        let is_overdue = |at: Time| world.clock(node) > (at + STANDBY_TIMEOUT).max(world.jumped(node)) + SLACK;
        let Some((order, _)) = self.orders.iter().find(|(_, at)| is_overdue(*at)) else { return Ok(()) };
        failed("standby", node, format!("capacity is still reserved for abandoned order {}", order.id))
    }
}

impl Offer<'_> {
    /// Checks that a new guest has left the room for all standby orders.
    fn check_kept_room(&self, changes: &Changes<'_>) -> Checked {
        let Some(guest) = changes.arrived.iter().find(|allocation| self.has(allocation)) else { return Ok(()) };
        let others =
            self.staying.iter().filter(|allocation| allocation.id != guest.id && allocation.status == Status::Active);
        let wanted = sum(others
            .chain([guest])
            .map(|allocation| allocation.resources)
            .chain(self.orders.iter().map(|order| order.part)));
        if wanted.cpu > self.book.base.cpu || wanted.memory > self.book.base.memory {
            return failed(
                "standby",
                self.node,
                format!("the borrower's allocation {} got capacity that was reserved for another order", guest.id),
            );
        }
        Ok(())
    }

    /// Checks that the owners' orders fit once the guests with a notice have left, and that none of those could stay.
    fn check_preemption(&self, changes: &Changes<'_>) -> Checked {
        let wanted = sum(self.orders.iter().filter(|order| order.borrower.is_none()).map(|order| order.part));
        // Capacity that was sold but never used may be taken back without a notice.
        let in_use = sum(self
            .staying
            .iter()
            .filter(|allocation| allocation.status == Status::Active)
            .map(|allocation| allocation.resources));
        if let Err(shortage) = self.book.base.saturating_sub(&in_use).holds(&wanted) {
            return failed(
                "preemption",
                self.node,
                format!(
                    "too few borrowers' workloads were preempted to make room for the owner's workloads: {shortage}"
                ),
            );
        }
        // The room of a guest whose turn has ended goes to the next borrower.
        let next = self
            .orders
            .iter()
            .filter(|order| changes.ended_turns.contains(&order.flavour) && order.borrower.is_some())
            .map(|order| order.part);
        let taken = sum(self.staying.iter().map(|allocation| allocation.resources).chain([wanted]).chain(next));
        for (guest, ..) in
            changes.noticed.iter().filter(|(allocation, cause, _)| self.has(allocation) && *cause == NoticeCause::Owner)
        {
            if self.book.base.holds(&taken.saturating_add(&guest.resources)).is_ok() {
                return failed(
                    "preemption",
                    self.node,
                    format!("the borrower's allocation {} was preempted unnecessarily", guest.id),
                );
            }
        }
        Ok(())
    }

    fn has(&self, allocation: &Allocation) -> bool {
        allocation.role.flavour() == Some(self.book.flavour)
    }

    /// Returns the largest share of the cores, memory or GPUs that a domain's guests hold, in millionths.
    fn share_of(&self, domain: DomainKey) -> Option<u128> {
        let held = sum(self
            .staying
            .iter()
            .filter(|allocation| allocation.guest.is_some_and(|guest| guest.domain == domain))
            .map(|allocation| allocation.resources));
        let share = |resource| (held.of(resource).nanos() * 1_000_000).checked_div(self.book.base.of(resource).nanos());
        [Resource::Cpu, Resource::Memory, Resource::Gpu].into_iter().filter_map(share).max()
    }
}

fn sum(parts: impl Iterator<Item = Resources>) -> Resources {
    parts.fold(Resources::default(), |sum, part| sum.saturating_add(&part))
}
