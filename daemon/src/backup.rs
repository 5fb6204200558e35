//! Copies of a node from which another machine can start it: `tombolo backup` and `tombolo restore`.
//!
//! A copy holds the files that can't be recreated: the ledger, the keys, the configuration and the components. A
//! running daemon only appends to the ledger, so a copy of any prefix is an earlier state of the node. The node's key
//! gets its final name last: a directory without `node.key` holds no complete copy.

use std::{
    collections::BTreeMap,
    fs::{self, File, OpenOptions, Permissions},
    io,
    os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail, ensure};
use blob_store::BLOBS;
use daemon_files::data_dir::{DataDir, exists};
use durable::inventory::ENTRIES;
use kernel::{NodeId, Span};
use ledger::{LEDGER, Report, store::TABLES, verify};
use serde::Serialize;

use crate::{
    archive::{self, ArchiveFile},
    audit, init,
};

/// How often to copy the ledger again when the copy fails verification: during the copy, the daemon may have truncated
/// a failed write, or replaced the ledger by a compacted one.
const TRIES: usize = 3;
/// Suffix of incomplete files, including components that a running node is receiving.
const UNFINISHED: &str = "part";
/// Name of the ledger while it is copied; opening the ledger removes a leftover file of this name.
const LEDGER_NEW: &str = "ledger.new";

/// The large parts of a node, which a backup only has on request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
pub struct Extras {
    /// The files of the library, including the input of jobs.
    pub library: bool,
    /// The results and checkpoints of jobs.
    pub results: bool,
}

/// The result of a backup or a restore.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CopyReport {
    /// The node's id.
    pub node: String,
    /// The directory with the copy.
    pub dir: PathBuf,
    /// Number of the last ledger batch in the copy.
    pub last_batch: u64,
    /// Number of components copied.
    pub components: usize,
    /// Number of files of the library copied.
    pub library: usize,
    /// Number of jobs whose results were copied.
    pub results: usize,
    /// The parts that the original has, but the copy lacks.
    pub left_out: Extras,
    /// Size of the copy, in bytes.
    pub bytes: u64,
    /// Archives that the ledger names, but that are not in its data directory, and so not in the copy.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub absent_archives: Vec<ArchiveFile>,
    /// The interval of each application's volume backups. The copy has these schedules, but not the backups.
    pub schedules: BTreeMap<String, Span>,
    /// The names of the API tokens that are valid in the copy, except for logins of browsers.
    pub tokens: Vec<String>,
}

/// Copies a node into another directory. The node's daemon may be running.
///
/// # Errors
/// When there is no node, the directory holds other files, or the system refuses.
pub fn backup(data: &DataDir, to: &Path, extras: Extras) -> anyhow::Result<CopyReport> {
    let secret = data.node_secret()?;
    let target = DataDir::new(to);
    if has_entries(to) && !target.has_staged_key()? {
        bail!("{} is not empty: choose a directory that does not exist yet; nothing was changed", to.display());
    }
    target.create()?;
    target.stage_secret(&secret)?;
    let mut copied = CopyReport::of(data.signer()?.id(), to);
    // Copied twice: a component is stored before its intent enters the ledger, so one may have been added since the
    // first round.
    copied.components(data, &target)?;
    if extras.library {
        copied.library(data, &target)?;
    }
    let report = copied.ledger(&data.path().join(LEDGER), &to.join(LEDGER))?;
    copied.components(data, &target)?;
    if extras.library {
        copied.library(data, &target)?;
    }
    // After the ledger, because a result is stored before the ledger counts it.
    if extras.results {
        copied.results(data, &target)?;
    }
    copied.left_out = Extras {
        library: !extras.library && has_entries(&data.library().join(BLOBS)),
        results: !extras.results && has_entries(&data.results()),
    };
    copied.settings(data, &target)?;
    copied.file(&data.domain_key(), &target.domain_key())?;
    copied.absent_archives = archive::elsewhere(to)?;
    target.commit_key()?;
    copied.last_batch = report.last_seq.0;
    Ok(copied)
}

/// Creates a data directory from a copy, made by [`backup`] or by hand from `ledger` and `node.key`.
///
/// # Errors
/// When the copy is incomplete, the data directory holds a node already, or the system refuses.
pub fn restore(from: &Path, data: &DataDir) -> anyhow::Result<CopyReport> {
    let source = DataDir::new(from);
    let ledger = from.join(LEDGER);
    ensure!(
        source.has_node()? && exists(&ledger)?,
        "{} is not a complete copy of a node: it must contain `ledger` and `node.key`",
        from.display()
    );
    let secret = source.node_secret()?;
    let id = source.signer()?.id();
    let report = verify_sound(&ledger)?;
    let mut problems = Vec::new();
    let bearer = federation::owner(&audit::read(&ledger, &mut problems)?);
    ensure!(
        bearer == Some(id),
        "the ledger in {} belongs to a different node than node.key does (the key is for node {id}): both must come \
         from the same node",
        from.display()
    );

    // An interrupted restore may have left the same ledger there.
    let _lock = init::reserve_directory(data, |there| verify(there).is_ok_and(|there| there.head == report.head))?;
    let mut copied = CopyReport::of(id, data.path());
    copied.components(&source, data)?;
    copied.library(&source, data)?;
    copied.results(&source, data)?;
    copied.settings(&source, data)?;
    // Tables of an earlier node would contradict the ledger; `run` rebuilds them.
    remove_directory(&data.path().join(TABLES))?;
    let new = data.path().join(LEDGER_NEW);
    copied.ledger(&ledger, &new)?;
    fs::rename(&new, data.path().join(LEDGER)).context("cannot rename the copied ledger")?;
    copied.file(&source.domain_key(), &data.domain_key())?;
    copied.absent_archives = archive::elsewhere(data.path())?;
    data.mark_restored().context("cannot mark the node as restored")?;
    data.stage_secret(&secret)?;
    data.commit_key()?;
    copied.last_batch = report.last_seq.0;
    Ok(copied)
}

fn has_entries(folder: &Path) -> bool {
    fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_some())
}

/// Verifies a ledger; fails if it is damaged.
fn verify_sound(ledger: &Path) -> anyhow::Result<Report> {
    let report = verify(ledger).with_context(|| format!("cannot read {}", ledger.display()))?;
    ensure!(report.ok, "{} is damaged and was not copied: {}", ledger.display(), report.problems.join("; "));
    Ok(report)
}

fn remove_directory(path: &Path) -> anyhow::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("cannot remove {}", path.display()))
        }
        _ => Ok(()),
    }
}

impl CopyReport {
    fn of(node: NodeId, dir: &Path) -> Self {
        let node = node.to_string();
        let dir = dir.to_owned();
        Self {
            node,
            dir,
            last_batch: 0,
            components: 0,
            library: 0,
            results: 0,
            left_out: Extras::default(),
            bytes: 0,
            absent_archives: Vec::new(),
            schedules: BTreeMap::new(),
            tokens: Vec::new(),
        }
    }

    /// Copies the files that a node can start without. After the ledger, that includes all archives that it names.
    fn settings(&mut self, from: &DataDir, to: &DataDir) -> anyhow::Result<()> {
        for entry in ENTRIES.iter().filter(|entry| entry.is_backed_up) {
            let from = from.path().join(entry.name);
            let to = to.path().join(entry.name);
            if entry.shape.is_folder() == Some(true) {
                self.folder(&from, &to)?;
            } else {
                self.file(&from, &to)?;
            }
        }
        self.schedules = daemon_volumes::copy_schedules(&from.volume_backups(), &to.volume_backups())
            .context("cannot copy the schedules of volume backups")?;
        self.tokens = daemon_api::Tokens::valid_names(&to.api_tokens(), system::clock::wall());
        Ok(())
    }

    /// Copies the components that `to` doesn't have yet.
    fn components(&mut self, from: &DataDir, to: &DataDir) -> anyhow::Result<()> {
        let new = self.folder(&from.modules(), &to.modules())?;
        self.components += new.iter().filter(|file| file.extension().is_none()).count();
        Ok(())
    }

    /// Copies the files of the library that `to` doesn't have yet.
    fn library(&mut self, from: &DataDir, to: &DataDir) -> anyhow::Result<()> {
        let new = self.folder(&from.library().join(BLOBS), &to.library().join(BLOBS))?;
        self.library += new.len();
        // Programs of workloads read them as other users.
        new.iter().try_for_each(|file| fs::set_permissions(file, Permissions::from_mode(0o444)))?;
        Ok(())
    }

    /// Copies the checkpoint of a task, which may be saving others meanwhile.
    fn checkpoint(&mut self, from: &Path, to: &Path) -> anyhow::Result<()> {
        let Ok(folder) = File::open(from) else { return Ok(()) };
        // While it is locked, the daemon removes no packs.
        let _ = folder.lock_shared();
        fs::create_dir_all(to).with_context(|| format!("cannot create {}", to.display()))?;
        // The version comes first, so that all the packs that it names are there.
        self.file(&from.join("kept"), &to.join("kept"))?;
        self.folder(from, to).map(drop)
    }

    /// Copies the results and checkpoints of all jobs.
    fn results(&mut self, from: &DataDir, to: &DataDir) -> anyhow::Result<()> {
        if !exists(&from.results())? {
            return Ok(());
        }
        let jobs = fs::read_dir(from.results()).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let jobs = jobs.with_context(|| format!("cannot read {}", from.results().display()))?;
        for job in jobs.iter().filter(|job| job.path().is_dir()) {
            let from = job.path();
            let to = to.results().join(job.file_name());
            fs::create_dir_all(&to).with_context(|| format!("cannot create {}", to.display()))?;
            // The journal comes first, so that all the archives that it names are there.
            self.file(&from.join("journal"), &to.join("journal"))?;
            for name in ["archives", "checkpoints"] {
                self.folder(&from.join(name), &to.join(name))?;
            }
            for task in fs::read_dir(from.join("saved")).into_iter().flatten().flatten() {
                self.checkpoint(&task.path(), &to.join("saved").join(task.file_name()))?;
            }
            self.results += 1;
        }
        Ok(())
    }

    /// Copies the files of a folder that another one doesn't have yet. Returns the new ones.
    fn folder(&mut self, from: &Path, to: &Path) -> anyhow::Result<Vec<PathBuf>> {
        let entries = match fs::read_dir(from) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.with_context(|| format!("cannot read {}", from.display()))?,
        };
        fs::create_dir_all(to).with_context(|| format!("cannot create {}", to.display()))?;
        let mut new = Vec::new();
        for entry in entries {
            let name = entry.with_context(|| format!("cannot read {}", from.display()))?.file_name();
            let source = from.join(&name);
            let target = to.join(&name);
            if !name.to_string_lossy().ends_with(UNFINISHED) && !source.is_dir() && !exists(&target)? {
                self.file(&source, &target)?;
                // It may have been removed meanwhile.
                new.extend(exists(&target)?.then_some(target));
            }
        }
        File::open(to).and_then(|to| to.sync_all()).with_context(|| format!("cannot sync {}", to.display()))?;
        Ok(new)
    }

    /// Copies a ledger up to its last complete batch. The ledger may grow meanwhile.
    fn ledger(&mut self, from: &Path, to: &Path) -> anyhow::Result<Report> {
        for _ in 0..TRIES {
            let before = self.bytes;
            self.file(from, to)?;
            let report = verify(to).with_context(|| format!("cannot read {}", to.display()))?;
            if report.ok {
                if let Some(torn) = report.torn {
                    let cut = OpenOptions::new().write(true).open(to);
                    let cut = cut.and_then(|file| file.set_len(torn.offset).and_then(|()| file.sync_all()));
                    cut.with_context(|| format!("cannot write {}", to.display()))?;
                    self.bytes -= torn.bytes;
                }
                return Ok(report);
            }
            self.bytes = before;
        }
        verify_sound(from)?;
        bail!("{} changed during every attempt to copy it: try again", from.display())
    }

    /// Copies a file, readable only by its owner. A missing file is no error, since components come and go. The copy
    /// gets its name when it is complete, so a repeated attempt can keep the components that exist.
    fn file(&mut self, from: &Path, to: &Path) -> anyhow::Result<()> {
        let mut source = match File::open(from) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            source => source.with_context(|| format!("cannot read {}", from.display()))?,
        };
        let mut part = to.as_os_str().to_owned();
        part.push(format!(".{UNFINISHED}"));
        let part = Path::new(&part);
        let mut copy = || {
            for old in [to, part] {
                if old.try_exists()? {
                    fs::remove_file(old)?;
                }
            }
            let mut target = OpenOptions::new().write(true).create_new(true).mode(0o600).open(part)?;
            let bytes = io::copy(&mut source, &mut target)?;
            target.sync_all()?;
            fs::rename(part, to)?;
            io::Result::Ok(bytes)
        };
        self.bytes += copy().with_context(|| format!("cannot copy {} to {}", from.display(), to.display()))?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_copy_has_the_values_of_pods_and_the_accounts_of_borrowers() {
        let dir = tempfile::tempdir().unwrap();
        let [from, to] = ["from", "to"].map(|name| DataDir::new(dir.path().join(name)));
        for folder in [from.bundles(), from.path().join("accounts")] {
            fs::create_dir_all(&folder).unwrap();
            fs::write(folder.join("one"), "secret").unwrap();
        }
        fs::create_dir(to.path()).unwrap();
        CopyReport::of(NodeId([1; 32]), to.path()).settings(&from, &to).unwrap();
        for folder in [to.bundles(), to.path().join("accounts")] {
            assert_eq!(fs::read(folder.join("one")).unwrap(), b"secret");
        }
    }

    #[test]
    fn a_copy_has_the_certificate_of_the_gateway_and_the_authorities_of_partners() {
        let from = tempfile::tempdir().unwrap();
        let to = tempfile::tempdir().unwrap();
        let names = ["gateway.pem", "authorities.pem"];
        names.iter().for_each(|name| fs::write(from.path().join(name), name).unwrap());
        let mut copied = CopyReport::of(NodeId([1; 32]), to.path());
        copied.settings(&DataDir::new(from.path()), &DataDir::new(to.path())).unwrap();
        assert_eq!(names.map(|name| fs::read_to_string(to.path().join(name)).unwrap()), names);
    }

    #[test]
    fn an_interrupted_copy_leaves_no_file() {
        let dir = tempfile::tempdir().unwrap();
        let from = dir.path().join("from");
        let to = dir.path().join("to");
        let mut copied = CopyReport::of(NodeId([1; 32]), dir.path());
        // A directory can be opened like a file, but reading it fails.
        fs::create_dir(&from).unwrap();
        copied.file(&from, &to).unwrap_err();
        assert!(!to.exists());
        fs::remove_dir(&from).unwrap();
        fs::write(&from, "whole").unwrap();
        copied.file(&from, &to).unwrap();
        assert_eq!(fs::read(&to).unwrap(), b"whole");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2);
    }
}
