//! Decides when a faulty GPU loses its workloads.

use std::collections::BTreeMap;

use kernel::AllocationId;
use rear_proto::gpu::Fault;

use crate::{allocation::Status, capacity::Capacity};

/// The number of reports in a row after which a GPU that is gone or overheated loses its workloads. Both faults can be
/// temporary, for example if the node starts before the GPU's driver at a boot, and a move costs a job its progress.
const PATIENCE: u32 = 4;

#[derive(Debug, Default)]
pub(crate) struct GpuFaults {
    /// For each allocation with a faulty GPU, the number of reports in a row that have shown a fault.
    reports: BTreeMap<AllocationId, u32>,
}

impl GpuFaults {
    /// Counts a new report on the GPUs, and returns the allocations that must end.
    pub(crate) fn count(&mut self, capacity: &Capacity) -> Vec<AllocationId> {
        let mut failing = BTreeMap::new();
        let mut lost = Vec::new();
        for allocation in capacity.allocations().living().filter(|allocation| allocation.status != Status::Released) {
            let faults: Vec<_> = allocation.devices.iter().filter_map(|name| fault_of(capacity, name)).collect();
            if faults.is_empty() {
                continue;
            }

            let reports = self.reports.get(&allocation.id).map_or(1, |reports| reports.saturating_add(1));
            failing.insert(allocation.id, reports);
            if reports >= PATIENCE || faults.contains(&Fault::MemoryErrors) {
                lost.push(allocation.id);
            }
        }

        // An allocation without a fault in this report starts counting from zero again.
        self.reports = failing;
        lost
    }
}

/// Returns the fault of the GPU with this name. A GPU that merely couldn't be checked keeps its workloads.
fn fault_of(capacity: &Capacity, name: &String) -> Option<Fault> {
    let device = capacity.offers().devices().iter().find(|device| device.is_among(std::slice::from_ref(name)));
    match device {
        Some(device) => device.fault.filter(|fault| *fault != Fault::Unchecked),
        None => Some(Fault::Gone),
    }
}
