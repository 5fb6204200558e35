//! Lines about GPUs, for `init`, `status`, tables of offers and `intents show`.

use daemon::api::schema::{Flavour, Gpu, GpuReadings};
use kernel::Quantity;
use rear_proto::gpu::{self, Description};

use crate::cli::cells::{Cell as _, short_id};

/// Describes a GPU and its use: `NVIDIA L4, 87 % busy, 2 GiB of 24 GiB, 64 °C`.
pub(crate) fn readings(it: &GpuReadings) -> String {
    let size = |bytes| gpu::gibibytes(Quantity::bytes(bytes));
    let used = it.memory_used_bytes.map(|used| format!("{} of ", size(used))).unwrap_or_default();
    let parts = [
        Some(it.model.cell()),
        it.busy_percent.map(|busy| format!("{busy} % busy")),
        it.memory_bytes.map(|all| format!("{used}{}", size(all))),
        it.celsius.map(|celsius| format!("{celsius} °C")),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

/// Describes a GPU of this machine.
pub(crate) fn own((number, it): (usize, &Gpu)) -> String {
    let state = match (&it.fault, &it.allocation) {
        (Some(fault), _) => format!("faulty ({})", fault.cell()),
        (None, Some(allocation)) => format!("allocation {}", short_id(allocation)),
        (None, None) => it.state.cell().replace('-', " "),
    };
    format!("gpu {number}: {}; {state}", readings(&it.readings))
}

/// Describes the GPUs of a flavour, if it has any.
pub(crate) fn of_flavour(it: &Flavour) -> Option<String> {
    let count = Some(it.characteristics.base.0.gpu.to_units()).filter(|count| *count > 0)?;
    let description = Description::from_parts(it.characteristics.gpu_model.clone(), &it.properties.additional);
    let price = it.price.per_gpu.map(|each| {
        let each = daemon::api::schema::Rate { amount: each, ..it.price.rate.clone() };
        format!(", {} for each GPU", each.cell())
    });
    Some(format!("{}: {}{}", short_id(&it.id), description.counted(count).cell(), price.unwrap_or_default()))
}
