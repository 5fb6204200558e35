//! Runs the operator's command once.

use std::process::Stdio;

use kernel::Span;
use system::ProcessGroup;
use tokio::io::AsyncWriteExt as _;

pub(super) struct Command {
    pub(super) program: String,
    pub(super) arguments: Vec<String>,
    pub(super) limit: Span,
}

impl Command {
    /// Runs it with this standard input. Its errors only go to the daemon's standard error: they may contain the secret
    /// address of a webhook, and members can read warnings.
    ///
    /// # Errors
    /// Why it has failed, as a part of a sentence.
    pub(super) async fn run(&self, input: &str) -> Result<(), String> {
        let mut command = tokio::process::Command::new(&self.program);
        command.args(&self.arguments).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::inherit());
        let mut child = command.process_group(0).spawn().map_err(|error| format!("could not start ({error})"))?;
        let group = ProcessGroup::of(child.id());
        let running = async {
            if let Some(mut stdin) = child.stdin.take() {
                // Only the exit code counts, so a command need not read its input.
                let _ = stdin.write_all(input.as_bytes()).await;
            }
            child.wait().await
        };
        let ended = tokio::time::timeout(self.limit.to_std(), running).await;
        let waited = ended.map_err(|_| format!("took more than {}", self.limit))?;
        let status = waited.map_err(|error| format!("could not be monitored ({error})"))?;
        // `sendmail` may leave a process behind that delivers the mail.
        group.release();
        if status.success() { Ok(()) } else { Err(format!("failed ({status})")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn script(text: &str, limit: Span) -> Command {
        Command { program: "sh".to_owned(), arguments: vec!["-c".to_owned(), text.to_owned()], limit }
    }

    #[tokio::test]
    async fn only_the_exit_code_counts() {
        let limit = Span::secs(60);
        assert_eq!(script("test \"$(cat)\" = event", limit).run("event\n").await, Ok(()));
        assert_eq!(script("true", limit).run(&"unread".repeat(100_000)).await, Ok(()));
        assert!(script("exit 3", limit).run("").await.unwrap_err().contains('3'));
        let missing = Command { program: "/no/such/program".to_owned(), arguments: Vec::new(), limit };
        assert!(missing.run("").await.unwrap_err().contains("could not start"));
    }

    #[tokio::test]
    async fn hanging_command_fails_at_its_time_limit() {
        let result = script("sleep 600", Span::millis(50)).run("").await;
        assert_eq!(result, Err("took more than 50ms".to_owned()));
    }
}
