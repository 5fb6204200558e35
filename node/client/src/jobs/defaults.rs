//! The name and the image of a job whose user names none.

use std::path::Path;

use daemon_schema::Intent;
use layout::{Redaction, hidden_names};

use crate::{Client, routes};

/// The most characters of a name before its number.
const MAX_STEM: usize = 32;
/// The endings of files that an interpreter runs.
const SCRIPTS: [&str; 8] = ["py", "r", "js", "mjs", "sh", "jl", "pl", "rb"];

pub(super) const PLAIN_IMAGE: &str = "debian:stable-slim";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Interpreter {
    Python,
    R,
    Node,
}

impl Interpreter {
    pub(super) const fn program(self) -> &'static str {
        match self {
            Self::Python => "python",
            Self::R => "Rscript",
            Self::Node => "node",
        }
    }
}

/// Returns the words of a command, which may be a single script for `sh`.
fn words(command: &[String]) -> impl Iterator<Item = &Path> {
    command.iter().flat_map(|word| word.split_whitespace()).map(Path::new)
}

fn is_script(word: &Path) -> bool {
    word.extension().is_some_and(|extension| SCRIPTS.iter().any(|known| extension.eq_ignore_ascii_case(known)))
}

/// Returns a script or program in the current folder that the command seems to run.
pub fn local_program(command: &[String]) -> Option<&Path> {
    words(command).find(|word| word.is_relative() && (is_script(word) || word.starts_with(".")) && word.is_file())
}

/// Returns the Python script that the command seems to run.
pub(super) fn python_script(command: &[String]) -> Option<&Path> {
    words(command).find(|word| is_script(word)).filter(|script| script.extension().is_some_and(|ending| ending == "py"))
}

/// Returns whether a program waits for a terminal's input if it has no arguments.
pub fn is_interactive(program: &str) -> bool {
    matches!(program.rsplit('/').next(), Some("sh" | "bash" | "zsh" | "fish" | "python" | "python3" | "ipython" | "R"))
}

/// Returns the tool of a command such as `uv run train.py`.
pub(super) fn environment_runner(command: &[String]) -> Option<&str> {
    let mut words = words(command).filter_map(Path::to_str);
    let tool = words.next().filter(|tool| ["uv", "pixi", "poetry", "conda", "mamba", "micromamba"].contains(tool))?;
    (words.next() == Some("run")).then_some(tool)
}

/// Returns the first interpreter that a command needs, if it is one with an image of its own.
pub(super) fn interpreter(command: &[String]) -> Option<Interpreter> {
    match command {
        [script] => script.split(['&', ';', '|', '\n', '(']).find_map(|part| interpreter_of(part.split_whitespace())),
        _ => interpreter_of(command.iter().map(String::as_str)),
    }
}

/// Does the same for the words of a single program, which may follow assignments.
fn interpreter_of<'a>(mut words: impl Iterator<Item = &'a str>) -> Option<Interpreter> {
    let is_prefix = |word: &str| word.contains('=') || matches!(word, "env" | "exec" | "time" | "do" | "then");
    let program = Path::new(words.find(|word| !is_prefix(word))?);
    let ending = program.extension().and_then(|ending| ending.to_str());
    match (program.to_str().unwrap_or_default(), ending) {
        ("python" | "python3" | "pip" | "pip3", _) | (_, Some("py")) => Some(Interpreter::Python),
        ("Rscript" | "R", _) | (_, Some("R")) => Some(Interpreter::R),
        ("node" | "npm" | "npx", _) | (_, Some("js" | "mjs")) => Some(Interpreter::Node),
        _ => None,
    }
}

/// Returns a small image that has the program of a command.
pub(super) fn image(command: &[String]) -> &'static str {
    match interpreter(command) {
        Some(Interpreter::Python) => "python:3.13-slim",
        Some(Interpreter::R) => "r-base",
        Some(Interpreter::Node) => "node:26-slim",
        None => PLAIN_IMAGE,
    }
}

/// Returns the words of a command that may name its job, which others see: no secrets, assignments or URLs.
fn public_words(command: &[String]) -> Vec<String> {
    let mut redaction = Redaction::default();
    let mut words = match command {
        [script] => {
            let script = redaction.text(script);
            shell_words::split(&script).unwrap_or_else(|_| script.split_whitespace().map(str::to_owned).collect())
        }
        _ => redaction.command(command),
    };
    words.retain(|word| !word.contains('=') && !word.contains("://") && hidden_names(word).next().is_none());
    let is_prefix =
        |word: &str| word.starts_with('-') || matches!(word, "env" | "/usr/bin/env" | "export" | "&&" | ";");
    words.into_iter().skip_while(|word| is_prefix(word)).collect()
}

/// Returns the name for a new job at a node.
pub(crate) async fn next_name(node: Option<&Client>, command: &[String]) -> anyhow::Result<String> {
    let others = match node {
        Some(node) => node.read(routes::intents()).await?,
        None => Vec::new(),
    };
    Ok(name(command, &others))
}

/// Returns the name of the script or the program, with a higher number than any of these intents has.
fn name(command: &[String], others: &[Intent]) -> String {
    let command = &public_words(command);
    let program = words(command).take(3).find(|word| is_script(word)).or_else(|| words(command).next());
    let stem = program.and_then(Path::file_stem).unwrap_or_default().to_string_lossy().to_lowercase();
    let stem: String = stem.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).take(MAX_STEM).collect();
    let stem = Some(stem.trim_matches('-')).filter(|stem| !stem.is_empty()).unwrap_or("job");
    let numbers =
        others.iter().filter_map(|other| other.name.strip_prefix(stem)?.strip_prefix('-')?.parse::<u32>().ok());
    format!("{stem}-{}", numbers.max().unwrap_or(0).saturating_add(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_and_image_follow_from_the_command() {
        for (command, expected) in [
            ("python -u src/Train_2.py --data a.sh", ("train-2-1", "python:3.13-slim")),
            ("./flow --state x", ("flow-1", "debian:stable-slim")),
            ("Rscript ü.R", ("job-1", "r-base")),
            ("cd src && SEED=1 python a.py", ("cd-1", "python:3.13-slim")),
            ("echo python; cat a.js", ("echo-1", "debian:stable-slim")),
        ] {
            let command = [command.to_owned()];
            assert_eq!((&*name(&command, &[]), image(&command)), expected);
        }
    }

    #[test]
    fn name_has_no_value_from_the_command() {
        for (command, expected) in [
            (&["PGPASSWORD=tulip psql"][..], "psql-1"),
            (&["export A='rose tulip' && python train.py"], "train-1"),
            (&["env", "-i", "A=rose tulip.sh", "psql"], "psql-1"),
            (&["curl https://ana:tulip@example.pl"], "curl-1"),
            (&["login", "--token", "tulip.sh"], "login-1"),
            (&["A=tulip"], "job-1"),
        ] {
            let command: Vec<_> = command.iter().map(ToString::to_string).collect();
            assert_eq!(name(&command, &[]), expected);
        }
    }
}
