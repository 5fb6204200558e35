//! Writes `docs/reference/settings.md`, and checks that it is up to date.
#![allow(clippy::unwrap_used)]

use std::{fmt::Write as _, fs, path::Path};

use super::{Config, SECTIONS, setting, table};

const TOP: &str = "# All settings\n\n`just reference` writes this page from the program; `config.toml` has the same explanations. \
                   [configuration.md](configuration.md)\nexplains the file.\n";

#[test]
fn the_reference_in_docs_is_that_of_the_program() {
    let (mut wanted, defaults) = (TOP.to_owned(), table(&Config::default()));
    for section in SECTIONS {
        let title = if section.name.is_empty() { "Top level".to_owned() } else { format!("`[{}]`", section.name) };
        write!(wanted, "\n## {title}\n{}\n\n| setting | default | meaning |\n|---|---|---|\n", cell(section.about))
            .unwrap();
        for (field, about) in section.fields {
            let key = field.replace('_', "-");
            if let Some(value) = setting(&defaults, section.name, &key).filter(|value| !value.is_table()) {
                writeln!(wanted, "| `{key}` | `{value}` | {} |", cell(about)).unwrap();
            }
        }
    }
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/settings.md");
    if std::env::var_os("TOMBOLO_WRITE_DOCS").is_some() {
        fs::write(&page, &wanted).unwrap();
    }
    assert!(
        fs::read_to_string(page).unwrap_or_default() == wanted,
        "docs/reference/settings.md differs from the program: run `just reference`"
    );
}

/// Returns the first paragraph of an explanation as one line.
fn cell(about: &str) -> String {
    let words = about.lines().take_while(|line| !line.trim().is_empty()).flat_map(str::split_whitespace);
    words.collect::<Vec<_>>().join(" ").replace('|', "\\|")
}
