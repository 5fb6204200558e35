//! Passes pip's indexes on to uv, which reads neither `pip.conf` nor pip's variables.
//!
//! They take the place of uv's system-wide settings, so that whatever the user or the project says to uv itself comes first.

use std::{
    collections::BTreeMap,
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use toml::{Table, Value};

use crate::{error::Error, project::read};

/// The options that decide where a package comes from.
const OPTIONS: [&str; 7] =
    ["index-url", "extra-index-url", "find-links", "no-index", "trusted-host", "cert", "constraint"];

/// The values of those options that the user has set.
#[derive(Debug, Default)]
pub(crate) struct Settings(BTreeMap<&'static str, String>);

impl Settings {
    /// Reads the files and the variables that `pip install` would read in a project.
    pub(crate) fn read(project: &Path) -> Self {
        let texts: Vec<_> = files(project).iter().filter_map(|file| read(file).ok()).collect();
        let mut settings = Self::parse(&texts);
        for option in OPTIONS {
            let variable = env::var(format!("PIP_{}", option.to_uppercase().replace('-', "_")));
            settings.0.extend(variable.ok().filter(|value| !value.is_empty()).map(|value| (option, value)));
        }
        settings
    }

    /// Later files override earlier ones, and any section `install` overrides `global`.
    fn parse(texts: &[String]) -> Self {
        let mut values = BTreeMap::new();
        for section in ["global", "install"] {
            for (name, value) in texts.iter().flat_map(|text| entries(text, section)) {
                values.extend(OPTIONS.into_iter().find(|option| *option == name).map(|option| (option, value)));
            }
        }
        values.retain(|_, value: &mut String| !value.is_empty());
        Self(values)
    }

    /// Leaves out the indexes if a list of requirements names its own, as pip does. uv would prefer the settings.
    pub(crate) fn yield_to(&mut self, requirements: &[u8]) {
        let (text, ..) = encoding_rs::UTF_8.decode(requirements);
        if text.lines().map(str::trim_start).any(|line| line.starts_with("-i") || line.starts_with("--index-url")) {
            self.0.retain(|option, _| !option.ends_with("index-url"));
        }
    }

    /// Makes a command of uv use the settings. They may contain logins, so `scratch` must be private.
    pub(crate) fn apply(&self, command: &mut Command, scratch: &Path) -> Result<(), Error> {
        for (option, variable) in [("cert", "SSL_CERT_FILE"), ("constraint", "UV_CONSTRAINT")] {
            if let Some(value) = self.0.get(option).filter(|_| env::var_os(variable).is_none()) {
                command.env(variable, value);
            }
        }
        let mut files = system_folders().into_iter().chain(["/etc".into()]).map(|folder| folder.join("uv/uv.toml"));
        let system = match files.find(|file| file.is_file()) {
            Some(file) => toml::from_str(&read(&file)?).map_err(|error| Error::invalid(file.display(), error))?,
            None => Table::new(),
        };
        fs::create_dir_all(scratch.join("uv"))?;
        fs::write(scratch.join("uv/uv.toml"), self.for_uv(system).to_string())?;
        command.env("XDG_CONFIG_DIRS", scratch);
        Ok(())
    }

    fn for_uv(&self, mut table: Table) -> Table {
        if let Some(index) = self.0.get("index-url") {
            table.remove("index");
            table.insert("index-url".to_owned(), index.as_str().into());
            if self.0.contains_key("extra-index-url") {
                // uv would otherwise prefer an extra index, which may be the public one. This is pip's rule.
                table.insert("index-strategy".to_owned(), "unsafe-best-match".into());
            }
        }
        let lists = [
            ("extra-index-url", "extra-index-url"),
            ("find-links", "find-links"),
            ("trusted-host", "allow-insecure-host"),
        ];
        for (option, key) in lists {
            let Some(value) = self.0.get(option) else { continue };
            let mut words = Vec::new();
            for word in value.split_whitespace() {
                if option != "find-links" || word.contains("://") {
                    words.push(word.to_owned());
                } else if let Ok(folder) = fs::canonicalize(word) {
                    // pip ignores a folder that is missing.
                    words.push(folder.display().to_string());
                }
            }
            table.insert(key.to_owned(), words.into());
        }
        let is_on = |value: &String| ["1", "y", "yes", "t", "true", "on"].contains(&&*value.to_lowercase());
        if self.0.get("no-index").is_some_and(is_on) {
            table.insert("no-index".to_owned(), Value::Boolean(true));
        }
        table
    }
}

/// Returns pip's files on Linux and macOS, starting with the least important.
fn files(project: &Path) -> Vec<PathBuf> {
    let chosen = env::var_os("PIP_CONFIG_FILE").map(PathBuf::from);
    if chosen.as_deref() == Some(Path::new("/dev/null")) {
        return Vec::new();
    }
    let mut folders: Vec<_> = system_folders().iter().map(|folder| folder.join("pip")).collect();
    folders.extend(["/etc".into(), "/Library/Application Support/pip".into()]);
    if let Some(home) = env::home_dir().filter(|_| !chosen.as_deref().is_some_and(Path::exists)) {
        let own = env::var_os("XDG_CONFIG_HOME").map_or_else(|| home.join(".config"), PathBuf::from);
        folders.extend([home.join(".pip"), own.join("pip"), home.join("Library/Application Support/pip")]);
    }
    let active = env::var_os("VIRTUAL_ENV").or_else(|| env::var_os("CONDA_PREFIX"));
    folders.push(active.map_or_else(|| project.join(".venv"), PathBuf::from));
    folders.into_iter().map(|folder| folder.join("pip.conf")).chain(chosen).collect()
}

fn system_folders() -> Vec<PathBuf> {
    env::split_paths(&env::var_os("XDG_CONFIG_DIRS").unwrap_or_else(|| "/etc/xdg".into())).collect()
}

/// Returns the names and values in one section of an INI file. A value continues on the lines that are indented further.
fn entries(text: &str, wanted: &str) -> Vec<(String, String)> {
    let mut entries: Vec<(String, String)> = Vec::new();
    let mut section = "";
    let mut depth_of_name = usize::MAX;
    for line in text.lines() {
        let depth = line.len() - line.trim_start().len();
        let line = line.trim();
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        if let Some((_, value)) = entries.last_mut().filter(|_| depth > depth_of_name) {
            *value = format!("{value} {line}").trim_start().to_owned();
        } else if let Some((name, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            section = name;
            depth_of_name = usize::MAX;
        } else if let Some((name, value)) = line.split_once(['=', ':']).filter(|_| section == wanted) {
            entries.push((name.trim().to_lowercase().replace('_', "-"), value.trim().to_owned()));
            depth_of_name = depth;
        }
    }
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    const SYSTEM: &str = "[install]\nindex_url: https://lab\n[download]\nno-index = yes\n";
    const OWN: &str =
        "[global]\nindex-url = https://a\n# Ours\nextra-index-url =\n  https://b\n  https://c\ntimeout = 9\n";

    #[test]
    fn the_indexes_replace_those_in_the_system_settings_of_uv() {
        let settings = Settings::parse(&[SYSTEM.to_owned(), OWN.to_owned()]);
        let system = toml::toml! { offline = true
        index = [{ url = "https://public", default = true }] };
        let expected = toml::toml! {
            offline = true
            index-url = "https://lab"
            index-strategy = "unsafe-best-match"
            extra-index-url = ["https://b", "https://c"]
        };
        assert_eq!(settings.for_uv(system), expected);
    }

    #[test]
    fn the_index_in_a_list_of_requirements_comes_first() {
        let mut settings = Settings::parse(&[OWN.to_owned()]);
        settings.yield_to(b"--extra-index-url https://d\nsix\n");
        assert_eq!(settings.0.len(), 2);
        settings.yield_to(b"six\n--index-url=https://d\n");
        assert_eq!(settings.for_uv(Table::new()), Table::new());
    }
}
