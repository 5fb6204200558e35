//! Refuses the repeat of an order for which the cluster has had no room, even if the offer shows enough capacity.
//!
//! An offer doesn't know everything that the cluster's scheduler knows, such as the machine to which a volume is tied.
//! An allocation that ends for lack of room is therefore remembered as a *shortfall*. The same order is accepted again
//! when it fits an offer that it didn't fit before, or else after a pause. A restart forgets all shortfalls.

use kernel::{AllocationId, FlavourId, Key, NodeId, Quantity, Resources, Span, Time};
use rear_proto::{Code, Refusal};

use super::{allocations::Allocations, offers::Offers, taker::Taker};
use crate::allocation::{Allocation, Role};

/// The pause after the first shortfall, which is long enough for a slow provisioner of volumes. Each further shortfall
/// doubles the pause.
const FIRST_PAUSE: Span = Span::secs(120);
/// The longest pause. A shortfall is also forgotten once its pause has been over for this long.
const LONGEST_PAUSE: Span = Span::secs(86_400);
/// The most shortfalls that are remembered, since every order is compared with all of them. Beyond this number, the
/// oldest is forgotten.
const MAX_SHORTFALLS: usize = 256;

#[derive(Debug, Default)]
pub(super) struct Shortfalls {
    /// The shortfalls, oldest first.
    recent: Vec<Shortfall>,
}

/// An allocation that has ended for lack of room.
#[derive(Debug)]
struct Shortfall {
    user: User,
    allocation: AllocationId,
    size: Resources,
    /// The offers that seemed to have room for the allocation.
    roomy: Vec<FlavourId>,
    pause: Span,
    until: Time,
}

kernel::rebase!(Shortfall: until);
kernel::rebase!(Shortfalls: recent);

/// The party behind an order, as far as the order tells.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct User {
    flavour: FlavourId,
    /// `None` for this node.
    buyer: Option<NodeId>,
    workload: Option<Key>,
}

impl User {
    pub(super) const fn ordering(flavour: FlavourId, taker: Taker<'_>) -> Self {
        match taker {
            Taker::Remote { buyer, workload, .. } => Self { flavour, buyer: Some(buyer), workload },
            Taker::Local { origin } => Self { flavour, buyer: None, workload: Some(origin) },
        }
    }

    const fn of(allocation: &Allocation) -> Option<Self> {
        match allocation.role {
            Role::Node { flavour, buyer, .. } => {
                Some(Self { flavour, buyer: Some(buyer), workload: allocation.workload })
            }
            Role::Local { flavour, origin } => Some(Self { flavour, buyer: None, workload: Some(origin) }),
            Role::VirtualNode { .. } | Role::Forwarding { .. } | Role::Found { .. } => None,
        }
    }
}

/// Returns the explanation for a borrower. It continues the sentence "the workload was".
pub(crate) fn no_room() -> Refusal {
    Refusal::new(
        Code::Evicted,
        "stopped because its provider's cluster has no machine with room for it, or none that can mount its volumes",
    )
}

impl Shortfalls {
    /// Remembers that the cluster has had no room for an allocation.
    pub(super) fn note(&mut self, offers: &Offers, allocations: &Allocations, now: Time, id: AllocationId) {
        let Some(allocation) = allocations.get(&id) else { return };
        let Some(user) = User::of(allocation) else { return };
        // Ignore the storage: kept data counts against the storage of an offer, although its owner needs no more.
        let size = Resources { storage: Quantity::ZERO, ..allocation.resources };
        let roomy = offers_with_room(offers, allocations, &size, Some(allocation)).collect();

        self.recent.retain(|shortfall| now.since(shortfall.until) < LONGEST_PAUSE);
        let mut pause = FIRST_PAUSE;
        if let Some(index) = self.recent.iter().position(|shortfall| shortfall.user == user) {
            let earlier = self.recent.remove(index);
            // The replicas of a workload fail together, so a shortfall during the pause doesn't double the pause.
            pause = if earlier.until > now { earlier.pause } else { earlier.pause.times(2).min(LONGEST_PAUSE) };
        }

        if self.recent.len() >= MAX_SHORTFALLS {
            self.recent.remove(0);
        }
        self.recent.push(Shortfall { user, allocation: id, size, roomy, pause, until: now + pause });
    }

    /// Refuses an order that repeats a shortfall. `kept` is the allocation with the data to which the order returns.
    pub(super) fn check(
        &self,
        offers: &Offers,
        allocations: &Allocations,
        now: Time,
        user: User,
        part: &Resources,
        kept: Option<&Allocation>,
    ) -> Result<(), Refusal> {
        for shortfall in self.recent.iter().filter(|shortfall| shortfall.user == user && shortfall.until > now) {
            // Without an id for the workload, only a return to other data shows that the order is for another workload.
            let is_other_workload = user.workload.is_none() && kept.is_some_and(|kept| kept.id != shortfall.allocation);
            let is_smaller = part.holds(&shortfall.size).is_err();
            if is_other_workload || is_smaller {
                continue;
            }

            let has_new_room =
                offers_with_room(offers, allocations, &shortfall.size, None).any(|id| !shortfall.roomy.contains(&id));
            if !has_new_room {
                return Err(no_room());
            }
        }
        Ok(())
    }
}

/// Returns the offers that have room for `size`, counting the capacity of the allocation `ending` as free.
fn offers_with_room(
    offers: &Offers,
    allocations: &Allocations,
    size: &Resources,
    ending: Option<&Allocation>,
) -> impl Iterator<Item = FlavourId> {
    let with_room = offers.listed().filter(move |(id, offer)| {
        let freed = match ending {
            Some(allocation) if allocation.role.flavour() == Some(*id) => allocation.resources,
            Some(_) | None => Resources::default(),
        };
        let used = allocations.used(id).saturating_sub(&freed);
        offers.base(offer).saturating_sub(&used).holds(size).is_ok()
    });
    with_room.map(|(id, _)| id)
}
