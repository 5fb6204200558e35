//! Computes the digest of each file that a job gets, so that its record can name a file that has changed.

use std::{collections::BTreeMap, fs, io, path::Path, sync::Arc};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use kernel::Digest;
use layout::{digest_text, name_text, symlink_text};
use tokio::task::spawn_blocking;

use super::{
    digest_cache::{self, Entry},
    listing::{File, bytes_of},
    parts::{self, Part},
};
use crate::{Reporter, events::Activity};

/// With more files, each folder gets one digest for its files, so that a record stays below about 10 MB.
const MAX_NAMED: usize = 100_000;
/// The parts that are read at once, as in an upload.
const READERS: usize = 4;
/// A smaller file is read whole, because clearing a buffer for its stream would take longer than hashing it.
const SMALL_FILE: u64 = 256 << 10;

/// Returns the digest of each file by its name, or the target of a link.
pub(crate) async fn of(user: &dyn Reporter, files: &[File], salt: &str) -> anyhow::Result<BTreeMap<String, String>> {
    let cache = digest_cache::open();
    let bar = user.begin(Activity::Transfer { name: "reading", bytes: bytes_of(files) });
    let readings = stream::iter(parts::divide(files, usize::MAX)).map(|part| {
        let part = part.to_vec();
        let cache = cache.clone();
        let bar = Arc::clone(&bar);
        spawn_blocking(move || {
            let digests = read_part(&part, cache.as_deref());
            bar.advance(bytes_of(&part));
            digests
        })
    });
    let digests = readings.buffered(READERS).try_concat().await;
    bar.finish();

    let mut named = BTreeMap::new();
    for (file, digest) in files.iter().zip(digests?).filter(|(file, _)| !file.is_folder) {
        let text = match digest {
            Some(digest) => digest_text(digest, file.size, salt),
            // The upload reports a file that can't be read.
            None => symlink_text(&fs::read_link(&file.path).unwrap_or_default()),
        };
        named.insert(name_text(&file.name), text);
    }
    Ok(if named.len() > MAX_NAMED { by_folder(named) } else { named })
}

fn read_part(files: &[File], cache: Option<&Path>) -> Vec<Option<Digest>> {
    let entry = cache.and_then(|cache| Entry::of(cache, Part::Archive(files)));
    if let Some(known) = entry.as_ref().and_then(Entry::recall_files).filter(|known| known.len() == files.len()) {
        return known;
    }
    let read = |file: &File| file.stamp.and_then(|_| digest_of(file).ok());
    let digests: Vec<_> = files.iter().map(read).collect();
    let has_read_all = files.iter().zip(&digests).all(|(file, digest)| file.stamp.is_some() == digest.is_some());
    if let Some(entry) = entry.filter(|_| has_read_all) {
        entry.store_files(&digests);
    }
    digests
}

fn digest_of(file: &File) -> io::Result<Digest> {
    if file.size < SMALL_FILE {
        return Ok(Digest::of(&fs::read(&file.path)?));
    }
    Digest::of_content(fs::File::open(&file.path)?)
}

fn by_folder(files: BTreeMap<String, String>) -> BTreeMap<String, String> {
    let mut lists: BTreeMap<String, String> = BTreeMap::new();
    for (name, digest) in files {
        let folder = name.rsplit_once('/').map_or(String::new(), |(folder, _)| format!("{folder}/"));
        lists.entry(format!("{folder}*")).or_default().extend([&name, "\0", &digest, "\0"]);
    }
    lists.into_iter().map(|(folder, list)| (folder, format!("files:{}", Digest::of(list.as_bytes())))).collect()
}
