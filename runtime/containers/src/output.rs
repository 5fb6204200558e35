//! Copies the output of one run of a container to the log of its pod.

use std::sync::Arc;
use std::time::Duration;

use bollard::container::LogOutput;
use bollard::query_parameters::LogsOptionsBuilder;
use driver::logs::{Lines, LogStream};
use futures::StreamExt as _;
use jiff::Timestamp;
use rear_proto::workload::LogLine;
use tokio_util::sync::CancellationToken;

use super::workload::Workload;

/// How long the output of an ended container may still arrive.
const LAST_LINES_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause before the output is read again from an engine that has closed the stream.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

impl Workload {
    /// Returns the start of a container's lines in the log. Only the services of a compose file resume.
    pub(super) fn log_prefix(&self, container: &str) -> String {
        let is_shared = self.data.options().resumes && self.spec.pod.all_containers().count() > 1;
        if is_shared { format!("{container}{}", LogLine::SERVICE_SEPARATOR) } else { String::new() }
    }

    /// Returns the time of the last line of a container that has stopped.
    pub(super) async fn end_of_output(&self, name: &str) -> Option<Timestamp> {
        let options = LogsOptionsBuilder::default().stdout(true).stderr(true).timestamps(true).tail("1").build();
        let line = std::pin::pin!(self.engine.docker.logs(name, Some(options))).next().await?.ok()?;
        Some(split_time(line.as_ref())?.0)
    }

    /// Copies the output of a container, from `after` a time, until it has `ended`. Engines may close the stream early, or never.
    pub(super) async fn copy_output(
        &self,
        name: &str,
        prefix: &str,
        after: Option<Timestamp>,
        ended: &CancellationToken,
    ) {
        let lines = |stream| Lines::with_prefix(Arc::clone(&self.logs), stream, prefix);
        let (mut stdout, mut stderr) = (lines(LogStream::Stdout), lines(LogStream::Stderr));
        let mut late = std::pin::pin!(async {
            ended.cancelled().await;
            tokio::time::sleep(LAST_LINES_TIMEOUT).await;
        });
        let since = after.and_then(|time| i32::try_from(time.as_second()).ok()).unwrap_or_default();
        let mut tail = "all";
        loop {
            let options = LogsOptionsBuilder::default().follow(true).stdout(true).stderr(true);
            let options = options.tail(tail).since(since).timestamps(after.is_some()).build();
            let mut output = std::pin::pin!(self.engine.docker.logs(name, Some(options)));
            loop {
                let piece = tokio::select! {
                    piece = output.next() => piece,
                    () = &mut late => return,
                };
                let Some(Ok(piece)) = piece else { break };
                let text = match after.and_then(|_| split_time(piece.as_ref())) {
                    Some((time, _)) if Some(time) <= after => continue,
                    Some((_, text)) => text,
                    None => piece.as_ref(),
                };
                tail = "0";
                match piece {
                    LogOutput::StdErr { .. } => stderr.write(text),
                    LogOutput::StdOut { .. } | LogOutput::Console { .. } => stdout.write(text),
                    LogOutput::StdIn { .. } => {}
                }
            }
            if tokio::time::timeout(RETRY_PAUSE, ended.cancelled()).await.is_ok() {
                return;
            }
        }
    }
}

/// Returns the time at the start of a line, and the rest.
fn split_time(line: &[u8]) -> Option<(Timestamp, &[u8])> {
    let mut parts = line.splitn(2, |byte| *byte == b' ');
    Some((str::from_utf8(parts.next()?).ok()?.parse().ok()?, parts.next()?))
}
