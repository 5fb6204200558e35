//! Checks that the commands and options in the manual exist.

use std::{ffi::OsString, fs, path::Path};

use clap::error::ErrorKind;

/// Returns the commands in a page's code blocks and code spans, each up to the first syntax of the shell or placeholder.
fn commands(page: &str) -> Vec<String> {
    // `kubectl exec` runs the command after its `--`.
    let page = page.replace("\\\n", " ").replace(" -- tombolo ", "; tombolo ");
    // The number of a redirected descriptor isn't an argument.
    let page = page.replace(" 2>", " >");
    let code = page.split("```").enumerate().flat_map(|(number, part)| -> Vec<&str> {
        if number % 2 == 0 { part.split('`').skip(1).step_by(2).collect() } else { part.lines().collect() }
    });
    let starts = code
        .flat_map(|code| code.split(['$', '(', '|', '&', ';']))
        .map(|command| command.trim().trim_start_matches("sudo "));
    let ends = ['#', '<', '>', ')', '\'', '"', '[', '\\', '…'];
    starts
        .filter(|command| command.starts_with("tombolo "))
        .filter_map(|command| command.split(ends).next())
        .map(str::to_owned)
        .collect()
}

/// Returns whether the program lacks the command, or one of its options. Values are often placeholders, and aren't checked.
fn is_unknown(command: &str) -> bool {
    let words: Vec<_> = command.split_whitespace().take_while(|word| *word != "COMMAND").map(OsString::from).collect();
    crate::cli::parse(&words)
        .is_err_and(|error| matches!(error.kind(), ErrorKind::UnknownArgument | ErrorKind::InvalidSubcommand))
}

#[test]
fn a_mistake_is_found_in_a_block_and_in_a_sentence() {
    let page = "Run `tombolo stauts`.\n```sh\n$ tombolo status | tombolo logs a \\\n --folow\n```";
    assert_eq!(commands(page).iter().map(|command| is_unknown(command)).collect::<Vec<_>>(), [true, false, true]);
}

#[test]
fn the_manual_uses_only_commands_and_options_that_exist() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let folders = ["docs/guides", "docs/concepts"].map(|folder| fs::read_dir(root.join(folder)).unwrap());
    let pages = folders.into_iter().flatten().map(|entry| entry.unwrap().path()).chain([root.join("README.md")]);
    let mut unknown = Vec::new();
    for page in pages.filter(|page| page.extension().is_some_and(|extension| extension == "md")) {
        let commands = commands(&fs::read_to_string(&page).unwrap());
        unknown.extend(
            commands
                .iter()
                .filter(|command| is_unknown(command))
                .map(|command| format!("{}: {command}", page.display())),
        );
    }
    assert!(unknown.is_empty(), "{unknown:#?}");
}
