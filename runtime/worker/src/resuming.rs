//! How a checkpoint holds a task's changes to its working folder, and how they are repeated when the task resumes.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsString,
    fs::{self, File, Permissions},
    io,
    os::unix::fs::{PermissionsExt as _, lchown},
    path::{Path, PathBuf},
    sync::Arc,
};

use kernel::Span;
use rear_proto::workload::Cause;
use rustix::process::{getegid, geteuid};
use serde::{Deserialize, Serialize};
use tree::Index;

use crate::{
    archive,
    baseline::Baseline,
    delta::{INDEX, MANIFEST, OUTPUTS, SCRATCH, Stage, Summary, Tally},
    disk,
    folder::{Changes, Folder, InputVersion},
    listing::{self, Listing, Stamp},
    parcel::Item,
    process::note,
    result::name_some,
    state::{Saved, Shared},
    streams::{self, Streams},
    sudo, wanted,
};

/// The file of the checkpoint folder by which a shell knows that it has run before. It is empty, or describes a small checkpoint.
pub(crate) const MARKER: &str = "session";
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
pub(crate) struct Manifest {
    /// Folders come before their contents.
    deleted: Vec<OsString>,
    /// The input files that the task has edited or deleted.
    originals: Vec<(OsString, InputVersion)>,
    /// Unusual owners and permissions, by their paths in the worker's folder.
    attributes: Vec<(OsString, Attributes)>,
    /// The names of some scratch files that it lacks.
    pub(crate) lacks: Option<String>,
    /// Only in checkpoints of version 0.6 that lack all their scratch files.
    fallback: Option<Fallback>,
    streams: Streams,
}

/// How a task continues without its scratch files.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Fallback {
    FreshFiles,
    StartOver,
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
    pub(crate) manifest: Manifest,
    pub(crate) summary: Summary,
}

/// How a task has started, if it had a checkpoint.
#[derive(Default)]
pub(crate) struct Resumed {
    /// Whether it has the files of that checkpoint.
    pub(crate) has_files: bool,
    notes: Vec<String>,
    /// The watched files at its start, if its working folder wasn't fresh.
    saved: Option<Listing>,
}

impl Resumed {
    /// Returns the notes for the task's result.
    pub(crate) fn into_notes(mut self, shared: &Shared, work: Option<&Folder>, failure: Option<Cause>) -> Vec<String> {
        let is_unchanged = |saved| saved == watched(shared, work);
        if matches!(failure, Some(Cause::Exited(_))) && self.saved.is_some_and(is_unchanged) {
            self.notes.push(UNREPEATABLE.to_owned());
        }
        self.notes
    }
}

/// Reads a checkpoint's manifest. Returns the digests of the input files that the task has edited or deleted.
///
/// # Errors
/// If it can't be read.
pub fn edited_inputs(manifest: impl io::Read) -> io::Result<BTreeMap<PathBuf, kernel::Digest>> {
    let Manifest { originals, .. } = serde_json::from_reader(io::BufReader::new(manifest))?;
    Ok(originals.into_iter().filter_map(|(name, (_, digest))| Some((name.into(), digest?))).collect())
}

/// Returns whether the next run of a task with this checkpoint folder continues from its files.
pub(crate) fn resumes(shared: &Shared, saved: &Listing) -> bool {
    !saved.is_empty() || shared.state.lock().resumes()
}

/// Returns the files whose changes lead to a checkpoint, by their absolute paths.
pub(crate) fn watched(shared: &Shared, work: Option<&Folder>) -> Listing {
    let resumes = shared.state.lock().resumes();
    let changes = work.filter(|_| resumes).map(Folder::changes).unwrap_or_default();
    watched_among(shared, &listing::contents(&shared.path("checkpoint")), work, &changes)
}

/// The same, for files that have been listed already.
pub(crate) fn watched_among(shared: &Shared, saved: &Listing, work: Option<&Folder>, changes: &Changes) -> Listing {
    let folder = shared.path("checkpoint");
    let mut watched = Listing::from_iter(saved.iter().map(|(name, stamp)| (folder.join(name), *stamp)));
    let resumes = shared.state.lock().resumes();
    if let Some(work) = work.filter(|_| resumes) {
        watched
            .extend(changes.outputs.iter().chain(&changes.scratch).map(|(name, stamp)| (work.path.join(name), *stamp)));
        watched.extend(changes.deleted.iter().map(|name| (work.path.join(name), Stamp::default())));
    }
    watched
}

/// Lists the contents of a checkpoint. Fails with `PermissionDenied` if it would be incomplete.
pub(crate) fn contents(
    shared: &Shared,
    saved: &Listing,
    work: Option<&Folder>,
    changes: &Changes,
    stage: Stage,
) -> io::Result<Contents> {
    let Changes { outputs, scratch, deleted } = changes;
    let touched = outputs.keys().chain(scratch.keys()).chain(deleted);
    let folder = shared.path("checkpoint");
    let top = listing::stamp(&folder).ok_or(io::ErrorKind::NotFound)?;
    let mut manifest = Manifest {
        deleted: deleted.iter().map(OsString::from).collect(),
        originals: touched.filter_map(|name| Some((name.into(), work?.input_version(name)?))).collect(),
        attributes: Vec::from_iter(Attributes::if_unusual(&top).map(|attributes| ("checkpoint".into(), attributes))),
        streams: shared.state.lock().saved.streams,
        ..Manifest::default()
    };
    let resumes = shared.settings.is_shell || resumes(shared, saved);
    let mut items = Vec::new();
    if resumes || matches!(stage, Stage::Interrupted | Stage::Failed) {
        items.extend(streams::items(&shared.path("output")));
    }
    let mut unique = Tally::default();
    let is_reset = work.is_some_and(|work| work.is_reset(&shared.settings));
    for (root, prefix, listing) in [("checkpoint", "", saved), ("work", SCRATCH, scratch), ("work", OUTPUTS, outputs)] {
        let source = work.filter(|_| !prefix.is_empty()).map_or(&folder, |work| &work.path);
        for (name, stamp) in listing {
            let path = source.join(name);
            ensure_readable(&path)?;
            let is_marker = prefix.is_empty() && shared.settings.is_shell && name == Path::new(MARKER);
            if stamp.is_file_or_link() && !is_marker && !(prefix == OUTPUTS && stage.has_ended()) {
                let shown = if prefix.is_empty() { Path::new("$TOMBOLO_CHECKPOINT") } else { Path::new("") };
                unique.add(&shown.join(name), stamp.size);
            }
            let is_cleared =
                prefix.is_empty() || prefix == OUTPUTS && work.is_some_and(|work| work.is_new_output(name));
            let may_move = is_reset || is_cleared;
            items.push(Item { path, name: Path::new(prefix).join(name), size: stamp.size, may_move, replaces: None });
            manifest.attributes.extend(
                Attributes::if_unusual(stamp).map(|attributes| (Path::new(root).join(name).into(), attributes)),
            );
        }
    }
    Ok(Contents { items, manifest, summary: Summary { stage, resumes, duration: Span::default(), unique } })
}

pub(crate) fn ensure_readable(path: &Path) -> io::Result<()> {
    if !disk::is_unreadable(path) {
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
    let manifest = take_file(&saved.join(MANIFEST))?.map(|bytes| serde_json::from_slice(&bytes)).transpose()?;
    let manifest: Manifest = manifest.unwrap_or_default();
    let base = Index::decode(take_file(&saved.join(INDEX))?.unwrap_or_default())?;
    let logged = |text: String| note(&output, &text).map(|()| text);

    let obstacle = match (manifest.fallback, work.zip(baseline)) {
        (Some(Fallback::StartOver), _) => Some(
            "started over instead of resuming, because the checkpoint lacks the files that aren't outputs".to_owned(),
        ),
        (_, Some((work, baseline))) => spare_servers(&saved, &manifest, work, baseline)?,
        (_, None) => None,
    };
    if let Some(obstacle) = obstacle {
        disk::empty(&saved)?;
        return Ok(Resumed { notes: vec![logged(obstacle)?], ..Resumed::default() });
    }
    let streams = manifest.streams.restore(&saved, &output)?;
    let mut notes = work.map(|work| repeat_changes(&saved, &manifest, work)).transpose()?.unwrap_or_default();
    restore_attributes(&shared.settings.folder, &manifest);
    let state = Saved { listing: watched(shared, work), streams, base: Arc::new(base), ..Saved::default() };
    note(&output, "resuming from a checkpoint")?;
    let lacks = manifest.lacks.or_else(|| manifest.fallback.map(|_| "all that aren't outputs".to_owned()));
    let summary = match lacks {
        Some(names) => logged(format!(
            "resumed without some files ({names}): check that nothing is missing or was processed twice"
        ))?,
        None => "resumed from a checkpoint, with its working folder as it was at that checkpoint".to_owned(),
    };
    notes.insert(0, summary);
    if baseline.and_then(Baseline::servers).is_some() {
        notes.push(logged(FRESH_SERVERS.to_owned())?);
    }
    let saved = work.filter(|work| work.changes() != Changes::default()).map(|_| state.listing.clone());
    shared.state.lock().saved = state;
    Ok(Resumed { has_files: true, notes, saved })
}

/// Reads and removes a file, if there is one.
fn take_file(path: &Path) -> io::Result<Option<Vec<u8>>> {
    let Ok(bytes) = fs::read(path) else { return Ok(None) };
    fs::remove_file(path).map(|()| Some(bytes))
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
        } else if wanted::is_cache(&path) || path.is_symlink() || listing::contents(&path).is_empty() {
            disk::remove_any(&path)?;
        }
    }
    for part in [SCRATCH, OUTPUTS].map(|name| saved.join(name)).iter().filter(|part| part.exists()) {
        for name in listing::contents(part).into_keys().filter(|name| is_replaced(name)) {
            // New input often includes the outputs of the failed run, which are ahead of the checkpoint.
            if part.ends_with(OUTPUTS) && (work.is_named(&name) || !originals.contains_key(&*name)) {
                overwritten.push(name);
            } else {
                disk::remove_any(&part.join(&name))?;
                replaced.insert(name);
            }
        }
        disk::merge(part, &work.path)?;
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
