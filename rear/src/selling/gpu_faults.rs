//! Decides when a faulty GPU loses its workloads.

use std::collections::BTreeMap;

use kernel::AllocationId;
use rear_proto::gpu::Fault;

use crate::{allocation::Status, capacity::Capacity};

/// Reports in a row after which a GPU that is gone or overheated loses its workloads. Both can pass: at a boot, the node may
/// start before the driver, and a move costs a job its progress.
const PATIENCE: u32 = 4;

/// For allocations with a faulty GPU: the number of reports in a row that said so.
#[derive(Debug, Default)]
pub(crate) struct GpuFaults(BTreeMap<AllocationId, u32>);

impl GpuFaults {
    /// Counts a new report on the GPUs, and returns the allocations that must end.
    pub(crate) fn count(&mut self, capacity: &Capacity) -> Vec<AllocationId> {
        let fault = |name: &String| {
            let device = capacity.offers().devices().iter().find(|it| it.is_among(std::slice::from_ref(name)));
            device.map_or(Some(Fault::Gone), |it| it.fault).filter(|fault| *fault != Fault::Unchecked)
        };
        let mut failing = BTreeMap::new();
        let mut lost = Vec::new();
        for allocation in capacity.allocations().living().filter(|it| it.status != Status::Released) {
            let faults: Vec<_> = allocation.devices.iter().filter_map(fault).collect();
            if faults.is_empty() {
                continue;
            }
            let reports = self.0.get(&allocation.id).map_or(1, |reports| reports.saturating_add(1));
            failing.insert(allocation.id, reports);
            if reports >= PATIENCE || faults.contains(&Fault::MemoryErrors) {
                lost.push(allocation.id);
            }
        }
        self.0 = failing;
        lost
    }
}
