//! Pods: the specification of a pod as one of Tombolo.

use k8s_openapi::api::core::v1::{Affinity, Container, LocalObjectReference, PodSpec, Toleration};
use rear_proto::pod::Pod;

use crate::{
    containers,
    kinds::Kind,
    report::At,
    scope::Scope,
    security::{self, Inherited},
    volumes,
    workloads::Template,
};

/// Converts a pod, without its bundle.
pub(crate) fn convert(scope: &mut Scope<'_>) -> Pod {
    let template = scope.template;
    let at = &template.at;
    check(&template.spec, at);
    check_anti_affinity(template);
    let PodSpec {
        containers,
        hostname,
        image_pull_secrets,
        init_containers,
        security_context,
        share_process_namespace,
        termination_grace_period_seconds,
        ..
    } = &template.spec;
    let mut pod = Pod { hostname: scope.instance.hostname.clone().or_else(|| hostname.clone()), ..Pod::default() };
    // A single container has nothing to share.
    let has_several = containers.len() + init_containers.iter().flatten().count() > 1;
    pod.share_processes = *share_process_namespace == Some(true) && has_several;
    let seconds = termination_grace_period_seconds.and_then(|seconds| u32::try_from(seconds).ok());
    // The default of both Kubernetes and Tombolo.
    pod.grace_seconds = seconds.filter(|seconds| *seconds != 30);
    let inherited = match security_context {
        Some(context) => security::read_pod(context, &mut pod, &at.field("securityContext")),
        None => Inherited::default(),
    };
    pod.volumes = volumes::read(scope);
    for (index, container) in init_containers.iter().flatten().enumerate() {
        let at = at.field("initContainers").item(index);
        if sets_kernel(container) {
            at.refuse("pods cannot change kernel settings: remove this init container, and configure the program to run without them");
            continue;
        }
        pod.init_containers.push(containers::read(container, inherited, &at, scope));
    }
    pod.containers = containers
        .iter()
        .enumerate()
        .map(|(index, container)| containers::read(container, inherited, &at.field("containers").item(index), scope))
        .collect();
    for (index, LocalObjectReference { name }) in image_pull_secrets.iter().flatten().enumerate() {
        let at = at.field("imagePullSecrets").item(index);
        pod.pull_secrets.extend(credentials(name, &at, scope));
    }
    pod
}

/// Returns whether a container only prepares the machine for a database, as many charts do.
fn sets_kernel(container: &Container) -> bool {
    let is_privileged = container.security_context.as_ref().is_some_and(|context| context.privileged == Some(true));
    let mut words = container.command.iter().chain(&container.args).flatten();
    is_privileged && container.volume_mounts.is_none() && words.any(|word| word.contains("sysctl"))
}

/// Returns the number of credentials in the format of Docker's `config.json`.
fn credentials(name: &str, at: &At, scope: &mut Scope<'_>) -> Option<u32> {
    let Some(data) = scope.values.get(Kind::Secret, &scope.template.namespace, name) else {
        at.note(format!("left out: there is no Secret '{name}' in these manifests, so images are pulled without it"));
        return None;
    };
    if let Some(config) = data.get(".dockerconfigjson") {
        return Some(scope.contents.number(config));
    }
    let Some(former) = data.get(".dockercfg") else {
        at.refuse(format!(
            "the Secret '{name}' has no key '.dockerconfigjson': create it with 'kubectl create secret docker-registry'"
        ));
        return None;
    };
    // The former format is the inner part of the present one.
    Some(scope.contents.number(&[br#"{"auths":"#, former.as_slice(), b"}"].concat()))
}

/// Refuses fields that the application needs and that no machine has, and notes those that have no effect.
fn check(spec: &PodSpec, at: &At) {
    let PodSpec {
        affinity,
        containers,
        dns_config,
        ephemeral_containers,
        host_aliases,
        host_ipc,
        host_network,
        host_pid,
        hostname_override,
        node_name,
        os,
        priority_class_name,
        readiness_gates,
        resource_claims,
        runtime_class_name,
        scheduler_name,
        scheduling_gates,
        scheduling_group,
        set_hostname_as_fqdn,
        tolerations,
        topology_spread_constraints,
        // `convert` reads these, or `workloads.rs`, `variables.rs`, `volumes.rs`, `resources.rs` and `placement.rs`.
        active_deadline_seconds: _,
        enable_service_links: _,
        hostname: _,
        image_pull_secrets: _,
        init_containers: _,
        node_selector: _,
        resources: _,
        restart_policy: _,
        security_context: _,
        service_account: _,
        service_account_name: _,
        share_process_namespace: _,
        subdomain: _,
        termination_grace_period_seconds: _,
        volumes: _,
        // They matter only in a cluster, which adds some of them by itself.
        automount_service_account_token: _,
        dns_policy: _,
        host_users: _,
        overhead: _,
        preemption_policy: _,
        priority: _,
    } = spec;
    at.refuse_if(containers.is_empty(), "containers", "a pod needs at least one container");
    at.refuse_if(*host_pid == Some(true), "hostPID", "pods cannot see the host's processes: remove this field");
    at.refuse_if(*host_ipc == Some(true), "hostIPC", "pods cannot share memory with the host: remove this field");
    at.refuse_if(
        is_any(host_aliases.as_ref()),
        "hostAliases",
        "host aliases are not supported: define a Service, or use the address directly",
    );
    at.refuse_if(hostname_override.is_some(), "hostnameOverride", "not supported: use hostname");
    at.refuse_if(
        is_any(resource_claims.as_ref()),
        "resourceClaims",
        "device claims are not supported: write a limit such as 'nvidia.com/gpu: 1'",
    );
    at.refuse_if(
        os.as_ref().is_some_and(|os| os.name == "windows"),
        "os",
        "Windows is not supported: use images for Linux",
    );

    let place = "left out: placement depends on price and resources";
    at.note_if(
        is_any(ephemeral_containers.as_ref()),
        "ephemeralContainers",
        "left out: ephemeral containers are only for debugging",
    );
    if let Some(config) = dns_config {
        let text = "the provider resolves all names: remove this field, and use Services or full host names";
        at.refuse_if(is_any(config.nameservers.as_ref()), "dnsConfig.nameservers", text);
        at.refuse_if(is_any(config.searches.as_ref()), "dnsConfig.searches", text);
        at.note_if(
            is_any(config.options.as_ref()),
            "dnsConfig.options",
            "left out: Service names resolve without them",
        );
    }
    at.refuse_if(
        *host_network == Some(true),
        "hostNetwork",
        "pods cannot use the host's network: remove this field, list the containers' ports, and reach other pods through Services",
    );
    at.note_if(
        node_name.as_ref().is_some_and(|name| !name.is_empty()),
        "nodeName",
        "left out: providers can't be selected by a cluster's node names",
    );
    at.note_if(priority_class_name.is_some(), "priorityClassName", place);
    at.refuse_if(
        is_any(readiness_gates.as_ref()),
        "readinessGates",
        "only probes determine readiness: remove this field",
    );
    // Other classes may be sandboxes.
    at.refuse_if(
        !matches!(runtime_class_name.as_deref(), None | Some("" | "nvidia" | "runc" | "crun")),
        "runtimeClassName",
        "the provider chooses the container runtime: remove this field",
    );
    at.note_if(!matches!(scheduler_name.as_deref(), None | Some("" | "default-scheduler")), "schedulerName", place);
    at.refuse_if(
        is_any(scheduling_gates.as_ref()),
        "schedulingGates",
        "remove them, and submit the pod when it should start",
    );
    at.note_if(scheduling_group.is_some(), "schedulingGroup", "left out: all replicas of a workload start together");
    at.refuse_if(
        *set_hostname_as_fqdn == Some(true),
        "setHostnameAsFQDN",
        "pods have short host names: remove this field",
    );
    // Clusters add these two by themselves.
    let is_added = |toleration: &Toleration| {
        matches!(toleration.key.as_deref(), Some("node.kubernetes.io/not-ready" | "node.kubernetes.io/unreachable"))
    };
    at.note_if(!tolerations.iter().flatten().all(is_added), "tolerations", place);
    at.note_if(is_any(topology_spread_constraints.as_ref()), "topologySpreadConstraints", place);
    // `placement.rs` reads the rules on machines.
    if let Some(Affinity { node_affinity: _, pod_affinity, pod_anti_affinity }) = affinity {
        at.note_if(pod_affinity.is_some(), "affinity.podAffinity", place);
        at.note_if(pod_anti_affinity.is_some(), "affinity.podAntiAffinity", place);
    }
}

/// Refuses replicas that must run on different machines, since one provider may get them all.
fn check_anti_affinity(template: &Template) {
    let rules = template.spec.affinity.as_ref().and_then(|affinity| affinity.pod_anti_affinity.as_ref());
    let required = rules.and_then(|rules| rules.required_during_scheduling_ignored_during_execution.as_ref());
    let replicas: u32 = template.instances.iter().map(|instance| u32::from(instance.replicas)).sum();
    template.at.refuse_if(
        replicas > 1 && is_any(required),
        "affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution",
        "replicas may share a machine: remove this field, or use one replica",
    );
}

fn is_any<T>(list: Option<&Vec<T>>) -> bool {
    list.is_some_and(|list| !list.is_empty())
}
