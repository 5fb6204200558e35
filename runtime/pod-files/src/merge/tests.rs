//! Merges into a temporary folder.
#![allow(clippy::unwrap_used)]

use std::os::unix::fs::symlink;

use super::*;

fn seed(root: &Path, files: &[(&str, &str)]) -> Seed {
    let own = fs::metadata(root).unwrap();
    let files = files.iter().map(|(path, text)| ((*path).to_owned(), text.as_bytes().to_vec(), 0o4640)).collect();
    Seed { volume: 0, owner: Owner(own.uid(), own.gid()), files, earlier: Record::new() }
}

fn submit(root: &Path, files: &[(&str, &str)]) -> Vec<String> {
    seed(root, files).merge(root).unwrap()
}

#[test]
fn change_arrives_unless_a_container_has_made_another() {
    let versions = [None, Some("a"), Some("b"), Some("c")];
    let files =
        |text: Option<&'static str>| Vec::from_iter(text.map(|text| ("x", text)).into_iter().chain([("y", "")]));
    for first in [None, Some("a")] {
        for (theirs, ours) in versions.into_iter().flat_map(|theirs| versions.map(|ours| (theirs, ours))) {
            let root = tempfile::tempdir().unwrap();
            let file = root.path().join("x");
            submit(root.path(), &files(first));
            let _ = theirs.map_or_else(|| fs::remove_file(&file), |text| fs::write(&file, text));
            assert_eq!(is_changed(root.path()).unwrap(), first.is_some() && theirs != first);
            let is_conflict = theirs != first && ours != first && theirs != ours;
            // A file that is no longer submitted belongs to the container after one warning.
            for is_named in [is_conflict, is_conflict && ours.is_some()] {
                assert_eq!(submit(root.path(), &files(ours)) == ["x"], is_named, "{first:?} {theirs:?} {ours:?}");
                assert_eq!(fs::read_to_string(&file).ok().as_deref(), if theirs == first { ours } else { theirs });
            }
        }
    }
}

#[test]
fn files_and_folders_replace_each_other() {
    let root = tempfile::tempdir().unwrap();
    for path in ["a/b/c", "a", "a/b"] {
        assert!(submit(root.path(), &[(path, path)]).is_empty());
        assert_eq!(fs::read_to_string(root.path().join(path)).unwrap(), path);
    }
}

#[test]
fn edit_keeps_the_permissions_that_a_container_has_set() {
    let root = tempfile::tempdir().unwrap();
    let mode = || fs::metadata(root.path().join("a")).unwrap().mode() & 0o7777;
    submit(root.path(), &[("a", "1")]);
    assert_eq!(mode(), 0o640);
    fs::set_permissions(root.path().join("a"), Permissions::from_mode(0o600)).unwrap();
    submit(root.path(), &[("a", "2")]);
    assert_eq!(mode(), 0o600);
    let mut executable = seed(root.path(), &[("a", "2")]);
    executable.files[0].2 = 0o755;
    executable.merge(root.path()).unwrap();
    assert_eq!(mode(), 0o755);
}

#[test]
fn volume_without_a_record_loses_only_versions_that_were_submitted() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    ["known", "same", "unknown", STAGED].iter().for_each(|name| fs::write(root.join(name), "1").unwrap());
    let earlier = record_of(&seed(root, &[("known", "1")]).files);
    let first = Seed { earlier, ..seed(root, &[("known", "2"), ("same", "1"), ("unknown", "2")]) };
    assert_eq!(first.merge(root).unwrap(), ["unknown"]);
    assert!(submit(root, &[("known", "2"), ("same", "2"), ("unknown", "2")]).is_empty());
    assert_eq!(["known", "same", "unknown"].map(|name| fs::read_to_string(root.join(name)).unwrap()), ["2", "2", "1"]);
}

#[test]
fn nothing_outside_of_the_volume_changes() {
    let outside = tempfile::tempdir().unwrap();
    let root = outside.path().join("volume");
    fs::create_dir(&root).unwrap();
    fs::write(outside.path().join("a"), "1").unwrap();
    symlink("..", root.join("up")).unwrap();
    symlink("../a", root.join("link")).unwrap();
    let earlier = record_of(&seed(&root, &[("../a", "1"), ("up/a", "1"), ("link", "1")]).files);
    let conflicts = Seed { earlier, ..seed(&root, &[("link", "2"), ("up/b", "2")]) }.merge(&root).unwrap();
    assert_eq!(conflicts, ["../a", "up/a", "link", "up/b"]);
    assert_eq!(fs::read_to_string(outside.path().join("a")).unwrap(), "1");
}
