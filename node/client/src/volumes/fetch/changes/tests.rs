//! A temporary folder stands for the volume, which gets its files as at a provider.
#![allow(clippy::unwrap_used)]

use std::{os::unix::fs::symlink, process::Command};

use compose::Permitted;
use kernel::IntentId;
use pod_files::{
    Owner,
    merge::{FETCHED, Seed},
};
use tempfile::TempDir;

use super::*;
use crate::{
    events::Silent,
    packing::{
        decisions::with_decisions,
        listing::{Walk, Written},
        mount::LocalMount,
    },
    volumes::fetch::sending::{as_base, written},
};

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

    /// Lists the user's folder; fails if that needs a decision.
    fn list(&self) -> anyhow::Result<LocalMount> {
        let home = self.path("home").canonicalize().unwrap();
        let known = serde_json::from_value(serde_json::to_value(&self.known).unwrap()).unwrap();
        let written = Written { symlinks: self.path("links"), ..written(&home, [known].into_iter()) };
        with_decisions(&Silent, |undecided| {
            let walk = Walk::for_container(Permitted::default(), undecided);
            LocalMount::list_with(&home, String::new(), walk, Some(&written))
        })
    }

    fn submit(&self) -> Vec<String> {
        let local = self.list().unwrap();
        let original = tempfile::tempdir().unwrap();
        for file in &local.listing.files {
            let copy = original.path().join(&file.name);
            match fs::read_link(&file.path) {
                Ok(target) => symlink(target, copy).unwrap(),
                Err(_) if file.is_folder => fs::create_dir(copy).unwrap(),
                Err(_) => drop(fs::copy(&file.path, copy).unwrap()),
            }
        }
        let fetched = serde_json::from_value(serde_json::to_value(&self.known.fetched).unwrap()).unwrap();
        fs::write(original.path().join(FETCHED), serde_json::to_vec(&as_base(fetched, &local)).unwrap()).unwrap();
        let own = self.root.path().metadata().unwrap();
        let seed = Seed {
            volume: 0,
            owner: Owner(own.uid(), own.gid()),
            files: Vec::new(),
            original: Some(original.path().to_owned()),
            record: None,
            earlier: Record::new(),
        };
        seed.merge(&self.path("volume")).unwrap()
    }

    /// Submits the folder to a new workload, and returns the files of that.
    fn submit_anew(&self) -> Vec<String> {
        fs::remove_dir_all(self.path("volume")).unwrap();
        fs::create_dir(self.path("volume")).unwrap();
        assert!(self.submit().is_empty());
        self.files("volume")
    }

    fn fetch(&mut self) -> Vec<String> {
        let archive = Command::new("tar").arg("-C").arg(self.path("volume")).args(["-cf", "-", "."]).output();
        let archive = archive.unwrap().stdout;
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
}

#[test]
fn a_new_workload_gets_all_that_the_last_one_wrote_under_its_own_names() {
    let mut mount = Mount::new(&[]);
    let names = [".cache/a", ".env", ".git/config", ".git/refs/a", ".ssh/id", ".storage/.env", ".storage/auth"];
    mount.write("volume", &names.map(|name| (name, "1")));
    fs::create_dir(mount.path("volume/.storage/empty")).unwrap();
    symlink("/dev/stdout", mount.path("volume/log")).unwrap();
    assert!(mount.fetch().contains(&".env.untrusted-volume=1".to_owned()));

    let mut files = mount.submit_anew();
    files.retain(|file| !file.starts_with(".git/HEAD") && !file.starts_with("log="));
    assert_eq!(files, names.map(|name| format!("{name}=1")));
    assert!(mount.path("volume/.storage/empty").is_dir());
    assert_eq!(fs::read_link(mount.path("volume/log")).unwrap(), Path::new("/dev/stdout"));

    mount.write("volume", &[(".env", "2"), (".ssh/id", "")]);
    fs::remove_file(mount.path("volume/log")).unwrap();
    mount.fetch();
    assert!(mount.submit().is_empty());
    assert!(mount.submit_anew().contains(&".env=2".to_owned()));
    assert_eq!([".ssh/id", "log"].map(|name| mount.path("volume").join(name).symlink_metadata().is_ok()), [false; 2]);
}

#[test]
fn a_provider_cannot_get_a_file_of_the_user_by_writing_one_with_its_name() {
    for (name, text) in [(".netrc", "secret"), (".storage/own", "secret"), (".env", "secret")] {
        let mut mount = Mount::new(&[]);
        mount.write("volume", &[(".netrc", "1"), (".storage/auth", "1"), (".env", "1"), (".cache/token", "1")]);
        mount.fetch();
        mount.write("home", &[(".cache/token", "secret")]);
        assert!(!mount.submit_anew().iter().any(|file| file.contains("secret")));
        mount.write("home", &[(name, text)]);
        assert!(mount.list().is_err_and(|error| error.to_string().contains("may hold secrets")), "{name}");
    }
}

#[test]
fn the_newer_version_of_a_trusted_file_is_sent() {
    let mut mount = Mount::new(&[(".tomboloignore", "!.env"), (".env", "sample")]);
    mount.write("volume", &[(".env", "key")]);
    mount.fetch();
    assert_eq!(mount.submit_anew(), [".env=key"]);
    mount.write("home", &[(".env", "edited")]);
    assert_eq!(mount.submit_anew(), [".env=edited"]);
}

#[test]
fn a_copy_that_was_set_aside_for_another_mount_needs_a_decision() {
    let mount = Mount::new(&[]);
    mount.write("home", &[("wiki/.env.untrusted-volume", "key")]);
    assert!(mount.list().is_err());
    mount.write("home", &[(".tomboloignore", "!/wiki/.env.untrusted-volume")]);
    assert_eq!(mount.submit_anew(), ["wiki/.env=key"]);
}

#[test]
fn removed_folders_times_and_hard_links_arrive() {
    let mut mount = Mount::new(&[("a", "1"), ("stamp", "1")]);
    fs::create_dir(mount.path("home/lock")).unwrap();
    mount.submit();
    let later = std::time::UNIX_EPOCH + std::time::Duration::from_secs(1 << 32);
    File::open(mount.path("volume/stamp")).unwrap().set_modified(later).unwrap();
    fs::rename(mount.path("volume/lock"), mount.path("volume/next")).unwrap();
    fs::hard_link(mount.path("volume/a"), mount.path("volume/b")).unwrap();
    mount.fetch();
    assert_eq!(["home/lock", "home/next"].map(|name| mount.path(name).exists()), [false, true]);
    assert_eq!(mount.path("home/stamp").metadata().unwrap().modified().unwrap(), later);
    assert_eq!(mount.path("home/a").metadata().unwrap().nlink(), 2);

    fs::remove_dir(mount.path("volume/next")).unwrap();
    mount.fetch();
    assert!(!mount.path("home/next").exists());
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
