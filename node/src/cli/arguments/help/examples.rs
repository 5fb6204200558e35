//! The examples with which the help of each main command begins.

use std::{fmt::Write as _, mem};

use clap::Command;

use super::{HEADING, LITERAL};

/// What an example does, and its arguments after `tombolo`.
type Example = (&'static str, &'static str);

/// Each command, and its examples.
const EXAMPLES: &[(&str, &[Example])] = &[
    (
        "demo",
        &[
            ("Watch a few nodes share their capacity", "demo"),
            ("Follow the demonstration in the dashboard", "demo --open"),
        ],
    ),
    (
        "init",
        &[
            ("Create the first node of a new domain", "init --domain lab"),
            ("Create a node with a token from `tombolo domain invite`", "init --join TOKEN"),
        ],
    ),
    (
        "run",
        &[("Run the daemon in this terminal", "run"), ("Listen on another port", "run --listen /ip4/0.0.0.0/tcp/7402")],
    ),
    (
        "lend",
        &[
            ("Lend 4 cores and 8 GiB of memory, and print an invitation", "lend --to ana --cpu 4 --memory 8Gi"),
            ("Take the machine back for three hours", "lend --pause 3h"),
            ("End the loan", "lend --to ana --stop"),
        ],
    ),
    (
        "join",
        &[
            ("Borrow a machine with the invitation from `tombolo lend`", "join INVITATION"),
            ("Join a pool, and lend this machine to its members", "join INVITATION --lend"),
        ],
    ),
    (
        "pool",
        &[
            ("Create a pool, and lend this machine to its labs", "pool create campus"),
            ("Invite another lab", "pool invite carla"),
            ("See who is in the pool", "pool"),
        ],
    ),
    (
        "machines",
        &[("See what you can use now", "machines"), ("Only list the machines with room", "machines --state available")],
    ),
    (
        "submit",
        &[
            ("Run a container, and reach its port from this machine", "submit --image nginx --port 80"),
            ("Run a compose file, and wait until it has started", "submit compose.yaml --name shop --wait"),
            ("Check Kubernetes manifests without running them", "submit manifests/ --dry-run"),
        ],
    ),
    (
        "job",
        &[
            ("Run a script, and fetch its results", "job run --in . --out results -- python train.py"),
            ("List your jobs", "job list"),
            ("Show the progress of one job", "job show train-1"),
        ],
    ),
    (
        "job run",
        &[
            ("Run a script, and fetch its results", "job run --in . --out results -- python train.py"),
            (
                "Run a sweep, with a task for each value",
                "job run --in . --out results --each lr=0.1,0.01 -- python train.py {lr}",
            ),
            ("Choose the image, and ask for a GPU", "job run --image pytorch/pytorch --gpu 1 -- nvidia-smi"),
        ],
    ),
    (
        "ps",
        &[
            ("List what is running", "ps"),
            ("Keep refreshing the list", "ps --watch"),
            ("Show the disk space of each workload on this machine", "ps --disk"),
        ],
    ),
    (
        "intents",
        &[
            ("List the workloads that you have submitted", "intents"),
            ("Show where one runs, and its latest events", "intents show shop"),
        ],
    ),
    (
        "logs",
        &[
            ("Print the log of a workload", "logs shop"),
            ("Follow the log of one service, from its last 20 lines", "logs shop db --follow --tail 20"),
        ],
    ),
    (
        "tes",
        &[
            ("Print the configuration for Cromwell", "tes config cromwell"),
            ("Run tasks on the files in this folder, and on a genome", "tes --folder . --read-only /data/genomes"),
        ],
    ),
    (
        "shell",
        &[
            ("Work in your folder on a machine with a GPU", "shell --name dev --gpu 1 --in ."),
            ("Attach to that shell again", "shell --name dev"),
        ],
    ),
    (
        "exec",
        &[("Open a shell", "exec shop -- sh"), ("Run a command in one service", "exec shop db -- psql -U postgres")],
    ),
    (
        "cp",
        &[
            ("Copy a folder out of the container", "cp shop:/var/log logs"),
            ("Copy the contents of a folder into the container", "cp site/. shop:/srv/www"),
        ],
    ),
    (
        "volume",
        &[
            ("List your volumes", "volume list"),
            ("Save a volume as an archive", "volume export shop/data data.tar.gz"),
            ("Back up a workload's volumes every day", "volume backup shop --every 1d --keep 7"),
        ],
    ),
    ("stop", &[("Stop a workload", "stop shop"), ("Stop only one of its services", "stop shop db")]),
    (
        "start",
        &[
            ("Start a stopped workload", "start shop"),
            ("Start one service, and wait until it runs", "start shop db --wait"),
        ],
    ),
    (
        "delete",
        &[
            ("Delete a workload; its provider keeps the data for a while", "delete shop"),
            ("Delete a workload and its data", "delete shop --delete-data"),
            ("Delete the old workloads that have ended", "delete --state ended --older-than 30d"),
        ],
    ),
    ("status", &[("Show this node", "status"), ("Print the same for a script", "status --json")]),
    ("doctor", &[("List the problems", "doctor"), ("Also list the checks that passed", "doctor --all")]),
    ("ui", &[("Open the dashboard", "ui"), ("Print its link instead", "ui --print")]),
];

/// Adds the examples to the help of each command that has some.
pub(super) fn add_to(program: &mut Command) {
    for (path, examples) in EXAMPLES {
        if let Some(command) = find(program, path) {
            *command = with_examples(mem::take(command), examples);
        }
    }
}

/// Returns the command with a path such as `job run`.
fn find<'a>(program: &'a mut Command, path: &str) -> Option<&'a mut Command> {
    let mut command = program;
    for name in path.split(' ') {
        command = command.find_subcommand_mut(name)?;
    }
    Some(command)
}

/// Puts the examples between the command's summary and the rest of its description, which only `--help` prints.
fn with_examples(mut command: Command, examples: &[Example]) -> Command {
    let summary = command.get_about().unwrap_or_default().to_string();
    let description = command.get_long_about().unwrap_or_default().to_string();
    if let Some((_, details)) = description.split_once("\n\n") {
        command = command.before_long_help(details.to_owned());
    }
    // clap doesn't wrap the text of a template, so each example stays on one line, ready to be copied.
    let mut template = format!("{summary}\n\n{HEADING}Examples:{HEADING:#}\n");
    for (purpose, arguments) in examples {
        let _ = writeln!(template, "  # {purpose}\n  {LITERAL}tombolo {arguments}{LITERAL:#}");
    }
    template.push_str("\n{before-help}{usage-heading} {usage}\n\n{all-args}{after-help}");
    command.help_template(template)
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::EXAMPLES;
    use crate::cli::{arguments::help::EVERYDAY, parse};

    fn words(arguments: &str) -> Vec<OsString> {
        format!("tombolo {arguments}").split(' ').map(OsString::from).collect()
    }

    fn help_page(arguments: &str) -> String {
        parse(&words(arguments)).unwrap_err().to_string()
    }

    #[test]
    fn every_example_parses() {
        for (path, examples) in EXAMPLES {
            for (_, arguments) in *examples {
                assert!(arguments.starts_with(*path), "`{arguments}` is not an example of `{path}`");
                let parsed = parse(&words(arguments));
                assert!(parsed.is_ok(), "{arguments}: {parsed:?}");
            }
        }
    }

    #[test]
    fn every_command_of_the_first_page_has_examples() {
        for name in EVERYDAY {
            assert!(EXAMPLES.iter().any(|(path, _)| *path == name), "`{name}` has no examples");
        }
    }

    #[test]
    fn two_or_three_examples_follow_the_summary() {
        for (path, examples) in EXAMPLES {
            assert!((2..=3).contains(&examples.len()), "{path}");
            for flag in ["-h", "--help"] {
                let page = help_page(&format!("{path} {flag}"));
                assert_eq!(page.lines().nth(2), Some("Examples:"), "{page}");
                for (_, arguments) in *examples {
                    assert!(page.contains(&format!("\n  tombolo {arguments}\n")), "{page}");
                }
            }
        }
    }

    #[test]
    fn only_the_long_help_has_the_whole_description() {
        let details = "Exits with the command's exit code.";
        assert!(help_page("exec --help").contains(details));
        assert!(!help_page("exec -h").contains(details));
    }
}
