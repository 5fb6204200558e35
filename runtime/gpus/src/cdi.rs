//! The GPUs in CDI files, each under one of its names.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use rear_proto::gpu::Vendor;
use serde::Deserialize;

use crate::Problem;

/// The name of the device that stands for all others.
pub(crate) const ALL: &str = "all";
/// The permission bits that let every user read and write a file.
const OPEN_TO_ALL: u32 = 0o006;

/// A GPU in a CDI file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NamedGpu {
    pub(crate) vendor: Vendor,
    /// Its name in the file, such as `0` or `GPU-…`.
    pub(crate) name: String,
    /// Its other names for the engine.
    pub(crate) aliases: Vec<String>,
    /// Its own device files, as a container sees them.
    pub(crate) nodes: BTreeSet<String>,
    /// The groups that a user needs to open those files, and the ones that all cards share.
    pub(crate) groups: BTreeSet<u32>,
    /// Its CDI file, if that gives it an [unsafe hook](Hook::is_unsafe).
    pub(crate) unsafe_file: Option<PathBuf>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct File {
    kind: String,
    #[serde(default)]
    devices: Vec<Entry>,
    #[serde(default)]
    container_edits: Edits,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Entry {
    name: String,
    #[serde(default)]
    container_edits: Edits,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Edits {
    #[serde(default)]
    device_nodes: Vec<Node>,
    #[serde(default)]
    additional_gids: Vec<u32>,
    #[serde(default)]
    hooks: Vec<Hook>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Hook {
    hook_name: String,
    env: Option<Vec<String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Node {
    path: String,
    host_path: Option<String>,
    file_mode: Option<u32>,
    gid: Option<u32>,
}

impl Edits {
    fn groups(&self) -> impl Iterator<Item = u32> {
        // Docker before 29.5 ignores `additionalGids`.
        self.device_nodes
            .iter()
            .filter_map(Node::group)
            .chain(self.additional_gids.iter().copied())
            .filter(|gid| *gid != 0)
    }
}

impl Hook {
    /// Such a hook runs on the machine, in the image's folder. Without variables of its own it gets the container's, so an image
    /// can make it load a library with `LD_PRELOAD` (CVE-2025-23266).
    fn is_unsafe(&self) -> bool {
        self.hook_name == "createContainer" && self.env.as_ref().is_none_or(Vec::is_empty)
    }
}

impl Node {
    /// Returns its group, unless every user may open it.
    fn group(&self) -> Option<u32> {
        let file = fs::metadata(self.host_path.as_ref().unwrap_or(&self.path)).ok();
        let mode = self.file_mode.or(file.as_ref().map(fs::Metadata::mode)).unwrap_or_default();
        self.gid.or(file.map(|file| file.gid())).filter(|_| mode & OPEN_TO_ALL != OPEN_TO_ALL)
    }
}

impl File {
    fn vendor(&self) -> Option<Vendor> {
        Vendor::ALL.into_iter().find(|vendor| kind(*vendor) == self.kind)
    }
}

impl NamedGpu {
    /// Returns its name for the engine.
    pub(crate) fn full_name(&self) -> String {
        format!("{}={}", kind(self.vendor), self.name)
    }

    /// Returns whether one of some names for the engine is its own.
    pub(crate) fn is_among(&self, names: &[String]) -> bool {
        self.aliases.iter().chain([&self.full_name()]).any(|name| names.contains(name))
    }

    /// Returns the number of its device file that begins with `prefix`.
    pub(crate) fn number(&self, prefix: &str) -> Option<u32> {
        self.nodes.iter().find_map(|path| path.strip_prefix(prefix)?.parse().ok())
    }
}

fn kind(vendor: Vendor) -> String {
    format!("{}.com/gpu", vendor.name())
}

/// Reads the files in some folders.
pub(crate) fn read(folders: &[PathBuf]) -> (Vec<NamedGpu>, Vec<Problem>) {
    let mut named = BTreeMap::new();
    let mut problems = Vec::new();
    let mut unreadable =
        |path: &Path, reason: String| problems.push(Problem::UnreadableFile { path: path.to_owned(), reason });
    for folder in folders {
        let paths: BTreeSet<_> = match fs::read_dir(folder) {
            Ok(entries) => entries.flatten().map(|entry| entry.path()).collect(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => {
                unreadable(folder, error.to_string());
                continue;
            }
        };
        for path in paths
            .iter()
            .filter(|path| path.extension().is_some_and(|extension| extension == "yaml" || extension == "json"))
        {
            match parse(path) {
                Ok(file) if file.vendor().is_some() && file.devices.is_empty() => {
                    unreadable(path, "it lists no devices".to_owned())
                }
                Ok(file) => named.extend(gpus(file, path).map(|gpu| (gpu.full_name(), gpu))),
                Err(reason) => unreadable(path, reason),
            }
        }
    }
    let named = distinct(named.into_values().collect());
    let unsafe_files: BTreeSet<_> = named.iter().filter_map(|gpu| gpu.unsafe_file.clone()).collect();
    problems.extend(unsafe_files.into_iter().map(Problem::UnsafeHooks));
    (named, problems)
}

fn parse(path: &Path) -> Result<File, String> {
    let text = fs::read_to_string(path).map_err(|error| error.to_string())?;
    if path.extension().is_some_and(|extension| extension == "json") {
        return serde_json::from_str(&text).map_err(|error| error.to_string());
    }
    serde_saphyr::from_str(&text).map_err(|error| error.to_string().lines().next().unwrap_or_default().to_owned())
}

fn gpus(file: File, path: &Path) -> impl Iterator<Item = NamedGpu> {
    let vendor = file.vendor();
    file.devices.into_iter().filter_map(move |Entry { name, container_edits }| {
        let groups = container_edits.groups().chain(file.container_edits.groups()).collect();
        let is_unsafe = container_edits.hooks.iter().chain(&file.container_edits.hooks).any(Hook::is_unsafe);
        let unsafe_file = is_unsafe.then(|| path.to_owned());
        let nodes = container_edits.device_nodes.into_iter().map(|node| node.path).collect();
        Some(NamedGpu { vendor: vendor?, name, aliases: Vec::new(), nodes, groups, unsafe_file })
    })
}

/// Keeps the longest name of each device: a UUID stays the same after a reboot, and an index doesn't.
fn distinct(mut named: Vec<NamedGpu>) -> Vec<NamedGpu> {
    // WSL 2 can't separate its cards, so `all` is its only device.
    let separate: BTreeSet<_> = named.iter().filter(|gpu| gpu.name != ALL).map(|gpu| gpu.vendor).collect();
    named.retain(|gpu| gpu.name != ALL || !separate.contains(&gpu.vendor));
    named.sort_by_key(|gpu| (gpu.vendor, gpu.nodes.clone(), std::cmp::Reverse(gpu.name.len())));
    named.dedup_by(|other, first| {
        let is_same = (other.vendor, &other.nodes) == (first.vendor, &first.nodes);
        if is_same {
            first.aliases.push(other.full_name());
            first.unsafe_file = first.unsafe_file.take().or(other.unsafe_file.take());
        }
        is_same
    });
    named
}
