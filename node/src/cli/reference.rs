//! The reference of all commands in `docs`, which comes from the program. `just reference` writes it again.

use std::{fmt::Write as _, fs, path::Path};

use clap::{Arg, Command, CommandFactory as _};

const TOP: &str = "# All commands and options\n\n`just reference` writes this page from the program; `tombolo help COMMAND` prints the same text. \
                   [cli.md](cli.md)\nhas the options and rules that all commands share.\n";

#[test]
fn the_reference_in_docs_is_that_of_the_program() {
    let mut command = super::Cli::command();
    command.build();
    let mut wanted = TOP.to_owned();
    write(&command, &mut wanted);
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/commands.md");
    if std::env::var_os("TOMBOLO_WRITE_DOCS").is_some() {
        fs::write(&page, &wanted).unwrap();
    }
    let found = fs::read_to_string(page).unwrap_or_default();
    assert!(found == wanted, "docs/reference/commands.md differs from the program: run `just reference`");
}

/// Writes the commands below this one, in the order of the help.
fn write(command: &Command, page: &mut String) {
    for command in command.get_subcommands().filter(|command| !command.is_hide_set() && command.get_name() != "help") {
        if command.has_subcommands() {
            write(command, page);
            continue;
        }
        let usage = command.clone().render_usage().to_string();
        let usage = usage.trim_start_matches("Usage: ").split_whitespace().collect::<Vec<_>>().join(" ");
        let name = command.get_bin_name().unwrap_or_default();
        let about = command.get_long_about().or_else(|| command.get_about()).unwrap_or_default().to_string();
        let about = about.split("\n\n").map(|it| it.trim_end_matches('.')).collect::<Vec<_>>().join(". ");
        write!(page, "\n## {name}\n{}.\n```text\n{usage}\n```\n", escape(&about)).unwrap();
        let own = |argument: &&Arg| {
            !argument.is_hide_set()
                && !argument.is_global_set()
                && !["help", "version"].contains(&argument.get_id().as_str())
        };
        let mut arguments = command.get_arguments().filter(own).peekable();
        if arguments.peek().is_some() {
            page.push_str("\n| argument | meaning |\n|---|---|\n");
        }
        for argument in arguments {
            let default: Vec<_> = argument.get_default_values().iter().map(|value| value.to_string_lossy()).collect();
            let default =
                if default.concat().is_empty() { String::new() } else { format!(" [default: {}]", default.join(",")) };
            let values: Vec<_> =
                argument.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect();
            let is_flag = !argument.get_action().takes_values();
            let values = if values.is_empty() || is_flag { String::new() } else { format!(" [{}]", values.join(", ")) };
            let help = argument.get_help().map(ToString::to_string).unwrap_or_default();
            let help = escape(&format!("{help}{values}{}", if is_flag { "" } else { &default }));
            writeln!(page, "| `{}` | {help} |", argument.to_string().replace('|', "\\|")).unwrap();
        }
    }
}

/// Keeps the text of a help as it is in Markdown.
fn escape(text: &str) -> String {
    text.replace('|', "\\|").replace('<', "&lt;").replace('*', "\\*").replace('\n', " ")
}
