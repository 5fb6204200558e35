//! The GPUs of an intent: conditions on them, their highest price, and how tasks share them.

use std::{fmt, str::FromStr};

use kernel::{Quantity, Resources};
use rear_proto::{
    Money, Rate, Selector,
    gpu::{GpuFilter, cards, is_whole},
    limits::MAX_MONEY,
    pod::{Value, Variable},
    selector::Filter,
};
use serde::{Deserialize, Serialize};

use super::{
    Component, Deployment, Image, Intent, MAX_WORDS, TASK_CPU, TASK_MEMORY, Workload,
    check::{Checked, wrong},
};

/// The most tasks on one GPU. Beyond that, their contexts alone would fill a small card.
const MAX_SEATS: u16 = 32;
/// Without these, JAX and TensorFlow take most of a card's memory at their start.
const SHARING_VARIABLES: [(&str, &str); 2] =
    [("XLA_PYTHON_CLIENT_PREALLOCATE", "false"), ("TF_FORCE_GPU_ALLOW_GROWTH", "true")];

/// Conditions on GPUs, written as a selector: `gpu-memory>=24Gi, gpu-model=L4`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct GpuFilters(pub Vec<GpuFilter>);

impl GpuFilters {
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl FromStr for GpuFilters {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let on_gpus = |filter| match filter {
            Filter::Gpu(filter) => Ok(filter),
            Filter::Amount(..) | Filter::Price(_) | Filter::Latency(_) | Filter::Word(..) | Filter::Reach(_) => {
                Err(format!("'{filter}' doesn't describe a GPU: use filters such as gpu-memory>=24Gi or gpu-model=L4"))
            }
        };
        let selector = text.parse::<Selector>().map_err(|error| error.to_string())?;
        selector.filters.into_iter().map(on_gpus).collect::<Result<_, _>>().map(Self)
    }
}

impl fmt::Display for GpuFilters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Selector { filters: self.0.iter().cloned().map(Filter::Gpu).collect() }.fmt(f)
    }
}

impl TryFrom<String> for GpuFilters {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<GpuFilters> for String {
    fn from(filters: GpuFilters) -> Self {
        filters.to_string()
    }
}

impl Intent {
    /// Returns the highest price of a replica with this many GPUs.
    pub fn ceiling_with(&self, gpus: Quantity) -> Option<Rate> {
        let of_all =
            |each: Rate| Rate { amount: Money(each.amount.0.saturating_mul(cards(gpus)).min(MAX_MONEY)), ..each };
        let ceilings = self.ceiling.into_iter().chain(self.gpu_ceiling.filter(|_| !gpus.is_zero()).map(of_all));
        ceilings.reduce(|lowest, rate| if rate.within(&lowest) == Some(true) { rate } else { lowest })
    }

    /// Returns the resources of the place for a replica of the named workload.
    pub fn need(&self, name: &str, replica: &Deployment) -> Resources {
        match self.job() {
            Some((job, _)) if job.workload.name == name => job.need(replica.resources),
            Some(_) | None => replica.resources,
        }
    }

    /// Returns the resources of the place for a slot of its job.
    pub fn need_of_slot(&self) -> Resources {
        self.job().map(|(job, _)| job.need(job.workload.resources)).unwrap_or_default()
    }

    /// Gives its tasks the usual cores and memory again, unless the user has chosen them.
    pub fn reset_default_amounts(&mut self) {
        for Component { workload, tasks, .. } in &mut self.workloads {
            let Some(tasks) = tasks else { continue };
            if tasks.default_cpu {
                workload.resources.cpu = TASK_CPU;
            }
            if tasks.default_memory {
                workload.resources.memory = TASK_MEMORY;
            }
        }
    }

    /// Checks that each workload can have the GPUs that it asks for, and that the conditions apply to one.
    pub(super) fn check_gpus(&self) -> Checked {
        for (at, component) in self.workloads.iter().enumerate() {
            component.check_gpus(&format!("spec.workloads[{at}].resources.gpu"))?;
        }
        if self.place.gpu.0.len() > MAX_WORDS {
            return wrong(
                "spec.where.gpu",
                format!("there are {} conditions, but at most {MAX_WORDS} are allowed", self.place.gpu.0.len()),
            );
        }
        // The text must survive the intent's row.
        self.place.gpu.to_string().parse::<GpuFilters>().map(drop).or_else(|why| wrong("spec.where.gpu", why))?;
        if self.ceiling.zip(self.gpu_ceiling).is_some_and(|(max, each)| max.currency != each.currency) {
            return wrong("spec.price.perGpu", "must be in the same currency as the maximum price of a replica");
        }
        let workloads = self.workloads.iter().chain(self.schedules.iter().flat_map(|schedule| &schedule.workloads));
        let mut needs = workloads.map(|component| &component.workload.resources).chain(&self.capacity);
        // A run has the conditions of its whole intent.
        if !self.place.gpu.is_empty() && self.run.is_none() && needs.all(|need| need.gpu.is_zero()) {
            return wrong("spec.where.gpu", "no workload has a GPU: add 'gpu: 1' to a workload's resources");
        }
        Ok(())
    }
}

impl Workload {
    /// Lets a task that needs a part of a GPU use the same one as the other tasks of its contract.
    pub(super) fn share_gpu(&mut self) {
        if is_whole(self.resources.gpu) {
            return;
        }
        for container in self.make_deployed_pod().into_iter().filter_map(|pod| pod.containers.first_mut()) {
            container.first_gpu = Some(0);
            container.prepend_variables(
                SHARING_VARIABLES.map(|(name, text)| Variable { name: name.into(), value: Value::Text(text.into()) }),
            );
        }
    }
}

impl Component {
    /// Returns how many of its slots share a place, because their tasks need only a part of a GPU.
    pub fn seats(&self) -> u16 {
        let gpus = self.workload.resources.gpu;
        let Some(tasks) = self.tasks.as_ref().filter(|_| !is_whole(gpus)) else { return 1 };
        let on_card = Quantity::units(1).nanos() / gpus.nanos();
        u16::try_from(on_card.min(tasks.count.into())).unwrap_or(u16::MAX).min(self.replicas).max(1)
    }

    /// Returns the resources of the place for a replica with these, including those of the slots that share it.
    pub fn need(&self, own: Resources) -> Resources {
        if is_whole(self.workload.resources.gpu) {
            return own;
        }
        let seats = self.seats().into();
        let of_all = |amount: Quantity| amount.checked_mul(seats).unwrap_or(Quantity::MAX);
        let storage = of_all(own.storage);
        // A slot without a GPU only collects its results, but the others have left theirs in the same place.
        if own.gpu.is_zero() {
            return Resources { storage, ..own };
        }
        Resources {
            cpu: of_all(own.cpu),
            memory: of_all(own.memory),
            storage,
            gpu: Quantity::units(1),
            pods: Quantity::units(seats),
        }
    }

    /// Gives the containers that have asked for all GPUs so many, unless the workload has more anyway.
    pub fn give_all_gpus(&mut self, count: u64) {
        let names = std::mem::take(&mut self.all_gpus);
        let count = count.max(self.workload.resources.gpu.to_units());
        self.workload.resources.gpu = Quantity::units(count);
        let Image::Pod(pod) = &mut self.workload.image else { return };
        // A container without a number gets all GPUs of its pod.
        for container in pod.init_containers.iter_mut().chain(&mut pod.containers) {
            if container.gpus > 0 && names.contains(&container.name) {
                container.gpus = u32::try_from(count).unwrap_or(u32::MAX);
            }
        }
    }

    fn check_gpus(&self, path: &str) -> Checked {
        let gpus = self.workload.resources.gpu;
        if !is_whole(gpus) {
            let number = gpus.nanos() as f64 / 1e9;
            if self.tasks.is_none() {
                return wrong(
                    path,
                    format!("only the tasks of a job can share a GPU: write {} instead of {number}", cards(gpus)),
                );
            }
            if gpus > Quantity::units(1) || gpus.checked_mul(MAX_SEATS.into()) < Some(Quantity::units(1)) {
                let why = format!(
                    "invalid number of GPUs {number}: use a whole number, or a part of one GPU from 1/{MAX_SEATS}, such as 0.25"
                );
                return wrong(path, why);
            }
        }
        match &self.workload.image {
            Image::Wasm { .. } if !gpus.is_zero() => {
                wrong(path, "a WebAssembly component cannot use a GPU: use a container image, or remove 'gpu'")
            }
            Image::Pod(pod) if pod.gpus() > gpus.to_units() => {
                wrong(path, format!("the containers need {} GPUs, but the workload has {gpus}", pod.gpus()))
            }
            Image::Wasm { .. } | Image::Oci(_) | Image::Pod(_) => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests;
