//! The lists of commands in the help: the everyday ones, and all of them in groups.

mod examples;

use std::{ffi::OsString, fmt::Write as _};

use anstyle::Style;
use clap::{Command, CommandFactory as _};

use crate::cli::Cli;

/// The commands that `tombolo --help` lists, beginning with those that a newcomer needs.
const EVERYDAY: [&str; 15] = [
    "lend", "join", "job", "shell", "submit", "machines", "pool", "ps", "logs", "exec", "delete", "status", "doctor",
    "ui", "demo",
];
/// The example that follows them.
const SWEEP: &str = "job run --in . --out results --each lr=1,2 -- python train.py {lr}";

/// The heading of each group, and its commands in the order in which people need them.
const GROUPS: [(&str, &[&str]); 6] = [
    ("Start", &["demo", "lend", "join", "pool", "machines", "slurm", "loans", "init", "run", "ui"]),
    (
        "Run workloads",
        &[
            "submit",
            "job",
            "shell",
            "ssh-config",
            "tes",
            "ps",
            "queue",
            "intents",
            "logs",
            "explain",
            "exec",
            "cp",
            "port",
            "volume",
            "scale",
            "restart",
            "stop",
            "start",
            "move",
            "wait",
            "delete",
            "intent",
        ],
    ),
    (
        "Share with others",
        &["evict", "domain", "partner", "zone", "library", "subscription", "federation", "federator"],
    ),
    (
        "Inspect",
        &["status", "doctor", "usage", "peers", "discover", "flavours", "candidates", "contracts", "allocations"],
    ),
    (
        "Operate",
        &[
            "node",
            "supernode",
            "catalogue",
            "token",
            "user",
            "backup",
            "restore",
            "audit",
            "archive",
            "cache",
            "repair",
            "debug",
            "completions",
        ],
    ),
    ("Study the protocol", &["reserve", "purchase", "renew", "release", "reservations", "routers", "ratings", "sim"]),
];

const HEADING: Style = Style::new().bold().underline();
const LITERAL: Style = Style::new().bold();
/// The width of the longest name.
const NAME_WIDTH: usize = 12;
/// The width of a group's heading with its rule.
const RULE_WIDTH: usize = 40;

/// Returns the command line, whose help lists the everyday commands and shows examples of them.
pub(crate) fn command() -> Command {
    let mut command = Cli::command();
    examples::add_to(&mut command);
    let list = rows(&command, &EVERYDAY);
    let footer = format!(
        "Run a sweep on borrowed machines, and download its results:\n  {LITERAL}tombolo {SWEEP}{LITERAL:#}\n\n\
         `tombolo help --all` lists all commands; `tombolo help COMMAND` explains one."
    );
    with_list(command, &list, &footer)
}

/// Returns the page with all commands if the arguments ask for it. clap passes help around as an error.
pub(crate) fn all_commands(arguments: &[OsString]) -> Option<clap::Error> {
    let [.., help, all] = arguments else { return None };
    let asks = (help == "help" || help == "--help") && (all == "--all" || all == "-a");
    let command = asks.then(Cli::command)?;
    let mut list = String::new();
    for (heading, names) in GROUPS {
        let _ = writeln!(list, " {LITERAL}{:─<RULE_WIDTH$}{LITERAL:#}", format!("{heading} "));
        list += &rows(&command, names);
    }
    let footer = "`tombolo help COMMAND` explains a command and its options.";
    with_list(command, &list, footer).try_get_matches_from(&arguments[..arguments.len() - 1]).err()
}

fn rows(command: &Command, names: &[&str]) -> String {
    let mut rows = String::new();
    for found in names.iter().filter_map(|name| command.find_subcommand(name)) {
        let name = found.get_name();
        let about = found.get_about().unwrap_or_default();
        let _ = writeln!(rows, "  {LITERAL}{name:NAME_WIDTH$}{LITERAL:#}  {about}");
    }
    rows
}

fn with_list(command: Command, list: &str, footer: &str) -> Command {
    // Scripts find the commands between their heading and the next empty line.
    command.help_template(format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{HEADING}Commands:{HEADING:#}\n{list}\n{footer}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn whole_page() -> String {
        let page = crate::cli::parse(&["tombolo", "help", "--all"].map(Into::into)).unwrap_err();
        assert_eq!(page.exit_code(), 0);
        page.to_string()
    }

    #[test]
    fn the_first_page_fits_a_screen() {
        let page = command().render_long_help().to_string();
        assert!(page.lines().count() <= 25, "{page}");
        assert!(page.contains("help --all"), "{page}");
        assert!(page.contains(SWEEP), "{page}");
        assert!(EVERYDAY.iter().all(|name| page.contains(&format!("\n  {name}  "))), "{page}");
    }

    #[test]
    fn each_command_is_in_one_group() {
        let command = Cli::command();
        let mut shown: Vec<_> =
            command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set()).map(Command::get_name).collect();
        let mut grouped: Vec<_> = GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        shown.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, shown);
    }

    #[test]
    fn all_commands_stand_in_one_block() {
        let page = whole_page();
        let block = page.split("\n\n").find(|block| block.starts_with("Commands:\n")).unwrap();
        assert!(
            GROUPS.iter().flat_map(|(_, names)| *names).all(|name| block.contains(&format!("\n  {name}  "))),
            "{block}"
        );
    }

    #[test]
    fn the_page_fits_80_columns() {
        let page = whole_page();
        let long: Vec<_> = page.lines().filter(|line| line.chars().count() > 80).collect();
        assert_eq!(long, [""; 0]);
    }
}
