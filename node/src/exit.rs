//! How a command ends: the exit code, and the error message on standard error.

use std::{
    io::{self, IsTerminal as _},
    process::ExitCode,
};

use client::error::{NoDaemon, is_closed};
use daemon::api::schema::ApiError;

pub use client::error::WrongUsage;

/// The exit code for errors of Tombolo itself, in commands that otherwise end with the code of a program.
pub(crate) const OWN_ERROR: u8 = 125;

/// How a command ended.
#[derive(Debug)]
pub enum Exit {
    /// Succeeded.
    Done,
    /// Refused or failed, with the reason.
    Failed(String),
    /// Invoked with wrong arguments.
    Usage(String),
    /// No daemon is reachable.
    NoDaemon(String),
    /// A job has failed with this exit code, and the reason has been printed.
    Job(u8),
    /// A command that runs a job has failed itself, with the reason.
    Own(String),
    /// The reader of the output has closed it, which is no failure.
    Closed,
}

/// A failure whose reason has been printed already.
#[derive(Debug, thiserror::Error)]
#[error("failed")]
pub(crate) struct AlreadyReported;

/// A job has failed with this exit code; the reason has been printed already.
#[derive(Debug, thiserror::Error)]
#[error("the job failed with exit code {0}")]
pub(crate) struct JobFailed(pub(crate) u8);

/// An error of a command that otherwise ends with the code of a program.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct OwnError(String);

impl OwnError {
    pub(crate) fn wrap(error: anyhow::Error) -> anyhow::Error {
        if error.is::<JobFailed>() || is_closed(&error) { error } else { Self(one_line(&error)).into() }
    }
}

impl Exit {
    pub(crate) fn from_result(result: anyhow::Result<()>) -> Self {
        let Err(error) = result else { return Self::Done };
        if is_closed(&error) {
            return Self::Closed;
        }
        let text = one_line(&error);
        if error.is::<NoDaemon>() {
            Self::NoDaemon(text)
        } else if error.is::<OwnError>() {
            Self::Own(text)
        } else if error.is::<WrongUsage>() {
            Self::Usage(text)
        } else if let Some(JobFailed(code)) = error.downcast_ref() {
            Self::Job(*code)
        } else if error.is::<AlreadyReported>() {
            Self::Failed(String::new())
        } else {
            Self::Failed(text)
        }
    }

    /// Prints the reason, if there is one, on standard error and returns the exit code.
    pub fn report(self) -> ExitCode {
        let (code, reason) = match self {
            Self::Done | Self::Closed => (0, String::new()),
            Self::Failed(reason) => (1, reason),
            Self::Usage(reason) => (2, reason),
            Self::NoDaemon(reason) => (3, reason),
            Self::Own(reason) => (OWN_ERROR, reason),
            Self::Job(code) => (code, String::new()),
        };
        if !reason.is_empty() {
            crate::terminal::print_withheld();
            crate::terminal::eprint_line(&format!("tombolo: {reason}"));
        }
        ExitCode::from(code)
    }
}

/// Joins an error and its causes into one line, without repeating text.
fn one_line(error: &anyhow::Error) -> String {
    let mut text = String::new();
    for cause in error.chain() {
        let refusal = cause.downcast_ref::<ApiError>().filter(|refusal| !refusal.detail.is_empty());
        let cause = match refusal {
            Some(refusal) if io::stderr().is_terminal() => refusal.detail.clone(),
            // Scripts look for the name of the refusal.
            Some(refusal) => format!("{} ({})", refusal.detail, refusal.reason),
            None => cause.to_string(),
        };
        if text.is_empty() {
            text = cause;
        } else if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    text.replace('\n', " ")
}
