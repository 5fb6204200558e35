//! Why a replica doesn't run: a sentence for people, and its cause for programs.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::wire::codec;

/// The cause of a failure or a restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    /// Its provider can't start it, or refuses to, such as an image that it can't get. Nothing of it has run.
    NotStarted,
    /// It needs more than its contract has, or its provider has no space for its files. Nothing of it has run.
    TooLarge,
    /// Its program ended with this code.
    Exited(i32),
    /// Its program crashed without a code.
    Crashed,
    /// Its program needed more memory than its limit.
    OutOfMemory,
    /// It ran longer than its limit.
    TimeLimit,
    /// It wrote more to the disk than its limit.
    DiskLimit,
    /// A probe of its health failed.
    Unhealthy,
    /// It was ended from outside: by its provider, by another program there, or with its contract.
    Lost,
    /// Its files fit in its provider's library only after other workloads have ended. Nothing of it has run.
    NoRoom,
    /// It is a task that saves no checkpoint, and the ends of allocations have interrupted it too often.
    CutOff,
}

impl Cause {
    /// Returns its name in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::NotStarted => "NotStarted",
            Self::TooLarge => "TooLarge",
            Self::Exited(_) => "Exited",
            Self::Crashed => "Crashed",
            Self::OutOfMemory => "OutOfMemory",
            Self::TimeLimit => "TimeLimit",
            Self::DiskLimit => "DiskLimit",
            Self::Unhealthy => "Unhealthy",
            Self::Lost => "Lost",
            Self::NoRoom => "NoRoom",
            Self::CutOff => "CutOff",
        }
    }
}

/// A reason for a failure or a restart.
///
/// The cause is encoded with its length, so that a node can skip a cause that it doesn't know.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "(String, Vec<u8>)", into = "(String, Vec<u8>)")]
pub struct Reason {
    text: String,
    /// Its cause; `None` if it is unknown.
    pub cause: Option<Cause>,
}

impl Reason {
    /// Creates a reason with its cause.
    pub fn new(cause: Cause, text: impl Into<String>) -> Self {
        Self { text: text.into(), cause: Some(cause) }
    }

    /// Returns the sentence.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the reason with another sentence and the same cause.
    #[must_use]
    pub fn reworded(self, reword: impl FnOnce(String) -> String) -> Self {
        Self { text: reword(self.text), cause: self.cause }
    }
}

impl From<String> for Reason {
    fn from(text: String) -> Self {
        Self { text, cause: None }
    }
}

impl From<&str> for Reason {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl From<Reason> for String {
    fn from(reason: Reason) -> Self {
        reason.text
    }
}

impl From<(String, Vec<u8>)> for Reason {
    fn from((text, cause): (String, Vec<u8>)) -> Self {
        Self { text, cause: codec::decode(&cause).ok() }
    }
}

impl From<Reason> for (String, Vec<u8>) {
    fn from(reason: Reason) -> Self {
        (reason.text, reason.cause.as_ref().map(codec::encode).unwrap_or_default())
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_is_sent_with_its_sentence_and_an_unknown_one_is_left_out() {
        for reason in [Reason::new(Cause::Exited(3), "exit"), Reason::from("exit")] {
            assert_eq!(codec::decode(&codec::encode(&reason)), Ok(reason));
        }
        assert_eq!(codec::decode(&codec::encode(&("exit", vec![99u8, 7]))), Ok(Reason::from("exit")));
    }
}
