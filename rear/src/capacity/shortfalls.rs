//! Refuses an order again for which the cluster has had no room, although the offer may show enough.
//!
//! An offer doesn't know everything that the scheduler does, such as the machine to which a volume is tied. The order is accepted
//! again when it fits an offer that it didn't fit before, or else after a pause. Shortfalls end with a restart.

use kernel::{AllocationId, FlavourId, Key, NodeId, Quantity, Resources, Span, Time};
use rear_proto::Refusal;

use super::{allocations::Allocations, consumer::Consumer, offers::Offers};
use crate::allocation::{Allocation, Role};

/// The first pause, which doubles with each shortfall: enough for a slow provisioner of volumes.
const FIRST_PAUSE: Span = Span::secs(120);
/// The longest pause. A shortfall is forgotten this long after its pause.
const LONGEST_PAUSE: Span = Span::secs(86_400);
/// Every order is compared with all of them. Beyond this number, the oldest is forgotten.
const MAX_SHORTFALLS: usize = 256;

/// The shortfalls, oldest first.
#[derive(Debug, Default)]
pub(super) struct Shortfalls(Vec<Shortfall>);

/// An allocation that has ended for lack of room.
#[derive(Debug)]
struct Shortfall {
    user: User,
    allocation: AllocationId,
    size: Resources,
    /// The offers that seemed to have room for it.
    roomy: Vec<FlavourId>,
    pause: Span,
    until: Time,
}

kernel::rebase!(Shortfall: until);
kernel::rebase!(Shortfalls: 0);

/// The party behind an order, as far as the order tells.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct User {
    flavour: FlavourId,
    /// `None` for this node.
    buyer: Option<NodeId>,
    workload: Option<Key>,
}

impl User {
    pub(super) const fn ordering(flavour: FlavourId, consumer: Consumer<'_>) -> Self {
        match consumer {
            Consumer::Remote { buyer, workload, .. } => Self { flavour, buyer: Some(buyer), workload },
            Consumer::Local { origin } => Self { flavour, buyer: None, workload: Some(origin) },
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

/// Returns the explanation for a customer. It continues the sentence "the workload was".
pub(crate) fn no_room() -> Refusal {
    Refusal::eviction(
        "stopped because its provider's cluster has no machine with room for it, or none that can mount its volumes",
    )
}

impl Shortfalls {
    pub(super) fn note(&mut self, offers: &Offers, allocations: &Allocations, now: Time, id: AllocationId) {
        let Some((allocation, user)) = allocations.get(&id).and_then(|it| Some((it, User::of(it)?))) else {
            return;
        };
        // Kept data counts against the storage of an offer, although its owner needs no more.
        let size = Resources { storage: Quantity::ZERO, ..allocation.resources };
        let roomy = roomy(offers, allocations, &size, Some(allocation)).collect();
        self.0.retain(|it| now.since(it.until) < LONGEST_PAUSE);
        let earlier = self.0.iter().position(|it| it.user == user).map(|at| self.0.remove(at));
        let pause = match earlier {
            // The replicas of a workload fail together, which counts once.
            Some(earlier) if earlier.until > now => earlier.pause,
            Some(earlier) => earlier.pause.times(2).min(LONGEST_PAUSE),
            None => FIRST_PAUSE,
        };
        if self.0.len() >= MAX_SHORTFALLS {
            self.0.remove(0);
        }
        self.0.push(Shortfall { user, allocation: id, size, roomy, pause, until: now + pause });
    }

    /// Checks an order against the shortfalls. `kept` is the allocation with the data to which it returns.
    pub(super) fn check(
        &self,
        offers: &Offers,
        allocations: &Allocations,
        now: Time,
        user: User,
        part: &Resources,
        kept: Option<&Allocation>,
    ) -> Result<(), Refusal> {
        let repeats = |it: &Shortfall| {
            it.user == user
                && it.until > now
                && (user.workload.is_some() || kept.is_none_or(|kept| kept.id == it.allocation))
                && part.holds(&it.size).is_ok()
                && roomy(offers, allocations, &it.size, None).all(|id| it.roomy.contains(&id))
        };
        if self.0.iter().any(repeats) { Err(no_room()) } else { Ok(()) }
    }
}

/// Returns the offers that have room for a size, once an allocation has ended.
fn roomy(
    offers: &Offers,
    allocations: &Allocations,
    size: &Resources,
    ending: Option<&Allocation>,
) -> impl Iterator<Item = FlavourId> {
    offers.listed().filter_map(move |(id, offer)| {
        let freed = ending.filter(|it| it.role.flavour() == Some(id)).map(|it| it.resources).unwrap_or_default();
        let room = offers.base(offer).saturating_sub(&allocations.used(&id).saturating_sub(&freed));
        room.holds(size).is_ok().then_some(id)
    })
}
