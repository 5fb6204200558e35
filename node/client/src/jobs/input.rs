//! Finds the files that travel with a job.

use std::{
    collections::BTreeSet,
    ffi::OsStr,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use layout::{FAILED, RECORD, TABLE};
use orchestrator::intent::Out;
use packages::SentFolder;

use super::claim::{self, RERUNS};
use crate::{
    Reporter,
    delivery::versions::numbers,
    packing::{
        decisions::{Undecided, with_decisions},
        listing::{Listing, Purpose, Source, Walk},
    },
};

/// What is copied to a job's working folder.
#[derive(Debug, Clone, Default)]
pub struct Sources {
    /// Each is `SOURCE[:PATH]`.
    pub paths: Vec<PathBuf>,
    pub follow_links: bool,
    /// Whether these folders, and the job's mounts, are uploaded with their hidden files and caches.
    pub whole_folders: bool,
}

impl Sources {
    /// Starts to list files with these options.
    pub(crate) fn walk<'a>(&self, purpose: Purpose, undecided: &'a mut Undecided) -> Walk<'a> {
        let walk = Walk::new(purpose, self.follow_links, undecided);
        if self.whole_folders { walk.with_whole_folders() } else { walk }
    }

    /// Lists the working folder; `None` without sources. Paths are relative to `base`. `out` is empty unless the job is a sweep.
    pub fn list(&self, base: &Path, out: &[Out], user: &dyn Reporter) -> anyhow::Result<Option<Listing>> {
        with_decisions(user, |undecided| self.list_with(base, out, undecided))
    }

    /// Does the same for a command that also lists other files.
    pub fn list_with(&self, base: &Path, out: &[Out], undecided: &mut Undecided) -> anyhow::Result<Option<Listing>> {
        if self.paths.is_empty() {
            return Ok(None);
        }
        let mut walk = self.walk(Purpose::Input, undecided);
        for written in &self.paths {
            walk.add_source(&read_source(base, written, out)?)?;
        }
        walk.finish().map(Some)
    }

    /// Returns the path of each source on this machine.
    pub fn without_destinations(&self) -> impl Iterator<Item = &Path> {
        self.paths.iter().map(|written| split(Path::new(""), written).0)
    }

    /// Returns the folder that becomes the working folder, or else `base`.
    pub(super) fn project(&self, base: &Path) -> PathBuf {
        let mut sources = self.paths.iter().filter_map(|written| read_source(base, written, &[]).ok());
        let whole = sources.find(|source| source.name.is_empty());
        whole.map_or_else(|| Path::new(".").join(base), |source| source.root)
    }

    /// Returns a name that is the same for all working folders with these sources.
    pub(super) fn name(&self, base: &Path) -> String {
        let sources = self.paths.iter().filter_map(|written| read_source(base, written, &[]).ok());
        let places: Vec<_> = sources.map(|source| (source.root, source.name)).collect();
        format!("input-{:.24}", kernel::Digest::of(format!("{places:?}").as_bytes()).to_string())
    }

    /// Returns the sources that are folders.
    pub fn folders(&self) -> anyhow::Result<Vec<SentFolder>> {
        let mut folders = Vec::new();
        for written in &self.paths {
            let Source { root, name, .. } = read_source(Path::new(""), written, &[])?;
            if root.is_dir() {
                folders.push(SentFolder { root, name });
            }
        }
        Ok(folders)
    }
}

fn path(bytes: &[u8]) -> &Path {
    Path::new(OsStr::from_bytes(bytes))
}

/// Splits `SOURCE[:PATH]`.
fn split<'a>(base: &Path, written: &'a Path) -> (&'a Path, Option<&'a [u8]>) {
    let bytes = written.as_os_str().as_bytes();
    // Names may contain colons, so the source is the longest beginning that exists.
    let colons = (1..bytes.len()).rev().filter(|at| bytes[*at] == b':');
    let end = [bytes.len()].into_iter().chain(colons).find(|end| base.join(path(&bytes[..*end])).exists());
    end.map_or((written, None), |end| (path(&bytes[..end]), bytes.get(end + 1..)))
}

/// Reads one `SOURCE[:PATH]`.
fn read_source(base: &Path, written: &Path, out: &[Out]) -> anyhow::Result<Source> {
    let (source, target) = split(base, written);
    let root =
        base.join(source).canonicalize().with_context(|| format!("cannot read {}", base.join(source).display()))?;
    let is_folder = root.is_dir();
    let file_name = source.file_name().unwrap_or_default();
    ensure!(
        is_folder || root.is_file(),
        "{} is not a regular file or a folder: save its data to a file",
        source.display()
    );
    let name = match target {
        None if is_folder => PathBuf::new(),
        None => archive::inside(source).unwrap_or_else(|| file_name.into()),
        Some(target) => {
            let name = archive::inside(path(target)).filter(|_| !target.is_empty()).with_context(|| {
                format!(
                    "{} needs a destination after the colon: give a path in the working folder, such as 'data'",
                    written.display()
                )
            })?;
            let is_parent = !is_folder && (target.ends_with(b"/") || name.is_empty());
            if is_parent { name.join(file_name) } else { name }
        }
    };
    Ok(Source { root, name, replaces: target.is_some(), results: earlier_tasks(out) })
}

/// Returns what an earlier sweep has left in the folders of this one's `--out`. It is about to be moved aside, and every task
/// would get a copy.
fn earlier_tasks(out: &[Out]) -> BTreeSet<PathBuf> {
    let mut paths = BTreeSet::new();
    let own = out.iter().filter(|out| out.shared.is_none() && out.path != ".");
    for folder in own.filter_map(|out| Path::new(&out.path).canonicalize().ok()) {
        let Some(last) = claim::last_listed(&folder) else { continue };
        let tasks = numbers(&folder).filter(|task| *task <= last).map(|task| task.to_string());
        paths.extend(tasks.chain([FAILED, TABLE, RECORD, RERUNS].map(str::to_owned)).map(|name| folder.join(name)));
    }
    paths
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::{fs, os::unix::fs::symlink};

    use super::*;
    use crate::events::Silent;

    fn list(base: &Path, sources: &str, follow_links: bool) -> anyhow::Result<Listing> {
        let paths = sources.split(' ').map(PathBuf::from).collect();
        let sources = Sources { paths, follow_links, ..Sources::default() };
        sources.list(base, &[], &Silent).map(Option::unwrap)
    }

    #[test]
    fn whole_folders_have_hidden_files_and_caches_but_no_credentials_or_history() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str| {
            let path = folder.path().join("data").join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        };
        let sources = Sources { paths: vec!["data".into()], whole_folders: true, ..Sources::default() };
        let count = || Some(sources.list(folder.path(), &[], &Silent).ok()??.files.len());
        [".file", ".cache/model", "__pycache__/a.pyc"].into_iter().for_each(write);
        assert_eq!(count(), Some(5));

        for doubtful in [".env", ".cache/id_rsa", ".git"] {
            write(doubtful);
            assert_eq!(count(), None, "{doubtful}");
            fs::remove_file(folder.path().join("data").join(doubtful)).unwrap();
        }
    }

    #[test]
    fn sources_are_combined_and_links_are_followed_on_request() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        for file in ["code/a", "code/.env", "data/a", "12:30/b"] {
            fs::create_dir_all(at(file).parent().unwrap()).unwrap();
            fs::write(at(file), "").unwrap();
        }
        fs::write(at("code/.tomboloignore"), "\u{feff}.env\r\n").unwrap();
        let names = |sources, follows| {
            let files = list(folder.path(), sources, follows).ok()?.files;
            Some(files.iter().map(|file| file.name.to_str().unwrap()).collect::<Vec<_>>().join(" "))
        };
        assert_eq!(names("code 12:30 12:30:x/y data/a", false).unwrap(), "a b data/a x/y x/y/b");
        assert_eq!(names("code/.env:. code/a:x/ code/a:c code/../data/a", false).unwrap(), ".env a c x/a");
        assert!(list(folder.path(), "code data/a:a", false).unwrap().files[0].path.ends_with("data/a"));
        for wrong in ["code data", "code data:a/b", "code:../up", "code:/data", "code:", "missing", ":a"] {
            assert_eq!(names(wrong, false), None, "{wrong}");
        }
        fs::write(at("12:30/.c"), "").unwrap();
        assert_eq!(names("12:30", false), None);
        assert_eq!(names("12:30 12:30/.c:.", false).unwrap(), ".c b");
        symlink("../data", at("code/link")).unwrap();
        assert_eq!(names("code", false), None);
        assert_eq!(names("code", true).unwrap(), "a link link/a");
        for sources in ["code data:link", "data:link code"] {
            assert_eq!(names(sources, false).unwrap(), "a link link/a");
        }
        assert_eq!(names("code:code data:data", false).unwrap(), "code code/a code/link data data/a");
    }
}
