//! The spare stream of one end of a contract: opened and authenticated before it is needed.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::timeout;
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

use super::{failure::Failure, metered::MeteredStream, secure::Secure};

/// The stream, once it is wanted; `None` if it has expired before. It has a box, since idle contracts keep their ended task.
pub(super) type Outcome = Result<Option<Box<Secure<MeteredStream>>>, Failure>;

/// The task that holds the spare stream, if there is one.
#[derive(Default)]
pub(super) struct Spare(Mutex<Option<(AbortOnDropHandle<Outcome>, Signals)>>);

/// The signals between that task and requests. Each is given by cancelling its token.
#[derive(Clone, Default)]
pub(super) struct Signals {
    /// The handshake has ended, or failed.
    pub(super) opened: CancellationToken,
    /// A request waits for the stream.
    pub(super) wanted: CancellationToken,
}

impl Spare {
    /// Starts the task, unless one is running.
    pub(super) fn fill(&self, spawn: impl FnOnce(Signals) -> AbortOnDropHandle<Outcome>) {
        let mut holder = self.0.lock();
        if holder.as_ref().is_none_or(|(task, _)| task.is_finished()) {
            let signals = Signals::default();
            *holder = Some((spawn(signals.clone()), signals));
        }
    }

    /// Returns whether a handshake is still under way after this time.
    pub(super) async fn takes_longer_than(&self, limit: Duration) -> bool {
        let Some(opened) = self.0.lock().as_ref().map(|(_, signals)| signals.opened.clone()) else { return false };
        timeout(limit, opened.cancelled()).await.is_err()
    }

    /// Takes the stream. Waits for one that is being opened, since a new one would take longer.
    pub(super) async fn take(&self) -> Outcome {
        let Some((task, signals)) = self.0.lock().take() else { return Ok(None) };
        let is_opening = !signals.opened.is_cancelled();
        signals.wanted.cancel();
        match task.await {
            // A second try would only double the wait.
            Ok(Err(failure @ (Failure::Unreachable(_) | Failure::Timeout))) if is_opening => Err(failure),
            Ok(Err(_)) | Err(_) => Ok(None),
            Ok(Ok(stream)) => Ok(stream),
        }
    }
}
