//! Uploads: somebody pushes a blob from the start to the end, and its digest is known only then.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::FileExt as _,
    path::Path,
    sync::Arc,
};

use kernel::{Digest, Time};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::{
    Blob, Store, StoreError,
    error::During as _,
    folders::PROGRESS,
    prefix::Prefix,
    state::{KnownUpload, LastUse},
    unfinished::{Upload, UploadId},
};

/// The file beside the upload's bytes.
#[derive(Serialize, Deserialize)]
struct Saved {
    last_progress: LastUse,
}

impl Store {
    /// Begins an upload. The caller can check before whether a known size fits ([`Store::free`]).
    pub fn begin_upload(&self, now: Time) -> Result<UploadId, StoreError> {
        let id = UploadId(rand::random());
        self.open_upload(id, now).map(|()| id)
    }

    /// Begins an upload with this id, unless it has begun already.
    pub fn open_upload(&self, id: UploadId, now: Time) -> Result<(), StoreError> {
        if self.upload(id).is_ok() {
            return Ok(());
        }
        let path = self.folders.upload(id);
        File::create_new(&path).during("begin an upload", &path)?;
        let upload = Arc::new(Mutex::new(Upload { length: 0, prefix: Some(Prefix::default()), saved: 0 }));
        let known = KnownUpload { upload, reserved: 0, last_progress: Some(now), noted: None };
        self.state.lock().uploads.insert(id, known);
        Ok(())
    }

    /// Appends bytes to an upload, and returns its new length. `offset` is the place of the first byte, if the sender
    /// names one: another than the current length is refused. After any error, [`Self::length`] says where to continue.
    pub fn append(&self, id: UploadId, offset: Option<u64>, bytes: &[u8], now: Time) -> Result<u64, StoreError> {
        self.append_at(id, offset, bytes, Some(now))
    }

    /// Appends bytes at a time that may be unknown.
    pub(crate) fn append_at(
        &self,
        id: UploadId,
        offset: Option<u64>,
        bytes: &[u8],
        time: LastUse,
    ) -> Result<u64, StoreError> {
        let upload = self.upload(id)?;
        let mut upload = upload.lock();
        let expected = upload.length;
        if let Some(offset) = offset.filter(|offset| *offset != expected) {
            return Err(StoreError::WrongOffset { offset, expected });
        }
        {
            let mut state = self.state.lock();
            if !state.uploads.contains_key(&id) {
                return Err(StoreError::UnknownUpload(id));
            }
            state.reserve(bytes.len() as u64)?;
            if let Some(known) = state.uploads.get_mut(&id) {
                known.reserved += bytes.len() as u64;
                known.last_progress = time;
            }
        }
        let written = self.write(id, &mut upload, bytes, time);
        if written.is_err() {
            let mut state = self.state.lock();
            if let Some(known) = state.uploads.get_mut(&id) {
                let unused = known.reserved.saturating_sub(upload.length);
                known.reserved -= unused;
                state.release(unused);
            }
        }
        written.map(|()| upload.length)
    }

    /// Returns the number of bytes that an upload has.
    pub fn length(&self, id: UploadId) -> Result<u64, StoreError> {
        Ok(self.upload(id)?.lock().length)
    }

    /// Ends an upload. If its content has the expected digest, it becomes a blob; else the store removes it.
    pub fn finish_upload(&self, id: UploadId, expected: Digest, now: Time) -> Result<Blob, StoreError> {
        self.end_upload(id, Some(expected), Some(now))
    }

    /// Removes an upload. An unknown one is fine.
    pub fn cancel_upload(&self, id: UploadId) {
        let mut state = self.state.lock();
        let Some(known) = state.uploads.remove(&id) else { return };
        state.release(known.reserved);
        drop(state);
        for path in [self.folders.upload(id), self.folders.upload(id).with_extension(PROGRESS)] {
            // The next start of the program removes the rest.
            if let Err(error) = durable::atomic::remove(&path) {
                tracing::warn!(%error, path = %path.display(), "cannot remove a cancelled upload");
            }
        }
    }

    /// Ends an upload, whose digest may be any if none is expected.
    pub(crate) fn end_upload(&self, id: UploadId, expected: Option<Digest>, time: LastUse) -> Result<Blob, StoreError> {
        let upload = self.upload(id)?;
        let mut upload = upload.lock();
        let path = self.folders.upload(id);
        let size = upload.length;
        let checked = File::open(&path).and_then(|file| {
            let checked = upload.prefix.get_or_insert_default().check(&file, size, expected)?;
            self.sync(id, &file)?;
            Ok(checked)
        });
        let digest = match checked.inspect_err(|error| self.drop_damaged(id, error)).during("check an upload", &path)? {
            Ok(digest) => digest,
            Err(found) => {
                self.cancel_upload(id);
                return Err(StoreError::OtherContent { expected: expected.unwrap_or(found), found });
            }
        };
        let blob = Blob { digest, size };
        let mut state = self.state.lock();
        if !state.uploads.contains_key(&id) {
            return Err(StoreError::UnknownUpload(id));
        }
        let removed = self.adopt(&mut state, &path, blob, time)?;
        state.uploads.remove(&id);
        state.guests.remove(&blob.digest);
        drop(state);
        self.settle(removed.into_iter().chain([path.with_extension(PROGRESS)]))?;
        Ok(blob)
    }

    pub(crate) fn upload(&self, id: UploadId) -> Result<Arc<Mutex<Upload>>, StoreError> {
        let state = self.state.lock();
        state.uploads.get(&id).map(|known| Arc::clone(&known.upload)).ok_or(StoreError::UnknownUpload(id))
    }

    fn write(&self, id: UploadId, upload: &mut Upload, bytes: &[u8], time: LastUse) -> Result<(), StoreError> {
        let path = self.folders.upload(id);
        let mut write = || {
            let file = File::options().read(true).write(true).open(&path)?;
            upload.prefix.as_mut().map_or(Ok(()), |prefix| prefix.read_until(&file, upload.length))?;
            file.write_all_at(bytes, upload.length)?;
            if let Some(prefix) = &mut upload.prefix {
                prefix.update(bytes);
            }
            upload.length += bytes.len() as u64;
            if upload.length - upload.saved >= self.piece {
                self.sync(id, &file)?;
                upload.saved = upload.length;
                self.save_upload(&path, time)?;
            }
            Ok(())
        };
        write().inspect_err(|error| self.drop_damaged(id, error)).during("write to an upload", &path)
    }

    /// Notes the progress of an upload beside its file.
    fn save_upload(&self, path: &Path, last_progress: LastUse) -> io::Result<()> {
        let saved = serde_json::to_vec(&Saved { last_progress })?;
        self.folders.replace(&path.with_extension(PROGRESS), &saved)
    }

    /// Syncs an upload's bytes. After a failure nobody knows which ones are on the disk, so the upload ends.
    fn sync(&self, id: UploadId, file: &File) -> io::Result<()> {
        file.sync_data().inspect_err(|_| self.cancel_upload(id))
    }

    /// Removes an upload whose file is missing or too short: it could never end.
    fn drop_damaged(&self, id: UploadId, error: &io::Error) {
        if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof) {
            tracing::warn!(%id, "an upload's file was deleted or changed by another program");
            self.cancel_upload(id);
        }
    }

    /// Notes the progress of an upload, and its time, so that it also expires if the program restarts every day.
    pub(crate) fn note_upload(&self, id: UploadId, last_progress: LastUse) -> Result<(), StoreError> {
        let Ok(upload) = self.upload(id) else { return Ok(()) };
        let _writing = upload.lock();
        let path = self.folders.upload(id);
        self.save_upload(&path, last_progress).during("save the progress of an upload", &path)
    }
}

/// Reads the progress of an upload that an earlier run began.
pub(crate) fn restore(path: &Path, length: u64) -> KnownUpload {
    let saved = fs::read(path.with_extension(PROGRESS)).ok();
    let saved = saved.and_then(|bytes| serde_json::from_slice::<Saved>(&bytes).ok());
    let last_progress = saved.and_then(|saved| saved.last_progress);
    let upload = Upload { length, saved: 0, prefix: Some(Prefix::default()) };
    KnownUpload { upload: Arc::new(Mutex::new(upload)), reserved: length, last_progress, noted: last_progress }
}
