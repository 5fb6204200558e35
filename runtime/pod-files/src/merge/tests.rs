//! Merges into a temporary folder.
#![allow(clippy::unwrap_used)]

use std::fs::Permissions;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};

use super::*;

fn seed(root: &Path, files: &[(&str, &str)]) -> Seed {
    let own = fs::metadata(root).unwrap();
    let inline = |(path, text): &(&str, &str)| InlineFile {
        path: (*path).to_owned(),
        bytes: text.as_bytes().to_vec(),
        mode: 0o4640,
        modified: None,
    };
    let files = files.iter().map(inline).collect();
    Seed { volume: 0, owner: Owner(own.uid(), own.gid()), files, original: None, record: None, earlier: Record::new() }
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
            // A new version beats the deletion of the old one.
            let arrives = theirs == first || (theirs.is_none() && ours != first);
            let is_conflict = !arrives && ours != first && theirs != ours;
            // A file that is no longer submitted belongs to the container after one warning.
            for is_named in [is_conflict, is_conflict && ours.is_some()] {
                assert_eq!(submit(root.path(), &files(ours)) == ["x"], is_named, "{first:?} {theirs:?} {ours:?}");
                assert_eq!(fs::read_to_string(&file).ok().as_deref(), if arrives { ours } else { theirs });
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
    executable.files[0].mode = 0o755;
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

#[test]
fn a_large_folder_is_merged_by_the_same_rules_with_its_links_and_empty_folders() {
    let original = tempfile::tempdir().unwrap();
    let root = tempfile::tempdir().unwrap();
    let [from, to] = [original.path(), root.path()];
    // The folder has grown out of the files that used to travel with the pod.
    submit(to, &[("src/0", "0"), ("removed", "")]);
    fs::create_dir_all(from.join("src/empty")).unwrap();
    (0..100).for_each(|number| fs::write(from.join(format!("src/{number}")), number.to_string()).unwrap());
    fs::write(from.join("dump"), vec![7; MAX_BUNDLE + 1]).unwrap();
    symlink("src/1", from.join("link")).unwrap();
    let merge = || Seed { original: Some(from.to_owned()), ..seed(to, &[]) }.merge(to).unwrap();

    assert!(merge().is_empty());
    assert_eq!(fs::read_to_string(to.join("link")).unwrap(), "1");
    assert!(to.join("src/empty").is_dir());
    assert!(!to.join("removed").exists());

    fs::write(to.join("src/2"), "theirs").unwrap();
    fs::write(to.join("src/3"), "theirs").unwrap();
    fs::write(from.join("src/3"), "ours").unwrap();
    fs::write(from.join("dump"), "small").unwrap();
    fs::remove_file(from.join("link")).unwrap();
    symlink("src/2", from.join("link")).unwrap();
    assert_eq!(merge(), ["src/3"]);
    let texts = ["link", "src/3", "dump"].map(|path| fs::read_to_string(to.join(path)).unwrap());
    assert_eq!(texts, ["theirs", "theirs", "small"]);
    assert!(!to.join(STAGED).exists());
}

#[test]
fn emptied_volume_only_gets_new_files() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    submit(root, &[("a", "1")]);
    fs::remove_file(root.join("a")).unwrap();
    assert!(submit(root, &[("a", "1"), ("b", "2")]).is_empty());
    assert_eq!(["a", "b"].map(|name| root.join(name).exists()), [false, true]);
}

#[test]
fn record_moves_out_of_the_reach_of_containers() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let outside = tempfile::tempdir().unwrap();
    let record = Some(outside.path().join("record"));
    let merge = |files| Seed { record: record.clone(), ..seed(root, files) }.merge(root).unwrap();
    let names = || Vec::from_iter(fs::read_dir(root).unwrap().map(|entry| entry.unwrap().file_name()));
    let files = [("changed", "1"), ("deleted", "1")];
    submit(root, &files);
    fs::write(root.join("changed"), "2").unwrap();
    fs::remove_file(root.join("deleted")).unwrap();

    assert!(merge(&files).is_empty());
    assert_eq!(names(), ["changed"]);
    assert_eq!(fs::read_to_string(root.join("changed")).unwrap(), "2");
    fs::remove_file(root.join("changed")).unwrap();
    assert!(merge(&files).is_empty());
    assert!(names().is_empty());
}

#[test]
fn inline_file_keeps_its_time() {
    let root = tempfile::tempdir().unwrap();
    let time = SystemTime::UNIX_EPOCH + std::time::Duration::new(1_000_000, 5);
    let mut seed = seed(root.path(), &[("a/b", "1")]);
    seed.files[0].modified = Some(time);
    seed.merge(root.path()).unwrap();
    assert_eq!(fs::metadata(root.path().join("a/b")).unwrap().modified().unwrap(), time);
}

#[test]
fn files_and_folders_get_the_permissions_that_they_have_at_their_owner() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let own = fs::metadata(root).unwrap();
    let access = |mode| Access { owner: Owner(own.uid(), own.gid()), mode };
    let modes =
        || ["", "docs", "docs/a", "keys", "keys/a"].map(|path| root.join(path).metadata().unwrap().mode() & 0o777);
    let submit_with = |keys| {
        let mut list = AccessList::new(access(0o750));
        list.add_folder("keys", access(keys));
        list.add_file("keys/a", access(0o600));
        let list = String::from_utf8(list.encode().unwrap()).unwrap();
        submit(root, &[(ACCESS_LIST, &list), ("docs/a", ""), ("keys/a", "")]);
    };
    submit_with(0o700);
    assert_eq!(modes(), [0o750, 0o750, 0o640, 0o700, 0o600]);
    assert!(!root.join(ACCESS_LIST).exists());

    fs::set_permissions(root.join("docs"), Permissions::from_mode(0o770)).unwrap();
    submit_with(0o710);
    assert_eq!(modes(), [0o750, 0o770, 0o640, 0o710, 0o600]);
}

#[test]
fn files_keep_their_owner_only_in_a_container_that_starts_as_root() {
    let list = AccessList::new(Access { owner: Owner(1000, 100), mode: 0o755 }).encode().unwrap();
    let owner_for = |user| {
        let file = InlineFile { path: ACCESS_LIST.to_owned(), bytes: list.clone(), mode: 0o644, modified: None };
        Submitted::of_files(vec![file]).take_access(user).unwrap().of_file("a", 0o644).owner
    };
    assert_eq!([Owner(0, 0), Owner(101, 101)].map(owner_for), [Owner(1000, 100), Owner(101, 101)]);
}

#[test]
fn empty_folder_that_a_container_has_removed_stays_away() {
    let original = tempfile::tempdir().unwrap();
    let root = tempfile::tempdir().unwrap();
    let [from, to] = [original.path(), root.path()];
    ["lock", "old"].iter().for_each(|name| fs::create_dir(from.join(name)).unwrap());
    let merge = || Seed { original: Some(from.to_owned()), ..seed(to, &[]) }.merge(to).unwrap();
    merge();
    fs::remove_dir(to.join("lock")).unwrap();
    fs::rename(from.join("old"), from.join("new")).unwrap();
    assert!(merge().is_empty());
    assert_eq!(["lock", "new", "old"].map(|name| to.join(name).exists()), [false, true, false]);
}
