//! Finds damage that shows without knowing a file's format: a folder in the place of a file or the reverse, a wrong digest, and a
//! credential with the content of another file.

use std::{collections::BTreeMap, fs, path::Path};

use durable::{
    SmallFile,
    inventory::{Entry, Shape},
    seal,
};
use kernel::Digest;

/// The digits of the shortest id.
const SHORTEST_ID: usize = 32;

/// Moves an entry aside if it is damaged, or its damaged members. `existing` has the digests of the last start.
pub(super) fn check(data: &Path, entry: &Entry, existing: &BTreeMap<String, Option<Digest>>) {
    let file = SmallFile::new(data.join(entry.name));
    if !entry.shape.is_folder().is_none_or(|is_folder| keep_if_shaped(&file, is_folder)) {
        return;
    }
    match entry.shape {
        Shape::Credential => {
            // The owner reports a refusal of the system.
            let _ = file.read(|bytes| own_content(entry, bytes, existing));
        }
        Shape::Files | Shape::Digests | Shape::Folders => check_members(file.path(), entry.shape),
        Shape::File | Shape::Unread | Shape::Folder | Shape::Own => {}
    }
}

/// Moves a file or folder aside if it should be the other. Returns whether it is in its place.
fn keep_if_shaped(file: &SmallFile, is_folder: bool) -> bool {
    // A link without a target may lead to a disk that isn't mounted, so it stays.
    let Ok(found) = fs::metadata(file.path()) else { return false };
    if found.is_dir() != is_folder {
        file.set_aside(if is_folder { "it is not a folder" } else { "it is a folder" });
    }
    found.is_dir() == is_folder
}

fn check_members(folder: &Path, shape: Shape) {
    for member in fs::read_dir(folder).into_iter().flatten().flatten() {
        let file = SmallFile::one_of(folder, member.file_name());
        let name = member.file_name();
        // The node names its members by ids and digests; others may be the operator's.
        let is_own = name.as_encoded_bytes().get(..SHORTEST_ID).is_some_and(|id| id.iter().all(u8::is_ascii_hexdigit));
        if !is_own || !keep_if_shaped(&file, shape == Shape::Folders) {
            continue;
        }
        let digest = name.to_str().and_then(|name| name.parse().ok()).filter(|_| shape == Shape::Digests);
        if digest.is_some_and(|digest| seal::has_digest(file.path(), digest).is_ok_and(|is_whole| !is_whole)) {
            file.set_aside("its content doesn't match its digest");
        }
    }
}

/// Accepts the content of a credential if it is that of the last start, or else could be a new one of the operator. Other files of
/// the node are known to more people, or easy to guess.
fn own_content(entry: &Entry, bytes: &[u8], existing: &BTreeMap<String, Option<Digest>>) -> Result<(), String> {
    let digest = Some(Digest::of(bytes));
    if existing.get(entry.name) == Some(&digest) {
        return Ok(());
    }
    if let Some((other, _)) = existing.iter().find(|(_, known)| **known == digest) {
        return Err(format!("it has the content of {other}"));
    }
    // These change while the node runs.
    let is_json =
        serde_json::from_slice::<serde_json::Value>(bytes).is_ok_and(|value| value.is_object() || value.is_array());
    let is_address = bytes.starts_with(b"/ip4/") || bytes.starts_with(b"/ip6/") || bytes.starts_with(b"http://");
    if is_json || is_address { Err("it has the content of another file".to_owned()) } else { Ok(()) }
}
