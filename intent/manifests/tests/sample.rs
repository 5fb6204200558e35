//! Short ways to write and convert manifests.

use intent::{Component, Image};
use manifests::{Application, convert};
use rear_proto::pod::{Bundle, Container, Pod, Value};

/// Converts one text; bundles get the bytes 1, 2 …
pub(crate) fn try_convert(text: &str) -> Result<Application, String> {
    let mut bundles = 0;
    let random = || {
        bundles += 1;
        [bundles; 32]
    };
    convert("shop", &[("shop.yaml".to_owned(), text.to_owned())], random).map_err(|invalid| invalid.to_string())
}

pub(crate) fn converted(text: &str) -> Application {
    try_convert(text).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

/// Returns the errors of a text.
pub(crate) fn refused(text: &str) -> String {
    match try_convert(text) {
        Ok(application) => panic!("accepted: {:?}\n{text}", application.intent),
        Err(error) => error,
    }
}

/// Returns a Deployment `web` with these further lines in its pod's specification and in its container.
pub(crate) fn deployment(spec: &str, container: &str) -> String {
    let indent =
        |text: &str, by: usize| text.lines().map(|line| format!("{}{line}\n", " ".repeat(by))).collect::<String>();
    format!(
        "apiVersion: apps/v1
kind: Deployment
metadata: {{ name: web }}
spec:
  selector: {{ matchLabels: {{ app: web }} }}
  template:
    metadata: {{ labels: {{ app: web }} }}
    spec:
{}      containers:
        - name: web
          image: nginx:1.27
{}",
        indent(spec, 6),
        indent(container, 10)
    )
}

/// Mounts a volume `v`.
pub(crate) const MOUNT: &str = "volumeMounts: [{ name: v, mountPath: /v }]";

/// Joins documents.
pub(crate) fn documents(texts: &[&str]) -> String {
    texts.join("\n---\n")
}

pub(crate) fn component<'a>(application: &'a Application, name: &str) -> &'a Component {
    let found = application.intent.workloads.iter().find(|component| component.workload.name == name);
    found.unwrap_or_else(|| panic!("no workload {name}"))
}

pub(crate) fn pod<'a>(application: &'a Application, name: &str) -> &'a Pod {
    match &component(application, name).workload.image {
        Image::Pod(pod) => pod,
        other => panic!("{name} is no pod: {other:?}"),
    }
}

/// Returns the first container of the workload `web`.
pub(crate) fn web(application: &Application) -> &Container {
    &pod(application, "web").containers[0]
}

/// Returns a value as text, from the bundle of the pod if necessary.
pub(crate) fn text_of(application: &Application, pod: &Pod, value: &Value) -> String {
    match value {
        Value::Text(text) => text.clone(),
        Value::Bundled(number) => {
            let has_digest = |bytes: &&Vec<u8>| Some(kernel::Digest::of(bytes)) == pod.bundle;
            let bytes = application.bundles.iter().find(has_digest).expect("the bundle");
            String::from_utf8(Bundle::decode(bytes).unwrap().get(*number).unwrap().to_vec()).unwrap()
        }
        other => format!("{other:?}"),
    }
}

/// Returns the last value of a variable of the workload `web`.
pub(crate) fn variable(application: &Application, name: &str) -> Option<String> {
    let pod = pod(application, "web");
    let found = pod.containers[0].env.iter().rfind(|variable| variable.name == name)?;
    Some(text_of(application, pod, &found.value))
}

/// Returns all notes, one a line.
pub(crate) fn notes(application: &Application) -> String {
    application.notes.iter().map(|note| format!("{note}\n")).collect()
}
