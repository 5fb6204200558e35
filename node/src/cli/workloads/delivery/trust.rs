//! Gives a harmless name to what the user's tools would run or trust, and to links that lead outside. A provider has written them.

use std::{
    ffi::{OsStr, OsString},
    fs, io,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
};

use archive::{Attributes, Destination, Kind};
use kernel::{Digest, IntentId};

use super::versions::EARLIER;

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
/// The most bytes of a name on common file systems.
const MAX_NAME: usize = 255;

/// Where an entry goes.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Place {
    /// The folder that the user has named, which may be a link. Empty for the current one.
    pub(crate) folder: PathBuf,
    /// The path of that folder in the project, if the workload had it at the same place.
    pub(crate) in_project: PathBuf,
    /// A folder below it, such as that of a task. Often empty.
    pub(crate) inner: PathBuf,
    /// The path below that, which the provider has chosen. It must lead down.
    pub(crate) name: PathBuf,
    pub(crate) scope: Scope,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// The user has asked for this very name.
    Named,
    /// It goes to a folder for results.
    Results,
    /// It goes to the project that the workload has worked on.
    Project,
    /// It goes to any other folder, whose hidden files may be settings.
    Shared,
}

/// The name that an entry gets.
#[derive(Default)]
pub(super) struct Harmless {
    pub(super) name: PathBuf,
    /// The start of it that is set aside.
    pub(super) top: Option<PathBuf>,
    /// The start of it that was called `.git`.
    pub(super) repository: Option<PathBuf>,
}

impl Place {
    pub(crate) fn path(&self) -> PathBuf {
        [&self.folder, &self.inner, &self.name].into_iter().flat_map(|path| path.components()).collect()
    }

    pub(super) fn harmless(&self, kind: &Kind, id: IntentId) -> Harmless {
        let leads_out = matches!(kind, Kind::Symlink(target) if !self.may_link_to(target));
        let last = self.name.iter().count().saturating_sub(1);
        let mut harmless = Harmless::default();
        for (depth, part) in self.name.iter().enumerate() {
            let below_git = harmless.repository.as_ref().and_then(|git| harmless.name.strip_prefix(git).ok());
            let is_git_setting = below_git.is_some_and(|below| {
                GIT_SETTINGS.iter().any(|name| below.join(part).as_os_str().eq_ignore_ascii_case(name))
            });
            let is_trusted = is_trusted(part) || is_git_setting || depth == 0 && self.is_setting(part);
            if is_trusted && self.scope != Scope::Named || leads_out && depth == last {
                harmless.name.push(with_suffix(part, &format!("{UNTRUSTED}{:.6}", Digest::of(&id.0).to_string())));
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

    /// Returns whether a name at the top of the folder may configure some program.
    fn is_setting(&self, name: &OsStr) -> bool {
        let is_home = || {
            let home = std::env::home_dir().and_then(|home| fs::canonicalize(home).ok());
            home.is_some() && home == fs::canonicalize(Path::new(".").join(&self.folder).join(&self.inner)).ok()
        };
        is_hidden(name) && !ZARR.iter().any(|data| name == *data) && (self.scope == Scope::Shared || is_home())
    }

    /// Returns whether a link stays in its folder of results or in the project, and leads to nothing that is trusted.
    fn may_link_to(&self, target: &Path) -> bool {
        let resolve = |link: &Path| archive::link_target(link, target).filter(|path| !path.iter().any(is_trusted));
        let is_visible = |path: PathBuf| path.iter().next().is_some_and(|top| !is_hidden(top));
        self.scope == Scope::Results && resolve(&self.name).is_some()
            || resolve(&self.in_project.join(&self.name)).is_some_and(is_visible)
    }
}

fn is_hidden(name: &OsStr) -> bool {
    name.as_bytes().starts_with(b".")
}

/// Returns whether other tools, or Tombolo itself, give a name a meaning.
pub(crate) fn is_trusted(name: &OsStr) -> bool {
    is_hidden(name) && {
        let name = name.to_string_lossy().to_lowercase();
        TRUSTED.split(' ').chain([EARLIER]).any(|trusted| trusted == name)
            || name.starts_with(".tombolo")
            || name.contains(UNTRUSTED)
    }
}

/// Appends to a name, which is shortened if it would become too long.
pub(super) fn with_suffix(name: &OsStr, suffix: &str) -> OsString {
    let room = MAX_NAME.saturating_sub(suffix.len());
    let text = name.to_string_lossy();
    let mut name = if name.len() > room { text[..text.floor_char_boundary(room)].into() } else { name.to_owned() };
    name.push(suffix);
    name
}

/// Completes the changed files of a `.git` to a repository that borrows all other objects from the user's. `files` go to the user's
/// `folder`, and have it at the path `staged` until then. Returns the steps that get its commits; none if no branch has changed.
pub(super) fn make_fetchable(
    files: &mut Destination,
    staged: &Path,
    repository: &Path,
    folder: &Path,
    remote: &str,
) -> io::Result<Vec<String>> {
    let mut has = |name| files.is_folder(&repository.join(name)).map(|found| found.is_some());
    if !has("refs")? && !has("packed-refs")? {
        return Ok(Vec::new());
    }
    let shallow = if has("shallow")? { " --update-shallow" } else { "" };
    let has_head = has("HEAD")?;
    let mut create =
        |name, kind, text: &str| files.create(&repository.join(name), &kind, Attributes::default(), text.as_bytes());
    create("refs", Kind::Folder, "")?;
    create("objects", Kind::Folder, "")?;
    if !has_head {
        create("HEAD", Kind::File, "ref: refs/heads/main\n")?;
    }
    let project: PathBuf = Path::new(".").join(folder).join(repository).with_file_name("").components().collect();
    let git = format!("git -C {}", shell_words::quote(&project.to_string_lossy()));
    let start = if project.join(".git/objects").is_dir() {
        create("objects/info/alternates", Kind::File, "../../.git/objects\n")?;
        String::new()
    } else {
        format!("{git} init && ")
    };
    let name = repository.file_name().unwrap_or_default().display();
    let fetch = format!("{start}{git} fetch{shallow} ./{name} '+refs/heads/*:refs/remotes/{remote}/*'");
    let mut steps = vec![format!("to get the commits, run `{fetch}`")];

    // The working files are already here, so `git merge` would refuse to overwrite them.
    let branch = branch_of(&if has_head { staged.join("HEAD") } else { project.join(".git/HEAD") });
    let has_moved =
        |branch: &String| staged.join("refs/heads").join(branch).exists() || staged.join("packed-refs").exists();
    if let Some(branch) = branch.filter(has_moved) {
        let switch = if has_head { format!("{git} symbolic-ref HEAD refs/heads/{branch} && ") } else { String::new() };
        steps.push(format!(
            "then, to fast-forward {branch} without changing any file, run `{git} fetch -u . \
            {remote}/{branch}:refs/heads/{branch} && {switch}{git} reset`"
        ));
    }
    Ok(steps)
}

/// Returns the branch in a `HEAD`, if a command can name it without quotes.
fn branch_of(head: &Path) -> Option<String> {
    head.symlink_metadata().ok().filter(|file| file.is_file() && file.len() <= MAX_NAME as u64)?;
    let text = fs::read_to_string(head).ok()?;
    let branch = text.strip_prefix("ref: refs/heads/")?.trim_end();
    branch.chars().all(|letter| letter.is_alphanumeric() || "-_./".contains(letter)).then(|| branch.to_owned())
}
