//! Asks Git which commit a job's files are from.

use std::{
    collections::BTreeSet,
    ffi::OsStr,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context as _, bail};

/// Follows a commit if there were uncommitted changes, as in `git describe --dirty`.
const DIRTY: &str = "-dirty";
/// Starts the line of a submodule in `git ls-files --stage`.
const SUBMODULE_MODE: &[u8] = b"160000 ";

/// Returns the commit of the repository that has a folder; `None` outside one, or before its first commit. A file that Git neither
/// tracks nor ignores only makes it dirty if it is `sent`, so that earlier results don't.
///
/// Git refuses another user's repository, whose settings could run programs. That is an error here.
pub(super) fn of(folder: &Path, sent: &[&Path]) -> anyhow::Result<Option<String>> {
    let top = match git(folder, &["rev-parse", "--show-toplevel"]) {
        Ok(line) => path(line.strip_suffix(b"\n").unwrap_or(&line)).to_owned(),
        Err(error) if folder.canonicalize()?.ancestors().any(|above| above.join(".git").exists()) => return Err(error),
        Err(_) => return Ok(None),
    };
    let Ok(commit) = git(&top, &["rev-parse", "--verify", "HEAD"]) else { return Ok(None) };
    // Settings can hide the changes in a submodule.
    let changes = git(&top, &["status", "--porcelain", "--untracked-files=no", "--ignore-submodules=untracked"])?;
    let is_dirty = !changes.is_empty() || has_untracked(&top, sent)?;
    Ok(Some(format!("{}{}", String::from_utf8_lossy(&commit).trim(), if is_dirty { DIRTY } else { "" })))
}

/// Returns the hash of a commit, without the mark for uncommitted changes.
pub(super) fn hash(commit: &str) -> &str {
    commit.strip_suffix(DIRTY).unwrap_or(commit)
}

/// Returns whether one of the files is in a repository or its submodules, but neither tracked nor ignored.
fn has_untracked(repository: &Path, files: &[&Path]) -> anyhow::Result<bool> {
    // This lists a nested repository as one folder.
    let others = git(repository, &["ls-files", "-z", "--others", "--exclude-standard"])?;
    let untracked: BTreeSet<_> = lines(&others).map(|name| repository.join(path(name))).collect();
    if files.iter().flat_map(|file| file.ancestors()).any(|part| untracked.contains(part)) {
        return Ok(true);
    }

    for submodule in submodules(repository)? {
        let inside: Vec<_> = files.iter().copied().filter(|file| file.starts_with(&submodule)).collect();
        if inside.is_empty() {
            continue;
        }
        let is_checked_out = submodule.join(".git").exists();
        if !is_checked_out || has_untracked(&submodule, &inside)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn submodules(repository: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let index = git(repository, &["ls-files", "-z", "--stage"])?;
    let links = lines(&index).filter(|line| line.starts_with(SUBMODULE_MODE));
    let names = links.filter_map(|line| line.splitn(2, |byte| *byte == b'\t').nth(1));
    Ok(names.map(|name| repository.join(path(name))).collect())
}

fn lines(output: &[u8]) -> impl Iterator<Item = &[u8]> {
    output.split(|byte| *byte == 0).filter(|line| !line.is_empty())
}

fn path(bytes: &[u8]) -> &Path {
    Path::new(OsStr::from_bytes(bytes))
}

fn git(folder: &Path, arguments: &[&str]) -> anyhow::Result<Vec<u8>> {
    let mut command = Command::new("git");
    // A repository's settings can name a program that watches its files.
    command.args(["--no-optional-locks", "-c", "core.fsmonitor=false"]).args(arguments).current_dir(folder);
    let output = command.stdin(Stdio::null()).output().context("cannot run git")?;
    if !output.status.success() {
        // Its message has the remedy, such as the command that sets `safe.directory`.
        let message = String::from_utf8_lossy(&output.stderr);
        bail!("Git says: {}", Vec::from_iter(message.split_whitespace()).join(" "));
    }
    Ok(output.stdout)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    /// Makes the repository `paper` with the submodule `lib`, changes it with a script, and returns the commit for a sent file.
    fn commit_after(script: &str, sent: &str) -> anyhow::Result<Option<String>> {
        let folder = tempfile::tempdir().unwrap();
        let script = format!(
            "set -e; git() {{ command git -c user.name=a -c user.email=a@b -c protocol.file.allow=always \"$@\"; }}
            new() {{ git init -q $1; echo '*.log' >$1/.gitignore; touch $1/a; git -C $1 add .; git -C $1 commit -qm a; }}
            new lib; new paper; cd paper; git submodule -q add ../lib lib; git commit -qm lib; {script}"
        );
        let output = Command::new("sh").args(["-c", &script]).current_dir(&folder).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let paper = folder.path().join("paper").canonicalize().unwrap();
        of(&paper, &[&paper.join(sent)])
    }

    #[test]
    fn a_sent_file_that_the_commit_lacks_makes_it_dirty_wherever_it_is() {
        for (script, sent, is_dirty) in [
            ("touch lib/unsent; new nested", "lib/a", false),
            ("touch lib/run.log", "lib/run.log", false),
            ("touch lib/b", "lib/b", true),
            ("new nested", "nested/a", true),
            ("git config submodule.lib.ignore all; echo 1 >lib/a", "lib/a", true),
            ("git submodule -q deinit lib; touch lib/b", "lib/b", true),
        ] {
            let commit = commit_after(script, sent).unwrap().unwrap();
            assert_eq!(commit.ends_with(DIRTY), is_dirty, "{script}");
        }
    }

    #[test]
    fn a_repository_that_git_refuses_is_an_error_but_one_without_commits_is_not() {
        let error = commit_after("git config core.repositoryformatversion 99", "a").unwrap_err();
        assert!(error.to_string().starts_with("Git says: "), "{error}");
        assert_eq!(commit_after("git checkout -q --orphan empty", "a").unwrap(), None);
    }
}
