//! Writes the outputs of a task. They come from a provider, so only plain files and folders that the task has declared are written.
//!
//! Files have temporary names until the whole result is known to be good. An engine that resumes trusts what it finds.

use std::{
    collections::{BTreeMap, btree_map},
    fs::{File, Permissions},
    io::{self, BufWriter, Read, Write as _},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail};
use archive::Kind;
use client::text::listed;
use tree::{Attributes, Entry, Sink};

use crate::{
    folders::{Destination, Folders},
    pattern::Pattern,
    task::{Output, OutputFileLog, Task},
};

/// The most bytes of the paths and URLs in a task's log.
const MAX_LISTED: usize = 4 << 20;
/// Cromwell fails a call whose log has a larger size.
const MAX_LISTED_SIZE: u64 = i32::MAX as u64;
/// The size of each write.
const BUFFER: usize = 256 << 10;

/// The outputs of one task. Dropping it removes those that it hasn't [published](Self::publish).
pub(crate) struct Delivery<'a> {
    task: &'a Task,
    folders: &'a Folders,
    /// One for each output.
    targets: Vec<Target<'a>>,
    /// By the named folders.
    sinks: BTreeMap<PathBuf, Sink>,
}

/// What a delivery has written.
#[derive(Default)]
pub(crate) struct Delivered {
    pub(crate) files: Vec<OutputFileLog>,
    pub(crate) notes: Vec<String>,
}

struct Target<'a> {
    output: &'a Output,
    wildcards: Option<(Pattern, &'a Path)>,
    destination: Destination,
    staged: Vec<Staged>,
}

/// A file or a folder that waits for its name.
struct Staged {
    /// Its path in the container.
    path: PathBuf,
    /// Its path below the output's URL.
    below: PathBuf,
    /// The temporary name of a file.
    temporary: Option<PathBuf>,
    size: u64,
}

impl<'a> Delivery<'a> {
    pub(crate) fn new(task: &'a Task, folders: &'a Folders) -> anyhow::Result<Self> {
        let mut targets = Vec::new();
        for output in &task.outputs {
            let destination = folders.destination(&output.url)?;
            targets.push(Target { output, wildcards: output.wildcards(), destination, staged: Vec::new() });
        }
        Ok(Self { task, folders, targets, sinks: BTreeMap::new() })
    }

    /// Takes what the script has collected for the output with an index, and had this path in the container.
    pub(crate) fn stage(&mut self, index: usize, path: PathBuf, entry: archive::Entry<'_>) -> anyhow::Result<()> {
        let Some(target) = self.targets.get_mut(index) else { return Ok(()) };
        let Some(below) = target.below(&path) else { return Ok(()) };
        let Destination { root, existing, .. } = &target.destination;
        let destination = root.join(target.path_of(&below));
        self.folders.writable_root(&destination)?;

        let temporary = match entry.kind {
            Kind::Folder => None,
            Kind::File => Some(existing.join(format!(".tombolo-{}-{index}-{}", self.task.id, target.staged.len()))),
            Kind::Symlink(_) | Kind::HardLink(_) | Kind::Special | Kind::Outside => {
                bail!("the output {} is neither a file nor a folder", path.display())
            }
        };
        if let Some(temporary) = &temporary {
            let is_program = entry.mode.is_some_and(|mode| mode & 0o100 != 0);
            // The user's umask decides on the permissions.
            let attributes = Attributes { mode: None, ..Entry::from(&entry).attributes };
            let file = Entry { attributes, ..Entry::new(temporary, Kind::File) };
            let sink = sink_of(&mut self.sinks, root)?;
            let written = sink.create_with(&file, &mut |file| fill(file, &mut *entry.content, is_program));
            written.with_context(|| unwritable(&destination))?;
        }
        target.staged.push(Staged { path, below, temporary, size: entry.size });
        Ok(())
    }

    /// Gives all outputs their names, and waits until they are on the disk.
    pub(crate) fn publish(mut self) -> anyhow::Result<Delivered> {
        // Engines declare the file with the exit code before the task's own outputs, and take it as a sign that those are whole.
        for target in self.targets.iter().rev() {
            let root = &target.destination.root;
            let sink = sink_of(&mut self.sinks, root)?;
            for staged in &target.staged {
                let path = target.path_of(&staged.below);
                let published = match &staged.temporary {
                    Some(temporary) => sink.rename(temporary, &path),
                    None => sink.create(&Entry::new(&path, Kind::Folder), io::empty()),
                };
                published.with_context(|| unwritable(&root.join(path)))?;
            }
        }
        for root in self.sinks.keys() {
            let synced = File::open(root).and_then(|folder| system::files::sync_file_system(&folder));
            synced.with_context(|| unwritable(root))?;
        }
        Ok(describe(&std::mem::take(&mut self.targets)))
    }
}

impl Drop for Delivery<'_> {
    fn drop(&mut self) {
        for target in &self.targets {
            let Some(sink) = self.sinks.get_mut(&target.destination.root) else { continue };
            for temporary in target.staged.iter().filter_map(|staged| staged.temporary.as_ref()) {
                let _ = sink.remove(temporary);
            }
        }
    }
}

impl Target<'_> {
    /// Returns the path below the URL for a path in the container; `None` if the output doesn't include it.
    fn below(&self, path: &Path) -> Option<PathBuf> {
        let prefix = match &self.wildcards {
            Some((pattern, prefix)) => pattern.covers(path).then_some(*prefix)?,
            None => Path::new(&self.output.path),
        };
        path.strip_prefix(prefix).ok().map(Path::to_owned)
    }

    /// Returns the path in the named folder.
    fn path_of(&self, below: &Path) -> PathBuf {
        self.destination.path.iter().chain(below).collect()
    }
}

fn sink_of<'a>(sinks: &'a mut BTreeMap<PathBuf, Sink>, root: &Path) -> anyhow::Result<&'a mut Sink> {
    Ok(match sinks.entry(root.to_owned()) {
        btree_map::Entry::Occupied(known) => known.into_mut(),
        btree_map::Entry::Vacant(new) => new.insert(Sink::exact(root).with_context(|| unwritable(root))?),
    })
}

fn fill(file: &File, content: &mut dyn Read, is_program: bool) -> io::Result<()> {
    let mut writer = BufWriter::with_capacity(BUFFER, file);
    io::copy(content, &mut writer)?;
    writer.flush()?;
    if is_program {
        let mode = file.metadata()?.permissions().mode();
        // Some file systems have no permissions.
        let _ = file.set_permissions(Permissions::from_mode(mode | ((mode & 0o444) >> 2)));
    }
    Ok(())
}

fn describe(targets: &[Target<'_>]) -> Delivered {
    let mut delivered = Delivered::default();
    let mut missing = Vec::new();
    let mut unlisted = Vec::new();
    let mut bytes = 0;
    for Target { output, wildcards, staged, .. } in targets {
        if staged.is_empty() && wildcards.is_none() {
            missing.push(output.path.clone());
        }
        for Staged { path, below, size, .. } in staged.iter().filter(|staged| staged.temporary.is_some()) {
            let path = path.display().to_string();
            let mut url = output.url.clone();
            if !below.is_empty() {
                url = format!("{}/{}", url.trim_end_matches('/'), below.display());
            }
            bytes += path.len() + url.len();
            if bytes > MAX_LISTED || *size > MAX_LISTED_SIZE {
                unlisted.push(path);
            } else {
                delivered.files.push(OutputFileLog { url, path, size_bytes: size.to_string() });
            }
        }
    }
    // Cromwell declares optional outputs like all others, and checks them itself.
    if !missing.is_empty() {
        delivered.notes.push(format!("the task has not written these outputs: {}", listed(&missing)));
    }
    if !unlisted.is_empty() {
        delivered
            .notes
            .push(format!("also wrote outputs that are too large or too many to list: {}", listed(&unlisted)));
    }
    delivered
}

fn unwritable(path: &Path) -> String {
    format!("cannot write {}", path.display())
}
