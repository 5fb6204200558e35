//! Checks of a Kubernetes cluster that provides capacity or gets virtual nodes.

mod classes;
mod gpus;
mod liqo;

use std::time::Duration;

use daemon::{
    cluster::Limits,
    config::{Config, ContainerEngine},
};
use kubernetes::{ClusterAccess, Right};
use serde_json::Value;

use super::Check;

/// Time for all calls to the cluster.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The group of ResourceSlices. Few clusters need its rights, so only the check of GPUs misses them.
const DYNAMIC_RESOURCES: &str = "resource.k8s.io";

/// The manifests with the rights that this program needs, and their roles.
const PROVIDER: (&str, &str) = (include_str!("../../../../../deploy/kubernetes/provider.yaml"), "tombolo");
const VIRTUAL_NODES: (&str, &str) =
    (include_str!("../../../../../deploy/kubernetes/virtual-nodes.yaml"), "tombolo-virtual-nodes");

pub(super) async fn checks(config: Option<&Config>) -> Vec<Check> {
    const ID: &str = "cluster";
    let Some(config) = config else { return Vec::new() };
    let sells = config.runtime.containers == ContainerEngine::Kubernetes;
    let buys = config.virtual_nodes.enabled;
    if !sells && !buys {
        return vec![Check::skipped(ID, "this node doesn't use a Kubernetes cluster")];
    }
    let roles = [(sells, PROVIDER), (buys, VIRTUAL_NODES)].into_iter().filter(|(used, _)| *used);
    let wanted = roles.flat_map(|(_, (manifest, role))| rights(manifest, role));
    let wanted = wanted.filter(|right| right.group != DYNAMIC_RESOURCES).chain(liqo::rights(config)).collect();
    let read = async {
        let context = Some(config.runtime.kube_context.as_str()).filter(|context| !context.is_empty());
        let access = ClusterAccess::open(None, context).await?;
        let missing = access.missing_rights(wanted).await?;
        let autoscaler = if buys && missing.is_empty() { access.autoscaler().await? } else { None };
        Ok::<_, String>((access, missing, autoscaler))
    };
    let read = tokio::time::timeout(TIMEOUT, read).await;
    match read.unwrap_or_else(|_| Err(format!("it did not respond within {} s", TIMEOUT.as_secs()))) {
        Ok((cluster, missing, autoscaler)) => {
            let mut checks = vec![access(&missing)];
            if sells && missing.is_empty() {
                checks.extend(offered(&cluster, config).await);
            }
            checks.extend(liqo::check(&cluster, config).await);
            checks.extend(buys.then(|| purchases(config, autoscaler.as_deref())));
            checks
        }
        Err(error) => {
            let remedy = "check that `kubectl get nodes` works for the daemon's user, and that \
                 `runtime.kube-context` is correct";
            vec![Check::failed(ID, format!("cannot use the cluster: {error}"), remedy)]
        }
    }
}

/// Checks the GPUs and the classes that borrowers' pods get.
async fn offered(cluster: &ClusterAccess, config: &Config) -> Vec<Check> {
    let late = |what| format!("the cluster did not list its {what} within {} s", TIMEOUT.as_secs());
    let survey = tokio::time::timeout(TIMEOUT, cluster.gpus()).await.unwrap_or_else(|_| Err(late("GPUs")));
    let mut checks = match &survey {
        Ok(survey) => gpus::checks(survey, Limits::of(&config.runtime)),
        Err(error) => vec![Check::skipped(gpus::ID, format!("cannot read the GPUs of the cluster: {error}"))],
    };

    let has_gpus = survey.is_ok_and(|survey| survey.open.iter().any(|machine| !machine.gpus.is_empty()));
    let classes = tokio::time::timeout(TIMEOUT, classes::checks(cluster, &config.runtime, has_gpus)).await;
    match classes.unwrap_or_else(|_| Err(late("classes"))) {
        Ok(found) => checks.extend(found),
        Err(error) => checks.push(Check::skipped(classes::STORAGE_ID, format!("cannot read the classes: {error}"))),
    }
    checks
}

/// Reads the rights that a role grants in the whole cluster. Those for single objects are left out: their names differ.
fn rights(manifest: &str, role: &str) -> Vec<Right> {
    let objects = manifest.split("\n---").filter_map(|text| serde_saphyr::from_str::<Value>(text).ok());
    let mut roles = objects
        .filter(|object| object["kind"] == "ClusterRole" && object.pointer("/metadata/name") == Some(&role.into()));
    let rules = roles.next().and_then(|role| role["rules"].as_array().cloned()).unwrap_or_default();
    let texts = |value: &Value| -> Vec<String> {
        value.as_array().into_iter().flatten().filter_map(|text| text.as_str().map(str::to_owned)).collect()
    };
    let general = rules.iter().filter(|rule| rule.get("resourceNames").is_none());
    let rights = general.flat_map(|rule| {
        let groups = texts(&rule["apiGroups"]);
        let verbs = texts(&rule["verbs"]);
        texts(&rule["resources"]).into_iter().flat_map(move |resource| {
            let group = groups.first().cloned().unwrap_or_default();
            verbs.clone().into_iter().map(move |verb| Right { group: group.clone(), resource: resource.clone(), verb })
        })
    });
    rights.collect()
}

fn access(missing: &[Right]) -> Check {
    const ID: &str = "cluster";
    if missing.is_empty() {
        return Check::ok(ID, "this node's service account has all the permissions listed in the Helm chart");
    }
    let names: Vec<_> = missing.iter().map(ToString::to_string).collect();
    let found = format!("this node's service account isn't allowed to {}", names.join(", "));
    Check::failed(ID, found, "apply the ClusterRoles of `deploy/kubernetes` again, or update the chart")
}

/// An autoscaler and virtual nodes may both buy capacity for the same pod.
fn purchases(config: &Config, autoscaler: Option<&str>) -> Check {
    const ID: &str = "autoscaler";
    match autoscaler {
        Some(pod) if config.virtual_nodes.delay.0 == 0 => {
            let found = format!("the autoscaler {pod} and this node may both add capacity for the same pending pods");
            Check::warning(
                ID,
                found,
                "let the autoscaler try first: set `virtual-nodes.delay = \"5m\"` (`virtualNodes.delay` in the \
                 chart)",
            )
        }
        Some(pod) => Check::ok(ID, format!("{pod} tries first")),
        None => Check::ok(ID, "no autoscaler is running in the cluster"),
    }
}

#[cfg(test)]
mod tests {
    use super::{super::Outcome, *};

    #[test]
    fn rights_come_from_the_manifests() {
        for ((manifest, role), right) in [(PROVIDER, "create namespaces"), (VIRTUAL_NODES, "patch nodes/status")] {
            let names: Vec<_> = rights(manifest, role).iter().map(ToString::to_string).collect();
            assert!(names.len() > 8, "{names:?}");
            assert!(names.iter().any(|name| name == right), "{names:?}");
        }
    }

    #[test]
    fn missing_rights_are_named() {
        let right = |verb: &str| Right { group: String::new(), resource: "nodes".to_owned(), verb: verb.to_owned() };
        assert_eq!(access(&[]).result, Outcome::Ok);
        assert_eq!(
            access(&[right("list"), right("watch")]).found,
            "this node's service account isn't allowed to list nodes, watch nodes"
        );
    }

    #[test]
    fn an_autoscaler_has_to_try_first() {
        let mut config = Config::default();
        config.virtual_nodes.delay = kernel::Span::ZERO;
        assert_eq!(purchases(&config, None).result, Outcome::Ok);
        assert_eq!(purchases(&config, Some("kube-system/autoscaler-1")).result, Outcome::Warning);
        config.virtual_nodes.delay = kernel::Span::secs(300);
        assert_eq!(purchases(&config, Some("kube-system/autoscaler-1")).result, Outcome::Ok);
    }
}
