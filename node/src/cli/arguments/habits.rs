//! Commands that people type from habit, as Docker, kubectl and Nomad have them, and the commands that do the same here.

use std::ffi::OsString;

use clap::{
    Error,
    error::{ContextKind, ContextValue, ErrorKind},
};

/// The words of other programs, and the advice for them.
const HABITS: [(&[&str], &str); 19] = [
    (
        &["up", "apply", "create", "deploy", "compose", "stack"],
        "`tombolo submit FILE` runs an intent file, a compose file or Kubernetes manifests",
    ),
    (&["list", "ls", "get", "pods"], "`tombolo intents` lists the workloads that you have submitted"),
    (&["down"], "`tombolo stop NAME` stops a workload, and keeps its data"),
    (&["pause"], "`tombolo stop NAME` stops a workload; `tombolo lend --pause` takes a lent machine back"),
    (&["rm", "kill", "remove"], "`tombolo delete NAME` stops a workload; its providers keep its data for a while"),
    (&["daemon", "agent"], "`tombolo run` runs this node's daemon; `tombolo submit` runs a workload"),
    (
        &["describe", "inspect", "show", "events", "alloc"],
        "`tombolo intents show NAME` shows a workload with its events",
    ),
    (&["top", "stats"], "`tombolo ps --watch` shows the CPU and memory usage of running workloads"),
    (
        &["port-forward", "expose"],
        "the ports of your workloads are already reachable on this machine: use `tombolo port` to list them, or to \
         make one reachable from other machines",
    ),
    (&["plan", "validate", "config", "diff"], "`tombolo submit --dry-run FILE` checks a file without running it"),
    (&["attach", "ssh", "shell"], "`tombolo exec NAME -- sh` opens a shell in a container"),
    (
        &["images", "image", "push", "pull", "login"],
        "`tombolo library` manages images; `tombolo library login` lets Docker push images to this node's library",
    ),
    (&["nodes", "members"], "`tombolo domain members` lists the nodes of this domain"),
    (
        &["invite", "share"],
        "`tombolo lend` invites another organisation; `tombolo domain invite` adds a machine of your own",
    ),
    (&["dashboard", "web", "open"], "`tombolo ui` opens the dashboard"),
    (&["drain", "cordon"], "`tombolo node drain` moves all workloads away from this node"),
    (&["jobs"], "`tombolo job list` lists the jobs"),
    (&["info"], "`tombolo status` shows this node"),
    (&["version"], "`tombolo --version` prints the version"),
];

const EXEC_ADVICE: &str =
    "put `--` before the command: `tombolo exec NAME -- sh`, or `tombolo exec NAME SERVICE -- sh`";

/// A command, an option of other programs, and the advice for it. An empty option stands for a word too many.
const ARGUMENTS: [(&str, &str, &str); 4] = [
    ("submit", "-f", "list the files without `-f`: `tombolo submit FILE`"),
    ("exec", "", EXEC_ADVICE),
    ("scale", "--replicas", "write only the number: `tombolo scale NAME 3`"),
    ("delete", "--all", "name each workload to delete: `tombolo delete NAME NAME`; `tombolo intents` lists them"),
];

/// Commands that are lists themselves, so that `list` after them adds nothing.
const LISTS: [&str; 10] = [
    "intents",
    "peers",
    "flavours",
    "candidates",
    "reservations",
    "contracts",
    "allocations",
    "routers",
    "ratings",
    "members",
];

/// Returns the arguments without a `list` or `ls` that follows the name of a list, if they have one.
pub(crate) fn without_list(arguments: &[OsString]) -> Option<Vec<OsString>> {
    let is_among = |word: &OsString, words: &[&str]| words.iter().any(|known| word == known);
    let at = arguments.windows(2).position(|pair| is_among(&pair[0], &LISTS) && is_among(&pair[1], &["list", "ls"]))?;
    let mut arguments = arguments.to_vec();
    arguments.remove(at + 1);
    Some(arguments)
}

/// Replaces the suggestions by spelling in an error if a habit explains it. `command` is the one that clap has recognised.
pub(crate) fn advise(mut error: Error, command: Option<&str>) -> Error {
    let word = |kind| match error.get(kind) {
        Some(ContextValue::String(word)) => word.as_str(),
        _ => "",
    };
    let advice = match (error.kind(), command) {
        (ErrorKind::InvalidSubcommand, None) => {
            let word = word(ContextKind::InvalidSubcommand);
            HABITS.iter().find(|(words, _)| words.contains(&word)).map(|(_, advice)| *advice)
        }
        (ErrorKind::InvalidSubcommand, Some("intent")) => Some("`tombolo intents` lists and shows workloads"),
        (ErrorKind::InvalidSubcommand, Some("intents")) if error.get(ContextKind::SuggestedSubcommand).is_none() => {
            Some("`tombolo intents show NAME` shows one workload")
        }
        (ErrorKind::MissingRequiredArgument, Some("exec")) => Some(EXEC_ADVICE),
        (ErrorKind::InvalidSubcommand, Some("port")) if error.get(ContextKind::SuggestedSubcommand).is_none() => {
            Some("`tombolo port list NAME` lists the ports of a workload")
        }
        // A long option is more likely a mistyped one of the daemon.
        (ErrorKind::UnknownArgument, Some("run")) if error.get(ContextKind::SuggestedArg).is_none() => Some(
            "`tombolo run` runs this node's daemon. `tombolo submit --image nginx --port 80` runs a container, \
             and `tombolo job run -- COMMAND` runs a program as a job",
        ),
        (ErrorKind::UnknownArgument, Some(command)) => {
            let word = word(ContextKind::InvalidArg);
            let is_meant = |habit: &str| if habit.is_empty() { !word.starts_with('-') } else { habit == word };
            ARGUMENTS.iter().find(|(of, habit, _)| *of == command && is_meant(habit)).map(|(.., advice)| *advice)
        }
        _ => None,
    };
    if let Some(advice) = advice {
        error.remove(ContextKind::SuggestedSubcommand);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![advice.into()]));
    }
    error
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::{Cli, parse};

    fn error(line: &str) -> String {
        let arguments: Vec<OsString> = line.split(' ').map(Into::into).collect();
        parse(&arguments).map_or_else(|error| error.to_string(), |_| String::new())
    }

    #[test]
    fn habits_lead_to_the_command_that_does_the_same() {
        for (line, advice) in [
            ("tombolo up -d", "tombolo submit FILE"),
            ("tombolo --data-dir x ls", "tombolo intents"),
            ("tombolo rm web", "tombolo delete NAME"),
            ("tombolo run nginx", "tombolo submit --image"),
            ("tombolo run -p 80:80 nginx", "tombolo submit --image"),
            ("tombolo exec -it web sh", "NAME -- sh"),
            ("tombolo port shop", "port list NAME"),
            ("tombolo scale web --replicas=2", "scale NAME 3"),
            ("tombolo intents nginx", "intents show NAME"),
            ("tombolo submit -f x.yaml", "without `-f`"),
        ] {
            let error = error(line);
            assert!(error.contains(advice), "{line}: {error}");
            assert!(!error.contains("similar"), "{line}: {error}");
        }
    }

    #[test]
    fn typing_errors_keep_their_suggestions() {
        assert!(error("tombolo sumbit").contains("'submit'"));
        assert!(error("tombolo run --lisen x").contains("'--listen'"));
        assert!(!error("tombolo partner kill").contains("tombolo delete"), "habits concern the first word only");
    }

    #[test]
    fn lists_accept_the_word_list() {
        for line in ["tombolo intents list", "tombolo contracts ls --json", "tombolo domain members list"] {
            assert_eq!(error(line), "", "{line}");
        }
    }

    #[test]
    fn no_habit_is_a_command_and_all_advice_names_one() {
        let command = Cli::command();
        for (words, advice) in HABITS {
            assert_eq!(words.iter().find(|word| command.find_subcommand(word).is_some()), None);
            for named in advice.split("`tombolo ").skip(1).filter(|named| !named.starts_with('-')) {
                let name = named.split([' ', '`']).next().unwrap();
                assert!(command.find_subcommand(name).is_some(), "{advice}");
            }
        }
    }
}
