//! The status of a remote pod, as its node's kubelet would report it.

use k8s_openapi::{
    api::core::v1::{
        ContainerState as Written, ContainerStateRunning, ContainerStateTerminated, ContainerStateWaiting,
        ContainerStatus, Pod, PodCondition, PodStatus,
    },
    apimachinery::pkg::apis::meta::v1::Time,
    jiff::Timestamp,
};
use rear_proto::{
    pod::{ContainerEnd, ContainerReport, ContainerState, PodReport},
    workload::Cause,
};

use crate::pool::Progress;

/// Exit code of a program that was killed, as kubelets report it.
const KILLED: i32 = 137;
/// The conditions of a pod that its node sets. Others are set by other controllers.
pub(super) const CONDITIONS: [&str; 3] = ["Initialized", "Ready", "ContainersReady"];
/// Reason of the status of a pod that needs a machine of the cluster.
pub(super) const NEEDS_MACHINE: &str = "NeedsMachine";
/// Reason of the status of a pod that its provider doesn't run.
const NOT_READY: &str = "ProviderNotReady";

/// Returns the status of a pod from its progress and the last report of its provider.
pub(crate) fn of(
    pod: &Pod,
    address: &str,
    progress: &Progress,
    report: Option<&PodReport>,
    now: Timestamp,
) -> PodStatus {
    let spec = pod.spec.clone().unwrap_or_default();
    let before = pod.status.clone().unwrap_or_default();
    let delay = match progress {
        Progress::Starting(Some(reason)) => Some(reason.as_str()),
        Progress::Refused(reason) | Progress::Failed(reason) => Some(reason.text()),
        Progress::Starting(None) | Progress::Running | Progress::Succeeded => None,
    };
    let container = |name: &str, image: &str| {
        let report = report.and_then(|report| report.containers.iter().find(|container| container.name == name));
        let report = ContainerReport { name: name.to_owned(), ..completed(report, progress) };
        container_status(image, report, delay)
    };
    let of = |containers: &[k8s_openapi::api::core::v1::Container]| -> Vec<ContainerStatus> {
        containers.iter().map(|spec| container(&spec.name, spec.image.as_deref().unwrap_or_default())).collect()
    };
    let init = of(spec.init_containers.as_deref().unwrap_or_default());
    let containers = of(&spec.containers);
    let has_failed = matches!(progress, Progress::Failed(_));
    let phase = phase(&containers, spec.restart_policy.as_deref().unwrap_or("Always"), has_failed);
    let is_ready = phase == "Running" && *progress == Progress::Running && report.is_none_or(|report| report.is_ready);
    let is_initialized = phase != "Pending" || containers.iter().any(|container| container.started == Some(true));
    let mut conditions = before.conditions.clone().unwrap_or_default();
    let reason = (phase == "Succeeded" || phase == "Failed").then(|| "PodCompleted".to_owned());
    let passes_gates = missing_gates(pod).next().is_none();
    for (name, holds) in CONDITIONS.into_iter().zip([is_initialized, is_ready && passes_gates, is_ready]) {
        set(&mut conditions, name, holds, reason.clone(), now);
    }
    PodStatus {
        phase: Some(phase.to_owned()),
        conditions: Some(conditions),
        host_ip: Some(address.to_owned()),
        start_time: before.start_time.clone().or(Some(Time(now))),
        container_statuses: Some(containers),
        init_container_statuses: Some(init).filter(|init| !init.is_empty()),
        message: delay.filter(|_| phase == "Pending").map(str::to_owned),
        reason: delay.filter(|_| phase == "Pending").map(|_| NOT_READY.to_owned()),
        qos_class: before.qos_class,
        ..PodStatus::default()
    }
}

/// Returns the status of a DaemonSet's pod that its node doesn't run: as if it ran. While a pod isn't available, its controller stops
/// updates on the real machines, and some networks keep all other pods away from the node.
pub(crate) fn as_if_running(pod: &Pod, address: &str, needs_machine: bool, why: &str, now: Timestamp) -> PodStatus {
    let mut status = of(pod, address, &Progress::Running, None, now);
    status.reason = Some(if needs_machine { NEEDS_MACHINE } else { NOT_READY }.to_owned());
    status.message = Some(format!(
        "Tombolo reports this pod as running so that it doesn't block updates of its DaemonSet, but the pod doesn't \
         really run on this virtual node: {why}"
    ));
    status
}

/// Returns the readiness gates of a pod whose conditions don't hold.
pub(crate) fn missing_gates(pod: &Pod) -> impl Iterator<Item = &str> {
    let conditions = || pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let gates = pod.spec.iter().flat_map(|spec| spec.readiness_gates.iter().flatten());
    let gates = gates.map(|gate| gate.condition_type.as_str());
    gates.filter(move |gate| !conditions().any(|condition| condition.type_ == **gate && condition.status == "True"))
}

/// Returns the phase that follows from the containers, as kubelets compute it; `has_failed` if none will start again.
fn phase(containers: &[ContainerStatus], restarts: &str, has_failed: bool) -> &'static str {
    let state = |status: &ContainerStatus| status.state.clone().unwrap_or_default();
    let has_ended = |status: &&ContainerStatus| state(status).terminated.is_some();
    let is_new = |status: &ContainerStatus| state(status).waiting.is_some() && status.last_state.is_none();
    let ended: Vec<_> = containers.iter().filter(has_ended).collect();
    if containers.iter().any(is_new) {
        return "Pending";
    }
    if ended.len() < containers.len() || restarts == "Always" {
        return "Running";
    }
    let succeeded = |status: &&ContainerStatus| state(status).terminated.is_some_and(|end| end.exit_code == 0);
    match ended.iter().all(succeeded) {
        true => "Succeeded",
        false if restarts == "Never" || has_failed => "Failed",
        false => "Running",
    }
}

/// Returns the state of a container as far as it follows from that of the pod: some providers report only this, and the last
/// report may be lost.
fn completed(report: Option<&ContainerReport>, progress: &Progress) -> ContainerReport {
    let known = report.cloned().unwrap_or_default();
    let ended = |code, reason: &str, message: &str| {
        let end =
            ContainerEnd { code, reason: reason.to_owned(), message: message.to_owned(), ..ContainerEnd::default() };
        ContainerReport { is_ready: false, state: ContainerState::Ended(end), ..known.clone() }
    };
    match (&known.state, progress) {
        (ContainerState::Ended(_), _) => known,
        (_, Progress::Succeeded) => ended(0, "Completed", ""),
        (_, Progress::Failed(reason)) => match reason.cause {
            Some(Cause::Exited(code)) => ended(code, "Error", reason.text()),
            Some(Cause::OutOfMemory) => ended(KILLED, "OOMKilled", reason.text()),
            _ => ended(1, "Error", reason.text()),
        },
        (_, Progress::Running) if report.is_none() => {
            let state = ContainerState::Running { since: 0 };
            ContainerReport { is_ready: true, has_started: true, state, ..known }
        }
        (_, Progress::Running | Progress::Starting(_) | Progress::Refused(_)) => known,
    }
}

fn container_status(image: &str, report: ContainerReport, delay: Option<&str>) -> ContainerStatus {
    let ContainerReport { name, image_id, is_ready, has_started, restarts, state, last_end } = report;
    let waiting = |reason: &str| Written {
        waiting: Some(ContainerStateWaiting { reason: Some(reason.to_owned()), message: delay.map(str::to_owned) }),
        ..Written::default()
    };
    let state = match state {
        ContainerState::Waiting { reason } => waiting(&reason),
        ContainerState::Running { since } => {
            Written { running: Some(ContainerStateRunning { started_at: time(since) }), ..Written::default() }
        }
        ContainerState::Ended(end) => terminated(&end),
    };
    ContainerStatus {
        name,
        image: image.to_owned(),
        image_id,
        ready: is_ready,
        started: Some(has_started),
        restart_count: i32::try_from(restarts).unwrap_or(i32::MAX),
        state: Some(state),
        last_state: last_end.as_ref().map(terminated),
        ..ContainerStatus::default()
    }
}

fn terminated(end: &ContainerEnd) -> Written {
    let some = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    let end = ContainerStateTerminated {
        exit_code: end.code,
        reason: some(&end.reason),
        message: some(&end.message),
        started_at: time(end.started),
        finished_at: time(end.ended),
        ..ContainerStateTerminated::default()
    };
    Written { terminated: Some(end), ..Written::default() }
}

fn time(seconds: i64) -> Option<Time> {
    Timestamp::from_second(seconds).ok().filter(|_| seconds > 0).map(Time)
}

/// Sets a condition. Its time changes only with its status.
fn set(conditions: &mut Vec<PodCondition>, name: &str, holds: bool, reason: Option<String>, now: Timestamp) {
    let status = if holds { "True" } else { "False" };
    let reason = if holds && name != "Initialized" { None } else { reason };
    match conditions.iter_mut().find(|condition| condition.type_ == name) {
        Some(known) if known.status == status => known.reason = reason,
        Some(known) => {
            (known.status, known.reason, known.last_transition_time) = (status.to_owned(), reason, Some(Time(now)));
        }
        None => conditions.push(PodCondition {
            type_: name.to_owned(),
            status: status.to_owned(),
            reason,
            last_transition_time: Some(Time(now)),
            ..PodCondition::default()
        }),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use rear_proto::workload::Reason;
    use serde_json::json;

    use super::*;

    fn status(restarts: &str, progress: &Progress, state: Option<ContainerState>) -> PodStatus {
        let spec = json!({"restartPolicy": restarts, "containers": [{"name": "web", "image": "nginx"}]});
        let pod: Pod = serde_json::from_value(json!({"metadata": {}, "spec": spec})).unwrap();
        let report = state.map(|state| {
            let container = ContainerReport { name: "web".to_owned(), state, ..ContainerReport::default() };
            PodReport { is_ready: true, containers: vec![container] }
        });
        of(&pod, "10.0.0.1", progress, report.as_ref(), Timestamp::UNIX_EPOCH)
    }

    fn ended(code: i32) -> Option<ContainerState> {
        Some(ContainerState::Ended(ContainerEnd { code, ..ContainerEnd::default() }))
    }

    fn phase(status: &PodStatus) -> (&str, bool) {
        let ready = status.conditions.iter().flatten().find(|condition| condition.type_ == "Ready").unwrap();
        (status.phase.as_deref().unwrap(), ready.status == "True")
    }

    #[test]
    fn pod_runs_only_when_its_containers_run_at_the_provider() {
        assert_eq!(phase(&status("Always", &Progress::Starting(None), None)), ("Pending", false));
        let running = Some(ContainerState::Running { since: 1 });
        assert_eq!(phase(&status("Always", &Progress::Starting(None), running.clone())), ("Running", false));
        assert_eq!(phase(&status("Always", &Progress::Running, running)), ("Running", true));
    }

    #[test]
    fn pod_that_a_provider_refuses_stays_pending_with_the_reason() {
        let status = status("Always", &Progress::Refused("cannot get image 'nginx'".into()), None);
        assert_eq!(phase(&status), ("Pending", false));
        let waiting = status.container_statuses.unwrap()[0].state.clone().unwrap().waiting.unwrap();
        assert_eq!(waiting.message.unwrap(), "cannot get image 'nginx'");
    }

    #[test]
    fn end_of_a_pod_counts_without_a_report_about_its_containers() {
        let failed = Progress::Failed(Reason::new(Cause::Exited(3), "crashed"));
        let status = status("Never", &failed, None);
        assert_eq!(phase(&status), ("Failed", false));
        let end = status.container_statuses.unwrap()[0].state.clone().unwrap().terminated.unwrap();
        assert_eq!(end.exit_code, 3);
        let running = Some(ContainerState::Running { since: 1 });
        assert_eq!(phase(&self::status("OnFailure", &Progress::Succeeded, running.clone())).0, "Succeeded");
        assert_eq!(phase(&self::status("OnFailure", &failed, running.clone())).0, "Failed");
        assert_eq!(phase(&self::status("Always", &failed, running)).0, "Running", "it starts again");
    }

    #[test]
    fn pod_is_ready_only_once_its_readiness_gates_hold() {
        let of = |gate: &str| {
            let spec =
                json!({"containers": [{"name": "web"}], "readinessGates": [{"conditionType": "example.com/ready"}]});
            let conditions = json!([{"type": "example.com/ready", "status": gate}]);
            let pod = json!({"metadata": {}, "spec": spec, "status": {"conditions": conditions}});
            let pod = serde_json::from_value(pod).unwrap();
            let status = of(&pod, "10.0.0.1", &Progress::Running, None, Timestamp::UNIX_EPOCH);
            let holds = |name: &str| {
                status
                    .conditions
                    .iter()
                    .flatten()
                    .any(|condition| condition.type_ == name && condition.status == "True")
            };
            (holds("ContainersReady"), holds("Ready"))
        };
        assert_eq!((of("False"), of("True")), ((true, false), (true, true)));
    }

    #[test]
    fn ends_of_containers_count_as_in_a_kubelet() {
        let of = |restarts, code| phase(&status(restarts, &Progress::Running, ended(code))).0.to_owned();
        assert_eq!([of("Never", 0), of("Never", 3), of("OnFailure", 3)], ["Succeeded", "Failed", "Running"]);
        assert_eq!([of("OnFailure", 0), of("Always", 0)], ["Succeeded", "Running"]);
    }
}
