//! Completes the names and ids of live objects in shells. Completes nothing if the daemon doesn't respond at once.

use std::{env, ffi::OsStr, time::Duration};

use clap::{ArgMatches, Command, CommandFactory as _, FromArgMatches as _};
use clap_complete::{ArgValueCompleter, CompleteEnv, CompletionCandidate, env::Shells};
use client::routes::{self, ApiPath};
use serde_json::Value;

use crate::cli::{Cli, Global};

/// The environment variable in which the scripts name their shell.
const VARIABLE: &str = "TOMBOLO_COMPLETE";
/// People expect an answer to the key at once.
const TIMEOUT: Duration = Duration::from_millis(200);

/// Answers a shell that asks for completions, and ends the program.
pub(crate) fn answer() {
    let factory = || if completes_option() { Cli::command() } else { without_options(Cli::command()) };
    CompleteEnv::with_factory(factory).var(VARIABLE).complete();
}

/// Returns whether the user has begun to write an option.
fn completes_option() -> bool {
    let mut words = env::args_os().skip_while(|word| word != "--").skip(1);
    // The scripts of some shells pass on the words after the current one, too.
    let index = env::var("_CLAP_COMPLETE_INDEX").ok().and_then(|index| index.parse().ok());
    let word = match index {
        Some(index) => words.nth(index),
        None => words.last(),
    };
    word.is_none_or(|word| word.to_string_lossy().starts_with('-'))
}

/// Hides all options. Otherwise they would stand between the names.
fn without_options(command: Command) -> Command {
    let command = command.disable_help_flag(true).disable_version_flag(true);
    let command = command.mut_args(|arg| if arg.is_positional() { arg } else { arg.hide(true) });
    command.mut_subcommands(without_options)
}

/// Returns the script that makes a shell ask this program.
pub(crate) fn script(shell: clap_complete::Shell) -> anyhow::Result<Vec<u8>> {
    let mut script = Vec::new();
    let shells = Shells::builtins();
    match shells.completer(&shell.to_string()) {
        Some(shell) => shell.write_registration(VARIABLE, "tombolo", "tombolo", "tombolo", &mut script)?,
        None => clap_complete::generate(shell, &mut Cli::command(), "tombolo", &mut script),
    }
    Ok(script)
}

/// Completes with these fields of the objects in a list of the API.
fn objects(route: impl Into<ApiPath>, fields: &'static [&'static str]) -> ArgValueCompleter {
    let path = route.into();
    ArgValueCompleter::new(move |start: &OsStr| candidates(&fetch(|_| path.clone()).unwrap_or_default(), fields, start))
}

fn candidates(list: &Value, fields: &[&str], start: &OsStr) -> Vec<CompletionCandidate> {
    let rows = list.as_array().into_iter().flatten();
    let texts = rows.flat_map(|row| fields.iter().find_map(|field| row[field].as_str()));
    texts.filter(|text| text.starts_with(&*start.to_string_lossy())).map(CompletionCandidate::new).collect()
}

pub(crate) fn contracts() -> ArgValueCompleter {
    objects(routes::contracts(), &["id"])
}

pub(crate) fn federations() -> ArgValueCompleter {
    objects(routes::federations(), &["name", "id"])
}

pub(crate) fn flavours() -> ArgValueCompleter {
    objects(routes::flavours(), &["id"])
}

pub(crate) fn intents() -> ArgValueCompleter {
    objects(routes::intents(), &["name"])
}

pub(crate) fn members() -> ArgValueCompleter {
    objects(routes::members(), &["name", "node"])
}

pub(crate) fn offers() -> ArgValueCompleter {
    objects(routes::candidates(), &["id"])
}

pub(crate) fn partners() -> ArgValueCompleter {
    objects(routes::partners(), &["name"])
}

pub(crate) fn reservations() -> ArgValueCompleter {
    objects(routes::reservations(), &["id"])
}

/// Completes the services of the intent that the command line names.
pub(crate) fn services() -> ArgValueCompleter {
    ArgValueCompleter::new(|start: &OsStr| {
        let path = |mut matches: &ArgMatches| {
            while let Some((_, inner)) = matches.subcommand() {
                matches = inner;
            }
            let word = |id: &str| Some(matches.try_get_one::<String>(id).ok()??.as_str());
            // `cp` has the name in one of its paths.
            let name =
                word("id").or_else(|| ["from", "to"].into_iter().find_map(|id| Some(word(id)?.split_once(':')?.0)));
            routes::services(name.unwrap_or_default()).into()
        };
        candidates(&fetch(path).unwrap_or_default()["services"], &["name"], start)
    })
}

pub(crate) fn tokens() -> ArgValueCompleter {
    objects(routes::tokens(), &["name"])
}

pub(crate) fn volumes() -> ArgValueCompleter {
    objects(routes::volumes(), &["name"])
}

pub(crate) fn zones() -> ArgValueCompleter {
    objects(routes::zones(), &["zone"])
}

/// Reads from the daemon that the command line means.
fn fetch(path: impl FnOnce(&ArgMatches) -> ApiPath) -> anyhow::Result<Value> {
    // The scripts pass it on after `--`, without its end.
    let words = env::args_os().skip_while(|word| word != "--").skip(1);
    let matches = Cli::command().ignore_errors(true).try_get_matches_from(words)?;
    let client = Global::from_arg_matches(&matches)?.client()?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let path = path(&matches);
    runtime.block_on(async { tokio::time::timeout(TIMEOUT, client.get(path)).await })?
}
