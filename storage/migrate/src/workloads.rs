//! Rewrites the rows that hold a workload or its status: those of providers, of ended replicas, and of jobs.
//!
//! The old rows had types of their own, and kept the cause of a failure in a separate field. A rewritten workload must
//! equal the one that its owner sends after the upgrade. Otherwise its provider would run it a second time.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kernel::{Digest, NodeId, Resources, Span, Time};
use rear_proto::{
    data::{Lifetimes, StopOrder},
    pod::{Pod, Value},
    tasks::{COUNT_VARIABLE, KEY_VARIABLE, TASK_VARIABLE},
    wire::codec,
    workload::{Cause, Deployment, LogLine, Port, Program, Purpose, Reason, Restart, Status},
};
use serde::{Deserialize, Serialize};

use crate::decode;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OldWorkload {
    pub(crate) name: String,
    pub(crate) image: OldImage,
    pub(crate) resources: Resources,
    pub(crate) ports: Vec<(String, u16)>,
    pub(crate) args: Vec<String>,
    pub(crate) env: BTreeMap<String, String>,
    pub(crate) restart: Restart,
    pub(crate) wall: Option<Span>,
    pub(crate) reach: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum OldImage {
    Wasm {
        digest: Digest,
        size: u64,
    },
    Oci(String),
    Pod(String),
    /// Capacity for other intents. Only rows of intents have it.
    Capacity,
    Service(String),
    Component {
        digest: Digest,
        size: u64,
        mounts: BTreeMap<String, String>,
    },
}

#[derive(Deserialize)]
enum OldStatus {
    Starting,
    Running,
    Succeeded,
    Failed { reason: String },
    BackingOff { reason: String, delay: Span },
    Stopped,
}

/// The fields of a provider's row that follow the cause.
type WorkloadRest = (
    (Option<u64>, bool, bool, BTreeSet<String>, Lifetimes, bool),
    (BTreeMap<String, (u64, Option<u64>)>, Option<StopOrder>, bool, Option<String>, Option<Time>),
);

/// A slot in a job's row.
type Slot = (u16, Option<u32>, Option<(u32, u32)>, bool);

#[derive(Deserialize)]
struct OldJob {
    start: (u32, Option<Time>),
    end: Option<(Time, OldStatus, Option<Cause>)>,
    slots: Vec<Slot>,
    stopping: Option<(OldStatus, Option<Cause>)>,
    rest: (u32, bool, bool, u64),
}

/// Turns version 7 of a provider's row into version 8.
pub(crate) fn convert_workload(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let (workload, end, lines, cause, rest): (OldWorkload, Option<OldStatus>, Vec<LogLine>, _, WorkloadRest) =
        decode(bytes)?;
    let end = end.map(|end| end.with_inferred(cause));
    Ok(codec::encode(&(deployment(workload)?, end, lines, rest)))
}

/// Turns version 2 of an ended replica's row into version 3.
pub(crate) fn convert_exit(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let (status, node, lines, cause): (OldStatus, Option<NodeId>, Vec<LogLine>, _) = decode(bytes)?;
    Ok(codec::encode(&(status.with_inferred(cause), node, lines)))
}

/// Turns version 5 of a job's row into version 6.
pub(crate) fn convert_job(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let OldJob { start, end, slots, stopping, rest } = decode(bytes)?;
    let end = end.map(|(at, status, cause)| (at, status.with(cause)));
    let stopping = match stopping.map(|(status, cause)| status.with(cause)) {
        Some(Status::Failed { reason }) => Some(reason),
        _ => None,
    };
    Ok(codec::encode(&(start, end, slots, stopping, rest)))
}

fn deployment(workload: OldWorkload) -> Result<Deployment, String> {
    let OldWorkload { name, image, resources, ports, args, env, restart, wall, reach } = workload;
    let program = match image {
        OldImage::Wasm { digest, size } => Program::Component { digest, size, mounts: BTreeMap::new() },
        OldImage::Component { digest, size, mounts } => Program::Component { digest, size, mounts },
        OldImage::Oci(reference) => Program::Container(reference),
        OldImage::Pod(text) => Program::Pod(Arc::new(pod(&name, &text)?)),
        OldImage::Service(service) => Program::Account { service },
        OldImage::Capacity => return Err(format!("the workload '{name}' has no image")),
    };
    let ports = ports.into_iter().map(|(name, port)| Port { name, port }).collect();
    let purpose = purpose(&name, &program, &env);
    Ok(Deployment { name, program, resources, ports, args, env, restart, wall, reach, purpose })
}

/// Recognises a job's workload by the variables that its owner has added. Users may set them, too, so their place and the
/// number at the end of a task's name also count.
fn purpose(name: &str, program: &Program, env: &BTreeMap<String, String>) -> Purpose {
    let has_task_variables = match program {
        Program::Pod(pod) => {
            let variables = pod.containers.iter().flat_map(|container| &container.env);
            if pod.has_worker()
                && let Some(variable) = variables.clone().rfind(|variable| variable.name == KEY_VARIABLE)
                && let Value::Text(text) = &variable.value
                && let Ok(key) = text.parse()
            {
                return Purpose::Worker { key };
            }
            variables.take(2).map(|variable| &variable.name).eq([TASK_VARIABLE, COUNT_VARIABLE])
        }
        Program::Component { .. } => env.contains_key(TASK_VARIABLE) && env.contains_key(COUNT_VARIABLE),
        Program::Container(_) | Program::Account { .. } => false,
    };
    let is_numbered = name.rsplit_once('-').is_some_and(|(_, number)| number.parse::<u32>().is_ok());
    if has_task_variables && is_numbered { Purpose::Task } else { Purpose::Other }
}

/// Reads a pod without the current checks, because a pod that an earlier release accepted could then keep the node from
/// starting. The pod's provider still checks it.
pub(crate) fn pod(name: &str, text: &str) -> Result<Pod, String> {
    serde_json::from_str(text).map_err(|error| format!("the pod '{name}' is unreadable: {error}"))
}

impl OldStatus {
    fn with(self, cause: Option<Cause>) -> Status {
        let with_cause = |text: String| match cause {
            Some(cause) => Reason::new(cause, text),
            None => text.into(),
        };
        match self {
            Self::Starting => Status::Starting,
            Self::Running => Status::Running,
            Self::Succeeded => Status::Succeeded,
            Self::Failed { reason } => Status::Failed { reason: with_cause(reason) },
            Self::BackingOff { reason, delay } => Status::BackingOff { reason: with_cause(reason), delay },
            Self::Stopped => Status::Stopped,
        }
    }

    /// Returns the status with this cause, or else with the cause that its sentence names.
    fn with_inferred(self, cause: Option<Cause>) -> Status {
        let inferred = match &self {
            Self::Failed { reason } | Self::BackingOff { reason, .. } => earlier_cause(reason),
            Self::Starting | Self::Running | Self::Succeeded | Self::Stopped => None,
        };
        self.with(cause.or(inferred))
    }
}

/// Parts of the sentences that earlier versions stored for a workload that couldn't start.
const EARLIER_REFUSALS: [&str; 10] = [
    "cannot get image",
    "cannot run",
    "cannot start container",
    "cannot start the container",
    "does not respond as expected",
    "gets images of other domains only from",
    "refuses the pod",
    "runs as root, which the pod forbids",
    "runs containers of its own domain only",
    "runs no sidecars",
];

/// Returns the cause in a sentence that an earlier version stored.
fn earlier_cause(text: &str) -> Option<Cause> {
    if text.contains("does not fit") {
        return Some(Cause::TooLarge);
    }
    if EARLIER_REFUSALS.iter().any(|refusal| text.contains(refusal)) {
        return Some(Cause::NotStarted);
    }
    let (_, code) = text.split_once("exited with code ")?;
    code.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok().map(Cause::Exited)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    /// The first byte of a status that has failed.
    const FAILED: u8 = 3;

    #[test]
    fn a_stored_cause_counts_more_than_the_sentence() {
        let converted = |text: &str, cause: Option<Cause>| {
            let row = convert_exit(&codec::encode(&(FAILED, text, None::<()>, 0u8, cause))).unwrap();
            let (status, ..): (Status, Option<NodeId>, Vec<LogLine>) = decode(&row).unwrap();
            status.cause()
        };
        assert_eq!(converted("container 'a': exited with code 17", None), Some(Cause::Exited(17)));
        assert_eq!(converted("cannot get image 'web:1': no such image", None), Some(Cause::NotStarted));
        assert_eq!(converted("the workload does not fit: cpu 2 of 1", None), Some(Cause::TooLarge));
        assert_eq!(converted("something else", None), None);
        assert_eq!(converted("cannot get image", Some(Cause::Lost)), Some(Cause::Lost));
    }

    #[test]
    fn old_workloads_get_the_purpose_that_their_owner_states() {
        let text = r#"{"containers":[{"name":"a","image":"a","env":[{"name":"TOMBOLO_ULIMITS","value":{"text":"core=1:1"}}]}]}"#;
        let image = intent::Image::Pod(Box::new(pod("job", text).unwrap()));
        let mut job = intent::Component::new(intent::Workload::new("job", image, Resources::default()), 1);
        let tasks = intent::Tasks { worker: Some(intent::Worker::default()), count: 3, ..Default::default() };
        let plain = job.replica(1);
        let task = job.task(&tasks, rear_proto::tasks::Attempt { task: 2, number: 1 });
        job.tasks = Some(tasks);
        let worker = job.slot(kernel::IntentId([7; 16]), 1);

        // Version 0.5 put the variables of a task before the ulimits.
        let json = task.pod().unwrap().to_json();
        assert!(json.find(COUNT_VARIABLE).unwrap() < json.find("TOMBOLO_ULIMITS").unwrap(), "{json}");
        assert!(matches!((task.purpose, worker.purpose), (Purpose::Task, Purpose::Worker { .. })));
        assert_eq!(purpose("job", &task.program, &task.env), Purpose::Other);
        for sent in [plain, task, worker] {
            let stored = Program::Pod(Arc::new(pod("job", &sent.pod().unwrap().to_json()).unwrap()));
            assert_eq!(stored, sent.program);
            assert_eq!(purpose(&sent.name, &stored, &sent.env), sent.purpose);
        }
    }

    #[test]
    fn a_job_keeps_its_end_and_its_slots() {
        let start = (7u32, Some(Time(1)));
        let slots: Vec<Slot> = vec![(2, Some(3), Some((3, 1)), true)];
        let rest = (4u32, true, false, 9u64);
        let failure = (FAILED, "too slow", Some(Cause::TimeLimit));
        let old = codec::encode(&(start, Some((Time(5), failure)), &slots, Some(failure), rest));

        let reason = Reason::new(Cause::TimeLimit, "too slow");
        let end = (Time(5), Status::Failed { reason: reason.clone() });
        assert_eq!(convert_job(&old).unwrap(), codec::encode(&(start, Some(end), slots, Some(reason), rest)));
    }
}
