//! Why packages can't be installed.

use std::{
    io,
    path::{Path, PathBuf},
};

/// A message follows the name of the file that lists the packages, to which "it" refers.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("cannot {action} {}", path.display())]
    File { action: &'static str, path: PathBuf, source: io::Error },
    #[error("{what} is not valid: {reason}")]
    Invalid { what: String, reason: String },
    #[error("cannot use {shown}")]
    Source { shown: String, source: Box<Self> },
    #[error("--packages needs a file, such as {}", .0.join("requirements.txt").display())]
    Folder(PathBuf),
    /// With what the user has to do first.
    #[error("{0}")]
    Unusable(&'static str),
    #[error("only CPython with a GIL has a default image: choose such a Python")]
    OtherPython,
    #[error("the environment has pip packages, but no Python: add python to it")]
    NoPython,
    /// With the advice on how to get the tool.
    #[error("{0}")]
    MissingTool(&'static str),
    /// The caller should show the output first. It is empty if the tool has written to the terminal itself.
    #[error("{tool} failed with the message above")]
    ToolFailed { tool: &'static str, output: String },
    #[error("packages can only be installed for amd64 and arm64, not for {0}")]
    Architecture(String),
    #[error("its post-deploy script can't run on this machine: put its software into an image")]
    ForeignPostDeploy,
    #[error("a script in its etc/conda/activate.d failed: {0}")]
    Activation(String),
    #[error("you have {tool} {found}, but this needs {oldest} or later: update {tool}")]
    OldTool { tool: &'static str, found: String, oldest: &'static str },
    #[error("its package {package} is built for {platform}: use a file that lists packages for {wanted}")]
    OtherPlatform { package: String, platform: String, wanted: &'static str },
    #[error(
        "the post-link scripts of {0} can't run on this machine: put the software into an image, or submit from a machine \
         of that platform"
    )]
    ForeignPostLink(String),
}

impl Error {
    /// Returns a function that adds a path to an error, for `map_err`.
    pub(crate) fn file(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::File { action, path: path.to_owned(), source }
    }

    pub(crate) fn invalid(what: impl ToString, reason: impl ToString) -> Self {
        Self::Invalid { what: what.to_string(), reason: reason.to_string() }
    }
}
