//! Copies the output of one run of a container to the log of its pod.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bollard::container::LogOutput;
use bollard::query_parameters::LogsOptionsBuilder;
use driver::logs::{Lines, LogStream, Logs};
use futures::{FutureExt as _, Stream, StreamExt as _, future};
use rear_proto::workload::LogLine;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::log_position::{LogPosition, Reading};
use crate::engine::Engine;
use crate::pod::Workload;

/// How long the output of an ended container may still arrive.
const LAST_LINES_TIMEOUT: Duration = Duration::from_secs(5);
/// The time to read the whole log of an ended container. Podman takes several seconds for a long one.
const WHOLE_LOG_TIMEOUT: Duration = Duration::from_secs(30);
/// The most entries that wait for one check of their container.
const MAX_UNCONFIRMED: usize = 4096;
/// Pause before the output is read again from an engine that has closed the stream.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// How much of a container's log to request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    Stored,
    StoredAndFuture,
}

impl Workload {
    /// Returns the start of a container's lines in the log. Only the services of a compose file resume.
    pub(crate) fn log_prefix(&self, container: &str) -> String {
        let is_shared = self.data.options().resumes && self.spec.pod.all_containers().count() > 1;
        if is_shared { format!("{container}{}", LogLine::SERVICE_SEPARATOR) } else { String::new() }
    }

    /// Returns the position after everything that a container has written so far.
    pub(crate) async fn end_of_output(&self, name: &str) -> LogPosition {
        let mut end = LogPosition::default();
        copy_new(self.engine.read_log(name, Extent::Stored), &mut end, |_, _, _| {}).await;
        end
    }

    /// Stores where the output of this run of the pod begins in the log of a container that is reused. The borrower already has the
    /// lines before that, so a restarted node must not copy them again.
    pub(crate) async fn save_start_of_output(&self, name: &str, prefix: &str) {
        let start = serde_json::to_vec(&self.end_of_output(name).await).unwrap_or_default();
        let saving_start = tokio::fs::write(start_file(&self.folder, name), start);
        let saving_prefix = tokio::fs::write(prefix_file(&self.folder, name), prefix);
        if let Err(error) = tokio::try_join!(saving_start, saving_prefix) {
            tracing::debug!(name, %error, "cannot save the start of a container's log");
        }
    }

    /// Returns the position that an earlier run of the node has saved, or else the start of the container's log.
    pub(crate) async fn saved_start_of_output(&self, name: &str) -> LogPosition {
        saved_start(&self.folder, name).await
    }

    /// Copies the output of a container, from a position until the container has `ended`.
    pub(crate) async fn copy_output(&self, name: &str, prefix: &str, from: LogPosition, ended: &CancellationToken) {
        let lines = |stream| Lines::with_prefix(Arc::clone(&self.logs), stream, prefix);
        let mut stdout = lines(LogStream::Stdout);
        let mut stderr = lines(LogStream::Stderr);
        let write = |stream, text: &[u8], position| {
            if stream == LogStream::Stderr { &mut stderr } else { &mut stdout }.write(text);
            self.log_positions.lock().insert(name.to_owned(), position);
        };
        follow(|extent| self.engine.read_log(name, extent), from, ended, write).await;
        self.log_positions.lock().remove(name);
    }
}

impl Engine {
    /// Copies to `logs` what the kept containers of a pod have written in the run that has just been stopped. This is
    /// for a pod from before a restart of the node, whose output nothing has followed.
    pub(crate) async fn recover_output(&self, id: &str, members: &BTreeSet<String>, logs: &Arc<Logs>) {
        let folder = self.pod_folder(id);
        for name in members {
            let Ok(prefix) = tokio::fs::read_to_string(prefix_file(&folder, name)).await else { continue };
            let mut stdout = Lines::with_prefix(Arc::clone(logs), LogStream::Stdout, &prefix);
            let mut stderr = Lines::with_prefix(Arc::clone(logs), LogStream::Stderr, &prefix);
            let write = |stream, text: &[u8], _| {
                if stream == LogStream::Stderr { &mut stderr } else { &mut stdout }.write(text);
            };
            let mut position = saved_start(&folder, name).await;
            let copying = copy_new(self.read_log(name, Extent::Stored), &mut position, write);
            let _ = timeout(WHOLE_LOG_TIMEOUT, copying).await;
        }
    }

    /// Notes that the output of a stopped pod has been passed on, so that another stop doesn't repeat it.
    pub(crate) async fn close_output(&self, id: &str, members: &BTreeSet<String>) {
        for name in members {
            let _ = tokio::fs::remove_file(prefix_file(&self.pod_folder(id), name)).await;
        }
    }

    /// Always starts at the beginning of the engine's log, which is short. Its filter by time would lose lines if the clock was set back.
    fn read_log(&self, name: &str, extent: Extent) -> impl Stream<Item = LogOutput> {
        let options = LogsOptionsBuilder::default().stdout(true).stderr(true).timestamps(true);
        let options = options.follow(extent == Extent::StoredAndFuture).build();
        let log = self.docker.logs(name, Some(options)).scan((), |(), entry| future::ready(entry.ok()));
        // Once a container has exited, Podman 4 drops random lines from the streams that follow its log.
        if extent == Extent::StoredAndFuture && !self.profile().is_docker {
            return Box::pin(while_running(log, move || self.runs(name))).left_stream();
        }
        log.right_stream()
    }
}

/// Passes on the entries that have arrived before their container has exited.
fn while_running<F: Future<Output = bool>>(
    log: impl Stream<Item = LogOutput>,
    runs: impl Fn() -> F,
) -> impl Stream<Item = LogOutput> {
    let batches = log.ready_chunks(MAX_UNCONFIRMED).take_while(move |_| runs());
    batches.flat_map(futures::stream::iter)
}

fn start_file(folder: &Path, name: &str) -> PathBuf {
    folder.join(format!("{name}.log-start"))
}

/// Returns the file with the start of a container's lines. It exists until the run has been stopped.
fn prefix_file(folder: &Path, name: &str) -> PathBuf {
    folder.join(format!("{name}.log-prefix"))
}

async fn saved_start(folder: &Path, name: &str) -> LogPosition {
    let Ok(saved) = tokio::fs::read(start_file(folder, name)).await else { return LogPosition::default() };
    serde_json::from_slice(&saved).unwrap_or_default()
}

/// Passes each entry of a log to `write` once. Engines may close a stream early, or never.
async fn follow<S: Stream<Item = LogOutput>>(
    open: impl Fn(Extent) -> S,
    mut position: LogPosition,
    ended: &CancellationToken,
    mut write: impl FnMut(LogStream, &[u8], LogPosition),
) {
    let following = async {
        loop {
            copy_new(open(Extent::StoredAndFuture), &mut position, &mut write).await;
            if timeout(RETRY_PAUSE, ended.cancelled()).await.is_ok() {
                return;
            }
        }
    };
    tokio::select! {
        () = following => {}
        () = ended.cancelled().then(|()| sleep(LAST_LINES_TIMEOUT)) => {}
    }
    // A stream that was closed early looks like a complete one.
    let _ = timeout(WHOLE_LOG_TIMEOUT, copy_new(open(Extent::Stored), &mut position, &mut write)).await;
}

/// Reads a log from its beginning, and passes on the entries after `position`.
async fn copy_new(
    log: impl Stream<Item = LogOutput>,
    position: &mut LogPosition,
    mut write: impl FnMut(LogStream, &[u8], LogPosition),
) {
    let mut log = pin!(log);
    let mut reading = Reading::after(*position);
    while let Some(entry) = log.next().await {
        if let Some((stream, text)) = reading.new_text(&entry) {
            *position = reading.position();
            write(stream, text, *position);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures::stream;

    use super::*;

    fn log(lines: usize) -> impl Stream<Item = LogOutput> {
        let entry = |number| LogOutput::StdOut { message: format!("2026-01-02T03:04:0{number}Z {number}").into() };
        stream::iter((1..=lines).map(entry))
    }

    #[tokio::test(start_paused = true)]
    async fn lines_written_while_no_stream_is_open_are_copied() {
        let ended = CancellationToken::new();
        let requests = Cell::new(0);
        let mut copied = Vec::new();
        let open = |_| {
            requests.set(requests.get() + 1);
            if requests.get() == 2 {
                ended.cancel();
            }
            log(2 * requests.get())
        };
        follow(open, LogPosition::default(), &ended, |_, text, _| copied.extend_from_slice(text)).await;
        assert_eq!(copied, b"123456");
    }

    #[tokio::test(start_paused = true)]
    async fn stream_with_gaps_after_the_exit_is_replaced_by_the_stored_log() {
        let ended = CancellationToken::new();
        ended.cancel();
        let mut copied = Vec::new();
        let open = |extent| match extent {
            Extent::StoredAndFuture => while_running(log(4).skip(2), || future::ready(false)).left_stream(),
            Extent::Stored => log(4).right_stream(),
        };
        follow(open, LogPosition::default(), &ended, |_, text, _| copied.extend_from_slice(text)).await;
        assert_eq!(copied, b"1234");
    }

    #[tokio::test(start_paused = true)]
    async fn copy_ends_even_if_the_engine_keeps_the_stream_open() {
        let ended = CancellationToken::new();
        let mut copied = Vec::new();
        let open = |extent| {
            ended.cancel();
            log(if extent == Extent::Stored { 3 } else { 2 }).chain(stream::pending())
        };
        follow(open, LogPosition::default(), &ended, |_, text, _| copied.extend_from_slice(text)).await;
        assert_eq!(copied, b"123");
    }
}
