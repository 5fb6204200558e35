//! Finds the architectures that can run the images of the library.

use std::{collections::BTreeSet, time::Duration};

use blob_store::manifest::{Descriptor, MAX_BYTES, Manifest};
use containers::native_hosts;
use orchestrator::intent::Image;
use rear_proto::library::{Blob, Reference};

use super::Library;

/// How long a submission waits for an image's configuration from another node. Without it, only the provider checks the image.
const CONFIG_TIMEOUT: Duration = Duration::from_secs(5);

impl Library {
    /// Returns the architectures that can run all pinned images of a workload; none if they are unknown.
    pub(super) async fn architectures(&self, image: &Image) -> Vec<String> {
        let mut each = Vec::new();
        for reference in image.references() {
            each.extend(self.hosts(reference).await.filter(|hosts| !hosts.is_empty()));
        }
        each.into_iter().reduce(|one, other| &one & &other).into_iter().flatten().map(str::to_owned).collect()
    }

    async fn hosts(&self, reference: &str) -> Option<BTreeSet<&'static str>> {
        let reference: Reference = Some(reference).filter(|text| Reference::is_one(text))?.parse().ok()?;
        let manifest = self.manifest_of(&reference.item, reference.manifest()?).await.ok()?;
        let Some(Descriptor { digest, size, .. }) = manifest.config else { return Some(index_hosts(&manifest)) };
        let blob = (size <= MAX_BYTES as u64).then_some(Blob { digest, size })?;
        tokio::time::timeout(CONFIG_TIMEOUT, self.bring(&reference.item, blob)).await.ok()?.ok()?;
        let config: serde_json::Value = serde_json::from_slice(&self.manifest(digest).await?).ok()?;
        Some(native_hosts(config.get("architecture")?.as_str()?).iter().copied().collect())
    }
}

/// Returns the image of an index that suits a machine best.
pub(super) fn choose<'a>(index: &'a Manifest, host: &str) -> Option<&'a Descriptor> {
    let suitable = images(index).filter(|(built_for, _)| *built_for == host || native_hosts(built_for).contains(&host));
    suitable.min_by_key(|(built_for, _)| *built_for != host).map(|(_, image)| image)
}

fn index_hosts(index: &Manifest) -> BTreeSet<&'static str> {
    images(index).flat_map(|(architecture, _)| native_hosts(architecture)).copied().collect()
}

/// Returns the Linux images of an index with their architectures. Attestations have the platform `unknown/unknown`.
fn images(index: &Manifest) -> impl Iterator<Item = (&str, &Descriptor)> {
    index.manifests.iter().filter_map(|manifest| Some((manifest.platform.as_ref()?.strip_prefix("linux/")?, manifest)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn index(platforms: &[(&str, &str)]) -> Manifest {
        let digest = format!("sha256:{}", "0".repeat(64));
        let entry = |(os, architecture): &(&str, &str)| {
            let platform = json!({ "os": os, "architecture": architecture });
            json!({ "mediaType": "", "digest": digest, "size": 1, "platform": platform })
        };
        let manifests: Vec<_> = platforms.iter().map(entry).collect();
        Manifest::parse(json!({ "schemaVersion": 2, "manifests": manifests }).to_string().as_bytes()).unwrap()
    }

    #[test]
    fn attestations_and_other_systems_are_ignored() {
        let index = index(&[("linux", "arm64"), ("unknown", "unknown"), ("windows", "amd64")]);
        assert_eq!((index_hosts(&index), choose(&index, "amd64")), (["arm64"].into(), None));
    }

    #[test]
    fn machine_prefers_its_own_architecture_to_a_compatible_one() {
        let index = index(&[("linux", "386"), ("linux", "amd64"), ("linux", "arm")]);
        let chosen = ["amd64", "arm64"].map(|host| choose(&index, host)?.platform.as_deref());
        assert_eq!(chosen, [Some("linux/amd64"), Some("linux/arm")]);
    }
}
