//! Placeholders, which reserve the capacity that contracts have bought and don't use.

use driver::Status;
use driver::pod::{Place, PodSpec};
use kernel::{Quantity, Resources};
use kubernetes::Placeholder;
use memory_cluster::{Fault, PODS};
use serde_json::{Value, json};

use crate::provider::{
    Provider, Setup, WEB, add_foreign_pod, add_machine, beside, namespace, on, pass, room, web, with_gpus, workload,
};

fn placeholders(provider: &Provider) -> Vec<String> {
    provider.api.paths(PODS).into_iter().filter(|path| path.contains("/pods/room-")).collect()
}

/// Waits until the only placeholder has a machine, and returns its path.
async fn placeholder(provider: &Provider) -> String {
    let [path] = &placeholders(provider)[..] else { panic!("there must be one placeholder") };
    provider.until("it has a machine", || provider.object(path)["spec"]["nodeName"].is_string()).await;
    path.clone()
}

fn resources(provider: &Provider, pod: &str) -> Value {
    provider.object(pod)["spec"]["containers"][0]["resources"].take()
}

/// Waits until exactly these placeholders have a machine, by their requests of CPU.
pub(crate) async fn until_held(provider: &Provider, sizes: &[&str]) {
    let held = || {
        let bound = placeholders(provider)
            .into_iter()
            .filter(|placeholder| provider.object(placeholder)["spec"]["nodeName"].is_string());
        bound.map(|path| resources(provider, &path)["requests"]["cpu"].take()).collect::<Vec<_>>()
    };
    provider.until("the placeholders have their room", || held() == sizes).await;
}

/// Adds a pod of the cluster that waits for room, and that the scheduler tries first. Returns its path.
pub(crate) fn add_rival(provider: &Provider, cpu: &str) -> String {
    let path = "/api/v1/namespaces/default/pods/a-rival";
    let container = json!({"name": "main", "image": "other", "resources": {"requests": {"cpu": cpu}}});
    provider.api.create(path, json!({"spec": {"containers": [container]}})).unwrap();
    path.to_owned()
}

/// Returns a provider whose only machine is full, with the path of the placeholder for the contract `shop`.
async fn full() -> (Provider, String) {
    let provider = Provider::new().await;
    add_foreign_pod(&provider.api, "database", "a", "3");
    provider.hold(&[&room("shop", 1000)]).await;
    let path = placeholder(&provider).await;
    (provider, path)
}

#[tokio::test(start_paused = true)]
async fn placeholder_requests_the_capacity_of_its_contract_on_the_sold_machine() {
    let provider = Provider::new().await;
    add_machine(&provider.api, "b", |_| ());
    provider.driver.machines().wait_for(|all| all.iter().flatten().count() == 2).await.unwrap();
    provider.hold(&[&Placeholder { place: on("b"), ..room("shop", 1500) }]).await;
    let path = placeholder(&provider).await;
    let requests = json!({"cpu": "1500m", "memory": "134217728", "ephemeral-storage": "1073741824"});
    assert_eq!(resources(&provider, &path), json!({"requests": requests}));
    let pod = provider.object(&path);
    assert_eq!(pod["spec"]["nodeName"], "b");
    assert_eq!(pod["spec"]["automountServiceAccountToken"], false);
    assert_eq!(pod["metadata"]["ownerReferences"][0]["controller"], true, "`kubectl drain` needs it");
}

#[tokio::test(start_paused = true)]
async fn placeholder_is_replaced_only_if_its_size_changes() {
    let (provider, path) = full().await;
    let first = provider.uid(&path);
    provider.hold(&[&room("shop", 1000)]).await;
    assert_eq!(provider.uid(&path), first);
    provider.hold(&[&room("shop", 700)]).await;
    assert_eq!(resources(&provider, &placeholder(&provider).await)["requests"]["cpu"], "700m");
}

#[tokio::test(start_paused = true)]
async fn smaller_placeholder_gets_its_room_before_a_waiting_pod_also_after_a_failure() {
    let (provider, path) = full().await;
    let rival = add_rival(&provider, "500m");
    let _ = provider.fail(1, "PATCH", "/status", Fault::Refused(500));
    provider.driver.hold(vec![room("shop", 700)], [].into()).await.unwrap_err();
    assert!(provider.stays(&path));
    provider.hold(&[&room("shop", 700)]).await;
    until_held(&provider, &["700m"]).await;
    assert!(provider.object(&rival)["spec"]["nodeName"].is_null());
}

#[tokio::test(start_paused = true)]
async fn placeholder_keeps_its_room_if_it_cannot_grow_and_gets_the_rest_later() {
    let (provider, _) = full().await;
    let rival = add_rival(&provider, "500m");
    provider.hold(&[&room("shop", 1200)]).await;
    pass(1).await;
    until_held(&provider, &["1000m"]).await;
    provider.remove(&rival);
    provider.remove("/api/v1/namespaces/default/pods/database");
    until_held(&provider, &["1000m", "200m"]).await;
}

#[tokio::test(start_paused = true)]
async fn rest_of_a_contract_stays_reserved_while_its_pod_takes_a_part() {
    let (provider, _) = full().await;
    let rival = add_rival(&provider, "500m");
    provider.run(web()).await;
    until_held(&provider, &["500m"]).await;
    assert!(provider.object(&rival)["spec"]["nodeName"].is_null());
}

#[tokio::test(start_paused = true)]
async fn evicted_placeholder_is_replaced() {
    let (provider, path) = full().await;
    provider.kubelet.fail(&path, "Evicted", "The node was low on resource: memory.");
    provider.hold(&[&room("shop", 1000)]).await;
    assert_eq!(provider.object(&path)["status"]["phase"], "Pending");
}

#[tokio::test(start_paused = true)]
async fn placeholder_ends_with_its_contract_and_their_namespace_with_the_last_one() {
    let (provider, path) = full().await;
    provider.hold(&[&room("blog", 1000)]).await;
    assert_ne!(placeholder(&provider).await, path);
    assert_eq!(provider.api.paths(&beside(&path, "configmaps")).len(), 1);
    provider.hold(&[]).await;
    provider.until_gone(&namespace(&path)).await;
}

#[tokio::test(start_paused = true)]
async fn node_without_contracts_looks_for_placeholders_only_once() {
    let (mut provider, path) = full().await;
    provider.restart().await;
    provider.hold(&[]).await;
    provider.until_gone(&namespace(&path)).await;
    let before = provider.calls("", "/namespaces/tombolo-");
    provider.hold(&[]).await;
    assert_eq!(provider.calls("", "/namespaces/tombolo-"), before);
}

#[tokio::test(start_paused = true)]
async fn placeholder_reserves_only_the_part_that_no_workload_uses() {
    let (provider, _) = Provider::running(web()).await;
    provider.hold(&[&room("shop", 1000)]).await;
    let requests = &resources(&provider, &placeholder(&provider).await)["requests"];
    assert_eq!([&requests["cpu"], &requests["memory"]], ["500m", "67108864"]);
    provider.run(workload("shop/cache")).await;
    provider.hold(&[&room("shop", 1000)]).await;
    assert_eq!(placeholders(&provider), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn placeholder_reserves_only_the_accelerators_that_no_workload_uses() {
    let setup = Setup::new();
    add_machine(&setup.api, "g", with_gpus);
    let provider = setup.start().await;
    let place = |gpus| Place { gpus, ..on("g") };
    provider.run(PodSpec { place: place(1), ..web() }).await;
    let all = Resources { gpu: Quantity::units(2), ..web().within };
    provider.hold(&[&Placeholder { resources: all, place: place(2), ..room("shop", 1000) }]).await;
    assert_eq!(resources(&provider, &placeholders(&provider)[0])["limits"], json!({"nvidia.com/gpu": "1"}));
}

#[tokio::test(start_paused = true)]
async fn contract_that_only_keeps_data_has_no_placeholder() {
    let provider = Provider::new().await;
    provider.hold(&[&Placeholder { resources: Resources::default(), ..room("shop", 0) }]).await;
    assert_eq!(placeholders(&provider), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn capacity_of_a_placeholder_goes_to_its_contract_and_not_to_a_pod_that_has_waited_longer() {
    let (provider, path) = full().await;
    let mut other = workload("blog/web");
    other.limits.cpu_millis = 1000;
    provider.start(other).await;
    assert_eq!(provider.back_off("blog/web").await.text(), "no machine of the cluster has room for the pod");
    assert!(provider.stays(&path), "another contract has bought the capacity");
    let pod = provider.run(web()).await;
    assert_eq!(provider.object(&pod)["status"]["nominatedNodeName"], "a");
    assert!(!provider.stays(&path));
    assert!(provider.object(&provider.pod_of("blog/web").unwrap())["spec"]["nodeName"].is_null());
}

#[tokio::test(start_paused = true)]
async fn placeholder_stays_as_it_is_until_the_pod_of_its_contract_has_a_machine() {
    let (provider, path) = full().await;
    let first = provider.uid(&path);
    let _ = provider.fail(usize::MAX, "POST", "/pods", Fault::Refused(500));
    provider.start(web()).await;
    provider.back_off(WEB).await;
    provider.hold(&[&room("shop", 1000)]).await;
    assert!(provider.uid(&path) == first);
    assert!(provider.stays(&namespace(&path)));
}

#[tokio::test(start_paused = true)]
async fn pod_gets_the_capacity_of_its_placeholder_although_the_first_attempt_fails() {
    let (provider, _) = full().await;
    let faults = provider.fail(1, "PATCH", "/status", Fault::Refused(500));
    provider.run(web()).await;
    assert_eq!(faults(), 1);
}

#[tokio::test(start_paused = true)]
async fn pod_gets_the_capacity_of_its_placeholder_although_the_scheduler_is_faster_than_the_response() {
    let (provider, _) = full().await;
    let faults = provider.fail(1, "POST", "/pods", Fault::Late(std::time::Duration::from_secs(1)));
    provider.run(web()).await;
    assert_eq!((faults(), provider.statuses(WEB).pop()), (1, Some(Status::Running)));
}

#[tokio::test(start_paused = true)]
async fn pod_moves_if_it_never_gets_the_capacity_of_its_placeholder() {
    let (provider, _) = full().await;
    add_machine(&provider.api, "b", |_| ());
    let _ = provider.fail(usize::MAX, "PATCH", "/status", Fault::Refused(403));
    let pod = provider.run(PodSpec { place: on("a"), ..web() }).await;
    assert_eq!(provider.object(&pod)["spec"]["nodeName"], "b");
}

#[tokio::test(start_paused = true)]
async fn refused_placeholder_is_an_error_and_the_next_call_creates_it() {
    let provider = Provider::new().await;
    let _ = provider.fail(1, "POST", "/pods", Fault::Explained(500, "etcd is full"));
    let error = provider.driver.hold(vec![room("shop", 1000)], [].into()).await.unwrap_err();
    assert_eq!(error.to_string(), "cannot use the Kubernetes cluster: etcd is full");
    provider.hold(&[&room("shop", 1000)]).await;
    placeholder(&provider).await;
}

#[tokio::test(start_paused = true)]
async fn placeholder_waits_for_the_end_of_the_earlier_namespace() {
    let (provider, path) = full().await;
    let obstacle = beside(&path, "configmaps/obstacle");
    provider.api.create(&obstacle, json!({"metadata": {"finalizers": ["slow"]}})).unwrap();
    provider.hold(&[]).await;
    provider.until_gone(&beside(&path, "networkpolicies/tombolo.contract")).await;
    let before = provider.calls("PATCH", "networkpolicies");
    let ending = async {
        provider.until("the driver has tried twice", || provider.calls("PATCH", "networkpolicies") > before + 1).await;
        provider.api.edit(&obstacle, |object| object["metadata"]["finalizers"] = json!([]));
    };
    let (held, ()) = tokio::join!(provider.driver.hold(vec![room("shop", 1000)], [].into()), ending);
    held.unwrap();
    assert_eq!(placeholder(&provider).await, path);
}
