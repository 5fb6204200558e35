//! Describes NVIDIA's cards and their slices, from `nvidia-smi` and from the driver's files in `/proc`.
//!
//! A service without access to devices can read only the files. They have neither memory nor use.

use std::{fs, path::Path};

use kernel::Quantity;
use rear_proto::gpu::{Description, Device, Fault, GpuUsage, Share, Vendor, mig};

use crate::{
    Sources,
    cdi::{ALL, NamedGpu},
    smi::{self, Card, Slice},
};

/// The folder of the driver.
const DRIVER: &str = "proc/driver/nvidia";
/// Where WSL 2 has `nvidia-smi`. That folder isn't in the `PATH` of services.
const WSL_PROGRAM: &str = "usr/lib/wsl/lib/nvidia-smi";
/// A file that only a Jetson has.
const JETSON_RELEASE: &str = "etc/nv_tegra_release";
/// The start of the path of a card's device file.
const CARD_FILE: &str = "/dev/nvidia";
/// The folder of the device files that open slices.
const SLICE_FILES: &str = "/dev/nvidia-caps/";

/// The cards of this machine, from both sources.
struct Cards {
    /// From the files, each with the number of its device file.
    listed: Vec<(Option<u32>, Card)>,
    /// From the program, if it answers.
    working: Option<Vec<Card>>,
    slices: Option<Vec<Slice>>,
}

pub(crate) fn has_driver(root: &Path) -> bool {
    !listed(root).is_empty() || [WSL_PROGRAM, JETSON_RELEASE].iter().any(|file| root.join(file).exists())
}

/// Describes the GPUs of CDI files.
pub(crate) async fn devices(sources: &Sources, named: &[&NamedGpu]) -> Vec<Device> {
    if named.is_empty() {
        return Vec::new();
    }
    let listed = listed(&sources.root);
    let mut uuids: Vec<_> = listed.iter().map(|(_, card)| card.uuid.as_str()).collect();
    if uuids.is_empty() {
        uuids.extend(named.iter().map(|gpu| gpu.name.as_str()).filter(|name| name.starts_with("GPU-")));
    }
    let program =
        Some(sources.root.join(WSL_PROGRAM)).filter(|path| path.exists()).unwrap_or_else(|| sources.nvidia_smi.clone());
    let mut working = smi::cards(&program, &uuids).await;
    for card in working.iter_mut().flatten().filter(|card| card.shares_memory) {
        card.description.memory = machine_memory(&sources.root);
    }
    let has_slices = working.is_some() && named.iter().any(|gpu| is_slice(gpu));
    let slices = if has_slices { smi::slices(&program).await } else { None };
    let cards = Cards { listed, working, slices };
    let is_divided = |card: &NamedGpu| {
        let number = card.number(CARD_FILE);
        named.iter().any(|gpu| is_slice(gpu) && number.is_some() && gpu.number(CARD_FILE) == number)
    };
    let describe = |gpu: &&NamedGpu| match is_slice(gpu) {
        true => Some(cards.slice(gpu)),
        false => cards.whole(gpu).filter(|_| !is_divided(gpu)),
    };
    named.iter().filter_map(describe).collect()
}

/// Describes a slice of a card; `slice` is `None` if the driver doesn't list it.
pub(crate) fn slice_device(name: String, card: &Card, slice: Option<&Slice>) -> Device {
    let model = slice.zip(card.description.model.as_ref()).map(|(slice, card)| format!("{card} MIG {}", slice.profile));
    let memory = slice.and_then(|slice| mig::memory(&slice.profile));
    Device {
        name,
        description: Description { model, memory, share: Share::Mig, ..card.description.clone() },
        // The other values are those of all slices together.
        usage: GpuUsage { celsius: card.usage.celsius, ..GpuUsage::default() },
        fault: card.fault,
        ..Device::default()
    }
}

fn is_slice(gpu: &NamedGpu) -> bool {
    gpu.name.starts_with("MIG-") || gpu.name.contains(':') || gpu.nodes.iter().any(|path| path.starts_with(SLICE_FILES))
}

impl Cards {
    /// Describes a card; `None` if it can't be used whole.
    fn whole(&self, gpu: &NamedGpu) -> Option<Device> {
        let by_file = || self.listed.iter().find(|(number, _)| number.is_some() && *number == gpu.number(CARD_FILE));
        let index = if gpu.name == ALL { Some(0) } else { gpu.name.trim_start_matches("gpu").parse::<usize>().ok() };
        let by_index = || self.working.as_ref()?.get(index?);
        let uuid = match gpu.name.starts_with("GPU-") || self.working.iter().flatten().any(|card| card.uuid == gpu.name)
        {
            true => Some(&gpu.name),
            false => by_file().map(|(_, card)| card).or_else(by_index).map(|card| &card.uuid),
        };
        let Card { description, is_sliced, shares_memory, usage, fault, .. } = self.card(uuid);
        (!is_sliced).then(|| Device {
            name: gpu.full_name(),
            aliases: gpu.aliases.clone(),
            description,
            shares_memory,
            usage,
            fault,
            ..Device::default()
        })
    }

    fn slice(&self, gpu: &NamedGpu) -> Device {
        let slice = self.slices.iter().flatten().find(|slice| slice.names.contains(&gpu.name));
        let by_file =
            || self.listed.iter().find(|(number, _)| *number == gpu.number(CARD_FILE)).map(|(_, card)| &card.uuid);
        let card = self.card(slice.map(|slice| &slice.card).or_else(by_file));
        // A slice of an unknown size must not be sold.
        let unlisted = if self.slices.is_some() { Fault::Gone } else { Fault::Unchecked };
        let fault = card.fault.or_else(|| slice.is_none().then_some(unlisted));
        Device { aliases: gpu.aliases.clone(), fault, ..slice_device(gpu.full_name(), &card, slice) }
    }

    /// Returns the best description of a card. It is gone if the program doesn't list it, or else if the files don't.
    fn card(&self, uuid: Option<&String>) -> Card {
        let is_it = |card: &&Card| Some(&card.uuid) == uuid;
        if let Some(card) = self.working.iter().flatten().find(is_it) {
            return card.clone();
        }
        let listed = self.listed.iter().map(|(_, card)| card).find(is_it);
        let mut card = listed.cloned().unwrap_or_default();
        card.description.vendor = Some(Vendor::Nvidia);
        Card { fault: (listed.is_none() || self.working.is_some()).then_some(Fault::Gone), ..card }
    }
}

/// Returns the memory of the machine in whole GiB. The exact amount changes with the kernel, and offers recognise cards by it.
fn machine_memory(root: &Path) -> Option<Quantity> {
    let text = fs::read_to_string(root.join("proc/meminfo")).ok()?;
    let kib: u64 =
        text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?.split_whitespace().next()?.parse().ok()?;
    Some(Quantity::bytes((kib + (1 << 19)) >> 20 << 30))
}

/// Reads the cards in the driver's files.
fn listed(root: &Path) -> Vec<(Option<u32>, Card)> {
    let folder = root.join(DRIVER);
    let version = fs::read_to_string(folder.join("version")).unwrap_or_default();
    let driver = version.split_whitespace().filter(|word| word.contains('.')).find_map(|word| word.parse().ok());
    let read = |entry: fs::DirEntry| {
        let text = fs::read_to_string(entry.path().join("information")).ok()?;
        let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
        let model = field("Model:").and_then(crate::model);
        let description = Description { model, driver: driver.clone(), ..Description::default() };
        let card = Card { uuid: field("GPU UUID:")?.to_owned(), description, ..Card::default() };
        Some((field("Device Minor:").and_then(|number| number.parse().ok()), card))
    };
    fs::read_dir(folder.join("gpus")).into_iter().flatten().flatten().filter_map(read).collect()
}
