//! Talks to the provider of a volume, across broken connections and restarts of either node.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use anyhow::{Context as _, anyhow, bail};
use clap::Args;
use daemon::{
    api::schema::{ApiError, VOLUME_PROTOCOL, Volume},
    clock::Stopwatch,
};
use futures::{FutureExt as _, future::LocalBoxFuture};
use kernel::Span;
use rear_proto::Code;
use volume_sync::{Error, Progress, Volumes};

use super::{meter, select};
use crate::{
    cells::Cell as _,
    cli::{
        Global,
        client::{Client, patient::is_restarting},
        terminal,
    },
    signals,
};

const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Shorter failures aren't worth a line. For example, the previous command's access takes a moment to end.
const QUIET_GRACE: Span = Span::secs(5);
/// Longer than the daemon's own deadlines for opening a stream.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(100);

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct Patience {
    /// How long to keep retrying while the provider or this node is unreachable
    #[arg(long, value_name = "SPAN", default_value = "5m")]
    pub(crate) timeout: Span,
}

impl Patience {
    /// Repeats an attempt until it succeeds, fails permanently, or has made no progress for too long.
    pub(super) async fn retry<T>(
        self,
        global: &Global,
        action: &str,
        mut attempt: impl AsyncFnMut(&Client, &Progress) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let mut failing_since = None;
        let mut last_reason = String::new();
        loop {
            let progress = Progress::default();
            let status = || meter::describe(action, daemon::volumes::progress(&progress));
            // A restarted daemon may have another port.
            let work = Box::pin(async { attempt(&Client::find(global)?, &progress).await });
            let error = match meter::showing(status, work).await {
                Err(error) if is_transient(&error) => error,
                result => return result,
            };
            if progress.sent.load(Relaxed) > 0 && matches!(error.downcast_ref(), Some(Error::Disconnected)) {
                failing_since = None;
            }
            // Only the text is kept, since a broken pipe among the causes would count as success.
            let reason =
                error.downcast_ref().map_or_else(|| error.to_string(), |error: &ApiError| error.detail.clone()).cell();
            let left = self.timeout.minus(Span::from_std(failing_since.get_or_insert_with(Stopwatch::start).elapsed()));
            if left == Span::ZERO {
                bail!("{reason}; gave up after {}, so repeat the command later", self.timeout);
            }
            if reason != last_reason && self.timeout.minus(left) >= QUIET_GRACE {
                terminal::eprint_line(&format!("{}: {reason}; retrying for up to {}", action.cell(), left.rounded()));
                last_reason = reason;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

fn is_transient(error: &anyhow::Error) -> bool {
    let code = error.downcast_ref().and_then(ApiError::code);
    matches!(code, Some(Code::Unavailable | Code::Timeout | Code::Overloaded))
        || error.downcast_ref().is_some_and(Error::is_transient)
        || is_restarting(error)
}

/// Opens a stream to a volume and the others of its workload.
pub(super) async fn connect(client: &Client, volume: &Volume, writes: bool) -> anyhow::Result<Volumes> {
    let path = select::path(volume)?.push("stream").with_query("write", &writes.to_string())?;
    let headers = [("connection", "upgrade".to_owned()), ("upgrade", VOLUME_PROTOCOL.to_owned())];
    let upgraded = tokio::time::timeout(CONNECT_TIMEOUT, client.upgrade(path, headers)).await;
    Ok(Volumes::connect(upgraded.context("the daemon did not answer: check its log, then restart it")??))
}

/// Ends a command with an error at Ctrl-C, so that it removes its temporary files.
pub(crate) fn interruptible<'a>(
    command: impl Future<Output = anyhow::Result<()>> + 'a,
) -> LocalBoxFuture<'a, anyhow::Result<()>> {
    let command = Box::pin(command);
    async move {
        let signal = signals::termination()?;
        tokio::select! {
            result = command => result,
            _ = signal => Err(anyhow!("interrupted before the copy was complete: repeat the command to finish it")),
        }
    }
    .boxed_local()
}
