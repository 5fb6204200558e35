//! Workloads: turns each kind that runs pods into a template with its instances.

use std::collections::BTreeMap;

use intent::{Calendar, DEFAULT_NAMESPACE, KEPT_RUNS, MAX_REPLICAS, Overlap, Schedule, Tasks};
use k8s_openapi::{
    api::{
        apps::v1::{DaemonSetSpec, DeploymentSpec, ReplicaSetSpec, StatefulSetOrdinals, StatefulSetSpec},
        batch::v1::{CronJobSpec, JobSpec},
        core::v1::{PersistentVolumeClaim, PodSpec, PodTemplateSpec, ReplicationControllerSpec},
    },
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use kernel::Span;
use rear_proto::workload::Restart;
use serde::de::DeserializeOwned;

use crate::{
    batch::{Batch, RETRIES},
    decode::decode,
    kinds::Kind,
    objects::Object,
    report::At,
};

/// A pod template, and the instances that its controller would create.
#[derive(Debug)]
pub(crate) struct Template {
    /// The whole object.
    pub(crate) object: At,
    /// The pod's specification.
    pub(crate) at: At,
    pub(crate) name: String,
    pub(crate) namespace: String,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) annotations: BTreeMap<String, String>,
    /// Annotations of the object itself.
    pub(crate) outer_annotations: BTreeMap<String, String>,
    pub(crate) spec: PodSpec,
    /// Claims that each instance gets for itself.
    pub(crate) claims: Vec<PersistentVolumeClaim>,
    /// The headless Service under which instances have names.
    pub(crate) subdomain: Option<String>,
    /// Whether it belongs to a Job or a CronJob.
    pub(crate) is_job: bool,
    pub(crate) restart: Restart,
    pub(crate) retries: Option<u32>,
    pub(crate) wall: Option<Span>,
    pub(crate) instances: Vec<Instance>,
    /// When it runs, for a CronJob; it has no workloads yet.
    pub(crate) schedule: Option<Schedule>,
    /// The tasks that a Job asks for, until all templates are known.
    pub(crate) batch: Option<Batch>,
    /// The tasks that it has got; its replicas are their slots.
    pub(crate) tasks: Option<Tasks>,
}

impl Template {
    /// Returns the annotations of the pod, and then those of the object, each with their field.
    pub(crate) fn all_annotations(&self) -> [(&BTreeMap<String, String>, At); 2] {
        let pod = if self.object.kind() == "Pod" { "metadata" } else { "spec.template.metadata" };
        [(&self.annotations, pod), (&self.outer_annotations, "metadata")]
            .map(|(annotations, path)| (annotations, self.object.field(path).field("annotations")))
    }
}

/// Equal replicas of a template; numbered ones are instances of their own.
#[derive(Debug, Clone)]
pub(crate) struct Instance {
    pub(crate) name: String,
    pub(crate) replicas: u16,
    pub(crate) hostname: Option<String>,
    /// The number, where a controller gives one.
    pub(crate) index: Option<u32>,
    /// Labels that a controller adds.
    pub(crate) labels: BTreeMap<String, String>,
    /// The instance that must be ready before this one starts.
    pub(crate) after: Option<String>,
}

/// The parts that differ between kinds.
struct Parts {
    template: PodTemplateSpec,
    /// Path of the template in the object.
    path: &'static str,
    instances: Vec<Instance>,
    claims: Vec<PersistentVolumeClaim>,
    subdomain: Option<String>,
    restart: Option<Restart>,
    retries: Option<u32>,
    wall: Option<i64>,
    schedule: Option<Schedule>,
    batch: Option<Batch>,
}

impl Parts {
    fn new(template: Option<PodTemplateSpec>, instances: Vec<Instance>) -> Self {
        let template = template.unwrap_or_default();
        let claims = Vec::new();
        let subdomain = None;
        let restart = None;
        let retries = None;
        let wall = None;
        let schedule = None;
        Self {
            template,
            path: "spec.template",
            instances,
            claims,
            subdomain,
            restart,
            retries,
            wall,
            schedule,
            batch: None,
        }
    }
}

/// Returns the namespace of objects that name none: that of the first workload, to which people apply the others.
pub(crate) fn main_namespace(objects: &[Object]) -> String {
    let runs = |object: &&Object| !matches!(object.kind, Kind::Service | Kind::ConfigMap | Kind::Secret | Kind::Claim);
    let first = objects.iter().find(runs).and_then(|object| object.namespace.clone());
    first.unwrap_or_else(|| DEFAULT_NAMESPACE.to_owned())
}

/// Reads an object that runs pods; `None` if it runs none, or has errors.
pub(crate) fn read(object: &Object, namespace: &str) -> Option<Template> {
    let Object { kind, name, at, meta, namespace: own } = object;
    let parts = match kind {
        Kind::Pod => {
            let spec = spec::<PodSpec>(at)?;
            // The name of the pod is the name of its machine.
            let template = PodTemplateSpec { metadata: Some(meta.clone()), spec: Some(spec) };
            Parts { path: "", ..Parts::new(Some(template), vec![equal(name, 1)]) }
        }
        Kind::Deployment => {
            let DeploymentSpec {
                replicas,
                template,
                // They tell a controller how to replace pods, here and below.
                min_ready_seconds: _,
                paused: _,
                progress_deadline_seconds: _,
                revision_history_limit: _,
                selector: _,
                strategy: _,
            } = spec(at)?;
            Parts::new(Some(template), replicas_of(name, replicas, at)?)
        }
        Kind::ReplicaSet => {
            let ReplicaSetSpec { replicas, template, min_ready_seconds: _, selector: _ } = spec(at)?;
            Parts::new(template, replicas_of(name, replicas, at)?)
        }
        Kind::ReplicationController => {
            let ReplicationControllerSpec { replicas, template, min_ready_seconds: _, selector: _ } = spec(at)?;
            Parts::new(template, replicas_of(name, replicas, at)?)
        }
        Kind::DaemonSet => {
            let DaemonSetSpec {
                template,
                min_ready_seconds: _,
                revision_history_limit: _,
                selector: _,
                update_strategy: _,
            } = spec(at)?;
            if template.spec.as_ref().is_some_and(watches_machine) {
                at.refuse("pods cannot use the files or processes of a cluster's nodes: remove this DaemonSet");
                return None;
            }
            at.note("runs as a single replica, rather than one on each machine");
            Parts::new(Some(template), vec![equal(name, 1)])
        }
        Kind::StatefulSet => stateful(name, at)?,
        Kind::Job => job(name, at, spec(at)?)?,
        Kind::CronJob => cron_job(name, at)?,
        Kind::Service | Kind::ConfigMap | Kind::Secret | Kind::Claim => return None,
    };
    let Parts { template, path, instances, claims, subdomain, restart, retries, wall, schedule, batch } = parts;
    let template_at = if path.is_empty() { at.clone() } else { at.field(path) };
    let Some(spec) = template.spec else {
        template_at.refuse("the pod specification is missing");
        return None;
    };
    let ObjectMeta { labels, annotations, .. } = template.metadata.unwrap_or_default();
    let spec_at = template_at.field("spec");
    let restart = restart.unwrap_or_else(|| restart_of(&spec, &spec_at));
    let seconds = wall.or(spec.active_deadline_seconds).and_then(|seconds| u64::try_from(seconds).ok());
    let subdomain = subdomain.or_else(|| spec.subdomain.clone()).filter(|name| !name.is_empty());
    Some(Template {
        object: at.clone(),
        at: spec_at,
        name: name.clone(),
        namespace: own.clone().unwrap_or_else(|| namespace.to_owned()),
        labels: labels.unwrap_or_default(),
        annotations: annotations.unwrap_or_default(),
        is_job: matches!(kind, Kind::Job | Kind::CronJob),
        outer_annotations: meta.annotations.clone().unwrap_or_default(),
        claims,
        subdomain,
        restart,
        retries,
        wall: seconds.map(Span::secs),
        instances,
        schedule,
        batch,
        tasks: None,
        spec,
    })
}

/// Returns whether a pod looks into its machine, as agents for logs and metrics do.
fn watches_machine(spec: &PodSpec) -> bool {
    let has_folders = spec.volumes.iter().flatten().any(|volume| volume.host_path.is_some());
    has_folders || spec.host_pid == Some(true) || spec.host_ipc == Some(true)
}

/// Reads the field `spec`.
pub(crate) fn spec<T: DeserializeOwned>(at: &At) -> Option<T> {
    let Some(node) = at.node().get("spec") else {
        at.refuse("the field 'spec' is missing");
        return None;
    };
    decode(node, &at.field("spec"))
}

pub(crate) fn equal(name: &str, replicas: u16) -> Instance {
    Instance { name: name.to_owned(), replicas, hostname: None, index: None, labels: BTreeMap::new(), after: None }
}

/// Returns the instances of a controller with equal replicas; `None` if it runs none.
fn replicas_of(name: &str, replicas: Option<i32>, at: &At) -> Option<Vec<Instance>> {
    count(replicas.unwrap_or(1), &at.field("spec.replicas")).map(|replicas| vec![equal(name, replicas)])
}

fn count(replicas: i32, at: &At) -> Option<u16> {
    match u16::try_from(replicas) {
        Ok(replicas) if replicas <= MAX_REPLICAS => return Some(replicas),
        _ => at.refuse(format!("cannot run {replicas} replicas: use a number from 0 to {MAX_REPLICAS}")),
    }
    None
}

fn stateful(name: &str, at: &At) -> Option<Parts> {
    let StatefulSetSpec {
        replicas,
        template,
        ordinals,
        pod_management_policy,
        service_name,
        volume_claim_templates,
        min_ready_seconds: _,
        persistent_volume_claim_retention_policy: _,
        revision_history_limit: _,
        selector: _,
        update_strategy: _,
    } = spec(at)?;
    let replicas = count(replicas.unwrap_or(1), &at.field("spec.replicas"))?;
    let in_order = pod_management_policy.is_none_or(|policy| policy != "Parallel");
    let first = ordinals.and_then(|StatefulSetOrdinals { start }| u32::try_from(start?).ok()).unwrap_or(0);
    // One that is stopped keeps its first workload, by which its application is recognised.
    let instances = (0..u32::from(replicas.max(1))).map(|number| {
        let index = first.saturating_add(number);
        let after = (in_order && number > 0).then(|| format!("{name}-{}", index - 1));
        let name = format!("{name}-{index}");
        let labels =
            [("apps.kubernetes.io/pod-index", index.to_string()), ("statefulset.kubernetes.io/pod-name", name.clone())];
        let labels = labels.into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
        Instance { hostname: Some(name.clone()), name, replicas: replicas.min(1), index: Some(index), labels, after }
    });
    let parts = Parts::new(Some(template), instances.collect());
    Some(Parts { claims: volume_claim_templates.unwrap_or_default(), subdomain: service_name, ..parts })
}

fn cron_job(name: &str, at: &At) -> Option<Parts> {
    let CronJobSpec {
        concurrency_policy,
        failed_jobs_history_limit,
        job_template,
        schedule,
        starting_deadline_seconds,
        successful_jobs_history_limit,
        suspend,
        time_zone,
    } = spec(at)?;
    let overlap = match concurrency_policy.as_deref() {
        None | Some("" | "Allow") => Overlap::Allow,
        Some("Forbid") => Overlap::Forbid,
        Some("Replace") => Overlap::Replace,
        Some(_) => {
            at.field("spec.concurrencyPolicy").refuse("unknown policy: use Allow, Forbid or Replace");
            return None;
        }
    };
    let kept = |limit: Option<i32>, usual: u16| limit.map_or(usual, |limit| u16::try_from(limit).unwrap_or(usual));
    let schedule = Schedule {
        name: name.to_owned(),
        times: schedule,
        time_zone: time_zone.filter(|zone| !zone.is_empty()),
        workloads: Vec::new(),
        overlap,
        start_within: starting_deadline_seconds.and_then(|seconds| u64::try_from(seconds).ok()).map(Span::secs),
        keep_succeeded: kept(successful_jobs_history_limit, KEPT_RUNS.0),
        keep_failed: kept(failed_jobs_history_limit, KEPT_RUNS.1),
        suspended: suspend == Some(true),
    };
    if let Err(why) = Calendar::new(&schedule.times, schedule.time_zone.as_deref()) {
        at.field("spec.schedule").refuse(why);
        return None;
    }
    let job_at = at.field("spec.jobTemplate");
    let parts = job(name, &job_at, job_template.spec.unwrap_or_default())?;
    Some(Parts { path: "spec.jobTemplate.spec.template", schedule: Some(schedule), ..parts })
}

fn job(name: &str, at: &At, spec: JobSpec) -> Option<Parts> {
    let batch = Batch::of(&spec, at.field("spec"));
    let JobSpec {
        active_deadline_seconds,
        backoff_limit,
        completion_mode,
        completions,
        parallelism,
        suspend,
        template,
        success_policy,
        pod_failure_policy,
        // They apply only to tasks.
        backoff_limit_per_index: _,
        max_failed_indexes: _,
        // They tell a controller how to replace pods, and when to remove the job.
        managed_by: _,
        manual_selector: _,
        pod_replacement_policy: _,
        selector: _,
        ttl_seconds_after_finished: _,
    } = spec;
    if suspend == Some(true) {
        at.field("spec.suspend").suspend("left out, because it is suspended: to run it, remove 'suspend: true'");
        return None;
    }
    let text = "not supported: remove it, so that the job succeeds when all its pods have";
    at.refuse_if(success_policy.is_some(), "spec.successPolicy", text);
    let text = "not supported: remove it, and limit the retries with backoffLimit";
    at.refuse_if(pod_failure_policy.is_some(), "spec.podFailurePolicy", text);
    at.refuse_if(parallelism == Some(0), "spec.parallelism", "a Job cannot be paused: use at least 1");
    let replicas = if batch.as_ref().is_some_and(Batch::needs_tasks) {
        0
    } else {
        count(completions.or(parallelism).unwrap_or(1), &at.field("spec.completions"))?
    };
    let instances = if completion_mode.as_deref() == Some("Indexed") && replicas > 1 {
        let numbered = (0..u32::from(replicas)).map(|index| {
            let name = format!("{name}-{index}");
            Instance { hostname: Some(name.clone()), index: Some(index), ..equal(&name, 1) }
        });
        numbered.collect()
    } else {
        vec![Instance {
            index: completion_mode.is_some_and(|mode| mode == "Indexed").then_some(0),
            ..equal(name, replicas)
        }]
    };
    // Kubernetes replaces failed pods of a job even if their containers never restart, unless there is no retry.
    let retries = backoff_limit.map_or(RETRIES, |limit| u32::try_from(limit).unwrap_or(0));
    let restart = if retries == 0 { Restart::Never } else { Restart::OnFailure };
    let parts = Parts::new(Some(template), instances);
    Some(Parts { restart: Some(restart), retries: Some(retries), wall: active_deadline_seconds, batch, ..parts })
}

fn restart_of(spec: &PodSpec, at: &At) -> Restart {
    match spec.restart_policy.as_deref() {
        None | Some("" | "Always") => Restart::Always,
        Some("OnFailure") => Restart::OnFailure,
        Some("Never") => Restart::Never,
        Some(_) => {
            at.field("restartPolicy").refuse("unknown policy: use Always, OnFailure or Never");
            Restart::Always
        }
    }
}
