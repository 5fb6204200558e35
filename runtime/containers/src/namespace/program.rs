//! Mounts this program in containers.
//!
//! The originals of its files may be moved, deleted or upgraded at any time, so containers mount a folder with the node's own copies.

mod copies;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use driver::program::{self, DELETED, FOLDER, PROGRAM};

/// The running program, to be mounted in a container.
#[derive(Debug, Clone)]
pub(crate) struct Program {
    /// The open originals, by the names that the dynamic loader asks for.
    files: Arc<BTreeMap<String, File>>,
    /// The folder with the copies. Without one, containers mount the originals.
    copies: Option<PathBuf>,
}

impl Program {
    /// Returns the files of this process.
    pub(crate) fn current() -> io::Result<Self> {
        Ok(Self::of(program::files()?))
    }

    fn of(files: BTreeMap<String, File>) -> Self {
        Self { files: Arc::new(files), copies: None }
    }

    /// Returns the files of this process, and keeps copies in the driver's folder if they can run from there.
    pub(crate) fn install(folder: &Path) -> io::Result<Self> {
        Ok(Self::current()?.with_copies(folder))
    }

    fn with_copies(self, folder: &Path) -> Self {
        let folder = folder.join(PROGRAM);
        let copied = self.files.iter().try_for_each(|(name, file)| copies::update(&open_path(file), &folder, name));
        let copies = copied.and_then(|()| folder.canonicalize()).inspect_err(|error| {
            let folder = folder.display();
            tracing::warn!(%error, "cannot copy the tombolo executable to {folder}, so containers use the original: \
                restart the node if you replace or move the original");
        });
        Self { copies: copies.ok(), ..self }
    }

    /// Returns the name of each file in [`FOLDER`], and a path at which this process can read it.
    pub(crate) fn files(&self) -> impl Iterator<Item = (&str, PathBuf)> {
        self.files.iter().map(|(name, file)| (name.as_str(), open_path(file)))
    }

    /// Returns the folder with the copies, after restoring any that have been removed.
    pub(crate) fn copies(&self) -> Option<&Path> {
        let folder = self.copies.as_deref()?;
        let mut missing = self.files().filter(|(name, _)| !folder.join(name).is_file());
        missing.all(|(name, original)| copies::update(&original, folder, name).is_ok()).then_some(folder)
    }

    /// Returns the paths of this machine that a container must mount, each with its path there.
    pub(crate) fn mounts(&self) -> Vec<(String, String)> {
        if let Some(folder) = self.copies() {
            return vec![(folder.to_string_lossy().into_owned(), FOLDER.to_owned())];
        }
        let originals = self.files().filter_map(|(name, open)| {
            let path = fs::read_link(open).ok()?;
            Some((path.to_string_lossy().trim_end_matches(DELETED).to_owned(), format!("{FOLDER}/{name}")))
        });
        originals.collect()
    }

    /// Returns the command that runs the program in the container.
    pub(crate) fn command(&self, args: &[String]) -> Vec<String> {
        program::command(self.files.keys().map(String::as_str).find(|name| program::is_loader(name)), args)
    }
}

fn open_path(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};

    use super::*;

    fn downloaded(folder: &Path, content: &str, mode: u32) -> Program {
        let path = folder.join("download");
        fs::write(&path, content).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
        Program::of(program::files_of(&path, "").unwrap())
    }

    #[test]
    fn libraries_get_the_names_that_the_loader_asks_for() {
        let folder = tempfile::tempdir().unwrap();
        let own = Program::current().unwrap();
        let maps = own.files().filter(|(name, _)| *name != PROGRAM).enumerate().map(|(number, (_, library))| {
            let renamed = folder.path().join(format!("lib-2.{number}.so"));
            fs::copy(library, &renamed).unwrap();
            format!("7f00-7f01 r--p 00000000 fe:00 2     {}\n", renamed.display())
        });
        let program = Program::of(program::files_of(Path::new("/proc/self/exe"), &maps.collect::<String>()).unwrap());
        assert!(program.files.keys().eq(own.files.keys()));
        let command = program.command(&["serve".to_owned()]);
        assert!(command[0].starts_with("/.tombolo/bin/ld"));
        assert_eq!(command[1..], ["--library-path", FOLDER, "/.tombolo/bin/program", "serve"]);
        assert_eq!(downloaded(folder.path(), "static", 0o755).command(&[]), ["/.tombolo/bin/program"]);
    }

    #[test]
    fn copies_outlive_the_original_and_an_upgrade_leaves_running_ones_alone() {
        let folder = tempfile::tempdir().unwrap();
        let copy = folder.path().join("program/program");
        let folder = folder.path();
        let old = downloaded(folder, "old", 0o755).with_copies(folder);
        fs::remove_file(folder.join("download")).unwrap();
        fs::remove_dir_all(folder.join("program")).unwrap();
        let mounts = old.mounts();
        let running = File::open(&copy).unwrap();
        assert_eq!(downloaded(folder, "new", 0o700).with_copies(folder).mounts(), mounts);
        assert_eq!([io::read_to_string(running).unwrap(), fs::read_to_string(&copy).unwrap()], ["old", "new"]);
        let modes = [copy, folder.join("download")].map(|path| fs::metadata(path).unwrap().mode() & 0o777);
        assert_eq!(modes, [0o755, 0o700]);
    }

    #[test]
    fn without_copies_the_mounts_follow_a_moved_original() {
        let folder = tempfile::tempdir().unwrap();
        let program = downloaded(folder.path(), "", 0o755).with_copies(&folder.path().join("download"));
        fs::rename(folder.path().join("download"), folder.path().join("moved")).unwrap();
        assert!(program.mounts()[0].0.ends_with("/moved"));
    }
}
