//! The files that this program needs to run in a container of any image: itself and its shared libraries.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::path::Path;

use object::elf::{DT_SONAME, FileHeader32, FileHeader64};
use object::read::elf::{Dyn as _, FileHeader};
use object::{Endianness, ReadCache};

/// The folder with all the files in a container.
pub const FOLDER: &str = "/.tombolo/bin";
/// The name of the executable there.
pub const PROGRAM: &str = "program";
/// Linux appends this to the path of an open file that was removed or replaced.
pub const DELETED: &str = " (deleted)";
/// The arguments with which this program is the worker of a job; the job's command follows.
pub const WORKER_ARGS: [&str; 2] = ["run-tasks", "--"];
/// The arguments with which it runs a further command as the worker runs a task.
pub const ENTER_ARGS: [&str; 2] = ["enter-task", "--"];
/// The variable of the containers whose program knows those arguments. One that has run since before an upgrade may not.
pub const ENTER_VARIABLE: &str = "TOMBOLO_ENTERS_TASKS";

/// Opens the files of this process, and returns them by the names that the dynamic loader asks for.
///
/// # Errors
/// If one of them can't be read.
pub fn files() -> io::Result<BTreeMap<String, File>> {
    files_of(Path::new("/proc/self/exe"), &String::from_utf8_lossy(&fs::read("/proc/self/maps")?))
}

/// Does the same for an executable and the list of its mapped files.
///
/// # Errors
/// If one of them can't be read.
pub fn files_of(executable: &Path, maps: &str) -> io::Result<BTreeMap<String, File>> {
    let mut files = BTreeMap::from([(PROGRAM.to_owned(), File::open(executable)?)]);
    for (name, path) in libraries(maps) {
        let file = File::open(path)?;
        let wanted = soname::<FileHeader64<_>>(&file).or_else(|| soname::<FileHeader32<_>>(&file));
        files.insert(wanted.unwrap_or_else(|| name.to_owned()), file);
    }
    Ok(files)
}

/// Returns whether one of these files is the dynamic loader.
pub fn is_loader(name: &str) -> bool {
    name.starts_with("ld") || name.starts_with("libc.musl")
}

/// Returns the command that runs the program in a container. It names the dynamic loader, since the place where the program
/// expects that doesn't exist there.
pub fn command(loader: Option<&str>, args: &[String]) -> Vec<String> {
    let loader = loader.map(|name| [format!("{FOLDER}/{name}"), "--library-path".to_owned(), FOLDER.to_owned()]);
    loader.into_iter().flatten().chain([format!("{FOLDER}/{PROGRAM}")]).chain(args.iter().cloned()).collect()
}

/// Turns the command of a worker into the start of one that enters its task.
pub fn entrance(worker: &[String]) -> Option<Vec<String>> {
    let program = worker.strip_suffix(&WORKER_ARGS.map(str::to_owned))?;
    Some([program, &ENTER_ARGS.map(str::to_owned)].concat())
}

/// Returns the file names and paths of the shared libraries in a process's list of mapped files.
fn libraries(maps: &str) -> BTreeSet<(&str, &str)> {
    let paths = maps.lines().filter_map(|line| Some(line[line.find('/')?..].trim_end_matches(DELETED)));
    let files = paths.filter_map(|path| Some((path.rsplit_once('/')?.1, path)));
    files.filter(|(name, _)| name.ends_with(".so") || name.contains(".so.")).collect()
}

/// Returns the name by which programs ask for a library. On many systems, that is only a link to its file.
fn soname<Elf: FileHeader<Endian = Endianness>>(library: &File) -> Option<String> {
    let data = &ReadCache::new(library);
    let header = Elf::parse(data).ok()?;
    let endian = header.endian().ok()?;
    let sections = header.sections(endian, data).ok()?;
    let (entries, strings) = sections.dynamic(endian, data).ok()??;
    let entry = entries.iter().find(|entry| entry.tag(endian) == DT_SONAME)?;
    let name = entry.string(endian, sections.strings(endian, data, strings).ok()?).ok()?;
    String::from_utf8(name.to_vec()).ok().filter(|name| !name.contains('/'))
}
