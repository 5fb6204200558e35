//! Which ends of a job its user wants to hear of. Only the node's operator chooses how the notification is sent.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// When the node that manages a job sends a notification.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NotifyOn {
    /// When the job has succeeded, failed or been stopped.
    End,
    /// When it has failed.
    Fail,
    Never,
}

impl FromStr for NotifyOn {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match &*text.to_lowercase() {
            "end" => Ok(Self::End),
            "fail" => Ok(Self::Fail),
            "never" => Ok(Self::Never),
            _ => Err(
                "use end, which includes failures, fail or never; the node's operator decides where notifications go"
                    .to_owned(),
            ),
        }
    }
}
