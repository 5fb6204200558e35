//! GPUs: their description in offers, and the devices of a machine.
//!
//! A flavour has GPUs of one kind. Their description travels in its additional properties.

mod filter;
pub mod mig;
mod price;

use std::{collections::BTreeMap, fmt, str::FromStr};

use kernel::Quantity;
use serde::{Deserialize, Serialize};

pub use self::filter::GpuFilter;
pub use self::price::{add_price, price_of_one};
use crate::flavour::{Flavour, Kind, Properties};

/// Name of the memory of each GPU, in properties and selectors.
pub const MEMORY: &str = "gpu-memory";
/// Name of the model, in selectors.
pub const MODEL: &str = "gpu-model";
/// Name of the vendor, in properties and selectors.
pub const VENDOR: &str = "gpu-vendor";
/// Name of the driver's version, in properties and selectors.
pub const DRIVER: &str = "gpu-driver";
/// Name of the compute capability, in properties and selectors.
pub const COMPUTE: &str = "gpu-compute";
/// Name of the part of a card that each GPU is, in properties and selectors.
pub const SHARE: &str = "gpu-share";

/// The variable by which NVIDIA's container runtime opens GPUs. Images for CUDA set it to `all`.
pub const VISIBLE_DEVICES: &str = "NVIDIA_VISIBLE_DEVICES";
/// The value of [`VISIBLE_DEVICES`] that opens none.
pub const NO_DEVICES: &str = "void";

/// The known facts about a kind of GPU.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Description {
    /// The model, as its driver names it: `NVIDIA L4`.
    pub model: Option<String>,
    /// The memory of each, as its driver reports it.
    pub memory: Option<Quantity>,
    /// The vendor.
    pub vendor: Option<Vendor>,
    /// The version of the driver.
    pub driver: Option<Version>,
    /// NVIDIA's compute capability: `8.9`.
    pub compute: Option<Version>,
    /// The part of a card that each is.
    pub share: Share,
}

/// A maker of GPUs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Vendor {
    /// NVIDIA.
    Nvidia,
    /// AMD.
    Amd,
    /// Intel.
    Intel,
}

/// The part of a card that counts as one GPU.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Share {
    /// The whole card.
    #[default]
    Whole,
    /// A slice with its own memory (NVIDIA's Multi-Instance GPU).
    Mig,
    /// Turns on a card, whose users share its memory and its crashes.
    TimeSliced,
}

/// Numbers with dots between them, such as `580.65.06`. Missing numbers compare as zero.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Version(String);

/// A GPU of this machine that its container engine can give to a container.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Device {
    /// Its name for the engine: `nvidia.com/gpu=GPU-…`.
    pub name: String,
    /// Its other names. A contract may have one from an earlier CDI file.
    pub aliases: Vec<String>,
    /// Its kind.
    pub description: Description,
    /// The reason why it can't be used.
    pub fault: Option<Fault>,
    /// Whether an image could run code on the machine through the hooks of its CDI file. Other domains don't get such a GPU.
    pub has_unsafe_hooks: bool,
    /// Whether it uses the machine's memory, which no control group then counts.
    pub shares_memory: bool,
    /// Its latest usage.
    pub usage: GpuUsage,
}

/// The usage of a GPU. A value is `None` if the driver doesn't report it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GpuUsage {
    /// The part of the last moments in which it computed, in per cent.
    pub busy_percent: Option<u8>,
    /// Its used memory, in bytes.
    pub memory_used: Option<u64>,
    /// Its temperature, in degrees Celsius.
    pub celsius: Option<u16>,
}

/// The reason why a GPU can't be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// The driver has lost the card.
    Gone,
    /// Its memory has errors that it could not correct.
    MemoryErrors,
    /// It has slowed down to protect itself from heat.
    Overheated,
    /// Its driver doesn't answer, or its CDI file can't be read. It may well work for those that have it.
    Unchecked,
}

/// The error for text that is not a vendor, a share or a version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected {0}")]
pub struct ParseGpuError(&'static str);

impl Description {
    /// Returns the description of a flavour's GPUs; `None` if it has none.
    pub fn of(flavour: &Flavour) -> Option<Self> {
        (!flavour.base.gpu.is_zero()).then(|| Self::read(&flavour.kind, &flavour.properties))
    }

    /// Reads the description from the parts of an offer.
    pub fn read(kind: &Kind, properties: &Properties) -> Self {
        let model = match kind {
            Kind::K8Slice(slice) => slice.gpu_model.clone(),
            Kind::Vm(vm) => vm.gpu_model.clone(),
            Kind::Service(_) | Kind::Sensor(_) => None,
        };
        Self::from_parts(model, &properties.additional)
    }

    /// Reads the description from a model and additional properties. Values that this version can't read count as unknown.
    pub fn from_parts(model: Option<String>, properties: &BTreeMap<String, String>) -> Self {
        fn parsed<T: FromStr>(properties: &BTreeMap<String, String>, name: &str) -> Option<T> {
            properties.get(name)?.parse().ok()
        }
        Self {
            model,
            memory: parsed(properties, MEMORY),
            vendor: parsed(properties, VENDOR),
            driver: parsed(properties, DRIVER),
            compute: parsed(properties, COMPUTE),
            share: parsed(properties, SHARE).unwrap_or_default(),
        }
    }

    /// Writes the description into the parts of an offer, in place of theirs.
    pub fn write(&self, kind: &mut Kind, properties: &mut Properties) {
        let Self { model, memory, vendor, driver, compute, share } = self;
        match kind {
            Kind::K8Slice(slice) => slice.gpu_model.clone_from(model),
            Kind::Vm(vm) => vm.gpu_model.clone_from(model),
            Kind::Service(_) | Kind::Sensor(_) => {}
        }
        for (name, value) in [
            (MEMORY, memory.map(|memory| memory.to_string())),
            (VENDOR, vendor.map(|vendor| vendor.name().to_owned())),
            (DRIVER, driver.as_ref().map(Version::to_string)),
            (COMPUTE, compute.as_ref().map(Version::to_string)),
            (SHARE, (*share != Share::Whole).then(|| share.name().to_owned())),
        ] {
            match value {
                Some(value) => properties.additional.insert(name.to_owned(), value),
                None => properties.additional.remove(name),
            };
        }
    }

    /// Returns the model, or else the vendor.
    pub fn name(&self) -> String {
        let of_vendor = || self.vendor.map_or_else(|| "GPU".to_owned(), |vendor| format!("{} GPU", vendor.title()));
        self.model.clone().unwrap_or_else(of_vendor)
    }

    /// Describes a number of such GPUs: `2 × NVIDIA L4, 24 GiB each`.
    pub fn counted(&self, count: u64) -> String {
        let each = if count == 1 { "" } else { " each" };
        let memory = self.memory.map(|memory| format!(", {}{each}", gibibytes(memory))).unwrap_or_default();
        let share = if self.share == Share::TimeSliced { ", time-sliced" } else { "" };
        format!("{count} × {}{memory}{share}", self.name())
    }
}

/// Returns an amount of memory for people, to a tenth of a GiB.
pub fn gibibytes(memory: Quantity) -> String {
    let tenths = (u128::from(memory.to_units()) * 10 + (1 << 29)) >> 30;
    match tenths % 10 {
        0 => format!("{} GiB", tenths / 10),
        rest => format!("{}.{rest} GiB", tenths / 10),
    }
}

/// Returns whether an amount of GPUs is a whole number.
pub fn is_whole(amount: Quantity) -> bool {
    Quantity::units(amount.to_units()) == amount
}

/// Returns how many GPUs an amount takes, of which the last may be used in part.
pub fn cards(amount: Quantity) -> u64 {
    amount.to_units() + u64::from(!is_whole(amount))
}

impl Device {
    /// Returns whether one of some names is its own.
    pub fn is_among(&self, names: &[String]) -> bool {
        names.iter().any(|name| *name == self.name || self.aliases.contains(name))
    }
}

impl Vendor {
    /// All vendors.
    pub const ALL: [Self; 3] = [Self::Nvidia, Self::Amd, Self::Intel];

    /// Returns its name in offers and selectors.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Nvidia => "nvidia",
            Self::Amd => "amd",
            Self::Intel => "intel",
        }
    }

    /// Returns its name in sentences.
    pub const fn title(self) -> &'static str {
        match self {
            Self::Nvidia => "NVIDIA",
            Self::Amd => "AMD",
            Self::Intel => "Intel",
        }
    }
}

impl Share {
    /// Returns its name in offers and selectors.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Whole => "whole",
            Self::Mig => "mig",
            Self::TimeSliced => "time-sliced",
        }
    }
}

impl Fault {
    /// Returns its name in JSON and metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Gone => "gone",
            Self::MemoryErrors => "memory-errors",
            Self::Overheated => "overheated",
            Self::Unchecked => "unchecked",
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Gone => "is gone",
            Self::MemoryErrors => "has uncorrected memory errors",
            Self::Overheated => "is overheated",
            Self::Unchecked => "cannot be checked",
        })
    }
}

impl FromStr for Vendor {
    type Err = ParseGpuError;

    fn from_str(text: &str) -> Result<Self, ParseGpuError> {
        let found = Self::ALL.into_iter().find(|vendor| vendor.name().eq_ignore_ascii_case(text));
        found.ok_or(ParseGpuError("a vendor: nvidia, amd or intel"))
    }
}

impl FromStr for Share {
    type Err = ParseGpuError;

    fn from_str(text: &str) -> Result<Self, ParseGpuError> {
        let found = [Self::Whole, Self::Mig, Self::TimeSliced]
            .into_iter()
            .find(|sharing| sharing.name().eq_ignore_ascii_case(text));
        found.ok_or(ParseGpuError("a share: whole, mig or time-sliced"))
    }
}

impl Version {
    /// Returns its numbers, without zeros at the end.
    pub fn numbers(&self) -> Vec<u32> {
        let mut numbers: Vec<u32> = self.0.split('.').filter_map(|number| number.parse().ok()).collect();
        while numbers.pop_if(|number| *number == 0).is_some() {}
        numbers
    }
}

impl FromStr for Version {
    type Err = ParseGpuError;

    fn from_str(text: &str) -> Result<Self, ParseGpuError> {
        let is_number = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit()) && part.parse::<u32>().is_ok();
        let is_valid = text.len() <= 32 && text.split('.').all(is_number);
        is_valid.then(|| Self(text.to_owned())).ok_or(ParseGpuError("a version, such as 8.9 or 580.65"))
    }
}

impl TryFrom<String> for Version {
    type Error = ParseGpuError;

    fn try_from(text: String) -> Result<Self, ParseGpuError> {
        text.parse()
    }
}

impl From<Version> for String {
    fn from(version: Version) -> Self {
        version.0
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl PartialEq for Version {
    fn eq(&self, other: &Self) -> bool {
        self.numbers() == other.numbers()
    }
}

impl Eq for Version {}

impl PartialOrd for Version {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.numbers().cmp(&other.numbers()))
    }
}
