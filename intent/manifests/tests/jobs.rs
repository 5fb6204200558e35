//! Jobs whose pods become tasks, and those that cannot have any.

use intent::{Component, Priority, Tasks};
use kernel::Span;
use rear_proto::{pod::Value, workload::Restart};

use crate::sample::{component, converted, deployment, documents, notes, pod, refused, text_of};

const INDEX: &str = "fieldRef: { fieldPath: \"metadata.annotations['batch.kubernetes.io/job-completion-index']\" }";

/// Returns a Job `sum` with these further fields in its specification, in that of its pod, and in its container.
fn job(spec: &str, pod: &str, container: &str) -> String {
    format!(
        "apiVersion: batch/v1
kind: Job
metadata: {{ name: sum }}
spec: {{ template: {{ spec: {{ containers: [{{ name: a, image: b, {container} }}], {pod} }} }}, {spec} }}"
    )
}

fn sum(spec: &str) -> Component {
    component(&converted(&job(spec, "", "")), "sum").clone()
}

#[test]
fn completions_beyond_the_parallelism_are_tasks() {
    let application = converted(&job("completions: 500, parallelism: 8", "", ""));
    let [job] = &application.intent.workloads[..] else { panic!("{application:?}") };
    assert_eq!(job.tasks, Some(Tasks { count: 500, backoff_limit: Some(6), ..Tasks::default() }));
    assert_eq!((job.replicas, job.workload.retries, job.workload.restart), (8, Some(6), Restart::OnFailure));
    assert!(!notes(&application).contains("parallelism"));
    assert_eq!((sum("completions: 2").replicas, sum("completions: 2").tasks.unwrap().count), (1, 2));
    assert_eq!(sum("completions: 64, parallelism: 100").tasks, None);
}

#[test]
fn slots_and_tasks_have_limits() {
    assert_eq!(sum("completions: 65, parallelism: 100").replicas, 65);
    let widest = converted(&job("completions: 100000, parallelism: 100000", "", ""));
    assert_eq!(component(&widest, "sum").replicas, 256);
    assert!(notes(&widest).contains("at most 256 pods run at the same time, not 100000"));
    assert!(refused(&job("completions: 100001", "", "")).contains("use at most 100000"));
    assert!(refused(&job("completions: -1", "", "")).contains("cannot run -1 replicas"));
}

#[test]
fn limits_of_failures_become_those_of_tasks() {
    let limits = |spec: &str| {
        let Component { workload, tasks, .. } = sum(&format!("completions: 9, completionMode: Indexed, {spec}"));
        let Tasks { backoff_limit, max_failures, .. } = tasks.unwrap();
        (workload.restart, workload.retries.unwrap(), backoff_limit, max_failures)
    };
    assert_eq!(limits("backoffLimit: 0"), (Restart::Never, 0, Some(0), None));
    assert_eq!(limits("backoffLimit: 5000"), (Restart::OnFailure, 1000, Some(5000), None));
    assert_eq!(limits("backoffLimitPerIndex: 2"), (Restart::OnFailure, 2, None, Some(9)));
    assert_eq!(limits("backoffLimitPerIndex: 0, maxFailedIndexes: 3"), (Restart::Never, 0, None, Some(3)));
    assert_eq!(limits("backoffLimitPerIndex: 1, backoffLimit: 4"), (Restart::OnFailure, 1, Some(4), Some(9)));
}

#[test]
fn job_and_pod_have_deadlines_of_their_own() {
    let application = converted(&job("completions: 9, activeDeadlineSeconds: 600", "activeDeadlineSeconds: 30", ""));
    let Component { workload, tasks, .. } = component(&application, "sum");
    assert_eq!((tasks.as_ref().unwrap().deadline, workload.wall), (Some(Span::secs(600)), Some(Span::secs(30))));
    assert_eq!(sum("completions: 9, activeDeadlineSeconds: 600").workload.wall, None);
}

#[test]
fn index_is_a_fact_of_tasks_and_of_replicas() {
    let variable = format!("env: [{{ name: PART, valueFrom: {{ {INDEX} }} }}]");
    let tasks = converted(&job("completions: 9, completionMode: Indexed", "hostname: same", &variable));
    assert!(component(&tasks, "sum").tasks.as_ref().unwrap().indexed);
    assert_eq!(pod(&tasks, "sum").hostname, None, "each task gets its own");
    let values: Vec<_> = pod(&tasks, "sum").containers[0].env.iter().map(|variable| &variable.value).collect();
    assert_eq!(values, [&Value::Text("$(JOB_COMPLETION_INDEX)".to_owned())]);

    let replicas = converted(&job("completions: 3, parallelism: 3, completionMode: Indexed", "", &variable));
    let last = pod(&replicas, "sum-2");
    assert_eq!(text_of(&replicas, last, &last.containers[0].env[0].value), "2");
}

#[test]
fn jobs_that_cannot_have_tasks_are_refused_with_a_remedy() {
    let mount = "volumeMounts: [{ name: v, mountPath: /v }]";
    let claim = "apiVersion: v1\nkind: PersistentVolumeClaim\nmetadata: { name: v }\nspec: { resources: { requests: { storage: 1Gi } } }";
    let kept = "volumes: [{ name: v, persistentVolumeClaim: { claimName: v } }]";
    let file = format!("volumes: [{{ name: v, downwardAPI: {{ items: [{{ path: index, {INDEX} }}] }} }}]");
    let spec = "completions: COUNT, parallelism: 2, completionMode: Indexed";
    let plain = job(spec, "", "");
    let scheduled = plain
        .replace("kind: Job", "kind: CronJob")
        .replace("\nspec:", "\nspec:\n  schedule: '@daily'\n  jobTemplate:\n    spec:");
    for (text, remedy) in [
        (scheduled, "submit it as a Job"),
        (job(spec, &file, mount), "use the variable JOB_COMPLETION_INDEX"),
        (job(spec, "subdomain: all", ""), "remove the subdomain"),
        (job(spec, "", "args: ['echo ${#}']"), "move that text into a script"),
        (plain.replace("name: sum", &format!("name: {}", "s".repeat(51))), "shorten it"),
        (documents(&[&plain, &deployment("", "").replace("web", "sum")]), "rename one of them"),
    ] {
        let four = text.replace("COUNT", "4");
        assert!(refused(&four).contains(&format!("{remedy}, or set parallelism to 4")), "{text}");
        converted(&four.replace("parallelism: 2", "parallelism: 4"));
        let error = refused(&text.replace("COUNT", "65"));
        assert!(error.contains(&format!("{remedy}, or use at most 64")), "{error}");
    }
    assert!(refused(&documents(&[&job(&spec.replace("COUNT", "4"), kept, mount), claim])).contains("use emptyDir"));
    converted(&job("completions: 2", "", "").replace("name: sum", &format!("name: {}", "s".repeat(50))));
}

#[test]
fn of_two_jobs_the_one_that_needs_tasks_gets_them() {
    let other = |count: u32| job(&format!("completions: {count}"), "", "").replace("name: sum", "name: other");
    let error = refused(&documents(&[&other(3), &job("completions: 100", "", "")]));
    assert!(error.contains("set parallelism to 3"), "{error}");
    assert!(refused(&documents(&[&other(70), &job("completions: 100", "", "")])).contains("a workload of its own"));
}

#[test]
fn annotation_sets_the_priority() {
    let with = |name: &str, priority: &str| {
        job("", "", "")
            .replace("name: sum", &format!("name: {name}, annotations: {{ tombolo.io/priority: {priority} }}"))
    };
    assert_eq!(converted(&job("", "", "")).intent.priority, Priority::Normal);
    assert_eq!(converted(&with("sum", "high")).intent.priority, Priority::High);
    assert!(refused(&with("sum", "urgent")).contains("use low, normal or high"));
    assert!(refused(&documents(&[&with("one", "low"), &with("two", "high")])).contains("use the same one"));
}

#[test]
fn job_with_a_port_is_still_a_job() {
    let application = converted(&job("", "", "ports: [{ containerPort: 6006 }]"));
    assert_eq!(application.intent.policy("sum").kind, intent::Kind::Job);
}

#[test]
fn suspended_job_is_named_whether_or_not_anything_else_runs() {
    let suspended = job("suspend: true", "", "");
    assert!(refused(&suspended).contains("Job sum: spec.suspend"));
    let other = job("", "", "").replace("sum", "other");
    assert!(notes(&converted(&documents(&[&suspended, &other]))).contains("Job sum: spec.suspend"));
}
