//! Divides a machine among its flavours, each of which has GPUs of at most one kind.
//!
//! The parts are fixed, so that two purchases at the same time never get the same capacity. After a change of the division,
//! contracts may have more than their part; the other parts are smaller until these contracts end.

use std::collections::BTreeMap;

use daemon_files::{config, measure};
use kernel::{FlavourId, NodeId, Quantity, Resource, Resources};
use kubernetes::{GpuPool, Machine};
use rear::offer::Offer;
use rear_proto::gpu::Share;

use super::sources::Source;

/// Longest name of an offer, in bytes.
const MAX_NAME: usize = 64;

/// The operator's limits on the capacity that a cluster offers.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    keep_percent: u8,
    time_sliced_for_partners: bool,
}

/// The names of a node's flavours.
pub(super) struct Names<'a> {
    /// Name of the offer whose rules apply to all machines.
    pub(super) template: &'a str,
    pub(super) node: NodeId,
}

/// The capacity of one flavour.
#[derive(Debug)]
pub(super) struct Part<'a> {
    pub(super) name: String,
    pub(super) pool: Option<&'a GpuPool>,
    pub(super) base: Resources,
}

/// The allocations of one flavour, which may no longer be offered.
pub(super) struct Sale<'a> {
    pub(super) flavour: FlavourId,
    /// The resource of its GPUs.
    pub(super) resource: Option<&'a str>,
    pub(super) taken: Resources,
}

impl Limits {
    /// Reads them from the settings.
    pub const fn of(settings: &config::Runtime) -> Self {
        Self { keep_percent: settings.keep_percent, time_sliced_for_partners: settings.time_sliced_for_partners }
    }

    /// Returns the number of GPUs on offer. They are indivisible: 20 % of two is none.
    pub fn offered_gpus(self, pool: &GpuPool) -> u64 {
        pool.free.saturating_sub(pool.all.saturating_mul(self.keep_percent.into()) / 100)
    }

    /// Returns whether only the own domain may use these GPUs.
    pub fn is_domain_only(self, pool: &GpuPool) -> bool {
        pool.description.share == Share::TimeSliced && !self.time_sliced_for_partners
    }

    fn offered(self, machine: &Machine, resource: Resource) -> u128 {
        let kept = machine.all.of(resource).nanos() / 100 * u128::from(self.keep_percent);
        machine.free.of(resource).nanos().saturating_sub(kept)
    }
}

impl Names<'_> {
    pub(super) fn flavour(&self, name: &str) -> FlavourId {
        Offer::flavour_named(name, &self.node)
    }

    /// Adds the first flavour of each machine, for contracts of versions that have stored no sources.
    pub(super) fn complete(&self, sources: &mut BTreeMap<FlavourId, Source>, machines: &[Machine]) {
        for machine in machines {
            let id = self.flavour(&self.first(machine));
            sources.entry(id).or_insert_with(|| Source::new(machine, machine.gpus.first()));
        }
    }

    fn first(&self, machine: &Machine) -> String {
        format!("{}-{}", self.template, machine.name)
    }

    /// No machine has a `+` in its name.
    fn further(&self, machine: &Machine, pool: &GpuPool) -> String {
        let name = format!("{}+{}", self.first(machine), pool.resource.replace(".com/", "-"));
        if name.len() <= MAX_NAME {
            return name;
        }
        let digest: String = self.flavour(&name).as_bytes().iter().take(6).map(|byte| format!("{byte:02x}")).collect();
        format!("{}+{digest}", &name[..name.floor_char_boundary(MAX_NAME - digest.len() - 1)])
    }
}

/// Returns the flavours of a machine, from which `sales` have bought.
pub(super) fn divide<'a>(machine: &'a Machine, limits: Limits, names: &Names<'_>, sales: &[Sale<'_>]) -> Vec<Part<'a>> {
    let mut parts = named(machine, limits, names, sales);
    let flavours: Vec<_> = parts.iter().map(|part| names.flavour(&part.name)).collect();
    let weights = weights(&parts);
    for resource in Resource::ALL.into_iter().filter(|resource| *resource != Resource::Gpu) {
        let whole = limits.offered(machine, resource);
        let all = weights.iter().sum::<u128>();
        let shares: Vec<_> = weights.iter().map(|weight| whole.saturating_mul(*weight) / all).collect();
        let share_of =
            |sale: &Sale<'_>| flavours.iter().zip(&shares).find(|(id, _)| **id == sale.flavour).map(|entry| *entry.1);
        let beyond = |sale: &Sale<'_>| sale.taken.of(resource).nanos().saturating_sub(share_of(sale).unwrap_or(0));
        let mut excess: u128 = sales.iter().map(beyond).sum();
        for ((part, id), share) in parts.iter_mut().zip(&flavours).zip(&shares) {
            let taken = sales.iter().find(|sale| sale.flavour == *id).map_or(0, |sale| sale.taken.of(resource).nanos());
            let cut = share.saturating_sub(taken).min(excess);
            excess -= cut;
            *part.base.of_mut(resource) = Quantity::from_nanos(share - cut).unwrap_or(Quantity::ZERO);
        }
    }
    for (part, id) in parts.iter_mut().zip(&flavours) {
        if let Some(pool) = part.pool {
            let others = sales.iter().filter(|sale| sale.flavour != *id && sale.resource == Some(&pool.resource));
            let elsewhere = others.map(|sale| sale.taken.gpu.to_units()).sum();
            part.base.gpu = Quantity::units(limits.offered_gpus(pool).saturating_sub(elsewhere));
        }
        part.base = measure::rounded(&part.base);
    }
    parts
}

/// Returns the parts without amounts. The first flavour of a machine keeps its kind of GPUs while contracts have some.
fn named<'a>(machine: &'a Machine, limits: Limits, names: &Names<'_>, sales: &[Sale<'_>]) -> Vec<Part<'a>> {
    let first = names.first(machine);
    let pools = &machine.gpus;
    // Partners may have the other capacity of a machine whose GPUs they may not use.
    let needs_plain = pools.is_empty() || !machine.is_for_gpus && pools.iter().all(|pool| limits.is_domain_only(pool));
    let sale = sales.iter().find(|sale| sale.flavour == names.flavour(&first) && !sale.taken.gpu.is_zero());
    let of_first = match sale.and_then(|sale| sale.resource) {
        _ if needs_plain => None,
        Some(sold) => pools.iter().find(|pool| pool.resource == sold),
        None => pools.first(),
    };
    let with_gpus = pools.iter().map(|pool| {
        let name = if of_first == Some(pool) { first.clone() } else { names.further(machine, pool) };
        (name, Some(pool))
    });
    let all = needs_plain.then(|| (first.clone(), None)).into_iter().chain(with_gpus);
    all.map(|(name, pool)| Part { name, pool, base: Resources::default() }).collect()
}

/// Returns the memory of each part's GPUs in GiB, or equal weights if one of them has no memory of its own.
fn weights(parts: &[Part<'_>]) -> Vec<u128> {
    let memory = |part: &Part<'_>| {
        let pool = part.pool.filter(|pool| pool.description.share != Share::TimeSliced)?;
        let each = pool.description.memory?.to_units().div_ceil(1 << 30);
        Some(u128::from(each.saturating_mul(pool.all.saturating_add(pool.unhealthy)).max(1)))
    };
    let weights = parts.iter().map(memory).collect::<Option<Vec<_>>>();
    weights.unwrap_or_else(|| vec![1; parts.len()])
}

#[cfg(test)]
pub(super) mod tests {
    use rear_proto::gpu::Description;

    use super::*;

    pub(in crate::cluster) const NAMES: Names<'static> = Names { template: "cluster", node: NodeId([1; 32]) };
    pub(in crate::cluster) const ALL: Limits = keeping(0);
    const GPU: &str = "nvidia.com/gpu";
    const MIG: &str = "nvidia.com/mig-1g.5gb";

    pub(in crate::cluster) const fn keeping(keep_percent: u8) -> Limits {
        Limits { keep_percent, time_sliced_for_partners: false }
    }

    pub(in crate::cluster) fn pool(resource: &str, count: u64, gibibytes: u64, share: Share) -> GpuPool {
        let description =
            Description { memory: Some(Quantity::bytes(gibibytes << 30)), share, ..Description::default() };
        GpuPool { resource: resource.to_owned(), description, all: count, free: count, unhealthy: 0 }
    }

    pub(in crate::cluster) fn machine(cores: u64, gpus: Vec<GpuPool>) -> Machine {
        let cpu = Quantity::units(cores);
        let memory = Quantity::bytes(cores << 30);
        let pods = Quantity::units(110);
        let all = Resources { cpu, memory, pods, ..Resources::default() };
        Machine { name: "a".to_owned(), architecture: "arm64".to_owned(), gpus, all, free: all, ..Machine::default() }
    }

    fn mixed() -> Machine {
        machine(16, vec![pool(GPU, 3, 40, Share::Whole), pool(MIG, 8, 5, Share::Mig)])
    }

    fn sliced() -> Machine {
        machine(16, vec![pool(GPU, 8, 16, Share::TimeSliced)])
    }

    fn sale(name: &str, resource: &'static str, cores: u64, gpus: u64) -> Sale<'static> {
        let taken = Resources { cpu: Quantity::units(cores), gpu: Quantity::units(gpus), ..Resources::default() };
        Sale { flavour: NAMES.flavour(name), resource: Some(resource), taken }
    }

    /// Returns the name, the cores and the GPUs of each part.
    fn parts(machine: &Machine, limits: Limits, sales: &[Sale<'_>]) -> Vec<String> {
        let text = |part: Part<'_>| format!("{} {} {}", part.name, part.base.cpu.to_units(), part.base.gpu.to_units());
        divide(machine, limits, &NAMES, sales).into_iter().map(text).collect()
    }

    #[test]
    fn machine_with_at_most_one_kind_has_one_flavour_with_its_name() {
        assert_eq!(parts(&machine(16, vec![]), ALL, &[]), ["cluster-a 16 0"]);
        assert_eq!(parts(&machine(16, vec![pool(MIG, 7, 5, Share::Mig)]), ALL, &[]), ["cluster-a 16 7"]);
    }

    #[test]
    fn kinds_share_the_machine_by_the_memory_of_their_gpus() {
        assert_eq!(parts(&mixed(), ALL, &[]), ["cluster-a 12 3", "cluster-a+nvidia-mig-1g.5gb 4 8"]);
        assert_eq!(parts(&mixed(), keeping(25), &[]), ["cluster-a 9 3", "cluster-a+nvidia-mig-1g.5gb 3 6"]);
    }

    #[test]
    fn contracts_beyond_their_part_reduce_the_others() {
        let within = [sale("cluster-a", GPU, 12, 1)];
        assert_eq!(parts(&mixed(), ALL, &within), parts(&mixed(), ALL, &[]));
        let beyond = [sale("cluster-a", GPU, 15, 1)];
        assert_eq!(parts(&mixed(), ALL, &beyond), ["cluster-a 12 3", "cluster-a+nvidia-mig-1g.5gb 1 8"]);
    }

    #[test]
    fn flavour_keeps_its_kind_while_contracts_have_its_gpus() {
        let sales = [sale("cluster-a", MIG, 1, 2)];
        assert_eq!(parts(&mixed(), ALL, &sales), ["cluster-a+nvidia-gpu 12 3", "cluster-a 4 8"]);
    }

    #[test]
    fn capacity_of_a_former_flavour_is_not_sold_again() {
        let sales = [sale("cluster-a+nvidia-mig-1g.5gb", MIG, 4, 2)];
        assert_eq!(parts(&machine(16, vec![pool(MIG, 8, 5, Share::Mig)]), ALL, &sales), ["cluster-a 12 6"]);
    }

    #[test]
    fn time_sliced_gpus_have_their_own_flavour_unless_partners_may_use_them() {
        assert_eq!(parts(&sliced(), ALL, &[]), ["cluster-a 8 0", "cluster-a+nvidia-gpu 8 8"]);
        assert_eq!(parts(&sliced(), Limits { time_sliced_for_partners: true, ..ALL }, &[]), ["cluster-a 16 8"]);
        assert_eq!(parts(&Machine { is_for_gpus: true, ..sliced() }, ALL, &[]), ["cluster-a 16 8"]);
        let earlier = [sale("cluster-a", GPU, 1, 3)];
        assert_eq!(parts(&sliced(), ALL, &earlier), ["cluster-a 8 0", "cluster-a+nvidia-gpu 8 5"]);
    }

    #[test]
    fn names_for_a_machine_with_a_long_one_fit_and_differ() {
        let machine = Machine { name: "x".repeat(56), ..mixed() };
        let names: Vec<_> = machine.gpus.iter().map(|pool| NAMES.further(&machine, pool)).collect();
        assert!(names.iter().all(|name| name.len() <= MAX_NAME), "{names:?}");
        assert!(names[0] != names[1], "{names:?}");
    }
}
