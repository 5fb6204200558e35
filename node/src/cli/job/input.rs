//! Finds the files of a folder that travel with a job.
//!
//! Hidden names, caches and the folders of results stay. `.tomboloignore` excludes more, or includes again. `.gitignore` has no
//! effect: it lists data and weights that programs need.

use std::{
    fs,
    path::{Component, Path, PathBuf},
};

use anyhow::{Context as _, bail, ensure};
use daemon::text;
use ignore::{
    Match,
    gitignore::{Gitignore, GitignoreBuilder},
};
use worker::archive::MAX_FILES;

/// The file with further rules, written like `.gitignore`.
const RULES: &str = ".tomboloignore";
const MAX_RULES: usize = 1 << 20;

/// A file, a link or a folder that travels.
#[derive(Debug, Clone)]
pub(super) struct File {
    /// Its path below the folder.
    pub(super) name: PathBuf,
    pub(super) size: u64,
    pub(super) is_folder: bool,
}

/// The contents of a working folder.
#[derive(Debug)]
pub(super) struct Listing {
    pub(super) root: PathBuf,
    /// In the order of their paths, each folder before its contents.
    pub(super) files: Vec<File>,
    pub(super) left_out: Vec<PathBuf>,
}

impl Listing {
    /// Lists a folder, without the folders of `results`.
    pub(super) fn read(root: &Path, results: &[PathBuf]) -> anyhow::Result<Self> {
        let root = root.canonicalize().with_context(|| format!("cannot read {}", root.display()))?;
        ensure!(root.is_dir(), "{} is no folder: name the folder that has it", root.display());
        let results: Vec<_> = results.iter().filter_map(|folder| folder.canonicalize().ok()).collect();
        let (rules, mut listing) = (rules(&root)?, Self { root, files: Vec::new(), left_out: Vec::new() });
        listing.add(Path::new(""), &rules, &results)?;
        Ok(listing)
    }

    fn add(&mut self, folder: &Path, rules: &Gitignore, results: &[PathBuf]) -> anyhow::Result<()> {
        let path = self.root.join(folder);
        let entries = fs::read_dir(&path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
        let mut entries =
            entries.with_context(|| format!("cannot read {}; {RULES} can leave it out", path.display()))?;
        entries.sort_by_key(fs::DirEntry::file_name);
        for entry in entries {
            let (name, path, metadata) = (folder.join(entry.file_name()), entry.path(), entry.metadata()?);
            let is_folder = metadata.is_dir();
            let stays = match rules.matched(&name, is_folder) {
                Match::Ignore(_) => true,
                Match::Whitelist(_) => false,
                Match::None => {
                    entry.file_name().as_encoded_bytes().starts_with(b".") || is_folder && worker::is_cache(&path)
                }
            };
            let can_travel =
                is_folder || metadata.is_file() || metadata.is_symlink() && is_inside(&name, &fs::read_link(&path)?);
            if stays || !can_travel || is_folder && results.contains(&path) {
                self.left_out.push(name);
                continue;
            }
            self.files.push(File {
                name: name.clone(),
                size: if metadata.is_file() { metadata.len() } else { 0 },
                is_folder,
            });
            if self.files.len() > MAX_FILES {
                let folder = self.largest_folder();
                bail!(
                    "{} has more than {MAX_FILES} files, most of them in {folder}: leave some out with {RULES}",
                    self.root.display()
                );
            }
            if is_folder {
                self.add(&name, rules, results)?;
            }
        }
        Ok(())
    }

    fn largest_folder(&self) -> String {
        let top = |file: &File| file.name.iter().next().map(ToOwned::to_owned);
        let largest = self.files.chunk_by(|one, other| top(one) == top(other)).max_by_key(|files| files.len());
        largest
            .filter(|files| files.len() > 1)
            .map_or_else(|| ".".to_owned(), |files| files[0].name.display().to_string())
    }

    pub(super) fn bytes(&self) -> u64 {
        self.files.iter().map(|file| file.size).sum()
    }
}

fn rules(root: &Path) -> anyhow::Result<Gitignore> {
    let (file, mut builder) = (root.join(RULES), GitignoreBuilder::new(root));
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
        let listing = Listing::read(folder.path(), &[at("results")]).unwrap();
        let names: Vec<_> = listing.files.iter().map(|file| file.name.to_str().unwrap()).collect();
        assert_eq!(names, [".Rprofile", "a", "a/b.py", "a/near", "weights.bin"]);
        assert!(listing.left_out.contains(&PathBuf::from("a/far")));
    }
}
