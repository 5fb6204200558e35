//! Finds the files that this program needs to run in an empty container: itself and its shared libraries.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

/// Path of the program in the container.
const PROGRAM: &str = "/program";
/// Folder of its shared libraries in the container.
const LIBRARIES: &str = "/lib";

/// The folder for both in the container of a job, whose image has files of its own.
pub(super) const BESIDE_IMAGE: &str = "/.tombolo";
/// The arguments with which this program is the worker of a job; the job's command follows.
pub(super) const WORKER_ARGS: [&str; 2] = ["run-tasks", "--"];

/// The running program, to be mounted in a container.
#[derive(Debug, Clone)]
pub(super) struct Program {
    executable: PathBuf,
    libraries: BTreeSet<PathBuf>,
    /// The folder of the container that has the files; empty for its root.
    folder: &'static str,
}

impl Program {
    /// Returns the files of this process.
    pub(super) fn current() -> io::Result<Self> {
        let executable = env::current_exe()?;
        let libraries = libraries(&fs::read_to_string("/proc/self/maps")?);
        Ok(Self { executable, libraries, folder: "" })
    }

    /// Returns the program with all its files in a folder of the container.
    pub(super) fn below(&self, folder: &'static str) -> Self {
        Self { folder, ..self.clone() }
    }

    fn library(&self, path: &Path) -> String {
        format!("{}{LIBRARIES}/{}", self.folder, path.file_name().unwrap_or_default().to_string_lossy())
    }

    /// Returns each file of this machine with its path in the container.
    pub(super) fn files(&self) -> impl Iterator<Item = (&Path, String)> {
        let libraries = self.libraries.iter().map(|path| (path.as_path(), self.library(path)));
        libraries.chain([(self.executable.as_path(), format!("{}{PROGRAM}", self.folder))])
    }

    /// Returns the command that runs the program in the container. The dynamic loader is named, since the place where
    /// the program expects it doesn't exist there.
    pub(super) fn command(&self, args: &[String]) -> Vec<String> {
        let is_loader =
            |path: &&PathBuf| path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"ld"));
        let loader =
            self.libraries.iter().find(is_loader).map(|loader| {
                [self.library(loader), "--library-path".to_owned(), format!("{}{LIBRARIES}", self.folder)]
            });
        loader.into_iter().flatten().chain([format!("{}{PROGRAM}", self.folder)]).chain(args.iter().cloned()).collect()
    }
}

/// Returns the shared libraries in a process's list of mapped files.
fn libraries(maps: &str) -> BTreeSet<PathBuf> {
    let files = maps.lines().filter_map(|line| line.find('/').map(|at| Path::new(&line[at..])));
    let is_library = |path: &&Path| {
        let name = path.file_name().map(|name| name.to_string_lossy()).unwrap_or_default();
        name.ends_with(".so") || name.contains(".so.")
    };
    files.filter(is_library).map(Path::to_path_buf).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn libraries_are_found_and_the_loader_starts_the_program() {
        let maps = "55d0-55d1 r--p 00000000 fe:00 1     /usr/bin/tombolo\n\
                    7f00-7f01 r--p 00000000 fe:00 2     /usr/lib/x86_64-linux-gnu/libc.so.6\n\
                    7f01-7f02 r-xp 00001000 fe:00 2     /usr/lib/x86_64-linux-gnu/libc.so.6\n\
                    7f03-7f04 r--p 00000000 fe:00 3     /usr/lib/x86_64-linux-gnu/ld-linux-x86-64.so.2\n\
                    7ffc-7ffd rw-p 00000000 00:00 0     [stack]\n";
        let program = Program { executable: "/usr/bin/tombolo".into(), libraries: libraries(maps), folder: "" };
        let inside: Vec<_> = program.files().map(|(_, inside)| inside).collect();
        assert_eq!(inside, ["/lib/ld-linux-x86-64.so.2", "/lib/libc.so.6", "/program"]);
        let command = program.command(&["serve".to_owned()]);
        assert_eq!(command, ["/lib/ld-linux-x86-64.so.2", "--library-path", "/lib", "/program", "serve"]);
        let linked = Program { executable: "/usr/bin/tombolo".into(), libraries: BTreeSet::new(), folder: "" };
        assert_eq!(linked.command(&["serve".to_owned()]), ["/program", "serve"]);
    }
}
