//! The description of GPUs in the labels of their machine: those of NVIDIA's GPU feature discovery, of AMD's node labeller, of
//! Intel's rules for the node feature discovery, and of GKE.

use std::collections::BTreeMap;

use kernel::Quantity;
use rear_proto::gpu::{Description, Share, Vendor, Version, mig};

use super::{GpuObstacle, UnusableGpus, vendor};

/// End of a resource that NVIDIA's plugin has renamed because pods share its cards.
const SHARED: &str = ".shared";

/// The compute capabilities of GKE's accelerators, by a word of their names. GKE has no label for them.
const GKE_COMPUTE: [(&str, &str); 11] = [
    ("p100", "6.0"),
    ("p4", "6.1"),
    ("v100", "7.0"),
    ("t4", "7.5"),
    ("a100", "8.0"),
    ("l4", "8.9"),
    ("h100", "9.0"),
    ("h200", "9.0"),
    ("b200", "10.0"),
    ("gb200", "10.0"),
    ("pro", "12.0"),
];

/// The labels and annotations of a machine.
#[derive(Clone, Copy)]
pub(super) struct Labels<'a>(pub(super) &'a BTreeMap<String, String>);

impl<'a> Labels<'a> {
    /// Describes the GPUs of a resource. `installed` returns the machine's amount of any resource.
    pub(super) fn describe(self, resource: &str, installed: &dyn Fn(&str) -> u64) -> Description {
        let vendor = vendor(resource);
        let found = match vendor {
            Some(Vendor::Nvidia) => self.nvidia(resource, installed(&format!("{resource}{SHARED}")) > 0),
            Some(Vendor::Amd) => self.amd(),
            Some(Vendor::Intel) => self.intel(installed(resource)),
            None => {
                let model = self.text(&format!("{resource}.product")).map(str::to_owned);
                Description { model, ..Description::default() }
            }
        };
        Description { vendor, ..found }
    }

    /// Returns the GPUs whose model a label names.
    pub(super) fn announced(self) -> impl Iterator<Item = UnusableGpus> + use<'a> {
        let resources = ["nvidia.com/gpu", "amd.com/gpu", "gpu.intel.com/i915"].into_iter();
        resources.filter_map(move |resource| {
            let description = self.describe(resource, &|_| 0);
            let count = self.number(&format!("{resource}.count"));
            description.model.is_some().then_some(UnusableGpus { description, count, obstacle: GpuObstacle::NoPlugin })
        })
    }

    /// With `has_renamed`, the labels about sharing describe the cards of another resource.
    fn nvidia(self, resource: &str, has_renamed: bool) -> Description {
        let base = resource.trim_suffix(SHARED);
        let product = self.text(&format!("{base}.product"));
        let is_replicated = self.number(&format!("{base}.replicas")).is_some_and(|replicas| replicas > 1)
            || product.is_some_and(|product| product.ends_with("-SHARED"))
            || self.number("cloud.google.com/gke-max-shared-clients-per-gpu").is_some_and(|clients| clients > 1);
        let card = product
            .or_else(|| self.text("nvidia.com/gpu.product"))
            .or_else(|| self.text("cloud.google.com/gke-accelerator"))
            .map(|product| product.trim_end_matches("-SHARED"));
        let in_product = card.and_then(|card| card.split_once("-MIG-"));
        let profile = base
            .strip_prefix(mig::RESOURCE_PREFIX)
            .or(in_product.map(|(_, profile)| profile))
            .or_else(|| self.text("cloud.google.com/gke-gpu-partition-size"));
        let card = in_product.map(|(card, _)| card).or(card);
        // Without a product of its own, a slice has at most the label with the memory of its whole card.
        let is_of_card = profile.is_some() && in_product.is_none() && !base.starts_with(mig::RESOURCE_PREFIX);
        let mebibytes = self.number(&format!("{base}.memory")).filter(|_| !is_of_card);
        let labelled = mebibytes.and_then(|mebibytes| mebibytes.checked_mul(1 << 20)).map(Quantity::bytes);
        Description {
            model: match profile {
                Some(profile) => Some(format!("{}-MIG-{profile}", card.unwrap_or("NVIDIA"))),
                None => card.map(str::to_owned),
            },
            memory: labelled.or_else(|| mig::memory(profile?)).filter(|memory| *memory != Quantity::ZERO),
            vendor: None,
            driver: self
                .version("nvidia.com/cuda.driver-version", &["full"])
                .or_else(|| self.version("nvidia.com/cuda.driver", &["major", "minor", "rev"]))
                .or_else(|| self.version("cloud.google.com/cuda.driver-version", &["full"])),
            compute: self.version("nvidia.com/gpu.compute", &["major", "minor"]).or_else(|| self.compute_at_gke()),
            share: match profile {
                _ if base != resource || is_replicated && !has_renamed => Share::TimeSliced,
                Some(_) => Share::Mig,
                None => Share::Whole,
            },
        }
    }

    fn compute_at_gke(self) -> Option<Version> {
        let name = self.text("cloud.google.com/gke-accelerator")?;
        let (_, compute) = GKE_COMPUTE.iter().find(|(model, _)| name.split('-').any(|word| word == *model))?;
        compute.parse().ok()
    }

    fn amd(self) -> Description {
        let label = |name: &str| {
            self.text(&format!("amd.com/gpu.{name}")).or_else(|| self.text(&format!("beta.amd.com/gpu.{name}")))
        };
        // The labeller writes `G` for GiB.
        let gibibytes = label("vram").and_then(|vram| vram.strip_suffix('G')?.parse::<u64>().ok());
        Description {
            model: label("product-name").map(|name| name.replace('_', " ")),
            memory: gibibytes
                .and_then(|gibibytes| gibibytes.checked_mul(1 << 30))
                .filter(|bytes| *bytes > 0)
                .map(Quantity::bytes),
            driver: label("driver-version").and_then(|version| version.parse().ok()),
            ..Description::default()
        }
    }

    fn intel(self, installed: u64) -> Description {
        let listed = self.text("gpu.intel.com/cards").map(|names| names.split('.').count() as u64);
        let cards = self.number("gpu.intel.com/device.count").or(listed);
        let bytes = self.number("gpu.intel.com/memory.max").and_then(|of_all| of_all.checked_div(cards?));
        Description {
            model: self.text("gpu.intel.com/product").map(|name| format!("Intel {}", name.replace('_', " "))),
            memory: bytes.filter(|bytes| *bytes > 0).map(Quantity::bytes),
            // The plugin's option `shared-dev-num` multiplies the cards.
            share: if cards.is_some_and(|cards| installed > cards) { Share::TimeSliced } else { Share::Whole },
            ..Description::default()
        }
    }

    fn text(self, name: &str) -> Option<&'a str> {
        self.0.get(name).map(String::as_str).filter(|text| !text.is_empty())
    }

    fn number(self, name: &str) -> Option<u64> {
        self.text(name)?.parse().ok()
    }

    /// Reads a version whose parts have a label each.
    fn version(self, start: &str, parts: &[&str]) -> Option<Version> {
        let parts: Vec<_> = parts.iter().map_while(|part| self.text(&format!("{start}.{part}"))).collect();
        parts.join(".").parse().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Describes the first of a machine's resources, of which it has four each.
    fn described(resources: &[&str], labels: &[(&str, &str)]) -> Description {
        let labels = labels.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        Labels(&labels).describe(resources[0], &|name| if resources.contains(&name) { 4 } else { 0 })
    }

    fn brief(resources: &[&str], labels: &[(&str, &str)]) -> (String, Share) {
        let found = described(resources, labels);
        (found.counted(1), found.share)
    }

    const GPU: &str = "nvidia.com/gpu";
    const PRODUCT: &str = "nvidia.com/gpu.product";
    const MEMORY: &str = "nvidia.com/gpu.memory";

    #[test]
    fn labels_of_nvidia_give_all_facts() {
        let labels = [
            (PRODUCT, "NVIDIA-L4"),
            (MEMORY, "23034"),
            ("nvidia.com/gpu.replicas", "1"),
            ("nvidia.com/gpu.compute.major", "8"),
            ("nvidia.com/gpu.compute.minor", "9"),
            ("nvidia.com/cuda.driver-version.full", "580.65.06"),
        ];
        let expected = Description {
            model: Some("NVIDIA-L4".to_owned()),
            memory: Some(Quantity::bytes(23034 << 20)),
            vendor: Some(Vendor::Nvidia),
            driver: "580.65.06".parse().ok(),
            compute: "8.9".parse().ok(),
            share: Share::Whole,
        };
        assert_eq!(described(&[GPU], &labels), expected);
    }

    #[test]
    fn each_sign_of_time_slicing_is_enough() {
        for label in [
            (PRODUCT, "Tesla-T4-SHARED"),
            ("nvidia.com/gpu.replicas", "4"),
            ("cloud.google.com/gke-max-shared-clients-per-gpu", "2"),
        ] {
            assert_eq!(described(&[GPU], &[label]).share, Share::TimeSliced, "{label:?}");
        }
        assert_eq!(brief(&[GPU], &[(PRODUCT, "Tesla-T4-SHARED")]).0, "1 × Tesla-T4, time-sliced");
        assert_eq!(described(&["nvidia.com/gpu.shared"], &[]).share, Share::TimeSliced);
        assert_eq!(described(&["gpu.intel.com/xe"], &[("gpu.intel.com/cards", "card0")]).share, Share::TimeSliced);
    }

    #[test]
    fn cards_beside_renamed_ones_are_whole() {
        let found = described(&[GPU, "nvidia.com/gpu.shared"], &[("nvidia.com/gpu.replicas", "4")]);
        assert_eq!(found.share, Share::Whole);
    }

    #[test]
    fn slice_has_its_own_memory_in_each_strategy() {
        let slice = |memory: &str| (format!("1 × A100-MIG-1g.5gb, {memory} GiB"), Share::Mig);
        let card = [(PRODUCT, "A100"), (MEMORY, "40960")];
        assert_eq!(brief(&[GPU], &[(PRODUCT, "A100-MIG-1g.5gb"), (MEMORY, "4864")]), slice("4.8"));
        assert_eq!(brief(&["nvidia.com/mig-1g.5gb"], &card), slice("5"));
        let own = [card[0], card[1], ("nvidia.com/mig-1g.5gb.memory", "4864")];
        assert_eq!(brief(&["nvidia.com/mig-1g.5gb"], &own), slice("4.8"));
        let gke = [card[0], card[1], ("cloud.google.com/gke-gpu-partition-size", "1g.5gb")];
        assert_eq!(brief(&[GPU], &gke), slice("5"));
    }

    #[test]
    fn labels_of_other_vendors_and_of_gke_give_the_model() {
        let amd = [("amd.com/gpu.product-name", "AMD_Instinct_MI300X_OAM"), ("amd.com/gpu.vram", "192G")];
        assert_eq!(brief(&["amd.com/gpu"], &amd).0, "1 × AMD Instinct MI300X OAM, 192 GiB");
        let intel = [
            ("gpu.intel.com/product", "Flex_170"),
            ("gpu.intel.com/device.count", "4"),
            ("gpu.intel.com/memory.max", "68719476736"),
        ];
        assert_eq!(brief(&["gpu.intel.com/i915"], &intel).0, "1 × Intel Flex 170, 16 GiB");
        assert_eq!(brief(&[GPU], &[("cloud.google.com/gke-accelerator", "nvidia-l4")]).0, "1 × nvidia-l4");
    }

    #[test]
    fn unreadable_labels_count_as_unknown() {
        let labels = [(MEMORY, "18446744073709551615"), ("nvidia.com/cuda.driver-version.full", "new"), (PRODUCT, "")];
        assert_eq!(described(&[GPU], &labels), Description { vendor: Some(Vendor::Nvidia), ..Description::default() });
    }
}
