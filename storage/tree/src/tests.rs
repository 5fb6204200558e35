//! Copies folders through the source, archives and the sink.

use std::{
    fs::{self, File},
    io::{self, Read as _},
    os::unix::fs::{FileExt as _, MetadataExt as _, symlink},
    path::{Path, PathBuf},
};

use tempfile::{TempDir, tempdir};

use super::*;

fn create(to: &mut Sink, path: &str, kind: Kind, mode: u32) -> io::Result<()> {
    let attributes = Attributes { mode: Some(mode), modified: Some((1000, 7)), owner: None };
    to.create(&Entry { attributes, ..Entry::new(path, kind) }, path.as_bytes())
}

/// Returns a folder with entries of each kind.
fn sample() -> TempDir {
    let folder = tempdir().unwrap();
    let mut to = Sink::exact(folder.path()).unwrap();
    create(&mut to, "a", Kind::Folder, 0o550).unwrap();
    create(&mut to, "a/empty", Kind::Folder, 0o700).unwrap();
    create(&mut to, "a/file", Kind::File, 0o460).unwrap();
    create(&mut to, "a/link", Kind::Symlink("file".into()), 0o777).unwrap();
    create(&mut to, "a.second", Kind::HardLink("a/file".into()), 0).unwrap();
    create(&mut to, "third", Kind::HardLink("a.second".into()), 0).unwrap();
    to.finish().unwrap();
    folder
}

/// Returns the entries below the top.
fn entries(folder: &Path) -> Vec<Entry> {
    let listed = Source::open(folder).unwrap().list(|_| true).unwrap();
    listed.into_iter().skip(1).map(|listed| listed.entry).collect()
}

fn packed(folder: &Path) -> Vec<u8> {
    let mut packer = Packer::new(true);
    let mut bytes = Vec::new();
    for Entry { path, .. } in entries(folder) {
        packer.open(&folder.join(&path), &path).unwrap().write(&mut bytes).unwrap();
    }
    archive::write_end(&mut bytes).unwrap();
    bytes
}

fn unpacked(bytes: &[u8]) -> TempDir {
    let archive = tempfile::NamedTempFile::new().unwrap();
    fs::write(&archive, bytes).unwrap();
    let folder = tempdir().unwrap();
    let mut to = Sink::exact(folder.path()).unwrap();
    tar_file::unpack(archive.path(), &mut to).unwrap();
    to.finish().unwrap();
    folder
}

#[test]
fn copy_keeps_kinds_permissions_times_and_hard_links() {
    let from = sample();
    let found = entries(from.path());
    let paths = Vec::from_iter(found.iter().map(|entry| entry.path.to_str().unwrap()));
    assert_eq!(paths, ["a", "a/empty", "a/file", "a/link", "a.second", "third"]);
    assert!(found.iter().all(|entry| entry.attributes.modified == Some((1000, 7))));
    assert_eq!(found[0].attributes.mode, Some(0o550));
    assert_eq!(found[5].kind, Kind::HardLink("a/file".into()));

    let to = unpacked(&packed(from.path()));
    assert_eq!(entries(to.path()), found);
    assert_eq!(fs::read_to_string(to.path().join("third")).unwrap(), "a/file");
}

#[test]
fn hard_link_whose_first_name_is_left_out_gets_the_contents() {
    let from = sample();
    let listed = Source::open(from.path()).unwrap().list(|listed| listed.entry.path != Path::new("a")).unwrap();
    let kinds = Vec::from_iter(listed.into_iter().map(|listed| listed.entry.kind));
    assert_eq!(kinds, [Kind::Folder, Kind::File, Kind::HardLink("a.second".into())]);

    let archive = tempfile::NamedTempFile::new().unwrap();
    fs::write(&archive, packed(from.path())).unwrap();
    let mut members = tar_file::members(archive.path()).unwrap();
    members.retain(|member| !member.entry.path.starts_with("a"));
    let mut bytes = Vec::new();
    tar_file::write_members(archive.path(), members, &mut bytes).unwrap();
    let to = unpacked(&bytes);
    assert_eq!(fs::read_to_string(to.path().join("third")).unwrap(), "a/file");
    assert_eq!(fs::metadata(to.path().join("third")).unwrap().nlink(), 2);
}

#[test]
fn hard_link_only_names_a_file_that_the_sink_has_written() {
    let root = tempdir().unwrap();
    fs::write(root.path().join("own"), "private").unwrap();
    let mut to = Sink::exact(root.path()).unwrap();
    create(&mut to, "replaced", Kind::File, 0o644).unwrap();
    create(&mut to, "replaced", Kind::Symlink("own".into()), 0).unwrap();
    for first in ["own", "replaced", "later", "new", "../own", ""] {
        let error = create(&mut to, "new", Kind::HardLink(first.into()), 0).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData, "{first}");
    }
}

#[test]
fn nothing_is_read_or_written_through_a_link() {
    let outside = tempdir().unwrap();
    let root = tempdir().unwrap();
    let other = outside.path().join("other");
    fs::write(&other, "old").unwrap();
    symlink(outside.path(), root.path().join("folder")).unwrap();
    symlink(&other, root.path().join("soft")).unwrap();
    let mut source = Source::open(root.path()).unwrap();
    assert_eq!(source.find("folder/other".as_ref()).unwrap(), None);
    assert!(source.read("folder/other".as_ref()).is_err());
    assert!(source.read("soft".as_ref()).is_err());

    let mut to = Sink::readable(root.path()).unwrap();
    to.adopt(&other, Path::new("hard")).unwrap();
    assert!(create(&mut to, "folder/other", Kind::File, 0).is_err());
    assert!(create(&mut to, "folder/new", Kind::Folder, 0).is_err());
    assert!(create(&mut to, "../new", Kind::File, 0).is_err());
    assert!(to.adopt(&other, Path::new("folder/new")).is_err());
    assert!(to.patch("soft".as_ref()).is_err());
    to.remove("folder/other".as_ref()).unwrap();
    to.remove("folder".as_ref()).unwrap();
    create(&mut to, "soft", Kind::File, 0).unwrap();
    create(&mut to, "hard", Kind::File, 0).unwrap();
    assert_eq!(fs::read_to_string(other).unwrap(), "old");
    assert_eq!(fs::read_dir(outside.path()).unwrap().count(), 1);
}

#[test]
fn everybody_can_read_the_files_and_programs_stay_executable() {
    let root = tempdir().unwrap();
    let mut to = Sink::readable(root.path()).unwrap();
    create(&mut to, "a/b/secret", Kind::File, 0o600).unwrap();
    create(&mut to, "a/program", Kind::File, 0o4700).unwrap();
    create(&mut to, "a/empty", Kind::Folder, 0).unwrap();
    to.finish().unwrap();
    let modes = Vec::from_iter(entries(root.path()).iter().flat_map(|entry| entry.attributes.mode));
    assert_eq!(modes, [0o755, 0o755, 0o644, 0o755, 0o755]);
    assert_eq!(to.take_new_folders(), 3);
}

#[test]
fn only_an_update_replaces_a_folder() {
    let root = sample();
    assert!(create(&mut Sink::exact(root.path()).unwrap(), "a", Kind::File, 0o644).is_err());
    let mut to = Sink::exact(root.path()).unwrap().updating();
    create(&mut to, "a", Kind::HardLink("third".into()), 0).unwrap();
    create(&mut to, "third", Kind::Folder, 0o755).unwrap();
    to.patch("a".as_ref()).unwrap().write_all_at(b"b", 0).unwrap();
    to.finish().unwrap();
    let kinds = Vec::from_iter(entries(root.path()).into_iter().map(|entry| entry.kind));
    assert_eq!(kinds, [Kind::File, Kind::HardLink("a".into()), Kind::Folder]);
    assert_eq!(fs::read_to_string(root.path().join("a.second")).unwrap(), "b/file");
}

#[test]
fn long_runs_of_zeros_become_holes() {
    let root = tempdir().unwrap();
    let mut to = Sink::exact(root.path()).unwrap();
    for end in [&b""[..], b"end"] {
        let mut bytes = Vec::new();
        b"start".chain(io::repeat(0).take((4 << 20) - 5)).chain(end).read_to_end(&mut bytes).unwrap();
        to.create(&Entry::new("sparse", Kind::File), &*bytes).unwrap();
        assert!(fs::read(root.path().join("sparse")).unwrap() == bytes);
        assert!(File::open(root.path().join("sparse")).unwrap().metadata().unwrap().blocks() < 2048);
    }
}

#[test]
fn deep_tree_is_listed_and_removed() {
    let root = tempdir().unwrap();
    let mut to = Sink::exact(root.path()).unwrap();
    for depth in (0..MAX_DEPTH).rev() {
        create(&mut to, &format!("{}z", "d/".repeat(depth)), Kind::File, 0o644).unwrap();
    }
    assert!(create(&mut to, &"d/".repeat(MAX_DEPTH + 1), Kind::Folder, 0o755).is_err());
    let paths: Vec<PathBuf> = entries(root.path()).into_iter().map(|entry| entry.path).collect();
    assert_eq!(paths.len(), 2 * MAX_DEPTH - 1);
    assert!(paths.is_sorted());
    to.remove("d".as_ref()).unwrap();
    assert_eq!(entries(root.path()).len(), 1);
}
