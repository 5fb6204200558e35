//! Finds the GPUs of this machine, and measures their use, without a library of a vendor.
//!
//! The files of the Container Device Interface (CDI) decide which GPUs there are, because container engines know no others. The
//! other sources only describe them.
//!
//! | file | contents |
//! |---|---|
//! | `cdi.rs` | the devices in CDI files |
//! | `nvidia.rs`, `smi.rs` | NVIDIA's cards and their slices; the output of `nvidia-smi` |
//! | `drm.rs` | the cards of all vendors in sysfs |
//! | `problem.rs` | the reasons why a GPU can't be offered, with their remedies |

mod cdi;
mod drm;
mod nvidia;
mod problem;
mod smi;
#[cfg(test)]
mod tests;

use std::{collections::BTreeSet, path::PathBuf};

use futures::future::BoxFuture;
use rear_proto::gpu::{Device, Fault, GpuUsage, Vendor};

pub use self::problem::Problem;

/// The places that describe the GPUs of a machine.
#[derive(Debug, Clone)]
pub struct Sources {
    /// The folders with CDI files. A later one replaces devices of an earlier one.
    pub cdi: Vec<PathBuf>,
    /// The folder above `proc` and `sys`.
    pub root: PathBuf,
    /// The program `nvidia-smi`.
    pub nvidia_smi: PathBuf,
}

/// The GPUs of a machine at one time.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Survey {
    /// Those that CDI files name.
    pub devices: Vec<Device>,
    /// The reasons why others are missing.
    pub problems: Vec<Problem>,
}

/// A process that computes on a GPU.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Process {
    /// The name of the [`Device`].
    pub device: String,
    pub id: u32,
    /// Its bytes on that device.
    pub memory: u64,
}

impl Sources {
    /// Returns the sources of this machine.
    pub fn with_cdi(cdi: Vec<PathBuf>) -> Self {
        Self { cdi, root: "/".into(), nvidia_smi: "nvidia-smi".into() }
    }

    /// Lists the compute processes on these devices. Of NVIDIA's, only whole cards report any.
    pub async fn processes(&self, devices: &[Device]) -> Vec<Process> {
        let mut processes = drm::processes(&self.root, devices);
        if devices.iter().any(|device| device.description.vendor == Some(Vendor::Nvidia)) {
            let found = smi::processes(&self.nvidia_smi).await.unwrap_or_default();
            let on_device = |(names, id, memory): ([String; 3], _, _)| {
                Some(Process {
                    device: devices.iter().find(|device| device.is_among(&names))?.name.clone(),
                    id,
                    memory,
                })
            };
            processes.extend(found.into_iter().filter_map(on_device));
        }
        processes
    }

    /// Returns NVIDIA's cards and slices without CDI files, named by their UUIDs. `visible` limits them as `CUDA_VISIBLE_DEVICES`
    /// does, and a divided card there stands for all its slices.
    pub async fn cards(&self, visible: Option<&str>) -> Vec<Device> {
        let cards = smi::cards(&self.nvidia_smi, &[]).await.unwrap_or_default();
        let mut slices = Vec::new();
        if cards.iter().any(|card| card.is_sliced) {
            slices = smi::slices(&self.nvidia_smi).await.unwrap_or_default();
        }

        let mut devices = Vec::new();
        for (index, card) in cards.into_iter().enumerate() {
            let is_card_visible = is_among(&card.uuid, visible) || is_among(&index.to_string(), visible);
            for slice in slices.iter().filter(|slice| slice.card == card.uuid) {
                let [uuid, ..] = &slice.names;
                if is_card_visible || is_among(uuid, visible) {
                    devices.push(nvidia::slice_device(uuid.clone(), &card, Some(slice)));
                }
            }
            let smi::Card { uuid, description, is_sliced, shares_memory, usage, fault, .. } = card;
            if is_card_visible && !is_sliced {
                devices.push(Device { name: uuid, description, shares_memory, usage, fault, ..Device::default() });
            }
        }
        devices
    }

    /// Reads all sources. Starts no program on a machine without NVIDIA's cards.
    pub fn survey(&self) -> BoxFuture<'_, Survey> {
        Box::pin(async move {
            let (named, mut problems) = cdi::read(&self.cdi);
            let (of_nvidia, others): (Vec<_>, Vec<_>) =
                named.iter().partition(|device| device.vendor == Vendor::Nvidia);
            let mut devices = nvidia::devices(self, &of_nvidia).await;
            let cards = drm::cards(&self.root);
            devices.extend(others.into_iter().map(|named| drm::device(named, &cards)));
            for device in &mut devices {
                let is_it = |gpu: &&cdi::NamedGpu| gpu.full_name() == device.name;
                device.has_unsafe_hooks = named.iter().find(is_it).is_some_and(|gpu| gpu.unsafe_file.is_some());
            }
            let present = cards.iter().filter(|card| !card.is_integrated).map(|card| card.vendor);
            let present: BTreeSet<_> =
                present.chain(nvidia::has_driver(&self.root).then_some(Vendor::Nvidia)).collect();
            let unnamed = present.into_iter().filter(|vendor| named.iter().all(|device| device.vendor != *vendor));
            problems.extend(unnamed.map(Problem::NoCdiFile));
            Survey { devices, problems }
        })
    }
}

impl Survey {
    /// Fills gaps from an earlier survey: a driver that no longer answers changes no card, and heals none.
    pub fn remember(&mut self, earlier: &[Device]) {
        for Device { name, description: now, usage, fault, .. } in &mut self.devices {
            let Some(known) = earlier.iter().find(|device| device.name == *name) else { continue };
            let before = known.description.clone();
            if now.memory.is_none() && before.memory.is_some() {
                *fault = fault.or(known.fault).or(Some(Fault::Unchecked));
            } else if *usage == GpuUsage::default() && known.fault == Some(Fault::MemoryErrors) {
                *fault = known.fault;
            }
            now.model = now.model.take().or(before.model);
            now.memory = now.memory.or(before.memory);
            now.driver = now.driver.take().or(before.driver);
            now.compute = now.compute.take().or(before.compute);
        }
    }
}

/// Returns the groups that a container's user needs to open these devices of the CDI files in `folders`.
pub fn groups(folders: &[PathBuf], devices: &[String]) -> BTreeSet<u32> {
    cdi::read(folders).0.into_iter().filter(|gpu| gpu.is_among(devices)).flat_map(|gpu| gpu.groups).collect()
}

/// Returns whether the CDI files in `folders` give one of these devices [unsafe hooks](Device::has_unsafe_hooks).
pub fn have_unsafe_hooks(folders: &[PathBuf], devices: &[String]) -> bool {
    cdi::read(folders).0.iter().any(|gpu| gpu.is_among(devices) && gpu.unsafe_file.is_some())
}

fn is_among(name: &str, visible: Option<&str>) -> bool {
    visible.is_none_or(|list| list.split(',').any(|entry| entry == name))
}

/// Returns the name of a model as offers may have it; `None` if it is empty.
fn model(text: &str) -> Option<String> {
    /// Far more than the longest name of a card.
    const LONGEST: usize = 60;
    let name: String = text.trim().chars().filter(|c| !c.is_control()).take(LONGEST).collect();
    (!name.is_empty()).then_some(name)
}
