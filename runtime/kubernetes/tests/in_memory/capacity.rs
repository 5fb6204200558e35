//! The machines of the cluster, and their free capacity.

use driver::pod::PodSpec;
use kernel::Quantity;
use kubernetes::{Gpu, Machine};
use memory_cluster::{Fault, NODES};
use serde_json::json;

use crate::provider::{Provider, Setup, add_foreign_pod, add_machine, on, room, soon, web, with_gpus};

/// Waits until these are all machines, each with its free thousandths of cores.
async fn until_free(provider: &Provider, expected: &[(&str, u64)]) {
    let is_expected = |all: &Option<Vec<Machine>>| {
        all.iter()
            .flatten()
            .map(|machine| (machine.name.as_str(), machine.free.cpu.to_millis()))
            .eq(expected.iter().copied())
    };
    soon(provider.driver.machines().wait_for(is_expected)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn machine_has_the_properties_of_its_node() {
    let setup = Setup::new();
    add_machine(&setup.api, "g", |node| {
        with_gpus(node);
        node["metadata"]["labels"]["nvidia.com/gpu.product"] = json!("A100");
        node["metadata"]["labels"]["topology.kubernetes.io/region"] = json!("eu-south-1");
    });
    let machine = setup.start().await.driver.machines().borrow().clone().unwrap().remove(1);
    assert_eq!((&*machine.architecture, machine.region.as_deref()), ("amd64", Some("eu-south-1")));
    assert_eq!(machine.gpu, Some(Gpu { resource: "nvidia.com/gpu".to_owned(), model: Some("A100".to_owned()) }));
    assert!(machine.is_for_gpus);
    assert_eq!((machine.all.memory, machine.all.gpu), (Quantity::bytes(8 << 30), Quantity::units(2)));
    assert_eq!(machine.free, machine.all);
}

#[tokio::test(start_paused = true)]
async fn pods_of_the_cluster_take_capacity_until_they_finish_or_are_deleted() {
    let provider = Provider::new().await;
    let database = add_foreign_pod(&provider.api, "database", "a", "1");
    let backup = add_foreign_pod(&provider.api, "backup", "a", "500m");
    until_free(&provider, &[("a", 2500)]).await;
    provider.api.edit(&backup, |pod| pod["status"]["phase"] = json!("Succeeded"));
    until_free(&provider, &[("a", 3000)]).await;
    provider.remove(&database);
    until_free(&provider, &[("a", 4000)]).await;
}

#[tokio::test(start_paused = true)]
async fn overbooked_machine_has_no_free_capacity() {
    let provider = Provider::new().await;
    add_foreign_pod(&provider.api, "database", "a", "5");
    until_free(&provider, &[("a", 0)]).await;
}

#[tokio::test(start_paused = true)]
async fn machines_count_only_while_they_accept_pods() {
    let provider = Provider::new().await;
    add_machine(&provider.api, "b", |_| ());
    until_free(&provider, &[("a", 4000), ("b", 4000)]).await;
    provider.api.edit(&format!("{NODES}/a"), |node| node["status"]["conditions"][0]["status"] = json!("Unknown"));
    until_free(&provider, &[("b", 4000)]).await;
    provider.remove(&format!("{NODES}/b"));
    until_free(&provider, &[]).await;
}

#[tokio::test(start_paused = true)]
async fn sold_capacity_is_not_subtracted_a_second_time() {
    let (provider, _) = Provider::running(PodSpec { place: on("a"), ..web() }).await;
    provider.hold(&[&room("blog", 1000)]).await;
    provider.run(PodSpec { id: "wiki/web".to_owned(), place: on("a"), ..web() }).await;
    // The driver sees this pod after the others.
    add_foreign_pod(&provider.api, "database", "a", "1m");
    until_free(&provider, &[("a", 3999)]).await;
}

#[tokio::test(start_paused = true)]
async fn pod_on_another_machine_than_the_sold_one_takes_capacity() {
    let (provider, _) = Provider::running(PodSpec { place: on("gone"), ..web() }).await;
    until_free(&provider, &[("a", 3500)]).await;
}

#[tokio::test(start_paused = true)]
async fn pod_of_another_node_takes_capacity() {
    let (mut provider, _) = Provider::running(PodSpec { place: on("a"), ..web() }).await;
    provider.restart_with(|setup| setup.config.owner = "other".to_owned()).await;
    until_free(&provider, &[("a", 3500)]).await;
}

#[tokio::test(start_paused = true)]
async fn overhead_of_each_pod_and_of_the_next_one_is_not_for_sale() {
    let provider = Setup::new().with_runtime_class().start().await;
    until_free(&provider, &[("a", 3750)]).await;
    provider.run(PodSpec { place: on("a"), oci_runtime: Some("kata".to_owned()), ..web() }).await;
    until_free(&provider, &[("a", 3500)]).await;
}

#[tokio::test(start_paused = true)]
async fn capacity_is_unknown_until_the_pods_of_the_cluster_are_known() {
    let setup = Setup::new();
    add_foreign_pod(&setup.api, "database", "a", "1");
    let mut refusals = 0..4;
    setup
        .api
        .fail(move |call| (call == "GET /api/v1/pods" && refusals.next().is_some()).then_some(Fault::Refused(500)));
    let first = setup.start().await.driver.machines().borrow().clone().unwrap();
    assert_eq!(first[0].free.cpu, Quantity::units(3));
}

#[tokio::test(start_paused = true)]
async fn capacity_is_correct_after_the_watches_have_missed_changes() {
    let provider = Provider::new().await;
    let database = add_foreign_pod(&provider.api, "database", "a", "1");
    add_machine(&provider.api, "b", |_| ());
    until_free(&provider, &[("a", 3000), ("b", 4000)]).await;
    provider.api.stall_watches();
    provider.remove(&database);
    provider.remove(&format!("{NODES}/b"));
    add_foreign_pod(&provider.api, "cache", "a", "200m");
    provider.api.expire_watches();
    until_free(&provider, &[("a", 3800)]).await;
}
