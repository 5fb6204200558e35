//! Unpacks the archive of a provider, which may be hostile: it chooses neither the name of the copy nor any place outside of it.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, Metadata},
    io::{self, Read},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use archive::{Entry, Kind};
use tree::Sink;

const LEADS_OUT: &str = "its path leads outside the destination folder";

/// Writes the file or the folder of an archive to `root`, and reports each entry that it leaves out, with the reason.
/// `top` is its path in the archive; by default, the first part of each name.
pub(super) fn unpack(
    bytes: impl Read,
    top: Option<&Path>,
    root: &Path,
    mut leave_out: impl FnMut(&Path, &str),
) -> anyhow::Result<()> {
    // The user's own link may be followed.
    let root = fs::canonicalize(root).unwrap_or_else(|_| root.to_owned());
    let (folder, name) = match root.parent().zip(root.file_name()).filter(|_| !root.is_dir()) {
        Some((parent, name)) => (Path::new(".").join(parent), Path::new(name)),
        None => (root.clone(), Path::new("")),
    };
    let opened = fs::create_dir_all(&folder).and_then(|()| Sink::exact(&folder)).map(Sink::atomic);
    let to = opened.with_context(|| format!("cannot copy to {}", root.display()))?;
    let mut copy = Copy { to, folder: &folder, name, top, files: Written::default() };
    archive::read(bytes, |entry| {
        let path = entry.path.clone();
        let written = copy.write(entry).with_context(|| format!("cannot copy {path:?} to {}", root.display()))?;
        written.inspect(|reason| leave_out(&path, reason));
        anyhow::Ok(())
    })?;
    Ok(copy.to.finish()?)
}

/// Returns a name of the archive without the part that stands for the root; `None` if it is elsewhere.
fn below_root(name: &Path, top: Option<&Path>) -> Option<PathBuf> {
    match top {
        Some(top) => name.strip_prefix(top).ok().map(Path::to_owned),
        None => Some(name.components().skip(1).collect()),
    }
}

/// A copy with a `name` in a `folder`.
struct Copy<'a> {
    to: Sink,
    folder: &'a Path,
    name: &'a Path,
    top: Option<&'a Path>,
    files: Written,
}

impl Copy<'_> {
    /// Writes one entry; returns the reason if it is left out.
    fn write(&mut self, entry: Entry<'_>) -> io::Result<Option<&'static str>> {
        if entry.kind == Kind::Outside {
            return Ok(Some(LEADS_OUT));
        }
        let Some(inner) = &below_root(&entry.path, self.top) else { return Ok(None) };
        let name: PathBuf = self.name.components().chain(inner.components()).collect();
        let path = self.folder.join(&name);
        let old = fs::symlink_metadata(&path).ok();
        if entry.kind != Kind::Folder && old.as_ref().is_some_and(|old| !old.is_file() && !old.is_symlink()) {
            return Err(io::Error::other("a folder or special file with the same name already exists"));
        }
        if old.as_ref().is_some_and(|old| self.files.contains(&path, old)) {
            return Err(io::Error::other(
                "it would overwrite another copied file, because this disk ignores letter case in names: copy the two files \
                 separately, or to a case-sensitive disk",
            ));
        }
        match &entry.kind {
            // An existing folder keeps its permissions.
            Kind::Folder if old.is_some_and(|old| old.is_dir()) => {}
            Kind::Symlink(target) if archive::symlink_target(inner, target).is_none() => return Ok(Some(LEADS_OUT)),
            Kind::Folder | Kind::Symlink(_) | Kind::File => self.to.write(Entry { path: name, ..entry })?,
            Kind::HardLink(first) => {
                let first =
                    below_root(first, self.top).map(|first| self.name.iter().chain(&first).collect::<PathBuf>());
                let Some(first) = first.filter(|first| self.to.has_written(first)) else { return Ok(Some(LEADS_OUT)) };
                self.to.write(Entry { path: name, kind: Kind::HardLink(first), ..entry })?;
            }
            Kind::Special | Kind::Outside => return Ok(Some("it is a special file, such as a socket, pipe or device")),
        }
        self.files.add(&path);
        Ok(None)
    }
}

/// Recognises the files that a copy has already written, under any name. The disks of Macs and Windows ignore letter case, so
/// two files of a container may have the same place here.
#[derive(Default)]
struct Written {
    files: BTreeSet<Identity>,
    /// Their paths by their lower-case forms. Some FUSE drivers give each spelling of a name its own inode.
    paths: BTreeMap<String, PathBuf>,
}

/// The device, the inode, and the time of modification, since some network file systems repeat inodes.
type Identity = (u64, u64, i64, i64);

impl Written {
    fn add(&mut self, path: &Path) {
        if let Some(file) = fs::symlink_metadata(path).ok().filter(|metadata| !metadata.is_dir()) {
            self.files.insert(identity(&file));
            self.paths.insert(folded(path), path.to_owned());
        }
    }

    fn contains(&self, path: &Path, file: &Metadata) -> bool {
        let state =
            |metadata: &Metadata| (metadata.len(), metadata.modified().ok(), metadata.ctime(), metadata.ctime_nsec());
        let namesake = self.paths.get(&folded(path)).and_then(|path| fs::symlink_metadata(path).ok());
        self.files.contains(&identity(file)) || namesake.is_some_and(|namesake| state(&namesake) == state(file))
    }
}

fn folded(path: &Path) -> String {
    path.to_string_lossy().to_lowercase()
}

fn identity(file: &Metadata) -> Identity {
    (file.dev(), file.ino(), file.mtime(), file.mtime_nsec())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use tar::EntryType;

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
            header.set_mode(0o6700);
            header.set_cksum();
            archive.append(&header, content.as_bytes()).unwrap();
        }
        archive.into_inner().unwrap()
    }

    #[test]
    fn entries_that_lead_out_or_are_special_are_left_out() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().join("copy");
        let outside = folder.path().join("outside");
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
            ("a/moved", EntryType::Link, "a/b/up"),
            ("a/pipe", EntryType::Fifo, ""),
        ];
        let mut left_out = Vec::new();
        let bytes = archive(&[&kept[..], &refused].concat());
        unpack(bytes.as_slice(), None, &root, |name, _| left_out.push(name.to_owned())).unwrap();
        assert_eq!(left_out, refused.map(|(name, ..)| PathBuf::from(name)));
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
        assert_eq!(fs::read_to_string(root.join("b/up/same")).unwrap(), "new");
        assert_eq!(fs::metadata(root.join("same")).unwrap().permissions().mode() & 0o7100, 0o100);
        assert_eq!(fs::metadata(&root).unwrap().permissions().mode() & 0o777, 0o700);

        let through_symlink = archive(&[("a/b/up/deep", EntryType::Symlink, "../../outside")]);
        assert!(unpack(through_symlink.as_slice(), None, &root, |_, _| ()).is_err());
        assert!(!root.join("deep").is_symlink());
    }

    #[test]
    fn two_files_with_one_place_fail_but_a_repeated_copy_does_not() {
        let folder = tempfile::tempdir().unwrap();
        let copy =
            |count| unpack(&*archive(&[("a/b", EntryType::Regular, "")].repeat(count)), None, folder.path(), |_, _| ());
        assert_eq!([1, 1, 2].map(|count| copy(count).is_ok()), [true, true, false]);
    }

    #[test]
    fn incomplete_archive_fails_and_leaves_the_older_file() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("file");
        let bytes = archive(&[("other", EntryType::Regular, "")]);
        fs::write(&file, "old").unwrap();
        assert!(unpack(&bytes[..513], None, &file, |_, _| ()).is_err());
        assert_eq!(fs::read_to_string(&file).unwrap(), "old");
        assert!(unpack(&bytes[..1024], None, &file, |_, _| ()).is_err());
    }
}
