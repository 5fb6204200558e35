//! Remembers how a shell was started, to compare a later command with that, and to start it again.

use std::{
    collections::BTreeMap,
    env,
    fs::{self, DirBuilder, File, TryLockError},
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use clap::{ArgMatches, Args, Command, FromArgMatches, parser::ValueSource};
use client::{jobs::record::new_salt, packing};
use daemon::api::schema::ShellOptions;
use kernel::{Digest, IntentId};
use layout::value_digest;
use serde::{Deserialize, Serialize};

use super::ShellArgs;

/// The options that say what to do with a shell, rather than what it is like.
const ACTIONS: [&str; 4] = ["--name", "--detach", "--dry-run", "--restart"];
/// The options whose values may end with a local path.
const WITH_PATHS: [&str; 4] = ["--in", "--mount", "--packages", "--env-file"];
/// Stands for the program that the shell runs.
const PROGRAM: &str = "--";
/// The options that may hold secrets. Only the shell's node stores their values, so that these are deleted with the shell.
const PRIVATE: [&str; 3] = ["--env", "--setup", PROGRAM];
/// The ending of the file for a shell.
const ENDING: &str = "origin";

/// The options that the user has typed, with their values.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Typed(BTreeMap<String, Vec<String>>);

/// The command that has started a shell. Its file may outlast the shell, so it has no values of [`PRIVATE`] options.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Origin {
    pub(super) folder: PathBuf,
    options: Typed,
    salt: String,
    /// The digest of the values of each private option.
    digests: BTreeMap<String, String>,
    /// The digests of its variables' values, and of the state of the files that it has sent.
    variables: String,
    files: Digest,
}

/// An origin that still has all values, as the files that end in `.json` do.
#[derive(Deserialize)]
struct PlainOrigin {
    folder: PathBuf,
    options: Typed,
    variables: Digest,
    files: Digest,
}

/// Replaces the files that still have the values of private options.
pub(crate) fn migrate_origins() {
    if let Ok(folder) = folder() {
        migrate(&folder);
    }
}

fn migrate(folder: &Path) {
    for path in fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()) {
        if path.extension().is_none_or(|ending| ending != "json") {
            continue;
        }
        let plain = fs::read(&path).ok().and_then(|bytes| serde_json::from_slice::<PlainOrigin>(&bytes).ok());
        // With the shell's id as the salt, two commands that do this at once write the same file.
        let salt = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        // If the new file can't be written, the shell only loses `--restart`.
        if let Some(bytes) = plain.and_then(|plain| serde_json::to_vec(&Origin::new(plain, salt)).ok()) {
            let _ = fs::write(path.with_extension(ENDING), bytes);
        }
        let _ = fs::remove_file(path);
    }
}

impl Origin {
    pub(super) fn of(args: &ShellArgs) -> anyhow::Result<Self> {
        let (variables, files) = (args.job.variables_digest()?, args.job.files_digest()?);
        let plain = PlainOrigin { folder: env::current_dir()?, options: args.typed.clone(), variables, files };
        Ok(Self::new(plain, new_salt()))
    }

    fn new(PlainOrigin { folder, mut options, variables, files }: PlainOrigin, salt: String) -> Self {
        let mut digests = BTreeMap::new();
        for (option, values) in options.0.iter_mut().filter(|(option, _)| PRIVATE.contains(&option.as_str())) {
            digests.insert(option.clone(), digest(values, &salt));
            for value in values {
                let name_length = value.find('=').map_or(value.len(), |at| at + 1);
                value.truncate(if option == "--env" { name_length } else { 0 });
            }
        }
        let variables = value_digest(&variables.to_string(), &salt);
        Self { folder, options, salt, digests, variables, files }
    }

    /// Takes the values of the private options from the shell's node, except for those that the user has `typed` again.
    pub(super) fn complete(&mut self, stored: &ShellOptions, typed: &Typed) -> anyhow::Result<()> {
        for (option, recorded) in self.digests.iter().filter(|(option, _)| !typed.0.contains_key(*option)) {
            let values = self.options.0.entry(option.clone()).or_default();
            match option.as_str() {
                PROGRAM => *values = stored.command[stored.command.len().saturating_sub(values.len())..].to_vec(),
                "--setup" => {
                    let typed = stored.setup.iter().map(|setup| setup.trim_prefix(worker::bash::SETUP_LINE));
                    *values = typed.map(str::to_owned).collect();
                }
                _ => {
                    for entry in values.iter_mut() {
                        if let Some(value) = entry.strip_suffix('=').and_then(|name| stored.variables.get(name)) {
                            entry.push_str(value);
                        }
                    }
                }
            }
            ensure!(
                digest(values, &self.salt) == *recorded,
                "the shell's node doesn't have its {} as you typed it: pass that again",
                shown(option)
            );
        }
        Ok(())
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
        let has_other_variables = value_digest(&args.job.variables_digest()?.to_string(), &self.salt) != self.variables;
        let different = args.typed.0.iter().filter(|(option, values)| {
            !self.has(option, values)
                || WITH_PATHS.contains(&option.as_str()) && !self.is_here() && values.iter().any(is_relative)
                || matches!(option.as_str(), "--env" | "--env-file") && has_other_variables
        });
        Ok(different.map(|(option, _)| shown(option)).collect())
    }

    fn has(&self, option: &str, values: &[String]) -> bool {
        match self.digests.get(option) {
            Some(recorded) => *recorded == digest(values, &self.salt),
            None => self.options.0.get(option).is_some_and(|recorded| recorded == values),
        }
    }

    /// Returns whether a command that repeats `--in` would send other files now.
    pub(super) fn has_other_files(&self, args: &ShellArgs) -> bool {
        args.typed.0.contains_key("--in") && !args.job.files_digest().is_ok_and(|files| files == self.files)
    }

    /// Returns the arguments for a new shell, in which the `typed` options replace the earlier ones. The origin must be
    /// [complete](Self::complete).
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

fn digest(values: &[String], salt: &str) -> String {
    value_digest(&values.join("\0"), salt)
}

fn folder() -> anyhow::Result<PathBuf> {
    Ok(packing::cache_folder().context("cannot find your cache folder: set HOME")?.join("shells"))
}

fn path(shell: IntentId) -> anyhow::Result<PathBuf> {
    Ok(folder()?.join(format!("{shell}.{ENDING}")))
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
        origin.variables = "other".to_owned();
        assert_eq!(origin.differences(&parse(first)).unwrap(), ["--env", "--mount"]);
    }

    #[test]
    fn a_restart_keeps_the_options_that_it_does_not_replace() {
        let mut origin = Origin::of(&parse("-m 1Gi --idle 8h --no-tools --reach a,b -e A=-1 -- sh -c --x")).unwrap();
        let typed = parse("--name dev --restart -m 2Gi").typed;
        let command = ["serve", "60", "sh", "-c", "--x"].map(str::to_owned).into();
        let stored = ShellOptions { variables: [("A".to_owned(), "-1".to_owned())].into(), command, setup: None };
        origin.complete(&stored, &typed).unwrap();
        let again = origin.with(&typed, "dev", false).unwrap();
        let expected = parse("-m 2Gi --idle 8h --no-tools --reach a,b -e A=-1 --name dev -- sh -c --x");
        assert_eq!(format!("{again:?}"), format!("{expected:?}"));
    }

    #[test]
    fn stored_file_loses_its_values_and_still_describes_its_shell() {
        let line = "-m 1Gi -e A=tulip --setup rose -- login iris";
        let args = parse(line);
        let old = serde_json::json!({
            "folder": "/", "options": args.typed, "variables": args.job.variables_digest().unwrap(), "files": Digest::of(b""),
        });
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("a.json"), old.to_string()).unwrap();
        migrate(folder.path());

        assert!(!folder.path().join("a.json").exists());
        let text = fs::read_to_string(folder.path().join("a.origin")).unwrap();
        for value in ["tulip", "rose", "iris"] {
            assert!(!text.contains(value), "{text}");
        }
        let mut origin: Origin = serde_json::from_str(&text).unwrap();
        assert!(origin.differences(&args).unwrap().is_empty());
        assert_eq!(origin.differences(&parse("-e A=lily")).unwrap(), ["--env"]);
        assert!(origin.complete(&ShellOptions::default(), &Typed::default()).is_err());
    }
}
