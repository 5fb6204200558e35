//! Keeps the provider's files from other domains' containers under Podman.
//!
//! Podman adds the paths in `mounts.conf` and `containers.conf` to every container, and no request turns that off. But a
//! container's own mount replaces Podman's at the same path, so each of these paths gets an empty one: a *cover*. The
//! [trial](crate::trial) finds the paths, and checks that the covers work.

use std::path::{Path, PathBuf};

use bollard::errors::Error;
use bollard::models::HostConfig;
use driver::pod::PodSpec;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::settings::bound;
use crate::engine::Engine;
use crate::engine::errors::NOT_COVERED;

/// The file that covers a single file.
pub(crate) const EMPTY_FILE: &str = "/dev/null";
/// Where Red Hat's systems put the key of their subscription. That may be installed at any time, so the path is always covered.
const SUBSCRIPTION: &str = "/run/secrets";
/// By default, Podman copies the image's files into a tmpfs, and many runtimes follow symlinks out of the container when they do.
const EMPTY_FOLDER_OPTIONS: &str = "rw,notmpcopyup";

/// A path at which Podman mounts something of this machine.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Cover {
    pub(crate) path: String,
    pub(crate) is_folder: bool,
}

/// All covers that a container of another domain needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Covers(Vec<Cover>);

impl Covers {
    pub(crate) fn new(mut found: Vec<Cover>) -> Self {
        if found.iter().all(|cover| cover.path != SUBSCRIPTION) {
            found.push(Cover { path: SUBSCRIPTION.to_owned(), is_folder: true });
        }
        found.sort();
        Self(found)
    }

    /// Returns the end of the digest of a container that has these covers.
    pub(crate) fn suffix(&self) -> String {
        format!("-{}", hex::encode(Sha256::digest(serde_json::json!(self.0).to_string())))
    }

    /// Adds the covers to a container's settings, except where it has a mount of its own.
    pub(crate) fn add_to(&self, host: &mut HostConfig) {
        let mounts = host.mounts.get_or_insert_default();
        let mut taken = Vec::new();
        for target in mounts.iter_mut().filter_map(|mount| mount.target.as_mut()) {
            *target = normalised(target);
            taken.push(target.clone());
        }
        for bind in host.binds.iter_mut().flatten() {
            if let [source, target, options] = bind.split(':').collect::<Vec<_>>()[..] {
                let target = normalised(target);
                *bind = format!("{source}:{target}:{options}");
                taken.push(target);
            }
        }
        for Cover { path, is_folder } in self.0.iter().filter(|cover| !taken.contains(&cover.path)) {
            if *is_folder {
                host.tmpfs.get_or_insert_default().insert(path.clone(), EMPTY_FOLDER_OPTIONS.to_owned());
            } else {
                mounts.push(bound(EMPTY_FILE, path.clone(), true));
            }
        }
    }
}

impl Engine {
    /// Returns whether a pod must be kept from the mounts and variables that the engine adds by default. Docker adds none.
    pub(crate) fn must_cover(&self, spec: &PodSpec) -> bool {
        spec.is_foreign && !self.profile().is_docker
    }

    /// Returns the covers for the containers of a pod, if it needs any.
    ///
    /// # Errors
    /// If it does, and no trial has found covers that work.
    pub(crate) fn covers_for(&self, spec: &PodSpec) -> Result<Option<Covers>, Error> {
        if !self.must_cover(spec) {
            return Ok(None);
        }
        let covers = self.covers.borrow().clone();
        covers.map(Some).ok_or_else(|| Error::DockerStreamError { error: NOT_COVERED.to_owned() })
    }
}

/// Podman compares paths as texts, so it would mount its own `/run/secrets` over a container's `/run/secrets/`.
fn normalised(path: &str) -> String {
    Path::new(path).components().collect::<PathBuf>().to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cover(path: &str, is_folder: bool) -> Cover {
        Cover { path: path.to_owned(), is_folder }
    }

    fn folders(host: &HostConfig) -> Vec<&str> {
        let mut paths: Vec<_> = host.tmpfs.iter().flatten().map(|(path, _)| path.as_str()).collect();
        paths.sort_unstable();
        paths
    }

    #[test]
    fn folders_and_files_are_covered_around_the_secrets_of_a_service() {
        let secret = bound("/volume/password", "/run/secrets/password".to_owned(), true);
        let mut host = HostConfig { mounts: Some(vec![secret.clone()]), ..HostConfig::default() };
        Covers::new(vec![cover("/site", true), cover("/etc/site.key", false)]).add_to(&mut host);
        assert_eq!(folders(&host), ["/run/secrets", "/site"]);
        assert_eq!(host.mounts, Some(vec![secret, bound(EMPTY_FILE, "/etc/site.key".to_owned(), true)]));
    }

    #[test]
    fn own_mount_takes_the_place_of_a_cover_however_its_path_is_spelt() {
        let mut host = HostConfig {
            mounts: Some(vec![bound("/volume", "/run//secrets/".to_owned(), true)]),
            binds: Some(vec!["/folder:/./site/:ro,z".to_owned()]),
            ..HostConfig::default()
        };
        Covers::new(vec![cover("/site", true)]).add_to(&mut host);
        assert!(folders(&host).is_empty());
        assert_eq!(host.mounts, Some(vec![bound("/volume", "/run/secrets".to_owned(), true)]));
        assert_eq!(host.binds, Some(vec!["/folder:/site:ro,z".to_owned()]));
    }
}
