//! Objects that are no part of an intent.

use crate::sample::{converted, deployment, documents, notes, refused};

fn object(version: &str, kind: &str) -> String {
    format!("apiVersion: {version}\nkind: {kind}\nmetadata: {{ name: other }}\nspec: {{ anything: 1 }}")
}

#[test]
fn objects_that_only_a_cluster_needs_are_left_out_with_a_note() {
    let kinds = [
        ("v1", "Namespace"),
        ("v1", "ServiceAccount"),
        ("v1", "ResourceQuota"),
        ("v1", "LimitRange"),
        ("rbac.authorization.k8s.io/v1", "ClusterRoleBinding"),
        ("autoscaling/v2", "HorizontalPodAutoscaler"),
        ("policy/v1", "PodDisruptionBudget"),
        ("networking.k8s.io/v1", "Ingress"),
        ("gateway.networking.k8s.io/v1", "HTTPRoute"),
        ("scheduling.k8s.io/v1", "PriorityClass"),
        ("storage.k8s.io/v1", "StorageClass"),
        ("monitoring.coreos.com/v1", "ServiceMonitor"),
    ];
    let mut texts = vec![deployment("", "")];
    texts.extend(kinds.iter().map(|(version, kind)| object(version, kind)));
    let application = converted(&documents(&texts.iter().map(String::as_str).collect::<Vec<_>>()));
    assert_eq!(application.intent.workloads.len(), 1);
    for (_, kind) in kinds {
        assert!(notes(&application).contains(&format!("{kind} other: left out: ")), "{kind}: {}", notes(&application));
    }
}

#[test]
fn equal_notes_on_several_objects_are_one() {
    let texts: Vec<_> =
        (1..=6).map(|number| object("v1", "ServiceAccount").replace("other", &format!("a{number}"))).collect();
    let mut texts: Vec<_> = texts.iter().map(String::as_str).collect();
    let web = deployment("", "");
    texts.push(&web);
    assert!(notes(&converted(&documents(&texts))).contains("ServiceAccount a1, a2, a3, a4 and 2 more: left out"));
}

#[test]
fn schedules_and_unknown_kinds_are_refused_by_name() {
    let with = |other: String| refused(&documents(&[&deployment("", ""), &other]));
    let error = with(object("kafka.strimzi.io/v1", "Kafka"));
    assert!(error.contains("Kafka other: the kind Kafka of 'kafka.strimzi.io/v1' is not supported"), "{error}");
    assert!(with(object("tombolo/v1", "Intent")).contains("an intent cannot be mixed"));
    assert!(with(object("kustomize.config.k8s.io/v1", "Kustomization")).contains("kubectl kustomize"));
}

#[test]
fn manifests_without_a_workload_are_refused() {
    assert!(refused(&object("v1", "Namespace")).contains("there is nothing to run"));
    assert!(refused("# nothing").contains("there is nothing to run"));
}

#[test]
fn hooks_of_helm_run_only_if_they_belong_to_the_installation() {
    let hook = |hook: &str| {
        let web = deployment("", "");
        let pod = format!(
            "apiVersion: v1\nkind: Pod\nmetadata: {{ name: hook, annotations: {{ helm.sh/hook: '{hook}' }} }}\n\
             spec: {{ containers: [{{ name: a, image: b }}] }}"
        );
        converted(&documents(&[&web, &pod]))
    };
    assert_eq!(hook("post-install,post-upgrade").intent.workloads.len(), 2);
    let tested = hook("test");
    assert_eq!(tested.intent.workloads.len(), 1);
    assert!(notes(&tested).contains("Pod hook: left out: Helm uses this object only for the hook 'test'"));
}

#[test]
fn only_network_policies_that_isolate_are_refused() {
    let with = |spec: &str| {
        let policy = format!(
            "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {{ name: a }}\nspec: {{ podSelector: {{}}, {spec} }}"
        );
        documents(&[&deployment("", ""), &policy])
    };
    let open = with("policyTypes: [Ingress, Egress], egress: [{}], ingress: [{ ports: [{ port: 80 }] }]");
    assert!(notes(&converted(&open)).contains("admits connections from everywhere"));
    for spec in ["ingress: []", "ingress: [{ from: [{ podSelector: {} }] }]", "policyTypes: [Egress]"] {
        assert!(refused(&with(spec)).contains("doesn't enforce network policies"), "{spec}");
    }
}

#[test]
fn fields_that_would_change_their_meaning_are_refused() {
    let job = |job: &str, pod: &str| {
        format!(
            "apiVersion: batch/v1\nkind: Job\nmetadata: {{ name: a }}\nspec: {{ {job} template: {{ spec: {{ {pod} containers: [{{ name: a, image: a }}] }} }} }}"
        )
    };
    let claim = "apiVersion: v1\nkind: PersistentVolumeClaim\nmetadata: { name: a }\nspec: { volumeName: old, resources: { requests: { storage: 1Gi } } }";
    for (text, why) in [
        (job("parallelism: 0,", ""), "cannot be paused"),
        (job("podFailurePolicy: { rules: [] },", ""), "podFailurePolicy"),
        (job("", "schedulingGates: [{ name: a }],"), "schedulingGates"),
        (job("", "runtimeClassName: gvisor,"), "runtimeClassName"),
        (job("", "dnsConfig: { searches: [a.org] },"), "dnsConfig.searches"),
        (job("", "securityContext: { seccompProfile: { type: Localhost } },"), "seccompProfile"),
        (documents(&[&job("", ""), claim]), "would start empty"),
        (documents(&[&job("", ""), &object("v1", "PersistentVolume")]), "would start empty"),
    ] {
        assert!(refused(&text).contains(why), "{text}");
    }
}
