//! The remote end of a contract, across its restarts.
//!
//! When a node crashes, its streams look alive until the transport notices, and over a relay for longer. So each end
//! sends the number of its current run with each stream. When the remote end reports a new run, the streams to the
//! previous one are cut: pending requests fail at once, and their slots are free.

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::messages::RunNumber;

/// The state of the remote end.
pub(super) struct RemoteEnd {
    current: Mutex<CurrentRun>,
    /// Cancelled when the contract's router is removed.
    stop: CancellationToken,
}

struct CurrentRun {
    run_number: Option<RunNumber>,
    /// Cancelled when the remote end reports a new run.
    token: CancellationToken,
}

impl RemoteEnd {
    pub(super) fn new(stop: &CancellationToken) -> Self {
        let current = CurrentRun { run_number: None, token: stop.child_token() };
        Self { current: Mutex::new(current), stop: stop.clone() }
    }

    /// Returns a token that is cancelled when the last reported run has ended.
    pub(super) fn run_token(&self) -> CancellationToken {
        self.current.lock().token.clone()
    }

    /// Records the run that the remote end has just reported, and returns a token that is cancelled when that run has
    /// ended.
    pub(super) fn record_run(&self, run_number: RunNumber) -> CancellationToken {
        let mut current = self.current.lock();
        if current.run_number.replace(run_number).is_some_and(|before| before != run_number) {
            std::mem::replace(&mut current.token, self.stop.child_token()).cancel();
        }
        current.token.clone()
    }
}
