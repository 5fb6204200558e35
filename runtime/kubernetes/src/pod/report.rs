//! The state of a pod's containers for its borrower. Messages of the cluster are left out: they tell about its machines.

use k8s_openapi::api::core::v1::{
    ContainerState as Written, ContainerStateTerminated, ContainerStateWaiting, ContainerStatus, Pod,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use rear_proto::pod::{ContainerEnd, ContainerReport, ContainerState, PodReport};

use super::status;

/// Returns the report about a pod.
pub(crate) fn of(pod: &Pod) -> PodReport {
    let status = pod.status.clone().unwrap_or_default();
    let containers = [status.init_container_statuses, status.container_statuses].into_iter().flatten().flatten();
    let is_leaving = pod.metadata.deletion_timestamp.is_some();
    let container = |status: ContainerStatus| {
        let is_ready = !is_leaving && status.ready;
        ContainerReport { is_ready, ..container(status) }
    };
    PodReport { is_ready: status::is_ready(pod), containers: containers.map(container).collect() }
}

fn container(status: ContainerStatus) -> ContainerReport {
    ContainerReport {
        is_ready: status.ready,
        has_started: status.started.unwrap_or(status.ready),
        restarts: u32::try_from(status.restart_count).unwrap_or_default(),
        state: state(status.state.unwrap_or_default()),
        last_end: status.last_state.and_then(|last| last.terminated).map(end),
        name: status.name,
        image_id: status.image_id,
    }
}

fn state(state: Written) -> ContainerState {
    match state {
        Written { terminated: Some(terminated), .. } => ContainerState::Ended(end(terminated)),
        Written { running: Some(running), .. } => ContainerState::Running { since: seconds(running.started_at) },
        Written { waiting: Some(ContainerStateWaiting { reason: Some(reason), .. }), .. } => {
            ContainerState::Waiting { reason }
        }
        _ => ContainerState::default(),
    }
}

fn end(end: ContainerStateTerminated) -> ContainerEnd {
    let reason = end.reason.unwrap_or_default();
    // Other messages are not from the container's program.
    let is_own = matches!(reason.as_str(), "Completed" | "Error");
    ContainerEnd {
        code: end.exit_code,
        message: end.message.filter(|_| is_own).unwrap_or_default(),
        reason,
        started: seconds(end.started_at),
        ended: seconds(end.finished_at),
    }
}

fn seconds(time: Option<Time>) -> i64 {
    time.map_or(0, |Time(time)| time.as_second())
}
