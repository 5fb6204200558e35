//! Decides about one pod on a virtual node, from its start to its end.
//!
//! ```text
//!  bound ─► started ─► status follows the provider ─► deleted ─► stopped at the provider ─► confirmed to the cluster
//!              ▲              │ refused
//!              └─── pause ◄───┘
//! ```
//! An action may fail: the next decision repeats it.
//!
//! The agent repeats a stop until the provider confirms it, but forgets that with a restart. The cluster remembers it: by the pod,
//! which stays until the confirmation, or by an annotation of the node if the cluster has removed the pod before.

use std::sync::Arc;

use k8s_openapi::api::core::v1::{Pod, PodStatus};
use kernel::{Backoff, Span, Time};
use kube::{Resource as _, ResourceExt as _};
use orchestrator::intent::Constraints;
use rear_proto::{
    pod::PodReport,
    workload::{Cause, Reason},
};

use super::status;
use crate::{
    capacity_request::{capacity_request, check},
    objects::{belongs_to_daemon_set, has_ended, is_ready, timestamp},
    pool::Progress,
};

/// The pauses before a pod that its provider has refused is tried again, as kubelets wait after a crash.
const BACKOFF: Backoff = Backoff { first: Span::secs(10), longest: Span::secs(300) };
/// A pod that has run for this long is tried again after the first pause.
const RUNS_WELL_AFTER: Span = Span::secs(600);
/// Interval at which the files of pods follow their ConfigMaps and Secrets: half of that of kubelets.
const REFRESH_INTERVAL: Span = Span::secs(30);
/// How long a pod that ran before this program started keeps its published status without a report.
const FIRST_REPORT_TIMEOUT: Span = Span::secs(5);

/// The facts on which decisions about a pod depend.
#[derive(Debug, Clone)]
pub(crate) struct Observed {
    /// The latest version of the pod, also after its removal.
    pub(crate) pod: Arc<Pod>,
    /// Whether the cluster has removed the pod.
    pub(crate) is_removed: bool,
    /// The progress of the pod's intent; `None` if there is none, and its provider runs nothing of it.
    pub(crate) progress: Option<Progress>,
    /// The last report of the provider.
    pub(crate) report: Option<PodReport>,
    /// Why the last [`Action::Start`] has failed.
    pub(crate) start_error: Option<Reason>,
    /// Whether this run of the program has stopped the pod since its last start, so that the agent waits for its provider.
    pub(crate) has_stopped: bool,
    /// Whether the node has the annotation for the stop.
    pub(crate) is_stop_stored: bool,
    /// Whether the pod may have files that follow ConfigMaps and Secrets.
    pub(crate) has_files: bool,
}

/// An action for a pod. Repeating it changes nothing.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Action {
    /// Submits the pod's intent, which runs it at its provider.
    Start,
    PublishStatus(Box<PodStatus>),
    /// Tells the owner of the pod why its provider doesn't run it.
    Warn(Reason),
    /// Deletes the pod, so that its controller replaces it.
    Evict,
    /// Sends the provider the files of the pod, if they have changed.
    RefreshFiles,
    /// Ends the pod at its provider.
    Stop,
    /// Ends a pod whose intent is gone: its provider may not have received the stop of an earlier run.
    StopAgain,
    /// Stores on the node that the pod has to end, because the cluster has removed the pod.
    StoreStop,
    /// Removes all traces of a pod that the cluster has removed.
    Forget,
    /// Tells the cluster that the pod has ended, which removes it.
    Confirm,
}

/// Decides about one pod.
#[derive(Debug)]
pub(crate) struct PodManager {
    /// The place for which the node's capacity was bought.
    place: Constraints,
    /// The address of the node.
    address: String,
    state: State,
    /// The refusals since the pod last ran well.
    refusals: u32,
    /// The last published status.
    published: Option<PodStatus>,
    /// When a pod that ran before needs a report.
    report_until: Option<Time>,
    refresh_at: Time,
    /// When the next decision is due without a change.
    wake_at: Option<Time>,
}

#[derive(Debug, Clone, PartialEq)]
enum State {
    /// It may have an intent of an earlier run of this program.
    Unknown,
    Started {
        since: Time,
    },
    /// Its provider doesn't run it.
    Refused {
        reason: Reason,
        retry_at: Time,
    },
}

impl PodManager {
    pub(crate) const fn new(place: Constraints, address: String) -> Self {
        Self {
            place,
            address,
            state: State::Unknown,
            refusals: 0,
            published: None,
            report_until: None,
            refresh_at: Time(0),
            wake_at: None,
        }
    }

    /// Returns when the next decision is due, unless something changes before.
    pub(crate) const fn wake_at(&self) -> Option<Time> {
        self.wake_at
    }

    /// Returns whether the pod has a workload at its provider, for logs and connections.
    pub(crate) const fn is_started(&self) -> bool {
        matches!(self.state, State::Started { .. })
    }

    /// Notes that the API server has not accepted the last status.
    pub(crate) fn forget_published(&mut self) {
        self.published = None;
    }

    /// Returns the next actions.
    pub(crate) fn decide(&mut self, now: Time, observed: &Observed) -> Vec<Action> {
        let Observed { pod, progress, start_error, .. } = observed;
        self.wake_at = None;
        if observed.is_removed || pod.meta().deletion_timestamp.is_some() {
            self.wake_at = Some(now + BACKOFF.first);
            return Self::stop(observed);
        }
        if has_ended(pod) {
            self.state = State::Started { since: now };
            return Vec::new();
        }
        let mut out = Vec::new();
        if matches!(&self.state, State::Refused { retry_at, .. } if *retry_at <= now) {
            if progress.is_some() {
                // Its next start needs a new intent.
                self.wake_at = Some(now + BACKOFF.first);
                return vec![Action::Stop];
            }
            self.state = State::Unknown;
        }
        let progress = match (&self.state, progress, start_error) {
            (State::Refused { reason, .. }, ..) => Progress::Refused(reason.clone()),
            (State::Started { .. }, None, Some(error)) => Progress::Refused(error.clone()),
            (State::Started { .. }, None, None) => {
                Progress::Refused("the intent that ran this pod no longer exists".into())
            }
            (State::Started { .. }, Some(progress), _) => progress.clone(),
            (State::Unknown, Some(progress), _) => {
                self.state = State::Started { since: now };
                progress.clone()
            }
            (State::Unknown, None, _) => match check(pod, &self.place) {
                Ok(()) => {
                    self.state = State::Started { since: now };
                    self.refresh_at = now + REFRESH_INTERVAL;
                    return vec![Action::Start];
                }
                Err(reason) => Progress::Refused(reason.into()),
            },
        };
        if !matches!(progress, Progress::Refused(_)) && self.awaits_report(now, observed) {
            return Vec::new();
        }
        let status = self.status(now, observed, &progress);
        let is_final = matches!(status.phase.as_deref(), Some("Failed" | "Succeeded"));
        if self.published.as_ref() != Some(&status) && pod.status.as_ref() != Some(&status) {
            self.published = Some(status.clone());
            out.push(Action::PublishStatus(Box::new(status)));
        }
        match progress {
            Progress::Refused(reason) | Progress::Failed(reason) if !is_final => {
                self.refuse(now, pod, reason, &mut out);
            }
            _ => self.refresh_files(now, observed, &mut out),
        }
        out
    }

    /// Returns the status of a pod that has not ended.
    fn status(&self, now: Time, observed: &Observed, progress: &Progress) -> PodStatus {
        let Observed { pod, report, .. } = observed;
        let published = pod.status.as_ref().filter(|_| belongs_to_daemon_set(pod));
        match progress {
            Progress::Refused(reason) if belongs_to_daemon_set(pod) => {
                let needs_machine = capacity_request(pod).is_err();
                status::as_if_running(pod, &self.address, needs_machine, reason.text(), timestamp(now))
            }
            // It seems to run until the next attempt has succeeded.
            Progress::Starting(_) if published.is_some_and(|status| status.reason.is_some() && is_ready(pod)) => {
                pod.status.clone().unwrap_or_default()
            }
            _ => status::of(pod, &self.address, progress, report.as_ref(), timestamp(now)),
        }
    }

    /// Returns the next actions for a pod that the cluster deletes.
    fn stop(observed: &Observed) -> Vec<Action> {
        let Observed { pod, is_removed, progress, has_stopped, is_stop_stored, .. } = observed;
        // An earlier run has published a start time with the first status.
        let has_started =
            |status: &PodStatus| status.start_time.is_some() && status.reason.as_deref() != Some(status::NEEDS_MACHINE);
        let has_run = *is_removed || pod.status.as_ref().is_some_and(has_started);
        match progress {
            Some(_) if *is_removed && !is_stop_stored => vec![Action::StoreStop, Action::Stop],
            Some(_) => vec![Action::Stop],
            None if has_run && !has_stopped => vec![Action::StopAgain],
            None if *is_removed => vec![Action::Forget],
            None => vec![Action::Confirm],
        }
    }

    /// Returns whether the pod has run before this program started, and its provider may still report about it. Without a
    /// report, its containers would seem to wait.
    fn awaits_report(&mut self, now: Time, observed: &Observed) -> bool {
        let has_run = observed.pod.status.as_ref().is_some_and(|status| status.container_statuses.is_some());
        let until = *self.report_until.get_or_insert(now + FIRST_REPORT_TIMEOUT);
        let awaits = has_run && self.published.is_none() && observed.report.is_none() && now < until;
        if awaits {
            self.wake_at = Some(until);
        }
        awaits
    }

    /// Handles a pod that its provider doesn't run: tries it again after a pause.
    fn refuse(&mut self, now: Time, pod: &Pod, reason: Reason, out: &mut Vec<Action>) {
        // The scheduler knows only its requests. Its replacement waits for a node that holds its limits.
        let is_too_large = reason.cause == Some(Cause::TooLarge) && !belongs_to_daemon_set(pod);
        if is_too_large && pod.owner_references().iter().any(|owner| owner.controller == Some(true)) {
            out.push(Action::Evict);
        }
        if let State::Refused { retry_at, .. } = &self.state {
            self.wake_at = Some(*retry_at);
            return;
        }
        // A pod that needs a machine never starts: its owner has read that.
        let is_known =
            pod.status.as_ref().is_some_and(|status| status.reason.as_deref() == Some(status::NEEDS_MACHINE));
        out.extend((!is_known).then(|| Action::Warn(reason.clone())));
        if matches!(self.state, State::Started { since } if now.since(since) >= RUNS_WELL_AFTER) {
            self.refusals = 0;
        }
        let retry_at = now + BACKOFF.wait(self.refusals);
        self.refusals = self.refusals.saturating_add(1);
        self.state = State::Refused { reason, retry_at };
        self.wake_at = Some(retry_at);
    }

    fn refresh_files(&mut self, now: Time, observed: &Observed, out: &mut Vec<Action>) {
        if !observed.has_files {
            return;
        }
        if self.refresh_at <= now {
            self.refresh_at = now + REFRESH_INTERVAL;
            out.push(Action::RefreshFiles);
        }
        self.wake_at = Some(self.refresh_at);
    }
}
