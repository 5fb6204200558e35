//! The names of NVIDIA's Multi-Instance GPU (MIG) slices.

use kernel::Quantity;

/// The start of a slice's resource name in Kubernetes. The name of its profile follows.
pub const RESOURCE_PREFIX: &str = "nvidia.com/mig-";

/// Returns the memory in the name of a profile, such as `1g.5gb`, `1c.3g.20gb` or `1g.10gb+me`.
pub fn memory(profile: &str) -> Option<Quantity> {
    let gibibytes: u16 = profile.split(['.', '+', '-']).find_map(|part| part.strip_suffix("gb")?.parse().ok())?;
    Some(Quantity::bytes(u64::from(gibibytes) << 30))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_read_from_every_form_of_profile() {
        for profile in ["1g.10gb", "1c.2g.10gb", "1g.10gb+me", "1g.10gb.me", "1g.10gb-me"] {
            assert_eq!(memory(profile), Some(Quantity::bytes(10 << 30)), "{profile}");
        }
        for profile in ["", "1g", "1g.gb", "1g.99999999999gb"] {
            assert_eq!(memory(profile), None, "{profile}");
        }
    }
}
