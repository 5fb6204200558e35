//! Streams to the volumes of a workload: who may open one, how much it may write, and the record of what it leaves.
//!
//! The streams bypass this manager. It learns their result by stopping the dormant workload once more, which makes the runtime
//! measure its data: after the last stream, or else when the allocation is cleared.

use kernel::AllocationId;
use manager_messages::Keep;
use rear_proto::{Code, Refusal, limits::port_name, local::Placement};

use super::{Provider, allocation::HostedAllocation};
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
    /// Admits a stream of this node to its own allocation, or of a customer under its contract. `limit` returns the most bytes
    /// that an allocation may have. Returns the instance, and the most bytes that the stream may leave in its volumes.
    ///
    /// Ask again after reporting the stream as opened: streams that open at the same time only see each other then.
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
        let streams = || self.volume_streams.iter().filter(|(it, _)| it.allocation == allocation);
        // Two writers would each get all the room.
        if streams().map(|(_, it)| it.count).sum::<usize>() > MAX_STREAMS
            || streams().any(|(instance, it)| it.may_write && instance.workload != workload)
        {
            return Err(Refusal::new(
                Code::Overloaded,
                "other transfers are using this data: wait until they have finished",
            ));
        }
        let hosted = self.hosted_allocations.get(&allocation).into_iter().flat_map(|it| &it.workloads);
        let hosted = hosted
            .filter(|(name, _)| **name != workload)
            .map(|(_, it)| it.data.bytes.max(it.workload.resources.storage.to_units()));
        let stopped = self.dormant.on(allocation).filter(|(instance, _)| instance.workload != workload);
        let others: Vec<u64> = hosted.chain(stopped.filter_map(|(_, dormant)| dormant.record.data)).collect();
        let limit = if others.len() < self.config.workloads_per_contract as usize { limit(&allocation) } else { 0 };
        Ok((Instance { allocation, workload }, others.into_iter().fold(limit, u64::saturating_sub)))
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
        // The containers of any other may have outlived a restart of this node.
        if self.dormant.get(instance).is_some_and(|it| it.record.is_stopped) {
            self.stop_here(cx, instance, Keep::All);
        }
    }

    /// Makes sure that a workload with open streams has a row, and will be measured again.
    pub(crate) fn expect_changes(&mut self, cx: &mut Context<'_>, instance: &Instance) {
        let will_stop = |it: &HostedAllocation| it.clearing.is_some() || it.workloads.contains_key(&instance.workload);
        let will_stop = self.hosted_allocations.get(&instance.allocation).is_some_and(will_stop);
        let Some(streams) = self.volume_streams.get(instance).filter(|_| !will_stop) else { return };
        self.dormant.expect_changes(cx, instance, streams.may_write);
    }
}
