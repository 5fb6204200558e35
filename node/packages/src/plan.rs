//! Reads uv's answer to what it would install, which has the format of `pylock.toml`.

use std::path::{Path, PathBuf};

use toml::Value;

use crate::{
    error::Error,
    local::{self, LocalProject},
};

/// What uv would install.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    /// The version, origin and files of each package that isn't built from a folder.
    pub(crate) description: String,
    /// The names of those whose files are on this machine, and may have changed since uv cached them.
    pub(crate) local_files: Vec<String>,
    pub(crate) projects: Vec<LocalProject>,
}

impl Plan {
    /// Its paths are relative to `folder`.
    pub(crate) fn parse(text: &str, folder: &Path) -> Result<Self, Error> {
        let lock: Value = toml::from_str(text).map_err(|error| Error::invalid("the answer of uv", error))?;
        // The comments name the packages that are needed, but were to be left out of the answer.
        let description = text.lines().filter(|line| line.starts_with('#')).collect();
        let mut plan = Self { description, ..Self::default() };
        for package in items(&lock, "packages") {
            let name = text_of(package, "name").unwrap_or_default().to_owned();
            if let Some(directory) = package.get("directory") {
                plan.projects.push(LocalProject {
                    name,
                    folder: folder.join(text_of(directory, "path").unwrap_or_default()),
                    is_editable: directory.get("editable").and_then(Value::as_bool) == Some(true),
                    marker: text_of(package, "marker").map(str::to_owned),
                });
                continue;
            }
            plan.description += &package.to_string();
            let files = items(package, "wheels").chain(package.get("sdist")).chain(package.get("archive"));
            let stamps: String = files.filter_map(|file| local::stamp(&folder.join(path_of(file)?))).collect();
            if !stamps.is_empty() {
                plan.description += &stamps;
                plan.local_files.push(name);
            }
        }
        Ok(plan)
    }
}

fn items<'a>(table: &'a Value, key: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    table.get(key).and_then(Value::as_array).into_iter().flatten()
}

fn text_of<'a>(table: &'a Value, key: &str) -> Option<&'a str> {
    table.get(key)?.as_str()
}

fn path_of(file: &Value) -> Option<PathBuf> {
    text_of(file, "path").map(PathBuf::from).or_else(|| local::path_of_url(text_of(file, "url")?))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const ANSWER: &str = r#"packages = [
        { name = "six", version = "1", wheels = [{ url = "https://example.org/six.whl" }] },
        { name = "own", directory = { path = ".", editable = true } },
    ]"#;

    #[test]
    fn two_clones_have_one_description_unless_an_index_differs() {
        let [one, other] = ["/one", "/other"].map(|folder| Plan::parse(ANSWER, Path::new(folder)).unwrap());
        assert_eq!(one.description, other.description);
        assert_eq!(other.projects[0].folder, Path::new("/other"));
        let corrected = Plan::parse(&ANSWER.replace("example.org", "lab"), Path::new("/one")).unwrap();
        assert_ne!(one.description, corrected.description);
    }

    #[test]
    fn a_rebuilt_wheel_changes_the_description() {
        let folder = tempfile::tempdir().unwrap();
        let [first, second] = ["wrong", "corrected"].map(|contents| {
            fs::write(folder.path().join("a.whl"), contents).unwrap();
            Plan::parse("packages = [{ name = 'a', archive.path = 'a.whl' }]", folder.path()).unwrap()
        });
        assert_ne!(first.description, second.description);
        assert_eq!(second.local_files, ["a"]);
    }
}
