//! Orders for capacity that comes from somebody's account at a batch system.

use kernel::Time;
use manager_messages::{Borrower, allocations};
use rear_proto::{Code, Properties, Refusal};

use super::{Capacity, Taker};

impl Capacity {
    /// Refuses an order of another user than the account's, and any order for capacity that has yet to be requested.
    pub(super) fn check_account(
        &mut self,
        now: Time,
        properties: &Properties,
        taker: Taker<'_>,
    ) -> Result<(), Refusal> {
        let Taker::Remote { borrower, holder, is_probe, .. } = taker else { return Ok(()) };
        let own_holder = holder.filter(|_| matches!(borrower, Borrower::Domain));
        if !allocations::serves(properties, own_holder) {
            return Err(Refusal::new(Code::Unavailable, "this machine belongs to another user's cluster account"));
        }
        if allocations::is_on_demand(properties) && !is_probe {
            self.last_demand = Some(now);
            return Err(Refusal::new(Code::Unavailable, "it is waiting for an allocation from Slurm"));
        }
        Ok(())
    }

    /// Returns when an order last asked for an offer that is on demand.
    pub(crate) const fn last_demand(&self) -> Option<Time> {
        self.last_demand
    }
}
