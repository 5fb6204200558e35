//! The settings for notifications.

use kernel::Span;
use orchestrator::intent::NotifyOn;
use serde::{Deserialize, Serialize};

kernel::settings! {
    /// Settings for notifications about jobs that have ended, and about problems that `tombolo doctor` finds.
    #[derive(Debug, Clone, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
    pub struct Notify {
        /// The program that sends a notification, followed by its arguments, such as `["/etc/tombolo/notify"]`. It
        /// runs without a shell, and gets one event as JSON on its standard input. If it fails, the node tries again
        /// later. None by default.
        pub command: Vec<String>,
        /// When a job without `--notify` causes a notification: "end", "fail" or "never".
        ///
        /// A workflow can have thousands of jobs, whose successes nobody wants to read.
        pub jobs: NotifyOn,
        /// How long the command may run before it is killed, which counts as a failure.
        ///
        /// Enough for a slow mail server. Other events wait meanwhile.
        pub timeout: Span,
        /// Interval between the runs of `tombolo doctor`, if there is a command. A problem counts as new, or as
        /// resolved, once two runs in a row agree.
        ///
        /// Each run verifies the ledger, and asks other nodes to test this node's addresses.
        pub check_every: Span,
    }
}

impl Default for Notify {
    fn default() -> Self {
        Self { command: Vec::new(), jobs: NotifyOn::Fail, timeout: Span::secs(30), check_every: Span::secs(120) }
    }
}

impl Notify {
    pub(super) fn check(&self) -> Result<(), String> {
        if self.command.first().is_some_and(String::is_empty) {
            return Err("notify.command must start with a program: use [] to turn notifications off".to_owned());
        }
        if self.timeout == Span::ZERO || self.check_every == Span::ZERO {
            return Err("notify.timeout and notify.check-every must be longer than 0s".to_owned());
        }
        Ok(())
    }

    /// Returns the default for jobs, or `None` if there is no command.
    pub(super) fn for_jobs(&self) -> Option<NotifyOn> {
        if self.command.is_empty() { None } else { Some(self.jobs) }
    }
}
