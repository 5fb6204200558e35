//! Searches many files for secrets. The files of a part that had none, and hasn't changed since, aren't opened again.

use std::{panic::resume_unwind, path::Path, thread};

use super::{
    digest_cache::{self, Entry},
    listing::File,
    parts::{self, Part},
    secrets::Secret,
};

/// The parts that are read at once, as in an upload.
const READERS: usize = 4;
/// Opening fewer files is as quick as asking the cache.
const MANY_FILES: usize = 64;

/// Returns what each of these regular files holds.
pub(super) fn secrets_in(files: &mut [File]) -> Vec<Option<Secret>> {
    if files.len() < MANY_FILES {
        return search_part(files, None);
    }
    digest_cache::sync_recent(files);
    let cache = digest_cache::open();
    let search = |parts: &[&[File]]| Vec::from_iter(parts.iter().flat_map(|part| search_part(part, cache.as_deref())));
    let parts = parts::divide(files, usize::MAX);
    thread::scope(|scope| {
        let mut readers = Vec::new();
        for share in parts.chunks(parts.len().div_ceil(READERS)) {
            readers.push(scope.spawn(move || search(share)));
        }
        readers.into_iter().flat_map(|reader| reader.join().unwrap_or_else(|panic| resume_unwind(panic))).collect()
    })
}

fn search_part(files: &[File], cache: Option<&Path>) -> Vec<Option<Secret>> {
    let entry = cache.filter(|_| files.len() >= MANY_FILES).and_then(|cache| Entry::of(cache, Part::Archive(files)));
    if entry.as_ref().is_some_and(Entry::has_no_secrets) {
        return vec![None; files.len()];
    }
    let found: Vec<_> =
        files.iter().map(|file| Secret::in_file(&file.path, &file.name, file.size, file.mode)).collect();
    if let Some(entry) = entry.filter(|_| found.iter().all(|secret| matches!(secret, Ok(None)))) {
        entry.store_no_secrets();
    }
    // The upload reports a file that can't be read.
    found.into_iter().map(Result::unwrap_or_default).collect()
}
