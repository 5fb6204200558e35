//! Ends the commands that a revoked token has started in a container.
//!
//! Neither Docker nor Kubernetes can stop a command, and closing its connection leaves it running. So the command gets a variable that
//! its children inherit, and a second command kills all processes that have it. Both need `env`, `sh` and `grep` in the image.

use std::time::Duration;

use containers::command_client::{self, End};
use rear_proto::{
    pod::{PodCommand, Streams, Upgrade},
    tasks::MARK_VARIABLE,
};
use tokio::{
    sync::{mpsc, watch},
    time::timeout,
};

use super::Target;
use crate::State;

/// Kills the processes that have the variable `$1`. A process may start another one before it is killed, hence the rounds.
const KILL: &str = r#"for round in 1 2 3; do
    for file in $(grep -ls "$1" /proc/[0-9]*/environ); do
        process=${file#/proc/}
        kill -9 "${process%/*}"
    done
done
true"#;
/// Enough for a busy engine to start a shell.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Identifies the processes of one command.
pub(super) struct Mark {
    /// `NAME=VALUE`.
    variable: String,
    /// The user of the command. Others may be unable to read its variables.
    user: Option<String>,
}

impl Mark {
    /// Makes a command set the variable. Returns `None` if the container lacks the programs for that.
    pub(super) async fn put_on(state: &State, target: &Target, request: &mut PodCommand) -> Option<Self> {
        // `env` would take such a name for a variable or an option.
        if request.command.first()?.contains('=') || request.command.first()?.starts_with('-') {
            return None;
        }
        let mark =
            Self { variable: format!("{MARK_VARIABLE}={:032x}", rand::random::<u128>()), user: request.user.clone() };
        if !mark.run(state, target, &["env", "sh", "-c", "command -v grep"]).await {
            return None;
        }
        request.command.splice(..0, ["env".to_owned(), mark.variable.clone()]);
        Some(mark)
    }

    pub(super) async fn end_processes(&self, state: &State, target: &Target) {
        if !self.run(state, target, &["sh", "-c", KILL, "sh", &self.variable]).await {
            tracing::warn!(workload = target.workload, "cannot end a command whose token is no longer valid");
        }
    }

    /// Runs a command without input, and returns whether it has succeeded.
    async fn run(&self, state: &State, target: &Target, words: &[&str]) -> bool {
        let headers = command_client::upgrade_headers().map(|(name, value)| (name.to_owned(), value));
        let mut request = PodCommand::default();
        request.container.clone_from(&target.container);
        request.command = words.iter().map(|word| (*word).to_owned()).collect();
        request.streams = Streams { stdin: false, stdout: true, stderr: true, tty: false };
        request.upgrade = Some(Upgrade { method: "GET".to_owned(), headers: headers.into() });
        request.user.clone_from(&self.user);
        let running = async {
            let (_, stream) = target.call(state, request.into()).await.ok()?;
            let (_, no_input) = mpsc::channel(1);
            let (_, no_sizes) = watch::channel(None);
            command_client::run(stream, no_input, no_sizes, |_| Ok(())).await.ok()
        };
        timeout(TIMEOUT, running).await == Ok(Some(End::Exited(0)))
    }
}
