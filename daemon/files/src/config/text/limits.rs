//! Checks that the settings in `docs/reference/limits.md` exist, and have the defaults that it shows.
#![allow(clippy::unwrap_used, clippy::panic)]

use std::{collections::BTreeMap, fs, path::Path};

use super::{Config, SECTIONS, setting, table};

/// A line of a table of limits.
struct Line {
    /// The settings in its first cell.
    settings: Vec<String>,
    defaults: String,
}

fn docs() -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference")
}

fn lines() -> Vec<Line> {
    let page = fs::read_to_string(docs().join("limits.md")).unwrap();
    let rows = page.lines().filter(|line| line.starts_with("| ") && !line.starts_with("| Limit |"));
    let line = |row: &str| {
        let cells: Vec<_> = row.trim_matches('|').split('|').map(str::trim).collect();
        let [limit, defaults, effect] = cells[..] else { panic!("a line needs three cells: {row}") };
        assert!(!defaults.is_empty(), "a cell is empty: {row}");
        assert!(!effect.is_empty(), "a cell is empty: {row}");
        let settings = limit.split('`').skip(1).step_by(2).filter(|word| word.contains('.') || *word == "offer");
        Line { settings: settings.map(str::to_owned).collect(), defaults: defaults.to_owned() }
    };
    rows.map(line).collect()
}

fn full_name(section: &str, key: &str) -> String {
    if section.is_empty() { key.to_owned() } else { format!("{section}.{key}") }
}

/// Returns all settings of the program, each with its default as the tables write it.
fn settings() -> BTreeMap<String, String> {
    let mut all = BTreeMap::new();
    let defaults = table(&Config::default());
    for section in SECTIONS {
        for (field, _) in section.fields {
            let key = field.replace('_', "-");
            if let Some(value) = setting(&defaults, section.name, &key).filter(|value| !value.is_table()) {
                let text = value.to_string();
                let text = if matches!(&*text, "\"\"" | "[]") { "none" } else { text.trim_matches('"') };
                all.insert(full_name(section.name, &key), text.to_owned());
            }
        }
    }
    all
}

#[test]
fn the_defaults_are_those_of_the_program() {
    let all = settings();
    for Line { settings, defaults } in lines().into_iter().filter(|line| !line.settings.is_empty()) {
        let real: Vec<_> = settings
            .iter()
            .map(|name| all.get(name).unwrap_or_else(|| panic!("{name} is no setting")).as_str())
            .collect();
        assert_eq!(defaults, real.join("; "), "{settings:?}");
    }
}
