//! The kubelet of all nodes. By itself it only ends deleted pods: a test sets the states of containers.

use std::sync::Arc;

use serde_json::{Value, json};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::{ApiServer, PODS, objects::items};

/// The address of all pods, unless a test gives them others: they are sockets of the test.
const ADDRESS: &str = "127.0.0.1";

/// The kubelet. Its methods take the path of a pod that has a node.
pub struct Kubelet {
    api: Arc<ApiServer>,
    ends_pods: watch::Sender<bool>,
    _ending: AbortOnDropHandle<()>,
}

impl Kubelet {
    /// Starts a kubelet that ends deleted pods at once.
    pub fn start(api: Arc<ApiServer>) -> Self {
        let (ends_pods, is_on) = watch::channel(true);
        let ending = tokio::spawn(end_deleted_pods(Arc::clone(&api), is_on));
        Self { api, ends_pods, _ending: AbortOnDropHandle::new(ending) }
    }

    /// Decides whether deleted pods end. Otherwise they stay, as on a machine that is lost.
    pub fn ends_pods(&self, is_on: bool) {
        self.ends_pods.send_replace(is_on);
    }

    /// Runs the containers of a pod, and sets the result of their readiness probes.
    pub fn run(&self, pod: &str, is_ready: bool) {
        self.set(pod, "Running", is_ready, |status| {
            status["state"] = json!({"running": {"startedAt": self.api.now()}})
        });
    }

    /// Runs the first init container of a pod, once more if it has run.
    pub fn run_init(&self, pod: &str) {
        self.set(pod, "Pending", false, |status| status["state"] = json!({"waiting": {"reason": "PodInitializing"}}));
        let id = format!("containerd://{}", self.api.version());
        self.api.edit(pod, |pod| {
            let mut status = new_status(&pod["spec"]["initContainers"][0]);
            (status["state"], status["containerID"]) = (json!({"running": {}}), json!(id));
            pod["status"]["initContainerStatuses"] = json!([status]);
        });
    }

    /// Lets the containers of a pod wait before their first start, for a reason such as `ErrImagePull`.
    pub fn wait(&self, pod: &str, reason: &str, message: &str) {
        let state = json!({"waiting": {"reason": reason, "message": message}});
        self.set(pod, "Pending", false, |status| status["state"] = state.clone());
    }

    /// Ends the containers of a pod with an exit code. Its restart policy decides whether the pod ends.
    pub fn exit(&self, pod: &str, code: i32) {
        self.end(pod, json!({"exitCode": code, "reason": if code == 0 { "Completed" } else { "Error" }}));
    }

    /// Does the same with all fields of the state `terminated`.
    pub fn end(&self, pod: &str, end: Value) {
        let policy = self.api.find(pod).unwrap()["spec"]["restartPolicy"].take();
        let is_success = end["exitCode"] == 0;
        let end = json!({"terminated": end});
        if policy == "Never" || (policy == "OnFailure" && is_success) {
            let phase = if is_success { "Succeeded" } else { "Failed" };
            return self.set(pod, phase, false, |status| status["state"] = end.clone());
        }
        self.set(pod, "Running", false, |status| {
            (status["state"], status["lastState"]) = (json!({"waiting": {"reason": "CrashLoopBackOff"}}), end.clone());
            status["restartCount"] = json!(status["restartCount"].as_u64().unwrap() + 1);
        });
    }

    /// Ends a whole pod, for a reason such as `Evicted`.
    pub fn fail(&self, pod: &str, reason: &str, message: &str) {
        self.api.edit(pod, |pod| {
            set(pod, "Failed", false, |status| status["state"] = json!({"terminated": {"exitCode": 137}}));
            (pod["status"]["reason"], pod["status"]["message"]) = (json!(reason), json!(message));
        });
    }

    fn set(&self, pod: &str, phase: &str, is_ready: bool, change: impl Fn(&mut Value)) {
        self.api.edit(pod, |pod| set(pod, phase, is_ready, change));
    }
}

/// Returns the status of a container.
pub(crate) fn status_of<'a>(pod: &'a Value, container: &str) -> Option<&'a Value> {
    let mut all = items(&pod["status"]["initContainerStatuses"]).chain(items(&pod["status"]["containerStatuses"]));
    all.find(|status| status["name"] == container)
}

/// Sets the status of a pod; `change` gets that of each container.
fn set(pod: &mut Value, phase: &str, is_ready: bool, change: impl Fn(&mut Value)) {
    assert!(pod["spec"]["nodeName"].is_string(), "no kubelet has a pod without a node");
    let statuses = items(&pod["spec"]["containers"]).map(|container| {
        let known = status_of(pod, container["name"].as_str().unwrap());
        let mut status = known.cloned().unwrap_or_else(|| new_status(container));
        change(&mut status);
        (status["ready"], status["started"]) = (json!(is_ready), json!(status["state"]["running"].is_object()));
        status
    });
    let statuses: Vec<_> = statuses.collect();
    let status = &mut pod["status"];
    (status["phase"], status["containerStatuses"]) = (json!(phase), json!(statuses));
    let ready = json!({"type": "Ready", "status": if is_ready { "True" } else { "False" }});
    status["conditions"] = json!([{"type": "PodScheduled", "status": "True"}, ready]);
    if status["podIP"].is_null() {
        status["podIP"] = json!(ADDRESS);
    }
}

fn new_status(container: &Value) -> Value {
    json!({"name": container["name"], "image": container["image"], "imageID": "sha256:1", "ready": false, "restartCount": 0})
}

async fn end_deleted_pods(api: Arc<ApiServer>, mut is_on: watch::Receiver<bool>) {
    let mut changes = api.changes();
    while is_on.wait_for(|is_on| *is_on).await.is_ok() {
        changes.mark_unchanged();
        for path in api.paths(PODS) {
            if !api.find(&path).unwrap()["metadata"]["deletionTimestamp"].is_null() {
                api.delete(&path, &json!({"gracePeriodSeconds": 0})).unwrap();
            }
        }
        changes.changed().await.unwrap();
    }
}
