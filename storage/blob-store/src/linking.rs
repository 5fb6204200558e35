//! Puts blobs into the folders of workloads, as hard links wherever that is possible.
//!
//! All links to a file show the same time and permissions. So the first folder gives the blob's file its own [`Attributes`], and
//! a folder that needs other ones gets a copy for as long as the first exists.

use std::{
    fs::{self, File, Metadata, Permissions},
    io,
    os::unix::fs::{MetadataExt as _, PermissionsExt as _},
    path::Path,
    time::SystemTime,
};

use durable::seal;
use kernel::Digest;

use crate::{
    Store, StoreError, error::During as _, manifest::Attributes, state::KnownBlob, store::READ_ONLY,
    tree::create_folder,
};

const ACTION: &str = "add a file to a folder";

impl Store {
    /// Returns the manifests whose folders link some of these blobs with other attributes. Removing them saves a copy.
    pub fn trees_in_the_way(&self, files: &[(Digest, Option<Attributes>)]) -> Vec<Digest> {
        let state = self.state.lock();
        let differs = |(digest, wanted): &&(Digest, _)| {
            let found = state.blobs.get(digest).zip(fs::metadata(self.folders.blob(*digest)).ok());
            found.is_some_and(|(known, file)| !known.shows(&file, *wanted))
        };
        let others: Vec<_> = files.iter().filter(differs).map(|(digest, _)| digest).collect();
        let trees = state.trees.iter().filter(|(_, tree)| others.iter().any(|blob| tree.blobs.contains(blob)));
        trees.map(|(manifest, _)| *manifest).collect()
    }

    /// Calls `hard_link` with a file that has the content of a blob and these attributes. If that is a copy, it calls `make_room` first,
    /// and returns the copy's size.
    pub(crate) fn place(
        &self,
        digest: Digest,
        wanted: Option<Attributes>,
        hard_link: impl FnOnce(&Path) -> Result<(), StoreError>,
        make_room: impl FnOnce(u64) -> Result<(), StoreError>,
    ) -> Result<Option<u64>, StoreError> {
        let path = self.file(digest).ok_or(StoreError::UnknownBlob(digest))?;
        // Held until the link exists, so that no other folder takes the file meanwhile.
        let mut state = self.state.lock();
        let known = state.blobs.get_mut(&digest).ok_or(StoreError::UnknownBlob(digest))?;
        let mut blob = File::open(&path).during(ACTION, &path)?;
        let found = blob.metadata().during(ACTION, &path)?;
        if found.nlink() == 1 {
            known.has_attributes = wanted.is_some();
            known.checked = Some(set_attributes(&blob, digest, wanted).during(ACTION, &path)?);
        }
        if found.nlink() == 1 || known.shows(&found, wanted) {
            return hard_link(&path).map(|()| None);
        }
        drop(state);

        make_room(found.len())?;
        let temporary = self.folders.temporary();
        let copied = File::create(&temporary).and_then(|mut copy| {
            io::copy(&mut blob, &mut copy)?;
            set_attributes(&copy, digest, wanted)?;
            copy.sync_all()
        });
        let linked = copied.during(ACTION, &temporary).and_then(|()| hard_link(&temporary));
        let _ = fs::remove_file(&temporary);
        linked.map(|()| Some(found.len()))
    }

    /// Creates a file for a blob, unless it is there and whole. Returns its size if it is a copy.
    pub(crate) fn restore(
        &self,
        digest: Digest,
        wanted: Option<Attributes>,
        file: &Path,
    ) -> Result<Option<u64>, StoreError> {
        let blob = fs::metadata(self.folders.blob(digest)).during(ACTION, file)?;
        if let Ok(found) = fs::symlink_metadata(file) {
            if found.ino() == blob.ino() {
                return Ok(None);
            }
            let is_unchanged = match wanted {
                Some(wanted) => found.is_file() && found.len() == blob.len() && has(&found, wanted),
                None => seal::is_sealed(&found, digest) && !seal::is_sealed(&blob, digest),
            };
            if is_unchanged {
                return Ok(Some(found.len()));
            }
        }
        // A file may have taken the place of a folder above it.
        let obstacle = file.ancestors().find(|path| fs::symlink_metadata(path).is_ok());
        let obstacle = obstacle.filter(|path| *path == file || !path.is_dir());
        obstacle.map_or(Ok(()), durable::atomic::remove).during(ACTION, file)?;
        self.create_file(digest, wanted, file)
    }

    /// Creates a file for a blob, and the folders above it. Returns its size if it is a copy, which the caller has to count.
    pub(crate) fn create_file(
        &self,
        digest: Digest,
        wanted: Option<Attributes>,
        file: &Path,
    ) -> Result<Option<u64>, StoreError> {
        file.parent().map_or(Ok(()), create_folder).during(ACTION, file)?;
        let check_room = |bytes| {
            let mut state = self.state.lock();
            state.reserve(bytes).map(|()| state.release(bytes))
        };
        self.place(digest, wanted, |source| fs::hard_link(source, file).during(ACTION, file), check_room)
    }
}

impl KnownBlob {
    fn shows(&self, file: &Metadata, wanted: Option<Attributes>) -> bool {
        wanted.map_or(!self.has_attributes, |wanted| self.has_attributes && has(file, wanted))
    }
}

fn has(file: &Metadata, attributes: Attributes) -> bool {
    file.modified().is_ok_and(|time| time == attributes.time()) && file.mode() & 0o777 == attributes.mode()
}

/// Gives a file these attributes, or else a seal that says nothing about its earlier time. Returns its new time.
fn set_attributes(file: &File, digest: Digest, wanted: Option<Attributes>) -> io::Result<SystemTime> {
    file.set_permissions(Permissions::from_mode(wanted.map_or(READ_ONLY, Attributes::mode)))?;
    // Setting the permissions has made `ctime` the present time.
    let present = Attributes::new(file.metadata()?.ctime().try_into().unwrap_or(0), READ_ONLY);
    file.set_modified(wanted.unwrap_or(present).time())?;
    if wanted.is_none() {
        seal::seal(file, digest)?;
    }
    file.metadata()?.modified()
}
