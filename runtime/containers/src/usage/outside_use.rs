//! Measures what programs outside of this node use: the machine's totals, less this process and the node's containers.
//!
//! In doubt it reports less, because guests must never be sent away for their own use.
#![allow(clippy::disallowed_types, reason = "the engine's client takes hash maps, and their order doesn't matter")]

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bollard::query_parameters::ListContainersOptionsBuilder;
use driver::clock::now;
use futures::future::BoxFuture;
use gpus::{Process, Sources};
use kernel::{Quantity, Resources};
use rear_proto::gpu::Device;
use tokio::sync::watch;

use super::cgroups::{self, Group};
use super::totals::Totals;
use crate::Containers;
use crate::engine::Engine;
use crate::engine::labels::OWNER;

/// The least memory of a process that counts as a user of its GPU. Browsers and remote desktops can be compute processes, too.
const LEAST_GPU_MEMORY: u64 = 512 << 20;
/// The cores that an engine may keep busy with one image: it downloads, decompresses and writes layers at the same time.
const CORES_PER_IMAGE: u64 = 3;

/// Measures the use of this machine by other programs than the node and its workloads.
#[derive(Clone)]
pub struct OutsideMeter {
    engine: Arc<Engine>,
    gpus: watch::Receiver<Vec<Device>>,
    /// The groups of the running containers, by their ids.
    groups: BTreeMap<String, Group>,
    previous: Option<(Instant, Sample)>,
    /// The cores in the previous reading.
    cpu: Quantity,
}

/// A result of [`OutsideMeter::read`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OutsideReading {
    /// The cores and the memory of the machine.
    pub machine: Resources,
    /// The part that other programs use.
    pub used: Resources,
    /// The memory that neither they nor workloads use.
    pub available_memory: Quantity,
    /// The names of the GPUs on which they compute.
    pub gpus: Vec<String>,
}

#[derive(Debug, Clone, Default)]
struct Sample {
    totals: Totals,
    /// The processor time of each container by its id, and of the engine's services.
    cpu_times: BTreeMap<String, Duration>,
    /// The bytes of all containers.
    memory: u64,
    /// The processes on GPUs that belong to none of them.
    strangers: Vec<Process>,
}

impl Containers {
    /// Returns a meter, unless this process runs in a container and can't see the whole machine.
    pub fn outside_meter(&self) -> Option<OutsideMeter> {
        cgroups::are_visible().then(|| OutsideMeter {
            engine: Arc::clone(&self.engine),
            gpus: self.gpus(),
            groups: BTreeMap::new(),
            previous: None,
            cpu: Quantity::ZERO,
        })
    }
}

impl OutsideMeter {
    /// Returns the use since the previous reading. Returns `None` the first time, and if it can't account for a container.
    pub fn read(&mut self) -> BoxFuture<'_, Option<OutsideReading>> {
        Box::pin(async move {
            // A container may end during a sample.
            let sample = match self.sample().await {
                Some(sample) => sample,
                None => self.sample().await?,
            };
            let (since, before) = self.previous.replace((now(), sample.clone()))?;
            let mut reading = sample.since(&before, now() - since);
            // The last moments of a container, and the engine's work on an image, look like outside use.
            let has_ended = before.cpu_times.keys().any(|id| !sample.cpu_times.contains_key(id));
            let for_images = Quantity::units(CORES_PER_IMAGE * self.engine.images.in_progress() as u64);
            let doubtful = if has_ended { reading.used.cpu } else { for_images };
            reading.used.cpu = certain_use(reading.used.cpu, doubtful, self.cpu);
            self.cpu = reading.used.cpu;
            Some(reading)
        })
    }

    async fn sample(&mut self) -> Option<Sample> {
        let mut devices = self.gpus.borrow().clone();
        // Asking about an idle card would keep it awake. One without memory of its own may not show that it is in use.
        devices.retain(|device| device.shares_memory || device.usage.memory_used >= Some(LEAST_GPU_MEMORY));
        let mut strangers = Sources::with_cdi(Vec::new()).processes(&devices).await;
        let filters = HashMap::from([("label", vec![format!("{OWNER}={}", self.engine.owner)])]);
        let options = ListContainersOptionsBuilder::default().filters(&filters).build();
        let running = self.engine.docker.list_containers(Some(options)).await.ok()?;
        let mut known = std::mem::take(&mut self.groups);
        let read = move || {
            let mut sample = Sample { totals: Totals::read()?, ..Sample::default() };
            // Storing a guest's log can take more time than the guest itself.
            sample
                .cpu_times
                .extend(cgroups::engine_cpu_times().map(|(name, time)| (name.to_owned(), Duration::from_nanos(time))));
            let mut groups = BTreeMap::new();
            for id in running.into_iter().filter_map(|container| container.id) {
                let group = known.remove(&id).or_else(|| Group::of(&id))?;
                sample.cpu_times.insert(id.clone(), Duration::from_nanos(group.cpu_time()?));
                sample.memory += group.memory_without(&["inactive_file", "active_file"])?;
                if !strangers.is_empty() {
                    let own = group.processes();
                    let processes: Vec<_> = strangers.extract_if(.., |process| own.contains(&process.id)).collect();
                    sample.memory += machine_memory_of(&processes, &devices);
                }
                groups.insert(id, group);
            }
            Some((Sample { strangers, ..sample }, groups))
        };
        let (sample, groups) = tokio::task::spawn_blocking(read).await.ok()??;
        self.groups = groups;
        Some(sample)
    }
}

impl Sample {
    fn since(&self, before: &Self, elapsed: Duration) -> OutsideReading {
        let Totals { cores, cpu_time, memory, available, .. } = self.totals;
        // The counter of a restarted container begins again.
        let growth = |(id, time): (_, &Duration)| {
            before.cpu_times.get(id).and_then(|earlier| time.checked_sub(*earlier)).unwrap_or(*time)
        };
        let busy =
            cpu_time.saturating_sub(before.totals.cpu_time).saturating_sub(self.cpu_times.iter().map(growth).sum());
        let cpu_millis = u64::try_from(busy.as_micros() / elapsed.as_millis().max(1)).unwrap_or_default();
        // A guest that exits during a sample is in the machine's figures, but no longer in its group. So both samples must agree.
        let is_lasting = |process: &&Process| before.strangers.iter().any(|earlier| earlier.id == process.id);
        let computing = self.strangers.iter().filter(is_lasting).filter(|stranger| stranger.memory >= LEAST_GPU_MEMORY);
        let amounts = |cpu, memory| Resources { cpu, memory: Quantity::bytes(memory), ..Resources::default() };
        OutsideReading {
            machine: amounts(Quantity::units(cores), memory),
            used: amounts(Quantity::millis(cpu_millis), self.outside_memory().min(before.outside_memory())),
            available_memory: Quantity::bytes(available),
            gpus: computing.map(|process| process.device.clone()).collect::<BTreeSet<_>>().into_iter().collect(),
        }
    }

    const fn outside_memory(&self) -> u64 {
        self.totals.memory.saturating_sub(self.totals.available + self.totals.own_memory + self.memory)
    }
}

/// Returns the bytes of the machine's memory that processes hold through GPUs. No control group counts them.
fn machine_memory_of(processes: &[Process], devices: &[Device]) -> u64 {
    let shares =
        |process: &&Process| devices.iter().any(|device| device.shares_memory && device.name == process.device);
    processes.iter().filter(shares).map(|process| process.memory).sum()
}

/// Accepts a rise above the `previous` reading only as far as the `doubtful` cores can't explain it.
fn certain_use(measured: Quantity, doubtful: Quantity, previous: Quantity) -> Quantity {
    measured.saturating_sub(doubtful).max(measured.min(previous))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ELAPSED: Duration = Duration::from_secs(5);

    #[test]
    fn containers_are_no_outside_use_even_if_they_are_new_or_restarted() {
        let sample = |seconds, available, containers: &[(&str, u64)]| Sample {
            totals: Totals { cores: 8, cpu_time: Duration::from_secs(seconds), memory: 100, available, own_memory: 5 },
            cpu_times: containers.iter().map(|(id, time)| ((*id).to_owned(), Duration::from_secs(*time))).collect(),
            memory: 40,
            strangers: Vec::new(),
        };
        let before = sample(1000, 30, &[("old", 100), ("restarted", 100)]);
        let used = sample(1020, 10, &[("old", 105), ("restarted", 3), ("new", 2)]).since(&before, ELAPSED).used;
        assert_eq!((used.cpu, used.memory), (Quantity::units(2), Quantity::bytes(25)));
        assert_eq!(sample(1004, 90, &[("old", 105)]).since(&before, ELAPSED).used, Resources::default());
    }

    #[test]
    fn work_on_an_image_hides_only_a_small_rise() {
        let certain = |cores| certain_use(Quantity::units(cores), Quantity::units(3), Quantity::units(2));
        assert_eq!([1, 4, 16].map(certain), [1, 2, 13].map(Quantity::units));
    }

    #[test]
    fn only_a_card_without_memory_of_its_own_takes_the_machines() {
        let device = |name: &str, shares_memory| Device { name: name.to_owned(), shares_memory, ..Device::default() };
        let process = |device: &str, memory| Process { device: device.to_owned(), id: 1, memory };
        let devices = [device("GB10", true), device("L4", false)];
        assert_eq!(machine_memory_of(&[process("GB10", 90), process("L4", 7), process("GB10", 1)], &devices), 91);
    }

    #[test]
    fn gpu_is_used_only_by_a_large_process_that_lasts() {
        let process =
            |(device, id, mib): (&str, u32, u64)| Process { device: device.to_owned(), id, memory: mib << 20 };
        let sample = |all: [_; 3]| Sample { strangers: all.map(process).into(), ..Sample::default() };
        let before = sample([("training", 1, 300), ("desktop", 2, 300), ("tasks", 3, 900)]);
        let after = sample([("training", 1, 900), ("desktop", 2, 300), ("tasks", 4, 900)]);
        assert_eq!(after.since(&before, ELAPSED).gpus, ["training"]);
    }
}
