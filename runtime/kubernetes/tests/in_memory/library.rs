//! Images and files from the libraries of borrowers.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;
use driver::library::{Library, RegistryAccess, StoredImage};
use driver::pod::{PodSpec, Pull};
use driver::{Cause, Stream};
use kubernetes::receive_files;
use memory_cluster::Fault;
use rear_proto::pod::{Mount, VolumeSource};
use rear_proto::{Code, Refusal};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::provider::{PROGRAM, Provider, Setup, WEB, beside, failed, namespace, pass, soon, web_with, with_volume};

/// The only reference that the library has.
const MODEL: &str = "library.internal/model:1";
/// A reference whose files don't fit on the disk.
const HUGE: &str = "library.internal/huge:1";
const DAEMON_SETS: &str = "/apis/apps/v1/daemonsets";

/// A library whose folder has the files `config` and `layer`, which are also an image.
struct Shelf(TempDir);

#[async_trait]
impl Library for Shelf {
    async fn registry_access(&self, _id: &str) -> RegistryAccess {
        RegistryAccess { logins: vec![b"{}".to_vec()], ..RegistryAccess::default() }
    }

    async fn image(&self, id: &str, reference: &str) -> Result<StoredImage, Refusal> {
        let folder = self.folder(id, reference).await?;
        Ok(StoredImage { config: folder.join("config"), layers: vec![folder.join("layer")] })
    }

    async fn folder(&self, _id: &str, reference: &str) -> Result<PathBuf, Refusal> {
        match reference {
            MODEL => Ok(self.0.path().to_owned()),
            HUGE => Err(Refusal::new(Code::Storage, "the disk is full")),
            _ => Err(Refusal::new(Code::NotFound, "the library lacks it")),
        }
    }
}

async fn start(mut setup: Setup, image_port: Option<u16>) -> Provider {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("config"), "{}").unwrap();
    fs::write(folder.path().join("layer"), "0123456789").unwrap();
    setup.config.library = Arc::new(Shelf(folder));
    setup.config.image_port = image_port;
    setup.start().await
}

fn with_image(reference: &str) -> PodSpec {
    web_with(|spec| (spec.pod.containers[0].image, spec.pull) = (reference.to_owned(), Pull::Always))
}

fn with_files(reference: &str) -> PodSpec {
    let mut spec = with_volume(VolumeSource::Library { reference: reference.to_owned() });
    spec.pod.containers[0].mounts =
        vec![Mount { volume: "data".to_owned(), path: "/model".to_owned(), ..Mount::default() }];
    spec
}

async fn daemon_set(provider: &Provider) -> String {
    provider.wait("each machine has a pod for images", || provider.api.paths(DAEMON_SETS).pop()).await
}

/// Returns the name and the digest of a pod's image in the node's registry.
fn image(provider: &Provider, pod: &str) -> (String, String) {
    let image = &provider.object(pod)["spec"]["containers"][0]["image"];
    let (name, digest) = image.as_str().unwrap().strip_prefix("127.0.0.1:5000/").unwrap().split_once('@').unwrap();
    (name.to_owned(), digest.to_owned())
}

/// Sends a request to the node's registry, as the pods on the machines do. Returns the status and the body.
async fn fetch(provider: &Provider, method: &str, path: &str) -> (u16, String) {
    let slice = provider.object(&beside(&daemon_set(provider).await, "endpointslices/images"));
    let port = u16::try_from(slice["ports"][0]["port"].as_u64().unwrap()).unwrap();
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    let mut text = String::new();
    stream.write_all(format!("{method} {path} HTTP/1.1\r\nconnection: close\r\n\r\n").as_bytes()).await.unwrap();
    soon(stream.read_to_string(&mut text)).await.unwrap();
    (text[9..12].parse().unwrap(), text.split_once("\r\n\r\n").unwrap().1.to_owned())
}

/// Takes the part of the init container: returns a folder with the files that arrive.
async fn receive(mut input: impl Stream) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let mut bytes = Vec::new();
    while receive_files(&bytes[..], folder.path()).is_err() {
        assert_ne!(soon(input.read_buf(&mut bytes)).await.unwrap(), 0);
    }
    folder
}

#[tokio::test(start_paused = true)]
async fn each_machine_gets_a_pod_that_leads_its_loopback_port_to_the_node() {
    let provider = start(Setup::inside(), Some(5000)).await;
    let path = daemon_set(&provider).await;
    let pod = &provider.object(&path)["spec"]["template"]["spec"];
    let service = provider.object(&beside(&path, "services/images"));
    let container = &pod["containers"][0];
    assert_eq!(container["image"], PROGRAM);
    assert_eq!(
        container["args"],
        json!(["serve-images", format!("{}:7405", service["spec"]["clusterIP"].as_str().unwrap())])
    );
    assert_eq!(
        container["ports"],
        json!([{"containerPort": 7405, "hostIP": "127.0.0.1", "hostPort": 5000, "protocol": "TCP"}])
    );
    assert_eq!(pod["tolerations"], json!([{"operator": "Exists"}]));
    assert!(pod["affinity"].to_string().contains("virtual-kubelet"));
    assert_eq!(
        provider.object(&namespace(&path))["metadata"]["labels"]["pod-security.kubernetes.io/enforce"],
        "privileged"
    );
}

#[tokio::test(start_paused = true)]
async fn pods_for_images_come_after_a_failed_call_and_end_with_the_setting() {
    let setup = Setup::inside();
    let mut refusals = 0..2;
    setup
        .api
        .fail(move |call| (call.contains("/daemonsets/") && refusals.next().is_some()).then_some(Fault::Refused(500)));
    let mut provider = start(setup, Some(5000)).await;
    let path = daemon_set(&provider).await;
    provider.restart_with(|setup| setup.config.image_port = None).await;
    provider.until_gone(&namespace(&path)).await;
}

#[tokio::test]
async fn machine_pulls_the_image_of_a_pod_by_its_digest() {
    let provider = start(Setup::inside(), Some(5000)).await;
    let pod = provider.run(with_image(MODEL)).await;
    assert_eq!(provider.object(&pod)["spec"]["containers"][0]["imagePullPolicy"], "IfNotPresent");
    let (name, digest) = image(&provider, &pod);
    let path = format!("/v2/{name}/manifests/{digest}");
    assert_eq!(fetch(&provider, "GET", "/v2/").await.0, 200);
    assert_eq!(fetch(&provider, "HEAD", &path).await, (200, String::new()));
    let (_, manifest) = fetch(&provider, "GET", &path).await;
    assert_eq!(digest, format!("sha256:{}", hex::encode(Sha256::digest(&manifest))));
    let layer = serde_json::from_str::<Value>(&manifest).unwrap()["layers"][0]["digest"].take();
    let path = format!("/v2/{name}/blobs/{}", layer.as_str().unwrap());
    assert_eq!(fetch(&provider, "GET", &path).await, (200, "0123456789".to_owned()));
}

#[tokio::test]
async fn registry_serves_only_the_images_of_running_workloads() {
    let provider = start(Setup::inside(), Some(5000)).await;
    let (name, digest) = image(&provider, &provider.run(with_image(MODEL)).await);
    let other = provider.run(PodSpec { id: "blog/web".to_owned(), ..with_image(MODEL) }).await;
    let manifest = |name: &str| format!("/v2/{name}/manifests/{digest}");
    for path in [manifest("model"), format!("/v2/{name}/manifests/1"), format!("/v2/{name}/blobs/sha256:other")] {
        assert_eq!(fetch(&provider, "GET", &path).await.0, 404, "{path}");
    }
    assert_eq!(fetch(&provider, "PUT", &manifest(&name)).await.0, 405);
    provider.stop(WEB).await;
    assert_eq!(fetch(&provider, "GET", &manifest(&name)).await.0, 404);
    assert_eq!(fetch(&provider, "GET", &manifest(&image(&provider, &other).0)).await.0, 200);
}

#[tokio::test(start_paused = true)]
async fn workload_fails_if_the_provider_lacks_the_setting_for_libraries() {
    for (spec, text) in [
        (
            with_image(MODEL),
            "this provider's cluster can't pull images from Tombolo libraries: its operator must set runtime.kube-image-port",
        ),
        (
            with_files(MODEL),
            "this provider's cluster can't mount files from Tombolo libraries: its operator must set runtime.kube-image",
        ),
    ] {
        let provider = start(Setup::new(), None).await;
        assert!(!provider.driver.receives_files());
        provider.start(spec).await;
        assert_eq!(provider.end(WEB).await, failed(Cause::NotStarted, text));
    }
}

#[tokio::test(start_paused = true)]
async fn workload_fails_for_a_missing_reference_and_waits_for_space() {
    for spec in [with_image, with_files] {
        let provider = start(Setup::inside(), Some(5000)).await;
        provider.start(spec("library.internal/other:1")).await;
        provider.start(PodSpec { id: "blog/web".to_owned(), ..spec(HUGE) }).await;
        let driver::Status::Failed { reason } = provider.end(WEB).await else { panic!() };
        assert!(reason.text().starts_with("cannot get library.internal/other:1"), "{reason:?}");
        assert_eq!(provider.back_off("blog/web").await.cause, Some(Cause::TooLarge));
    }
}

#[tokio::test(start_paused = true)]
async fn only_an_init_container_of_this_program_can_write_the_files() {
    let provider = start(Setup::inside(), None).await;
    assert!(provider.driver.receives_files());
    let spec = &provider.object(&provider.schedule(with_files(MODEL)).await)["spec"];
    let init = &spec["initContainers"][0];
    let main = &spec["containers"][0];
    assert_eq!([&init["image"], &init["args"][0], &init["args"][1]], [PROGRAM, "receive-files", "/tombolo-files"]);
    assert_eq!(init["volumeMounts"], json!([{"name": "data", "mountPath": "/tombolo-files/data"}]));
    assert_eq!(init["securityContext"], main["securityContext"]);
    assert_eq!(main["volumeMounts"][0]["readOnly"], true);
}

#[tokio::test(start_paused = true)]
async fn each_run_of_the_init_container_gets_the_files_once() {
    let provider = start(Setup::inside(), None).await;
    let pod = provider.schedule(with_files(MODEL)).await;
    let faults = provider.fail(1, "GET", "/attach", Fault::Refused(500));
    for run in 1..=2 {
        provider.kubelet.run_init(&pod);
        let folder = receive(soon(provider.api.session()).await.channel().await).await;
        assert_eq!(fs::read_to_string(folder.path().join("data/layer")).unwrap(), "0123456789");
        provider.api.edit(&pod, |pod| pod["metadata"]["labels"]["run"] = json!(run.to_string()));
        pass(30).await;
        assert_eq!(provider.calls("GET", "/attach"), faults() + run);
    }
}

#[tokio::test]
async fn login_of_the_borrower_becomes_a_pull_secret() {
    let provider = start(Setup::inside(), None).await;
    let pod = provider.run(with_image("ghcr.io/team/web:1")).await;
    assert_eq!(provider.object(&pod)["spec"]["imagePullSecrets"], json!([{"name": "web-pull-0"}]));
}
