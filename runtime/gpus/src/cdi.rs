//! The GPUs in CDI files, each under one of its names.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
};

use rear_proto::gpu::Vendor;
use serde::Deserialize;

use crate::Problem;

/// The name of the device that stands for all others.
const ALL: &str = "all";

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
}

#[derive(Deserialize)]
struct File {
    kind: String,
    #[serde(default)]
    devices: Vec<Entry>,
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
}

#[derive(Deserialize)]
struct Node {
    path: String,
}

impl NamedGpu {
    /// Returns its name for the engine.
    pub(crate) fn full_name(&self) -> String {
        format!("{}={}", kind(self.vendor), self.name)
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
    let (mut named, mut problems) = (BTreeMap::new(), Vec::new());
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
        for path in paths.iter().filter(|path| path.extension().is_some_and(|it| it == "yaml" || it == "json")) {
            match parse(path) {
                Ok(file) => named.extend(gpus(file).map(|gpu| (gpu.full_name(), gpu))),
                Err(reason) => unreadable(path, reason),
            }
        }
    }
    (distinct(named.into_values().collect()), problems)
}

fn parse(path: &Path) -> Result<File, String> {
    let text = fs::read_to_string(path).map_err(|error| error.to_string())?;
    if path.extension().is_some_and(|it| it == "json") {
        return serde_json::from_str(&text).map_err(|error| error.to_string());
    }
    serde_saphyr::from_str(&text).map_err(|error| error.to_string().lines().next().unwrap_or_default().to_owned())
}

fn gpus(file: File) -> impl Iterator<Item = NamedGpu> {
    let vendor = Vendor::ALL.into_iter().find(|vendor| kind(*vendor) == file.kind);
    file.devices.into_iter().filter(|entry| entry.name != ALL).filter_map(move |Entry { name, container_edits }| {
        let nodes = container_edits.device_nodes.into_iter().map(|node| node.path).collect();
        Some(NamedGpu { vendor: vendor?, name, aliases: Vec::new(), nodes })
    })
}

/// Keeps the longest name of each device: a UUID stays the same after a reboot, and an index doesn't.
fn distinct(mut named: Vec<NamedGpu>) -> Vec<NamedGpu> {
    named.sort_by_key(|gpu| (gpu.vendor, gpu.nodes.clone(), std::cmp::Reverse(gpu.name.len())));
    named.dedup_by(|other, first| {
        let is_same = (other.vendor, &other.nodes) == (first.vendor, &first.nodes);
        first.aliases.extend(is_same.then(|| other.full_name()));
        is_same
    });
    named
}
