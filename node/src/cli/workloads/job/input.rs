//! Finds the files that travel with a job.
//!
//! Hidden names, caches and the folders of results stay. `.tomboloignore` excludes more, or includes again. `.gitignore` has no
//! effect: it lists data and weights that programs need.

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs,
    os::unix::ffi::OsStrExt as _,
    path::{Component, Path, PathBuf},
};

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use daemon::text;
use ignore::{
    Match,
    gitignore::{Gitignore, GitignoreBuilder},
};
use orchestrator::intent::Out;
use worker::archive::MAX_FILES;

use super::destinations::result_folders;
use crate::cli::{
    client::stamps::{Links, Stamps},
    paths,
};

/// The file with further rules, written like `.gitignore`.
const RULES: &str = ".tomboloignore";
const MAX_RULES: usize = 1 << 20;

#[derive(Debug, Args)]
pub(super) struct Sources {
    /// Copy a file, or a folder's contents, to the job's working folder; can be repeated. Add :PATH to choose a
    /// destination inside the working folder. Hidden files and files listed in .tomboloignore are left out
    #[arg(long = "in", id = "in", value_name = "SOURCE[:PATH]", value_parser = paths())]
    pub(super) paths: Vec<PathBuf>,
    /// Follow symbolic links in --in, and copy their targets instead of the links
    #[arg(long, requires = "in")]
    pub(super) follow_links: bool,
}

/// A file, a link or a folder that travels.
#[derive(Debug, Clone)]
pub(super) struct File {
    /// Its path on this machine.
    pub(super) path: PathBuf,
    /// Its path below the working folder.
    pub(super) name: PathBuf,
    pub(super) size: u64,
    pub(super) is_folder: bool,
}

/// The contents of a working folder.
#[derive(Debug)]
pub(super) struct Listing {
    /// In the order of their paths, each folder before its contents.
    pub(super) files: Vec<File>,
    pub(super) left_out: Vec<PathBuf>,
    pub(super) notes: Vec<String>,
    pub(super) stamps: Stamps,
}

impl Sources {
    /// Lists the working folder, without the results of earlier runs; `None` without sources. Paths are relative to `base`.
    pub(super) fn list(&self, base: &Path, out: &[Out]) -> anyhow::Result<Option<Listing>> {
        let mut walk = Walk { follows_links: self.follow_links, ..Walk::default() };
        for written in &self.paths {
            let source = Source::read(base, written, out)?;
            walk.add(&source, source.root.clone(), Path::new(""))?;
        }
        let Walk { files, mut left_out, replaced, outer_links, .. } = walk;
        left_out.retain(|name| !files.contains_key(name));
        left_out.sort();
        let link = outer_links
            .iter()
            .find(|name| !files.contains_key(*name))
            .map(|name| format!("pass --follow-links to include the targets of links such as {}", name.display()));
        let replaced = replaced
            .map(|name| format!("a later --in replaces some files from an earlier --in, including {}", name.display()));
        let files: Vec<_> = files.into_values().collect();
        if let Some([file, inner]) =
            files.array_windows().find(|[one, next]| !one.is_folder && next.name.starts_with(&one.name))
        {
            return Err(clash(file, inner));
        }
        Ok((!self.paths.is_empty()).then(|| Listing {
            stamps: Stamps::take(files.iter().map(|file| &file.path), Links::Kept),
            files,
            left_out,
            notes: link.into_iter().chain(replaced).collect(),
        }))
    }
}

impl Listing {
    pub(super) fn bytes(&self) -> u64 {
        self.files.iter().map(|file| file.size).sum()
    }
}

/// One `SOURCE[:PATH]`.
struct Source {
    /// Without links.
    root: PathBuf,
    /// Its path below the working folder.
    name: PathBuf,
    /// Whether the user has chosen that path, so that it may replace the files of earlier sources.
    replaces: bool,
    rules: Gitignore,
    results: Vec<PathBuf>,
}

impl Source {
    fn read(base: &Path, written: &Path, out: &[Out]) -> anyhow::Result<Self> {
        let path = |bytes| Path::new(OsStr::from_bytes(bytes));
        let bytes = written.as_os_str().as_bytes();
        // Names may contain colons, so the source is the longest beginning that exists.
        let colons = (1..bytes.len()).rev().filter(|at| bytes[*at] == b':');
        let end = [bytes.len()].into_iter().chain(colons).find(|end| base.join(path(&bytes[..*end])).exists());
        let (source, target) = end.map_or((written, None), |end| (path(&bytes[..end]), bytes.get(end + 1..)));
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
                let is_parent = !is_folder && (target.ends_with(b"/") || name.as_os_str().is_empty());
                if is_parent { name.join(file_name) } else { name }
            }
        };
        let results = result_folders(if name.as_os_str().is_empty() { &root } else { base }, out);
        let results = results.iter().filter_map(|folder| folder.canonicalize().ok()).collect();
        Ok(Self { rules: rules(&root)?, root, name, replaces: target.is_some(), results })
    }

    fn name_of(&self, below: &Path) -> PathBuf {
        self.name.iter().chain(below).collect()
    }
}

#[derive(Default)]
struct Walk {
    follows_links: bool,
    files: BTreeMap<PathBuf, File>,
    left_out: Vec<PathBuf>,
    /// The links that are left out, although they could be followed.
    outer_links: Vec<PathBuf>,
    replaced: Option<PathBuf>,
    /// The folders that are being listed, without links.
    open: Vec<PathBuf>,
}

impl Walk {
    /// Adds a file, or a folder with its contents. `below` is its path in the source.
    fn add(&mut self, source: &Source, mut path: PathBuf, below: &Path) -> anyhow::Result<()> {
        let unreadable = || format!("cannot read {}; to leave it out, use {RULES}", source.root.join(below).display());
        let mut metadata = fs::symlink_metadata(&path).with_context(unreadable)?;
        // A link to a folder above itself would be followed for ever.
        let target = metadata.is_symlink().then(|| path.canonicalize().ok()).flatten();
        let target = target.filter(|target| !self.open.iter().any(|folder| folder.starts_with(target)));
        if let Some(target) = target.as_ref().filter(|_| self.follows_links) {
            (metadata, path) = (fs::metadata(target).with_context(unreadable)?, target.clone());
        }
        let name = source.name_of(below);
        let is_folder = metadata.is_dir();
        if let Some(file_name) = below.file_name() {
            let stays = match source.rules.matched(below, is_folder) {
                Match::Ignore(_) => true,
                Match::Whitelist(_) => false,
                Match::None => file_name.as_bytes().starts_with(b".") || is_folder && worker::is_cache(&path),
            };
            let can_travel =
                is_folder || metadata.is_file() || metadata.is_symlink() && is_inside(below, &fs::read_link(&path)?);
            if stays || !can_travel || is_folder && source.results.contains(&path) {
                self.outer_links.extend((!stays && metadata.is_symlink() && target.is_some()).then(|| name.clone()));
                self.left_out.push(name);
                return Ok(());
            }
        }
        if !name.as_os_str().is_empty() {
            let size = if metadata.is_file() { metadata.len() } else { 0 };
            self.insert(File { path: path.clone(), name, size, is_folder }, source.replaces)?;
        }
        if is_folder {
            self.open.push(path.clone());
            for entry in fs::read_dir(path).with_context(unreadable)? {
                let entry = entry.with_context(unreadable)?;
                self.add(source, entry.path(), &below.join(entry.file_name()))?;
            }
            self.open.pop();
        }
        Ok(())
    }

    fn insert(&mut self, file: File, replaces: bool) -> anyhow::Result<()> {
        match self.files.get(&file.name) {
            Some(known) if known.is_folder && file.is_folder => return Ok(()),
            Some(known) if known.path.canonicalize().is_ok_and(|path| path == file.path) => {}
            Some(known) if replaces && !known.is_folder => self.replaced = Some(file.name.clone()),
            Some(known) if known.path != file.path => return Err(clash(known, &file)),
            Some(_) | None => {}
        }
        self.files.insert(file.name.clone(), file);
        if self.files.len() > MAX_FILES {
            let tops: Vec<_> = self.files.keys().filter_map(|name| name.iter().next()).collect();
            let largest = tops.chunk_by(PartialEq::eq).max_by_key(|files| files.len()).filter(|files| files.len() > 1);
            let folder = largest.map_or(OsStr::new("."), |files| files[0]).display();
            bail!("the input has more than {MAX_FILES} files, most of them in {folder}: leave some out with {RULES}");
        }
        Ok(())
    }
}

fn clash(one: &File, other: &File) -> anyhow::Error {
    let name = one.name.display();
    let one = one.path.display();
    let other = other.path.display();
    anyhow::anyhow!(
        "{one} and {other} would both be copied to {name} in the working folder: give one of them another \
         destination with --in SOURCE:PATH"
    )
}

fn rules(root: &Path) -> anyhow::Result<Gitignore> {
    let file = root.join(RULES);
    let mut builder = GitignoreBuilder::new(root);
    if file.exists() {
        let text = text::read(&file, MAX_RULES).with_context(|| format!("cannot read {}", file.display()))?;
        for (line, number) in text.lines().zip(1_u32..) {
            builder.add_line(None, line).with_context(|| format!("{}, line {number}", file.display()))?;
        }
    }
    Ok(builder.build()?)
}

/// Returns whether the target of a link is below the folder, so that it travels, too.
fn is_inside(link: &Path, target: &Path) -> bool {
    let depth = |depth: usize, part| match part {
        Component::Normal(_) => Some(depth + 1),
        Component::CurDir => Some(depth),
        Component::ParentDir => depth.checked_sub(1),
        Component::RootDir | Component::Prefix(_) => None,
    };
    target.components().try_fold(link.components().count() - 1, depth).is_some()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::os::unix::fs::symlink;

    use super::*;

    fn list(base: &Path, sources: &str, follow_links: bool) -> anyhow::Result<Listing> {
        let sources = Sources { paths: sources.split(' ').map(PathBuf::from).collect(), follow_links };
        sources.list(base, &["results".parse().unwrap()]).map(Option::unwrap)
    }

    #[test]
    fn sources_are_combined_and_links_are_followed_on_request() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        for file in ["code/a", "code/.env", "data/a", "12:30/b"] {
            fs::create_dir_all(at(file).parent().unwrap()).unwrap();
            fs::write(at(file), "").unwrap();
        }
        symlink("../data", at("code/link")).unwrap();
        symlink(at("code"), at("data/back")).unwrap();
        let names = |sources, follows| {
            let files = list(folder.path(), sources, follows).ok()?.files;
            Some(files.iter().map(|file| file.name.to_str().unwrap()).collect::<Vec<_>>().join(" "))
        };
        assert_eq!(names("code 12:30 12:30:x/y data/a", false).unwrap(), "a b data/a x/y x/y/b");
        assert_eq!(names("code/.env:. code/a:x/ code/a:c code/../data/a", false).unwrap(), ".env a c x/a");
        assert_eq!(names("code", true).unwrap(), "a link link/a");
        assert!(list(folder.path(), "code data/a:a", false).unwrap().files[0].path.ends_with("data/a"));
        for wrong in ["code data", "code data:a/b", "code:../up", "code:/data", "code:", "missing", ":a"] {
            assert_eq!(names(wrong, false), None, "{wrong}");
        }
    }

    #[test]
    fn secrets_caches_and_results_stay_at_home() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        for file in
            [".env", ".Rprofile", ".git/config", "a/b.py", "a/big.log", "env/pyvenv.cfg", "results/1/x", "weights.bin"]
        {
            fs::create_dir_all(at(file).parent().unwrap()).unwrap();
            fs::write(at(file), "").unwrap();
        }
        fs::write(at(".gitignore"), "weights.bin").unwrap();
        fs::write(at(RULES), "\u{feff}*.log\r\n!.Rprofile\r\n").unwrap();
        symlink("../weights.bin", at("a/near")).unwrap();
        symlink("../../key", at("a/far")).unwrap();
        let listing = list(folder.path(), ".", false).unwrap();
        let names: Vec<_> = listing.files.iter().map(|file| file.name.to_str().unwrap()).collect();
        assert_eq!(names, [".Rprofile", "a", "a/b.py", "a/near", "weights.bin"]);
        assert!(listing.left_out.contains(&PathBuf::from("a/far")));
    }
}
