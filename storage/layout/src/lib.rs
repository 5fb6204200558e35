//! How the results of a job become the user's files, for both the command line and the download of a browser.
//!
//! | file | purpose |
//! |---|---|
//! | `destinations.rs` | decides where each task's files go |
//! | `places.rs` | the names and links that are set aside |
//! | `table.rs`, `record.rs` | `tasks.tsv`; `record.yaml` |
//! | `secret_names.rs`, `secrets.rs`, `redaction.rs` | the names of secrets; finds them in text; hides them |

mod destinations;
mod places;
mod record;
mod redaction;
mod secret_names;
mod secrets;
mod table;

use std::{
    io::{self, Read, Write as _},
    sync::atomic::{AtomicBool, Ordering},
};

use archive::Entry;
use kernel::{Digest, IntentId};
use worker::archive::Hashing;

pub use self::{
    destinations::{Destinations, FAILED, TABLE},
    places::{EARLIER, Harmless, MAX_NAME, Place, Scope, beside, is_trusted, name_in_mount, name_in_volume},
    record::{RECORD, digest_text, name_text, program, record_text, recorded_values, spec, symlink_text, variables},
    redaction::{Redaction, UNNAMED_LOGIN, hidden_names, redact, restore, value_digest},
    table::{HEADER, Table},
};

/// The file with the id of the job, the number of its numbered folders, and the digests of the table and the record as they were written.
pub const OWNER: &str = ".tombolo-job";
/// The most bytes of all names in an archive, which stay in memory until its end. Each counts as at least `MIN_NAME`.
pub const MAX_NAMES: usize = 1 << 30;
/// The memory that even a short name takes.
pub const MIN_NAME: usize = 256;

/// Returns the contents of [`OWNER`], in a folder where the table and the record have these `texts`.
pub fn owner_text(job: IntentId, count: u32, texts: &[&str]) -> String {
    let digests = texts.iter().map(|text| format!("{}\n", Digest::of(text.as_bytes())));
    format!("{job} {count}\n{}", String::from_iter(digests))
}

/// Computes the digest of what is read, until the user interrupts it.
struct Reader<'a> {
    bytes: &'a mut dyn Read,
    hashing: Hashing<io::Sink>,
    is_interrupted: &'a AtomicBool,
}

impl Read for Reader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.is_interrupted.load(Ordering::Relaxed) {
            return Err(io::Error::other("interrupted"));
        }
        let count = self.bytes.read(buffer)?;
        self.hashing.write_all(&buffer[..count]).map(|()| count)
    }
}

/// Passes each entry of an archive to `take`, and returns the archive's digest.
pub fn read_entries(
    bytes: &mut dyn Read,
    is_interrupted: &AtomicBool,
    mut take: impl FnMut(Entry<'_>) -> anyhow::Result<()>,
) -> anyhow::Result<Digest> {
    let mut reader = Reader { bytes, hashing: Hashing::new(io::sink()), is_interrupted };
    let mut names = 0;
    archive::read(&mut reader, |entry| {
        names += entry.path.as_os_str().len().max(MIN_NAME);
        anyhow::ensure!(names <= MAX_NAMES, "the archive has too many files");
        take(entry)
    })?;
    io::copy(&mut reader, &mut io::sink())?;
    Ok(reader.hashing.finish()?.digest)
}
