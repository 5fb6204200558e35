//! The settings that `lend` has changed although the configuration file is read-only, as a ConfigMap is.
//!
//! The latest change wins, as it would in a writable file: an override remembers the file's value, and lapses once that changes.

use std::io;

use durable::SmallFile;
use rear::offer::Offer;
use rear_proto::{Kind, price::Rate};
use serde::{Deserialize, Serialize};

use crate::{
    config::{Config, ConfigError, with_price, with_setting},
    data_dir::DataDir,
};

/// A setting that commands change, with its value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Setting {
    /// The price of each offer that runs workloads.
    Price(Rate),
    Reach(Vec<String>),
    Registries(Vec<String>),
    DataSets(Vec<String>),
    ExternalAddresses(Vec<String>),
    LendWasm(bool),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Override {
    value: Setting,
    /// The file's value at that time.
    replaces: Setting,
}

/// The overrides of a node.
#[derive(Debug)]
pub struct Overrides {
    file: SmallFile,
    all: Vec<Override>,
}

impl Setting {
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Price(_) => "price",
            Self::Reach(_) => "reach",
            Self::Registries(_) => "registries",
            Self::DataSets(_) => "data-sets",
            Self::ExternalAddresses(_) => "external-addresses",
            Self::LendWasm(_) => "lend-wasm",
        }
    }

    /// Returns a configuration's text with this value; `None` if the text has an unusual form.
    pub fn in_text(&self, text: &str) -> Option<String> {
        match self {
            Self::Price(rate) => with_price(text, rate),
            Self::Reach(list) | Self::Registries(list) | Self::DataSets(list) => {
                with_setting(text, "runtime", self.name(), list.clone())
            }
            Self::ExternalAddresses(list) => with_setting(text, "", self.name(), list.clone()),
            Self::LendWasm(is_on) => with_setting(text, "runtime", self.name(), *is_on),
        }
    }

    /// Returns the same setting with the value that a configuration has; `None` for a price without an offer.
    pub fn current(&self, config: &Config) -> Option<Self> {
        Some(match self {
            Self::Price(_) => {
                let price = &config.offer.iter().find(|offer| runs_workloads(offer))?.price;
                Self::Price(Rate { amount: price.amount, currency: price.currency, period: price.period })
            }
            Self::Reach(_) => Self::Reach(config.runtime.reach.clone()),
            Self::Registries(_) => Self::Registries(config.runtime.registries.clone()),
            Self::DataSets(_) => Self::DataSets(config.runtime.data_sets.clone()),
            Self::ExternalAddresses(_) => Self::ExternalAddresses(config.external_addresses.clone()),
            Self::LendWasm(_) => Self::LendWasm(config.runtime.lend_wasm),
        })
    }

    fn apply(&self, config: &mut Config) {
        match self {
            Self::Price(rate) => {
                for Offer { price, .. } in config.offer.iter_mut().filter(|offer| runs_workloads(offer)) {
                    (price.amount, price.currency, price.period) = (rate.amount, rate.currency, rate.period);
                }
            }
            Self::Reach(hosts) => config.runtime.reach.clone_from(hosts),
            Self::Registries(hosts) => config.runtime.registries.clone_from(hosts),
            Self::DataSets(entries) => config.runtime.data_sets.clone_from(entries),
            Self::ExternalAddresses(addresses) => config.external_addresses.clone_from(addresses),
            Self::LendWasm(is_on) => config.runtime.lend_wasm = *is_on,
        }
    }
}

const fn runs_workloads(offer: &Offer) -> bool {
    matches!(offer.kind, Kind::K8Slice(_))
}

impl Overrides {
    /// Reads the overrides that still apply to the configuration in a file. Also returns the names of the others.
    ///
    /// # Errors
    /// If the system refuses.
    pub fn read(data: &DataDir, in_file: &Config) -> Result<(Self, Vec<&'static str>), ConfigError> {
        let file = SmallFile::new(data.overrides());
        let stored: Option<Vec<Override>> =
            file.read_json().map_err(|source| ConfigError::Read { path: data.overrides(), source })?;
        let (all, lapsed): (Vec<_>, Vec<_>) = stored
            .into_iter()
            .flatten()
            .partition(|entry| entry.value.current(in_file).as_ref() == Some(&entry.replaces));
        Ok((Self { file, all }, lapsed.iter().map(|entry| entry.value.name()).collect()))
    }

    pub fn names(&self) -> Vec<&'static str> {
        self.all.iter().map(|entry| entry.value.name()).collect()
    }

    /// Returns the configuration that the node uses.
    pub fn applied_to(&self, mut in_file: Config) -> Config {
        self.all.iter().for_each(|entry| entry.value.apply(&mut in_file));
        in_file
    }

    /// Overrides a setting, unless the file has this value. Returns whether anything has changed.
    pub fn set(&mut self, value: Setting, in_file: &Config) -> bool {
        let before = self.remove(&value);
        let replaces = value.current(in_file).filter(|current| *current != value);
        let new = replaces.map(|replaces| Override { value, replaces });
        let is_changed = before.as_ref() != new.as_ref().map(|entry| &entry.value);
        self.all.extend(new);
        is_changed
    }

    /// Lets the file decide a setting again. Returns the value that it had instead.
    pub fn remove(&mut self, setting: &Setting) -> Option<Setting> {
        let place = self.all.iter().position(|entry| entry.value.name() == setting.name())?;
        Some(self.all.remove(place).value)
    }

    /// Stores them. Once the file exists it stays, since a start reports a missing one as lost.
    ///
    /// # Errors
    /// If the system refuses.
    pub fn write(&self) -> io::Result<()> {
        if self.all.is_empty() && !self.file.path().exists() { Ok(()) } else { self.file.write_json(&self.all) }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn reaching(host: &str) -> Config {
        let mut config = Config::default();
        config.runtime.reach = vec![host.to_owned()];
        config
    }

    #[test]
    fn an_override_lapses_when_the_file_changes_its_setting_and_no_other() {
        let folder = tempfile::tempdir().unwrap();
        let data = DataDir::new(folder.path());
        let file = reaching("file.test");
        let (mut overrides, _) = Overrides::read(&data, &file).unwrap();
        for is_new in [true, false] {
            assert_eq!(overrides.set(Setting::Reach(vec!["lend.test".to_owned()]), &file), is_new);
        }
        overrides.set(Setting::Registries(Vec::new()), &file);
        overrides.write().unwrap();

        for (in_file, used, expected) in [("file.test", "lend.test", vec![]), ("new.test", "new.test", vec!["reach"])] {
            let file = Config { name: "changed".to_owned(), ..reaching(in_file) };
            let (overrides, lapsed) = Overrides::read(&data, &file).unwrap();
            let runtime = overrides.applied_to(file).runtime;
            assert_eq!((runtime.reach, runtime.registries, lapsed), (vec![used.to_owned()], vec![], expected));
        }
    }

    #[test]
    fn the_value_of_the_file_ends_an_override() {
        let folder = tempfile::tempdir().unwrap();
        let file = reaching("file.test");
        let (mut overrides, _) = Overrides::read(&DataDir::new(folder.path()), &file).unwrap();
        overrides.set(Setting::Reach(Vec::new()), &file);
        assert!(overrides.set(Setting::Reach(file.runtime.reach.clone()), &file));
        assert!(overrides.names().is_empty());
    }
}
