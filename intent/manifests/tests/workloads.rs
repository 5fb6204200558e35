//! Kinds that run pods, and their replicas.

use kernel::Span;
use rear_proto::workload::Restart;

use crate::sample::{component, converted, deployment, documents, notes, pod, refused, text_of};

const POD: &str = "
apiVersion: v1
kind: Pod
metadata: { name: once }
spec: { restartPolicy: Never, activeDeadlineSeconds: 90, containers: [{ name: a, image: b }] }";

fn job(spec: &str) -> String {
    format!(
        "apiVersion: batch/v1
kind: Job
metadata: {{ name: sum }}
spec:
  {spec}
  template:
    spec: {{ restartPolicy: Never, containers: [{{ name: a, image: b }}] }}"
    )
}

fn stateful(spec: &str) -> String {
    deployment("", "")
        .replace("Deployment", "StatefulSet")
        .replace("spec:\n  selector", &format!("spec:\n  {spec}\n  selector"))
}

#[test]
fn restart_policies_of_pods_are_kept() {
    let application = converted(POD);
    let workload = &component(&application, "once").workload;
    assert_eq!((workload.restart, workload.wall), (Restart::Never, Some(Span::secs(90))));
    let restart = |policy: &str| component(&converted(&POD.replace("Never", policy)), "once").workload.restart;
    assert_eq!((restart("OnFailure"), restart("Always")), (Restart::OnFailure, Restart::Always));
    assert!(refused(&POD.replace("Never", "never")).contains("unknown policy"));
}

#[test]
fn all_kinds_with_equal_replicas_keep_their_number() {
    let text = deployment("", "").replace("spec:\n  selector", "spec:\n  replicas: 3\n  selector");
    for (version, kind) in [("apps/v1", "Deployment"), ("apps/v1", "ReplicaSet"), ("extensions/v1beta1", "Deployment")]
    {
        let text = text.replace("apps/v1", version).replace("Deployment", kind);
        assert_eq!(component(&converted(&text), "web").replicas, 3);
    }
    let controller = text.replace("apps/v1", "v1").replace("Deployment", "ReplicationController");
    assert_eq!(component(&converted(&controller.replace("matchLabels: { app: web }", "app: web")), "web").replicas, 3);
    assert!(refused(&text.replace("replicas: 3", "replicas: 65")).contains("from 0 to 64"));
    let stopped = converted(&text.replace("replicas: 3", "replicas: 0"));
    assert_eq!(component(&stopped, "web").replicas, 0, "the workload stays, and none of it runs");
}

#[test]
fn daemon_sets_run_once_and_are_refused_if_they_watch_machines() {
    let logs = deployment("volumes: [{ name: logs, hostPath: { path: /var/log } }]", "");
    assert!(refused(&documents(&[POD, &logs.replace("Deployment", "DaemonSet")])).contains("remove this DaemonSet"));
    let application = converted(&deployment("", "").replace("Deployment", "DaemonSet"));
    assert_eq!(component(&application, "web").replicas, 1);
    assert!(notes(&application).contains("DaemonSet web: runs as a single replica, rather than one on each machine"));
}

#[test]
fn replicas_of_stateful_sets_have_names_of_their_own() {
    let application = converted(&stateful("replicas: 2"));
    for name in ["web-0", "web-1"] {
        assert_eq!(component(&application, name).replicas, 1);
        assert_eq!(pod(&application, name).hostname.as_deref(), Some(name));
    }
    component(&converted(&stateful("ordinals: { start: 5 }")), "web-5");
    let stopped = converted(&stateful("replicas: 0"));
    assert_eq!(component(&stopped, "web-0").replicas, 0, "by its name, a changed application is recognised");
}

#[test]
fn stateful_replicas_start_in_order_unless_they_are_parallel() {
    let after = |spec, name| component(&converted(&stateful(spec)), name).after.clone();
    let ordered = "replicas: 3\n  ordinals: { start: 5 }";
    assert!(after(ordered, "web-5").is_empty());
    assert_eq!(after(ordered, "web-7"), [("web-6".to_owned(), intent::Condition::Ready)].into());
    assert!(after("replicas: 2\n  podManagementPolicy: Parallel", "web-1").is_empty());
}

#[test]
fn replicas_that_must_run_apart_are_refused() {
    let rule = "requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: kubernetes.io/hostname }]";
    let one = deployment(&format!("affinity: {{ podAntiAffinity: {{ {rule} }} }}"), "");
    converted(&one);
    let two = one.replace("  selector:", "  replicas: 2\n  selector:");
    assert!(refused(&two).contains("replicas may share a machine"));
}

#[test]
fn kernel_settings_are_refused() {
    let text = deployment("securityContext: { sysctls: [{ name: net.core.somaxconn, value: '1024' }] }", "");
    assert!(refused(&text).contains("cannot change kernel settings"));
}

#[test]
fn stateful_replicas_know_their_number_and_share_a_bundle() {
    let text = stateful("replicas: 2").replace(
        "image: nginx:1.27",
        "image: nginx:1.27
          env:
            - name: INDEX
              valueFrom: { fieldRef: { fieldPath: \"metadata.labels['apps.kubernetes.io/pod-index']\" } }",
    );
    let application = converted(&text);
    assert_eq!(application.bundles.len(), 1);
    let pod = pod(&application, "web-1");
    assert_eq!(text_of(&application, pod, &pod.containers[0].env[0].value), "1");
}

#[test]
fn jobs_retry_unless_they_forbid_it() {
    let restart = |spec: &str| component(&converted(&job(spec)), "sum").workload.restart;
    assert_eq!(restart("backoffLimit: 6"), Restart::OnFailure, "Kubernetes replaces failed pods of jobs");
    assert_eq!(restart("backoffLimit: 0"), Restart::Never);
    let retries = |limit: &str| component(&converted(&job(limit)), "sum").workload.retries;
    assert_eq!((retries("backoffLimit: 2"), retries("completions: 1")), (Some(2), Some(6)));
    let limited = converted(&job("activeDeadlineSeconds: 60"));
    assert_eq!(component(&limited, "sum").workload.wall, Some(Span::secs(60)));
}

#[test]
fn completions_that_run_at_once_are_replicas() {
    let application = converted(&job("completions: 4\n  parallelism: 4"));
    assert_eq!((component(&application, "sum").replicas, &component(&application, "sum").tasks), (4, &None));
    assert_eq!(component(&converted(&job("parallelism: 3")), "sum").replicas, 3);
    let indexed = converted(&job("completions: 2\n  parallelism: 2\n  completionMode: Indexed"));
    let pod = pod(&indexed, "sum-1");
    let index = pod.containers[0].env.iter().find(|variable| variable.name == "JOB_COMPLETION_INDEX").unwrap();
    assert_eq!(text_of(&indexed, pod, &index.value), "1");
}

#[test]
fn names_that_are_no_labels_are_refused() {
    let named =
        |name: &str| deployment("", "").replace("metadata: { name: web }", &format!("metadata: {{ name: {name} }}"));
    assert!(refused(&named("web.v1")).contains("Deployment web.v1: invalid name 'web.v1'"));
    let long = "a".repeat(62);
    converted(&named(&long));
    let two = named(&long).replace("spec:\n  selector", "spec:\n  replicas: 2\n  selector");
    assert!(refused(&two).contains("must not exceed 63 characters"));
}
