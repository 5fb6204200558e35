//! How a checkpoint holds a task's changes to its working folder, and how they are repeated when the task resumes.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsString,
    fs::{self, File, Permissions},
    io::{self, Seek as _},
    os::unix::fs::{PermissionsExt as _, lchown},
    path::{Path, PathBuf},
};

use rustix::process::{getegid, geteuid};
use serde::{Deserialize, Serialize};
use tempfile::NamedTempFile;

use crate::{
    archive,
    baseline::Baseline,
    family,
    folder::{self, Changes, Folder, InputVersion, Listing, Stamp},
    messages::Packed,
    parcel::Item,
    process::note,
    result::name_some,
    scratch::{Fallback, Findings, Purpose, REFRESHED},
    state::{Saved, Shared},
    sudo,
};

/// The folder of a checkpoint with the task's outputs.
const OUTPUTS: &str = ".task-outputs";
/// The folder with the other files that it has created or edited.
const SCRATCH: &str = ".task-scratch";
/// The file with the [`Manifest`], unless that is empty.
const MANIFEST: &str = ".task-changes";
/// The permissions that a folder gets by default, under either of the usual umasks.
const USUAL_MODES: [u32; 2] = [0o755, 0o775];

/// What the files of a checkpoint don't show. Names needn't be valid UTF-8.
#[derive(Default, PartialEq, Serialize, Deserialize)]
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
}

#[derive(PartialEq, Serialize, Deserialize)]
struct Attributes {
    /// `None` for the worker's own user and group.
    owner: Option<(u32, u32)>,
    folder_mode: Option<u32>,
}

impl Attributes {
    fn if_unusual(stamp: &Stamp) -> Option<Self> {
        let owner = Some(stamp.owner).filter(|it| *it != (geteuid().as_raw(), getegid().as_raw()));
        let folder_mode = Some(stamp.mode & 0o7777).filter(|it| stamp.modified.is_none() && !USUAL_MODES.contains(it));
        (owner.is_some() || folder_mode.is_some()).then_some(Self { owner, folder_mode })
    }
}

/// The files of a checkpoint, ready to be packed.
pub(crate) struct Contents {
    pub(crate) items: Vec<Item>,
    _manifest: NamedTempFile,
}

impl Contents {
    pub(crate) fn pack(&self, file: &File) -> io::Result<Packed> {
        archive::pack(self.items.iter().map(|it| (&it.path, &it.name)), file)
    }
}

/// How a task has started from a checkpoint.
pub(crate) struct Resumed {
    /// The note for its result.
    pub(crate) note: String,
    /// The checkpoint folder at its start, if it has got its scratch files back.
    with_scratch: Option<Listing>,
}

impl Resumed {
    /// Returns whether the restored files may be why the task has failed: it hasn't saved anything since.
    pub(crate) fn may_explain_failure(&self, shared: &Shared) -> bool {
        self.with_scratch.as_ref().is_some_and(|it| *it == folder::contents(&shared.path("checkpoint")))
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
    let top = Stamp::of(&fs::metadata(shared.path("checkpoint"))?);
    let mut manifest = Manifest {
        deleted: deleted.iter().map(OsString::from).collect(),
        originals: touched.filter_map(|name| Some((name.into(), work?.input_version(name)?))).collect(),
        attributes: Vec::from_iter(Attributes::if_unusual(&top).map(|it| ("checkpoint".into(), it))),
        fallback,
        findings,
    };
    let mut items = Vec::new();
    let is_reset = !shared.settings.shares_folder;
    for (root, prefix, listing) in
        [("checkpoint", "", saved), ("work", OUTPUTS, &changes.outputs), ("work", SCRATCH, scratch)]
    {
        for (name, stamp) in listing {
            let path = shared.path(root).join(name);
            ensure_readable(&path)?;
            let is_cleared = prefix.is_empty() || prefix == OUTPUTS && work.is_some_and(|it| it.is_new_output(name));
            let may_move = is_reset || is_cleared;
            items.push(Item { path, name: Path::new(prefix).join(name), size: stamp.size, may_move });
            manifest.attributes.extend(Attributes::if_unusual(stamp).map(|it| (Path::new(root).join(name).into(), it)));
        }
    }
    let file = NamedTempFile::new_in(&shared.settings.folder)?;
    if manifest != Manifest::default() {
        let bytes = serde_json::to_vec(&manifest)?;
        fs::write(&file, &bytes)?;
        items.push(Item { path: file.path().into(), name: MANIFEST.into(), size: bytes.len() as u64, may_move: true });
    }
    Ok(Contents { items, _manifest: file })
}

pub(crate) fn ensure_readable(path: &Path) -> io::Result<()> {
    if !folder::is_unreadable(path) {
        return Ok(());
    }
    let remedy = "make it readable, or use an image that runs as its owner or as root";
    let message = format!("the image's user can't read {}: {remedy}", path.display());
    Err(io::Error::new(io::ErrorKind::PermissionDenied, message))
}

/// Opens the checkpoint that the customer has sent for a task.
pub(crate) fn received(shared: &Shared, task: u32) -> io::Result<Option<File>> {
    let Ok(archive) = File::open(shared.restored(task)) else { return Ok(None) };
    // Without its name, the archive isn't charged to the job.
    fs::remove_file(shared.restored(task)).map(|()| Some(archive))
}

/// Packs the state of a task without its scratch files, if those only stem from its first steps.
pub(crate) fn without_preparation(shared: &Shared, work: &Folder) -> io::Result<Option<File>> {
    let saved = folder::contents(&shared.path("checkpoint"));
    let changes = work.changes();
    let mut scratch = shared.state.lock().saved.scratch.clone();
    scratch.record(&saved, &changes);
    if scratch.findings.purpose != Purpose::Preparation {
        return Ok(None);
    }
    scratch.findings.was_refreshed = true;
    let outputs = Changes { outputs: changes.outputs, ..Changes::default() };
    let mut file = tempfile::tempfile_in(&shared.settings.folder)?;
    contents(shared, &saved, Some(work), &outputs, None, scratch.findings)?.pack(&file)?;
    file.rewind().map(|()| Some(file))
}

/// Unpacks a checkpoint.
pub(crate) fn restore(
    shared: &Shared,
    archive: File,
    work: Option<&Folder>,
    baseline: Option<&Baseline>,
) -> io::Result<Resumed> {
    let saved = shared.path("checkpoint");
    archive::unpack(archive, &saved)?;
    let mut manifest = Manifest::default();
    if let Ok(bytes) = fs::read(saved.join(MANIFEST)) {
        fs::remove_file(saved.join(MANIFEST))?;
        manifest = serde_json::from_slice(&bytes)?;
    }
    let logged =
        |text: String| note(&shared.path("output"), &text).map(|()| Resumed { note: text, with_scratch: None });
    let obstacle = match manifest.fallback {
        Some(Fallback::StartOver) => Some(Fallback::StartOver.report()),
        Some(Fallback::FreshFiles) | None => spare_servers(shared, &manifest, baseline)?,
    };
    if let Some(obstacle) = obstacle {
        folder::empty(&saved)?;
        return logged(obstacle);
    }
    let replaced = work.map(|work| repeat_changes(&saved, &manifest, work)).transpose()?.unwrap_or_default();
    restore_attributes(&shared.settings.folder, &manifest);
    let mut state = Saved { listing: folder::contents(&saved), ..Saved::default() };
    state.scratch.findings = manifest.findings;
    state.scratch.findings.was_refreshed |= manifest.fallback.is_some();
    let with_scratch = work.map(Folder::changes).filter(Changes::has_scratch).map(|changes| {
        state.scratch.record(&state.listing, &changes);
        state.listing.clone()
    });
    shared.state.lock().saved = state;
    if let Some(fallback) = manifest.fallback {
        return logged(fallback.report());
    }
    let exception = name_some(&replaced).map(|names| format!(", except for input files that you changed ({names})"));
    let note = if manifest.findings.was_refreshed {
        REFRESHED.to_owned()
    } else {
        format!("resumed from a checkpoint, with its working folder as it was then{}", exception.unwrap_or_default())
    };
    Ok(Resumed { note, with_scratch })
}

/// Drops the scratch files that the setup's servers are writing. Returns why the task must start over if it would replace others
/// that they may rely on.
fn spare_servers(shared: &Shared, manifest: &Manifest, baseline: Option<&Baseline>) -> io::Result<Option<String>> {
    let scratch = shared.path("checkpoint").join(SCRATCH);
    let work = shared.path("work");
    let open = family::all_written_files();
    let files = folder::contents(&scratch).into_iter().filter(|it| it.1.modified.is_some()).map(|it| it.0);
    let (spared, mut changed): (Vec<_>, Vec<_>) = files.partition(|name| open.contains(&work.join(name)));
    spared.iter().try_for_each(|name| fs::remove_file(scratch.join(name)))?;
    changed.extend(manifest.deleted.iter().map(PathBuf::from));
    changed.retain(|name| baseline.is_some_and(|it| it.concerns_server(&work.join(name))));
    Ok(name_some(&changed).map(|names| {
        format!(
            "started over instead of resuming, because files of the setup ({names}) can't be replaced while its server is \
             running: start the server in the task instead"
        )
    }))
}

/// Applies a checkpoint to the working folder. Returns the input files that it has left alone because a retry has changed them.
fn repeat_changes(saved: &Path, manifest: &Manifest, work: &Folder) -> io::Result<Vec<PathBuf>> {
    let originals: BTreeMap<_, _> = manifest.originals.iter().map(|(name, it)| (Path::new(name), *it)).collect();
    let is_replaced = |name: &Path| work.input_version(name) != originals.get(name).copied();
    let mut replaced = BTreeSet::new();
    for name in manifest.deleted.iter().rev().map(Path::new).filter(|name| work.had(name)) {
        let path = work.path.join(name);
        if is_replaced(name) {
            replaced.insert(name.to_owned());
        } else if folder::is_cache(&path) || path.is_symlink() || folder::contents(&path).is_empty() {
            folder::remove_any(&path)?;
        }
    }
    for part in [SCRATCH, OUTPUTS].map(|name| saved.join(name)).iter().filter(|part| part.exists()) {
        for name in folder::contents(part).into_keys().filter(|name| is_replaced(name)) {
            folder::remove_any(&part.join(&name))?;
            replaced.insert(name);
        }
        folder::merge(part, &work.path)?;
    }
    Ok(Vec::from_iter(replaced))
}

/// Restores owners and permissions, as far as the worker is allowed to.
fn restore_attributes(root: &Path, manifest: &Manifest) {
    let mut denied = BTreeMap::<_, Vec<_>>::new();
    let mut present = Listing::new();
    if !manifest.attributes.is_empty() {
        // Unlike the manifest's names, a listing never leads out of the folder.
        present = folder::contents(root);
    }
    for (name, attributes) in manifest.attributes.iter().rev() {
        let Some(stamp) = present.get(Path::new(name)) else { continue };
        let path = root.join(name);
        if let Some(mode) = attributes.folder_mode.filter(|_| stamp.modified.is_none()) {
            let _ = fs::set_permissions(&path, Permissions::from_mode(mode));
        }
        if let Some(owner) = attributes.owner.filter(|it| lchown(&path, Some(it.0), Some(it.1)).is_err()) {
            denied.entry(owner).or_default().push(path);
        }
    }
    denied.iter().for_each(|(owner, paths)| sudo::give(paths, *owner));
}
