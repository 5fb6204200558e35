//! Writes the configuration as the file that `init` creates: every setting, in sections, with an explanation.
//!
//! Settings with their default value are commented out (`# key = value`), so that the node adopts later changes of the
//! default. The others are active. Each explanation is the first paragraph of the doc comment of the setting's field.

mod changes;
#[cfg(test)]
mod limits;
mod offers;
#[cfg(test)]
mod reference;

use std::fmt::Write as _;

use kernel::Settings;

pub use self::changes::{runs_containers, with_containers, with_offers, with_price, with_setting};
use super::{Config, Lab, Library, Notify, Runtime, Storage, Transport, VirtualNodes};

/// The sections, in the order of the file.
const SECTIONS: &[Section] = &[
    Section::of::<Config>(""),
    Section::of::<Lab>("lab"),
    Section::of::<Notify>("notify"),
    Section::of::<Transport>("transport"),
    Section::of::<Storage>("storage"),
    Section::of::<Library>("library"),
    Section::of::<Runtime>("runtime"),
    Section::of::<VirtualNodes>("virtual-nodes"),
    Section::of::<orchestrator::Config>("orchestrator"),
    Section::of::<rear::Config>("rear"),
    Section::of::<rear::Weights>("rear.ranking"),
    Section::of::<discovery::Config>("discovery"),
    Section::of::<contract::Config>("contract"),
    Section::of::<network::Config>("network"),
    Section::of::<vfabric::Config>("vfabric"),
    Section::of::<federation::Config>("federation"),
];

/// Examples for settings that are tables: section, key and example. They are written as comments after the setting.
const EXAMPLES: &[(&str, &str, &str)] = &[
    (
        "discovery",
        "subscribe",
        "\
[[discovery.subscribe]]
to = \"beta\"
selector = \"kind=K8Slice\"",
    ),
    (
        "discovery",
        "expose",
        "\
[[discovery.expose]]
partners = [\"beta\"]
what = \"kind=K8Slice, location=IT\"
resale = false",
    ),
];

const HEADER: &str = "\
# The configuration of this node.
#
# A line like `# key = value` shows a setting at its default: remove the `#` to change it. Lengths of time are
# written like 250ms, 30s, 10m, 1h30m or 2d. An unknown key is refused, with its line. The daemon reads this file
# when it starts.
";

/// Maximum width of a comment line.
const COLUMNS: usize = 110;

/// A table of the file.
struct Section {
    /// The table's name, with dots for nested ones; empty for the top level.
    name: &'static str,
    /// Its explanation.
    about: &'static str,
    /// The fields of its struct, each with its explanation.
    fields: &'static [(&'static str, &'static str)],
}

impl Section {
    const fn of<T: Settings>(name: &'static str) -> Self {
        Self { name, about: T::ABOUT, fields: T::FIELDS }
    }
}

impl Config {
    /// Returns the text of the configuration file; [`read`](Self::read) parses it.
    pub fn to_text(&self) -> String {
        let mut values = table(self);
        let defaults = table(&Self::default());
        // Offers are written as tables, not as a plain key.
        values.remove("offer");
        let mut text = HEADER.to_owned();
        for section in SECTIONS {
            write_section(&mut text, section, &values, &defaults);
            if section.name.is_empty() {
                // Offers belong near the top for readers, but TOML requires the plain keys before any table.
                offers::write(&mut text, &self.offer);
            }
        }
        text
    }
}

/// Returns the settings as TOML values. This can't fail, since all of them are plain values or tables; a test checks
/// that.
fn table(config: &Config) -> toml::Table {
    toml::Table::try_from(config).unwrap_or_default()
}

fn write_section(text: &mut String, section: &Section, values: &toml::Table, defaults: &toml::Table) {
    text.push('\n');
    comment(text, section.about);
    if !section.name.is_empty() {
        let _ = writeln!(text, "[{}]", section.name);
    }
    for (field, about) in section.fields {
        let key = field.replace('_', "-");
        // Fields that serde skips have no value, and tables are sections of their own.
        let Some(value) = setting(values, section.name, &key).filter(|value| !value.is_table()) else { continue };
        text.push('\n');
        comment(text, about);
        match setting(defaults, section.name, &key) {
            Some(usual) if usual == value => {
                let _ = writeln!(text, "# {key} = {value}");
            }
            Some(usual) => {
                let _ = writeln!(text, "# The default is {usual}.\n{key} = {value}");
            }
            None => {
                let _ = writeln!(text, "{key} = {value}");
            }
        }
        for (.., example) in EXAMPLES.iter().filter(|(name, of, _)| (*name, *of) == (section.name, key.as_str())) {
            for line in example.lines() {
                let _ = writeln!(text, "#   {line}");
            }
        }
    }
}

/// Returns the value of a setting; dots in the section's name separate nested sections.
fn setting<'a>(table: &'a toml::Table, section: &str, key: &str) -> Option<&'a toml::Value> {
    section
        .split('.')
        .filter(|name| !name.is_empty())
        .try_fold(table, |table, name| table.get(name)?.as_table())?
        .get(key)
}

/// Writes the first paragraph of an explanation as comment lines, wrapped to the maximum width.
fn comment(text: &mut String, about: &str) {
    text.push('#');
    let mut width = 1;
    for word in about.lines().take_while(|line| !line.trim().is_empty()).flat_map(str::split_whitespace) {
        let length = word.chars().count() + 1;
        if width + length > COLUMNS {
            text.push_str("\n#");
            width = 1;
        }
        let _ = write!(text, " {word}");
        width += length;
    }
    text.push('\n');
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
    use kernel::{Quantity, Resources, Span};

    use super::*;
    use crate::measure;

    /// Returns the paths of all settings except offers.
    fn paths(prefix: &str, table: &toml::Table, found: &mut Vec<String>) {
        for (key, value) in table {
            let path = if prefix.is_empty() { key.clone() } else { format!("{prefix}.{key}") };
            match value {
                toml::Value::Table(inner) => paths(&path, inner, found),
                _ => found.push(path),
            }
        }
    }

    /// Activates every setting that is commented out.
    fn uncommented(text: &str) -> String {
        let is_setting = |rest: &str| {
            let key = rest.split(" = ").next().unwrap_or_default();
            rest.contains(" = ") && key.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
        };
        let line = |line: &str| match line.strip_prefix("# ") {
            Some(rest) if is_setting(rest) => format!("{rest}\n"),
            _ => format!("{line}\n"),
        };
        text.lines().map(line).collect()
    }

    /// Returns a configuration with some settings that differ from their defaults.
    pub(super) fn changed() -> Config {
        let bootstrap = vec!["/ip4/192.0.2.1/udp/7401/quic-v1".to_owned()];
        let mut config = Config { bootstrap, ..Config::default() };
        config.api.set_port(7400);
        config.transport.ping_failures = 5;
        config.contract.lease = Span::secs(1);
        config.rear.ranking.fit = 9;
        let free = Resources {
            cpu: Quantity::units(2),
            memory: Quantity::bytes(4 << 30),
            pods: Quantity::units(32),
            storage: Quantity::bytes(9 << 30),
            gpu: Quantity::ZERO,
        };
        config.offer.push(measure::Machine { architecture: "amd64".to_owned(), free }.offer(vec!["wasm".to_owned()]));
        config
    }

    #[test]
    fn every_setting_is_written_once() {
        let mut there = Vec::new();
        let mut written = Vec::new();
        paths("", &table(&Config::default()), &mut there);
        there.retain(|path| path != "offer");
        // A key that is there twice is an error.
        let text = uncommented(&Config::default().to_text());
        paths("", &text.parse::<toml::Table>().unwrap(), &mut written);
        there.sort();
        written.sort();
        assert_eq!(written, there);
    }

    #[test]
    fn every_setting_is_explained() {
        for section in SECTIONS {
            for (field, about) in section.fields.iter().chain([&("(the table)", section.about)]) {
                let mut comment_lines = String::new();
                comment(&mut comment_lines, about);
                // Links of rustdoc mean nothing in the file.
                let has_link = ["](", "[`"].iter().any(|link| comment_lines.contains(link));
                let is_text = comment_lines.ends_with(".\n") && !has_link;
                assert!(is_text, "[{}] {field} is explained as:\n{comment_lines}", section.name);
            }
        }
    }

    #[test]
    fn the_defaults_as_written_are_the_defaults() {
        let text = Config::default().to_text();
        let untouched = Config::parse(&text).unwrap();
        assert_eq!(table(&untouched), table(&Config::default()), "as written");
        let all = Config::parse(&uncommented(&text)).unwrap();
        assert_eq!(table(&all), table(&Config::default()), "with every line active");
        assert!(untouched.rear.becomes_overdue(), "an explicit time is final");
        assert!(!all.rear.becomes_overdue(), "an explicit time is final");
    }

    #[test]
    fn changed_settings_are_active_and_read_back() {
        let config = changed();
        let text = changed().to_text();
        for line in ["api = \"127.0.0.1:7400\"", "ping-failures = 5", "lease = \"1s\"", "fit = 9", "[[offer]]"] {
            assert!(text.lines().any(|other| other == line), "{line} is not in:\n{text}");
        }
        assert_eq!(table(&Config::parse(&text).unwrap()), table(&config), "as written");
        assert_eq!(table(&Config::parse(&uncommented(&text)).unwrap()), table(&config), "with every line active");
    }

    #[test]
    fn the_examples_are_valid_settings() {
        for (section, key, example) in EXAMPLES {
            let shown: String = example.lines().map(|line| format!("#   {line}\n")).collect();
            let text = Config::default().to_text();
            assert!(text.contains(&shown), "{section}.{key} is not shown in:\n{text}");
            let active = text.replace(&shown, &format!("{example}\n"));
            let config = table(&Config::parse(&active).unwrap());
            let value = setting(&config, section, key).and_then(toml::Value::as_array).unwrap();
            assert_eq!(value.len(), 1, "{section}.{key}");
        }
    }
}
