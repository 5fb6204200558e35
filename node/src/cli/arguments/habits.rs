//! Commands that people type from habit, as Docker, kubectl and Nomad have them, and the commands that do the same here.

use std::ffi::OsString;

use clap::{
    Error,
    error::{ContextKind, ContextValue, ErrorKind},
};

/// The words of other programs, and the advice for them.
const HABITS: [(&[&str], &str); 22] = [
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
    (&["attach", "ssh"], "`tombolo shell` opens a shell on a provider, and `tombolo exec NAME -- sh` in a container"),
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
    (&["jobs", "squeue"], "`tombolo job list` lists your jobs, and `tombolo queue` everybody's"),
    (&["sweep", "array"], SWEEP_ADVICE),
    (&["sbatch", "srun"], "`tombolo job run -- COMMAND` runs a job; with `--detach`, it returns at once"),
    (&["cancel", "scancel"], CANCEL_ADVICE),
    (&["info"], "`tombolo status` shows this node"),
    (&["version"], "`tombolo --version` prints the version"),
];

const SWEEP_ADVICE: &str =
    "`tombolo job run --each lr=0.1,0.01 -- python train.py {lr}` runs a sweep, with a task for each value";
const CANCEL_ADVICE: &str = "`tombolo job stop NAME` stops a job, and keeps its results";

/// The same for the words after `job`.
const JOB_HABITS: [(&[&str], &str); 3] = [
    (&["delete", "rm", "remove"], "`tombolo delete NAME` deletes a job"),
    (&["cancel", "kill"], CANCEL_ADVICE),
    (&["sweep", "array"], SWEEP_ADVICE),
];

const EXEC_ADVICE: &str =
    "put `--` before the command: `tombolo exec NAME -- sh`, or `tombolo exec NAME SERVICE -- sh`";

const IMAGE_ADVICE: &str = "name an image with `--image`, as in `tombolo submit --image nginx -p 8080:80`; for a compose \
    file, put the container's settings in the file";
const OTHER_OPTION_ADVICE: &str = "if this is an argument of the container's program, put `--` before it; if it is an \
    option of `docker run`, leave it out";

/// A command, some options of other programs, and the advice for them. No options stand for a word too many.
const ARGUMENTS: [(&str, &str, &str); 19] = [
    ("submit", "-f", "list the files without `-f`: `tombolo submit FILE`"),
    (
        "submit",
        "--rm",
        "leave out `--rm`, and run `tombolo delete NAME` when you are done; to run a program once and see its output, \
         use `tombolo job run --rm --image IMAGE -- COMMAND`",
    ),
    ("submit", "-P --publish-all", "list each port with `-p PORT`"),
    (
        "submit",
        "--link --volumes-from --network-alias --ip",
        "put the containers that need each other in a compose file, and run `tombolo submit FILE`",
    ),
    ("submit", "-c --cpu-shares --cpu-quota --cpu-period --cpuset-cpus", "set the number of cores with `--cpus`"),
    ("submit", "--memory-swap --memory-reservation --memory-swappiness", "set the memory with `--memory` alone"),
    (
        "job run",
        "--volume",
        "a job has no volumes: send files with `--in PATH` or `--mount /DIR=PATH`, and fetch results with `--out PATH`. \
         For a container with a volume, use `tombolo submit --image`",
    ),
    ("job run", "-p --publish", "write `--port PORT`"),
    ("job run", "-i -t --interactive --tty", "a job has no terminal: leave this out, or send input with `--stdin`"),
    ("job run", "--entrypoint", "write the program as the command: a job skips the image's entrypoint"),
    ("job run", "-w --workdir", "a task starts in the folder with the files of `--in`: write 'cd DIR && COMMAND'"),
    (
        "job run",
        "--mail-user --mail-type",
        "write `--notify end` or `--notify fail`; the operator of the job's node chooses your address",
    ),
    ("job run", "--restart", "write `--retries NUMBER`"),
    ("job run", "--platform", "write a condition such as `--where arch=arm64`"),
    ("job run", "--network --net --add-host --dns", "name the hosts that the tasks need with `--reach HOST`"),
    (
        "job run",
        "-u --user --hostname --privileged --cap-add --cap-drop --device --tmpfs --shm-size --ulimit --ipc --init",
        "a job doesn't have this setting: leave it out, or run the container with `tombolo submit --image`",
    ),
    ("exec", "", EXEC_ADVICE),
    ("scale", "--replicas", "write only the number: `tombolo scale NAME 3`"),
    ("delete", "--all", "name the workloads, or choose them with an option such as `--state ended`"),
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
        (ErrorKind::InvalidSubcommand, None) => advice_for(word(ContextKind::InvalidSubcommand), &HABITS),
        (ErrorKind::InvalidSubcommand, Some("job")) => advice_for(word(ContextKind::InvalidSubcommand), &JOB_HABITS),
        (ErrorKind::InvalidSubcommand, Some("intent")) => Some("`tombolo intents` lists and shows workloads"),
        (ErrorKind::InvalidSubcommand, Some("intents")) if error.get(ContextKind::SuggestedSubcommand).is_none() => {
            Some("`tombolo intents show NAME` shows one workload")
        }
        (ErrorKind::MissingRequiredArgument, Some("exec")) => Some(EXEC_ADVICE),
        (ErrorKind::MissingRequiredArgument, Some("submit")) if lacks_image(&error) => Some(IMAGE_ADVICE),
        (ErrorKind::TooManyValues, Some("submit" | "job run")) => {
            Some("write the option without a value to turn it on, or leave it out")
        }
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
            let habit = ARGUMENTS.iter().find(|(of, options, _)| *of == command && is_among(word, options));
            match habit {
                Some((.., advice)) => Some(*advice),
                None if matches!(command, "submit" | "job run") => {
                    // This may be a typing error, so the suggestion of a similar option stays.
                    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![OTHER_OPTION_ADVICE.into()]));
                    return error;
                }
                None => None,
            }
        }
        _ => None,
    };
    if let Some(advice) = advice {
        error.remove(ContextKind::SuggestedSubcommand);
        error.remove(ContextKind::SuggestedArg);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![advice.into()]));
    }
    error
}

fn advice_for(word: &str, habits: &[(&[&str], &'static str)]) -> Option<&'static str> {
    habits.iter().find(|(words, _)| words.contains(&word)).map(|(_, advice)| *advice)
}

/// Returns whether a word is one of the options in an entry of [`ARGUMENTS`].
fn is_among(word: &str, options: &str) -> bool {
    if options.is_empty() { !word.starts_with('-') } else { options.split(' ').any(|option| option == word) }
}

fn lacks_image(error: &Error) -> bool {
    match error.get(ContextKind::InvalidArg) {
        Some(ContextValue::Strings(missing)) => missing.iter().any(|option| option.starts_with("--image")),
        _ => false,
    }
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
            ("tombolo sweep", "job run --each"),
            ("tombolo job delete train-1", "tombolo delete NAME"),
            ("tombolo job cancel train-1", "tombolo job stop NAME"),
            ("tombolo run nginx", "tombolo submit --image"),
            ("tombolo run -p 80:80 nginx", "tombolo submit --image"),
            ("tombolo exec -it web sh", "NAME -- sh"),
            ("tombolo port shop", "port list NAME"),
            ("tombolo scale web --replicas=2", "scale NAME 3"),
            ("tombolo intents nginx", "intents show NAME"),
            ("tombolo submit -f x.yaml", "without `-f`"),
            ("tombolo submit -d -v data:/data nginx", "submit --image nginx"),
            ("tombolo submit --rm --image nginx", "tombolo delete NAME"),
            ("tombolo submit --detach=true --image nginx", "without a value"),
            ("tombolo submit --link db --image nginx", "compose file"),
            ("tombolo job run --image a -v data:/data ls", "--in PATH"),
            ("tombolo job run --image a --entrypoint ls", "as the command"),
            ("tombolo job run --mail-type=END ls", "--notify end"),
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
