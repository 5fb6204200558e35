//! Converts workloads to the specifications of their drivers, within the limits and permissions of this node.

use std::sync::Arc;

use agent::Managers;
use driver::{
    data::PodOptions,
    image::{is_same_image, registry_of},
    pod::{Place, PodSpec, Pull},
};
use kernel::{AllocationId, Quantity, Resources, Span};
use orchestrator::intent::{LocalBuild, NO_HOSTS, PERMITTED_HOSTS};
use rear_proto::{
    Refusal,
    gpu::{self, Description},
    library::Reference,
    pod::{Container, NODE_VARIABLE, Pod, Value, Variable},
    tasks::{Card, GPU_VARIABLE},
};
use vfabric::{Deployment, Program, messages::Instance};

/// Permissions of workloads on this node, beyond computing.
#[derive(Debug, Clone, Default)]
pub struct Policy {
    /// Hosts to which workloads may send requests, if they ask for them; none by default.
    pub reach: Vec<String>,
    /// Further hosts for the workloads of this domain.
    pub own_reach: Vec<String>,
    /// The hosts that those workloads get if they ask for none.
    pub unasked_reach: Vec<String>,
    /// Whether workloads may have a scratch directory.
    pub scratch: bool,
    /// Registries from which this node gets container images of other domains.
    pub registries: Vec<String>,
    /// Images of this machine that other domains and the colleagues of its user may run, too.
    pub shared_images: Vec<String>,
    /// The OCI runtime for containers of other domains; `None` for the engine's default.
    pub oci_runtime: Option<String>,
}

impl Policy {
    /// Returns the hosts that a workload gets; `abroad` if it belongs to another domain.
    pub(crate) fn hosts(&self, requested: &[String], abroad: bool) -> Vec<String> {
        if abroad {
            return permitted_hosts(requested, &self.reach);
        }
        if requested.is_empty() {
            return permitted_hosts(&[PERMITTED_HOSTS.to_owned()], &self.unasked_reach);
        }
        permitted_hosts(requested, &[self.reach.as_slice(), &self.own_reach].concat())
    }
}

/// Returns the hosts that a workload requests and this node permits: `example.org` and `example.org:80` have one port in
/// common. This node's `*` permits only the ports of the web.
fn permitted_hosts(requested: &[String], permitted: &[String]) -> Vec<String> {
    let expanded =
        permitted.iter().flat_map(|own| if own.trim() == "*" { vec!["*:80", "*:443"] } else { vec![own.as_str()] });
    let requested = requested.iter().filter(|entry| *entry != NO_HOSTS);
    let pairs = requested.flat_map(|requested| expanded.clone().map(move |own| (own, requested)));
    pairs.filter_map(|(own, requested)| wasm_driver::common_hosts(own, requested)).collect()
}

/// Returns the limits of a workload in its allocation. A workload without a limit of its own may use the whole allocation.
pub(crate) fn limits(workload: &Deployment, within: Resources) -> driver::spec::Limits {
    let of = |requested: Quantity, all: Quantity| if requested.is_zero() { all } else { requested.min(all) };
    let requested = workload.resources;
    driver::spec::Limits {
        memory_bytes: of(requested.memory, within.memory).to_units(),
        cpu_millis: of(requested.cpu, within.cpu).to_millis(),
        storage_bytes: of(requested.storage, within.storage).to_units(),
        wall: workload.wall.map(Span::to_std),
    }
}

/// Returns the pod for an instance, without its bundle; `abroad` if the borrower belongs to another domain, whose images
/// come only from the policy's registries: others may be services of this node's network.
///
/// # Errors
/// A sentence for the borrower, if the workload asks for something that containers don't get.
pub(crate) fn pod(
    instance: &Instance,
    workload: Deployment,
    within: Resources,
    abroad: bool,
    policy: &Policy,
    node_name: String,
) -> Result<PodSpec, String> {
    let asked_gpus = workload.resources.gpu;
    let gpus = gpu::cards(asked_gpus.min(within.gpu));
    // Pods without a request share the storage, so the driver must know them.
    let storage_bytes = workload.resources.storage.min(within.storage).to_units();
    let limits = driver::spec::Limits { storage_bytes, ..limits(&workload, within) };
    let Deployment { name, program, ports, args, env, restart, reach, .. } = workload;
    let mut pod = match program {
        Program::Pod(pod) => {
            // Only a pod that has just arrived from another node has been checked already.
            pod.validate().map_err(|refusal| refusal.text())?;
            Arc::unwrap_or_clone(pod)
        }
        Program::Container(image) => {
            let env = env.into_iter().map(|(name, value)| Variable { name, value: Value::Text(value) }).collect();
            Pod::single(Container { name: "main".to_owned(), image, args, env, ..Container::default() })
        }
        Program::Component { .. } | Program::Account { .. } => {
            return Err("the workload has no container image".to_owned());
        }
    };
    // Only the pods that say so share a GPU, since another pod would wait for it in vain.
    let is_usable = gpu::is_whole(asked_gpus) || pod.shares_gpus();
    if pod.gpus() > gpus || !is_usable || asked_gpus > within.gpu {
        return Err(format!(
            "the workload must request a whole number of GPUs, and no more than the {} in its contract",
            within.gpu.to_units()
        ));
    }
    pod.all_containers().try_for_each(|container| check_image(&container.image, abroad, policy))?;
    for container in pod.init_containers.iter_mut().chain(&mut pod.containers) {
        container.env.insert(0, Variable { name: NODE_VARIABLE.to_owned(), value: Value::NodeName });
        if let Some(build) = LocalBuild::parse(&container.image) {
            container.image = build.engine_id();
        }
    }
    let reach = policy.hosts(&reach, abroad);
    if let Some(entry) = reach.iter().find(|entry| !is_host_name(entry)) {
        return Err(format!(
            "containers can only reach hosts by name, and '{entry}' in 'reach' is not a host name: replace \
             it with one"
        ));
    }
    Ok(PodSpec {
        id: instance.to_string(),
        name,
        pod,
        bundle: None,
        is_foreign: abroad,
        // Only the own domain may run images that exist nowhere but on this machine.
        pull: if abroad { Pull::Always } else { Pull::IfMissing },
        local_images: if abroad { policy.shared_images.clone() } else { Vec::new() },
        ports: ports.into_iter().map(|port| port.port).collect(),
        limits,
        within,
        restart,
        node_name,
        reach,
        oci_runtime: policy.oci_runtime.clone().filter(|_| abroad),
        place: Place { gpus, ..Place::default() },
        options: PodOptions::default(),
    })
}

/// Returns the names of an allocation's GPUs on this machine, and their kind.
pub(crate) fn gpus_of(managers: &Managers, allocation: &AllocationId) -> (Vec<String>, Option<Description>) {
    let names = managers.rear.devices_of(allocation);
    let device = managers.rear.gpus().iter().find(|device| device.is_among(names));
    (names.to_vec(), device.map(|device| device.description.clone()))
}

/// Tells a worker which kind of GPU it has, for the results of its tasks.
pub(crate) fn describe_gpus(spec: &mut PodSpec, kind: Option<Description>) {
    let in_cluster = || spec.place.gpu_kind.as_ref().map(|kind| (kind.model.clone(), kind.memory));
    let driver = kind.as_ref().and_then(|kind| kind.driver.as_ref()).map(ToString::to_string);
    let (model, memory) = kind.map(|kind| (kind.model, kind.memory)).or_else(in_cluster).unwrap_or_default();
    let text = serde_json::json!(Card { model, driver, memory: memory.map(Quantity::to_units) }).to_string();
    for container in spec.pod.containers.iter_mut().filter(|container| container.worker) {
        container.env.push(Variable { name: GPU_VARIABLE.to_owned(), value: Value::Text(text.replace('$', "$$")) });
    }
}

/// Returns whether this node belongs to one user, and an instance isn't known to be that user's.
pub(crate) fn is_for_somebody_else(managers: &Managers, instance: &Instance) -> bool {
    let Some(owner) = managers.federation.rosters().node_user() else { return false };
    // Without a contract, the workload was submitted on this node.
    let Some(contract) = managers.vfabric.provider().contract_of(instance) else { return false };
    managers.contract.named_user(&contract) != Some(owner)
}

/// Returns whether an entry of `reach` is a name that a container can look up, or a pattern of names.
fn is_host_name(entry: &str) -> bool {
    let host = entry.rsplit_once(':').map_or(entry, |(host, _)| host);
    let name = host.trim_prefix("*.");
    host == "*" || name.contains(|c: char| c.is_ascii_alphabetic()) && !name.contains(['*', ':', '['])
}

/// Checks the reference of an image and, for another domain, its registry.
///
/// # Errors
/// A sentence for the borrower.
fn check_image(image: &str, abroad: bool, policy: &Policy) -> Result<(), String> {
    let is_plain = image.chars().all(|c| c.is_ascii_alphanumeric() || "._-/:@".contains(c));
    if !is_plain || image.contains("..") || image.starts_with(['/', '.', '-']) || names_transport(image) {
        return Err("invalid image reference: use [REGISTRY/]NAME[:TAG][@DIGEST]".to_owned());
    }
    // The library checks that the borrower has it.
    if Reference::is_one(image) {
        let reference: Reference = image.parse().map_err(|refusal: Refusal| refusal.text())?;
        let missing = || format!("{image} needs a digest: add it to the reference, as in NAME@sha256:DIGEST");
        return reference.manifest().map(drop).ok_or_else(missing);
    }
    if let Some(build) = LocalBuild::parse(image).filter(|_| abroad) {
        return Err(format!("only your own node has the local image {}: {}", build.name, build.remedy()));
    }
    let registry = registry_of(image);
    let is_allowed = || policy.registries.iter().any(|allowed| allowed == registry);
    if abroad && !is_allowed() && !policy.shared_images.iter().any(|shared| is_same_image(shared, image)) {
        let sources = if policy.registries.is_empty() { "libraries".to_owned() } else { policy.registries.join(", ") };
        return Err(format!("the provider gets images of other domains only from {sources}"));
    }
    Ok(())
}

/// Returns whether Podman could read a reference as a place on this machine, such as `dir:/srv/image`.
fn names_transport(image: &str) -> bool {
    const LOCAL: [&str; 9] = [
        "containers-storage",
        "dir",
        "docker-archive",
        "docker-daemon",
        "oci",
        "oci-archive",
        "ostree",
        "sif",
        "tarball",
    ];
    image.split_once(':').is_some_and(|(first, rest)| {
        let is_port = rest.split_once('/').is_some_and(|(port, _)| port.parse::<u16>().is_ok());
        LOCAL.contains(&first) && !is_port
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pod_of_a_manifest_gets_all_names_that_this_node_permits() {
        let hosts = |requested: &str, permitted: &[&str]| {
            permitted_hosts(&[requested.to_owned()], &permitted.iter().map(|&own| own.to_owned()).collect::<Vec<_>>())
        };
        let all = hosts(PERMITTED_HOSTS, &["a.test", "*.b.test:443", "192.0.2.1", "*"]);
        assert_eq!(all, ["a.test", "*.b.test:443", "*:80", "*:443"]);
        assert!(all.iter().all(|entry| is_host_name(entry)));
        assert!(hosts("mail.test:25", &["*"]).is_empty());
        assert!(hosts("192.0.2.1", &["*:*"]).is_empty());
        assert_eq!(hosts("git.test:22", &["*:*"]), ["git.test:22"]);
    }

    #[test]
    fn only_own_workloads_get_the_hosts_of_own_reach_and_need_not_ask() {
        let lending = Policy { reach: vec!["lent.test".to_owned()], ..Policy::default() };
        let all = vec![PERMITTED_HOSTS.to_owned()];
        let open = Policy { own_reach: all.clone(), unasked_reach: all, ..lending.clone() };
        assert_eq!(open.hosts(&[], false), ["*"]);
        assert_eq!(open.hosts(&["git.test:22".to_owned()], false), ["git.test:22"]);
        assert!(open.hosts(&[NO_HOSTS.to_owned()], false).is_empty());

        assert!(open.hosts(&[], true).is_empty());
        assert_eq!(open.hosts(&[PERMITTED_HOSTS.to_owned()], true), ["lent.test"]);
        assert!(lending.hosts(&[], false).is_empty());
    }

    #[test]
    fn images_of_other_domains_come_from_listed_registries() {
        let registries = vec!["ghcr.io".to_owned()];
        let shared_images = vec!["lan:5000/y".to_owned()];
        let policy = Policy { registries, shared_images, ..Policy::default() };
        assert_eq!(check_image("ghcr.io/a/web@sha256:00", true, &policy), Ok(()));
        assert!(check_image("10.0.0.5:5000/x", true, &policy).is_err_and(|why| why.contains("only from ghcr.io")));
        assert_eq!(check_image("lan:5000/y:latest", true, &policy), Ok(()));
        let closed = Policy { registries: Vec::new(), ..Policy::default() };
        assert!(check_image("nginx", true, &closed).is_err_and(|why| why.ends_with("only from libraries")));
        assert_eq!(
            (check_image("10.0.0.5:5000/x", false, &policy), check_image("lan:5000/y", true, &policy)),
            (Ok(()), Ok(()))
        );
        assert_eq!(["docker:dind", "oci:5000/x"].map(|image| check_image(image, false, &policy)), [Ok(()), Ok(())]);
        for invalid in ["../containers/x", "/x", "a b", "x?y=1", "a/../b", "dir:/srv/x", "docker-daemon:x"] {
            assert!(check_image(invalid, false, &policy).is_err(), "{invalid}");
        }
    }
}
