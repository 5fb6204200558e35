//! Decides by kind which objects become parts of an intent, which only a cluster needs, and which cannot run.

/// The kinds that become parts of an intent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Pod,
    Deployment,
    ReplicaSet,
    ReplicationController,
    StatefulSet,
    DaemonSet,
    Job,
    CronJob,
    Service,
    ConfigMap,
    Secret,
    Claim,
}

/// The use of an object.
pub(crate) enum Class {
    Part(Kind),
    /// Only a cluster needs it: the note says so.
    LeftOut(&'static str),
    /// It can be left out if it keeps nobody from connecting.
    NetworkPolicy,
    Refused(String),
}

/// The error for a volume whose files are somewhere else.
pub(crate) const EXISTING: &str = "providers can't use an existing volume, so it would start empty: remove this. To bring \
    its data, use an init container, or submit with `command: [sh, -c, 'sleep infinity']`, run `tombolo stop APP` and \
    `tombolo volume import APP/VOLUME FOLDER_OR_TAR --replace`, and submit again with the real command";

/// The note on most objects that are left out.
const CLUSTER: &str = "left out: it is only needed in a Kubernetes cluster";
const ROUTE: &str =
    "left out: this object isn't needed, because each port of a workload is reachable on this machine anyway";

/// Groups whose objects all configure a cluster, or its routes from outside.
const CLUSTER_GROUPS: &[(&str, &str)] = &[
    ("admissionregistration.k8s.io", CLUSTER),
    ("apiextensions.k8s.io", CLUSTER),
    ("apiregistration.k8s.io", CLUSTER),
    ("autoscaling", "left out: the number of replicas is not scaled automatically"),
    ("autoscaling.k8s.io", "left out: Tombolo never adjusts CPU and memory requests"),
    // If a pod needs the Secret that this controller creates, the Secret is reported as missing.
    ("cert-manager.io", CLUSTER),
    ("certificates.k8s.io", CLUSTER),
    ("cloud.google.com", CLUSTER),
    ("coordination.k8s.io", CLUSTER),
    ("discovery.k8s.io", CLUSTER),
    ("events.k8s.io", CLUSTER),
    ("flowcontrol.apiserver.k8s.io", CLUSTER),
    ("gateway.networking.k8s.io", ROUTE),
    ("internal.apiserver.k8s.io", CLUSTER),
    ("keda.sh", "left out: the number of replicas is not scaled automatically"),
    ("metrics.k8s.io", CLUSTER),
    ("networking.gke.io", ROUTE),
    ("networking.istio.io", CLUSTER),
    ("networking.k8s.io", ROUTE),
    ("node.k8s.io", CLUSTER),
    ("policy", CLUSTER),
    ("rbac.authorization.k8s.io", "left out: there is no cluster whose API the workload could use"),
    ("route.openshift.io", ROUTE),
    ("scheduling.k8s.io", CLUSTER),
    ("security.istio.io", CLUSTER),
    ("snapshot.storage.k8s.io", CLUSTER),
    ("storage.k8s.io", CLUSTER),
    ("telemetry.istio.io", CLUSTER),
];

/// Kinds that only tell an operator how to watch an application, in groups such as `monitoring.coreos.com`.
const MONITORING: &[&str] = &[
    "AlertmanagerConfig",
    "ClusterPodMonitoring",
    "PodMonitor",
    "PodMonitoring",
    "Probe",
    "PrometheusRule",
    "Rules",
    "ScrapeConfig",
    "ServiceMonitor",
];

/// Returns the use of an object of a kind.
pub(crate) fn classify(api_version: &str, kind: &str) -> Class {
    let group = api_version.rsplit_once('/').map_or("", |(group, _)| group);
    match (group, kind) {
        ("", "Pod") => Class::Part(Kind::Pod),
        ("", "ReplicationController") => Class::Part(Kind::ReplicationController),
        ("", "Service") => Class::Part(Kind::Service),
        ("", "ConfigMap") => Class::Part(Kind::ConfigMap),
        ("", "Secret") => Class::Part(Kind::Secret),
        ("", "PersistentVolumeClaim") => Class::Part(Kind::Claim),
        // Kubernetes has moved these kinds, but published manifests still name their former group.
        ("apps" | "extensions", "Deployment") => Class::Part(Kind::Deployment),
        ("apps" | "extensions", "ReplicaSet") => Class::Part(Kind::ReplicaSet),
        ("apps", "StatefulSet") => Class::Part(Kind::StatefulSet),
        ("apps" | "extensions", "DaemonSet") => Class::Part(Kind::DaemonSet),
        ("batch", "Job") => Class::Part(Kind::Job),
        ("batch", "CronJob") => Class::Part(Kind::CronJob),
        ("extensions", "Ingress") | ("networking.istio.io", "Gateway" | "VirtualService") => Class::LeftOut(ROUTE),
        ("networking.k8s.io" | "extensions", "NetworkPolicy") => Class::NetworkPolicy,
        ("security.istio.io", "AuthorizationPolicy" | "RequestAuthentication") => Class::Refused(
            "Tombolo doesn't enforce Istio's access rules: remove this object to run without them".to_owned(),
        ),
        ("", "PersistentVolume") => Class::Refused(EXISTING.to_owned()),
        ("" | "apps" | "extensions", "ControllerRevision" | "PodSecurityPolicy") => Class::LeftOut(CLUSTER),
        (
            "",
            "Endpoints" | "Event" | "LimitRange" | "Namespace" | "Node" | "PodTemplate" | "ResourceQuota"
            | "ServiceAccount",
        ) => Class::LeftOut(CLUSTER),
        (group, kind) if group.contains("monitoring.") && MONITORING.contains(&kind) => Class::LeftOut(CLUSTER),
        ("kustomize.config.k8s.io", _) => Class::Refused(
            "this is not a Kubernetes object: submit the output of 'kubectl kustomize FOLDER' instead".to_owned(),
        ),
        ("tombolo", _) => {
            Class::Refused("an intent cannot be mixed with Kubernetes objects: submit it alone".to_owned())
        }
        _ => match CLUSTER_GROUPS.iter().find(|(known, _)| *known == group) {
            Some((_, note)) => Class::LeftOut(note),
            None => Class::Refused(format!(
                "the kind {kind} of '{api_version}' is not supported: replace it with the objects that its controller \
                 creates"
            )),
        },
    }
}
