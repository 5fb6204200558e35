//! Conditions on the GPUs of a flavour.

use kernel::Quantity;
use serde::{Deserialize, Serialize};

use super::{COMPUTE, DRIVER, Description, MEMORY, MODEL, SHARE, VENDOR, Version};
use crate::selector::{Bounds, WordTest};

/// The part of its nominal memory that a card may lack, in per cent. Drivers keep some for error correction: an L4 with 24 GB
/// reports 22.5 GiB.
const RESERVED_PERCENT: u128 = 8;
/// Words that some drivers and clouds put before the name of a model, and others don't.
const BRANDS: [&str; 5] = ["nvidia", "tesla", "geforce", "amd", "intel"];

/// One condition on GPUs. A flavour without GPUs meets none; one that doesn't state the fact meets only exclusions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum GpuFilter {
    /// On the memory of each: `gpu-memory>=24Gi`.
    Memory(Bounds<Quantity>),
    /// On whole words of the model: `gpu-model=A100` finds `NVIDIA A100-SXM4-40GB`, and `L4` finds no L40.
    Model(WordTest),
    /// On the vendor: `gpu-vendor=amd`.
    Vendor(WordTest),
    /// On the part of a card: `gpu-share=whole`.
    Share(WordTest),
    /// On the version of the driver: `gpu-driver>=570`.
    Driver(Bounds<Version>),
    /// On NVIDIA's compute capability: `gpu-compute>=8.0`.
    Compute(Bounds<Version>),
}

impl GpuFilter {
    /// Returns the name of its field in selectors.
    pub const fn field(&self) -> &'static str {
        match self {
            Self::Memory(_) => MEMORY,
            Self::Model(_) => MODEL,
            Self::Vendor(_) => VENDOR,
            Self::Share(_) => SHARE,
            Self::Driver(_) => DRIVER,
            Self::Compute(_) => COMPUTE,
        }
    }

    /// Returns whether such GPUs meet the condition.
    pub fn holds(&self, gpus: &Description) -> bool {
        let is = |name: Option<&str>, word: &str| name.is_some_and(|name| name.eq_ignore_ascii_case(word));
        match self {
            Self::Memory(bounds) => gpus.memory.is_some_and(|memory| has_memory(bounds, memory)),
            Self::Model(test) => test.holds(|word| gpus.model.as_ref().is_some_and(|model| is_model(model, word))),
            Self::Vendor(test) => test.holds(|word| is(gpus.vendor.map(super::Vendor::name), word)),
            Self::Share(test) => test.holds(|word| is(Some(gpus.share.name()), word)),
            Self::Driver(bounds) => gpus.driver.as_ref().is_some_and(|version| bounds.hold(version)),
            Self::Compute(bounds) => gpus.compute.as_ref().is_some_and(|version| bounds.hold(version)),
        }
    }

    /// Returns the value that such GPUs have in its field, as text.
    pub fn value(&self, gpus: &Description) -> Option<String> {
        match self {
            Self::Memory(_) => gpus.memory.map(|memory| memory.to_string()),
            Self::Model(_) => gpus.model.clone(),
            Self::Vendor(_) => gpus.vendor.map(|vendor| vendor.name().to_owned()),
            Self::Share(_) => Some(gpus.share.name().to_owned()),
            Self::Driver(_) => gpus.driver.as_ref().map(Version::to_string),
            Self::Compute(_) => gpus.compute.as_ref().map(Version::to_string),
        }
    }
}

fn has_memory(bounds: &Bounds<Quantity>, memory: Quantity) -> bool {
    let reaches = |has: &Quantity, wanted: &Quantity| {
        u128::from(has.to_units()) * 100 >= u128::from(wanted.to_units()) * (100 - RESERVED_PERCENT)
    };
    match bounds {
        Bounds::Match(wanted) => reaches(&memory, wanted) && reaches(wanted, &memory),
        Bounds::AtLeast(low) => reaches(&memory, low),
        Bounds::AtMost(high) => memory <= *high,
        Bounds::Between(low, high) => reaches(&memory, low) && memory <= *high,
    }
}

/// Returns whether the name of a model has all words of `wanted`, in their order. `RTX4090` finds `RTX 4090`, too.
fn is_model(model: &str, wanted: &str) -> bool {
    let model = words(model);
    let mut wanted = words(wanted);
    let is_brand = |word: &String| BRANDS.contains(&word.as_str());
    if !wanted.iter().all(is_brand) {
        wanted.retain(|word| !is_brand(word));
    }
    let mut rest = model.as_slice();
    let mut take = |word: &String| {
        let end = (0..rest.len()).find(|&at| rest[at] == *word || at > 0 && rest[at - 1..=at].concat() == *word);
        end.inspect(|end| rest = &rest[end + 1..]).is_some()
    };
    !wanted.is_empty() && wanted.iter().all(&mut take)
}

fn words(text: &str) -> Vec<String> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()).map(str::to_lowercase).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn model_matches_by_whole_words() {
        for (model, wanted, matches) in [
            ("NVIDIA L4", "l4", true),
            ("NVIDIA L40S", "L4", false),
            ("NVIDIA A100-SXM4-40GB", "A100", true),
            ("NVIDIA A100-SXM4-40GB", "A10", false),
            ("NVIDIA A100-SXM4-80GB", "nvidia-a100-80gb", true),
            ("NVIDIA A100-SXM4-40GB", "nvidia-a100-80gb", false),
            ("NVIDIA A100-SXM4-40GB", "nvidia-tesla-a100", true),
            ("NVIDIA GeForce RTX 4090", "RTX4090", true),
            ("NVIDIA-L4", "NVIDIA L4", true),
            ("AMD Instinct MI300X", "nvidia", false),
            ("NVIDIA L4", "-", false),
        ] {
            assert_eq!(is_model(model, wanted), matches, "{wanted} in {model}");
        }
    }

    #[test]
    fn card_counts_with_its_nominal_memory() {
        let has = |mebibytes: u64, nominal: &str| {
            has_memory(&Bounds::AtLeast(nominal.parse().unwrap()), Quantity::bytes(mebibytes << 20))
        };
        assert!(has(23_034, "24Gi"));
        assert!(has(15_360, "16Gi"));
        assert!(has(81_559, "80Gi"));
        assert!(has(4864, "5Gi"));
        assert!(!has(22_528, "24Gi"));
        assert!(!has(20_480, "24Gi"));
        assert!(!has(11_264, "12Gi"));
    }
}
