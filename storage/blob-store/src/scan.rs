//! Opens a store: finds the contents of its folder, without reading blobs.

use std::{
    collections::BTreeMap,
    fs::{self, DirEntry},
    io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    sync::Arc,
};

use kernel::Digest;
use parking_lot::Mutex;

use crate::{
    Limits, Store, StoreError, copy,
    error::During as _,
    folders::{COPY, Folders, PROGRESS, UPLOAD},
    state::{KnownBlob, State, Tree},
    upload,
};

/// Bytes in a piece of a copy: small enough to repeat after a failure, and large enough for a request and a sync each.
const PIECE: u64 = 16 << 20;

/// Blobs by the number of their file, which all hard links share.
type ByInode = BTreeMap<u64, Digest>;

impl Store {
    /// Opens the store in `folder`, or creates it. Finds blobs, transfers and trees without reading their contents, and
    /// removes files that a crash left incomplete.
    ///
    /// If the quota is smaller than the space in use, everything stays, but nothing new fits.
    pub fn open(folder: impl AsRef<Path>, limits: Limits) -> Result<Self, StoreError> {
        Self::open_with(folder.as_ref(), limits, PIECE)
    }

    /// Opens the store with another length of pieces, so that tests need few bytes.
    pub(crate) fn open_with(folder: &Path, limits: Limits, piece: u64) -> Result<Self, StoreError> {
        let folders = Folders::new(folder);
        let Limits { bytes: limit, floor } = limits;
        let state = State { limit, floor, disk: folders.blobs.clone(), ..read(&folders)? };
        let state = Arc::new(Mutex::new(state));
        Ok(Self { folders: Arc::new(folders), state, piece, checking: Arc::default(), sender: None })
    }
}

/// Reads the folders, and creates missing ones. Removes files that mean nothing without the last run; ignores foreign
/// files.
fn read(folders: &Folders) -> Result<State, StoreError> {
    for folder in [&folders.blobs, &folders.partial, &folders.receipts, &folders.files] {
        fs::create_dir_all(folder).during("create a folder of the library", folder)?;
    }
    let mut state = State::default();
    let by_inode = read_blobs(&folders.blobs, &mut state).during("read the library's blobs", &folders.blobs)?;
    read_partial(&folders.partial, &mut state).during("read the unfinished transfers", &folders.partial)?;
    read_receipts(&folders.receipts, &mut state).during("read who has sent the blobs", &folders.receipts)?;
    read_trees(folders, &by_inode, &mut state).during("read the library's files", &folders.files)?;
    Ok(state)
}

fn read_blobs(folder: &Path, state: &mut State) -> io::Result<ByInode> {
    let mut by_inode = ByInode::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let metadata = entry.metadata()?;
        if let Some(digest) = digest(&entry).filter(|_| metadata.is_file()) {
            by_inode.insert(metadata.ino(), digest);
            state.blobs.insert(digest, KnownBlob::new(metadata.len(), None, true));
            state.used = state.used.saturating_add(metadata.len());
        }
    }
    Ok(by_inode)
}

fn read_partial(folder: &Path, state: &mut State) -> io::Result<()> {
    let mut notes = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let path = entry.path();
        let length = entry.metadata()?.len();
        let stem = path.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
        match path.extension().and_then(|extension| extension.to_str()) {
            Some(COPY) => {
                let Ok(name) = stem.parse() else { continue };
                if let Some(copy) = copy::restore(&path, name, length) {
                    state.used = state.used.saturating_add(copy.size());
                    state.copies.insert(name, copy);
                } else {
                    tracing::warn!(%name, "restarting the copy of a blob, because its progress is unknown");
                    durable::atomic::remove(&path)?;
                }
            }
            Some(UPLOAD) => {
                let Ok(id) = stem.parse() else { continue };
                state.used = state.used.saturating_add(length);
                state.uploads.insert(id, upload::restore(&path, length));
            }
            Some(PROGRESS) => notes.push(path),
            Some("tmp") => durable::atomic::remove(&path)?,
            _ => {}
        }
    }
    // A crash can leave a note without its transfer.
    let is_orphan = |note: &PathBuf| ![COPY, UPLOAD].iter().any(|extension| note.with_extension(extension).exists());
    notes.into_iter().filter(is_orphan).try_for_each(|note| durable::atomic::remove(&note))
}

fn read_receipts(folder: &Path, state: &mut State) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        if let Some(name) = digest(&entry?) {
            state.receipts.insert(name, None);
        }
    }
    Ok(())
}

fn read_trees(folders: &Folders, by_inode: &ByInode, state: &mut State) -> io::Result<()> {
    for entry in fs::read_dir(&folders.files)? {
        let entry = entry?;
        let Some(digest) = digest(&entry).filter(|_| entry.path().is_dir()) else { continue };
        let note = fs::read(folders.tree_note(digest)).unwrap_or_default();
        let noted = serde_json::from_slice::<Tree>(&note);
        for (blob, attributes) in noted.iter().flat_map(|tree| &tree.attributes) {
            let modified = fs::metadata(folders.blob(*blob)).and_then(|file| file.modified()).ok();
            if let Some(known) = state.blobs.get_mut(blob).filter(|_| modified == Some(attributes.time())) {
                (known.checked, known.has_attributes) = (modified, true);
            }
        }
        let tree = match noted {
            Ok(tree) if tree.blobs.iter().all(|blob| state.blobs.contains_key(blob)) => tree,
            Ok(_) | Err(_) => measure_tree(entry.path(), by_inode)?,
        };
        state.used = state.used.saturating_add(tree.other_bytes);
        state.trees.insert(digest, tree);
    }
    Ok(())
}

fn measure_tree(root: PathBuf, by_inode: &ByInode) -> io::Result<Tree> {
    let mut tree = Tree::default();
    let mut open = vec![root];
    while let Some(folder) = open.pop() {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let metadata = entry.metadata()?;
            if metadata.is_dir() {
                open.push(entry.path());
            } else if let Some(blob) = by_inode.get(&metadata.ino()) {
                tree.blobs.insert(*blob);
            } else {
                tree.other_bytes = tree.other_bytes.saturating_add(metadata.len());
            }
        }
    }
    Ok(tree)
}

/// Returns the digest that names an entry, in the spelling that the store uses.
fn digest(entry: &DirEntry) -> Option<Digest> {
    let name = entry.file_name();
    let digest: Digest = name.to_str()?.parse().ok()?;
    (digest.to_string() == name.to_str()?).then_some(digest)
}
