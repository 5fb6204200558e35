//! Finds the packages that come from folders of wheels on this machine.
//!
//! uv reads each such wheel whole, for its digest, whenever it writes a plan. That takes seconds for PyTorch, so they are left out of
//! the plan, and their stamps stand for them.

use std::path::{Path, PathBuf};

use toml::Value;

use crate::local::{entries, path_of_url, stamp};

/// A package whose files are on this machine.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct LocalWheel {
    pub(crate) name: String,
    /// Changes with its version, and with any file that might be installed for it.
    pub(crate) description: String,
}

impl LocalWheel {
    /// Returns `None` if there are no files, so that uv has to describe the package.
    fn new(name: &str, version: &str, mut files: Vec<PathBuf>) -> Option<Self> {
        files.sort();
        let stamps: String = files.iter().filter_map(|file| Some(format!(" {file:?} {}", stamp(file)?))).collect();
        (!stamps.is_empty()).then(|| Self { name: name.to_owned(), description: format!("{name} {version}{stamps}") })
    }
}

/// Reads a list of requirements in which a comment after each package names its index.
pub(crate) fn in_requirements(text: &str) -> Vec<LocalWheel> {
    let lines: Vec<_> = text.lines().map(str::trim).collect();
    let read = |(at, line): (usize, &&str)| {
        let words: Vec<_> = line.split_whitespace().collect();
        if let [name, "@", url, ..] = words[..] {
            return LocalWheel::new(name, "", vec![path_of_url(url)?]);
        }
        let (name, version) = words.first()?.split_once("==")?;
        let folder = path_of_url(lines.get(at + 1)?.strip_prefix("# from ")?)?;
        // An index has a subfolder for each package.
        let mut files: Vec<_> = entries(&folder).chain(entries(&folder.join(name))).collect();
        let start = normalised(&format!("{name}-"));
        files.retain(|file| normalised(&file.file_name().unwrap_or_default().to_string_lossy()).starts_with(&start));
        LocalWheel::new(name, version, files)
    };
    lines.iter().enumerate().filter_map(read).collect()
}

/// Reads a `uv.lock` in this folder.
pub(crate) fn in_lock(text: &str, folder: &Path) -> Vec<LocalWheel> {
    let Ok(lock) = toml::from_str::<Value>(text) else { return Vec::new() };
    let packages = lock.get("package").and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
    let read = |package: &Value| {
        let name = package.get("name")?;
        // Another version of the package may come from an index.
        if packages.iter().filter(|other| other.get("name") == Some(name)).count() > 1 {
            return None;
        }
        let registry = folder.join(package.get("source")?.get("registry")?.as_str()?);
        let files = package.get("wheels").and_then(Value::as_array).into_iter().flatten().chain(package.get("sdist"));
        let files = files.filter_map(|file| Some(registry.join(file.get("path")?.as_str()?)));
        LocalWheel::new(name.as_str()?, package.get("version")?.as_str()?, files.collect())
    };
    packages.iter().filter_map(read).collect()
}

fn normalised(name: &str) -> String {
    name.to_lowercase().replace(['_', '.'], "-")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_wheel_is_described_by_its_files_in_both_formats() {
        let folder = tempfile::tempdir().unwrap();
        let url = url::Url::from_file_path(folder.path()).unwrap();
        let requirements = format!(
            "--find-links {url}\n\nmy-tool==1\n    # from {url}\nsix==1\n    # from https://example.org\ngone==1\n    # from {url}\n"
        );
        let lock = r#"package = [
            { name = "my-tool", version = "1", source.registry = ".", wheels = [{ path = "My_Tool-1-py3-none-any.whl" }] },
            { name = "six", version = "1", source.registry = "https://example.org", wheels = [{ url = "https://example.org/a" }] },
        ]"#;
        let [first, second] = ["wrong", "corrected"].map(|contents| {
            fs::write(folder.path().join("My_Tool-1-py3-none-any.whl"), contents).unwrap();
            [in_requirements(&requirements), in_lock(lock, folder.path())]
        });
        for (first, second) in first.iter().zip(&second) {
            assert_eq!(Vec::from_iter(first.iter().map(|wheel| &wheel.name)), ["my-tool"]);
            assert_ne!(first, second);
        }
    }
}
