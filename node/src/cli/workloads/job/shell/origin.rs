//! Remembers how a shell was started, to compare a later command with that, and to start it again.

use std::{
    collections::BTreeMap,
    env,
    fs::{self, DirBuilder, File, TryLockError},
    os::unix::fs::DirBuilderExt as _,
    path::PathBuf,
};

use anyhow::Context as _;
use clap::{ArgMatches, Args, Command, FromArgMatches, parser::ValueSource};
use client::packing;
use kernel::{Digest, IntentId};
use serde::{Deserialize, Serialize};

use super::ShellArgs;

/// The options that say what to do with a shell, rather than what it is like.
const ACTIONS: [&str; 4] = ["--name", "--detach", "--dry-run", "--restart"];
/// The options whose values may end with a local path.
const WITH_PATHS: [&str; 4] = ["--in", "--mount", "--packages", "--env-file"];
/// Stands for the program that the shell runs.
const PROGRAM: &str = "--";

/// The options that the user has typed, with their values.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Typed(BTreeMap<String, Vec<String>>);

/// The command that has started a shell. It stays on the user's machine, since it may hold secrets.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Origin {
    pub(super) folder: PathBuf,
    pub(super) options: Typed,
    /// The values of its variables, and the state of the files that it has sent.
    variables: Digest,
    files: Digest,
}

impl Origin {
    pub(super) fn of(args: &ShellArgs) -> anyhow::Result<Self> {
        let (variables, files) = (args.job.variables_digest()?, args.job.files_digest()?);
        Ok(Self { folder: env::current_dir()?, options: args.typed.clone(), variables, files })
    }

    pub(super) fn read(shell: IntentId) -> Option<Self> {
        serde_json::from_slice(&fs::read(path(shell).ok()?).ok()?).ok()
    }

    pub(super) fn write(&self, shell: IntentId) -> anyhow::Result<()> {
        let path = path(shell)?;
        path.parent().map_or(Ok(()), |folder| DirBuilder::new().recursive(true).mode(0o700).create(folder))?;
        fs::write(&path, serde_json::to_vec(self)?).with_context(|| format!("cannot write {}", path.display()))
    }

    pub(super) fn remove(shell: IntentId) {
        let _ = path(shell).map(fs::remove_file);
    }

    /// Reserves the end of a shell for this command, until the file is closed. Fails if another command is ending it.
    pub(super) fn lock(shell: IntentId) -> Result<Option<File>, TryLockError> {
        let Some(file) = path(shell).ok().and_then(|path| File::open(path).ok()) else { return Ok(None) };
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => Err(TryLockError::WouldBlock),
            // Some network file systems have no locks.
            Ok(()) | Err(TryLockError::Error(_)) => Ok(Some(file)),
        }
    }

    pub(super) fn is_here(&self) -> bool {
        env::current_dir().is_ok_and(|here| here == self.folder)
    }

    /// Returns the options of a later command that ask for something else.
    pub(super) fn differences<'a>(&self, args: &'a ShellArgs) -> anyhow::Result<Vec<&'a str>> {
        let is_relative = |value: &String| value.rsplit('=').next().is_some_and(|path| !path.starts_with('/'));
        let has_other_variables = args.job.variables_digest()? != self.variables;
        let different = args.typed.0.iter().filter(|(option, values)| {
            self.options.0.get(*option) != Some(*values)
                || WITH_PATHS.contains(&option.as_str()) && !self.is_here() && values.iter().any(is_relative)
                || matches!(option.as_str(), "--env" | "--env-file") && has_other_variables
        });
        Ok(different.map(|(option, _)| shown(option)).collect())
    }

    /// Returns whether a command that repeats `--in` would send other files now.
    pub(super) fn has_other_files(&self, args: &ShellArgs) -> bool {
        args.typed.0.contains_key("--in") && !args.job.files_digest().is_ok_and(|files| files == self.files)
    }

    /// Returns the arguments for a new shell, in which the `typed` options replace the earlier ones.
    pub(super) fn with(&self, typed: &Typed, name: &str, detaches: bool) -> Result<ShellArgs, clap::Error> {
        let mut options = self.options.0.clone();
        options.extend(typed.0.clone());
        let program = options.remove(PROGRAM).unwrap_or_default();
        let mut words = vec!["shell".to_owned(), format!("--name={name}")];
        words.extend(detaches.then(|| "--detach".to_owned()));
        for (option, values) in options {
            words.extend(values.iter().map(|value| format!("{option}={value}")));
            words.extend(values.is_empty().then_some(option));
        }
        words.push(PROGRAM.to_owned());
        ShellArgs::from_arg_matches(&command().try_get_matches_from([words, program].concat())?)
    }
}

impl Typed {
    pub(super) fn names(&self) -> Vec<&str> {
        self.0.keys().map(|option| shown(option)).collect()
    }
}

impl FromArgMatches for Typed {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut options = BTreeMap::new();
        for arg in command().get_arguments() {
            let (id, option) = (arg.get_id().as_str(), format!("--{}", arg.get_long().unwrap_or_default()));
            if matches.value_source(id) == Some(ValueSource::CommandLine) && !ACTIONS.contains(&option.as_str()) {
                let values = matches.get_raw(id).filter(|_| arg.get_action().takes_values()).into_iter().flatten();
                options.insert(option, values.map(|value| value.to_string_lossy().into_owned()).collect());
            }
        }
        Ok(Self(options))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|typed| *self = typed)
    }
}

/// It only observes the other arguments.
impl Args for Typed {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

fn command() -> Command {
    ShellArgs::augment_args(Command::new("tombolo shell"))
}

fn shown(option: &str) -> &str {
    if option == PROGRAM { "program" } else { option }
}

fn path(shell: IntentId) -> anyhow::Result<PathBuf> {
    Ok(packing::cache_folder().context("cannot find your cache folder: set HOME")?.join(format!("shells/{shell}.json")))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn parse(line: &str) -> ShellArgs {
        ShellArgs::from_arg_matches(&command().get_matches_from(format!("shell {line}").split(' '))).unwrap()
    }

    #[test]
    fn only_options_that_ask_for_something_else_differ() {
        let first = "--name dev -d -m 1Gi -p 80 --mount /data=./data -e A=1 -- sh -l";
        let mut origin = Origin::of(&parse(first)).unwrap();
        for (line, expected) in [
            (first, ""),
            ("--name dev", ""),
            ("--memory=1Gi --port 80", ""),
            ("-m 2Gi -p 80 -p 81 --no-tools -- sh", "program --memory --no-tools --port"),
        ] {
            assert_eq!(origin.differences(&parse(line)).unwrap().join(" "), expected, "{line}");
        }
        origin.folder.push("elsewhere");
        origin.variables = Digest::of(b"other");
        assert_eq!(origin.differences(&parse(first)).unwrap(), ["--env", "--mount"]);
    }

    #[test]
    fn a_restart_keeps_the_options_that_it_does_not_replace() {
        let origin = Origin::of(&parse("-m 1Gi --idle 8h --no-tools --reach a,b -e A=-1 -- sh -c --x")).unwrap();
        let again = origin.with(&parse("--name dev --restart -m 2Gi").typed, "dev", false).unwrap();
        let expected = parse("-m 2Gi --idle 8h --no-tools --reach a,b -e A=-1 --name dev -- sh -c --x");
        assert_eq!(format!("{again:?}"), format!("{expected:?}"));
    }
}
