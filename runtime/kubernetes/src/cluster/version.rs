//! The version of a cluster, on which some of its features depend.

use k8s_openapi::apimachinery::pkg::version::Info;

/// The version of a cluster: 1.`minor`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct ClusterVersion {
    /// The second number.
    pub minor: u32,
}

impl ClusterVersion {
    /// The first version that runs sidecars.
    pub(crate) const SIDECARS: Self = Self { minor: 29 };
    /// The first version in which containers can wait before their stop without a program for that.
    pub(crate) const SLEEP: Self = Self { minor: 30 };
    /// The first version with the stable objects of dynamic resource allocation.
    pub(crate) const DYNAMIC_RESOURCES: Self = Self { minor: 34 };

    /// Reads the version. Clouds append a sign to the number, such as `30+`.
    pub fn of(info: &Info) -> Self {
        let digits: String = info.minor.chars().take_while(char::is_ascii_digit).collect();
        Self { minor: digits.parse().unwrap_or_default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_of_a_cloud_is_read_without_its_sign() {
        let version = |minor: &str| ClusterVersion::of(&Info { minor: minor.to_owned(), ..Info::default() }).minor;
        assert_eq!([version("20"), version("30+")], [20, 30]);
    }
}
