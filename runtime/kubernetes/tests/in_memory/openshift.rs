//! Checks every pod that the driver makes in any test against the SecurityContextConstraints that we ship.
//!
//! The rules are those of OpenShift's documentation, "Managing security context constraints".

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use memory_cluster::{ApiServer, PODS};
use parking_lot::Mutex;
use serde_json::{Value, json};

/// The constraints for the pods that the node creates itself, and for those of its DaemonSet.
static CONSTRAINTS: LazyLock<Vec<Value>> = LazyLock::new(|| {
    serde_saphyr::from_multiple(include_str!("../../../../deploy/kubernetes/openshift.yaml")).unwrap()
});

/// What OpenShift would have refused. Dropping it fails the test if there is anything.
#[derive(Default)]
pub(crate) struct Violations(Arc<Mutex<BTreeSet<String>>>);

impl Violations {
    /// Returns a task that collects them.
    pub(crate) fn collect(&self, api: Arc<ApiServer>) -> impl Future<Output = ()> + use<> {
        let found = Arc::clone(&self.0);
        async move {
            let mut changes = api.changes();
            loop {
                for pod in api.list(PODS).iter().filter(|pod| pod["metadata"]["labels"]["tombolo.io/node"] == "me") {
                    found.lock().extend(violations(&pod["spec"], &CONSTRAINTS[0]));
                }
                for set in api.list("/apis/apps/v1/daemonsets") {
                    found.lock().extend(violations(&set["spec"]["template"]["spec"], &CONSTRAINTS[1]));
                }
                changes.changed().await.unwrap();
            }
        }
    }
}

impl Drop for Violations {
    fn drop(&mut self) {
        let found = self.0.lock();
        assert!(found.is_empty() || std::thread::panicking(), "OpenShift would refuse: {found:?}");
    }
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn violations(pod: &Value, rules: &Value) -> Vec<String> {
    let mut found = Vec::new();
    let mut check = |is_allowed: bool, what: &str| found.extend((!is_allowed).then(|| what.to_owned()));
    for (field, rule) in [("hostNetwork", "allowHostNetwork"), ("hostPID", "allowHostPID"), ("hostIPC", "allowHostIPC")]
    {
        check(pod[field] != true || rules[rule] == true, field);
    }
    for volume in items(&pod["volumes"]) {
        for kind in volume.as_object().unwrap().keys().filter(|key| *key != "name") {
            check(items(&rules["volumes"]).contains(&json!(kind)), kind);
        }
    }

    let mut contexts = vec![&pod["securityContext"]];
    for container in items(&pod["initContainers"]).iter().chain(items(&pod["containers"])) {
        let context = &container["securityContext"];
        contexts.push(context);
        let has_host_port = items(&container["ports"]).iter().any(|port| port["hostPort"].is_number());
        check(!has_host_port || rules["allowHostPorts"] == true, "hostPort");
        check(context["privileged"] != true || rules["allowPrivilegedContainer"] == true, "privileged");
        check(context["allowPrivilegeEscalation"] != true || rules["allowPrivilegeEscalation"] == true, "escalation");
        for capability in items(&context["capabilities"]["add"]) {
            check(items(&rules["allowedCapabilities"]).contains(capability), capability.as_str().unwrap());
        }
    }
    for context in contexts {
        // With any other strategy, OpenShift chooses these for each namespace.
        for (field, rule) in [("runAsUser", "runAsUser"), ("fsGroup", "fsGroup"), ("seLinuxOptions", "seLinuxContext")]
        {
            check(context[field].is_null() || rules[rule]["type"] == "RunAsAny", field);
        }
        let profile = &context["seccompProfile"]["type"];
        let has_default = items(&rules["seccompProfiles"]).contains(&json!("runtime/default"));
        check(profile.is_null() || *profile == "RuntimeDefault" && has_default, "seccompProfile");
    }
    found
}
