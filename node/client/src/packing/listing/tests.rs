//! Tests which files of a folder travel.

#![allow(clippy::unwrap_used)]

use std::{os::unix::fs::symlink, process::Command};

use super::*;
use crate::{events::Silent, packing::decisions::with_decisions};

struct Project {
    root: PathBuf,
    _folder: tempfile::TempDir,
}

impl Project {
    /// Creates files, and links that are written as `SYMLINK>TARGET`.
    fn new(entries: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let project = Self { root: folder.path().canonicalize().unwrap().join("project"), _folder: folder };
        project.add(entries);
        project
    }

    fn add(&self, entries: &str) {
        for entry in entries.split(' ') {
            let (name, target) = entry.split_once('>').unwrap_or((entry, ""));
            let path = self.root.join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            if target.is_empty() { fs::write(path, "") } else { symlink(target, path) }.unwrap();
        }
    }

    fn write(&self, name: &str, text: &str) {
        self.add(name);
        fs::write(self.root.join(name), text).unwrap();
    }

    fn ignore(&self, lines: &str) {
        fs::write(self.root.join(RULES), lines.replace(' ', "\n")).unwrap();
    }

    fn track(&self, repository: &str, files: &str) {
        for arguments in ["init -q", &format!("add -f {files}")] {
            let mut git = Command::new("git");
            assert!(git.args(arguments.split(' ')).current_dir(self.root.join(repository)).status().unwrap().success());
        }
    }

    /// Returns the names of the files and links that travel, or the error.
    fn sent_by(&self, folder: &str, walk: impl Fn(&mut Undecided) -> Walk<'_>) -> String {
        let listed = with_decisions(&Silent, |undecided| {
            let mut walk = walk(undecided);
            walk.add_source(&Source::new(self.root.join(folder).canonicalize()?, PathBuf::new()))?;
            walk.finish()
        });
        let name = |file: &File| format!("{}{}", file.name.display(), if file.is_symlink() { "@" } else { "" });
        match listed {
            Ok(Listing { files, .. }) => {
                Vec::from_iter(files.iter().filter(|file| !file.is_folder).map(name)).join(" ")
            }
            Err(error) => format!("refused: {error:#}").replace(&format!("{}/", self.root.display()), ""),
        }
    }

    fn sent(&self, folder: &str) -> String {
        self.sent_by(folder, |undecided| Walk::new(Purpose::Input, false, undecided))
    }

    fn mounted(&self, folder: &str, allowed: &[&str]) -> String {
        let allowed = allowed.iter().map(|path| self.root.join(path).canonicalize().unwrap()).collect();
        let permitted = Permitted { project: Some(self.root.clone()), allowed };
        self.sent_by(folder, |undecided| Walk::for_container(permitted.clone(), undecided))
    }
}

#[test]
fn data_formats_travel_and_clutter_stays() {
    let project = Project::new(
        "a.zarr/.zattrs .git/config .DS_Store .a.py.swp .mypy_cache/x .env/pyvenv.cfg venv/pyvenv.cfg target/CACHEDIR.TAG \
         __pycache__/a node_modules/a/.env results/.earlier/1/x results/.tombolo-job .git.untrusted-1a2b3c/config",
    );
    for name in ["pipe", RULES] {
        assert!(Command::new("mkfifo").arg(project.root.join(name)).status().unwrap().success());
    }
    assert_eq!(project.sent(""), "a.zarr/.zattrs node_modules/a/.env");
    project.add("venv/python>/bin/sh");
    assert_eq!(
        project.mounted("", &[]),
        "a.zarr/.zattrs node_modules/a/.env target/CACHEDIR.TAG venv/python@ venv/pyvenv.cfg"
    );
    project.add("venv/.env");
    assert!(project.mounted("", &[]).contains("decide on venv/.env by"));
}

#[test]
fn hidden_files_travel_if_git_tracks_them_unless_they_look_secret() {
    let project = Project::new(".Rprofile .env.example .ci/run sub/.flake8 inner/.babelrc");
    project.track("inner", ".babelrc");
    project.track("", ".Rprofile .env.example .ci sub");
    assert_eq!(project.sent(""), ".Rprofile .ci/run .env.example inner/.babelrc sub/.flake8");
    assert_eq!(project.sent("sub"), ".flake8");

    project.add(".ci/token .env .env.local .settings/a");
    project.track("", ".env .env.local");
    assert!(project.sent("").contains("decide on .ci/token, .env, .env.local, .settings by"));
    project.ignore(".ci/token .env .env.local !.settings");
    assert_eq!(project.sent(""), ".Rprofile .ci/run .env.example .settings/a inner/.babelrc sub/.flake8");
}

#[test]
fn credentials_need_a_decision_unless_they_are_installed() {
    let project = Project::new("main.py local.env versions.env");
    for name in ["deploy/notes", "node_modules/a/key", "../outside"] {
        project.write(name, "PuTTY-User-Key-File-3: ssh-ed25519");
    }
    project.write("prod.env", "PASSWORD=a");
    project.track("", "deploy prod.env versions.env");
    project.ignore("!deploy");
    assert!(project.sent("").contains("decide on deploy/notes, local.env, prod.env by"));
    project.ignore("!/deploy/notes /prod.env /local.env");
    assert_eq!(project.sent(""), "deploy/notes main.py node_modules/a/key versions.env");

    project.add("www/link>../../outside");
    assert!(project.mounted("www", &["../outside"]).contains("decide on www/link by"));
}

#[test]
fn own_secrets_stay_whatever_the_rules_say() {
    let project = Project::new("main.py .a/b/ledger .a/b/node.key .a/b/bundles/1 other/node.key link>.a/b/bundles/1");
    let token = format!("tombolo-token-{}", "0123456789abcdef".repeat(4));
    project.write("notes", &token);
    project.ignore("!* !.a/b/bundles/1 .tomboloignore");
    let followed = || project.sent_by("", |undecided| Walk::new(Purpose::Input, true, undecided));
    assert_eq!(followed(), "main.py other/node.key");
    for named in [".a/b", ".a/b/bundles", "notes", "link"] {
        assert!(project.sent(named).contains("never uploads"), "{named}");
    }
    project.write("run.sh", &format!("export TOMBOLO_TOKEN={token}"));
    assert!(followed().contains("run.sh contains a key, token or invitation"));
}

#[test]
fn secret_is_found_among_many_files() {
    let project = Project::new("main.py");
    for number in 0..300 {
        project.write(&format!("data/{number}"), if number == 171 { "machine a password b" } else { "1, 2, 3, 4" });
    }
    assert!(project.sent("").contains("decide on data/171 by"));
}

#[test]
fn named_cache_keeps_the_caches_in_it() {
    let project = Project::new("main.py .cache/tool/a/CACHEDIR.TAG target/CACHEDIR.TAG target/b/CACHEDIR.TAG");
    project.add("hf/hub/CACHEDIR.TAG hf/hub/.locks/a hf/hub/m/blobs/1 hf/hub/m/snapshots/2/model>../../blobs/1");
    project.write("hf/token", "hf_sample");
    assert!(project.sent("hf").contains("decide on hf/token by"));
    project.ignore("token");
    assert_eq!(project.sent("hf"), "hub/CACHEDIR.TAG hub/m/blobs/1 hub/m/snapshots/2/model@");
    assert_eq!(project.sent(".cache/tool"), "a/CACHEDIR.TAG");
    assert_eq!(project.sent("target"), "CACHEDIR.TAG b/CACHEDIR.TAG");
    assert_eq!(project.sent(""), "main.py");
}

#[test]
fn lines_with_an_exclamation_mark_win() {
    let project = Project::new(".git/.probe .git/config .git/HEAD data/a.csv data/raw/b.csv data/raw/c.csv d.csv");
    for (lines, expected) in [
        ("data *.csv !.git .git/config", ".git/.probe .git/HEAD"),
        ("data/ !data/raw/b.csv !.git/HEAD", ".git/HEAD d.csv data/raw/b.csv"),
        ("* !data/raw/*.csv", "data/raw/b.csv data/raw/c.csv"),
        ("data !data/raw data/raw/c.csv", "d.csv data/raw/b.csv"),
        ("data !**/b.csv", "d.csv data/raw/b.csv"),
        ("data *.csv !*.csv !data/raw/b.csv", "d.csv data/raw/b.csv"),
    ] {
        project.ignore(lines);
        assert_eq!(project.sent(""), expected, "{lines}");
    }
    project.add("data/.env");
    project.ignore("!data");
    assert!(project.sent("").contains("decide on data/.env by"));
}

#[test]
fn rules_of_parents_and_subfolders_apply() {
    let project = Project::new("data/patients.csv data/a.log data/b.log data/c www/link>../data");
    project.ignore("/data/patients.csv *.log");
    fs::write(project.root.join("data").join(RULES), "!b.log\nc").unwrap();
    assert_eq!(project.sent(""), "data/b.log www/link@");
    assert_eq!(project.mounted("data", &[]), "b.log");
    assert_eq!(project.mounted("www", &[]), "link/b.log");
    // The user names this folder itself.
    project.ignore("data");
    assert_eq!(project.sent("data"), "a.log b.log patients.csv");
}

#[test]
fn links_are_refused_unless_their_targets_arrive() {
    let entries = "../outside .git/annex/x big/y data/a data/near>../data/a latest>data chain>latest/a gone>../missing";
    let arriving = "chain@ data/a data/near@ gone@ latest@";
    for target in ["../outside", ".git/annex/x", "big/y", "big/../data/a", "../project/data/a", "/bin/sh"] {
        let project = Project::new(entries);
        project.ignore("big");
        assert_eq!(project.sent(""), arriving);
        project.add(&format!("x>{target}"));
        let refusal = project.sent("");
        assert!(["link x", "--follow-links", RULES].iter().all(|part| refusal.contains(part)), "{refusal}");
        let followed = project.sent_by("", |undecided| Walk::new(Purpose::Input, true, undecided));
        assert_eq!(followed, "chain data/a data/near gone@ latest/a latest/near x");
        project.ignore("big x");
        assert_eq!(project.sent(""), arriving);
    }
}

#[test]
fn container_gets_copies_of_permitted_targets() {
    let project = Project::new("../key private logo www/a www/b>a www/logo>../logo");
    project.ignore("/private");
    assert_eq!(project.mounted("www", &[]), "a b@ logo");
    project.add("www/private>../private");
    assert!(project.mounted("www", &[]).contains("--allow private"));
    project.add("www/key>../../key");
    assert!(project.mounted("www", &["private"]).contains("link www/key"));
    assert_eq!(project.mounted("www", &["private", "../key"]), "a b@ key logo private");
}

#[test]
fn advice_for_a_link_names_the_line_that_following_it_needs() {
    let project = Project::new("data/a exp/data>../data");
    project.ignore("data/");
    assert!(project.sent("exp").contains("add !/data to exp/.tomboloignore and pass --follow-links"));
    fs::write(project.root.join("exp").join(RULES), "!/data").unwrap();
    assert_eq!(project.sent_by("exp", |undecided| Walk::new(Purpose::Input, true, undecided)), "data/a");
}

#[test]
fn keys_sort_like_paths() {
    let mut paths = ["a.b", "a/b", "a", "a-/c", "a/b/c", "a/b.c", "a b", "ab", "ü/a"].map(Path::new);
    paths.sort();
    assert!(paths.is_sorted_by_key(|path| Key::of(path)));
}

#[test]
fn too_many_files_are_refused_before_they_are_listed_unless_they_stay_at_home() {
    let project = Project::new("code/main.py data/0/0 data/1/0");
    for folder in ["data/0", "data/1"].map(|name| project.root.join(name)) {
        for number in 1..worker::archive::MAX_FILES / 2 {
            fs::hard_link(folder.join("0"), folder.join(number.to_string())).unwrap();
        }
    }
    let refused = with_decisions(&Silent, |undecided| {
        let mut walk = Walk::new(Purpose::Input, false, undecided);
        let added = walk.add_source(&Source::new(project.root.clone(), PathBuf::new()));
        assert!(walk.files.is_empty());
        added
    });
    let error = refused.unwrap_err().to_string();
    assert!(error.starts_with("the input has more than 100000 files, most of them in data:"), "{error}");

    project.ignore("data");
    assert_eq!(project.sent(""), "code/main.py");
}
