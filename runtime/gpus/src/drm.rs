//! The cards in sysfs, and the description of those of AMD and Intel.

use std::{fs, path::Path, str::FromStr};

use kernel::Quantity;
use rear_proto::gpu::{Description, Device, Fault, GpuUsage, Vendor};

use crate::cdi::NamedGpu;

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
    let memory: Option<u64> = value(&folder.join("mem_info_vram_total"));
    // Most cards state no name. Their PCI id still tells models apart.
    let model = text("product_name").and_then(|name| crate::model(&name));
    let model = model.or_else(|| crate::model(&format!("{} GPU {}", vendor.title(), text("device")?)));
    let sensors = fs::read_dir(folder.join("hwmon")).into_iter().flatten().flatten();
    let millidegrees = sensors.filter_map(|sensor| value::<u32>(&sensor.path().join("temp1_input"))).max();
    Some(Card {
        number,
        vendor,
        is_integrated: memory.is_some_and(|bytes| bytes <= INTEGRATED_MEMORY)
            || text("uevent").is_some_and(|lines| lines.lines().any(|line| line == INTEGRATED_SLOT)),
        description: Description {
            model,
            memory: memory.map(Quantity::bytes),
            vendor: Some(vendor),
            ..Description::default()
        },
        usage: GpuUsage {
            busy_percent: value(&folder.join("gpu_busy_percent")),
            memory_used: value(&folder.join("mem_info_vram_used")),
            celsius: millidegrees.and_then(|millidegrees| u16::try_from(millidegrees / 1000).ok()),
        },
    })
}

fn value<T: FromStr>(path: &Path) -> Option<T> {
    fs::read_to_string(path).ok()?.trim().parse().ok()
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
        usage: card.map(|card| card.usage).unwrap_or_default(),
        fault: card.is_none().then_some(Fault::Gone),
        ..Device::default()
    }
}
