//! The files and variables of the user's machine, which the caller provides.

use std::{
    collections::BTreeMap,
    path::{Component, Path, PathBuf},
    time::SystemTime,
};

/// The machine on which a project lies. Errors are the reasons for a message, such as "permission denied".
pub trait Machine {
    /// Returns a variable of the shell.
    fn variable(&self, name: &str) -> Option<String>;

    /// Returns the name of the time zone, such as `Europe/Rome`.
    fn time_zone(&self) -> Option<String>;

    /// Returns the file or folder at a path, after following links; `None` if there is none.
    fn find(&self, path: &Path) -> Result<Option<Found>, String>;

    /// Returns the names in a folder.
    fn list(&self, folder: &Path) -> Result<Vec<String>, String>;

    /// Returns the files, links and empty folders that travel when a folder is mounted, by their paths in it. Errors are whole messages.
    fn mounted(&self, folder: &Path, permitted: &Permitted) -> Result<Vec<(PathBuf, Member)>, String>;

    /// Returns the name and the content of the file that tells a provider the owners and permissions in a writable mount; `None`
    /// if they are the default ones. Errors are whole messages.
    fn access_list(&self, _: &Path, _: &Permitted) -> Result<Option<(&'static str, Vec<u8>)>, String> {
        Ok(None)
    }

    /// Returns whether files that containers wrote have come home to a mounted path.
    fn has_come_home(&self, _: &Path) -> bool {
        false
    }

    /// Returns when a file was last modified.
    fn modified(&self, file: &Path) -> Option<SystemTime>;

    /// Returns the content of a file, unchanged.
    fn bytes(&self, file: &Path) -> Result<Vec<u8>, String>;

    /// Returns the content of a text file, decoded.
    fn text(&self, file: &Path) -> Result<String, String>;
}

/// The places whose files may go to providers, as absolute paths without links.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Permitted {
    pub project: Option<PathBuf>,
    pub allowed: Vec<PathBuf>,
}

/// A file, a link or an empty folder in a mounted folder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Member {
    /// A file, or a link that a copy of this file can replace.
    File { path: PathBuf, size: u64, mode: u32 },
    /// Any other link, which only a packed folder can have.
    Symlink,
    /// A folder of which nothing travels. It needs a packed folder, too.
    EmptyFolder,
}

/// An existing file or folder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    /// Its absolute path, without links.
    pub path: PathBuf,
    pub kind: Kind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    File {
        size: u64,
        mode: u32,
    },
    Folder,
    /// A socket, a pipe or a device.
    Special,
}

/// A machine whose files and variables are in memory. The default has none.
#[derive(Debug, Clone, Default)]
pub struct Memory {
    pub variables: BTreeMap<String, String>,
    /// Contents by absolute paths.
    pub files: BTreeMap<PathBuf, Vec<u8>>,
    /// The times of those files that have one.
    pub times: BTreeMap<PathBuf, SystemTime>,
}

impl Machine for Memory {
    fn variable(&self, name: &str) -> Option<String> {
        self.variables.get(name).cloned()
    }

    fn time_zone(&self) -> Option<String> {
        self.variable("TZ")
    }

    fn find(&self, path: &Path) -> Result<Option<Found>, String> {
        let path = plain(path);
        let kind = match self.files.get(&path) {
            Some(bytes) => Kind::File { size: bytes.len() as u64, mode: 0o644 },
            None if self.files.keys().any(|file| file.starts_with(&path)) => Kind::Folder,
            None => return Ok(None),
        };
        Ok(Some(Found { path, kind }))
    }

    fn list(&self, folder: &Path) -> Result<Vec<String>, String> {
        let inside = self.files.keys().filter_map(|file| file.strip_prefix(folder).ok()?.iter().next());
        let mut names: Vec<_> = inside.map(|name| name.to_string_lossy().into_owned()).collect();
        names.dedup();
        Ok(names)
    }

    fn mounted(&self, folder: &Path, _: &Permitted) -> Result<Vec<(PathBuf, Member)>, String> {
        let member = |(path, bytes): (&PathBuf, &Vec<u8>)| {
            let file = Member::File { path: path.clone(), size: bytes.len() as u64, mode: 0o644 };
            Some((path.strip_prefix(folder).ok()?.to_owned(), file))
        };
        Ok(self.files.iter().filter_map(member).collect())
    }

    fn modified(&self, file: &Path) -> Option<SystemTime> {
        self.times.get(file).copied()
    }

    fn bytes(&self, file: &Path) -> Result<Vec<u8>, String> {
        self.files.get(&plain(file)).cloned().ok_or_else(|| "there is no such file".to_owned())
    }

    fn text(&self, file: &Path) -> Result<String, String> {
        String::from_utf8(self.bytes(file)?).map_err(|error| error.to_string())
    }
}

/// Returns an absolute path without `.` and `..`, regardless of links.
pub(crate) fn plain(path: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    for part in path.components() {
        match part {
            Component::ParentDir => drop(plain.pop()),
            Component::CurDir => {}
            Component::Prefix(_) | Component::RootDir | Component::Normal(_) => plain.push(part),
        }
    }
    plain
}
