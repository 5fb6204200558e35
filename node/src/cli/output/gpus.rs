//! Lines about GPUs, for `init`, `status`, tables of offers and `intents show`.

use daemon::api::schema::{Flavour, Gpu, GpuReadings, GpuState};
use kernel::Quantity;
use rear_proto::gpu::{self, Description};

use crate::cells::{Cell as _, short_id};

/// Describes a GPU and its use: `NVIDIA L4, 87 % busy, 2 GiB of 24 GiB, 64 °C`.
pub(crate) fn readings(gpu: &GpuReadings) -> String {
    let size = |bytes| gpu::gibibytes(Quantity::bytes(bytes));
    let used = gpu.memory_used_bytes.map(|used| format!("{} of ", size(used))).unwrap_or_default();
    let parts = [
        Some(gpu.model.cell()),
        gpu.busy_percent.map(|busy| format!("{busy} % busy")),
        gpu.memory_bytes.map(|all| format!("{used}{}", size(all))),
        gpu.celsius.map(|celsius| format!("{celsius} °C")),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

/// Describes a GPU of this machine.
pub(crate) fn own((number, gpu): (usize, &Gpu)) -> String {
    let state = match (&gpu.fault, &gpu.allocation) {
        (Some(fault), _) => format!("faulty ({})", fault.cell()),
        (None, Some(allocation)) => format!("allocation {}", short_id(allocation)),
        (None, None) if gpu.state == GpuState::Withheld => {
            "not lent, because programs outside Tombolo have used it in the last five minutes".to_owned()
        }
        (None, None) => gpu.state.cell().replace('-', " "),
    };
    format!("gpu {number}: {}; {state}", readings(&gpu.readings))
}

/// Describes the GPUs of a flavour, if it has any.
pub(crate) fn of_flavour(flavour: &Flavour) -> Option<String> {
    let count = Some(flavour.characteristics.base.0.gpu.to_units()).filter(|count| *count > 0)?;
    let description =
        Description::from_parts(flavour.characteristics.gpu_model.clone(), &flavour.properties.additional);
    let price = flavour.price.per_gpu.map(|each| {
        let each = daemon::api::schema::Rate { amount: each, ..flavour.price.rate.clone() };
        format!(", {} for each GPU", each.cell())
    });
    Some(format!("{}: {}{}", short_id(&flavour.id), description.counted(count).cell(), price.unwrap_or_default()))
}
