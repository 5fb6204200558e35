//! ConfigMaps, Secrets and facts about the pod, in variables and files.

use rear_proto::pod::{File, Value, VolumeSource};

use crate::sample::{MOUNT, converted, deployment, documents, notes, pod, refused, text_of, variable, web};

const VALUES: &str = "
apiVersion: v1
kind: ConfigMap
metadata: { name: settings }
data: { MODE: fast, app.ini: 'a=1' }
binaryData: { logo: AAEC }
---
apiVersion: v1
kind: Secret
metadata: { name: login }
data:
  PASSWORD: |
    aHVu
    dGVy
stringData: { USER: ann }
";

fn with(spec: &str, container: &str) -> String {
    documents(&[&deployment(spec, container), VALUES])
}

/// Returns the files of the first volume, with their contents.
fn files(text: &str) -> Vec<(String, String, u32)> {
    let application = converted(text);
    let pod = pod(&application, "web");
    let VolumeSource::Files { files } = &pod.volumes[0].source else { panic!("no files: {:?}", pod.volumes) };
    let read = |File { path, content, mode }: &File| (path.clone(), text_of(&application, pod, content), *mode);
    files.iter().map(read).collect()
}

#[test]
fn values_are_in_the_bundle_and_never_in_the_intent() {
    let application = converted(&with(
        "",
        "env:
  - { name: WORD, valueFrom: { secretKeyRef: { name: login, key: PASSWORD } } }
  - { name: AGAIN, valueFrom: { secretKeyRef: { name: login, key: PASSWORD } } }
  - { name: MODE, valueFrom: { configMapKeyRef: { name: settings, key: MODE } } }
  - { name: URL, value: 'http://$(WORD)@back' }",
    ));
    assert_eq!(variable(&application, "WORD").as_deref(), Some("hunter"), "base64 can have several lines");
    assert_eq!(variable(&application, "MODE").as_deref(), Some("fast"));
    assert_eq!(variable(&application, "URL").as_deref(), Some("http://$(WORD)@back"), "the runtime expands names");
    let env = &web(&application).env;
    assert_eq!((&env[0].value, &env[1].value), (&Value::Bundled(0), &Value::Bundled(0)));
    let shown = format!("{application:?}");
    assert!(!shown.contains("hunter"));
    assert!(!shown.contains("fast"));
    assert!(shown.contains("bundles: 1"));
}

#[test]
fn whole_objects_become_variables_with_a_prefix() {
    let application = converted(&with("", "envFrom: [{ prefix: DB_, secretRef: { name: login } }]"));
    assert_eq!(variable(&application, "DB_USER").as_deref(), Some("ann"));
    assert!(refused(&with("", "envFrom: [{ configMapRef: { name: settings } }]")).contains("'logo' is not text"));
    let binary = with("", "env: [{ name: A, valueFrom: { configMapKeyRef: { name: settings, key: logo } } }]");
    assert!(refused(&binary).contains("the value of 'logo' is not text: mount it as a file"));
}

#[test]
fn missing_objects_and_keys_are_refused_unless_optional() {
    let env = |source: &str| with("", &format!("env: [{{ name: A, valueFrom: {{ {source} }} }}]"));
    let error = refused(&env("secretKeyRef: { name: other, key: a }"));
    assert!(error.contains("there is no Secret 'other' in these manifests: add a file"), "{error}");
    assert!(error.contains("kubectl create secret generic other --from-literal=a=VALUE --dry-run"), "{error}");
    assert!(refused(&env("configMapKeyRef: { name: settings, key: a }")).contains("'settings' has no key 'a'"));
    for source in [
        "secretKeyRef: { name: other, key: a, optional: true }",
        "configMapKeyRef: { name: settings, key: a, optional: true }",
    ] {
        assert_eq!(variable(&converted(&env(source)), "A"), None);
    }
    let two = documents(&[
        &env("secretKeyRef: { name: other, key: a }"),
        &deployment("", "envFrom: [{ secretRef: { name: other } }]").replacen("web", "two", 1),
    ]);
    assert_eq!(refused(&two).lines().count(), 1, "a missing object is one problem: {}", refused(&two));
}

#[test]
fn values_in_another_namespace_are_refused() {
    let elsewhere = with("", "envFrom: [{ secretRef: { name: login } }]")
        .replace("{ name: login }\ndata", "{ name: login, namespace: a }\ndata");
    assert!(refused(&elsewhere).contains("'login' is in the namespace 'a', but the pod is not"));
}

#[test]
fn volumes_contain_all_keys_or_the_chosen_ones() {
    let all = with("volumes: [{ name: v, secret: { secretName: login, defaultMode: 0400 } }]", MOUNT);
    assert_eq!(files(&all), [("PASSWORD".into(), "hunter".into(), 0o400), ("USER".into(), "ann".into(), 0o400)]);
    let items = "items: [{ key: app.ini, path: etc/app.ini, mode: 0600 }, { key: MODE, path: mode }]";
    let chosen = with(&format!("volumes: [{{ name: v, configMap: {{ name: settings, {items} }} }}]"), MOUNT);
    assert_eq!(files(&chosen), [("etc/app.ini".into(), "a=1".into(), 0o600), ("mode".into(), "fast".into(), 0o644)]);
    let missing = with("volumes: [{ name: v, configMap: { name: settings, items: [{ key: b, path: b }] } }]", MOUNT);
    assert!(refused(&missing).contains("'settings' has no key 'b'"));
}

#[test]
fn projected_volumes_join_their_sources() {
    let spec = "volumes:
  - name: v
    projected:
      sources:
        - secret: { name: login, items: [{ key: USER, path: user }] }
        - configMap: { name: settings, items: [{ key: MODE, path: mode }] }
        - downwardAPI: { items: [{ path: labels, fieldRef: { fieldPath: metadata.labels } }] }
        - serviceAccountToken: { path: token }";
    let names = [("user", "ann"), ("mode", "fast"), ("labels", "app=\"web\"\n")];
    assert_eq!(files(&with(spec, MOUNT)), names.map(|(path, text)| (path.into(), text.into(), 0o644)));
    assert!(notes(&converted(&with(spec, MOUNT))).contains("serviceAccountToken: left out"));
}

#[test]
fn facts_about_the_pod_are_values() {
    let fact = |path: &str| {
        let env = format!("env: [{{ name: A, valueFrom: {{ fieldRef: {{ fieldPath: \"{path}\" }} }} }}]");
        deployment("serviceAccountName: clerk", &env)
    };
    let value = |path: &str| variable(&converted(&fact(path)), "A").unwrap();
    for (path, expected) in [
        ("metadata.name", "PodName"),
        ("metadata.namespace", "default"),
        ("metadata.labels['app']", "web"),
        ("metadata.annotations['none']", ""),
        ("spec.nodeName", "NodeName"),
        ("spec.serviceAccountName", "clerk"),
        ("status.podIP", "PodIp"),
        ("status.podIPs", "PodIp"),
    ] {
        assert_eq!(value(path), expected, "{path}");
    }
    assert!(refused(&fact("status.hostIP")).contains("the host's address is not available"));
    assert!(refused(&fact("spec.other")).contains("pods have no such field"));
}

#[test]
fn resources_are_numbers_in_units_of_their_divisor() {
    let amount = |field: &str| {
        let text = deployment(
            "",
            &format!(
                "resources: {{ limits: {{ cpu: 1500m, memory: 64Mi }} }}
env: [{{ name: A, valueFrom: {{ resourceFieldRef: {{ {field} }} }} }}]"
            ),
        );
        variable(&converted(&text), "A").unwrap()
    };
    assert_eq!(amount("resource: limits.cpu"), "2", "rounded up");
    assert_eq!(amount("resource: limits.cpu, divisor: 1m"), "1500");
    assert_eq!(amount("resource: requests.memory, divisor: 1Mi"), "64");
}

#[test]
fn credentials_of_registries_are_in_the_bundle() {
    let secret = "
apiVersion: v1
kind: Secret
type: kubernetes.io/dockerconfigjson
metadata: { name: registry }
stringData: { .dockerconfigjson: '{\"auths\":{}}' }";
    let spec = "imagePullSecrets: [{ name: registry }, { name: other }]";
    let application = converted(&documents(&[&deployment(spec, ""), secret]));
    let pod = pod(&application, "web");
    assert_eq!(text_of(&application, pod, &Value::Bundled(pod.pull_secrets[0])), r#"{"auths":{}}"#);
    assert!(notes(&application).contains("there is no Secret 'other'"));
    let former = secret.replace(".dockerconfigjson: '{\"auths\":{}}'", ".dockercfg: '{}'");
    let application = converted(&documents(&[&deployment(spec, ""), &former]));
    assert_eq!(text_of(&application, crate::sample::pod(&application, "web"), &Value::Bundled(0)), r#"{"auths":{}}"#);
}
