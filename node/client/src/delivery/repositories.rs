//! Lets the user fetch the commits of a Git repository that was set aside.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use layout::MAX_NAME;
use tree::{Entry, Kind, Sink};

/// Completes the changed files of a `.git` to a repository that borrows all other objects from the user's. `files` go to the user's
/// `folder`, and have it at the path `staged` until then. Returns the steps that get its commits; none if no branch has changed.
pub(super) fn make_fetchable(
    files: &mut Sink,
    staged: &Path,
    repository: &Path,
    folder: &Path,
    remote: &str,
) -> io::Result<Vec<String>> {
    let mut has = |name| files.find(&repository.join(name)).map(|found| found.is_some());
    if !has("refs")? && !has("packed-refs")? {
        return Ok(Vec::new());
    }
    let shallow = if has("shallow")? { " --update-shallow" } else { "" };
    let has_head = has("HEAD")?;
    let mut create = |name, kind, text: &str| files.create(&Entry::new(repository.join(name), kind), text.as_bytes());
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
