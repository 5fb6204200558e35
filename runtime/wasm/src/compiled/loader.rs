//! Loads compiled code from a file, through wasmtime's cache: its other ways are `unsafe`.
//!
//! On a miss, the cache compiles the requested component in this process, without limits. So the loader never requests a borrower's
//! component. It requests an empty *stand-in*, whose entry it has replaced by a link to the file. A miss then returns the
//! stand-in itself, which has no entry point. There is one stand-in for each load that runs at the same time.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use parking_lot::Mutex;
use wasmtime::component::Component;
use wasmtime::{CacheConfig, Engine};

/// The folder in which wasmtime keeps its entries.
const ENTRIES: &str = "modules";
/// While this file is younger than its cleanup interval, wasmtime assumes that the cache has been cleaned up.
pub(super) const CLEANUP_MARK: &str = ".cleanup.wip-0";
/// Longer than any node runs, but short enough for wasmtime to add it to the current time.
const CLEANUP_INTERVAL: Duration = Duration::from_secs(100 * 365 * 86_400);

pub(super) struct Loader {
    directory: PathBuf,
    stand_ins: Mutex<StandIns>,
}

#[derive(Default)]
struct StandIns {
    idle: Vec<StandIn>,
    entries: BTreeSet<PathBuf>,
}

struct StandIn {
    component: Vec<u8>,
    entry: PathBuf,
}

impl Loader {
    /// Removes the entries in `directory`, and makes it the cache of the engines with `config`.
    pub(super) fn open(directory: PathBuf, config: &mut wasmtime::Config) -> wasmtime::Result<Self> {
        // Damage may have left a file in the directory's place.
        let _ = fs::remove_file(directory.join(ENTRIES));
        // The directories stay, since a full disk has no space for new ones.
        for file in files(&directory.join(ENTRIES)) {
            // The cache of an earlier engine in this process may still be renaming its temporary files.
            fs::remove_file(file).or_else(|error| (error.kind() == io::ErrorKind::NotFound).ok_or(error))?;
        }
        let mut cache = CacheConfig::new();
        // Otherwise wasmtime would replace the link of a much used entry by a copy.
        cache.with_directory(&directory).with_optimized_compression_usage_counter_threshold(u64::MAX);
        cache.with_cleanup_interval(CLEANUP_INTERVAL).with_allowed_clock_drift_for_files_from_future(CLEANUP_INTERVAL);
        prevent_cleanup(&directory);
        config.cache(Some(wasmtime::Cache::new(cache)?));
        Ok(Self { directory, stand_ins: Mutex::default() })
    }

    /// Returns the component in a file, or an empty one if the engine can't use the file.
    ///
    /// The engine runs the file's machine code, so the caller must have checked its origin.
    pub(super) fn load(&self, engine: &Engine, file: &Path) -> io::Result<Component> {
        // The operator may have removed the folder to gain space.
        if !self.directory.join(CLEANUP_MARK).exists() {
            prevent_cleanup(&self.directory);
        }
        let stand_in = self.stand_in(engine)?;
        let StandIn { component, entry } = &stand_in;
        let _ = fs::remove_file(entry);
        let linked = entry.parent().map_or(Ok(()), fs::create_dir_all);
        // A symbolic link with so long a path takes a block, which a full disk lacks. Some file systems have no hard links.
        let link = |()| fs::hard_link(file, entry).or_else(|_| std::os::unix::fs::symlink(file, entry));
        let linked = linked.and_then(link);
        let loaded = linked.and_then(|()| Component::from_binary(engine, component).map_err(io::Error::other));
        let _ = fs::remove_file(entry);
        self.stand_ins.lock().idle.push(stand_in);
        loaded
    }

    fn stand_in(&self, engine: &Engine) -> io::Result<StandIn> {
        let mut stand_ins = self.stand_ins.lock();
        if let Some(idle) = stand_ins.idle.pop() {
            return Ok(idle);
        }
        // The header of a component, and a custom section of 9 bytes without a name.
        let number = stand_ins.entries.len() as u64;
        let component = [b"\0asm\x0d\0\x01\0\0\x09\0".as_slice(), &number.to_le_bytes()].concat();
        Component::from_binary(engine, &component).map_err(io::Error::other)?;
        // Its entry has the only new name. Files with an extension are statistics, which an earlier engine may still be writing.
        let mut names = files(&self.directory.join(ENTRIES)).into_iter().filter(|file| file.extension().is_none());
        let entry = names.find(|name| !stand_ins.entries.contains(name));
        let entry = entry.ok_or_else(|| io::Error::other("cannot add entries to the WebAssembly engine's cache"))?;
        stand_ins.entries.insert(entry.clone());
        Ok(StandIn { component, entry })
    }
}

/// Wasmtime's cleanup runs on another thread, and could delete the link of a load, or the folder for it.
fn prevent_cleanup(directory: &Path) {
    // On a full disk, loading may still work without the mark.
    let _ = fs::create_dir_all(directory);
    let _ = fs::File::create(directory.join(CLEANUP_MARK));
}

/// Returns the files and links below a directory.
fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let is_directory = |entry: &fs::DirEntry| entry.file_type().is_ok_and(|kind| kind.is_dir());
    entries.flat_map(|entry| if is_directory(&entry) { files(&entry.path()) } else { vec![entry.path()] }).collect()
}
