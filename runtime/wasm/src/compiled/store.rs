//! Keeps the outcomes of compilations on the disk, so that a restart repeats none.
//!
//! Each outcome is one file, whose name says everything else: `MODULE.ENGINE.code-SIZE-CHECKSUM` has compiled code, and the
//! empty files `MODULE.ENGINE.memory-BYTES` and `MODULE.ENGINE.time-SECONDS` name a limit that was too low. Nothing is synced,
//! since the checksum reveals damage. Beyond its size, the store removes the least recently used files.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use driver::spec::Digest;
use parking_lot::Mutex;

use super::error::Exceeded;

/// The directory for the [loader](super::loader).
const LOADING: &str = "loading";
/// Each file counts with a block more, so that the number of empty ones is limited, too.
const BLOCK: u64 = 4096;
/// Most bytes of the header of a zstd frame.
const HEADER: u64 = 18;

/// The outcome of a compilation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Code(Code),
    Exceeded(Exceeded),
}

/// A file with compiled code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Code {
    /// Its size in memory.
    pub(super) bytes: u64,
    checksum: Digest,
}

pub(super) struct Store {
    directory: PathBuf,
    /// Differs between versions, settings and processors that can't use each other's code.
    engine: u64,
    limit: u64,
    index: Mutex<Index>,
}

#[derive(Default)]
struct Index {
    entries: BTreeMap<Digest, Entry>,
    uses: u64,
    drafts: u64,
}

struct Entry {
    outcome: Outcome,
    file_bytes: u64,
    last_use: u64,
}

/// The file for the result of a compilation; removed when it is dropped.
pub(super) struct Draft(pub(super) PathBuf);

impl Drop for Draft {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

impl Store {
    /// Opens the directory, and removes drafts and the outcomes that this engine can't use. Other files may be the operator's.
    pub(super) fn open(directory: &Path, engine: u64, limit: u64) -> io::Result<Self> {
        let store = Self { directory: std::path::absolute(directory)?, engine, limit, index: Mutex::default() };
        for path in [&store.directory, &store.loading()] {
            if !path.is_dir() {
                let _ = fs::remove_file(path);
                fs::create_dir(path)?;
            }
        }
        let mut found = Vec::new();
        for file in fs::read_dir(directory)? {
            let file = file?;
            let name = file.file_name();
            let metadata = file.metadata()?;
            let known = name
                .to_str()
                .and_then(parse)
                .filter(|(digest, version)| store.path(*digest, *version).ends_with(&name));
            match known {
                Some(known) if metadata.is_file() => found.push((metadata.modified()?, known, metadata.len())),
                _ if !name.to_str().is_some_and(is_own) => {}
                _ => drop(fs::remove_file(file.path()).or_else(|_| fs::remove_dir_all(file.path()))),
            }
        }
        found.sort_by_key(|(written, ..)| *written);
        found.into_iter().for_each(|(_, (digest, outcome), bytes)| store.insert(digest, outcome, bytes));
        store.trim(|_| false);
        Ok(store)
    }

    pub(super) fn loading(&self) -> PathBuf {
        self.directory.join(LOADING)
    }

    /// Returns the outcome for a module, without access to the disk.
    pub(super) fn find(&self, digest: Digest) -> Option<Outcome> {
        let index = &mut *self.index.lock();
        index.uses += 1;
        let entry = index.entries.get_mut(&digest)?;
        entry.last_use = index.uses;
        Some(entry.outcome)
    }

    /// Returns the file of compiled code, unless it is missing or damaged.
    pub(super) fn checked(&self, digest: Digest, code: Code) -> Option<PathBuf> {
        let path = self.path(digest, Outcome::Code(code));
        (fs::File::open(&path).and_then(Digest::of_content).ok()? == code.checksum).then_some(path)
    }

    pub(super) fn draft(&self) -> io::Result<Draft> {
        let number = {
            let mut index = self.index.lock();
            index.drafts += 1;
            index.drafts
        };
        let draft = Draft(self.directory.join(format!("{number}.part")));
        // The operator may have removed the directory to gain space.
        fs::create_dir_all(&self.directory)?;
        fs::File::create(&draft.0)?;
        Ok(draft)
    }

    /// Keeps the compiled code of a module.
    pub(super) fn add_code(&self, digest: Digest, draft: &Draft) -> io::Result<()> {
        let mut file = fs::File::open(&draft.0)?;
        let mut header = Vec::new();
        (&mut file).take(HEADER).read_to_end(&mut header)?;
        let bytes =
            zstd::zstd_safe::get_frame_content_size(&header).ok().flatten().ok_or(io::ErrorKind::InvalidData)?;
        let file_bytes = file.metadata()?.len();
        let outcome = Outcome::Code(Code { bytes, checksum: Digest::of_content(header.chain(file))? });
        self.remove(digest);
        fs::rename(&draft.0, self.path(digest, outcome))?;
        self.insert(digest, outcome, file_bytes);
        Ok(())
    }

    /// Remembers that a limit is too low for a module; on a full disk, only until the next start.
    pub(super) fn add_failure(&self, digest: Digest, limit: Exceeded) {
        self.remove(digest);
        let _ = fs::File::create(self.path(digest, Outcome::Exceeded(limit)));
        self.insert(digest, Outcome::Exceeded(limit), 0);
    }

    pub(super) fn remove(&self, digest: Digest) {
        let removed = self.index.lock().entries.remove(&digest);
        if let Some(entry) = removed {
            let _ = fs::remove_file(self.path(digest, entry.outcome));
        }
    }

    /// Removes files until the rest is within the limit, but none that a workload is about to load.
    pub(super) fn trim(&self, is_awaited: impl Fn(Digest) -> bool) {
        while let Some(digest) = self.next_eviction(&is_awaited) {
            self.remove(digest);
        }
    }

    fn next_eviction(&self, is_awaited: impl Fn(Digest) -> bool) -> Option<Digest> {
        let index = self.index.lock();
        if index.entries.values().map(|entry| entry.file_bytes + BLOCK).sum::<u64>() <= self.limit {
            return None;
        }
        let idle = index.entries.iter().filter(|(digest, _)| !is_awaited(**digest));
        idle.min_by_key(|(_, entry)| entry.last_use).map(|(digest, _)| *digest)
    }

    fn insert(&self, digest: Digest, outcome: Outcome, file_bytes: u64) {
        let mut index = self.index.lock();
        index.uses += 1;
        let last_use = index.uses;
        index.entries.insert(digest, Entry { outcome, file_bytes, last_use });
    }

    fn path(&self, digest: Digest, outcome: Outcome) -> PathBuf {
        let outcome = match outcome {
            Outcome::Code(Code { bytes, checksum }) => format!("code-{bytes}-{checksum}"),
            Outcome::Exceeded(Exceeded::Memory { bytes }) => format!("memory-{bytes}"),
            Outcome::Exceeded(Exceeded::Time { seconds }) => format!("time-{seconds}"),
        };
        self.directory.join(format!("{digest}.{:016x}.{outcome}", self.engine))
    }
}

/// Returns whether a name is that of an outcome or a draft.
fn is_own(name: &str) -> bool {
    parse(name).is_some() || name.strip_suffix(".part").is_some_and(|number| number.parse::<u64>().is_ok())
}

fn parse(name: &str) -> Option<(Digest, Outcome)> {
    let [digest, _engine, kind, number, rest @ ..] = &name.split(['.', '-']).collect::<Vec<_>>()[..] else {
        return None;
    };
    let number = number.parse().ok()?;
    let outcome = match (*kind, rest) {
        ("code", [checksum]) => Outcome::Code(Code { bytes: number, checksum: checksum.parse().ok()? }),
        ("memory", []) => Outcome::Exceeded(Exceeded::Memory { bytes: number }),
        ("time", []) => Outcome::Exceeded(Exceeded::Time { seconds: number }),
        _ => return None,
    };
    Some((digest.parse().ok()?, outcome))
}
