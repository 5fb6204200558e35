//! Measures the processors and the free memory and disk of this machine, within the limits of this process, as the base of a
//! node's default offer.
//!
//! `cgroup.rs` reads the limits of control groups, and `slurm.rs` those of a Slurm job.

mod cgroup;
mod slurm;

use std::path::Path;

use kernel::{Quantity, Resource, Resources};
pub use ledger::commit::free_space;
use rear::{
    gpus::{by_kind, description},
    offer::{EXPIRES_IN, Offer},
};
use rear_proto::{
    Currency, Flavour, Kind, Money, Period, Policies, Price, Properties,
    flavour::{K8Slice, Partitionable},
    gpu::{Description, Device},
};
use sysinfo::System;

use self::cgroup::Limits;
use crate::config::RUNTIME;

/// The share of free capacity kept for the machine and the node itself: one in this many parts.
const RESERVE_PARTS: u64 = 4;
/// Workloads to offer per core: enough for many small ones, while their bookkeeping stays bounded.
const PODS_PER_CORE: u64 = 32;
/// Amounts are rounded down to multiples of these, for readability.
const CPU_STEP_MILLIS: u64 = 100;
/// A machine offers a multiple of this many bytes of memory.
pub const MEMORY_STEP: u64 = 64 << 20;
const STORAGE_STEP: u64 = 1 << 30;
/// The step for storage of less than one usual step.
const SMALL_STORAGE_STEP: u64 = 64 << 20;
/// Step sizes for partitions of memory and storage: the needs of the smallest workloads.
const PART_MEMORY: u64 = 16 << 20;
const PART_STORAGE: u64 = 1 << 20;
/// The currency of the default offer, which costs nothing.
const DEFAULT_CURRENCY: Currency = Currency::EUR;

/// The measured capacity of a machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Machine {
    /// Its architecture, in Kubernetes' naming.
    pub architecture: String,
    /// Its processors, free memory and free disk, without the reserve.
    pub free: Resources,
}

/// The machine's capacity can't be measured.
#[derive(Debug, thiserror::Error)]
#[error("cannot measure the free capacity of this machine ({what}): use --no-offer, and write an offer yourself")]
pub struct MeasureError {
    what: &'static str,
    source: Box<dyn std::error::Error + Send + Sync>,
}

/// Returns the name of this machine as the system reports it.
pub fn full_host_name() -> Option<String> {
    System::host_name().ok()
}

/// Returns the name of this machine, without its domain; empty if it has none that others could use.
pub fn host_name() -> String {
    let name = full_host_name().unwrap_or_default();
    let name = name.split('.').next().unwrap_or_default().to_owned();
    if name == "localhost" || !federation::is_node_name(&name) { String::new() } else { name }
}

/// Measures this machine. Storage is the free space of the disk with `data_dir`, or that of the container engine's disk if
/// `engine_free` is less.
///
/// # Errors
/// When the system doesn't provide a value.
pub fn machine(data_dir: &Path, engine_free: Option<u64>) -> Result<Machine, MeasureError> {
    let error = |what| move |source: sysinfo::Error| MeasureError { what, source: source.into() };
    let mut system = System::new().map_err(error("memory"))?;
    system.refresh_memory();
    if system.total_memory() == 0 {
        return Err(MeasureError {
            what: "memory",
            source: "the system doesn't report the total amount of memory".into(),
        });
    }
    let cores = cores();
    let limits = Limits::read();
    // All of them, busy or not: the load of this moment, such as a build, says little about the next months.
    let cpu = (cores * 1000).min(limits.cpu.unwrap_or(u64::MAX));
    let memory = system.available_memory().min(limits.free_memory.unwrap_or(u64::MAX));
    let storage = free_space(data_dir).map_err(|source| MeasureError { what: "storage", source: source.into() })?;
    let storage = storage.min(engine_free.unwrap_or(u64::MAX));
    let less = |amount: u64| amount - amount / RESERVE_PARTS;
    let free = Resources {
        // Programs ask for whole cores, and the system still gets its share of the time.
        cpu: Quantity::millis(cpu),
        memory: Quantity::bytes(less(memory)),
        pods: Quantity::units(cores * PODS_PER_CORE),
        storage: Quantity::bytes(less(storage)),
        gpu: Quantity::ZERO,
    };
    let mut free = rounded(&free);
    // A job's share has no other users, so it needs no reserve.
    if let Some(granted) = slurm::Granted::read() {
        free.cpu = Quantity::units(granted.cores);
        free.pods = Quantity::units(granted.cores * PODS_PER_CORE);
        free.memory = granted.memory.map_or(free.memory, Quantity::bytes);
    }
    Ok(Machine { architecture: system::architecture().to_owned(), free })
}

/// Rounds a capacity down to readable amounts.
pub fn rounded(free: &Resources) -> Resources {
    let down = |amount: u64, step: u64| amount / step * step;
    Resources {
        cpu: Quantity::millis(down(free.cpu.to_millis(), CPU_STEP_MILLIS)),
        memory: Quantity::bytes(down(free.memory.to_units(), MEMORY_STEP)),
        storage: rounded_storage(free.storage.to_units()),
        pods: Quantity::units(free.pods.to_units()),
        gpu: Quantity::units(free.gpu.to_units()),
    }
}

fn rounded_storage(bytes: u64) -> Quantity {
    let step = if bytes < STORAGE_STEP { SMALL_STORAGE_STEP } else { STORAGE_STEP };
    Quantity::bytes(bytes / step * step)
}

/// Returns the number of processors that this process may use.
fn cores() -> u64 {
    std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64)
}

/// Returns a warning if this node's flavours add up to more than the whole machine, busy or not.
pub fn oversold(flavours: impl IntoIterator<Item = Flavour>) -> Option<String> {
    // Only flavours for workloads use this machine's capacity: a service or a sensor may be anywhere.
    let is_here = |flavour: &Flavour| matches!(flavour.kind, Kind::K8Slice(_)) && !flavour.properties.is_from_cluster();
    beyond(flavours.into_iter().filter(is_here).map(|flavour| flavour.base), &whole_machine()?)
}

/// Returns the same warning for the offers of a configuration.
pub fn oversold_offers(offers: &[Offer]) -> Option<String> {
    let slices = offers.iter().filter(|offer| matches!(offer.kind, Kind::K8Slice(_)));
    oversold_capacity(slices.map(|offer| offer.base))
}

/// Returns the same warning for the capacity of some offers.
pub fn oversold_capacity(offered: impl IntoIterator<Item = Resources>) -> Option<String> {
    beyond(offered, &whole_machine()?)
}

/// Returns a warning if the offers of a configuration have more storage than the whole disk with `data_dir`.
pub fn oversold_storage(offers: &[Offer], data_dir: &Path) -> Option<String> {
    let disk = rustix::fs::statvfs(data_dir).ok()?;
    let disk = Quantity::bytes(disk.f_blocks.saturating_mul(disk.f_frsize) / STORAGE_STEP * STORAGE_STEP);
    let slices = offers.iter().filter(|offer| matches!(offer.kind, Kind::K8Slice(_)));
    let sum = slices.map(|offer| offer.base.storage).fold(Quantity::ZERO, Quantity::saturating_add);
    (sum > disk && !disk.is_zero()).then(|| {
        format!(
            "this node offers {sum} of storage in total, but the disk that holds its data directory has only {disk}"
        )
    })
}

/// Returns a warning if the offers with containers have more storage than the whole disk of the container engine.
pub fn oversold_engine(offers: &[Offer], disk_bytes: u64) -> Option<String> {
    let has_containers =
        |kind: &Kind| matches!(kind, Kind::K8Slice(slice) if slice.runtimes.iter().any(|runtime| runtime == RUNTIME));
    let storage = offers.iter().filter(|offer| has_containers(&offer.kind)).map(|offer| offer.base.storage);
    let sum = storage.fold(Quantity::ZERO, Quantity::saturating_add);
    (sum > Quantity::bytes(disk_bytes)).then(|| {
        let disk = rounded_storage(disk_bytes);
        format!("this node offers {sum} of storage in total, but the disk used by its container engine has only {disk}")
    })
}

/// Returns the processors and the memory that this process may use.
fn whole_machine() -> Option<Resources> {
    let mut system = System::new().ok()?;
    system.refresh_memory();
    let limits = Limits::read();
    let cpu = limits.cpu.unwrap_or(u64::MAX).min(cores() * 1000);
    let memory = limits.memory.unwrap_or(u64::MAX).min(system.total_memory()) / MEMORY_STEP * MEMORY_STEP;
    (system.total_memory() > 0).then(|| Resources {
        cpu: Quantity::millis(cpu),
        memory: Quantity::bytes(memory),
        ..Resources::default()
    })
}

fn beyond(offered: impl IntoIterator<Item = Resources>, most: &Resources) -> Option<String> {
    let sum = offered.into_iter().try_fold(Resources::default(), |sum, base| sum.checked_add(&base))?;
    let over = |name: &str, sum: Quantity, most: Quantity| (sum > most).then(|| format!("{name} {sum} of {most}"));
    let over: Vec<_> =
        over("cpu", sum.cpu, most.cpu).into_iter().chain(over("memory", sum.memory, most.memory)).collect();
    (!over.is_empty()).then(|| {
        format!(
            "this node's offers add up to more than this machine has ({}): workloads may get less than they pay for",
            over.join(", ")
        )
    })
}

impl Machine {
    /// Returns one offer for each kind of healthy GPU, or one without GPUs. The kinds share the rest by their numbers.
    pub fn offers(&self, runtimes: &[String], gpus: &[Device]) -> Vec<Offer> {
        let kinds = by_kind(gpus.iter().filter(|gpu| gpu.fault.is_none()));
        let all = kinds.iter().map(Vec::len).sum::<usize>() as u128;
        if all == 0 {
            return vec![self.offer(runtimes.to_vec())];
        }
        let of_kind = |(number, kind): (usize, &Vec<&Device>)| {
            let mut free = self.free;
            for resource in Resource::ALL {
                let part = self.free.of(resource).nanos() / all * kind.len() as u128;
                *free.of_mut(resource) = Quantity::from_nanos(part).unwrap_or_default();
            }
            let free = Resources { gpu: Quantity::units(kind.len() as u64), ..rounded(&free) };
            let mut offer = Self { free, ..self.clone() }.offer(runtimes.to_vec());
            if number > 0 {
                offer.name = format!("{}-{}", offer.name, number + 1);
            }
            // The node reads the versions at each start.
            Description { driver: None, compute: None, ..description(kind) }
                .write(&mut offer.kind, &mut offer.properties);
            Offer { gpu_price: Some(Money(0)), ..offer }
        };
        kinds.iter().enumerate().map(of_kind).collect()
    }

    /// Returns an offer of the free capacity for the given runtimes: divisible into small partitions, and free of charge
    /// until the operator sets a price.
    pub fn offer(&self, runtimes: Vec<String>) -> Offer {
        let least = Resources {
            cpu: Quantity::millis(CPU_STEP_MILLIS),
            memory: Quantity::bytes(PART_MEMORY),
            pods: Quantity::units(1),
            ..Resources::default()
        };
        let mut step = Resources { storage: Quantity::bytes(PART_STORAGE), gpu: Quantity::units(1), ..least };
        // A resource with zero capacity has no step size.
        for resource in Resource::ALL {
            if self.free.of(resource).is_zero() {
                *step.of_mut(resource) = Quantity::ZERO;
            }
        }
        Offer {
            name: "machine".to_owned(),
            kind: Kind::K8Slice(K8Slice { architecture: self.architecture.clone(), gpu_model: None, runtimes }),
            base: self.free,
            policies: Policies { partitionable: Some(Partitionable { min: least, step }), aggregatable: None },
            price: Price {
                amount: Money(0),
                currency: DEFAULT_CURRENCY,
                period: Period::Hour,
                priced: vec![Resource::Cpu, Resource::Memory, Resource::Storage],
            },
            properties: Properties::default(),
            location: None,
            expires_in: EXPIRES_IN,
            access: None,
            gpu_price: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flavours_that_add_up_to_more_than_the_machine_are_named_with_both_amounts() {
        let offered = Resources { cpu: Quantity::units(2), memory: Quantity::bytes(4 << 30), ..Resources::default() };
        let most = Resources { cpu: Quantity::millis(3500), memory: Quantity::bytes(8 << 30), ..Resources::default() };
        assert_eq!(beyond([offered], &most), None);
        let warning = beyond([offered, offered], &most).unwrap_or_default();
        assert!(warning.contains("(cpu 4 of 3500m)"), "{warning}");
    }
}
