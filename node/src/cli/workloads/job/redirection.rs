//! Takes back what this command has written to a regular file, provided that nobody else has written to it meanwhile.

use std::{
    fs::File,
    io::{self, Seek as _, SeekFrom},
    os::{fd::AsFd, unix::fs::MetadataExt as _},
};

/// The regular file behind standard output.
pub(super) struct Redirection {
    file: File,
    /// Its length before the task's output.
    start: u64,
    /// Whether standard error goes there too.
    pub(super) has_errors: bool,
}

impl Redirection {
    pub(super) fn find(output: impl AsFd, errors: impl AsFd) -> Option<Self> {
        let file = File::from(output.as_fd().try_clone_to_owned().ok()?);
        let own = file.metadata().ok().filter(|metadata| metadata.is_file())?;
        let other = File::from(errors.as_fd().try_clone_to_owned().ok()?).metadata().ok()?;
        Some(Self { file, start: own.len(), has_errors: (own.dev(), own.ino()) == (other.dev(), other.ino()) })
    }

    /// Removes the bytes that were written to both streams since the start. Returns whether it could.
    pub(super) fn rewind(&mut self, output: u64, errors: u64) -> io::Result<bool> {
        let end = self.start + output + if self.has_errors { errors } else { 0 };
        if self.file.metadata()?.len() != end || self.file.set_len(self.start).is_err() {
            return Ok(false);
        }
        self.file.seek(SeekFrom::Start(self.start)).map(|_| true)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn only_its_own_bytes_are_removed() {
        for appends in [false, true] {
            for (foreign, expected) in [("", "head new"), ("other ", "head out err other new")] {
                let path = tempfile::NamedTempFile::new().unwrap();
                let mut file = File::options().write(true).append(appends).open(&path).unwrap();
                write!(file, "head ").unwrap();
                let mut redirection = Redirection::find(&file, &file).unwrap();
                write!(file, "out err {foreign}").unwrap();
                assert_eq!(redirection.rewind(4, 4).unwrap(), foreign.is_empty());
                write!(file, "new").unwrap();
                assert_eq!(std::fs::read_to_string(&path).unwrap(), expected);
            }
        }
    }
}
