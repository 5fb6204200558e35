//! Runs this node's own commands in a borrower's container.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::api::{AttachParams, AttachedProcess};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use super::Cluster;
use super::own_pods::Key;
use crate::pod::program;
use crate::volumes::inside::COMMAND;

/// Bytes that are passed on at once.
pub(crate) const PIECE: usize = 256 << 10;
/// The most bytes of a command's errors, or of its short output, that are kept.
const MAX_TEXT: u64 = 4096;
/// Time limit for a command with a short output. It may visit a million files.
const TIMEOUT: Duration = Duration::from_secs(300);

/// A command that runs. Dropping it closes its streams.
pub(crate) struct Command {
    pub(crate) input: Box<dyn AsyncWrite + Send + Unpin>,
    pub(crate) output: Box<dyn AsyncRead + Send + Unpin>,
    /// Completes after the output has been read; with the messages of a command that has failed.
    pub(crate) end: AbortOnDropHandle<Result<(), String>>,
    /// Its errors so far.
    pub(crate) messages: watch::Receiver<String>,
    _process: AttachedProcess,
}

/// Returns the command for a verb of this program, if a container has it.
pub(crate) fn own_command(pod: &Pod, container: &str, words: &[&str]) -> Option<Vec<String>> {
    let spec = pod.spec.as_ref()?;
    let found =
        spec.init_containers.iter().flatten().chain(&spec.containers).find(|candidate| candidate.name == container)?;
    program::has_program(found).then(|| program::command(&[&[COMMAND], words].concat()))
}

/// Returns whether a container of a pod is running.
pub(crate) fn is_running(pod: &Pod, container: &str) -> bool {
    let all =
        pod.status.iter().flat_map(|status| status.init_container_statuses.iter().chain(&status.container_statuses));
    all.flatten()
        .any(|status| status.name == container && status.state.as_ref().is_some_and(|state| state.running.is_some()))
}

impl Cluster {
    pub(crate) async fn exec(
        &self,
        key: &Key,
        container: &str,
        words: Vec<String>,
        has_input: bool,
    ) -> Option<Command> {
        let streams = AttachParams::default().container(container).stdin(has_input);
        let streams = streams.max_stdin_buf_size(PIECE).max_stdout_buf_size(PIECE);
        let started = self.api::<Pod>(&key.0).exec(&key.1, words, &streams).await;
        let mut process =
            started.inspect_err(|error| tracing::debug!(pod = key.1, %error, "cannot run a command")).ok()?;
        let mut errors = process.stderr()?;
        let status = process.take_status()?;
        let (collected, messages) = watch::channel(String::new());
        let end = driver::tasks::spawn(async move {
            let mut start = (&mut errors).take(MAX_TEXT);
            let mut piece = [0; 1024];
            while let Ok(length @ 1..) = start.read(&mut piece).await {
                collected.send_modify(|text| text.push_str(&String::from_utf8_lossy(&piece[..length])));
            }
            let _ = tokio::io::copy(&mut errors, &mut tokio::io::sink()).await;
            let text = collected.borrow().clone();
            match status.await {
                Some(status) if status.status.as_deref() == Some("Success") => Ok(()),
                _ if !text.is_empty() => Err(text),
                status => Err(status.and_then(|status| status.message).unwrap_or_default()),
            }
        });
        Some(Command {
            input: process.stdin().map_or_else(|| Box::new(tokio::io::sink()) as _, |input| Box::new(input) as _),
            output: Box::new(process.stdout()?),
            end: AbortOnDropHandle::new(end),
            messages,
            _process: process,
        })
    }

    /// Returns the short output of a command, and whether it has succeeded.
    pub(crate) async fn output_of(&self, key: &Key, container: &str, words: Vec<String>) -> Option<(String, bool)> {
        let running = async {
            let mut command = self.exec(key, container, words, false).await?;
            let mut text = String::new();
            (&mut command.output).take(MAX_TEXT).read_to_string(&mut text).await.ok()?;
            Some((text, (&mut command.end).await.ok()?.is_ok()))
        };
        tokio::time::timeout(TIMEOUT, running).await.ok()?
    }
}
