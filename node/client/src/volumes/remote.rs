//! Talks to the provider of a volume, across broken connections and restarts of either node.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use anyhow::{Context as _, bail};
use daemon_schema::{ApiError, CopyProgress, VOLUME_PROTOCOL, Volume};
use kernel::Span;
use rear_proto::Code;
use system::clock::Stopwatch;
use volume_sync::{Error, Progress, Volumes};

use super::meter;
use crate::{Client, error::is_restarting, routes, text::Cell as _, wait};

/// Shorter failures aren't worth a line. For example, the previous command's access takes a moment to end.
const QUIET_GRACE: Span = Span::secs(5);
/// Longer than the daemon's own deadlines for opening a stream.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(100);

/// How long to keep retrying while the provider or this node is unreachable.
#[derive(Debug, Clone, Copy)]
pub struct Patience {
    pub timeout: Span,
}

impl Patience {
    /// Enough for either node to restart.
    pub const FOR_RESTART: Self = Self { timeout: Span::secs(60) };

    /// Repeats an attempt until it succeeds, fails permanently, or has made no progress for too long.
    pub async fn retry<T>(
        self,
        client: &Client,
        action: &str,
        mut attempt: impl AsyncFnMut(&Client, &Progress) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let mut failing_since = None;
        let mut last_reason = String::new();
        wait::until(async || {
            let progress = Progress::default();
            let status = || {
                let (done_bytes, total_bytes) = (progress.compared.load(Relaxed), progress.total.load(Relaxed));
                meter::describe(action, CopyProgress { done_bytes, total_bytes })
            };
            // A restarted daemon may have another port.
            let work = Box::pin(async { attempt(&client.relocate()?, &progress).await });
            let error = match meter::showing(client, status, work).await {
                Err(error) if is_transient(&error) => error,
                result => return result.map(Some),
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
                client.step(&format!("{}: {reason}; retrying for up to {}", action.cell(), left.rounded()));
                last_reason = reason;
            }
            Ok(None)
        })
        .await
    }
}

fn is_transient(error: &anyhow::Error) -> bool {
    let code = error.downcast_ref().and_then(ApiError::code);
    matches!(code, Some(Code::Unavailable | Code::Timeout | Code::Overloaded))
        || error.downcast_ref().is_some_and(Error::is_transient)
        || is_restarting(error)
}

/// Opens a stream to a volume and the others of its workload.
pub async fn connect(client: &Client, volume: &Volume, writes: bool) -> anyhow::Result<Volumes> {
    let path = routes::volume_stream(&volume.id).with_query("write", writes);
    let headers = [("connection", "upgrade".to_owned()), ("upgrade", VOLUME_PROTOCOL.to_owned())];
    let upgraded = tokio::time::timeout(CONNECT_TIMEOUT, client.upgrade(path, headers)).await;
    Ok(Volumes::connect(upgraded.context("the daemon did not answer: check its log, then restart it")??))
}
