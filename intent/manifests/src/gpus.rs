//! The kinds of GPUs that pods ask for, by the names of resources and by the labels of machines.

mod labels;

use k8s_openapi::api::core::v1::PodSpec;
use kernel::Quantity;
use rear_proto::{
    gpu::{Description, GpuFilter, Share, Vendor, mig},
    selector::{Bounds, Filter, WordTest},
};

pub(crate) use self::labels::read as read_labels;
pub use self::labels::{gpu_family, gpu_label_filters, is_gpu_label};
use crate::report::At;

/// The words with which models of NVIDIA begin.
const NVIDIA_BRANDS: [&str; 3] = ["nvidia", "tesla", "geforce"];

/// The conditions of an application on its GPUs.
#[derive(Debug, Default)]
pub(crate) struct GpuConditions {
    pub(crate) filters: Vec<GpuFilter>,
    /// The first resource that names a kind of GPU.
    resource: Option<(String, Vec<GpuFilter>)>,
    /// The field with the first condition.
    pub(crate) first: Option<At>,
}

impl GpuConditions {
    /// Adds the kind of GPU that a resource names.
    pub(crate) fn add_resource(&mut self, name: &str, at: &At) {
        let filters = resource_filters(name).unwrap_or_default();
        if filters.is_empty() {
            return at
                .refuse("GPUs of this vendor can't be selected: use nvidia.com/gpu, amd.com/gpu or intel.com/gpu");
        }
        if name.starts_with(mig::RESOURCE_PREFIX) {
            at.note("the container gets a MIG slice with at least this much memory, but its share of the GPU's cores may differ");
        }
        match self.resource.get_or_insert_with(|| (name.to_owned(), filters.clone())) {
            (_, known) if *known == filters => filters.into_iter().for_each(|filter| self.add(filter, at)),
            (other, _) => at.refuse(format!(
                "another container requests '{other}', but a workload can only use one kind of GPU: submit the \
                 containers as two workloads"
            )),
        }
    }

    /// Adds a condition, and reports one that no GPU can meet together with the others.
    pub(crate) fn add(&mut self, filter: GpuFilter, at: &At) {
        let known: Vec<_> = self.filters.iter().filter(|known| known.field() == filter.field()).collect();
        let all = || known.iter().copied().chain([&filter]);
        let mut examples = all().flat_map(examples).peekable();
        let is_possible = examples.peek().is_none() || examples.any(|gpu| all().all(|filter| filter.holds(&gpu)));
        drop(examples);
        if !known.is_empty() && !is_possible {
            let known: Vec<_> = known.into_iter().map(|known| Filter::Gpu(known.clone()).to_string()).collect();
            return at.refuse(format!(
                "'{}' contradicts '{}' elsewhere: a workload can only use one kind of GPU",
                Filter::Gpu(filter),
                known.join(", ")
            ));
        }
        self.first.get_or_insert_with(|| at.clone());
        if !self.filters.contains(&filter) {
            self.filters.push(filter);
        }
    }
}

/// Returns whether a resource counts GPUs.
#[must_use]
pub fn is_gpu_resource(name: &str) -> bool {
    resource_filters(name).is_some()
}

/// Returns the name of the resource by which a pod asks for GPUs.
#[must_use]
pub fn gpu_resource(spec: &PodSpec) -> Option<&str> {
    let containers = spec.containers.iter().chain(spec.init_containers.iter().flatten());
    let amounts = containers
        .flat_map(|container| &container.resources)
        .flat_map(|resources| resources.limits.iter().chain(&resources.requests))
        .flatten();
    let mut asked =
        amounts.filter(|(_, amount)| amount.0.trim().parse::<Quantity>().is_ok_and(|quantity| !quantity.is_zero()));
    asked.find(|(name, _)| is_gpu_resource(name)).map(|(name, _)| name.as_str())
}

/// Returns the conditions that the name of a resource stands for; `None` if it counts no GPUs.
fn resource_filters(name: &str) -> Option<Vec<GpuFilter>> {
    let is = |vendor: Vendor| GpuFilter::Vendor(WordTest::Is(vendor.name().to_owned()));
    // An offer need not state the vendor of its GPUs, so only rule out the others. Stored intents have these conditions, and
    // changing them would move their pods.
    let no_other_than = |vendor: Vendor| {
        let others = Vendor::ALL.into_iter().filter(|other| *other != vendor).map(|other| other.name().to_owned());
        GpuFilter::Vendor(WordTest::NotIn(others.collect()))
    };
    let no_model_of_nvidia = || GpuFilter::Model(WordTest::NotIn(NVIDIA_BRANDS.map(str::to_owned).into()));
    Some(match name {
        "nvidia.com/gpu" => vec![no_other_than(Vendor::Nvidia)],
        "amd.com/gpu" => vec![no_other_than(Vendor::Amd), no_model_of_nvidia()],
        "intel.com/gpu" => vec![no_other_than(Vendor::Intel), no_model_of_nvidia()],
        "gpu.intel.com/i915" | "gpu.intel.com/xe" => vec![is(Vendor::Intel)],
        "nvidia.com/gpu.shared" => vec![is(Vendor::Nvidia), shared_as(Share::TimeSliced)],
        _ if name.ends_with("/gpu") => Vec::new(),
        _ => {
            let [share, memory] = slice_filters(name.strip_prefix(mig::RESOURCE_PREFIX)?)?;
            vec![is(Vendor::Nvidia), share, memory]
        }
    })
}

/// Returns the conditions for a profile of MIG, such as `1g.5gb`.
fn slice_filters(profile: &str) -> Option<[GpuFilter; 2]> {
    Some([shared_as(Share::Mig), GpuFilter::Memory(Bounds::AtLeast(mig::memory(profile)?))])
}

fn shared_as(share: Share) -> GpuFilter {
    GpuFilter::Share(WordTest::Is(share.name().to_owned()))
}

/// Returns GPUs at the edges of a condition. If any GPU meets several conditions on one field, one of their examples does.
fn examples(filter: &GpuFilter) -> Vec<Description> {
    fn ends<T: Clone>(bounds: &Bounds<T>) -> impl Iterator<Item = Option<T>> {
        let (Bounds::Match(one) | Bounds::AtLeast(one) | Bounds::AtMost(one) | Bounds::Between(one, _)) = bounds;
        let other = if let Bounds::Between(_, other) = bounds { other } else { one };
        [Some(one.clone()), Some(other.clone())].into_iter()
    }
    let any = Description::default;
    match filter {
        GpuFilter::Memory(bounds) => ends(bounds).map(|memory| Description { memory, ..any() }).collect(),
        GpuFilter::Driver(bounds) => ends(bounds).map(|driver| Description { driver, ..any() }).collect(),
        GpuFilter::Compute(bounds) => ends(bounds).map(|compute| Description { compute, ..any() }).collect(),
        GpuFilter::Vendor(_) => Vendor::ALL.map(|vendor| Description { vendor: Some(vendor), ..any() }).into(),
        GpuFilter::Share(_) => {
            [Share::Whole, Share::Mig, Share::TimeSliced].map(|share| Description { share, ..any() }).into()
        }
        GpuFilter::Model(WordTest::NotIn(_)) => Vec::new(),
        GpuFilter::Model(test) => {
            test.words().iter().map(|model| Description { model: Some(model.clone()), ..any() }).collect()
        }
    }
}
