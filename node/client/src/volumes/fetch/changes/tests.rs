//! A temporary folder stands for the volume, which gets its files as at a provider.
#![allow(clippy::unwrap_used)]

use std::os::unix::fs::symlink;

use kernel::IntentId;
use pod_files::{
    Owner,
    merge::{FETCHED, InlineFile, Seed},
};
use tempfile::TempDir;

use super::*;

struct Mount {
    root: TempDir,
    known: Known,
}

impl Mount {
    fn new(files: &[(&str, &str)]) -> Self {
        let mount = Self { root: tempfile::tempdir().unwrap(), known: Known::default() };
        ["home", "volume"].iter().for_each(|side| fs::create_dir(mount.path(side)).unwrap());
        mount.write("home", files);
        assert!(mount.submit().is_empty());
        mount
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    /// An empty text deletes its file.
    fn write(&self, side: &str, files: &[(&str, &str)]) {
        for (name, text) in files {
            let path = self.path(side).join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            if text.is_empty() { fs::remove_file(path) } else { fs::write(path, text) }.unwrap();
        }
    }

    /// Returns each file as `NAME=TEXT`.
    fn files(&self, side: &str) -> Vec<String> {
        let root = self.path(side);
        let all = ignore::WalkBuilder::new(&root).standard_filters(false).sort_by_file_name(Ord::cmp).build();
        let all = all.map(|entry| entry.unwrap().into_path()).filter(|path| path.is_file() && !path.ends_with(RECORD));
        all.map(|path| {
            format!("{}={}", path.strip_prefix(&root).unwrap().display(), fs::read_to_string(&path).unwrap())
        })
        .collect()
    }

    fn submit(&self) -> Vec<String> {
        let all = self.files("home");
        let visible = all.iter().filter(|file| !file.starts_with('.')).map(|file| file.split_once('=').unwrap());
        let file = |path: &str, bytes| InlineFile { path: path.to_owned(), bytes, mode: 0o644, modified: None };
        let mut files: Vec<_> = visible.map(|(name, text)| file(name, text.into())).collect();
        files.push(file(FETCHED, serde_json::to_vec(&self.known.fetched).unwrap()));
        let own = self.root.path().metadata().unwrap();
        let seed = Seed {
            volume: 0,
            owner: Owner(own.uid(), own.gid()),
            files,
            original: None,
            record: None,
            earlier: Record::new(),
        };
        seed.merge(&self.path("volume")).unwrap()
    }

    fn fetch(&mut self) -> Vec<String> {
        let mut archive = tar::Builder::new(Vec::new());
        archive.follow_symlinks(false);
        archive.append_dir_all(".", self.path("volume")).unwrap();
        let archive = archive.into_inner().unwrap();
        let home = Home { path: self.path("home"), is_file: false, is_outdated: false };
        let mut delivery = Delivery::new(
            "app".into(),
            IntentId([1; 16]),
            crate::delivery::history::History::of_empty(&self.path("home")),
        );
        home.apply(|_| Ok(&*archive), &mut self.known, &mut delivery).unwrap();
        self.files("home")
    }
}

#[test]
fn rounds_replace_and_remove_without_leaving_copies() {
    for submits in [false, true] {
        let mut mount = Mount::new(&[("in", "1")]);
        for round in 1..4 {
            let (text, log, last_log) = (round.to_string(), format!("{round}/log"), format!("{}/log", round - 1));
            mount.write("volume", &[("table", &text), (&log, "x"), (&last_log, "x"), (&last_log, "")]);
            fs::remove_dir(mount.path("volume").join((round - 1).to_string())).unwrap();
            assert_eq!(mount.fetch(), [format!("{log}=x"), "in=1".into(), format!("table={round}")]);
            assert_eq!(fs::read_dir(mount.path("home")).unwrap().count(), 3);
            assert!(!submits || mount.submit().is_empty());
        }
    }
}

#[test]
fn no_version_of_the_user_is_lost() {
    let mut mount = Mount::new(&[("both", "1"), ("gone", "1"), ("kept", "1"), ("mine", "1"), ("removed", "1")]);
    mount.write("home", &[("both", "2"), ("kept", "2"), ("mine", "2"), ("new", "2"), ("removed", "")]);
    mount.write("volume", &[("both", "3"), ("gone", ""), ("kept", ""), ("new", "3")]);
    let expected = [".earlier/1/gone=1", "both=2", "both.app=3", "kept=2", "mine=2", "new=2", "new.app=3"];
    assert_eq!(mount.fetch(), expected);
    assert_eq!(mount.fetch(), expected);
}

#[test]
fn a_submission_continues_from_what_came_home() {
    let mut mount = Mount::new(&[]);
    mount.write("volume", &[("dropped", "1"), ("edited", "1"), ("removed", "1"), ("table", "1")]);
    mount.fetch();
    mount.write("volume", &[("dropped", ""), ("table", "2")]);
    mount.write("home", &[("edited", "3"), ("removed", "")]);
    for _ in 0..2 {
        assert!(mount.submit().is_empty());
        assert_eq!(mount.files("volume"), ["edited=3", "table=2"]);
    }
    assert_eq!(mount.fetch(), ["edited=3", "table=2"]);
}

#[test]
fn a_database_that_has_run_on_both_sides_is_not_mixed() {
    let mut mount = Mount::new(&[]);
    mount.write("volume", &[("control", "1"), ("log", "1"), ("table", "1")]);
    mount.fetch();
    mount.write("home", &[("control", "2"), ("log", "2")]);
    mount.write("volume", &[("control", "3"), ("log", "3"), ("table", "3")]);
    let own = ["control=2", "log=2", "table=1"];
    assert_eq!(mount.fetch(), [[".earlier/1/control=3", ".earlier/1/log=3", ".earlier/1/table=3"], own].concat());
    assert!(mount.submit().is_empty());
    assert_eq!(mount.files("volume"), own);
}

#[test]
fn links_are_not_followed_and_trusted_names_are_set_aside() {
    let mut mount = Mount::new(&[("data/a", "1"), ("data/b", "1")]);
    fs::rename(mount.path("home/data"), mount.path("outside")).unwrap();
    symlink("../outside", mount.path("home/data")).unwrap();
    mount.write("volume", &[("data/a", ""), ("data/b", "2"), (".envrc", "x")]);
    let files = mount.fetch();
    assert!(files[0].starts_with(".envrc.untrusted-"), "{files:?}");
    assert_eq!(files[1..], ["data.app/b=2"]);
    assert_eq!(mount.files("outside"), ["a=1", "b=1"]);
    mount.submit();
    assert!(mount.path("volume/.envrc").exists());
}

#[test]
fn permissions_come_home_without_opening_anything_to_others() {
    let mut mount = Mount::new(&[("key", "1"), ("mine", "1"), ("old/a", "1"), ("run", "1"), ("secret", "1")]);
    let root = mount.path("");
    let set = |name: &str, mode| fs::set_permissions(root.join(name), Permissions::from_mode(mode)).unwrap();
    let mode = |name: &str| root.join("home").join(name).metadata().unwrap().mode() & 0o777;
    for (name, mode) in [("home/key", 0o644), ("home/mine", 0o755), ("home/run", 0o644), ("home/secret", 0o600)] {
        set(name, mode);
    }
    mount.write("volume", &[("secret", "2")]);
    fs::rename(root.join("volume/old"), root.join("volume/new")).unwrap();
    set("volume/key", 0o600);
    set("volume/run", 0o777);
    mount.fetch();
    assert_eq!(["key", "mine", "run", "secret"].map(mode), [0o600, 0o755, 0o755, 0o600]);
    assert_eq!(mode("new"), mode(""));

    // Each change arrives once.
    set("home/key", 0o640);
    set("volume/run", 0o644);
    mount.fetch();
    assert_eq!(["key", "run"].map(mode), [0o640, 0o644]);
}
