//! Where an export goes. A file only gets its name once it is complete and on the disk.

use std::{
    fs::{self, DirBuilder, File},
    io::{self, BufWriter, Write},
    os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use flate2::{Compression, write::GzEncoder};

use crate::error::WrongUsage;

/// Bytes that are written at once.
const BUFFER: usize = 256 << 10;
/// The name of the archive until it is complete.
const UNFINISHED: &str = "unfinished";

pub enum Output {
    /// Standard output, a pipe or a device.
    Stream(File),
    /// A regular file, and the folder next to it from which an interrupted export resumes.
    File { path: PathBuf, partial: PathBuf, compresses: bool },
}

impl Output {
    pub fn open(path: &Path) -> anyhow::Result<Self> {
        let shown = path.display();
        let is_folder = path.is_dir() || path.as_os_str().as_encoded_bytes().ends_with(b"/");
        ensure!(!is_folder, WrongUsage(format!("{shown} is a folder: give a file name, such as data.tar")));
        let cannot = || format!("cannot write {shown}");
        if path.exists() && !path.is_file() {
            return File::options().write(true).open(path).map(Self::Stream).with_context(cannot);
        }
        let extension = path.extension().and_then(|extension| extension.to_str()).unwrap_or_default();
        ensure!(
            !["zip", "zst", "xz", "bz2", "7z"].contains(&extension),
            WrongUsage(format!(
                "cannot write .{extension} files: use .tar or .tar.gz, or export to `-` and pipe the output into a compressor"
            ))
        );
        let path = fs::canonicalize(path).or_else(|_| std::path::absolute(path)).with_context(cannot)?;
        let partial = path.with_added_extension("tombolo-partial");
        // In a shared folder, somebody else may have created it.
        let is_own =
            |metadata: fs::Metadata| metadata.is_dir() && metadata.uid() == rustix::process::geteuid().as_raw();
        if !fs::symlink_metadata(&partial).is_ok_and(is_own) {
            let created = DirBuilder::new().mode(0o700).create(&partial);
            created.with_context(|| format!("cannot create {}", partial.display()))?;
        }
        Ok(Self::File { path, partial, compresses: matches!(extension, "gz" | "tgz") })
    }

    /// Opens the archive for writing in any order, with what an earlier attempt has left. Only a plain tar file allows that.
    pub(super) fn open_unfinished(&self) -> io::Result<Option<File>> {
        match self {
            Self::File { partial, compresses: false, .. } => open_unfinished(partial).map(Some),
            Self::File { compresses: true, .. } | Self::Stream(_) => Ok(None),
        }
    }

    /// Writes the archive. This blocks.
    pub fn write(mut self, content: impl FnOnce(&mut dyn Write) -> anyhow::Result<()>) -> anyhow::Result<()> {
        let fill = |to: &mut dyn Write| {
            let mut buffered = BufWriter::with_capacity(BUFFER, to);
            content(&mut buffered)?;
            anyhow::Ok(buffered.flush()?)
        };
        let (partial, compresses) = match &mut self {
            Self::Stream(stream) => return fill(stream),
            Self::File { partial, compresses, .. } => (&*partial, *compresses),
        };
        let mut file = open_unfinished(partial)?;
        file.set_len(0)?;
        let filled = if compresses {
            let mut encoder = GzEncoder::new(&file, Compression::fast());
            fill(&mut encoder).and_then(|()| Ok(encoder.try_finish()?))
        } else {
            fill(&mut file)
        };
        // The disk may be full.
        filled.inspect_err(|_| drop(fs::remove_file(partial.join(UNFINISHED))))?;
        self.finish(&file)
    }

    /// Gives the complete archive its name. This blocks.
    pub(super) fn finish(self, archive: &File) -> anyhow::Result<()> {
        let Self::File { path, partial, .. } = self else { return Ok(()) };
        archive.sync_all()?;
        fs::rename(partial.join(UNFINISHED), &path)?;
        File::open(partial.join(".."))?.sync_all()?;
        Ok(fs::remove_dir_all(partial)?)
    }
}

fn open_unfinished(partial: &Path) -> io::Result<File> {
    File::options().read(true).write(true).create(true).truncate(false).mode(0o600).open(partial.join(UNFINISHED))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_archive_replaces_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("data.tar");
        fs::write(&path, "old").unwrap();
        let broken = Output::open(&path).unwrap().write(|to| {
            to.write_all(b"half")?;
            anyhow::bail!("broken")
        });
        assert!(broken.is_err());
        assert_eq!(fs::read_to_string(&path).unwrap(), "old");

        Output::open(&path).unwrap().write(|to| Ok(to.write_all(b"new")?)).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "new");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }
}
