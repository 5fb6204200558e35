//! Reports about the GPUs of this machine: a faulty one is no longer sold, and its workloads move.

use std::collections::BTreeMap;

use rear_proto::gpu::{Device, Fault};

use super::Manager;
use crate::{allocation::Status, gpus::GpuShortage, messages::Context, offer::Offer};

/// Reports in a row after which a GPU that is gone or overheated loses its workloads. Both can pass: at a boot, the node may
/// start before the driver, and a move costs a job its progress.
const PATIENCE: u32 = 4;
/// The reason that intents of this node get.
const REASON: &str = "its GPU has failed";

impl Manager {
    /// Returns the GPUs of this machine.
    pub fn gpus(&self) -> &[Device] {
        self.capacity.devices()
    }

    /// Returns whether an offer sells from a GPU.
    pub fn offers_gpu(&self, device: &Device) -> bool {
        self.capacity.offers().any(|offer| offer.devices(self.gpus()).contains(&device))
    }

    /// Returns the offers that have more GPUs than this machine can supply. Others see them with fewer.
    pub fn gpu_shortages(&self) -> impl Iterator<Item = (&Offer, GpuShortage)> {
        self.capacity.offers().filter_map(|offer| Some((offer, self.capacity.gpu_shortage(offer)?)))
    }

    pub(crate) fn gpus_found(&mut self, cx: &mut Context<'_>, devices: Vec<Device>) {
        self.capacity.set_devices(cx, devices);
        let fault = |name: &String| {
            let device = self.gpus().iter().find(|it| it.is_among(std::slice::from_ref(name)));
            device.map_or(Some(Fault::Gone), |it| it.fault).filter(|fault| *fault != Fault::Unchecked)
        };
        let (mut failing, mut lost) = (BTreeMap::new(), Vec::new());
        for allocation in self.capacity.live_allocations().filter(|it| it.status != Status::Released) {
            let faults: Vec<_> = allocation.devices.iter().filter_map(fault).collect();
            if faults.is_empty() {
                continue;
            }
            let reports = self.failing_gpus.get(&allocation.id).map_or(1, |reports| reports.saturating_add(1));
            failing.insert(allocation.id, reports);
            if reports >= PATIENCE || faults.contains(&Fault::MemoryErrors) {
                lost.push(allocation.id);
            }
        }
        self.failing_gpus = failing;
        for id in lost {
            self.end_here(cx, id, REASON);
        }
    }
}
