//! What common platforms need: full names of images, a RuntimeClass for GPUs, and a storage class that isn't the default.

use driver::data::PodOptions;
use driver::pod::{Place, PodSpec};
use kernel::{Quantity, Resources};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use crate::provider::{Provider, Setup, WEB, add_machine, beside, on, soon, web, web_with, with_gpus, workload};
use crate::volumes::{CLAIM, database};

#[tokio::test(start_paused = true)]
async fn image_has_its_full_name_unless_the_machines_share_it() {
    let (provider, pod) = Provider::running(web()).await;
    assert_eq!(provider.object(&pod)["spec"]["containers"][0]["image"], "docker.io/library/web:1");
    let (provider, pod) = Provider::running(PodSpec { local_images: vec!["web:1".to_owned()], ..web() }).await;
    assert_eq!(provider.object(&pod)["spec"]["containers"][0]["image"], "web:1");
}

#[tokio::test(start_paused = true)]
async fn unknown_reason_for_waiting_reaches_the_borrower() {
    let provider = Provider::new().await;
    let pod = provider.schedule(web()).await;
    let state = json!({"waiting": {"reason": "ImageInspectError", "message": "/var/lib/private does not exist"}});
    let status =
        json!([{"name": "main", "state": state, "image": "", "imageID": "", "ready": false, "restartCount": 0}]);
    provider.api.edit(&pod, |pod| pod["status"]["containerStatuses"] = status);
    assert_eq!(
        provider.back_off(WEB).await.text(),
        "cannot start container 'main': the cluster reports ImageInspectError"
    );
}

#[tokio::test(start_paused = true)]
async fn only_pods_with_gpus_get_their_runtime_class() {
    let mut setup = Setup::new();
    add_machine(&setup.api, "g", with_gpus);
    setup.api.create("/apis/node.k8s.io/v1/runtimeclasses/nvidia", json!({"handler": "nvidia"})).unwrap();
    setup.config.gpu_class = Some("nvidia".to_owned());
    let provider = setup.start().await;

    let within = Resources { gpu: Quantity::units(1), ..web().within };
    let pod = provider.run(PodSpec { place: Place { gpus: 1, ..on("g") }, within, ..web() }).await;
    assert_eq!(provider.object(&pod)["spec"]["runtimeClassName"], "nvidia");
    let pod = provider.run(workload("other/plain")).await;
    assert!(provider.object(&pod)["spec"]["runtimeClassName"].is_null());
}

#[tokio::test(start_paused = true)]
async fn claims_get_the_chosen_storage_class() {
    let mut setup = Setup::new();
    setup.config.storage_class = Some("gp3".to_owned());
    let provider = setup.start().await;
    let mut limits = provider.driver.volume_limits();
    soon(limits.wait_for(|limits| limits.lacks_storage)).await.unwrap();
    provider.api.create("/apis/storage.k8s.io/v1/storageclasses/gp3", json!({})).unwrap();
    soon(limits.wait_for(|limits| !limits.lacks_storage)).await.unwrap();

    let pod = provider.run(database()).await;
    assert_eq!(provider.object(&beside(&pod, CLAIM))["spec"]["storageClassName"], "gp3");
}

#[tokio::test(start_paused = true)]
async fn openshift_admits_a_container_with_sudo() {
    let mut setup = Setup::new();
    setup.config.allows_sudo = true;
    let provider = setup.start().await;
    let mut options = PodOptions::default();
    options.data.wants_sudo = true;
    provider.start_with(web(), options).await;
    let pod = provider.object(&provider.scheduled(WEB).await);
    assert_eq!(pod["spec"]["containers"][0]["securityContext"]["allowPrivilegeEscalation"], true);
}

/// Starts a registry that answers every request with its limit, and returns the name of an image there.
async fn image_at_the_limit() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let image = format!("{}/web", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let _ = stream.read(&mut [0; 4096]).await;
            let _ = stream.write_all(b"HTTP/1.1 429 Too Many Requests\r\ncontent-length: 0\r\n\r\n").await;
        }
    });
    image
}

#[tokio::test]
async fn limit_of_a_registry_only_holds_up_a_job_that_needs_the_entrypoint() {
    let image = image_at_the_limit().await;
    let worker = |command: Vec<String>| {
        web_with(|spec| {
            let container = &mut spec.pod.containers[0];
            container.worker = true;
            container.image.clone_from(&image);
            container.command = command;
        })
    };
    let provider = Setup::inside().start().await;
    provider.schedule(worker(vec!["true".to_owned()])).await;

    let provider = Setup::inside().start().await;
    provider.start(worker(Vec::new())).await;
    let reason = provider.back_off(WEB).await;
    assert!(reason.text().contains("pull rate limit"), "{reason}");
}
