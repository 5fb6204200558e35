//! The chunks of a temporary store, in one file. Creating a file for each would take longer than the copy itself.
//!
//! ```text
//! record   the chunk's id: 16 bytes  length: u32 (big-endian)  bytes
//! ```

use std::{collections::BTreeMap, fs::File, io, ops::Range, os::unix::fs::FileExt as _, path::Path};

use parking_lot::Mutex;

use crate::blocks::Digest;

const ID: usize = size_of::<Digest>();
const HEAD: usize = ID + size_of::<u32>();

pub(super) struct Pack {
    file: File,
    records: Mutex<Records>,
}

#[derive(Default)]
struct Records {
    places: BTreeMap<Digest, Range<u64>>,
    end: u64,
}

impl Pack {
    /// Opens or creates a pack. It keeps the whole records of an earlier attempt, without verifying them.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        let size = file.metadata()?.len();
        let mut records = Records::default();
        while let Some((id, place)) = record_at(&file, records.end).filter(|(_, place)| place.end <= size) {
            records.end = place.end;
            records.places.insert(id, place);
        }
        file.set_len(records.end)?;
        Ok(Self { file, records: Mutex::new(records) })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.records.lock().places.is_empty()
    }

    pub(super) fn has(&self, id: Digest) -> bool {
        self.records.lock().places.contains_key(&id)
    }

    pub(super) fn read(&self, id: Digest) -> io::Result<Vec<u8>> {
        let place = self.records.lock().places.get(&id).cloned().ok_or(io::ErrorKind::NotFound)?;
        let mut bytes = vec![0; (place.end - place.start) as usize];
        self.file.read_exact_at(&mut bytes, place.start)?;
        Ok(bytes)
    }

    pub(super) fn append(&self, id: Digest, bytes: &[u8]) -> io::Result<()> {
        let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
        let mut records = self.records.lock();
        self.file.write_all_at(&[id.as_slice(), &length.to_be_bytes(), bytes].concat(), records.end)?;
        let start = records.end + HEAD as u64;
        records.end = start + u64::from(length);
        records.places.insert(id, start..start + u64::from(length));
        Ok(())
    }

    /// Makes a record unknown, here and to later attempts.
    pub(super) fn remove(&self, id: Digest) -> io::Result<()> {
        let Some(place) = self.records.lock().places.remove(&id) else { return Ok(()) };
        self.file.write_all_at(&[0; ID], place.start - HEAD as u64)
    }
}

/// Returns `None` at the end, which a crash may have filled with zeros.
fn record_at(file: &File, offset: u64) -> Option<(Digest, Range<u64>)> {
    let mut head = [0; HEAD];
    file.read_exact_at(&mut head, offset).ok()?;
    let length = u32::from_be_bytes(*head.last_chunk()?);
    let start = offset + HEAD as u64;
    (length > 0).then_some((Digest::new(*head.first_chunk()?), start..start + u64::from(length)))
}
