//! Runs a command in a short-lived pod of a borrower's image, to learn what only the image knows.

use std::collections::BTreeMap;

use driver::lifecycle::Ended;
use driver::pod::LEAST_DISK;
use driver::{Cause, Reason, Status};
use k8s_openapi::api::core::v1::{Container, ContainerStateTerminated, Pod, PodSpec, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::DeleteParams;

use crate::cluster::Cluster;
use crate::cluster::errors::message;
use crate::cluster::namespaces::helper_spec;
use crate::cluster::own_pods::Key;
use crate::pod::program;
use crate::pod::status::{self, Meaning};
use crate::volumes::quota::once_permitted;

/// The start of the ids of CRI-O's containers.
const CRI_O: &str = "cri-o://";

/// A command that writes its findings to `/dev/termination-log`.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Probe<'a> {
    /// This program, with these arguments. It runs in any image, but the cluster needs this program's own image.
    Program(&'a [&'a str]),
    /// A script for the image's shell.
    Script(&'a str),
}

/// The result of a probe whose container was created.
#[derive(Debug)]
pub(crate) struct Report {
    /// What it has written, or why it has failed.
    pub(crate) findings: Result<String, String>,
    /// Whether the container runtime leaves the `VOLUME`s of images unmounted, so that no probe can find them.
    pub(crate) hides_volumes: bool,
}

impl Cluster {
    /// Returns what a probe reports in the image of a container in `pod`, which doesn't exist yet.
    ///
    /// # Errors
    /// If the image can't run.
    pub(crate) async fn inspect(
        &self,
        key: &Key,
        pod: &Pod,
        container: &Container,
        probe: Probe<'_>,
    ) -> Result<Report, Ended> {
        // No workload's pod has a dot in its name. The digest keeps late news of another inspection from counting as the result.
        let question = kernel::Digest::of(format!("{} {probe:?}", container.name).as_bytes()).to_string();
        let key = (key.0.clone(), format!("{}.inspect-{question:.8}", key.1));
        let image = self.endpoint().await.pod.map(|own| own.image);
        let inspector = inspector(&key.1, pod, container, probe, image.as_deref()).map_err(Ended::Final)?;
        let created = once_permitted(|| Box::pin(self.replace(&key.0, inspector.clone()))).await.map_err(|error| {
            tracing::warn!(pod = key.1, error = message(&error), "cannot create the helper pod that inspects an image");
            not_started("the provider's cluster refuses the pod that Tombolo uses to inspect an image".to_owned())
        })?;
        self.pods.add(&key, created);
        let report = self.report_of(&key).await;
        let _ = self.api::<Pod>(&key.0).delete(&key.1, &DeleteParams::default()).await;
        self.pods.forget(&key);
        report
    }

    async fn report_of(&self, key: &Key) -> Result<Report, Ended> {
        let mut seen = self.pods.follow(key);
        let lost =
            || not_started("the cluster removed the helper pod that was inspecting the workload's image".to_owned());
        loop {
            let pod = seen.borrow_and_update().clone().ok_or_else(lost)?;
            let end = end_of(&pod);
            let hides_volumes = end.and_then(|end| end.container_id.as_ref()).is_some_and(|id| id.starts_with(CRI_O));
            match status::of(&pod, "the container's memory") {
                Meaning::Status(Status::Succeeded) => {
                    let text = end.and_then(|end| end.message.clone()).unwrap_or_default();
                    return Ok(Report { findings: Ok(text), hides_volumes });
                }
                Meaning::Status(Status::Failed { reason }) if end.is_some() => {
                    return Ok(Report { findings: Err(reason.text().to_owned()), hides_volumes });
                }
                Meaning::Status(Status::Failed { reason }) => return Err(Ended::Final(reason.text().to_owned())),
                Meaning::Status(Status::BackingOff { reason, .. }) => return Err(Ended::Failure(reason)),
                Meaning::Status(Status::Starting | Status::Running | Status::Stopped) => {}
                _ => return Err(lost()),
            }
            seen.changed().await.map_err(|_| lost())?;
        }
    }
}

fn not_started(text: String) -> Ended {
    Ended::Failure(Reason::new(Cause::NotStarted, text))
}

fn end_of(pod: &Pod) -> Option<&ContainerStateTerminated> {
    pod.status.as_ref()?.container_statuses.as_ref()?.first()?.state.as_ref()?.terminated.as_ref()
}

/// Returns that pod. It requests nothing, since a placeholder may still have the contract's room.
fn inspector(name: &str, pod: &Pod, like: &Container, probe: Probe<'_>, image: Option<&str>) -> Result<Pod, String> {
    let mut limits = like.resources.clone().and_then(|resources| resources.limits).unwrap_or_default();
    limits.retain(|resource, _| matches!(&**resource, "cpu" | "memory"));
    limits.insert("ephemeral-storage".to_owned(), Quantity((LEAST_DISK + program::bytes()).to_string()));
    let requests: BTreeMap<_, _> = limits.keys().map(|resource| (resource.clone(), Quantity("0".to_owned()))).collect();
    let mut container = Container {
        name: like.name.clone(),
        image: like.image.clone(),
        image_pull_policy: like.image_pull_policy.clone(),
        command: Some(match probe {
            Probe::Program(words) => program::command(words),
            Probe::Script(script) => ["sh", "-c", script].map(str::to_owned).into(),
        }),
        resources: Some(ResourceRequirements { limits: Some(limits), requests: Some(requests), claims: None }),
        security_context: like.security_context.clone(),
        ..Container::default()
    };
    let needs_program = matches!(probe, Probe::Program(_));
    if needs_program {
        program::mount(&mut container);
    }
    let of_pod = pod.spec.clone().unwrap_or_default();
    let mut spec = PodSpec {
        restart_policy: Some("Never".to_owned()),
        affinity: of_pod.affinity,
        node_selector: of_pod.node_selector,
        tolerations: of_pod.tolerations,
        image_pull_secrets: of_pod.image_pull_secrets,
        runtime_class_name: of_pod.runtime_class_name,
        security_context: of_pod.security_context,
        ..helper_spec(container)
    };
    if needs_program {
        program::install(&mut spec, image)?;
    }
    let owner_references = pod.metadata.owner_references.clone();
    let metadata = ObjectMeta { name: Some(name.to_owned()), owner_references, ..ObjectMeta::default() };
    Ok(Pod { metadata, spec: Some(spec), status: None })
}
