//! The cards in sysfs, and the description of those of AMD and Intel.

use std::{fs, path::Path, str::FromStr};

use kernel::Quantity;
use rear_proto::gpu::{Description, Device, Fault, GpuUsage, Vendor};

use crate::{Process, cdi::NamedGpu};

/// Graphics in AMD's processors have at most this much memory of their own, by default.
const INTEGRATED_MEMORY: u64 = 2 << 30;
/// The place of the graphics in Intel's processors.
const INTEGRATED_SLOT: &str = "PCI_SLOT_NAME=0000:00:02.0";

/// A card with a file for computing.
pub(crate) struct Card {
    /// The number of that file: 128 for `/dev/dri/renderD128`.
    number: u32,
    pub(crate) vendor: Vendor,
    /// Whether it is a part of the processor, which few owners want to offer.
    pub(crate) is_integrated: bool,
    shares_memory: bool,
    description: Description,
    usage: GpuUsage,
}

pub(crate) fn cards(root: &Path) -> Vec<Card> {
    let entries = fs::read_dir(root.join("sys/class/drm")).into_iter().flatten().flatten();
    let numbered = |entry: fs::DirEntry| {
        let number = entry.file_name().to_str()?.strip_prefix("renderD")?.parse().ok()?;
        card(number, &entry.path().join("device"))
    };
    entries.filter_map(numbered).collect()
}

fn card(number: u32, folder: &Path) -> Option<Card> {
    let text = |name: &str| value::<String>(&folder.join(name));
    let vendor = match text("vendor")?.as_str() {
        "0x10de" => Vendor::Nvidia,
        "0x1002" => Vendor::Amd,
        "0x8086" => Vendor::Intel,
        _ => return None,
    };
    let bytes = |name: &str| value::<u64>(&folder.join(format!("mem_info_{name}")));
    let own_memory = bytes("vram_total");
    // Only cards with memory chips of their own report on those. The others compute in the machine's memory, unless the
    // firmware has reserved more for them.
    let has_chips = ["mem_info_vram_vendor", "mem_busy_percent"].iter().any(|file| folder.join(file).exists());
    let shares_memory = !has_chips && bytes("gtt_total") > own_memory;
    let memory = if shares_memory { bytes("gtt_total") } else { own_memory };
    let shared_use = bytes("gtt_used").filter(|_| shares_memory).unwrap_or(0);
    // Most cards state no name. Their PCI id still tells models apart.
    let model = text("product_name").and_then(|name| crate::model(&name));
    let model = model.or_else(|| crate::model(&format!("{} GPU {}", vendor.title(), text("device")?)));
    let sensors = fs::read_dir(folder.join("hwmon")).into_iter().flatten().flatten();
    let millidegrees = sensors.filter_map(|sensor| value::<u32>(&sensor.path().join("temp1_input"))).max();
    Some(Card {
        number,
        vendor,
        shares_memory,
        is_integrated: own_memory.is_some_and(|bytes| bytes <= INTEGRATED_MEMORY)
            || text("uevent").is_some_and(|lines| lines.lines().any(|line| line == INTEGRATED_SLOT)),
        description: Description {
            model,
            memory: memory.map(Quantity::bytes),
            vendor: Some(vendor),
            ..Description::default()
        },
        usage: GpuUsage {
            busy_percent: value(&folder.join("gpu_busy_percent")),
            memory_used: bytes("vram_used").map(|own| own + shared_use),
            celsius: millidegrees.and_then(|millidegrees| u16::try_from(millidegrees / 1000).ok()),
        },
    })
}

fn value<T: FromStr>(path: &Path) -> Option<T> {
    fs::read_to_string(path).ok()?.trim().parse().ok()
}

/// Lists the processes that ROCm runs on the GPU in AMD's processor, if that is among the `devices`.
///
/// The driver lists each process with a figure for each card, under numbers that no other file has. So this only works for a
/// machine without further cards of AMD.
pub(crate) fn processes(root: &Path, devices: &[Device]) -> Vec<Process> {
    let is_amd = |device: &&Device| device.description.vendor == Some(Vendor::Amd);
    let Some(device) = devices.iter().filter(is_amd).find(|device| device.shares_memory) else { return Vec::new() };
    if cards(root).iter().filter(|card| card.vendor == Vendor::Amd).count() != 1 {
        return Vec::new();
    }
    let entries = |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten();
    let process = |entry: fs::DirEntry| {
        let figures = entries(&entry.path()).filter(|file| file.file_name().as_encoded_bytes().starts_with(b"vram_"));
        let memory = figures.filter_map(|file| value::<u64>(&file.path())).sum();
        Some(Process { device: device.name.clone(), id: entry.file_name().to_str()?.parse().ok()?, memory })
    };
    entries(&root.join("sys/class/kfd/kfd/proc")).filter_map(process).collect()
}

/// Describes a GPU of a CDI file.
pub(crate) fn device(named: &NamedGpu, cards: &[Card]) -> Device {
    let number = named.number("/dev/dri/renderD");
    let card = cards.iter().find(|card| Some(card.number) == number && card.vendor == named.vendor);
    let unknown = || Description { vendor: Some(named.vendor), ..Description::default() };
    Device {
        name: named.full_name(),
        aliases: named.aliases.clone(),
        description: card.map_or_else(unknown, |card| card.description.clone()),
        shares_memory: card.is_some_and(|card| card.shares_memory),
        usage: card.map(|card| card.usage).unwrap_or_default(),
        fault: card.is_none().then_some(Fault::Gone),
        ..Device::default()
    }
}
