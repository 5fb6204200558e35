//! The first page of the help: the commands in groups.

use std::fmt::Write as _;

use anstyle::Style;
use clap::{Command, CommandFactory as _};

use super::Cli;

/// The heading of each group, and its commands in the order in which people need them.
const GROUPS: [(&str, &[&str]); 6] = [
    ("Start", &["demo", "lend", "join", "init", "run", "ui"]),
    (
        "Run workloads",
        &["submit", "job", "intents", "logs", "explain", "exec", "cp", "scale", "restart", "wait", "delete", "intent"],
    ),
    ("Share with others", &["domain", "partner", "zone", "library", "subscription", "federation", "federator"]),
    ("Inspect", &["status", "doctor", "peers", "discover", "flavours", "candidates", "contracts", "allocations"]),
    (
        "Operate",
        &[
            "node",
            "supernode",
            "catalogue",
            "token",
            "backup",
            "restore",
            "audit",
            "archive",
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

/// Returns the command line with this page. clap itself lists commands under one heading only.
pub(super) fn command() -> Command {
    let command = Cli::command();
    // Scripts find all commands between this heading and the next empty line.
    let mut groups = format!("{HEADING}Commands:{HEADING:#}\n");
    for (heading, names) in GROUPS {
        let _ = writeln!(groups, " {LITERAL}{:─<RULE_WIDTH$}{LITERAL:#}", format!("{heading} "));
        for found in names.iter().filter_map(|name| command.find_subcommand(name)) {
            let (name, about) = (found.get_name(), found.get_about().unwrap_or_default());
            let _ = writeln!(groups, "  {LITERAL}{name:NAME_WIDTH$}{LITERAL:#}  {about}");
        }
    }
    command.help_template(format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{groups}\n`tombolo help COMMAND` explains a command and its options."
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_command_is_in_one_group() {
        let command = Cli::command();
        let mut shown: Vec<_> =
            command.get_subcommands().filter(|it| !it.is_hide_set()).map(Command::get_name).collect();
        let mut grouped: Vec<_> = GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        shown.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, shown);
    }

    #[test]
    fn all_commands_stand_in_one_block() {
        let page = command().render_long_help().to_string();
        let block = page.split("\n\n").find(|block| block.starts_with("Commands:\n")).unwrap();
        assert!(
            GROUPS.iter().flat_map(|(_, names)| *names).all(|name| block.contains(&format!("\n  {name}  "))),
            "{block}"
        );
    }

    #[test]
    fn the_page_fits_80_columns() {
        let page = command().render_long_help().to_string();
        let long: Vec<_> = page.lines().filter(|line| line.chars().count() > 80).collect();
        assert_eq!(long, [""; 0]);
    }
}
