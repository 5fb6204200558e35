//! Contracts whose pods Liqo runs. The tests create its objects, as its controllers do.

use std::path::Path;
use std::time::Duration;

use kernel::{ContractId, Quantity, Resources, Time};
use kubernetes::liqo::{self, ClusterId, Obstacle, Sale};
use kubernetes::{Machine, Placeholder};
use memory_cluster::NODES;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::placeholders::{add_rival, until_held};
use crate::provider::{Provider, add_foreign_pod, room, soon};

const CONTRACT: ContractId = ContractId([0xab; 16]);
const NAME: &str = "tombolo-abababababab";
const TENANTS: &str = "/apis/authentication.liqo.io/v1beta1/namespaces/liqo-tenant-alpha";
const OFFLOADING: &str = "/apis/offloading.liqo.io/v1beta1/namespaces";

fn id(cluster: &str) -> ClusterId {
    cluster.to_owned().try_into().unwrap()
}

fn sale() -> Sale {
    let cpu = Quantity::units(2);
    let memory = Quantity::bytes(1 << 30);
    let pods = Quantity::units(5);
    Sale {
        contract: CONTRACT,
        placeholder: "shop".to_owned(),
        resources: Resources { cpu, memory, pods, ..Resources::default() },
        machine: "a".to_owned(),
        architecture: "amd64".to_owned(),
        runs_workloads: false,
    }
}

fn placeholder() -> Placeholder {
    Placeholder { resources: sale().resources, ..room("shop", 0) }
}

/// Returns the cluster `beta`, whose Liqo has the consumers `alpha` and `gamma`.
async fn peered() -> Provider {
    let provider = Provider::new().await;
    provider
        .api
        .edit(&format!("{NODES}/a"), |object| object["metadata"]["labels"]["kubernetes.io/hostname"] = json!("host-a"));
    let labels = json!({"app.kubernetes.io/name": "clusterid-configmap"});
    let own = json!({"metadata": {"labels": labels}, "data": {"CLUSTER_ID": "beta"}});
    for namespace in ["liqo", "liqo-tenant-alpha", "liqo-tenant-gamma"] {
        provider.api.create(&format!("/api/v1/namespaces/{namespace}"), json!({})).unwrap();
    }
    provider.api.create("/api/v1/namespaces/liqo/configmaps/id", own).unwrap();
    for consumer in ["alpha", "gamma"] {
        let path = format!("{}/tenants/{consumer}", TENANTS.replace("alpha", consumer));
        provider.api.create(&path, json!({"spec": {"clusterID": consumer, "tenantCondition": "Active"}})).unwrap();
    }
    provider
}

fn start(provider: &Provider, folder: &Path) -> liqo::Provider {
    liqo::Provider::new(&provider.driver, "liqo".to_owned(), folder.join("contracts"))
}

/// Reconciles until no object changes any more. The time is simulated, so it passes only when all tasks wait.
async fn settle(liqo: &liqo::Provider, sales: &[Sale]) {
    for _ in 0..20 {
        liqo.reconcile(Time(0), soon(liqo.observe()).await, sales.to_vec()).await.unwrap();
        if timeout(Duration::from_secs(1), liqo.changed()).await.is_err() {
            return;
        }
    }
    panic!("the objects keep changing");
}

fn add_slice(provider: &Provider) -> String {
    let resources = json!({"cpu": "2", "memory": "1Gi", "pods": "5"});
    let slice = json!({
        "metadata": {"labels": {"liqo.io/replicated": "true"}},
        "spec": {"class": "tombolo", "consumerClusterID": "alpha", "resources": resources},
    });
    let path = format!("{TENANTS}/resourceslices/{NAME}");
    provider.api.create(&path, slice).unwrap();
    path
}

fn labels(cluster: &str) -> Value {
    json!({"offloading.liqo.io/origin": cluster, "offloading.liqo.io/nodename": NAME})
}

fn add_pod(provider: &Provider, name: &str, cluster: &str, cpu: &str) -> String {
    let container = json!({"name": "main", "image": "web", "resources": {"requests": {"cpu": cpu}}});
    let path = format!("/api/v1/namespaces/default/pods/{name}");
    let pod = json!({"metadata": {"labels": labels(cluster)}, "spec": {"containers": [container]}});
    provider.api.create(&path, pod).unwrap();
    path
}

fn reason(provider: &Provider, slice: &str) -> Value {
    provider.object(slice)["status"]["conditions"][0]["reason"].take()
}

async fn until_free(provider: &Provider, cpu_millis: u64) {
    let is_free =
        |all: &Option<Vec<Machine>>| all.iter().flatten().all(|machine| machine.free.cpu.to_millis() == cpu_millis);
    soon(provider.driver.machines().wait_for(is_free)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn contract_belongs_to_the_first_peered_cluster_that_asks_also_after_a_restart() {
    let provider = peered().await;
    let folder = tempfile::tempdir().unwrap();
    let liqo = start(&provider, folder.path());
    assert_eq!(liqo.agree(CONTRACT, &id("delta")).await, Err(Obstacle::NotPeered));
    assert_eq!(liqo.agree(CONTRACT, &id("alpha")).await, Ok(id("beta")));
    let liqo = start(&provider, folder.path());
    assert_eq!(liqo.agree(CONTRACT, &id("gamma")).await, Err(Obstacle::OtherCluster));
    let slice = add_slice(&provider);
    settle(&liqo, &[sale()]).await;
    assert_eq!(reason(&provider, &slice), "ContractFound");
    assert_eq!(provider.object(&slice)["status"]["nodeSelector"], json!({"kubernetes.io/hostname": "host-a"}));
}

#[tokio::test(start_paused = true)]
async fn provider_with_a_damaged_file_denies_its_slices_and_stores_new_agreements() {
    let provider = peered().await;
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("contracts"), "[[").unwrap();
    let liqo = start(&provider, folder.path());
    let slice = add_slice(&provider);
    settle(&liqo, &[sale()]).await;
    assert_eq!(reason(&provider, &slice), "NoContract");
    liqo.agree(CONTRACT, &id("alpha")).await.unwrap();
    settle(&start(&provider, folder.path()), &[sale()]).await;
    assert_eq!(reason(&provider, &slice), "ContractFound");
}

#[tokio::test(start_paused = true)]
async fn provider_that_cannot_store_the_agreement_declines() {
    let provider = peered().await;
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("file"), "").unwrap();
    let liqo = start(&provider, &folder.path().join("file/below"));
    assert_eq!(liqo.agree(CONTRACT, &id("alpha")).await, Err(Obstacle::Unusable));
}

#[tokio::test(start_paused = true)]
async fn slice_is_accepted_only_from_the_agreement_to_the_end_of_its_contract() {
    let provider = peered().await;
    let folder = tempfile::tempdir().unwrap();
    let liqo = start(&provider, folder.path());
    let slice = add_slice(&provider);
    let cordon = || provider.object(&slice)["metadata"]["annotations"]["liqo.io/cordon"].take();
    settle(&liqo, &[sale()]).await;
    assert_eq!((reason(&provider, &slice), cordon()), (json!("NoContract"), json!("true")));
    liqo.agree(CONTRACT, &id("alpha")).await.unwrap();
    let quota = format!("{OFFLOADING}/liqo-tenant-alpha/quotas/{NAME}-c34af51dd912");
    provider.api.create(&quota, json!({"spec": {}})).unwrap();
    let [own, other] = ["alpha", "gamma"].map(|cluster| {
        let path = format!("{OFFLOADING}/default/shadowpods/{cluster}");
        provider.api.create(&path, json!({"metadata": {"labels": labels(cluster)}})).unwrap();
        path
    });
    settle(&liqo, &[sale()]).await;
    assert_eq!((reason(&provider, &slice), cordon()), (json!("ContractFound"), Value::Null));
    assert!(provider.stays(&own));
    assert!(!provider.stays(&other));
    settle(&liqo, &[]).await;
    assert_eq!((reason(&provider, &slice), cordon()), (json!("NoContract"), json!("true")));
    assert!(!provider.stays(&own));
    assert!(provider.object(&quota)["spec"]["cordoned"] == true);
    assert_eq!(std::fs::read_to_string(folder.path().join("contracts")).unwrap(), "[]");
}

#[tokio::test(start_paused = true)]
async fn pod_of_liqo_takes_the_room_of_its_placeholder_and_no_other_capacity() {
    let provider = peered().await;
    let folder = tempfile::tempdir().unwrap();
    let liqo = start(&provider, folder.path());
    liqo.agree(CONTRACT, &id("alpha")).await.unwrap();
    let database = add_foreign_pod(&provider.api, "database", "a", "2");
    provider.hold(&[&placeholder()]).await;
    let has_machine = |pod: &str| provider.object(pod)["spec"]["nodeName"] == "a";
    until_held(&provider, &["2000m"]).await;
    let rival = add_rival(&provider, "500m");
    let web = add_pod(&provider, "web", "alpha", "1500m");
    settle(&liqo, &[sale()]).await;
    provider.hold(&[&placeholder()]).await;
    until_held(&provider, &["500m"]).await;
    provider.until("the pod has its room", || has_machine(&web)).await;
    assert!(!has_machine(&rival));
    [&rival, &database].into_iter().for_each(|pod| provider.remove(pod));
    settle(&liqo, &[sale()]).await;
    until_free(&provider, 4000).await;

    add_pod(&provider, "exceeds", "alpha", "1");
    add_pod(&provider, "pretends", "gamma", "200m");
    settle(&liqo, &[sale()]).await;
    until_free(&provider, 2800).await;
}
