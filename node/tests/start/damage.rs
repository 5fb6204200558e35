//! Random damage to the files of a data directory.

use std::{
    fs,
    path::{Path, PathBuf},
};

use rand::{RngExt as _, rngs::StdRng, seq::IndexedRandom as _};

/// Returns all files and folders below a folder, relative to it; each folder before its contents.
pub(super) fn paths(root: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut open = vec![root.to_owned()];
    while let Some(folder) = open.pop() {
        for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            found.push(path.strip_prefix(root).unwrap().to_owned());
            open.extend(path.is_dir().then_some(path));
        }
    }
    found.sort();
    found
}

/// Damages a file or folder in one of several ways, such as a swap with one of `others`, and describes that.
pub(super) fn damage(root: &Path, name: &Path, others: &[PathBuf], rng: &mut StdRng) -> String {
    let path = root.join(name);
    if !path.exists() {
        return format!("{name:?} is gone");
    }
    if path.is_dir() {
        fs::remove_dir_all(&path).unwrap();
        if rng.random() {
            return format!("deleted {name:?}");
        }
        fs::write(&path, "no folder").unwrap();
        return format!("a file for {name:?}");
    }
    let mut bytes = fs::read(&path).unwrap();
    let at = place(&bytes, rng);
    let how = match rng.random_range(0..8) {
        0 => {
            fs::remove_file(&path).unwrap();
            return format!("deleted {name:?}");
        }
        1 => {
            fs::remove_file(&path).and_then(|()| fs::create_dir_all(path.join("inside"))).unwrap();
            return format!("a folder for {name:?}");
        }
        2 | 3 => {
            let is_file = |other: &&PathBuf| *other != name && root.join(other).is_file();
            let is_edit = |other: &&PathBuf| is_like_edit(root, name, other) || is_like_edit(root, other, name);
            let others: Vec<_> = others.iter().filter(is_file).filter(|other| !is_edit(other)).collect();
            let other = others.choose(rng).unwrap();
            let between = root.join("between");
            for (from, to) in [(&path, &between), (&root.join(other), &path), (&between, &root.join(other))] {
                fs::rename(from, to).unwrap();
            }
            return format!("swapped {name:?} and {other:?}");
        }
        4 => {
            bytes.clear();
            "emptied"
        }
        5 | 6 => {
            bytes.truncate(at);
            "cut"
        }
        _ => {
            bytes.iter_mut().skip(at / 512 * 512).take(4096).for_each(|byte| *byte = 0);
            "zeroed"
        }
    };
    // The file stays the same one, also for its other links. Blobs are read-only.
    let permissions = fs::metadata(&path).unwrap().permissions();
    fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
    fs::write(&path, bytes).and_then(|()| fs::set_permissions(&path, permissions)).unwrap();
    format!("{how} {name:?} at {at}")
}

/// Returns an offset inside of a line other than the last: users themselves remove the last lines of their texts.
fn place(bytes: &[u8], rng: &mut StdRng) -> usize {
    let end = bytes.trim_ascii_end().iter().rposition(|byte| *byte == b'\n').unwrap_or(bytes.len());
    let at = rng.random_range(0..end.max(1));
    (1..=at).rev().find(|at| !bytes[at - 1..=*at].contains(&b'\n')).unwrap_or(0)
}

/// Returns whether other TOML would take the place of the configuration, which the node refuses as a wrong edit,
/// or an empty list that of the tokens, which is valid.
fn is_like_edit(root: &Path, place: &Path, other: &Path) -> bool {
    let table = || fs::read_to_string(root.join(other)).ok()?.parse::<toml::Table>().ok();
    place == Path::new("config.toml") && table().is_some_and(|table| !table.is_empty())
        || place == Path::new("tokens.json") && fs::read(root.join(other)).is_ok_and(|bytes| bytes == b"[]")
}
