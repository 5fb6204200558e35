//! The GPUs of an intent: conditions on them, and their highest price.

use std::{fmt, str::FromStr};

use kernel::Quantity;
use rear_proto::{
    Money, Rate, Selector,
    gpu::{GpuFilter, is_whole},
    limits::MAX_MONEY,
    selector::Filter,
};
use serde::{Deserialize, Serialize};

use super::{
    Image, Intent, MAX_WORDS, Workload,
    check::{Checked, wrong},
};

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
            |each: Rate| Rate { amount: Money(each.amount.0.saturating_mul(gpus.to_units()).min(MAX_MONEY)), ..each };
        let ceilings = self.ceiling.into_iter().chain(self.gpu_ceiling.filter(|_| !gpus.is_zero()).map(of_all));
        ceilings.reduce(|lowest, rate| if rate.within(&lowest) == Some(true) { rate } else { lowest })
    }

    /// Checks that each workload can have the GPUs that it asks for, and that the conditions apply to one.
    pub(super) fn check_gpus(&self) -> Checked {
        for (at, component) in self.workloads.iter().enumerate() {
            component.workload.check_gpus(&format!("spec.workloads[{at}].resources.gpu"))?;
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
    fn check_gpus(&self, path: &str) -> Checked {
        let gpus = self.resources.gpu;
        if !is_whole(gpus) {
            return wrong(path, format!("invalid number of GPUs {gpus}: it must be a whole number"));
        }
        match &self.image {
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
