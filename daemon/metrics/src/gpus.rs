//! Metrics of this machine's GPUs. None names a borrower.

use daemon_schema::Gpu;
use prometheus_client::registry::Registry;

use super::family;

pub(super) fn add_to(to: &mut Registry, gpus: &[Gpu]) {
    let mut gauge = |name: &str, help: &str, value: fn(&Gpu) -> Option<f64>| {
        let labels = |gpu: &Gpu| vec![("device", label(&gpu.device)), ("model", label(&gpu.readings.model))];
        to.register(name, help, family(gpus.iter().filter_map(|gpu| Some((labels(gpu), value(gpu)?)))));
    };
    gauge("gpu_busy_ratio", "The fraction of time that a GPU was recently busy", |gpu| {
        Some(f64::from(gpu.readings.busy_percent?) / 100.0)
    });
    gauge("gpu_memory_bytes", "Total memory of a GPU", |gpu| Some(gpu.readings.memory_bytes? as f64));
    gauge("gpu_memory_used_bytes", "Used memory of a GPU", |gpu| Some(gpu.readings.memory_used_bytes? as f64));
    gauge("gpu_temperature_celsius", "Temperature of a GPU", |gpu| gpu.readings.celsius.map(f64::from));
    gauge("gpu_faulty", "Whether a GPU is missing, has overheated, has memory errors or could not be checked", |gpu| {
        Some(f64::from(gpu.fault.is_some()))
    });
}

/// The encoder writes values of labels as they are.
fn label(text: &str) -> String {
    text.replace(['"', '\\', '\n'], " ")
}
