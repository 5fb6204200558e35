//! Reads the tables in a process of their own before the daemon opens them.
//!
//! With damaged files, their library may abort, allocate without end or never return, and no thread can survive that. The process
//! reports their checksums, so the daemon reads only those that differ from the ledger. For a stopped node, it reports a listing
//! instead.

use std::{
    fs,
    io::{self, Read as _, Write as _},
    os::unix::process::CommandExt as _,
    path::Path,
    process::{Child, Command, ExitCode, Stdio},
    time::Duration,
};

use daemon_views::listings::Listing;
use ledger::store::{Store, TABLES};
use system::{clock, process};

/// The command with which this program runs [`read_tables`].
const READ_TABLES: &str = "read-tables";
/// Its exit code for damaged tables.
const DAMAGED: u8 = 65;
/// Time for small tables on a busy machine, and bytes that a slow disk reads in each further second. Tables that take longer are only
/// rebuilt needlessly.
const READ_TIMEOUT: Duration = Duration::from_secs(20);
const BYTES_PER_SECOND: u64 = 10 << 20;
/// Memory for the reader, beside the size of the tables: many times its need.
const MEMORY: u64 = 1 << 30;

/// A process that reads the tables. Dropping this ends it.
pub(super) struct Trial(Child);

impl Trial {
    /// Starts the process; `None` without tables, or if the system refuses. Nobody else may use the directory.
    pub(super) fn start(dir: &Path, listing: Option<Listing>) -> Option<Self> {
        if !dir.join(TABLES).is_dir() {
            return None;
        }
        let mut command = Command::new(system::program::running());
        command.arg(READ_TABLES).arg(std::path::absolute(dir).ok()?).args(listing.map(Listing::name));
        // In the daemon's group, the signals of a terminal would end it like a crash.
        command.process_group(0);
        let child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
        child
            .inspect_err(|error| tracing::debug!(%error, "cannot start the process that checks the database tables"))
            .ok()
            .map(Self)
    }

    /// Waits for the process, and returns the checksums or the listing that it has found, if any.
    ///
    /// # Errors
    /// The problem with the tables.
    pub(super) fn output(mut self) -> Result<Vec<u8>, &'static str> {
        let mut bytes = Vec::new();
        // Without checksums, the daemon reads all tables.
        let _ = self.0.stdout.take().map(|mut output| output.read_to_end(&mut bytes));
        match self.0.wait().map(|status| status.code()) {
            Ok(None) => Err("the process that checks the tables crashed"),
            Ok(Some(code)) if code == i32::from(DAMAGED) => Err("the tables cannot be read"),
            _ => Ok(bytes),
        }
    }
}

impl Drop for Trial {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Reads all tables of a data directory, or the listing with a name, within limits of time and memory that apply to this whole process.
pub fn read_tables(dir: &Path, name: Option<&str>) -> ExitCode {
    let files = fs::read_dir(dir.join(TABLES)).into_iter().flatten().flatten();
    let bytes: u64 = files.filter_map(|file| file.metadata().ok()).map(|file| file.len()).sum();
    let _ = process::limit_memory(MEMORY.saturating_add(bytes));
    process::forgo_core_dump();
    // The next daemon needs the lock of the tables.
    process::end_with_parent();
    let timeout = READ_TIMEOUT + Duration::from_secs(bytes / BYTES_PER_SECOND);
    let _ = std::thread::Builder::new().spawn(move || {
        std::thread::sleep(timeout);
        std::process::exit(DAMAGED.into());
    });
    let listing = Listing::ALL.into_iter().find(|listing| Some(listing.name()) == name);
    let found = Store::open(dir).and_then(|store| match listing {
        Some(listing) => Ok(listing.read(&store, clock::wall())?.unwrap_or_default().to_vec()),
        None => Ok(store.checksums()?.to_bytes()),
    });
    match found {
        Err(error) if error.damage().is_some() => ExitCode::from(DAMAGED),
        // The daemon meets the other errors itself.
        Err(_) => ExitCode::SUCCESS,
        Ok(bytes) => io::stdout().write_all(&bytes).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS),
    }
}
