//! Changes the configuration of a node: in its file, or with overrides if that file is read-only.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use daemon::{
    api::schema::{NodeRole, Status},
    config::{Config, with_setting},
    data_dir::DataDir,
    overrides::{Overrides, Setting},
};
use rear_proto::membership::Role;
use rustix::fs::{Access, access};

/// The configuration of a node, with changes that aren't stored yet.
pub(crate) struct Settings {
    pub(crate) path: PathBuf,
    /// The values before the changes.
    pub(crate) config: Config,
    /// The same without the overrides.
    in_file: Box<Config>,
    pub(crate) overrides: Overrides,
    pub(crate) is_read_only: bool,
    text: String,
    /// The names of the changed settings.
    pub(crate) changes: Vec<String>,
    /// Whether the daemon must restart even without changes.
    pub(crate) needs_restart: bool,
}

impl Settings {
    pub(crate) fn read(data: &DataDir) -> anyhow::Result<Self> {
        let path = data.used_config();
        let in_file = Config::read(&path)?;
        let (overrides, _) = Overrides::read(data, &in_file)?;
        Ok(Self {
            config: overrides.applied_to(in_file.clone()),
            in_file: Box::new(in_file),
            overrides,
            is_read_only: is_read_only(&fs::canonicalize(&path)?),
            text: fs::read_to_string(&path)?,
            path,
            changes: Vec::new(),
            needs_restart: false,
        })
    }

    /// Stores the changes, and returns the file that has them.
    pub(crate) fn write(&self, data: &DataDir) -> anyhow::Result<PathBuf> {
        if !self.is_read_only {
            // The path may be a link to a file that the user keeps elsewhere.
            data.replace(&fs::canonicalize(&self.path)?, self.text.as_bytes())?;
        }
        self.overrides.write().with_context(|| format!("cannot write {}", data.overrides().display()))?;
        Ok(if self.is_read_only { data.overrides() } else { self.path.clone() })
    }

    /// Changes the text by a function that fails if the text has an unusual form. `name` names the change for people.
    pub(crate) fn change(&mut self, name: &str, change: impl FnOnce(&str) -> Option<String>) -> anyhow::Result<()> {
        let path = self.path.display();
        let text = change(&self.text).with_context(|| {
            format!("cannot change {name} in {path}: check the value, or edit the file and restart the node")
        })?;
        if text != self.text {
            ensure!(
                !self.is_read_only,
                "cannot change {name}, because {path} is read-only: change it wherever that file is managed, and \
                 restart the node"
            );
            self.text = text;
            self.changes.push(name.to_owned());
        }
        Ok(())
    }

    pub(crate) fn set(&mut self, section: &str, key: &str, value: impl Into<toml::Value>) -> anyhow::Result<()> {
        self.change(key, |text| with_setting(text, section, key, value))
    }

    /// Returns whether the file gives a setting a value, even if that is the default.
    pub(crate) fn is_in_file(&self, section: &str, key: &str) -> bool {
        let table = self.text.parse::<toml::Table>().unwrap_or_default();
        table.get(section).is_some_and(|section| section.get(key).is_some())
    }

    /// Changes a setting, even if the file is read-only.
    pub(crate) fn choose(&mut self, setting: Setting) -> anyhow::Result<()> {
        let name = setting.name();
        let is_overridden = if self.is_read_only {
            let path = self.path.display();
            ensure!(setting.current(&self.in_file).is_some(), "cannot set a {name}: add an [[offer]] to {path} first");
            self.overrides.set(setting, &self.in_file)
        } else {
            self.change(name, |text| setting.in_text(text))?;
            self.overrides.remove(&setting).is_some()
        };
        if is_overridden && self.changes.iter().all(|known| known != name) {
            self.changes.push(name.to_owned());
        }
        Ok(())
    }

    /// Makes the node a supernode.
    pub(crate) fn promote(&mut self, status: &Status) -> anyhow::Result<()> {
        // `node run` overrides the role in the file.
        self.needs_restart |= status.role != Some(NodeRole::Supernode);
        if self.config.role == Role::Supernode {
            return Ok(());
        }
        ensure!(
            !self.is_read_only,
            "only a supernode can have partners, and {} is read-only: set `role = \"supernode\"` wherever that file \
             is managed, and restart the node. With the Helm chart, run `helm upgrade` with `--reuse-values --set \
             role=supernode`",
            self.path.display()
        );
        self.change("role to supernode", |text| with_setting(text, "", "role", Role::Supernode.name()))
    }

    /// Says which settings of the file don't apply, if there are any.
    pub(crate) fn describe_overrides(&self) -> Option<String> {
        let names = self.overrides.names();
        let (last, others) = names.split_last()?;
        let (names, them) = match others {
            [] => ((*last).to_owned(), "its value"),
            _ => (format!("{} and {last}", others.join(", ")), "their values"),
        };
        Some(format!("{names} in {}, until you change {them} there", self.path.display()))
    }
}

/// Returns whether a file must not, or can't, be replaced. Root could replace one that nobody may write.
fn is_read_only(file: &Path) -> bool {
    let is_protected = fs::metadata(file).is_ok_and(|metadata| metadata.permissions().readonly());
    is_protected || file.ancestors().take(2).any(|path| access(path, Access::WRITE_OK).is_err())
}
