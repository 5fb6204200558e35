//! Streams to the volumes of a workload: who may open one, how much it may write, and the record of what it leaves.
//!
//! The streams bypass this manager. The manager learns their result by stopping the dormant workload once more, which
//! makes the runtime measure the workload's data. It does so after the last stream has closed, or else when the
//! allocation is cleared.

use kernel::AllocationId;
use manager_messages::Keep;
use rear_proto::{Code, Refusal, limits::port_name, local::Placement};

use super::Provider;
use crate::{context::Context, messages::Instance};

/// Limit for the open streams of one allocation, each of which may need a helper container. A copy uses one.
const MAX_STREAMS: usize = 8;

/// The open streams to the volumes of one workload.
#[derive(Debug, Default)]
pub(crate) struct VolumeStreams {
    count: usize,
    may_write: bool,
}

impl Provider {
    /// Admits a stream of this node to its own allocation, or of a borrower under its contract. `limit` returns the
    /// most bytes that an allocation may have.
    ///
    /// Returns the instance, and the most bytes that the stream may leave in the instance's volumes.
    ///
    /// Call this again after reporting the stream as opened: streams that open at the same time only see each other
    /// then.
    ///
    /// # Errors
    /// If the peering is not open, the name is invalid, or the allocation has too many streams.
    pub fn admit_to_volumes(
        &self,
        on: Placement,
        workload: String,
        limit: impl FnOnce(&AllocationId) -> u64,
    ) -> Result<(Instance, u64), Refusal> {
        port_name(&workload).map_err(|_| Refusal::new(Code::Malformed, "the workload's name is not valid"))?;
        let allocation = match on {
            Placement::Local(allocation) => allocation,
            Placement::Remote(contract) => self.open_allocation(contract)?,
        };

        let mut open_streams = 0;
        let mut has_other_writer = false;
        for (instance, streams) in &self.volume_streams {
            if instance.allocation != allocation {
                continue;
            }
            open_streams += streams.count;
            // Streams that wrote to two workloads at once would each be granted all the free room.
            if streams.may_write && instance.workload != workload {
                has_other_writer = true;
            }
        }
        if open_streams > MAX_STREAMS || has_other_writer {
            return Err(Refusal::new(
                Code::Overloaded,
                "other transfers are using this data: wait until they have finished",
            ));
        }

        // The stream gets the room that the other workloads leave, and none if the allocation already has as many
        // workloads as a contract may have.
        let others = self.storage_of_others(allocation, &workload);
        let is_full = others.len() >= self.config.workloads_per_contract as usize;
        let limit = if is_full { 0 } else { limit(&allocation) };
        let room = others.into_iter().fold(limit, u64::saturating_sub);
        Ok((Instance { allocation, workload }, room))
    }

    /// Returns the bytes that each workload of an allocation takes up, except for the workload with this name.
    fn storage_of_others(&self, allocation: AllocationId, name: &str) -> Vec<u64> {
        let mut sizes = Vec::new();
        for (instance, hosted) in self.workloads_on(allocation) {
            if instance.workload != name {
                let reserved = hosted.workload.resources.storage.to_units();
                sizes.push(hosted.data.bytes.max(reserved));
            }
        }
        for (instance, dormant) in self.dormant.on(allocation) {
            if instance.workload != name
                && let Some(bytes) = dormant.record.data
            {
                sizes.push(bytes);
            }
        }
        sizes
    }

    pub(crate) fn volumes_opened(&mut self, cx: &mut Context<'_>, instance: &Instance, may_write: bool) {
        let streams = self.volume_streams.entry(instance.clone()).or_default();
        streams.count += 1;
        streams.may_write |= may_write;
        self.expect_changes(cx, instance);
    }

    pub(crate) fn volumes_closed(&mut self, cx: &mut Context<'_>, instance: &Instance) {
        let Some(streams) = self.volume_streams.get_mut(instance) else { return };
        streams.count -= 1;
        if streams.count > 0 {
            return;
        }
        self.volume_streams.remove(instance);

        // Have the data measured by stopping the workload again, but only if its borrower has stopped it. The
        // containers of any other dormant workload may have outlived a restart of this node, and must keep running.
        if self.dormant.get(instance).is_some_and(|dormant| dormant.record.is_stopped) {
            self.stop_here(cx, instance, Keep::All);
        }
    }

    /// Makes sure that a workload with open streams has a row, and will be measured again.
    pub(crate) fn expect_changes(&mut self, cx: &mut Context<'_>, instance: &Instance) {
        let Some(streams) = self.volume_streams.get(instance) else { return };
        // A hosted workload is measured when it stops, and so is everything on an allocation that is being cleared.
        if let Some(allocation) = self.hosted_allocations.get(&instance.allocation)
            && (allocation.clearing.is_some() || allocation.workloads.contains_key(&instance.workload))
        {
            return;
        }
        self.dormant.expect_changes(cx, instance, streams.may_write);
    }
}
