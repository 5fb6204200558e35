//! Checks of this machine's GPUs.

use daemon::{
    api::schema::{Check, Gpu, GpuFault, GpuState, GpuVendor},
    config::Config,
};
use rear::gpus::summary;

use super::engine;

const ID: &str = "gpu-devices";

/// Checks that containers can have each GPU, and that an offer has it. Needs no daemon.
pub(super) async fn devices(config: Option<&Config>) -> Vec<Check> {
    let Some(config) = config.filter(|config| engine::is_open(config)) else {
        return Vec::new();
    };
    let survey = containers::find_gpus(config.runtime.cdi_dirs.clone()).await;
    let mut checks: Vec<_> =
        survey.problems.iter().map(|problem| Check::warning(ID, problem.to_string(), problem.remedy())).collect();
    if !survey.devices.is_empty() {
        checks.push(Check::ok(ID, summary(&survey.devices)));
    } else if checks.is_empty() {
        checks.push(Check::skipped(ID, "this machine has no GPU for containers"));
    }
    checks
}

/// Checks that the daemon offers and measures the GPUs that it has found.
pub(super) fn of_daemon(gpus: &[Gpu]) -> impl Iterator<Item = Check> {
    let idle: Vec<_> = gpus.iter().filter(|gpu| gpu.state == GpuState::NotOffered).collect();
    let unoffered = idle.first().map(|first| {
        let model = &first.readings.model;
        let count = idle.iter().filter(|gpu| gpu.readings.model == *model).count();
        let remedy = format!(
            "to offer them, write `gpu = {count}` under [offer.characteristics] in config.toml, and restart the \
             node; each GPU model needs an offer of its own that sets `gpuModel`"
        );
        Check::warning("gpu-offers", format!("no offer includes {count} × {model}"), remedy)
    });
    let is_unread = |gpu: &Gpu| {
        gpu.vendor == Some(GpuVendor::Nvidia)
            && gpu.fault != Some(GpuFault::Gone)
            && gpu.readings.celsius.is_none()
            && gpu.readings.busy_percent.is_none()
    };
    let unread = gpus.iter().any(is_unread).then(|| {
        let remedy = "check that `nvidia-smi` works. If the node runs as a system service, run `sudo systemctl edit \
            tombolo`, write `PrivateDevices=no` and `ProtectClock=no` under [Service], and restart the service";
        Check::warning(
            "gpu-readings",
            "the daemon gets no response from nvidia-smi, so it can't monitor GPU usage or faults, or see other \
             programs on lent GPUs",
            remedy,
        )
    });
    unoffered.into_iter().chain(unread)
}
