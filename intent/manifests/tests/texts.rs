//! Texts as people save them, and errors in them.

use manifests::{convert, is_kubernetes};
use proptest::prelude::*;

use crate::sample::{MOUNT, component, converted, deployment, documents, refused, try_convert, variable, web};

#[test]
fn texts_with_other_versions_are_objects_of_kubernetes() {
    assert!(is_kubernetes("# apiVersion: tombolo/v1\n---\napiVersion: v1\nkind: Service\n"));
    assert!(is_kubernetes("{\"kind\": \"List\", \"apiVersion\": \"v1\", \"items\": []}"));
    assert!(!is_kubernetes("apiVersion: tombolo/v1\nkind: Intent\n"));
    assert!(!is_kubernetes("{ 'apiVersion' : 'tombolo/v1' }"));
    assert!(!is_kubernetes("name: edge\n"));
}

#[test]
fn no_break_spaces_in_the_place_of_spaces_are_named() {
    for text in ["apiVersion: v1\nkind:\u{a0}Pod\nspec: {}\n", "apiVersion: v1\nspec:\n\u{a0}\u{a0}hostname: a\n"] {
        let error = convert("app", &[("a.yaml".to_owned(), text.to_owned())], || [0; 32]).unwrap_err();
        assert!(error.to_string().contains("no-break space"), "{error}");
    }
}

#[test]
fn line_ends_tabs_and_empty_documents_change_nothing() {
    let text = documents(&["# generated", "", &deployment("", "ports: [{ containerPort: 80 }]"), ""]);
    let plain = converted(&text);
    assert_eq!(converted(&text.replace('\n', "\r\n")).intent, plain.intent);
    assert_eq!(converted(&text.replace("name: web\n", "name: web\t# the front\n")).intent, plain.intent);
}

#[test]
fn json_is_read_also_with_tabs() {
    let text = "{\n\t\"apiVersion\": \"v1\", \"kind\": \"Pod\", \"metadata\": { \"name\": \"web\" },
        \"spec\": { \"containers\": [{ \"name\": \"web\", \"image\": \"nginx\" }] }\n}";
    assert_eq!(web(&converted(text)).image, "nginx");
}

#[test]
fn lists_contain_objects_and_other_lists() {
    let pod = |name: &str| {
        format!(
            r#"{{"apiVersion": "v1", "kind": "Pod", "metadata": {{"name": "{name}"}},
            "spec": {{"containers": [{{"name": "a", "image": "b"}}]}}}}"#
        )
    };
    let list = |items: &str| format!(r#"{{"apiVersion": "v1", "kind": "List", "items": [{items}]}}"#);
    let application = converted(&list(&format!("{}, {}", pod("one"), list(&pod("two")))));
    assert_eq!(application.intent.workloads.len(), 2);
    let without_kind = pod("three").replace(r#""apiVersion": "v1", "kind": "Pod","#, "");
    let application = converted(&list(&without_kind).replace(r#""List""#, r#""PodList""#));
    component(&application, "three");
}

#[test]
fn fields_that_clusters_add_are_ignored() {
    let text = "
apiVersion: v1
kind: List
metadata: { resourceVersion: '' }
items:
  - apiVersion: apps/v1
    kind: Deployment
    metadata:
      name: web
      creationTimestamp: '2026-01-01T10:00:00Z'
      generation: 2
      resourceVersion: '812'
      uid: 5c8e
      managedFields: [{ manager: kubectl, operation: Apply, fieldsV1: { 'f:spec': {} } }]
    spec:
      progressDeadlineSeconds: 600
      revisionHistoryLimit: 10
      selector: { matchLabels: { app: web } }
      strategy: { type: RollingUpdate, rollingUpdate: { maxSurge: 25%, maxUnavailable: 1 } }
      template:
        metadata: { creationTimestamp: null, labels: { app: web } }
        spec:
          containers:
            - name: web
              image: nginx
              imagePullPolicy: Always
              resources: { limits: { cpu: 1, memory: 1Gi } }
              terminationMessagePath: /dev/termination-log
              terminationMessagePolicy: File
          dnsPolicy: ClusterFirst
          restartPolicy: Always
          schedulerName: default-scheduler
          securityContext: {}
          terminationGracePeriodSeconds: 30
          tolerations: [{ key: node.kubernetes.io/not-ready, operator: Exists, tolerationSeconds: 300 }]
    status: { replicas: 1, unknown: true }
  - apiVersion: v1
    kind: Pod
    metadata:
      name: web-7c5d-x2b
      ownerReferences: [{ apiVersion: apps/v1, kind: Deployment, name: web, uid: 5c8e, controller: true }]
    spec: { containers: [{ name: web, image: nginx }] }
";
    let application = converted(text);
    assert_eq!(application.notes, []);
    assert_eq!(application.intent.workloads.len(), 1, "a pod of a Deployment in the list is none of its own");
    assert!(web(&application).always_pull);
}

#[test]
fn typing_errors_are_named_with_the_nearest_field_and_the_line() {
    let error = refused(&deployment("hostNetwrk: true", "portz: []"));
    assert!(error.contains("Deployment web: spec.template.spec.hostNetwrk: "), "{error}");
    assert!(error.contains("did you mean 'hostNetwork'? (shop.yaml, line 9)"), "{error}");
    assert!(error.contains("containers[0].portz"), "{error}");
    assert!(error.contains("did you mean 'ports'?"), "{error}");
}

#[test]
fn numbers_and_booleans_are_no_texts_without_quotes() {
    let map = |value: &str| {
        let map = format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{ name: c }}\ndata: {{ KEY: {value} }}");
        documents(&[&deployment("", "envFrom: [{ configMapRef: { name: c } }]"), &map])
    };
    assert!(refused(&map("1.10")).contains("ConfigMap c: data.KEY: expected a string: put the value in quotes"));
    assert!(refused(&map("true")).contains("put the value in quotes"));
    for (written, value) in [("'1.10'", "1.10"), ("yes", "yes"), ("on", "on"), ("1.2.3", "1.2.3")] {
        assert_eq!(variable(&converted(&map(written)), "KEY").as_deref(), Some(value));
    }
}

#[test]
fn numbers_and_booleans_have_the_forms_of_yaml_1_1() {
    let text = deployment("volumes: [{ name: v, configMap: { name: c, optional: yes, defaultMode: 0644 } }]", MOUNT);
    converted(&text);
    let text = text.replace("optional: yes", "optional: 'yes'");
    assert!(refused(&text).contains("configMap.optional: expected true or false, without quotes"));
    let text = deployment("", "ports: [{ containerPort: '80' }]");
    assert!(refused(&text).contains("containerPort: expected a number: remove the quotes"));
}

#[test]
fn unreadable_texts_are_named() {
    assert!(refused("a: [").contains("shop.yaml: "));
    assert!(
        refused("metadata:\n  name: {{ .Release.Name }}\n").contains("submit the output of 'helm template' instead")
    );
    assert!(refused("hello").contains("'apiVersion' and 'kind' are missing"));
    let twice = deployment("", "image: other");
    assert!(refused(&twice).contains("duplicate"), "{}", refused(&twice));
    let large = ("large.yaml".to_owned(), " ".repeat((4 << 20) + 1));
    let error = convert("shop", &[large], || [0; 32]).unwrap_err().to_string();
    assert!(error.contains("large.yaml: the manifests total 4194305 bytes"), "{error}");
}

#[test]
fn aliases_cannot_multiply_the_text() {
    let long = "x".repeat(100_000);
    let aliases = "*a, ".repeat(1000);
    let text = format!("a: &a {long}\nb: &b [{aliases}]\nc: [*b, *b, *b, *b, *b, *b, *b, *b]\n");
    refused(&text);
}

#[test]
fn many_objects_are_refused_without_delay() {
    let pod = |number: usize| {
        format!(
            r#"{{"apiVersion": "v1", "kind": "Pod", "metadata": {{"name": "p{number}"}}, "wrong{number}": 1,
            "spec": {{"containers": [{{"name": "a", "image": "b"}}]}}}}"#
        )
    };
    let pods: Vec<_> = (0..4000).map(pod).collect();
    let error = refused(&pods.join("\n"));
    assert_eq!(error.lines().count(), 1000);
}

#[test]
fn all_errors_are_reported_at_once() {
    let text = deployment("hostPID: true\nhostIPC: true", "securityContext: { privileged: true }");
    let error = refused(&text);
    assert_eq!(error.lines().count(), 3, "{error}");
}

#[test]
fn equal_objects_count_once_and_different_ones_are_refused() {
    let web = deployment("", "");
    assert_eq!(converted(&documents(&[&web, &web])).intent.workloads.len(), 1);
    let other = web.replace("nginx", "httpd");
    assert!(refused(&documents(&[&web, &other])).contains("has the same kind and name: submit only one of them"));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn damaged_texts_cause_no_panic(at in 0.0..1.0f64, insert in "[ -~\n\t]{0,6}", cut in 0usize..8) {
        let text = deployment(
            "volumes: [{ name: v, emptyDir: { sizeLimit: 1Gi } }]\nnodeSelector: { kubernetes.io/arch: arm64 }",
            "volumeMounts: [{ name: v, mountPath: /v }]\nports: [{ name: http, containerPort: 80 }]\n\
             env: [{ name: A, value: b }]\n\
             livenessProbe: { httpGet: { port: http }, periodSeconds: 5 }\nresources: { limits: { cpu: 100m } }",
        );
        let at = (at * text.len() as f64) as usize;
        let damaged = [&text[..at], &insert, text.get(at + cut..).unwrap_or_default()].concat();
        let _ = try_convert(&damaged);
    }
}
