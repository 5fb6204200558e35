//! `tombolo archive`: moves ended contracts from the ledger to signed files, and finds these files again.
//!
//! A file is synced, named, read back and verified before one batch removes its contracts from the ledger. After a crash or a full disk
//! at any point, each contract is therefore in the ledger, in a file that the ledger names, or in both.

use std::{
    fs::{self, File, TryLockError},
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail, ensure};
use contract::{
    archive::{self, ArchiveRecord, NewArchive, Removal},
    usage,
};
use daemon_files::data_dir::{DataDir, exists};
use durable::atomic;
use kernel::{NodeId, Time};
use ledger::{
    Frames, LEDGER, Ledger,
    row::{Row, Tables},
    store::{Store, StoreError, TABLES},
};
use rear_proto::Table;
use serde::Serialize;

use crate::storage;

/// The folder of archives beside a ledger.
pub const ARCHIVES: &str = "archives";
const EXTENSION: &str = "archive";

/// An archive that a ledger names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveFile {
    /// Its path; only its name if it was not found.
    pub file: PathBuf,
    /// Number of its contracts.
    pub contracts: usize,
}

impl ArchiveFile {
    /// Finds the file of an archive in the first of these folders that has it.
    ///
    /// # Errors
    /// Returns the archive with its mere name if none has it.
    pub(crate) fn find(record: &ArchiveRecord, folders: &[PathBuf]) -> Result<Self, Self> {
        let name = file_name(record);
        let contracts = record.contracts;
        match folders.iter().map(|folder| folder.join(&name)).find(|file| file.exists()) {
            Some(file) => Ok(Self { file, contracts }),
            None => Err(Self { file: name.into(), contracts }),
        }
    }
}

/// Returns the day of the latest end, in UTC, and the start of the digest.
fn file_name(record: &ArchiveRecord) -> String {
    let end =
        i64::try_from(record.period.last_end.0).ok().and_then(|millis| jiff::Timestamp::from_millisecond(millis).ok());
    let day = end.unwrap_or_default().strftime("%Y-%m-%d");
    format!("{day}-{:.16}.{EXTENSION}", record.digest.to_string())
}

/// Reads the present rows of some tables, in their current versions, from a ledger that may be in use.
pub(crate) fn read_tables(ledger: &Path, wanted: &[Table]) -> anyhow::Result<Tables> {
    let unreadable = || format!("cannot read {}", ledger.display());
    let mut tables = Tables::default();
    for frame in Frames::open(ledger).with_context(unreadable)? {
        let rows = frame.with_context(unreadable)?.rows.into_iter();
        rows.filter(|row| wanted.iter().any(|table| row.table == (*table).into())).for_each(|row| tables.apply(row));
    }
    migrate::in_memory(tables).with_context(unreadable)
}

/// Returns the archives that the ledger of a data directory names, but that are not in that directory.
pub(crate) fn elsewhere(dir: &Path) -> anyhow::Result<Vec<ArchiveFile>> {
    let tables = read_tables(&dir.join(LEDGER), &[Table::Starts])?;
    let folders = [dir.join(ARCHIVES)];
    let records = tables.all().filter_map(|(_, key, value)| ArchiveRecord::of(Table::Starts, key, value));
    Ok(records.filter_map(|record| ArchiveFile::find(&record, &folders).err()).collect())
}

/// Moves the contracts that ended before a time to files in `folder`. For each file that is safely stored, `remove` gets its manifest,
/// and must change the ledger.
///
/// # Errors
/// When the ledger is damaged, a file can't be stored, or `remove` fails. Earlier files stay in force.
pub fn move_contracts(
    data: &DataDir,
    before: Time,
    folder: &Path,
    mut remove: impl FnMut(&[u8]) -> anyhow::Result<()>,
) -> anyhow::Result<Vec<ArchiveFile>> {
    let signer = data.signer()?;
    let _lock = lock(folder)?;
    let tables = read_tables(&data.path().join(LEDGER), &[Table::Contracts, Table::Renewals])?;
    let rows = tables.all().filter_map(|(table, key, value)| Some((Table::from_number(table.0)?, key, value)));
    let mut files = Vec::new();
    for archive in archive::pack(rows, before, &signer) {
        let file = folder.join(file_name(&archive.record));
        let moved: usize = files.iter().map(|file: &ArchiveFile| file.contracts).sum();
        store(&archive, &file, &signer.id()).with_context(|| {
            format!(
                "cannot store {}: {moved} contracts were archived before this failure, and the others stay in the \
                 ledger. Free some disk space, or choose a folder on another disk with --to",
                file.display()
            )
        })?;
        remove(&archive.manifest).with_context(|| {
            format!(
                "cannot remove the contracts archived in {} from the ledger; keep that file, and try again",
                file.display()
            )
        })?;
        files.push(ArchiveFile { file, contracts: archive.record.contracts });
    }
    Ok(files)
}

/// Creates and locks the folder, and removes the unfinished files of interrupted runs.
fn lock(folder: &Path) -> anyhow::Result<File> {
    let open = || atomic::make_directory(folder).and_then(|()| File::open(folder));
    let lock = open().with_context(|| format!("cannot create {}", folder.display()))?;
    // Network file systems lock only files.
    if matches!(lock.try_lock(), Err(TryLockError::WouldBlock)) {
        bail!(
            "another tombolo process is using {}: wait for it to finish, or name another folder with --to",
            folder.display()
        );
    }
    let unfinished = atomic::temporary_path(Path::new(&format!(".{EXTENSION}")));
    for entry in fs::read_dir(folder).with_context(|| format!("cannot read {}", folder.display()))?.flatten() {
        if entry.file_name().as_encoded_bytes().ends_with(unfinished.as_os_str().as_encoded_bytes()) {
            let _ = fs::remove_file(entry.path());
        }
    }
    Ok(lock)
}

fn store(archive: &NewArchive, file: &Path, node: &NodeId) -> anyhow::Result<()> {
    atomic::stage(file, &archive.bytes)?;
    atomic::publish(file)?;
    archive.record.open(&fs::read(file)?, node)?;
    Ok(())
}

fn missing_usage(ledger: &Path) -> anyhow::Result<Vec<Row>> {
    if read_tables(ledger, &[Table::Starts])?.all().any(|(_, key, _)| usage::is_usage_row(key)) {
        return Ok(Vec::new());
    }
    let tables = read_tables(ledger, &[Table::Contracts, Table::Renewals])?;
    let rows = tables.all().filter_map(|(table, key, value)| Some((Table::from_number(table.0)?, key, value)));
    Ok(usage::rows_for_upgrade(system::clock::wall(), rows).into_iter().map(Row::from).collect())
}

/// The ledger of a node whose daemon doesn't run.
pub struct StoppedNode {
    id: NodeId,
    ledger: Ledger,
    dir: PathBuf,
    /// The usage sums that no daemon has stored yet, because none has run since the upgrade.
    usage: Vec<Row>,
}

impl StoppedNode {
    /// Opens the ledger; `None` if another process has it.
    ///
    /// # Errors
    /// When the ledger is missing, damaged, older than the tables, or written by a newer program.
    pub fn open(data: &DataDir) -> anyhow::Result<Option<Self>> {
        let id = data.signer()?.id();
        // Opening a missing ledger would create an empty one.
        ensure!(exists(&data.path().join(LEDGER))?, "{} contains no ledger", data.path().display());
        if matches!(ledger::DirLock::take(data.path()), Err(ledger::LockError::InUse { .. })) {
            return Ok(None);
        }
        let (ledger, _) = Ledger::open(data.path(), storage::patient_options())?;
        // The tables tell whether the ledger is an older copy. Their other errors don't matter, since they are written anew.
        let applied = Store::open(data.path()).and_then(|store| store.applied());
        let last = ledger.last_seq();
        if let Some(applied) = applied.ok().filter(|applied| *applied > last) {
            return Err(StoreError::Ahead { dir: data.path().join(TABLES), applied, ledger: last }.into());
        }
        let usage = missing_usage(&data.path().join(LEDGER))?;
        Ok(Some(Self { id, ledger, dir: data.path().to_owned(), usage }))
    }

    /// Removes the contracts of an archive that is safely stored.
    ///
    /// # Errors
    /// When the node has not signed the manifest, or the ledger can't be written.
    pub fn remove(&mut self, manifest: &[u8]) -> anyhow::Result<()> {
        let removal = Removal::of(manifest, &self.id)?.rows().into_iter().map(Row::from);
        let rows: Vec<Row> = self.usage.drain(..).chain(removal).collect();
        match self.ledger.append([rows.as_slice()]) {
            Err(error) if error.is_disk_full() => {
                self.remove_tables()?;
                self.ledger.append([rows.as_slice()])?
            }
            appended => appended?,
        };
        self.ledger.sync()?;
        Ok(())
    }

    /// Returns the room of removed contracts to the disk.
    ///
    /// # Errors
    /// When the disk has no room for the remaining rows. The daemon tries again later.
    pub fn shrink(mut self) -> anyhow::Result<()> {
        self.remove_tables()?;
        self.ledger.compact()?;
        let store = Store::open(&self.dir)?;
        store.clear_and_fill(&self.ledger.read_rows()?, self.ledger.last_seq())?;
        Ok(store.flush_lazily()?)
    }

    /// Makes room for the ledger: the tables are only a copy of it, which any start rebuilds.
    fn remove_tables(&self) -> anyhow::Result<()> {
        let tables = self.dir.join(TABLES);
        atomic::remove(&tables).with_context(|| format!("cannot remove {}", tables.display()))
    }
}
