//! Names the rules of the cluster that have no effect on remote pods: NetworkPolicies, headless Services, and load balancers that lead
//! to addresses of pods.

use std::{collections::BTreeSet, sync::Arc};

use k8s_openapi::api::{
    core::v1::{Pod, Service},
    networking::v1::NetworkPolicy,
};
use kube::{
    Api, ResourceExt as _,
    core::{Selector, SelectorExt as _},
    runtime::watcher,
};
use kubernetes::Watched;
use tokio::sync::Notify;

use crate::{
    Context,
    pod_id::PodId,
    pods::status::missing_gates,
    services::{is_headless, matches},
};

/// Starts of the readiness gates that load balancers set once they lead to a pod: those of Amazon and of Google.
const LOAD_BALANCERS: [&str; 2] = ["target-health.elbv2.k8s.aws/", "cloud.google.com/load-balancer-neg-ready"];

/// Publishes an event for each remote pod and each rule that it breaks, for ever.
pub(crate) async fn run(context: Arc<Context>) {
    let changed = Arc::new(Notify::new());
    let policies = Api::<NetworkPolicy>::all(context.client.clone());
    let policies = Watched::new(policies, watcher::Config::default(), Arc::clone(&changed));
    let services = Api::<Service>::all(context.client.clone());
    let services = Watched::new(services, watcher::Config::default(), Arc::clone(&changed));
    tokio::join!(policies.ready(), services.ready());
    let mut pods = context.pods.changes();
    let mut published = BTreeSet::new();
    loop {
        pods.mark_unchanged();
        let remote = context.pods.all();
        let present: BTreeSet<_> = remote.iter().map(|remote| remote.id).collect();
        published.retain(|(pod, _): &(PodId, String)| present.contains(pod));
        for remote in &remote {
            let broken = policies.all().into_iter().filter_map(|policy| broken_policy(&policy, &remote.pod));
            let headless = services.all().into_iter().filter_map(|service| headless_service(&service, &remote.pod));
            let gates = missing_gates(&remote.pod).filter(|_| runs(&remote.pod)).filter_map(unreachable_gate);
            for note in broken.chain(headless).chain(gates) {
                if published.insert((remote.id, note.clone())) {
                    context.warn(&remote.pod, "OutsideOfCluster", "Connect", note).await;
                }
            }
        }
        tokio::select! {
            () = changed.notified() => {}
            Ok(()) = pods.changed() => {}
        }
    }
}

fn broken_policy(policy: &NetworkPolicy, pod: &Pod) -> Option<String> {
    let selector = policy.spec.as_ref()?.pod_selector.clone().unwrap_or_default();
    let selects = policy.namespace() == pod.namespace() && Selector::try_from(selector).ok()?.matches(pod.labels());
    selects.then(|| {
        format!("NetworkPolicy '{}' has no effect on this pod, which runs in another cluster", policy.name_any())
    })
}

fn headless_service(service: &Service, pod: &Pod) -> Option<String> {
    (is_headless(service) && matches(service, pod)).then(|| {
        let name = service.name_any();
        format!(
            "Service '{name}' is headless, so it can't route to this pod, which runs in another cluster: use a \
         Service with a cluster IP"
        )
    })
}

/// Returns whether the containers of a pod are ready, so that only readiness gates keep it from being so.
fn runs(pod: &Pod) -> bool {
    let conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    conditions.into_iter().any(|condition| condition.type_ == "ContainersReady" && condition.status == "True")
}

fn unreachable_gate(gate: &str) -> Option<String> {
    LOAD_BALANCERS.iter().any(|start| gate.starts_with(start)).then(|| {
        format!(
            "this pod is not ready, because its load balancer targets pod addresses and can't reach other clusters \
             (readiness gate '{gate}'): make the load balancer target nodes instead"
        )
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::json;

    use super::*;

    #[test]
    fn only_rules_that_select_a_pod_are_named() {
        let pod = json!({"metadata": {"name": "web", "namespace": "shop", "labels": {"app": "web"}}});
        let pod: Pod = serde_json::from_value(pod).unwrap();
        let policy = |namespace: &str, selector: serde_json::Value| {
            let policy =
                json!({"metadata": {"name": "deny", "namespace": namespace}, "spec": {"podSelector": selector}});
            broken_policy(&serde_json::from_value(policy).unwrap(), &pod).is_some()
        };
        assert!(policy("shop", json!({})));
        assert!(policy("shop", json!({"matchLabels": {"app": "web"}})));
        assert!(!policy("other", json!({})));
        assert!(!policy("shop", json!({"matchLabels": {"app": "db"}})));
        let service = |address: &str| {
            let service = json!({"metadata": {"name": "web", "namespace": "shop"},
                "spec": {"clusterIP": address, "selector": {"app": "web"}}});
            headless_service(&serde_json::from_value(service).unwrap(), &pod).is_some()
        };
        assert!(service("None"));
        assert!(!service("10.0.0.1"));
    }
}
