//! The place of an image in its registry.

use driver::image::{DEFAULT_REGISTRY, registry_of};

/// The parts of a reference.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ImageName<'a> {
    /// The host of the registry's API, with its port if it has one.
    pub(super) host: &'a str,
    pub(super) repository: String,
    /// Its digest, or else its tag.
    pub(super) version: &'a str,
}

impl<'a> ImageName<'a> {
    pub(super) fn parse(reference: &'a str) -> Self {
        let registry = registry_of(reference);
        let rest = reference.strip_prefix(registry).and_then(|rest| rest.strip_prefix('/')).unwrap_or(reference);
        let (name, digest) = rest.split_once('@').map_or((rest, None), |(name, digest)| (name, Some(digest)));
        let (name, tag) = name.split_once(':').unwrap_or((name, "latest"));
        let is_hub = matches!(registry, DEFAULT_REGISTRY | "index.docker.io");
        Self {
            host: if is_hub { "registry-1.docker.io" } else { registry },
            repository: if is_hub && !name.contains('/') { format!("library/{name}") } else { name.to_owned() },
            version: digest.unwrap_or(tag),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_have_the_defaults_of_docker() {
        for (reference, host, repository, version) in [
            ("nginx", "registry-1.docker.io", "library/nginx", "latest"),
            ("docker.io/grafana/loki:3", "registry-1.docker.io", "grafana/loki", "3"),
            ("lan:5000/web:1@sha256:00", "lan:5000", "web", "sha256:00"),
        ] {
            assert_eq!(ImageName::parse(reference), ImageName { host, repository: repository.to_owned(), version });
        }
    }
}
