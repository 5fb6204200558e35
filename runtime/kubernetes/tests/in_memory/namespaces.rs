//! The namespaces of contracts: their limits and policies, and their end.

use driver::data::PodOptions;
use driver::pod::LEAST_DISK;
use driver::{Cause, Status};
use memory_cluster::{Fault, NAMESPACES};
use rear_proto::data::StorageBudget;
use serde_json::json;

use crate::provider::{Provider, Setup, WEB, beside, namespace, room, web, web_with, workload};

#[tokio::test(start_paused = true)]
async fn workloads_share_a_namespace_only_within_their_contract() {
    let (provider, web) = Provider::running(web()).await;
    let cache = provider.run(workload("shop/cache")).await;
    let other = provider.run(workload("blog/web")).await;
    assert_eq!(namespace(&web), namespace(&cache));
    assert_ne!(namespace(&web), namespace(&other));
}

#[tokio::test(start_paused = true)]
async fn namespace_names_its_node_and_contract_and_admits_no_privileged_pods() {
    let (provider, pod) = Provider::running(web()).await;
    let metadata = &provider.object(&namespace(&pod))["metadata"];
    assert_eq!(metadata["labels"], json!({"tombolo.io/node": "me", "pod-security.kubernetes.io/enforce": "baseline"}));
    assert_eq!(metadata["annotations"], json!({"tombolo.io/contract": "shop"}));
}

#[tokio::test(start_paused = true)]
async fn quota_and_limit_range_are_those_of_the_contract() {
    let (provider, pod) = Provider::running(web()).await;
    assert_eq!(
        provider.object(&beside(&pod, "resourcequotas/tombolo.contract"))["spec"]["hard"],
        json!({
            "limits.cpu": "1000m",
            "limits.memory": "134217728",
            "limits.ephemeral-storage": "1610612736",
            "requests.storage": "1073741824",
        })
    );
    assert_eq!(
        provider.object(&beside(&pod, "limitranges/tombolo.contract"))["spec"]["limits"],
        json!([{"type": "Container", "max": {"cpu": "1000m", "memory": "134217728"}}])
    );
}

#[tokio::test(start_paused = true)]
async fn namespace_denies_all_connections_before_its_first_pod_exists() {
    let (provider, pod) = Provider::running(web()).await;
    let policy = beside(&pod, "networkpolicies/tombolo.contract");
    assert_eq!(provider.object(&policy)["spec"], json!({"policyTypes": ["Ingress", "Egress"]}));
    // The server counts its uids up.
    assert!(provider.uid(&policy).as_str() < provider.uid(&pod).as_str());
}

#[tokio::test(start_paused = true)]
async fn workload_beyond_the_quota_waits_until_another_one_stops() {
    let (provider, _) = Provider::running(web()).await;
    provider.run(workload("shop/cache")).await;
    provider.start(workload("shop/third")).await;
    let reason = provider.back_off("shop/third").await;
    assert_eq!(reason.text(), "the provider's cluster refuses the pod (exceeded quota)");
    assert_eq!((reason.cause, provider.pod_of("shop/third")), (Some(Cause::NotStarted), None));
    provider.stop(WEB).await;
    provider.scheduled("shop/third").await;
}

#[tokio::test(start_paused = true)]
async fn pods_without_a_request_divide_the_storage_and_the_quota_holds_the_sum() {
    let provider = Provider::new().await;
    let small = |name: &str, storage_bytes| {
        let mut spec = workload(&format!("shop/{name}"));
        (spec.limits.cpu_millis, spec.limits.memory_bytes, spec.limits.storage_bytes) = (100, 16 << 20, storage_bytes);
        (spec.within.storage, spec.within.pods) = (kernel::Quantity::bytes(4 << 30), kernel::Quantity::units(4));
        spec
    };
    for name in ["a", "b", "c"] {
        let pod = provider.object(&provider.run(small(name, 0)).await);
        assert_eq!(pod["spec"]["containers"][0]["resources"]["limits"]["ephemeral-storage"], "1073741824");
    }
    provider.start(small("large", 3 << 30)).await;
    assert_eq!(provider.back_off("shop/large").await.text(), "the provider's cluster refuses the pod (exceeded quota)");
    provider.run(small("d", 0)).await;
}

#[tokio::test(start_paused = true)]
async fn pods_of_a_contract_without_their_number_stay_within_its_storage() {
    const MIB: u64 = 1 << 20;
    for (first_request, limits) in [(0, [1024; 4]), (3584 * MIB, [3584, 512, 256, 256])] {
        let provider = Provider::new().await;
        for (number, limit) in (1..).zip(limits) {
            let mut spec = workload(&format!("shop/web-{number}"));
            (spec.limits.cpu_millis, spec.limits.memory_bytes) = (250, 32 * MIB);
            spec.limits.storage_bytes = if number == 1 { first_request } else { 0 };
            (spec.within.storage, spec.within.pods) = (kernel::Quantity::bytes(4096 * MIB), kernel::Quantity::ZERO);
            let pod = provider.run(spec).await;
            let resources = provider.object(&pod)["spec"]["containers"][0]["resources"].take();
            assert_eq!(resources["limits"]["ephemeral-storage"], (limit * MIB).to_string());
            let quota = provider.object(&beside(&pod, "resourcequotas/tombolo.contract"))["spec"]["hard"].take();
            assert_eq!(quota["limits.ephemeral-storage"], ((4096 + number * 256) * MIB).to_string());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn pod_with_all_storage_leaves_room_for_one_without_a_request() {
    let provider = Provider::new().await;
    for (name, storage_bytes) in [("a", 4 << 30), ("b", 0)] {
        let mut spec = workload(&format!("shop/{name}"));
        (spec.limits.cpu_millis, spec.limits.memory_bytes, spec.limits.storage_bytes) = (100, 16 << 20, storage_bytes);
        (spec.within.storage, spec.within.pods) = (kernel::Quantity::bytes(4 << 30), kernel::Quantity::units(4));
        provider.run(spec).await;
    }
}

#[tokio::test(start_paused = true)]
async fn overhead_of_the_runtime_class_comes_on_top_of_the_contract() {
    let provider = Setup::new().with_runtime_class().start().await;
    for id in [WEB, "shop/cache"] {
        let mut spec = workload(id);
        spec.oci_runtime = Some("kata".to_owned());
        let pod = provider.run(spec).await;
        assert_eq!(provider.object(&pod)["spec"]["runtimeClassName"], "kata");
        let quota = provider.object(&beside(&pod, "resourcequotas/tombolo.contract"));
        assert_eq!(quota["spec"]["hard"]["limits.cpu"], "1500m");
    }
}

#[tokio::test(start_paused = true)]
async fn quota_follows_a_contract_that_has_grown() {
    let (provider, _) = Provider::running(workload("shop/cache")).await;
    let pod = provider.run(web_with(|spec| spec.within.cpu = kernel::Quantity::units(3))).await;
    assert_eq!(
        provider.object(&beside(&pod, "resourcequotas/tombolo.contract"))["spec"]["hard"]["limits.cpu"],
        "3000m"
    );
}

#[tokio::test(start_paused = true)]
async fn namespace_ends_with_the_last_workload_of_an_ended_contract() {
    let (provider, pod) = Provider::running(web()).await;
    provider.run(workload("shop/cache")).await;
    provider.stop(WEB).await;
    assert!(provider.stays(&namespace(&pod)));
    provider.stop("shop/cache").await;
    provider.until_gone(&namespace(&pod)).await;
}

#[tokio::test(start_paused = true)]
async fn namespace_without_workloads_stays_until_its_contract_ends() {
    let (provider, pod) = Provider::running(web()).await;
    provider.hold(&[&room("shop", 1000)]).await;
    provider.stop(WEB).await;
    assert!(provider.stays(&namespace(&pod)));
    provider.hold(&[]).await;
    provider.until_gone(&namespace(&pod)).await;
}

#[tokio::test(start_paused = true)]
async fn end_of_a_contract_leaves_the_stop_of_its_workloads_to_the_caller() {
    let (provider, pod) = Provider::running(web()).await;
    provider.hold(&[&room("shop", 1000)]).await;
    provider.hold(&[]).await;
    assert!(provider.stays(&namespace(&pod)));
    assert!(provider.stays(&pod));
}

#[tokio::test(start_paused = true)]
async fn failed_removal_of_a_namespace_is_repeated_with_the_next_list_of_contracts() {
    let (provider, pod) = Provider::running(web()).await;
    provider.hold(&[&room("shop", 1000)]).await;
    provider.stop(WEB).await;
    let faults = provider.fail(1, "DELETE", &namespace(&pod), Fault::Refused(500));
    assert!(provider.driver.hold(Vec::new(), [].into()).await.is_err());
    provider.hold(&[]).await;
    assert_eq!((faults(), provider.stays(&namespace(&pod))), (1, false));
}

#[tokio::test(start_paused = true)]
async fn workload_waits_for_the_end_of_an_earlier_namespace_of_its_contract() {
    let (provider, pod) = Provider::running(web()).await;
    let first = provider.uid(&namespace(&pod));
    let obstacle = beside(&pod, "configmaps/obstacle");
    provider.api.create(&obstacle, json!({"metadata": {"finalizers": ["slow"]}})).unwrap();
    provider.stop(WEB).await;
    provider.until_gone(&beside(&pod, "resourcequotas/tombolo.contract")).await;
    provider.start(web()).await;
    assert_eq!(provider.back_off(WEB).await.text(), "the provider's cluster refuses the pod");
    provider.api.edit(&obstacle, |object| object["metadata"]["finalizers"] = json!([]));
    assert_eq!(provider.scheduled(WEB).await, pod);
    assert_ne!(provider.uid(&namespace(&pod)), first);
}

#[tokio::test(start_paused = true)]
async fn nodes_in_one_cluster_have_different_namespaces_for_the_same_contract() {
    let (mut provider, _) = Provider::running(web()).await;
    provider.restart_with(|setup| setup.config.owner = "other".to_owned()).await;
    provider.start(web()).await;
    let of_contracts = || provider.api.paths(NAMESPACES).iter().filter(|path| path.contains("tombolo-")).count();
    provider.until("each node has a namespace", || of_contracts() == 2).await;
}

#[tokio::test(start_paused = true)]
async fn node_takes_its_role_in_a_namespace_and_waits_for_the_rights() {
    let mut setup = Setup::inside();
    setup.config.role = Some("tombolo-contract".to_owned());
    let provider = setup.start().await;
    let not_yet = Fault::Explained(403, "User \"system:serviceaccount:default:node\" cannot patch networkpolicies");
    let faults = provider.fail(3, "PATCH", "networkpolicies/tombolo.contract", not_yet);
    let pod = provider.run(web()).await;
    assert_eq!((faults(), provider.statuses(WEB)), (3, vec![Status::Starting, Status::Running]));
    let binding = provider.object(&beside(&pod, "rolebindings/tombolo-contract"));
    assert_eq!(binding["subjects"], json!([{"kind": "ServiceAccount", "name": "node", "namespace": "default"}]));
    assert_eq!([&binding["roleRef"]["kind"], &binding["roleRef"]["name"]], ["ClusterRole", "tombolo-contract"]);
    // The binding exists now.
    provider.run(workload("shop/cache")).await;
}

#[tokio::test(start_paused = true)]
async fn allowances_raise_the_limits_of_pods_within_the_budget_of_their_borrower() {
    let provider = Provider::new().await;
    let mut options = PodOptions::default();
    options.data.allowance = 4 << 30;
    options.data.budget = Some(StorageBudget::new(kernel::Key([1; 16]), 10 << 30, 0));
    for (id, allowance) in [("a/web", 4 << 30), ("b/web", 3 << 30), ("c/web", 3_u64 << 29)] {
        let mut spec = workload(id);
        spec.within.storage = kernel::Quantity::ZERO;
        provider.start_with(spec, options.clone()).await;
        let amounts = &provider.object(&provider.scheduled(id).await)["spec"]["containers"][0]["resources"];
        assert_eq!(amounts["limits"]["ephemeral-storage"], allowance.to_string());
        assert_eq!(amounts["requests"]["ephemeral-storage"], LEAST_DISK.to_string());
    }
}
