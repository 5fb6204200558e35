//! Unpacks the archive of a provider, which may be hostile: it chooses neither the name of the copy nor any place outside of it.

use std::{
    cell::Cell,
    fs::{self, Permissions},
    io::{self, BufReader, Read},
    os::unix::fs::{PermissionsExt as _, symlink},
    path::{Component, Path, PathBuf},
};

use anyhow::Context as _;
use tar::{Archive, Entry, EntryType};

/// The most bytes of the headers of one entry, which the reader keeps in memory.
const MAX_HEADERS: u64 = 1 << 20;
/// Bytes that are written at once.
const BUFFER: usize = 256 << 10;

const LEADS_OUT: &str = "it leads out of the copy";

/// Reads at most the bytes that are permitted at the moment, and fails at their end: a whole archive ends earlier, with a mark.
struct Rationed<'a, R>(R, &'a Cell<u64>);

impl<R: Read> Read for Rationed<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = (&mut self.0).take(self.1.get()).read(buffer)?;
        if count == 0 && !buffer.is_empty() {
            return Err(io::Error::other("the archive is incomplete"));
        }
        self.1.set(self.1.get() - count as u64);
        Ok(count)
    }
}

/// Writes the file or the folder of an archive to `root`, and reports each entry that it leaves out, with the reason.
pub(super) fn unpack(archive: impl Read, root: &Path, mut leave_out: impl FnMut(&Path, &str)) -> anyhow::Result<()> {
    // The user's own link may be followed.
    let root = fs::canonicalize(root).unwrap_or_else(|_| root.to_owned());
    let ration = Cell::new(MAX_HEADERS);
    let mut archive = Archive::new(Rationed(archive, &ration));
    let invalid = |error: io::Error| {
        anyhow::anyhow!("cannot read the provider's archive: {}", crate::terminal::escape_controls(&error.to_string()))
    };
    for entry in archive.entries().map_err(invalid)? {
        let mut entry = entry.map_err(invalid)?;
        let name = entry.path().map_err(invalid)?.into_owned();
        ration.set(entry.size());
        let written = below_root(&name).map_or(Ok(Some(LEADS_OUT)), |inner| write(&mut entry, &root, &inner));
        if let Some(reason) = written.with_context(|| format!("cannot copy {name:?} to {}", root.display()))? {
            leave_out(&name, reason);
        }
        ration.set(MAX_HEADERS);
    }
    Ok(())
}

/// Returns a name of the archive without its first part, which stands for the root; `None` if it may lead out.
fn below_root(name: &Path) -> Option<PathBuf> {
    let is_plain = name.components().all(|part| matches!(part, Component::Normal(_)));
    is_plain.then(|| name.components().skip(1).collect())
}

/// Returns the path of an entry; `None` if there is a link on the way to it.
fn path_of(root: &Path, inner: &Path) -> Option<PathBuf> {
    let mut above = inner.ancestors().skip(1).filter(|folder| !folder.as_os_str().is_empty());
    let has_link = above.any(|folder| root.join(folder).is_symlink());
    (!has_link).then(|| root.components().chain(inner.components()).collect())
}

/// Returns whether the target of a link is in the copy. After a name, which may be another link, `..` could lead anywhere.
fn stays_inside(inner: &Path, target: &Path) -> bool {
    let parts = target.components().filter(|part| *part != Component::CurDir);
    let ups = parts.clone().take_while(|part| *part == Component::ParentDir).count();
    ups < inner.components().count() && parts.skip(ups).all(|part| matches!(part, Component::Normal(_)))
}

/// Writes one entry; returns the reason if it is left out.
fn write(entry: &mut Entry<'_, impl Read>, root: &Path, inner: &Path) -> io::Result<Option<&'static str>> {
    let Some(path) = path_of(root, inner) else { return Ok(Some("it is below a link")) };
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let (kind, target) = (entry.header().entry_type(), entry.link_name()?.unwrap_or_default().into_owned());
    let old = fs::symlink_metadata(&path).ok();
    if !kind.is_dir() && old.as_ref().is_some_and(|old| !old.is_file() && !old.is_symlink()) {
        return Err(io::Error::other("a folder or a special file has its name"));
    }
    let make_way = || if old.is_some() { fs::remove_file(&path) } else { fs::create_dir_all(parent) };
    match kind {
        EntryType::Directory => fs::create_dir_all(&path)?,
        EntryType::Regular => {
            fs::create_dir_all(parent)?;
            let mode = Permissions::from_mode(entry.header().mode()? & 0o777);
            // An older file stays until the new one is whole.
            let mut file = tempfile::Builder::new().prefix(".tombolo-").permissions(mode).tempfile_in(parent)?;
            io::copy(&mut BufReader::with_capacity(BUFFER, entry), &mut file)?;
            file.persist(&path)?;
        }
        EntryType::Symlink if stays_inside(inner, &target) => make_way().and_then(|()| symlink(target, &path))?,
        EntryType::Symlink => return Ok(Some(LEADS_OUT)),
        EntryType::Link => {
            let first = below_root(&target).and_then(|inner| path_of(root, &inner));
            let is_file = |first: &PathBuf| *first != path && fs::symlink_metadata(first).is_ok_and(|it| it.is_file());
            let Some(first) = first.filter(is_file) else { return Ok(Some(LEADS_OUT)) };
            make_way().and_then(|()| fs::hard_link(first, &path))?;
        }
        _ => return Ok(Some("it is a special file")),
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns an archive of names with their kinds, and the targets of links.
    fn archive(entries: &[(&str, EntryType, &str)]) -> Vec<u8> {
        let mut archive = tar::Builder::new(Vec::new());
        for (name, kind, target) in entries {
            let mut header = tar::Header::new_gnu();
            header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
            header.as_old_mut().linkname[..target.len()].copy_from_slice(target.as_bytes());
            let content = if kind.is_file() { "new" } else { "" };
            header.set_entry_type(*kind);
            header.set_size(content.len() as u64);
            header.set_mode(0o6755);
            header.set_cksum();
            archive.append(&header, content.as_bytes()).unwrap();
        }
        archive.into_inner().unwrap()
    }

    #[test]
    fn entries_that_lead_out_or_are_special_are_left_out() {
        let folder = tempfile::tempdir().unwrap();
        let (root, outside) = (folder.path().join("copy"), folder.path().join("outside"));
        let kept = [
            ("a", EntryType::Directory, ""),
            ("a/b/file", EntryType::Regular, ""),
            ("a/b/up", EntryType::Symlink, ".."),
            ("a/same", EntryType::Link, "a/b/file"),
        ];
        let refused = [
            ("a/../../outside", EntryType::Regular, ""),
            (outside.to_str().unwrap(), EntryType::Regular, ""),
            ("a/absolute", EntryType::Symlink, outside.to_str().unwrap()),
            ("a/relative", EntryType::Symlink, "../outside"),
            ("a/b/indirect", EntryType::Symlink, "up/../outside"),
            ("a/b/up/deep", EntryType::Symlink, "../../outside"),
            ("a/moved", EntryType::Link, "a/b/up"),
            ("a/pipe", EntryType::Fifo, ""),
        ];
        let mut left_out = Vec::new();
        let bytes = archive(&[&kept[..], &refused].concat());
        unpack(bytes.as_slice(), &root, |name, _| left_out.push(name.to_owned())).unwrap();
        assert_eq!(left_out, refused.map(|(name, ..)| PathBuf::from(name)));
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
        assert_eq!(fs::read_to_string(root.join("b/up/same")).unwrap(), "new");
        assert_eq!(fs::metadata(root.join("same")).unwrap().permissions().mode() & 0o7100, 0o100);
    }

    #[test]
    fn incomplete_archive_fails_and_leaves_the_older_file() {
        let folder = tempfile::tempdir().unwrap();
        let (file, bytes) = (folder.path().join("file"), archive(&[("other", EntryType::Regular, "")]));
        fs::write(&file, "old").unwrap();
        assert!(unpack(&bytes[..513], &file, |_, _| ()).is_err());
        assert_eq!(fs::read_to_string(&file).unwrap(), "old");
        assert!(unpack(&bytes[..1024], &file, |_, _| ()).is_err());
    }
}
