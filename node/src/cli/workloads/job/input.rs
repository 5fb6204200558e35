//! Finds the files that travel with a job.
//!
//! Hidden names, caches and the folders of results stay.

use std::{
    ffi::OsStr,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use clap::Args;
use orchestrator::intent::Out;

use super::destinations::result_folders;
use crate::cli::{
    packages::SentFolder,
    packing::listing::{Listing, Purpose, Source, Walk},
    paths,
};

#[derive(Debug, Args)]
pub(super) struct Sources {
    /// Copy a file, or a folder's contents, to the job's working folder; can be repeated. Add :PATH to choose a
    /// destination inside the working folder. Hidden files and files listed in .tomboloignore are left out
    #[arg(long = "in", id = "in", value_name = "SOURCE[:PATH]", value_parser = paths())]
    pub(super) paths: Vec<PathBuf>,
    /// Follow symbolic links in the files that are sent, and copy their targets instead of the links
    #[arg(long)]
    pub(super) follow_links: bool,
}

impl Sources {
    /// Lists the working folder, without the results of earlier runs; `None` without sources. Paths are relative to `base`.
    pub(super) fn list(&self, base: &Path, out: &[Out]) -> anyhow::Result<Option<Listing>> {
        if self.paths.is_empty() {
            return Ok(None);
        }
        let mut walk = Walk::new(Purpose::Input, self.follow_links);
        for written in &self.paths {
            walk.add_source(&read_source(base, written, out)?)?;
        }
        walk.finish().map(Some)
    }

    /// Returns the sources that are folders.
    pub(super) fn folders(&self) -> anyhow::Result<Vec<SentFolder>> {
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

/// Reads one `SOURCE[:PATH]`.
fn read_source(base: &Path, written: &Path, out: &[Out]) -> anyhow::Result<Source> {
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
    Ok(Source { root, name, replaces: target.is_some(), results })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::{fs, os::unix::fs::symlink};

    use super::*;
    use crate::cli::packing::listing::RULES;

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
