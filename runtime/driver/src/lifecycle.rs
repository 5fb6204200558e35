//! The life cycle of a workload, alike for all drivers: its status, reports, stop requests and restarts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kernel::{Backoff, Pauses, Span};
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use crate::spec::Restart;
use crate::{Cause, Event, Reason, StartError, Status};

/// Where the workloads of a driver report.
#[derive(Clone)]
pub struct Reports {
    /// The queue of the driver's caller.
    pub events: mpsc::Sender<Event>,
    /// While the driver shuts down, events are dropped if the queue is full.
    pub closing: CancellationToken,
}

/// State of one workload, shared between its driver and its task.
pub struct Lifecycle {
    id: String,
    status: watch::Sender<Status>,
    /// Grace period, once the caller has requested a stop.
    stop: watch::Sender<Option<Duration>>,
    /// Cancelled when everything is released and `Stopped` is on the queue.
    pub gone: CancellationToken,
    reports: Reports,
}

impl Lifecycle {
    /// Creates the state of a workload that is starting.
    pub fn new(id: String, reports: Reports) -> Self {
        let status = watch::Sender::new(Status::Starting);
        let stop = watch::Sender::new(None);
        Self { id, status, stop, gone: CancellationToken::new(), reports }
    }

    /// Returns the latest status.
    pub fn status(&self) -> Status {
        self.status.borrow().clone()
    }

    /// Requests a stop; a later request can only shorten the grace period.
    pub fn request_stop(&self, grace: Duration) {
        self.stop.send_if_modified(|order| {
            let shorter = order.is_none_or(|before| grace < before);
            if shorter {
                *order = Some(grace);
            }
            shorter
        });
    }

    /// Returns the grace period, present once a stop is requested; it may become shorter.
    pub fn stop_order(&self) -> watch::Receiver<Option<Duration>> {
        self.stop.subscribe()
    }

    /// Returns whether the driver shuts down.
    pub fn is_closing(&self) -> bool {
        self.reports.closing.is_cancelled()
    }

    /// Waits until the driver shuts down.
    pub async fn closing(&self) {
        self.reports.closing.cancelled().await;
    }

    /// Waits until a stop is requested.
    pub async fn stop_requested(&self) {
        let _ = self.stop_order().wait_for(Option::is_some).await;
    }

    /// Changes the status and reports it.
    pub async fn report(&self, status: Status) {
        self.status.send_replace(status.clone());
        let event = Event { id: self.id.clone(), status };
        tracing::debug!(id = %event.id, status = ?event.status, "workload status changed");
        tokio::select! {
            biased;
            _ = self.reports.events.send(event) => {}
            () = self.reports.closing.cancelled() => {}
        }
    }
}

/// Stops workloads, and returns when everything of them is released.
pub async fn stop_all<W>(workloads: Vec<Arc<W>>, lifecycle: impl Fn(&W) -> &Lifecycle, grace: Duration) {
    workloads.iter().for_each(|workload| lifecycle(workload).request_stop(grace));
    for workload in workloads {
        lifecycle(&workload).gone.cancelled().await;
    }
}

/// The workloads of a driver, by id.
pub struct Registry<W>(Mutex<Table<W>>);

struct Table<W> {
    workloads: BTreeMap<String, Arc<W>>,
    closed: bool,
}

impl<W> Default for Registry<W> {
    fn default() -> Self {
        Self(Mutex::new(Table { workloads: BTreeMap::new(), closed: false }))
    }
}

impl<W> Registry<W> {
    /// Returns a workload; `None` for an unknown id.
    pub fn get(&self, id: &str) -> Option<Arc<W>> {
        self.0.lock().workloads.get(id).cloned()
    }

    /// Adds a workload.
    ///
    /// # Errors
    /// If its id is taken, or the driver shuts down.
    pub fn insert(&self, id: &str, workload: &Arc<W>) -> Result<(), StartError> {
        let mut table = self.0.lock();
        if table.closed {
            return Err(StartError::ShuttingDown);
        }
        if table.workloads.contains_key(id) {
            return Err(StartError::AlreadyExists(id.to_owned()));
        }
        table.workloads.insert(id.to_owned(), Arc::clone(workload));
        Ok(())
    }

    /// Forgets a workload, whose id is free then.
    pub fn remove(&self, id: &str) {
        self.0.lock().workloads.remove(id);
    }

    /// Returns the workloads that `wanted` accepts.
    pub fn select(&self, wanted: impl Fn(&str, &W) -> bool) -> Vec<Arc<W>> {
        let table = self.0.lock();
        let found = table.workloads.iter().filter(|(id, workload)| wanted(id, workload));
        found.map(|(_, workload)| Arc::clone(workload)).collect()
    }

    /// Accepts no more workloads, and returns those that exist.
    pub fn close(&self) -> Vec<Arc<W>> {
        self.0.lock().closed = true;
        self.select(|_, _| true)
    }

    /// Returns the ids of workloads that have not ended by themselves.
    pub fn running(&self, lifecycle: impl Fn(&W) -> &Lifecycle) -> Vec<String> {
        let alive = self.select(|_, workload| !lifecycle(workload).status().has_ended());
        alive.iter().map(|workload| lifecycle(workload).id.clone()).collect()
    }
}

/// The result of one run of a program.
pub enum Ended {
    /// It ended successfully.
    Success,
    /// It failed; another run may succeed.
    Failure(Reason),
    /// It could not start, and a retry would not help.
    Final(String),
}

/// The settings of the back-off before a workload restarts.
#[derive(Debug, Clone, Copy)]
pub struct RestartTimes {
    /// The first wait; it doubles each time.
    pub first: Duration,
    /// The longest wait.
    pub longest: Duration,
    /// Running time after which the back-off starts from `first` again.
    pub well_after: Duration,
}

/// Decides whether and when a program restarts after it has ended.
pub struct Restarts {
    policy: Restart,
    well_after: Duration,
    pauses: Pauses,
}

impl Restarts {
    /// Creates the state before the first run.
    pub fn new(policy: Restart, times: RestartTimes) -> Self {
        let backoff = Backoff { first: Span::from_std(times.first), longest: Span::from_std(times.longest) };
        Self { policy, well_after: times.well_after, pauses: backoff.pauses() }
    }

    /// Returns the reason for a restart and the time until then.
    ///
    /// # Errors
    /// The final status, if the program doesn't restart.
    pub fn next(&mut self, ended: Ended, ran: Duration) -> Result<(Reason, Duration), Status> {
        let reason = match (ended, self.policy) {
            (Ended::Final(reason), _) => {
                return Err(Status::Failed { reason: Reason::new(Cause::NotStarted, reason) });
            }
            (Ended::Failure(reason), Restart::OnInterruption) if reason.cause == Some(Cause::Lost) => reason,
            (Ended::Failure(reason), Restart::Never | Restart::OnInterruption) => {
                return Err(Status::Failed { reason });
            }
            (Ended::Success, Restart::OnFailure | Restart::Never | Restart::OnInterruption) => {
                return Err(Status::Succeeded);
            }
            (Ended::Failure(reason), Restart::Always | Restart::OnFailure) => reason,
            (Ended::Success, Restart::Always) => Reason::new(Cause::Exited(0), "finished successfully"),
        };
        Ok((reason, self.pause(ran)))
    }

    /// Returns the time until a restart, whatever the policy.
    pub fn pause(&mut self, ran: Duration) -> Duration {
        if ran >= self.well_after {
            self.pauses.reset();
        }
        self.pauses.after_failure()
    }
}

/// Returns the status of a workload that starts again after this time.
pub fn backing_off(reason: Reason, after: Duration) -> Status {
    Status::BackingOff { reason, delay: Span::from_std(after) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_limit_and_start_again_after_a_long_run() {
        let seconds = Duration::from_secs;
        let backoff = RestartTimes { first: seconds(1), longest: seconds(4), well_after: seconds(60) };
        let mut restarts = Restarts::new(Restart::OnFailure, backoff);
        let mut pause = |ran| restarts.next(Ended::Failure("exited".into()), seconds(ran)).map(|(_, wait)| wait);
        assert_eq!([pause(0), pause(0), pause(0), pause(0)], [1, 2, 4, 4].map(|wait| Ok(seconds(wait))));
        assert_eq!([pause(60), pause(0)], [1, 2].map(|wait| Ok(seconds(wait))));
    }

    #[test]
    fn the_policy_decides_whether_a_program_restarts() {
        let backoff = RestartTimes { first: Duration::ZERO, longest: Duration::ZERO, well_after: Duration::ZERO };
        let restarts = |policy, ended| Restarts::new(policy, backoff).next(ended, Duration::ZERO).is_ok();
        let failure = || Ended::Failure("".into());
        assert_eq!(
            [Restart::Always, Restart::OnFailure, Restart::Never].map(|policy| restarts(policy, Ended::Success)),
            [true, false, false]
        );
        assert_eq!(
            [Restart::Always, Restart::OnFailure, Restart::Never].map(|policy| restarts(policy, failure())),
            [true, true, false]
        );
        let ends = [Ended::Success, failure(), Ended::Failure(Reason::new(Cause::Lost, "reboot"))];
        assert_eq!(ends.map(|ended| restarts(Restart::OnInterruption, ended)), [false, false, true]);
        assert!(!restarts(Restart::Always, Ended::Final(String::new())));
    }
}
