//! Volumes, and the data that outlives a pod.

use std::time::Duration;

use driver::backend::Backend as _;
use driver::data::{ContainerFiles, Deletion, PodOptions, VolumeAccess};
use driver::pod::PodSpec;
use driver::{CallError, Cause, Status};
use memory_cluster::Fault;
use rear_proto::pod::{Bundle, File, Mount, Seed, SeedSource, Value, Volume, VolumeSource};
use serde_json::json;
use volume_sync::VolumeId;

use crate::provider::{
    PROGRAM, Provider, Setup, WEB, add_foreign_pod, beside, namespace, pass, room, soon, web, with_volume,
};

/// The claim of the volume `data`.
pub(crate) const CLAIM: &str = "persistentvolumeclaims/web.data";
/// Its name in version 0.3.
const NUMBERED_CLAIM: &str = "persistentvolumeclaims/web-0";

pub(crate) fn database() -> PodSpec {
    with_volume(VolumeSource::Kept { size: 1 << 29 })
}

fn file(content: Value) -> VolumeSource {
    VolumeSource::Files { files: vec![File { path: "conf/colour".to_owned(), content, mode: 0o400 }] }
}

fn red() -> PodSpec {
    with_volume(file(Value::Text("red".to_owned())))
}

/// Changes the file to the first value of a bundle.
async fn refresh(provider: &Provider, content: Option<&str>) -> Result<(), CallError> {
    let volumes = vec![Volume { name: "data".to_owned(), source: file(Value::Bundled(0)) }];
    provider.driver.refresh(WEB, volumes, content.map(|text| Bundle::new([0; 32], [text.into()]))).await
}

pub(crate) async fn stop_and_keep(provider: &Provider) -> Option<u64> {
    provider.halt(Duration::ZERO).await.ok()?.data.map(|data| data.bytes)
}

/// Replaces a pod's claim with one of version 0.3, and returns its path.
fn make_numbered(provider: &Provider, pod: &str) -> String {
    let claim = beside(pod, NUMBERED_CLAIM);
    let new = provider.object(&beside(pod, CLAIM));
    let owners = provider.object(pod)["metadata"]["ownerReferences"].take();
    provider.remove(&beside(pod, CLAIM));
    let metadata = json!({"labels": new["metadata"]["labels"], "ownerReferences": owners});
    provider.api.create(&claim, json!({"metadata": metadata, "spec": new["spec"]})).unwrap();
    claim
}

#[tokio::test(start_paused = true)]
async fn empty_volume_has_its_size_and_memory_comes_out_of_the_limit() {
    for (memory, size, expected, limit) in [
        (false, 0, json!({}), 64 << 20),
        (false, 4096, json!({"sizeLimit": "4096"}), 64 << 20),
        (true, 16 << 20, json!({"medium": "Memory", "sizeLimit": "16777216"}), 48 << 20),
    ] {
        let (provider, pod) = Provider::running(with_volume(VolumeSource::Empty { memory, size })).await;
        let spec = &provider.object(&pod)["spec"];
        assert_eq!(spec["volumes"], json!([{"name": "data", "emptyDir": expected}]));
        assert_eq!(spec["containers"][0]["resources"]["limits"]["memory"], format!("{limit}"));
    }
}

#[tokio::test(start_paused = true)]
async fn mount_has_its_path_and_folder() {
    let mut spec = database();
    let volume = "data".to_owned();
    let path = "/var/db".to_owned();
    let sub_path = Some("main".to_owned());
    spec.pod.containers[0].mounts = vec![Mount { volume, path, sub_path, read_only: true }];
    let (provider, pod) = Provider::running(spec).await;
    let expected = json!([{"name": "data", "mountPath": "/var/db", "subPath": "main", "readOnly": true}]);
    assert_eq!(provider.object(&pod)["spec"]["containers"][0]["volumeMounts"], expected);
}

#[tokio::test(start_paused = true)]
async fn files_come_from_a_secret_with_their_paths_and_modes() {
    let (provider, pod) = Provider::running(red()).await;
    let expected = json!({"secretName": "web-0", "items": [{"key": "0", "path": "conf/colour", "mode": 0o400}]});
    assert_eq!(provider.object(&pod)["spec"]["volumes"][0]["secret"], expected);
    assert_eq!(provider.object(&beside(&pod, "secrets/web-0"))["data"], json!({"0": "cmVk"}));
}

#[tokio::test(start_paused = true)]
async fn refreshed_file_changes_in_the_running_pod_and_ends_with_it() {
    let (provider, pod) = Provider::running(red()).await;
    let before = provider.object(&pod);
    let secret = beside(&pod, "secrets/web-0");
    refresh(&provider, Some("blue")).await.unwrap();
    assert_eq!(provider.object(&secret)["data"], json!({"0": "Ymx1ZQ=="}));
    assert_eq!(provider.object(&pod), before);
    provider.hold(&[&room("shop", 1000)]).await;
    provider.stop(WEB).await;
    provider.until_gone(&secret).await;
}

#[tokio::test(start_paused = true)]
async fn failed_refresh_leaves_the_old_file() {
    let provider = Provider::new().await;
    assert_eq!(refresh(&provider, Some("blue")).await, Err(CallError::Unavailable));
    let secret = beside(&provider.run(red()).await, "secrets/web-0");
    assert_eq!(refresh(&provider, None).await, Err(CallError::Invalid));
    let _ = provider.fail(1, "", &secret, Fault::Refused(500));
    assert_eq!(refresh(&provider, Some("blue")).await, Err(CallError::Unavailable));
    assert_eq!(provider.object(&secret)["data"], json!({"0": "cmVk"}));
}

#[tokio::test(start_paused = true)]
async fn kept_volume_is_a_claim_of_its_size() {
    let (provider, pod) = Provider::running(database()).await;
    assert_eq!(provider.object(&pod)["spec"]["volumes"][0]["persistentVolumeClaim"], json!({"claimName": "web.data"}));
    let expected = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "536870912"}}});
    assert_eq!(provider.object(&beside(&pod, CLAIM))["spec"], expected);
}

#[tokio::test(start_paused = true)]
async fn volume_beyond_the_storage_of_the_contract_is_refused() {
    let provider = Provider::new().await;
    provider.start(with_volume(VolumeSource::Kept { size: 2 << 30 })).await;
    assert_eq!(provider.back_off(WEB).await.text(), "the provider's cluster refuses the pod (exceeded quota)");
    assert_eq!(provider.pod_of(WEB), None);
}

#[tokio::test(start_paused = true)]
async fn reason_of_a_waiting_pod_with_claims_names_its_volumes() {
    let provider = Provider::new().await;
    add_foreign_pod(&provider.api, "large", "a", "4");
    provider.start(database()).await;
    assert!(provider.back_off(WEB).await.text().starts_with("the cluster has no volume for the pod's claims yet"));
}

#[tokio::test(start_paused = true)]
async fn data_outlives_a_lost_pod() {
    let (provider, pod) = Provider::running(database()).await;
    let claim = provider.uid(&beside(&pod, CLAIM));
    provider.remove(&pod);
    provider.scheduled(WEB).await;
    assert_eq!(provider.uid(&beside(&pod, CLAIM)), claim);
}

#[tokio::test(start_paused = true)]
async fn kept_data_goes_to_the_next_start_and_ends_with_an_ordinary_stop() {
    let (provider, pod) = Provider::running(database()).await;
    let claim = beside(&pod, CLAIM);
    let first = provider.uid(&claim);
    assert_eq!(stop_and_keep(&provider).await, Some(1 << 29));
    provider.until_gone(&beside(&pod, "services/web-names")).await;
    provider.run(database()).await;
    assert_eq!(provider.uid(&claim), first);
    provider.hold(&[&room("shop", 1000)]).await;
    provider.stop(WEB).await;
    provider.until_gone(&claim).await;
    assert!(provider.stays(&namespace(&pod)));
}

#[tokio::test(start_paused = true)]
async fn data_is_kept_although_the_api_server_fails_during_the_stop() {
    let (provider, pod) = Provider::running(database()).await;
    let faults = provider.fail(3, "PATCH", CLAIM, Fault::Refused(409));
    stop_and_keep(&provider).await;
    provider.until_gone(&beside(&pod, "services/web-names")).await;
    assert!(faults() == 3);
    assert!(provider.stays(&beside(&pod, CLAIM)));
}

#[tokio::test(start_paused = true)]
async fn data_is_kept_although_the_node_shuts_down_during_the_stop() {
    let (provider, pod) = Provider::running(database()).await;
    let faults = provider.fail(usize::MAX, "PATCH", CLAIM, Fault::Refused(500));
    let closing = async {
        provider.until("the driver has tried it", || faults() > 0).await;
        provider.driver.shutdown().await;
    };
    tokio::join!(stop_and_keep(&provider), closing);
    assert!(provider.stays(&beside(&pod, "configmaps/web")), "it may own a claim of an earlier version");
}

#[tokio::test(start_paused = true)]
async fn data_of_an_earlier_run_is_kept_until_it_is_deleted() {
    let (mut provider, pod) = Provider::running(database()).await;
    provider.restart().await;
    assert_eq!(stop_and_keep(&provider).await, Some(1 << 29));
    provider.driver.remove_leftovers(&|_| false).await;
    assert!(provider.api.find(&pod).is_none());
    assert!(provider.stays(&beside(&pod, CLAIM)));
    provider.driver.remove_leftovers(&|_| true).await;
    assert!(provider.stays(&namespace(&pod)));
    assert!(provider.stays(&beside(&pod, CLAIM)));
    provider.driver.delete_data(WEB, Deletion::Expired).await.unwrap();
    provider.until_gone(&beside(&pod, CLAIM)).await;
    provider.driver.remove_leftovers(&|_| true).await;
    provider.until_gone(&namespace(&pod)).await;
}

#[tokio::test(start_paused = true)]
async fn changed_pod_gets_the_data_after_that_of_an_earlier_run_has_had_its_grace_period() {
    let (mut provider, pod) = Provider::running(database()).await;
    let claim = provider.uid(&beside(&pod, CLAIM));
    provider.restart().await;
    provider.halt(Duration::from_secs(7)).await.unwrap();
    assert!(provider.api.find(&pod).is_none());
    assert_eq!(provider.api.versions(&pod).pop().unwrap()["metadata"]["deletionGracePeriodSeconds"], 7);
    let mut changed = database();
    changed.pod.hostname = Some("changed".to_owned());
    provider.run(changed).await;
    assert_eq!(provider.uid(&beside(&pod, CLAIM)), claim);
}

#[tokio::test(start_paused = true)]
async fn workload_without_a_kept_volume_leaves_no_data() {
    let (provider, _) = Provider::running(web()).await;
    assert_eq!(stop_and_keep(&provider).await, None);
}

#[tokio::test(start_paused = true)]
async fn data_outlives_a_sweep_and_the_end_of_its_contract() {
    let (provider, pod) = Provider::running(database()).await;
    provider.hold(&[&room("shop", 1000)]).await;
    soon(provider.driver.sweep(&[].into())).await;
    provider.hold(&[]).await;
    provider.until_gone(&beside(&pod, "services/web-names")).await;
    assert!(provider.stays(&namespace(&pod)));
    assert!(provider.stays(&beside(&pod, CLAIM)));
    assert_eq!(provider.driver.with_data().await, Ok([WEB.to_owned()].into()));
}

#[tokio::test(start_paused = true)]
async fn claim_of_an_earlier_version_is_found_and_outlives_its_owner() {
    let (mut provider, pod) = Provider::running(database()).await;
    provider.restart().await;
    let claim = make_numbered(&provider, &pod);
    assert_eq!(provider.driver.with_data().await, Ok([WEB.to_owned()].into()));
    let halted = soon(provider.driver.stop(WEB, Duration::ZERO, ContainerFiles::Remove)).await.unwrap();
    provider.until_gone(&beside(&pod, "services/web-names")).await;
    assert!(halted.data.is_some());
    assert!(provider.stays(&claim));
}

#[tokio::test(start_paused = true)]
async fn pod_waits_while_one_of_its_claims_is_missing() {
    let mut spec = with_volume(VolumeSource::Kept { size: 1 });
    spec.pod.volumes.push(Volume { name: "more".to_owned(), source: VolumeSource::Kept { size: 1 } });
    let (provider, pod) = Provider::running(spec).await;
    let claim = beside(&pod, CLAIM);
    let backup = provider.object(&beside(&pod, CLAIM));
    provider.remove(&claim);
    provider.remove(&pod);
    let is_missing = || provider.driver.data(WEB).unwrap().is_missing;
    provider.until("it misses the claim", is_missing).await;
    assert_eq!((provider.api.find(&claim), provider.pod_of(WEB)), (None, None));
    provider.api.create(&claim, backup).unwrap();
    provider.scheduled(WEB).await;
    assert!(!is_missing());
}

#[tokio::test(start_paused = true)]
async fn pod_that_expects_data_gets_no_new_claim() {
    let provider = Provider::new().await;
    let mut options = PodOptions::default();
    options.data.expects_data = true;
    provider.start_with(database(), options).await;
    assert_eq!(provider.back_off(WEB).await.cause, Some(Cause::NotStarted));
    assert_eq!(provider.driver.with_data().await, Ok([].into()));
}

#[tokio::test(start_paused = true)]
async fn volume_keeps_its_claim_at_another_position() {
    let (provider, pod) = Provider::running(database()).await;
    stop_and_keep(&provider).await;
    make_numbered(&provider, &pod);
    provider.run(database()).await;
    let mut changed = database();
    changed.pod.volumes.insert(0, Volume { name: "cache".to_owned(), source: VolumeSource::Kept { size: 1 } });
    for _ in 0..2 {
        stop_and_keep(&provider).await;
        let pod = provider.object(&provider.run(changed.clone()).await);
        let claims = [0, 1].map(|number| &pod["spec"]["volumes"][number]["persistentVolumeClaim"]["claimName"]);
        assert_eq!(claims, ["web.cache", "web-0"]);
    }
}

#[tokio::test(start_paused = true)]
async fn lost_claim_of_an_earlier_version_is_missed() {
    let provider = Provider::new().await;
    let mut options = PodOptions::default();
    options.volumes.insert("web-0".to_owned());
    provider.start_with(database(), options).await;
    assert!(provider.back_off(WEB).await.text().contains("is missing"));
}

fn sized(size: u64) -> PodSpec {
    with_volume(VolumeSource::Kept { size })
}

/// Returns a provider that has stopped a workload with a bound claim of 1000 bytes, and the path of that claim.
async fn stopped() -> (Provider, String) {
    let (provider, pod) = Provider::running(sized(1000)).await;
    provider.api.edit(&beside(&pod, CLAIM), |claim| claim["spec"]["volumeName"] = json!("disk"));
    stop_and_keep(&provider).await;
    (provider, beside(&pod, CLAIM))
}

#[tokio::test(start_paused = true)]
async fn claim_grows_but_never_shrinks() {
    let (provider, claim) = stopped().await;
    for size in [2000, 500] {
        provider.run(sized(size)).await;
        assert_eq!(provider.object(&claim)["spec"]["resources"]["requests"]["storage"], "2000");
        stop_and_keep(&provider).await;
    }
}

#[tokio::test(start_paused = true)]
async fn pod_starts_with_a_warning_if_its_claim_cannot_grow() {
    let (provider, claim) = stopped().await;
    let uid = provider.uid(&claim);
    let _ = provider.fail(1, "PATCH", CLAIM, Fault::Explained(403, "only dynamically provisioned pvc can be resized"));
    provider.run(sized(2000)).await;
    assert!(provider.driver.data(WEB).unwrap().warnings[0].starts_with("volume 'data' still has a size of 1k"));
    assert_eq!(provider.uid(&claim), uid);
}

#[tokio::test(start_paused = true)]
async fn claim_that_gets_no_volume_has_its_own_reason() {
    let provider = Provider::new().await;
    add_foreign_pod(&provider.api, "large", "a", "4");
    provider.start(database()).await;
    let is_told = |status: &Status| format!("{status:?}").contains("no default storage class");
    provider.until("it names the class", || provider.statuses(WEB).iter().any(is_told)).await;
    let mut limits = provider.driver.volume_limits();
    soon(limits.wait_for(|limits| limits.lacks_storage)).await.unwrap();
    let class = json!({"metadata": {"annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}});
    provider.api.create("/apis/storage.k8s.io/v1/storageclasses/standard", class).unwrap();
    soon(limits.wait_for(|limits| !limits.lacks_storage)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn cluster_that_refuses_root_says_so() {
    let provider = Setup::inside().start().await;
    let _ = provider.fail(1, "POST", "/pods", Fault::Explained(403, "violates PodSecurity \"restricted:latest\""));
    soon(provider.driver.volume_limits().wait_for(|limits| limits.refuses_root)).await.unwrap();
    assert_eq!(provider.driver.volumes(WEB, VolumeAccess::Read).await.err(), Some(CallError::Unsupported));
}

#[tokio::test(start_paused = true)]
async fn files_of_a_compose_service_may_exceed_a_secret() {
    let provider = Setup::inside().start().await;
    let mut spec = database();
    spec.pod.seeds.push(Seed { volume: "data".to_owned(), from: SeedSource::Image });
    spec.pod.volumes.push(Volume { name: "site".to_owned(), source: file(Value::Text("x".repeat(3 << 19))) });
    spec.pod.containers[0].mounts =
        vec![Mount { volume: "site".to_owned(), path: "/srv".to_owned(), sub_path: None, read_only: false }];
    let spec = &provider.object(&provider.run(spec).await)["spec"];
    assert_eq!(spec["volumes"][0], json!({"name": "site", "emptyDir": {}}));
    assert_eq!(spec["volumes"][2]["projected"]["sources"].as_array().unwrap().len(), 2);
    assert_eq!(spec["containers"][0]["volumeMounts"][0]["readOnly"], true);
}

#[tokio::test(start_paused = true)]
async fn seeded_volume_is_a_folder_that_a_container_of_its_image_fills_first() {
    let provider = Setup::inside().start().await;
    let mut spec = database();
    let volume = "data".to_owned();
    let path = "/var/db".to_owned();
    spec.pod.seeds.push(Seed { volume: volume.clone(), from: SeedSource::Image });
    spec.pod.containers[0].mounts = vec![Mount { volume, path, sub_path: None, read_only: false }];
    let pod = provider.run(spec).await;
    let spec = &provider.object(&pod)["spec"];
    assert_eq!(spec["containers"][0]["volumeMounts"][0]["subPath"], VolumeId::of("data").to_string());
    assert_eq!([0, 1].map(|number| &spec["initContainers"][number]["image"]), [PROGRAM, "docker.io/library/web:1"]);
    let end = json!({"terminated": {"exitCode": 0, "reason": "Completed", "message": "conflict: a"}});
    let status = json!([{"name": "tombolo-volumes-0", "state": end, "image": "", "imageID": "", "ready": true, "restartCount": 0}]);
    provider.api.edit(&pod, |pod| pod["status"]["initContainerStatuses"] = status);
    pass(1).await;
    let report = provider.driver.data(WEB).unwrap();
    assert_eq!((report.usage["data"].size, &report.warnings[..]), (Some(1 << 29), &["conflict: a".to_owned()][..]));
}
