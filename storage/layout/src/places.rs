//! Gives a harmless name to what the user's tools would run or trust, and to links that lead outside. A provider has written them.

use std::{
    ffi::{OsStr, OsString},
    fs,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
};

use archive::Kind;
use kernel::{Digest, IntentId};

/// The folder for earlier versions. It is hidden, so that `results/*` doesn't match it.
pub const EARLIER: &str = ".earlier";
/// Common tools run or trust what these contain, without being asked to. In lower case.
const TRUSTED: &str = ".git .hg .svn .jj .githooks .husky .pre-commit-config.yaml .ssh .env .env.local .envrc .direnv .mise.toml \
    .bashrc .bash_profile .profile .zshrc .vscode .idea .zed .devcontainer .exrc .nvim.lua .dir-locals.el .gdbinit .lldbinit \
    .cargo .venv .npmrc .yarnrc .yarnrc.yml .rprofile .renviron .rdata";
/// The parts of a repository that run programs, or lead to other repositories.
const GIT_SETTINGS: [&str; 5] = ["config", "config.worktree", "hooks", "commondir", "objects/info"];
/// Hidden files that are no settings.
const ZARR: [&str; 4] = [".zarray", ".zattrs", ".zgroup", ".zmetadata"];
/// What follows the name of something that is set aside. The workload's digest keeps the repositories of two workloads apart.
const UNTRUSTED: &str = ".untrusted-";
/// What follows it instead in a mount, where each file has one copy that later workloads get back.
const FROM_VOLUME: &str = ".untrusted-volume";
/// The most bytes of a name on common file systems.
pub const MAX_NAME: usize = 255;

/// Where an entry goes.
#[derive(Debug, PartialEq, Eq)]
pub struct Place {
    /// The folder that the user has named, which may be a link. Empty for the current one.
    pub folder: PathBuf,
    /// The path of that folder in the project, if the workload had it at the same place.
    pub in_project: PathBuf,
    /// A folder below it, such as that of a task. Often empty.
    pub inner: PathBuf,
    /// The path below that, which the provider has chosen. It must lead down.
    pub name: PathBuf,
    pub scope: Scope,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// The user has asked for this very name.
    Named,
    /// It goes to a folder for results.
    Results,
    /// It goes to the project that the workload has worked on.
    Project,
    /// It goes to a folder that a container has mounted.
    Mount,
    /// It goes to any other folder, whose hidden files may be settings.
    Shared,
}

/// The name that an entry gets.
#[derive(Default)]
pub struct Harmless {
    pub name: PathBuf,
    /// The start of it that is set aside.
    pub top: Option<PathBuf>,
    /// The start of it that was called `.git`.
    pub repository: Option<PathBuf>,
}

impl Place {
    pub fn path(&self) -> PathBuf {
        [&self.folder, &self.inner, &self.name].into_iter().flat_map(|path| path.components()).collect()
    }

    /// Returns the name for an entry of the workload `id`. Hidden files at the top of the user's `home` count as settings.
    pub fn harmless(&self, kind: &Kind, id: IntentId, home: Option<&Path>) -> Harmless {
        let leads_out = matches!(kind, Kind::Symlink(target) if !self.may_symlink_to(target));
        let last = self.name.iter().count().saturating_sub(1);
        let mut harmless = Harmless::default();
        for (depth, part) in self.name.iter().enumerate() {
            let below_git = harmless.repository.as_ref().and_then(|git| harmless.name.strip_prefix(git).ok());
            let is_git_setting = below_git.is_some_and(|below| {
                GIT_SETTINGS.iter().any(|name| below.join(part).as_os_str().eq_ignore_ascii_case(name))
            });
            let is_trusted = is_trusted(part) || is_git_setting || depth == 0 && self.is_setting(part, home);
            if is_trusted && self.scope != Scope::Named || leads_out && depth == last {
                harmless.name.push(with_suffix(part, &self.suffix(id)));
                harmless.top.get_or_insert_with(|| harmless.name.clone());
            } else {
                harmless.name.push(part);
            }
            if part.eq_ignore_ascii_case(".git") && depth < last && self.scope != Scope::Named {
                harmless.repository = Some(harmless.name.clone());
            }
        }
        harmless
    }

    fn suffix(&self, id: IntentId) -> String {
        match self.scope {
            Scope::Mount => FROM_VOLUME.to_owned(),
            Scope::Named | Scope::Results | Scope::Project | Scope::Shared => {
                format!("{UNTRUSTED}{:.6}", Digest::of(&id.0).to_string())
            }
        }
    }

    /// Returns whether a name at the top of the folder may configure some program.
    fn is_setting(&self, name: &OsStr, home: Option<&Path>) -> bool {
        let is_home = || {
            let home = home.and_then(|home| fs::canonicalize(home).ok());
            home.is_some() && home == fs::canonicalize(Path::new(".").join(&self.folder).join(&self.inner)).ok()
        };
        is_hidden(name) && !ZARR.iter().any(|data| name == *data) && (self.scope == Scope::Shared || is_home())
    }

    /// Returns whether a link stays in its folder of results or in the project, and leads to nothing that is trusted.
    fn may_symlink_to(&self, target: &Path) -> bool {
        let resolve =
            |symlink: &Path| archive::symlink_target(symlink, target).filter(|path| !path.iter().any(is_trusted));
        let is_visible = |path: PathBuf| path.iter().next().is_some_and(|top| !is_hidden(top));
        self.scope == Scope::Results && resolve(&self.name).is_some()
            || resolve(&self.in_project.join(&self.name)).is_some_and(is_visible)
    }
}

/// Returns the name under which an entry of a mounted `folder` is saved.
pub fn name_in_mount(folder: &Path, name: &Path, is_outer_symlink: bool) -> PathBuf {
    let place = Place {
        folder: folder.to_owned(),
        in_project: PathBuf::new(),
        inner: PathBuf::new(),
        name: name.to_owned(),
        scope: Scope::Mount,
    };
    let kind = if is_outer_symlink { Kind::Symlink("/".into()) } else { Kind::File };
    place.harmless(&kind, IntentId([0; 16]), std::env::home_dir().as_deref()).name
}

/// Returns the name that an entry of a mount has in its volume; `None` if no part of it was set aside.
pub fn name_in_volume(saved: &Path) -> Option<PathBuf> {
    // This runs for each file of a mount.
    saved.to_str().filter(|text| text.contains(FROM_VOLUME))?;
    let parts = saved.iter().filter_map(OsStr::to_str).map(|part| part.strip_suffix(FROM_VOLUME).unwrap_or(part));
    archive::inside(&parts.collect::<PathBuf>()).filter(|name| name != saved)
}

fn is_hidden(name: &OsStr) -> bool {
    name.as_bytes().starts_with(b".")
}

/// Returns whether other tools, or Tombolo itself, give a name a meaning.
pub fn is_trusted(name: &OsStr) -> bool {
    is_hidden(name) && {
        let name = name.to_string_lossy().to_lowercase();
        TRUSTED.split(' ').chain([EARLIER]).any(|trusted| trusted == name)
            || name.starts_with(".tombolo")
            || name.contains(UNTRUSTED)
    }
}

/// Appends to a name, which is shortened if it would become too long.
fn with_suffix(name: &OsStr, suffix: &str) -> OsString {
    let room = MAX_NAME.saturating_sub(suffix.len());
    let text = name.to_string_lossy();
    let mut name = if name.len() > room { text[..text.floor_char_boundary(room)].into() } else { name.to_owned() };
    name.push(suffix);
    name
}

/// Returns the name for an entry whose own is taken, and the further ones for higher numbers.
pub fn beside(name: &Path, suffix: &str, number: u32) -> PathBuf {
    let suffix = if number > 1 { format!("{suffix}.{number}") } else { suffix.to_owned() };
    name.with_file_name(with_suffix(name.file_name().unwrap_or_default(), &suffix))
}
