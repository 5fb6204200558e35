//! Allocations that nobody uses. Those over their share of an offer count as available, until an order displaces them.

use kernel::{AllocationId, FlavourId, Resources};
use manager_messages::ToContract;
use rear_proto::{Code, Refusal, unused::UnusedSale};

use super::{Capacity, Consumer};
use crate::{
    allocation::Status,
    messages::{Context, Effect},
};

impl Capacity {
    /// Notes that a sale is still unused after its firm time.
    pub(crate) fn mark_unused(&mut self, cx: &mut Context<'_>, sale: UnusedSale) {
        let id = sale.allocation;
        // Displacing an allocation would lose track of the data that its buyer comes back to.
        let allocation = self.allocations.get(&id).filter(|it| it.status == Status::Inactive && it.kept.is_none());
        let Some((flavour, part)) = allocation.and_then(|it| Some((it.role.flavour()?, it.resources))) else { return };
        let Some(whole) = self.own.get(&flavour).map(|own| self.base(&own.offer)) else { return };
        if self.unused.add(id, sale, flavour, part, &whole) {
            self.changed(cx, flavour);
        }
    }

    /// Notes that a sale is in use, was purchased, or has ended.
    pub(crate) fn unmark_unused(&mut self, cx: &mut Context<'_>, id: &AllocationId) {
        if let Some(flavour) = self.unused.remove(id) {
            self.changed(cx, flavour);
        }
    }

    /// Frees the allocations that yield to an order, and ends their sales. They have never had a workload.
    ///
    /// # Errors
    /// `Unavailable` if the buyer's own unused sales take the room.
    pub(super) fn displace(
        &mut self,
        cx: &mut Context<'_>,
        flavour: FlavourId,
        available: &Resources,
        part: &Resources,
        consumer: Consumer<'_>,
    ) -> Result<(), Refusal> {
        let buyer = match consumer {
            Consumer::Remote { buyer, .. } => Some(buyer),
            Consumer::Local { .. } => None,
        };
        let displaced = self.unused.displaced(&flavour, available, part, buyer).ok_or_else(|| {
            let text = format!(
                "offer {flavour}: the capacity is held by the borrower's own unused reservations: use or release them"
            );
            Refusal::new(Code::Unavailable, text)
        })?;
        for (allocation, _) in displaced {
            self.free(cx, &allocation);
            cx.emit(Effect::Contract(ToContract::Evict { allocation }));
        }
        Ok(())
    }
}
