//! The states of a pod's containers, and the status of the pod that follows from them.

use std::time::Duration;

use driver::lifecycle::backing_off;
use driver::{Reason, Status};
use tokio::sync::watch;

/// State of one container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum State {
    /// Waits for others, or is being created.
    Starting,
    /// Runs, but must not get connections.
    Unready,
    /// Runs and gets connections.
    Ready,
    /// Has ended, and will restart.
    BackingOff { reason: Reason, after: Duration },
    /// Has ended for good; failed with a reason.
    Ended(Result<(), Reason>),
}

/// The states of all containers that make up the pod's status.
pub(crate) struct Board(watch::Sender<Vec<State>>);

impl Board {
    pub(crate) fn new(containers: usize) -> Self {
        Self(watch::Sender::new(vec![State::Starting; containers]))
    }

    pub(crate) fn set(&self, container: usize, state: State) {
        self.0.send_if_modified(|states| match states.get_mut(container) {
            Some(known) if *known != state => {
                *known = state;
                true
            }
            _ => false,
        });
    }

    pub(crate) fn follow(&self) -> watch::Receiver<Vec<State>> {
        self.0.subscribe()
    }
}

/// Returns the status of a pod.
pub(crate) fn status(states: &[State]) -> Status {
    let ended = |state: &State| matches!(state, State::Ended(_));
    if states.iter().all(ended) {
        let failed = states.iter().find_map(|state| match state {
            State::Ended(Err(reason)) => Some(reason.clone()),
            _ => None,
        });
        return failed.map_or(Status::Succeeded, |reason| Status::Failed { reason });
    }
    let back_off = states.iter().find_map(|state| match state {
        State::BackingOff { reason, after } => Some(backing_off(reason.clone(), *after)),
        _ => None,
    });
    back_off.unwrap_or_else(|| {
        let is_ready = |state: &State| matches!(state, State::Ready | State::Ended(_));
        if states.iter().all(is_ready) { Status::Running } else { Status::Starting }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pod_runs_when_all_containers_are_ready_and_ends_with_the_last() {
        use State::{BackingOff, Ended, Ready, Starting, Unready};
        let failed = |reason: &str| Ended(Err(reason.into()));
        assert_eq!(status(&[Ready, Starting]), Status::Starting);
        assert_eq!(status(&[Ready, Unready]), Status::Starting);
        assert_eq!(status(&[Ready, failed("x")]), Status::Running);
        let back_off = BackingOff { reason: "x".into(), after: Duration::from_secs(1) };
        assert_eq!(status(&[Ready, back_off]), backing_off("x".into(), Duration::from_secs(1)));
        assert_eq!(status(&[Ended(Ok(())), Ended(Ok(()))]), Status::Succeeded);
        assert_eq!(status(&[Ended(Ok(())), failed("x")]), Status::Failed { reason: "x".into() });
    }
}
