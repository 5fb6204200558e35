//! A small file that is replaced as a whole, and that counts as missing if it is damaged.
//!
//! A damaged file moves to `NAME.damaged`, where it replaces an earlier one. The daemon looks for such names, and warns its operator.

use std::{
    fmt::Display,
    fs, io,
    path::{Path, PathBuf},
};

use serde::{Serialize, de::DeserializeOwned};

use crate::atomic::{self, with_suffix};

/// The suffix of a file that was moved aside.
const DAMAGED: &str = ".damaged";
/// The most bytes of a small file: a larger one has taken its place by mistake, and might not fit into memory.
const MAX_BYTES: u64 = 64 << 20;

/// The place of a small file, which only its owner may read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SmallFile {
    path: PathBuf,
    aside: PathBuf,
}

impl SmallFile {
    /// Refers to a file, without accessing it.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        let path = path.into();
        Self { aside: with_suffix(&path, DAMAGED), path }
    }

    /// Refers to one of many files of a folder. They share `FOLDER.damaged`, so that only the latest damaged one stays.
    pub fn one_of(folder: &Path, name: impl AsRef<Path>) -> Self {
        Self { path: folder.join(name), aside: with_suffix(folder, DAMAGED) }
    }

    /// Returns the path of the file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the path to which it moves if it is damaged.
    pub fn aside(&self) -> &Path {
        &self.aside
    }

    /// Reads and parses the file. Returns `None` if it is missing, or if it was damaged and has been moved aside.
    ///
    /// # Errors
    /// If the system refuses for a reason that says nothing about the file's content, such as a lack of rights.
    pub fn read<T, E: Display>(&self, parse: impl FnOnce(&[u8]) -> Result<T, E>) -> io::Result<Option<T>> {
        let read = || match fs::metadata(&self.path)? {
            found if !found.is_file() => Ok(Err("it is not a file".to_owned())),
            found if found.len() > MAX_BYTES => Ok(Err(format!("it has {} bytes", found.len()))),
            _ => fs::read(&self.path).map(|bytes| parse(&bytes).map_err(|problem| problem.to_string())),
        };
        let problem = match read() {
            Ok(Ok(value)) => return Ok(Some(value)),
            Ok(Err(problem)) => problem,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) if system::files::is_bad_medium(&error) => error.to_string(),
            Err(error) => return Err(io::Error::new(error.kind(), format!("cannot read {}: {error}", self.shown()))),
        };
        self.set_aside(problem);
        Ok(None)
    }

    /// Reads the file as JSON, in the same way.
    pub fn read_json<T: DeserializeOwned>(&self) -> io::Result<Option<T>> {
        // The parser's own message quotes values, which may be secret.
        let problem = |error: serde_json::Error| format!("unexpected content in line {}", error.line());
        self.read(|bytes| serde_json::from_slice(bytes).map_err(problem))
    }

    /// Reads the file as JSON for a caller that can do without it: any failure gives a line in the log and the default.
    pub fn json_or_default<T: DeserializeOwned + Default>(&self) -> T {
        self.read_json().inspect_err(|error| tracing::warn!("{error}")).ok().flatten().unwrap_or_default()
    }

    /// Replaces the file, so that a power cut or a full disk leaves either the old or the new one. Creates its folder if that is missing.
    pub fn write(&self, bytes: &[u8]) -> io::Result<()> {
        self.path.parent().map_or(Ok(()), atomic::make_directory)?;
        atomic::stage(&self.path, bytes)?;
        atomic::publish(&self.path)
    }

    /// Replaces the file unless it has these bytes, which needs no space on a full disk.
    pub fn update(&self, bytes: &[u8]) -> io::Result<()> {
        let has_length = fs::metadata(&self.path).is_ok_and(|found| found.len() == bytes.len() as u64);
        if has_length && fs::read(&self.path).is_ok_and(|found| found == bytes) { Ok(()) } else { self.write(bytes) }
    }

    /// Replaces the file with a value as JSON.
    pub fn write_json(&self, value: &impl Serialize) -> io::Result<()> {
        self.write(&serde_json::to_vec(value)?)
    }

    /// Moves a damaged file, or a folder in its place, aside, with a line in the log.
    pub fn set_aside(&self, problem: impl Display) {
        let path = self.shown();
        let aside = self.aside.display();
        match atomic::remove(&self.aside).and_then(|()| fs::rename(&self.path, &self.aside)) {
            Ok(()) => tracing::warn!("{path} was damaged ({problem}): moved it to {aside}"),
            Err(error) => tracing::warn!(%error, "{path} is damaged ({problem}), and cannot be moved to {aside}"),
        }
    }

    /// Removes a damaged file that may be too large to keep, with a line in the log. Only its name is kept aside.
    pub fn discard(&self, problem: impl Display) {
        let path = self.shown();
        match atomic::remove(&self.path) {
            Ok(()) => tracing::warn!("{path} was damaged ({problem}): removed it"),
            Err(error) => tracing::warn!(%error, "{path} is damaged ({problem}), and cannot be removed"),
        }
        // The log has the name, too.
        let _ = atomic::remove(&self.aside).and_then(|()| fs::write(&self.aside, format!("{path}\n")));
    }

    fn shown(&self) -> impl Display {
        self.path.display()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_value_comes_back_and_is_for_its_owner_alone() {
        let dir = tempfile::tempdir().unwrap();
        let file = SmallFile::new(dir.path().join("folder/numbers.json"));
        assert_eq!(file.read_json::<Vec<u8>>().unwrap(), None);
        file.write_json(&[1, 2]).unwrap();
        assert_eq!(file.read_json().unwrap(), Some(vec![1, 2]));
        assert_eq!(fs::metadata(file.path()).unwrap().permissions().mode() & 0o777, 0o600);
        assert!(!file.aside().exists());
    }

    #[test]
    fn a_damaged_file_counts_as_missing_and_only_the_latest_stays_aside() {
        let dir = tempfile::tempdir().unwrap();
        let file = SmallFile::new(dir.path().join("numbers.json"));
        fs::create_dir_all(file.path().join("inside")).unwrap();
        assert_eq!(file.read_json::<Vec<u8>>().unwrap(), None);
        for bytes in [&b""[..], b"[1, 2", b"\0\0\0\0", b"{}"] {
            fs::write(file.path(), bytes).unwrap();
            assert_eq!(file.read_json::<Vec<u8>>().unwrap(), None);
            assert_eq!(fs::read(dir.path().join("numbers.json.damaged")).unwrap(), bytes);
            assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
        }
    }

    #[test]
    fn a_refusal_of_the_system_is_no_damage() {
        let dir = tempfile::tempdir().unwrap();
        let file = SmallFile::new(dir.path().join("loop"));
        std::os::unix::fs::symlink(file.path(), file.path()).unwrap();
        assert!(file.read_json::<u8>().unwrap_err().to_string().starts_with("cannot read"));
        assert!(file.path().is_symlink());
    }
}
