//! The versions of the packages in an installation, and the pins that install them again.

use std::{collections::BTreeMap, path::Path};

use serde::{Deserialize, Serialize};

use crate::local::{entries, installed_entries};

/// Installers read a word with one of these extensions as a path.
const ARCHIVES: [&str; 14] =
    ["bz2", "conda", "gz", "lz", "lzma", "tar", "tbz", "tgz", "tlz", "txz", "whl", "xz", "zip", "zst"];

/// The version of each package. The two families have different packages of the same name, such as `tzdata`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions {
    /// By their names in a list of requirements, whichever tool has installed them.
    pub python: BTreeMap<String, String>,
    pub conda: BTreeMap<String, String>,
}

impl Versions {
    /// Reads the names `NAME-VERSION.dist-info` of an environment, and conda's `NAME-VERSION-BUILD.json`.
    pub(crate) fn of(environment: &Path) -> Self {
        let mut versions = Self::default();
        for path in installed_entries(environment).chain(entries(&environment.join("conda-meta"))) {
            let file = path.file_name().unwrap_or_default().to_string_lossy();
            if let Some((name, version)) = file.strip_suffix(".dist-info").and_then(|stem| stem.rsplit_once('-')) {
                versions.python.insert(name.to_lowercase().replace('_', "-"), version.to_owned());
            } else if path.starts_with(environment.join("conda-meta"))
                && let Some((package, _build)) = file.strip_suffix(".json").and_then(|stem| stem.rsplit_once('-'))
                && let Some((name, version)) = package.rsplit_once('-')
            {
                versions.conda.insert(name.to_owned(), version.to_owned());
            }
        }
        versions
    }

    /// Returns whether every `installed` package has its version here. Some records lack all of conda's.
    pub(crate) fn include(&self, installed: &Self) -> bool {
        let has_python = installed.python.iter().all(|(name, version)| self.python.get(name) == Some(version));
        has_python && (self.conda.is_empty() || self.conda == installed.conda)
    }

    /// Takes conda's versions from Python's, for each name that means the same package in both families of `example`.
    pub(crate) fn guess_conda(&mut self, example: &Self) {
        for (name, version) in &self.python {
            if example.conda.get(name).is_some_and(|found| example.python.get(name) == Some(found)) {
                self.conda.insert(name.clone(), version.clone());
            }
        }
    }

    pub(crate) fn python_pins(&self) -> Vec<String> {
        pins(&self.python)
    }

    pub(crate) fn conda_pins(&self) -> Vec<String> {
        pins(&self.conda)
    }
}

/// Returns each package as `NAME==VERSION`. Anybody may have written a record, so this leaves out what could mean something else.
fn pins(versions: &BTreeMap<String, String>) -> Vec<String> {
    let plain = versions.iter().filter(|(name, version)| is_pin(name, version));
    plain.map(|(name, version)| format!("{name}=={version}")).collect()
}

/// Returns whether an installer can only read these as a name and a version, and not as an option, an address or a path.
pub(crate) fn is_pin(name: &str, version: &str) -> bool {
    is_word(name, "._-") && is_word(version, "._+!")
}

fn is_word(text: &str, punctuation: &str) -> bool {
    let is_archive = text.rsplit_once('.').is_some_and(|(_, ending)| ARCHIVES.contains(&&*ending.to_lowercase()));
    text.starts_with(|first: char| first.is_ascii_alphanumeric() || first == '_')
        && text.chars().all(|letter| letter.is_ascii_alphanumeric() || punctuation.contains(letter))
        && !is_archive
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, version)| ((*name).to_owned(), (*version).to_owned())).collect()
    }

    #[test]
    fn each_family_keeps_its_own_version_of_a_name() {
        let folder = tempfile::tempdir().unwrap();
        for name in [
            "conda-meta/tzdata-2025b-h78e_0.json",
            "conda-meta/_openmp_mutex-4.5-2_gnu.json",
            "lib/python3.13/site-packages/tzdata-2025.2.dist-info",
            "lib/python3.13/site-packages/Typing_Extensions-4.1.dist-info",
            "lib/python3.13/site-packages/not-a-package.json",
        ] {
            fs::create_dir_all(folder.path().join(name)).unwrap();
        }
        let versions = Versions::of(folder.path());
        assert_eq!(versions.python_pins(), ["typing-extensions==4.1", "tzdata==2025.2"]);
        assert_eq!(versions.conda_pins(), ["_openmp_mutex==4.5", "tzdata==2025b"]);
    }

    #[test]
    fn only_names_and_versions_become_pins() {
        let versions = map(&[
            ("torch", "1!2.1+cpu"),
            ("--index-url", "1"),
            ("a", "1\n--no-index"),
            ("b", "1 --hash=0"),
            ("c @ file:///c", "1"),
            ("../d", "1"),
            ("e", "1.tar.GZ"),
            ("f", "1,g==2"),
            ("channel::h", "1"),
            ("i", "${HOME}"),
            ("j", ""),
        ]);
        assert_eq!(pins(&versions), ["torch==1!2.1+cpu"]);
    }

    #[test]
    fn a_record_without_conda_pins_the_packages_that_both_families_share() {
        let installed = Versions {
            python: map(&[("six", "1.17"), ("tzdata", "2026.1")]),
            conda: map(&[("six", "1.17"), ("tzdata", "2026a"), ("zlib", "1")]),
        };
        let mut recorded = Versions { python: installed.python.clone(), ..Versions::default() };
        assert!(recorded.include(&installed));

        recorded.python = map(&[("six", "1.16"), ("tzdata", "2025.2")]);
        assert!(!recorded.include(&installed));
        recorded.guess_conda(&installed);
        assert_eq!(recorded.conda_pins(), ["six==1.16"]);
    }
}
