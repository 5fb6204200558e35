//! How a checkpoint holds a task's changes to its working folder, and how they are repeated when the task resumes.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsString,
    fs::{self, File, Permissions},
    io,
    os::unix::fs::{PermissionsExt as _, lchown},
    path::{Path, PathBuf},
};

use rear_proto::workload::Cause;
use rustix::process::{getegid, geteuid};
use serde::{Deserialize, Serialize};
use tempfile::NamedTempFile;

use crate::{
    archive,
    baseline::Baseline,
    folder::{self, Changes, Folder, InputVersion},
    listing::{self, Listing, Stamp},
    parcel::Item,
    process::note,
    result::name_some,
    scratch::{Fallback, Findings},
    state::{Saved, Shared},
    streams::{self, Streams},
    sudo,
};

/// The folder of a checkpoint with the task's outputs.
const OUTPUTS: &str = ".task-outputs";
/// The folder with the other files that it has created or edited.
const SCRATCH: &str = ".task-scratch";
/// The file with the [`Manifest`].
const MANIFEST: &str = ".task-changes";
/// The permissions that a folder gets by default, under either of the usual umasks.
const USUAL_MODES: [u32; 2] = [0o755, 0o775];

/// The advice for a task that fails in its restored folder, before it has saved again.
const UNREPEATABLE: &str = "resuming runs the task's command again in the folder restored from the checkpoint. If the \
    task failed because its first steps can't run twice, make them safe to repeat and pass the new script with \
    `tombolo job retry --in`, or start over with `tombolo job retry --from-start`";
const FRESH_SERVERS: &str = "checkpoints don't save the state of servers that --setup started, so data that the task \
    had stored in such a server may be missing. If the task needs that data, start the server in the task, and keep \
    the server's data in the working folder";

/// What the files of a checkpoint don't show. Names needn't be valid UTF-8.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Manifest {
    /// Folders come before their contents.
    deleted: Vec<OsString>,
    /// The input files that the task has edited or deleted.
    originals: Vec<(OsString, InputVersion)>,
    /// Unusual owners and permissions, by their paths in the worker's folder.
    attributes: Vec<(OsString, Attributes)>,
    fallback: Option<Fallback>,
    findings: Findings,
    streams: Streams,
}

#[derive(Serialize, Deserialize)]
struct Attributes {
    /// `None` for the worker's own user and group.
    owner: Option<(u32, u32)>,
    folder_mode: Option<u32>,
}

impl Attributes {
    fn if_unusual(stamp: &Stamp) -> Option<Self> {
        let owner = Some(stamp.owner).filter(|owner| *owner != (geteuid().as_raw(), getegid().as_raw()));
        let folder_mode =
            Some(stamp.mode & 0o7777).filter(|mode| stamp.modified.is_none() && !USUAL_MODES.contains(mode));
        (owner.is_some() || folder_mode.is_some()).then_some(Self { owner, folder_mode })
    }
}

/// The files of a checkpoint, ready to be packed.
pub(crate) struct Contents {
    pub(crate) items: Vec<Item>,
    _manifest: NamedTempFile,
}

/// How a task has started, if it had a checkpoint.
#[derive(Default)]
pub(crate) struct Resumed {
    notes: Vec<String>,
    /// The checkpoint folder at its start, if its working folder wasn't fresh.
    saved: Option<Listing>,
}

impl Resumed {
    /// Returns the notes for the task's result.
    pub(crate) fn into_notes(mut self, shared: &Shared, failure: Option<Cause>) -> Vec<String> {
        let is_unchanged = |saved| saved == listing::contents(&shared.path("checkpoint"));
        if matches!(failure, Some(Cause::Exited(_))) && self.saved.is_some_and(is_unchanged) {
            self.notes.push(UNREPEATABLE.to_owned());
        }
        self.notes
    }
}

/// Lists the contents of a checkpoint. Fails with `PermissionDenied` if it would be incomplete.
pub(crate) fn contents(
    shared: &Shared,
    saved: &Listing,
    work: Option<&Folder>,
    changes: &Changes,
    fallback: Option<Fallback>,
    findings: Findings,
) -> io::Result<Contents> {
    let nothing = Changes::default();
    let Changes { scratch, deleted, .. } = if fallback.is_none() { changes } else { &nothing };
    let touched = changes.outputs.keys().chain(scratch.keys()).chain(deleted);
    let top = listing::stamp(&shared.path("checkpoint")).ok_or(io::ErrorKind::NotFound)?;
    let mut manifest = Manifest {
        deleted: deleted.iter().map(OsString::from).collect(),
        originals: touched.filter_map(|name| Some((name.into(), work?.input_version(name)?))).collect(),
        attributes: Vec::from_iter(Attributes::if_unusual(&top).map(|attributes| ("checkpoint".into(), attributes))),
        fallback,
        findings,
        streams: shared.state.lock().saved.streams,
    };
    let mut items = Vec::from_iter(streams::items(&shared.path("output")));
    let is_reset = !shared.settings.shares_folder;
    for (root, prefix, listing) in
        [("checkpoint", "", saved), ("work", OUTPUTS, &changes.outputs), ("work", SCRATCH, scratch)]
    {
        for (name, stamp) in listing {
            let path = shared.path(root).join(name);
            ensure_readable(&path)?;
            let is_cleared =
                prefix.is_empty() || prefix == OUTPUTS && work.is_some_and(|work| work.is_new_output(name));
            let may_move = is_reset || is_cleared;
            items.push(Item { path, name: Path::new(prefix).join(name), size: stamp.size, may_move, replaces: None });
            manifest.attributes.extend(
                Attributes::if_unusual(stamp).map(|attributes| (Path::new(root).join(name).into(), attributes)),
            );
        }
    }
    let file = NamedTempFile::new_in(&shared.settings.folder)?;
    let bytes = serde_json::to_vec(&manifest)?;
    fs::write(&file, &bytes)?;
    let size = bytes.len() as u64;
    items.push(Item { path: file.path().into(), name: MANIFEST.into(), size, may_move: true, replaces: None });
    Ok(Contents { items, _manifest: file })
}

pub(crate) fn ensure_readable(path: &Path) -> io::Result<()> {
    if !folder::is_unreadable(path) {
        return Ok(());
    }
    let remedy = "make it readable, or use an image that runs as the owner of that path or as root";
    let message = format!("the image's user can't read {}: {remedy}", path.display());
    Err(io::Error::new(io::ErrorKind::PermissionDenied, message))
}

/// Unpacks the checkpoint that the borrower has sent for a task.
pub(crate) fn restore(
    shared: &Shared,
    task: u32,
    work: Option<&Folder>,
    baseline: Option<&Baseline>,
) -> io::Result<Resumed> {
    let output = shared.path("output");
    shared.state.lock().saved.streams = Streams::starting(&output);
    let Ok(archive) = File::open(shared.restored(task)) else { return Ok(Resumed::default()) };
    let saved = shared.path("checkpoint");
    // Without its name, the archive isn't charged to the job.
    fs::remove_file(shared.restored(task))?;
    archive::unpack(archive, &saved)?;
    let mut manifest = Manifest::default();
    if let Ok(bytes) = fs::read(saved.join(MANIFEST)) {
        fs::remove_file(saved.join(MANIFEST))?;
        manifest = serde_json::from_slice(&bytes)?;
    }
    let logged = |text: String| note(&output, &text).map(|()| text);
    let obstacle = match manifest.fallback {
        Some(Fallback::StartOver) => Some(Fallback::StartOver.report()),
        Some(Fallback::FreshFiles) | None => match work.zip(baseline) {
            Some((work, baseline)) => spare_servers(&saved, &manifest, work, baseline)?,
            None => None,
        },
    };
    if let Some(obstacle) = obstacle {
        folder::empty(&saved)?;
        return Ok(Resumed { notes: vec![logged(obstacle)?], saved: None });
    }
    let streams = manifest.streams.restore(&saved, &output)?;
    let mut notes = work.map(|work| repeat_changes(&saved, &manifest, work)).transpose()?.unwrap_or_default();
    restore_attributes(&shared.settings.folder, &manifest);
    let mut state = Saved { listing: listing::contents(&saved), streams, ..Saved::default() };
    state.scratch.findings = manifest.findings;
    state.scratch.findings.was_refreshed |= manifest.fallback.is_some();
    let summary = if state.scratch.findings.was_refreshed {
        logged(Fallback::FreshFiles.report())?
    } else {
        "resumed from a checkpoint, with its working folder as it was at that checkpoint".to_owned()
    };
    notes.insert(0, summary);
    if baseline.and_then(Baseline::servers).is_some() {
        notes.push(logged(FRESH_SERVERS.to_owned())?);
    }
    let saved = work.filter(|work| work.changes() != Changes::default()).map(|_| state.listing.clone());
    shared.state.lock().saved = state;
    Ok(Resumed { notes, saved })
}

/// Drops the logs of the setup's servers from a checkpoint. Returns why the task must start over if it would replace other files
/// that they may rely on.
fn spare_servers(saved: &Path, manifest: &Manifest, work: &Folder, baseline: &Baseline) -> io::Result<Option<String>> {
    let Some(servers) = baseline.servers() else { return Ok(None) };
    let logs = servers.logs();
    let open = servers.written_files().known;
    let mut changed = Vec::from_iter(manifest.deleted.iter().map(PathBuf::from));
    changed.retain(|name| baseline.concerns_server(&work.path.join(name)));
    for part in [SCRATCH, OUTPUTS] {
        for (name, _) in listing::contents(&saved.join(part)).into_iter().filter(|content| content.1.modified.is_some())
        {
            let path = work.path.join(&name);
            // A setup often creates the folder for the outputs.
            let is_new_output = part == OUTPUTS && !work.had(&name);
            if logs.contains(&path) {
                fs::remove_file(saved.join(part).join(name))?;
            } else if open.contains(&path) || !is_new_output && baseline.concerns_server(&path) {
                changed.push(name);
            }
        }
    }
    Ok(name_some(&changed).map(|names| {
        format!(
            "started over instead of resuming, because restoring the checkpoint would change files ({names}) that a \
             server started by --setup may be using: start the server in the task, not in --setup"
        )
    }))
}

/// Applies a checkpoint to the working folder. Returns notes about the files that a retry has changed too.
fn repeat_changes(saved: &Path, manifest: &Manifest, work: &Folder) -> io::Result<Vec<String>> {
    let originals: BTreeMap<_, _> =
        manifest.originals.iter().map(|(name, original)| (Path::new(name), *original)).collect();
    let is_replaced = |name: &Path| work.input_version(name) != originals.get(name).copied();
    let mut replaced = BTreeSet::new();
    let mut overwritten = Vec::new();
    for name in manifest.deleted.iter().rev().map(Path::new).filter(|name| work.had(name)) {
        let path = work.path.join(name);
        if is_replaced(name) {
            replaced.insert(name.to_owned());
        } else if folder::is_cache(&path) || path.is_symlink() || listing::contents(&path).is_empty() {
            folder::remove_any(&path)?;
        }
    }
    for part in [SCRATCH, OUTPUTS].map(|name| saved.join(name)).iter().filter(|part| part.exists()) {
        for name in listing::contents(part).into_keys().filter(|name| is_replaced(name)) {
            // New input often includes the outputs of the failed run, which are ahead of the checkpoint.
            if part.ends_with(OUTPUTS) && (work.is_named(&name) || !originals.contains_key(&*name)) {
                overwritten.push(name);
            } else {
                folder::remove_any(&part.join(&name))?;
                replaced.insert(name);
            }
        }
        folder::merge(part, &work.path)?;
    }
    work.note_unseen(&overwritten);
    let replaced = name_some(&Vec::from_iter(replaced)).map(|names| {
        format!(
            "some input files ({names}) have changed since the checkpoint, so their new versions replaced the task's \
             own copies"
        )
    });
    let overwritten = name_some(&overwritten)
        .map(|names| format!("the checkpoint's outputs ({names}) replaced the input files with the same names"));
    Ok(replaced.into_iter().chain(overwritten).collect())
}

/// Restores owners and permissions, as far as the worker is allowed to.
fn restore_attributes(root: &Path, manifest: &Manifest) {
    let mut denied = BTreeMap::<_, Vec<_>>::new();
    let mut present = Listing::new();
    if !manifest.attributes.is_empty() {
        // Unlike the manifest's names, a listing never leads out of the folder.
        present = listing::contents(root);
    }
    for (name, attributes) in manifest.attributes.iter().rev() {
        let Some(stamp) = present.get(Path::new(name)) else { continue };
        let path = root.join(name);
        if let Some(mode) = attributes.folder_mode.filter(|_| stamp.modified.is_none()) {
            let _ = fs::set_permissions(&path, Permissions::from_mode(mode));
        }
        if let Some(owner) = attributes.owner.filter(|owner| lchown(&path, Some(owner.0), Some(owner.1)).is_err()) {
            denied.entry(owner).or_default().push(path);
        }
    }
    denied.iter().for_each(|(owner, paths)| sudo::give(paths, *owner));
}
