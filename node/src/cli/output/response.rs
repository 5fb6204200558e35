//! Prints the daemon's responses: the whole JSON for programs, or a sentence for people.

use std::io::{self, IsTerminal as _};

use client::Json;
use daemon::api::schema::Done;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{cli::Global, terminal};

pub(crate) use client::read;

/// Prints the response as JSON if `--json` is set, otherwise the text that `words` makes of it.
pub(crate) fn print_response<T: DeserializeOwned>(
    global: &Global,
    response: &impl Json<T>,
    describe: impl FnOnce(T) -> String,
) -> anyhow::Result<()> {
    if global.json() {
        return terminal::print_json(response.json());
    }
    Ok(terminal::print_line(&describe(read(response)?))?)
}

/// An invitation of a node or a partner.
pub(crate) struct Invitation {
    /// The token.
    pub(crate) token: String,
    /// The command that takes it.
    pub(crate) command: Option<String>,
    /// Why the invited may not reach this node.
    pub(crate) warning: Option<String>,
    /// Where and until when the command works.
    pub(crate) place: String,
}

impl Invitation {
    /// Prints the whole command for people, and only the token for scripts.
    pub(crate) fn print(self, global: &Global, response: &Value) -> anyhow::Result<()> {
        if global.json() {
            return terminal::print_json(response);
        }
        if let Some(warning) = self.warning {
            terminal::eprint_line(&format!("warning: {warning}"));
        }
        match self.command.filter(|_| io::stdout().is_terminal()) {
            Some(command) => {
                terminal::eprint_line(&format!("run this {}:", self.place));
                Ok(terminal::print_line(&command)?)
            }
            None => Ok(terminal::print_line(&self.token)?),
        }
    }
}

/// Prints `what`; if the partner has not confirmed it yet, prints that and the reason.
pub(crate) fn print_confirmation(global: &Global, response: &impl Json<Done>, what: &str) -> anyhow::Result<()> {
    let mut remark = None;
    print_response(global, response, |Done { done, reason, note }| {
        remark = note;
        if done {
            return terminal::escape_controls(what);
        }
        let text = reason.as_deref().unwrap_or("the partner has not answered yet");
        let what = terminal::escape_controls(what);
        let text = terminal::escape_controls(text);
        format!("not confirmed yet: {what}\n  {text}; retrying until the partner confirms")
    })?;
    if let Some(note) = remark {
        terminal::eprint_line(&format!("note: {}", terminal::escape_controls(&note)));
    }
    Ok(())
}
