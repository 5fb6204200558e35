//! The ids behind the user names of containers. Kubernetes takes only numbers, and only the image knows them.
//!
//! Before the workload's pod is created, a short-lived pod of the same image looks each name up with this program.

use std::collections::BTreeMap;
use std::fs;
use std::io;

use driver::lifecycle::Ended;
use driver::pod::LEAST_DISK;
use driver::{Cause, Reason, Status};
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::DeleteParams;

use super::cluster::Cluster;
use super::errors::message;
use super::namespaces::helper_spec;
use super::program;
use super::status::{self, Meaning};
use super::watching::Key;

/// The command with which this program calls [`find_user`].
const COMMAND: &str = "find-user";
/// The file whose content the kubelet reports with the end of a container.
const REPORT: &str = "/dev/termination-log";

/// A user and its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Ids(pub(super) u32, pub(super) u32);

/// The program in the pod: reports the ids for `USER[:GROUP]`, or nothing if the image doesn't know them.
///
/// # Errors
/// If the report can't be written.
pub fn find_user(name: &str) -> io::Result<()> {
    let read = |path| String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned();
    let ids = Ids::of(name, &read("/etc/passwd"), &read("/etc/group"));
    fs::write(REPORT, ids.map(|Ids(user, group)| format!("{user}:{group}")).unwrap_or_default())
}

impl Ids {
    fn of(name: &str, users: &str, groups: &str) -> Option<Self> {
        let (user, group) = name.split_once(':').map_or((name, None), |(user, group)| (user, Some(group)));
        let field = |file: &str, name: &str, number: usize| {
            let mut entries = file.lines().map(|line| line.split(':').collect::<Vec<_>>());
            entries.find(|fields| fields[0] == name)?.get(number)?.parse().ok()
        };
        let id = |file, name: &str| name.parse().ok().or_else(|| field(file, name, 2));
        Some(Self(id(users, user)?, group.map_or_else(|| field(users, user, 3), |group| id(groups, group))?))
    }
}

impl Cluster {
    /// Returns the ids for the user name of a container in `pod`, which doesn't exist yet.
    ///
    /// # Errors
    /// If the image doesn't know the name, or can't run.
    pub(super) async fn find_user(
        &self,
        key: &Key,
        pod: &Pod,
        container: &Container,
        name: &str,
    ) -> Result<Ids, Ended> {
        // No workload's pod has a dot in its name.
        let key = (key.0.clone(), format!("{}.user", key.1));
        let image = self.endpoint().await.pod.map(|own| own.image);
        let finder = finder(&key.1, pod, container, name, image.as_deref()).map_err(Ended::Final)?;
        let created = self.replace(&key.0, finder).await.map_err(|error| {
            tracing::warn!(pod = key.1, error = message(&error), "cannot create the pod that looks up a user name");
            not_started(format!("the provider's cluster refuses the pod that looks up the user '{name}'"))
        })?;
        self.pods.add(&key, created);
        let report = self.report_of(&key).await;
        let _ = self.api::<Pod>(&key.0).delete(&key.1, &DeleteParams::default()).await;
        self.pods.forget(&key);
        Ids::of(&report?, "", "").ok_or_else(|| {
            Ended::Final(format!(
                "the image of container '{}' has no user or group '{name}': use one from its /etc/passwd and \
                 /etc/group, or a number",
                container.name
            ))
        })
    }

    async fn report_of(&self, key: &Key) -> Result<String, Ended> {
        let mut seen = self.pods.follow(key);
        let lost = || not_started("the cluster has removed the pod that looks up a user name".to_owned());
        loop {
            let pod = seen.borrow_and_update().clone().ok_or_else(lost)?;
            match status::of(&pod, "the container's memory") {
                Meaning::Status(Status::Succeeded) => return Ok(last_words(&pod).unwrap_or_default()),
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

fn last_words(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?.container_statuses.as_ref()?.first()?;
    status.state.as_ref()?.terminated.as_ref()?.message.clone()
}

/// Returns the pod that looks up a name. It requests nothing, since a placeholder may still have the contract's room.
fn finder(name: &str, pod: &Pod, like: &Container, user: &str, image: Option<&str>) -> Result<Pod, String> {
    let mut limits = like.resources.clone().and_then(|it| it.limits).unwrap_or_default();
    limits.retain(|resource, _| matches!(&**resource, "cpu" | "memory"));
    limits.insert("ephemeral-storage".to_owned(), Quantity((LEAST_DISK + program::bytes()).to_string()));
    let requests: BTreeMap<_, _> = limits.keys().map(|resource| (resource.clone(), Quantity("0".to_owned()))).collect();
    let mut container = Container {
        name: like.name.clone(),
        image: like.image.clone(),
        image_pull_policy: like.image_pull_policy.clone(),
        command: Some(program::command(&[COMMAND, "--", user])),
        resources: Some(ResourceRequirements { limits: Some(limits), requests: Some(requests), claims: None }),
        security_context: like.security_context.clone(),
        ..Container::default()
    };
    program::mount(&mut container);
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
    program::install(&mut spec, image)?;
    let owner_references = pod.metadata.owner_references.clone();
    let metadata = ObjectMeta { name: Some(name.to_owned()), owner_references, ..ObjectMeta::default() };
    Ok(Pod { metadata, spec: Some(spec), status: None })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_the_ids_of_the_image() {
        let (users, groups) = ("root:x:0:0::/root:/bin/sh\nwww:x:33:34::/:\n\n", "staff:x:50:www\n");
        let found =
            ["www", "www:staff", "www:7", "1000:staff", "nobody", "www:none", ""].map(|it| Ids::of(it, users, groups));
        assert_eq!(
            found,
            [Some(Ids(33, 34)), Some(Ids(33, 50)), Some(Ids(33, 7)), Some(Ids(1000, 50)), None, None, None]
        );
    }
}
