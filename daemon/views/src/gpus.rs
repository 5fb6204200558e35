//! The GPUs of this machine as JSON, and warnings about them.

use agent::Managers;
use daemon_schema::{self as schema, GpuFault, GpuState, GpuVendor};
use federation::{Warning, WarningKind};
use rear_proto::{
    gpu::{Device, Fault},
    pod::UsedGpu,
};

/// Returns the GPUs of this machine.
pub fn gpus(managers: &Managers) -> Vec<schema::Gpu> {
    let row = |device: &Device| {
        let allocation = managers
            .rear
            .living()
            .find(|allocation| device.is_among(&allocation.devices))
            .map(|allocation| allocation.id);
        let state = match (device.fault, allocation) {
            (Some(_), _) => GpuState::Faulty,
            (None, Some(_)) => GpuState::Allocated,
            (None, None) if !managers.rear.offers_gpu(device) => GpuState::NotOffered,
            (None, None) if managers.rear.withholds_gpu(device) => GpuState::Withheld,
            (None, None) => GpuState::Free,
        };
        schema::Gpu {
            device: device.name.clone(),
            vendor: device.description.vendor.map(GpuVendor::from),
            readings: UsedGpu::from(device).into(),
            state,
            fault: device.fault.map(GpuFault::from),
            allocation,
        }
    };
    managers.rear.gpus().iter().map(row).collect()
}

/// Returns a warning for each faulty GPU on offer, and for each offer with GPUs that the machine can't supply.
pub(crate) fn warnings(managers: &Managers) -> impl Iterator<Item = Warning> {
    let offered = managers.rear.gpus().iter().filter(|device| managers.rear.offers_gpu(device));
    let faults = offered.filter_map(|device| {
        let text = format!("the GPU {} {}, so this node has stopped offering it", device.name, device.fault?);
        let remedy = match device.fault? {
            Fault::Gone | Fault::MemoryErrors => {
                "reset the GPU, or restart the machine; the GPU will be offered again once it is healthy"
            }
            Fault::Overheated => "check its cooling",
            Fault::Unchecked => "run `tombolo doctor` to see the cause",
        };
        Some(Warning::new(WarningKind::Gpus, text, remedy))
    });
    faults.chain(managers.rear.gpu_shortages().map(|(offer, shortage)| {
        Warning::new(WarningKind::Gpus, format!("offer '{}' {shortage}", offer.name), shortage.remedy())
    }))
}
