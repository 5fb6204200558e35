//! Finds out from an installation what its packages need from a GPU, and from the image.

use std::{collections::BTreeSet, path::Path};

use rear_proto::{
    Selector,
    gpu::{GpuFilter, Version},
    selector::{Bounds, Filter},
};
use serde::{Deserialize, Serialize};

use crate::versions::Versions;

/// The packages that have the version of the CUDA runtime: PyPI's, whose name may end in `-cu12`, and conda's.
const RUNTIMES: [&str; 4] = ["nvidia-cuda-runtime", "cuda-cudart", "cuda-version", "cudatoolkit"];
/// Releases of CUDA, the newest first, and what they need up to the next one in this list. The drivers are those of NVIDIA's guide
/// to minor version compatibility. A release has no code for later cards, and PyTorch's builds for 12.8 have none for Pascal.
const RELEASES: [(&[u32], &str); 6] = [
    (&[13], "gpu-driver>=580, gpu-compute>=7.5"),
    (&[12, 8], "gpu-driver>=525, gpu-compute>=7.0"),
    (&[12], "gpu-driver>=525, gpu-compute in 5.0..9.0"),
    (&[11, 8], "gpu-driver>=450, gpu-compute in 3.5..9.0"),
    (&[11], "gpu-driver>=450, gpu-compute in 3.5..8.9"),
    (&[10], "gpu-driver>=440, gpu-compute in 3.0..7.5"),
];

/// What packages need in order to use a GPU.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GpuNeeds {
    cuda: Option<Version>,
    has_rocm: bool,
    /// Triton compiles a module in C when it is first used.
    pub needs_compiler: bool,
}

impl GpuNeeds {
    /// Reads the names and versions of the packages in an environment.
    pub(crate) fn of(environment: &Path) -> Self {
        let mut needs = Self::default();
        let Versions { python, conda } = Versions::of(environment);
        for (name, version) in python.into_iter().chain(conda) {
            let is_runtime = RUNTIMES.iter().any(|runtime| name.starts_with(runtime));
            if is_runtime && version.parse().ok() > needs.cuda {
                needs.cuda = version.parse().ok();
            }
            needs.has_rocm |= version.contains("+rocm");
            needs.needs_compiler |= name.split('-').any(|word| word == "triton");
        }
        needs
    }

    /// Adds the conditions on each field that the user's own filters leave open, and returns them.
    pub fn narrow(&self, filters: &mut Vec<GpuFilter>) -> Vec<GpuFilter> {
        let chosen: BTreeSet<_> = filters.iter().map(GpuFilter::field).collect();
        let mut added = self.filters();
        added.retain(|filter| !chosen.contains(filter.field()));
        filters.retain(|filter| !allows_any_version(filter));
        filters.extend(added.iter().cloned());
        added
    }

    fn filters(&self) -> Vec<GpuFilter> {
        let numbers = self.cuda.as_ref().map(Version::numbers).unwrap_or_default();
        let conditions = match RELEASES.iter().find(|(first, _)| numbers.as_slice() >= *first) {
            Some((_, conditions)) => format!("gpu-vendor=nvidia, {conditions}"),
            None if self.has_rocm => "gpu-vendor=amd".to_owned(),
            None => return Vec::new(),
        };
        let mut filters = Vec::new();
        for filter in conditions.parse::<Selector>().unwrap_or_default().filters {
            if let Filter::Gpu(filter) = filter {
                filters.push(filter);
            }
        }
        filters
    }
}

/// A filter such as `gpu-driver>=0` lifts the packages' condition. If it stayed, it would still exclude offers that state no version.
fn allows_any_version(filter: &GpuFilter) -> bool {
    match filter {
        GpuFilter::Driver(bounds) | GpuFilter::Compute(bounds) => {
            matches!(bounds, Bounds::AtLeast(lowest) if lowest.numbers().is_empty())
        }
        GpuFilter::Memory(_) | GpuFilter::Model(_) | GpuFilter::Vendor(_) | GpuFilter::Share(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn needs(packages: &[&str]) -> GpuNeeds {
        let environment = tempfile::tempdir().unwrap();
        for package in packages {
            let folder = if package.ends_with("dist-info") { "lib/python3.12/site-packages" } else { "conda-meta" };
            fs::create_dir_all(environment.path().join(folder).join(package)).unwrap();
        }
        GpuNeeds::of(environment.path())
    }

    fn filters(text: &str) -> Vec<GpuFilter> {
        let on_gpus = |filter| if let Filter::Gpu(filter) = filter { filter } else { panic!("{filter}") };
        text.parse::<Selector>().unwrap().filters.into_iter().map(on_gpus).collect()
    }

    #[test]
    fn the_newest_runtime_decides_the_filters() {
        for (packages, expected) in [
            (&["nvidia_cuda_runtime-13.2.86.dist-info", "cuda-version-12.9-h4f385c5_3.json"][..], RELEASES[0].1),
            (&["nvidia_cuda_runtime_cu12-12.8.90.dist-info"], RELEASES[1].1),
            (&["cuda-cudart-12.0.107-hd3aeb46_8.json"], RELEASES[2].1),
            (&["cudatoolkit-11.8.0-h4ba93d1_13.json"], RELEASES[3].1),
            (&["nvidia_cuda_runtime_cu11-11.7.99.dist-info"], RELEASES[4].1),
            (&["cudatoolkit-10.2.89-h713d32c_10.json"], RELEASES[5].1),
        ] {
            assert_eq!(needs(packages).filters(), filters(&format!("gpu-vendor=nvidia, {expected}")), "{packages:?}");
        }
        assert_eq!(needs(&["torch-2.9.0+rocm6.4.dist-info"]).filters(), filters("gpu-vendor=amd"));
        assert_eq!(needs(&["torch-2.9.0+cpu.dist-info", "nvidia_ml_py-13.580.82.dist-info"]).filters(), []);
    }

    #[test]
    fn own_filters_replace_those_on_the_same_field() {
        let needs = needs(&["nvidia_cuda_runtime-13.0.96.dist-info"]);
        for (own, expected) in [
            ("gpu-model=L4, gpu-driver>=550", "gpu-model=L4, gpu-driver>=550, gpu-vendor=nvidia, gpu-compute>=7.5"),
            ("gpu-driver>=0, gpu-compute>=0", "gpu-vendor=nvidia"),
        ] {
            let mut all = filters(own);
            needs.narrow(&mut all);
            assert_eq!(all, filters(expected));
        }
    }

    #[test]
    fn only_triton_needs_a_compiler() {
        assert!(needs(&["triton-3.9.0.dist-info"]).needs_compiler);
        assert!(needs(&["pytorch_triton_rocm-3.5.0.dist-info"]).needs_compiler);
        assert!(!needs(&["tritonclient-2.60.0.dist-info"]).needs_compiler);
    }
}
