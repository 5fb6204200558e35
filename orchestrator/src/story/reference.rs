//! Writes `docs/reference/steps.md`, and checks that it is up to date.
#![allow(clippy::unwrap_used)]

use std::{fmt::Write as _, fs, path::Path};

use super::table::table;

const TOP: &str = "# The steps of all stories\n\n`just reference` writes this page from the program. [stories.md](../concepts/stories.md) \
                   explains the stories and the managers.\nActions with the same step number may happen in either order.\n";
const TITLES: [&str; 5] =
    ["one node", "two nodes of a domain", "with the domain's supernode", "two domains", "two domains and a catalogue"];

#[test]
fn the_reference_in_docs_is_that_of_the_program() {
    let mut wanted = TOP.to_owned();
    for (story, title) in (0..).zip(TITLES) {
        write!(
            wanted,
            "\n## Story {story}: {title}\n| step | node | manager | action | meaning |\n|---|---|---|---|---|\n"
        )
        .unwrap();
        for (number, role, actions) in table(story) {
            for action in *actions {
                let (role, manager, meaning) = (role.name(), action.manager(), action.sentence());
                writeln!(wanted, "| {number} | {role} | {manager:?} | `{action:?}` | {meaning} |").unwrap();
            }
        }
    }
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/steps.md");
    if std::env::var_os("TOMBOLO_WRITE_DOCS").is_some() {
        fs::write(&page, &wanted).unwrap();
    }
    assert!(
        fs::read_to_string(page).unwrap_or_default() == wanted,
        "docs/reference/steps.md differs from the program: run `just reference`"
    );
}
