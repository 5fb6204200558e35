//! GPUs that only a driver for dynamic allocation reports.

use kubernetes::GpuObstacle;
use memory_cluster::Fault;
use serde_json::{Value, json};

use crate::gpus::{bought, machine};
use crate::provider::{Provider, Setup, WEB, add_machine};

const API: &str = "/apis/resource.k8s.io/v1";
const DRIVER: &str = "gpu.nvidia.com";
const CARDS: &str = "device.driver == 'gpu.nvidia.com' && device.attributes['gpu.nvidia.com'].type == 'gpu'";

fn card(name: &str, model: &str) -> Value {
    json!({"name": name, "capacity": {"memory": {"value": "24Gi"}}, "attributes": {
        "type": {"string": "gpu"}, "productName": {"string": model},
        "driverVersion": {"version": "580.65.6"}, "cudaComputeCapability": {"version": "8.9.0"},
    }})
}

fn slice(generation: u32, devices: &[Value]) -> Value {
    let pool = json!({"name": "g", "generation": generation, "resourceSliceCount": 1});
    json!({"spec": {"driver": DRIVER, "nodeName": "g", "pool": pool, "devices": devices}})
}

/// Returns a cluster whose machine `g` has two cards.
fn cluster(change_class: impl FnOnce(&mut Value)) -> Setup {
    let setup = Setup::new();
    add_machine(&setup.api, "g", |_| ());
    let mut class = json!({"extendedResourceName": "nvidia.com/gpu", "selectors": [{"cel": {"expression": CARDS}}]});
    change_class(&mut class);
    setup.api.create(&format!("{API}/deviceclasses/{DRIVER}"), json!({"spec": class})).unwrap();
    let cards = [card("gpu-0", "NVIDIA L4"), card("gpu-1", "NVIDIA L4")];
    setup.api.create(&format!("{API}/resourceslices/g"), slice(1, &cards)).unwrap();
    setup
}

fn claim(provider: &Provider, device: &str, pod: &Value) -> String {
    let results = json!([{"request": "gpu", "driver": DRIVER, "pool": "g", "device": device}]);
    let status = json!({"allocation": {"devices": {"results": results}}, "reservedFor": [{"uid": pod}]});
    let path = format!("{API}/namespaces/default/resourceclaims/{device}");
    provider.api.create(&path, json!({"status": status})).unwrap();
    path
}

async fn obstacle(setup: Setup) -> GpuObstacle {
    let found = machine(&setup.start().await, |_| true).await;
    assert_eq!(found.gpus, []);
    found.unusable_gpus[0].obstacle.clone()
}

#[tokio::test(start_paused = true)]
async fn machine_has_the_gpus_of_its_slices_from_the_start() {
    let provider = cluster(|_| ()).start().await;
    let pool = provider.driver.machines().borrow().clone().unwrap().remove(1).gpus.remove(0);
    assert_eq!(pool.description.counted(pool.free), "2 × NVIDIA L4, 24 GiB each");
    assert_eq!((pool.description.driver, pool.description.compute), ("580.65.06".parse().ok(), "8.9".parse().ok()));
}

#[tokio::test(start_paused = true)]
async fn claims_of_the_cluster_take_gpus_until_they_are_deleted() {
    let provider = cluster(|_| ()).start().await;
    let path = claim(&provider, "gpu-0", &json!("other"));
    machine(&provider, |machine| machine.gpus[0].free == 1).await;
    provider.remove(&path);
    machine(&provider, |machine| machine.gpus[0].free == 2).await;
}

#[tokio::test(start_paused = true)]
async fn pod_requests_the_resource_of_the_class_and_its_claim_is_not_subtracted_again() {
    let provider = cluster(|_| ()).start().await;
    provider.start(bought(1, machine(&provider, |_| true).await.gpus[0].kind())).await;
    let pod = provider.wait("the pod exists", || provider.pod_of(WEB)).await;
    assert_eq!(provider.object(&pod)["spec"]["containers"][0]["resources"]["limits"]["nvidia.com/gpu"], "1");
    // The scheduler in memory allocates no devices.
    claim(&provider, "gpu-0", &provider.uid(&pod));
    machine(&provider, |machine| machine.gpus[0].free == 1).await;
    provider.api.edit(&pod, |pod| pod["spec"]["nodeName"] = json!("g"));
    machine(&provider, |machine| machine.gpus[0].free == 2).await;
}

#[tokio::test(start_paused = true)]
async fn tainted_gpus_and_those_of_older_generations_are_not_free() {
    let setup = cluster(|_| ());
    let mut broken = card("gpu-1", "NVIDIA L4");
    broken["taints"] = json!([{"key": "gpu.nvidia.com/xid", "effect": "NoSchedule"}]);
    setup.api.create(&format!("{API}/resourceslices/new"), slice(2, &[card("gpu-0", "NVIDIA L4"), broken])).unwrap();
    let pool = machine(&setup.start().await, |_| true).await.gpus.remove(0);
    assert_eq!((pool.free, pool.unhealthy), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn gpus_that_pods_may_not_get_are_not_offered() {
    let driver = DRIVER.to_owned();
    let class = || DRIVER.to_owned();
    let nameless = cluster(|class| class["extendedResourceName"] = Value::Null);
    assert_eq!(obstacle(nameless).await, GpuObstacle::NoResource { driver });
    let narrow = cluster(|class| class["selectors"][0]["cel"]["expression"] = json!(format!("{CARDS} && false")));
    assert_eq!(obstacle(narrow).await, GpuObstacle::UnknownSelector { class: class() });
    let mixed = cluster(|_| ());
    mixed.api.create(&format!("{API}/resourceslices/more"), slice(1, &[card("gpu-2", "Tesla T4")])).unwrap();
    assert_eq!(obstacle(mixed).await, GpuObstacle::SeveralKinds { class: class() });
}

#[tokio::test(start_paused = true)]
async fn cluster_without_the_rights_for_slices_offers_its_other_capacity() {
    let setup = cluster(|_| ());
    setup.api.deny("watch resourceclaims");
    assert!(setup.access().await.unwrap().gpus().await.unwrap().hides_slices);
    assert_eq!(machine(&setup.start().await, |_| true).await.gpus, []);
}

#[tokio::test(start_paused = true)]
async fn gpus_are_found_once_the_cluster_serves_slices() {
    let setup = cluster(|_| ());
    setup.api.fail(|call| call.contains(API).then_some(Fault::Refused(404)));
    let provider = setup.start().await;
    assert_eq!(machine(&provider, |_| true).await.gpus, []);
    provider.api.fail(|_| None);
    machine(&provider, |machine| machine.gpus.len() == 1).await;
}
