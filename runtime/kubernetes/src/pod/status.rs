//! The status of a workload, as it follows from that of its pod.

use driver::{Cause, Reason, Status};
use k8s_openapi::api::core::v1::{ContainerState, ContainerStatus, Pod, PodStatus};
use kernel::Span;

/// Time until the kubelet tries again: it doesn't tell the exact one.
const BACKOFF_PAUSE: Span = Span::secs(10);
/// Reasons for which the kubelet never gets an image.
const FINAL: [&str; 2] = ["ErrImageNeverPull", "InvalidImageName"];
/// Parts of a message that another attempt doesn't change: of a registry, or about an image that runs as root.
const LASTING: [&str; 5] = ["not found", "manifest unknown", "does not exist", "no match for platform", "runAsNonRoot"];

/// Reason for the end of a container that the kubelet no longer finds.
const REMOVED: &str = "ContainerStatusUnknown";

/// The meaning of a pod's status for its workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Meaning {
    /// The workload has this status.
    Status(Status),
    /// The cluster has ended the pod for reasons of its own, so that another one has to take its place.
    Lost(String),
}

/// Returns the status of a pod; `memory` names its limit.
pub(crate) fn of(pod: &Pod, memory: &str) -> Meaning {
    let status = pod.status.clone().unwrap_or_default();
    let phase = status.phase.as_deref().unwrap_or_default();
    let restarts = pod.spec.as_ref().is_some_and(|spec| spec.restart_policy.as_deref() == Some("Always"));
    // Before a machine is drained or removed, its pods end like others; a removed machine leaves only the condition.
    let is_disrupted = status
        .conditions
        .iter()
        .flatten()
        .any(|condition| condition.type_ == "DisruptionTarget" && condition.status == "True");
    let is_removed = pod.metadata.deletion_timestamp.is_some() || is_disrupted;
    if is_removed && (phase != "Succeeded" || restarts || is_disrupted || ran_when_deleted(pod, &status)) {
        return Meaning::Lost("the cluster is removing the workload's pod".to_owned());
    }
    match phase {
        "Succeeded" if restarts => Meaning::Lost("the cluster has ended the workload's pod".to_owned()),
        "Succeeded" => Meaning::Status(Status::Succeeded),
        "Failed" => failed(&status, memory),
        _ => Meaning::Status(unfinished(pod, &status, memory)),
    }
}

/// Returns whether a pod has ended only after its deletion. One that had ended before gets no grace period.
fn ran_when_deleted(pod: &Pod, status: &PodStatus) -> bool {
    let ended = containers(status)
        .filter_map(|container| container.state.as_ref()?.terminated.as_ref()?.finished_at.as_ref())
        .max();
    pod.metadata.deletion_grace_period_seconds > Some(0) || ended > pod.metadata.deletion_timestamp.as_ref()
}

/// Returns whether one of a pod's containers has run.
pub(crate) fn has_started(pod: &Pod) -> bool {
    let mut states = pod
        .status
        .iter()
        .flat_map(containers)
        .flat_map(|container| container.state.iter().chain(&container.last_state));
    states.any(|state| state.running.is_some() || state.terminated.is_some())
}

/// Returns whether a pod accepts connections.
pub(crate) fn is_ready(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_none() && pod.status.as_ref().is_some_and(has_ready)
}

/// Returns whether a pod has ended, or is ending.
pub(crate) fn has_ended(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_some() || has_finished(pod)
}

/// Returns whether all containers of a pod have exited, and none will restart.
pub(super) fn has_finished(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    matches!(phase, Some("Succeeded" | "Failed"))
}

fn has_ready(status: &PodStatus) -> bool {
    status.conditions.iter().flatten().any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

/// Returns whether all containers of a pod have run and ended.
pub(crate) fn has_terminated(pod: &Pod) -> bool {
    let statuses = pod.status.as_ref().and_then(|status| status.container_statuses.as_ref());
    let has_ended = |status: &ContainerStatus| {
        let is_terminated = |state: &Option<ContainerState>| state.as_ref()?.terminated.clone();
        // Kubelets report a removed container of a deleted pod as one that waits for its next start.
        let is_removed = || is_terminated(&status.last_state).is_some_and(|end| end.reason.as_deref() == Some(REMOVED));
        let is_waiting = status.state.as_ref().is_some_and(|state| state.waiting.is_some());
        is_terminated(&status.state).is_some() || (is_waiting && is_removed())
    };
    statuses.is_some_and(|statuses| !statuses.is_empty() && statuses.iter().all(has_ended))
}

fn failed(status: &PodStatus, memory: &str) -> Meaning {
    let message = status.message.clone().unwrap_or_default();
    match status.reason.as_deref() {
        Some("DeadlineExceeded") => {
            let reason = Reason::new(Cause::TimeLimit, "exceeded its time limit");
            return Meaning::Status(Status::Failed { reason });
        }
        // The kubelet evicts a pod that exceeds its own limits, and those that are in the way of others.
        Some("Evicted") if message.contains("exceeds the") || message.contains("exceeded its local") => {
            let reason = Reason::new(Cause::DiskLimit, "exceeded its disk limit");
            return Meaning::Status(Status::Failed { reason });
        }
        Some(reason) => return Meaning::Lost(format!("the cluster has ended the workload's pod: {reason}")),
        None => {}
    }
    let ended = containers(status).find_map(|container| failure(container, container.state.as_ref()?, memory));
    Meaning::Status(Status::Failed { reason: ended.unwrap_or_else(|| "the pod failed".into()) })
}

fn unfinished(pod: &Pod, status: &PodStatus, memory: &str) -> Status {
    for container in containers(status) {
        let state = container.state.clone().unwrap_or_default();
        let Some(waiting) = state.waiting else { continue };
        let why = waiting.reason.unwrap_or_default();
        let message = waiting.message.unwrap_or_default();
        let last = container.last_state.as_ref().and_then(|last| failure(container, last, memory));
        let reason = match why.as_str() {
            "CrashLoopBackOff" => last.unwrap_or_else(|| Reason::new(Cause::Exited(0), "finished successfully")),
            "ErrImagePull" | "ImagePullBackOff" | "ErrImageNeverPull" | "InvalidImageName" => Reason::new(
                Cause::NotStarted,
                format!("cannot get image '{}'{}", container.image, pull_problem(&message)),
            ),
            "CreateContainerConfigError" | "CreateContainerError" | "RunContainerError" => {
                cannot_start(container, &message)
            }
            "" | "ContainerCreating" | "PodInitializing" => continue,
            // The message may describe the provider's machine.
            _ => {
                let text = format!("cannot start container '{}': the cluster reports {why:.64}", container.name);
                return Status::BackingOff { reason: Reason::new(Cause::NotStarted, text), delay: BACKOFF_PAUSE };
            }
        };
        let is_final = FINAL.contains(&why.as_str()) || LASTING.iter().any(|part| message.contains(part));
        let is_crash = why == "CrashLoopBackOff";
        return if is_final && !is_crash {
            Status::Failed { reason }
        } else {
            Status::BackingOff { reason, delay: BACKOFF_PAUSE }
        };
    }
    if has_ready(status) {
        return Status::Running;
    }
    if has_no_room(status) {
        let reason = Reason::new(Cause::NotStarted, lacking(pod));
        return Status::BackingOff { reason, delay: BACKOFF_PAUSE };
    }
    Status::Starting
}

/// Returns the text for a pod without a machine: the scheduler's reason is the same for machines and volumes.
fn lacking(pod: &Pod) -> &'static str {
    let volumes = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten());
    if volumes.into_iter().any(|volume| volume.persistent_volume_claim.is_some()) {
        "the cluster has no volume for the pod's claims yet, or no machine with room for the pod"
    } else {
        "no machine of the cluster has room for the pod"
    }
}

/// Returns whether a pod has a machine.
pub(crate) fn is_bound(pod: &Pod) -> bool {
    pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some())
}

/// Returns the machine on which the scheduler keeps room for a pod that has none yet.
pub(crate) fn nomination(pod: &Pod) -> Option<&String> {
    pod.status.as_ref()?.nominated_node_name.as_ref().filter(|machine| !machine.is_empty())
}

/// Returns whether the scheduler is ending a pod to make room for another one.
pub(super) fn is_preempted(pod: &Pod) -> bool {
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    conditions.any(|condition| {
        condition.type_ == "DisruptionTarget"
            && condition.status == "True"
            && condition.reason.as_deref() == Some("PreemptionByScheduler")
    })
}

/// Returns whether the containers of a pod may be running.
pub(super) fn may_run(pod: &Pod) -> bool {
    has_started(pod) && !has_terminated(pod) && !has_finished(pod)
}

/// Returns whether the scheduler finds no machine for a pod.
pub(crate) fn is_unschedulable(pod: &Pod) -> bool {
    !is_bound(pod) && pod.status.as_ref().is_some_and(has_no_room)
}

fn has_no_room(status: &PodStatus) -> bool {
    let scheduled = status.conditions.iter().flatten().find(|condition| condition.type_ == "PodScheduled");
    scheduled
        .is_some_and(|condition| condition.status != "True" && condition.reason.as_deref() == Some("Unschedulable"))
}

fn containers(status: &PodStatus) -> impl Iterator<Item = &ContainerStatus> {
    status.init_container_statuses.iter().flatten().chain(status.container_statuses.iter().flatten())
}

/// Returns why a container has failed; `None` if it has not.
fn failure(container: &ContainerStatus, state: &ContainerState, memory: &str) -> Option<Reason> {
    let ended = state.terminated.as_ref()?;
    match (ended.exit_code, ended.reason.as_deref()) {
        (0, _) => None,
        (_, Some("StartError")) => Some(cannot_start(container, ended.message.as_deref().unwrap_or_default())),
        (_, Some("OOMKilled")) => {
            Some(Reason::new(Cause::OutOfMemory, format!("out of memory: its limit is {memory}")))
        }
        (code, _) => Some(Reason::new(Cause::Exited(code), format!("exited with code {code}"))),
    }
}

/// Returns the part of a runtime's error that is about the container's program. The rest may describe the provider's machine.
fn cannot_start(container: &ContainerStatus, message: &str) -> Reason {
    let about_program = ["exec: ", "executable file", "exec format error"].iter().find_map(|start| message.find(start));
    let why = about_program.map(|at| format!(": {:.200}", message[at..].trim_end_matches(": unknown")));
    Reason::new(Cause::NotStarted, format!("cannot start container '{}'{}", container.name, why.unwrap_or_default()))
}

/// Returns the explanation for a failed pull. The kubelet's own message may describe the provider's network.
fn pull_problem(message: &str) -> &'static str {
    let message = message.to_lowercase();
    let has = |parts: &[&str]| parts.iter().any(|part| message.contains(part));
    if has(&["toomanyrequests", "too many requests"]) {
        ": the pull rate limit of its registry has been reached: run `docker login` and pass --with-registry-auth"
    } else if has(&["invalid reference format"]) {
        ": that isn't a valid name of an image"
    } else if has(&["no match for platform", "no image found in"]) {
        ": it isn't built for the provider's architecture"
    } else if has(&["unauthorized", "access denied", "authentication required"]) {
        ": if the image is private, run `docker login` and pass --with-registry-auth, or set `imagePullSecrets`"
    } else if has(&["not found", "manifest unknown"]) {
        ": its registry has no such image"
    } else if has(&["no such host", "connection refused", "network is unreachable", "i/o timeout"]) {
        ": the provider can't reach its registry"
    } else {
        ""
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::{Value, json};

    use super::*;

    fn meaning(status: Value) -> Meaning {
        of(&serde_json::from_value(json!({"metadata": {}, "status": status})).unwrap(), "32 MiB")
    }

    fn failed(cause: Cause, reason: &str) -> Meaning {
        Meaning::Status(Status::Failed { reason: Reason::new(cause, reason) })
    }

    fn container(state: Value, last: Value) -> Value {
        json!([{"name": "web", "image": "shop/web:1", "imageID": "", "ready": false, "restartCount": 1,
            "state": state, "lastState": last}])
    }

    #[test]
    fn pod_runs_when_it_is_ready() {
        assert_eq!(meaning(json!({"phase": "Pending"})), Meaning::Status(Status::Starting));
        let ready = |status| json!({"phase": "Running", "conditions": [{"type": "Ready", "status": status}]});
        assert_eq!(meaning(ready("False")), Meaning::Status(Status::Starting));
        assert_eq!(meaning(ready("True")), Meaning::Status(Status::Running));
    }

    #[test]
    fn reasons_for_failures_are_those_of_other_drivers() {
        let killed = json!({"terminated": {"exitCode": 137, "reason": "OOMKilled"}});
        let statuses = container(killed.clone(), json!({}));
        assert_eq!(
            meaning(json!({"phase": "Failed", "containerStatuses": statuses})),
            failed(Cause::OutOfMemory, "out of memory: its limit is 32 MiB")
        );
        let crashed = json!({"terminated": {"exitCode": 3, "reason": "Error"}});
        let statuses = container(json!({"waiting": {"reason": "CrashLoopBackOff"}}), crashed);
        let reason = Reason::new(Cause::Exited(3), "exited with code 3");
        assert_eq!(
            meaning(json!({"phase": "Running", "containerStatuses": statuses})),
            Meaning::Status(Status::BackingOff { reason, delay: BACKOFF_PAUSE })
        );
        let waiting = json!({"waiting": {"reason": "ErrImagePull", "message": "docker.io/shop/web:1: not found"}});
        let statuses = container(waiting, json!({}));
        assert_eq!(
            meaning(json!({"phase": "Pending", "containerStatuses": statuses})),
            failed(Cause::NotStarted, "cannot get image 'shop/web:1': its registry has no such image")
        );
    }

    #[test]
    fn exit_with_zero_after_a_deletion_or_an_eviction_is_no_success() {
        let deleted = |grace: u32, ended: &str| {
            let statuses = container(json!({"terminated": {"exitCode": 0, "finishedAt": ended}}), json!({}));
            let metadata = json!({"deletionTimestamp": "2026-01-01T12:00:00Z", "deletionGracePeriodSeconds": grace});
            let pod = json!({"metadata": metadata, "status": {"phase": "Succeeded", "containerStatuses": statuses}});
            of(&serde_json::from_value(pod).unwrap(), "")
        };
        assert!(matches!(deleted(30, "2026-01-01T11:59:31Z"), Meaning::Lost(_)));
        assert!(matches!(deleted(0, "2026-01-01T12:00:01Z"), Meaning::Lost(_)));
        assert_eq!(deleted(0, "2026-01-01T11:00:00Z"), Meaning::Status(Status::Succeeded));
        let disrupted = json!([{"type": "DisruptionTarget", "status": "True"}]);
        assert!(matches!(meaning(json!({"phase": "Succeeded", "conditions": disrupted})), Meaning::Lost(_)));
    }

    #[test]
    fn removed_containers_have_terminated() {
        let of = |state: Value, last: Value| {
            let statuses = container(state, last);
            has_terminated(&serde_json::from_value(json!({"status": {"containerStatuses": statuses}})).unwrap())
        };
        let ended = |reason: &str| json!({"terminated": {"exitCode": 137, "reason": reason}});
        let waiting = || json!({"waiting": {"reason": "ContainerCreating"}});
        assert!(of(ended("Error"), json!({})));
        assert!(of(waiting(), ended("ContainerStatusUnknown")));
        assert!(!of(waiting(), ended("Error")), "it starts again");
        assert!(!of(json!({"running": {}}), ended("ContainerStatusUnknown")), "it has started again");
    }

    #[test]
    fn pods_that_the_cluster_ends_are_replaced_unless_they_exceed_a_limit() {
        let evicted = |message: &str| meaning(json!({"phase": "Failed", "reason": "Evicted", "message": message}));
        assert!(matches!(evicted("The node was low on resource: memory."), Meaning::Lost(_)));
        assert_eq!(
            evicted("Pod ephemeral local storage usage exceeds the total limit of containers 256Mi."),
            failed(Cause::DiskLimit, "exceeded its disk limit")
        );
        assert!(matches!(meaning(json!({"phase": "Failed", "reason": "NodeShutdown"})), Meaning::Lost(_)));
        let disrupted = json!([{"type": "DisruptionTarget", "status": "True"}]);
        assert!(matches!(meaning(json!({"phase": "Failed", "conditions": disrupted})), Meaning::Lost(_)));
    }

    #[test]
    fn rate_limit_has_its_own_reason() {
        let waiting = json!({"waiting": {"reason": "ErrImagePull", "message": "429 Too Many Requests"}});
        let found = meaning(json!({"phase": "Pending", "containerStatuses": container(waiting, json!({}))}));
        assert!(
            matches!(found, Meaning::Status(Status::BackingOff { reason, .. }) if reason.text().contains("rate limit"))
        );
    }
}
