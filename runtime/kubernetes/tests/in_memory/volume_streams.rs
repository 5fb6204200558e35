//! The owner's streams to volumes. The test takes the part of the helper pods, with a temporary folder for the claims.

use std::fs;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

use driver::Status;
use driver::backend::Backend as _;
use driver::data::{PodOptions, VolumeAccess};
use driver::pod::PodSpec;
use memory_cluster::PODS;
use rear_proto::pod::Mount;
use rear_proto::wire::codec;
use serde_json::json;
use tempfile::TempDir;
use volume_sync::{Error, Folders, Progress, Transfer, VolumeId, Volumes};

use crate::provider::{Provider, Setup, WEB, beside, room, soon};
use crate::volumes::{CLAIM, database, stop_and_keep};

struct Storage {
    provider: Provider,
    claims: TempDir,
    /// Has the file `row`.
    files: TempDir,
}

fn mounting() -> PodSpec {
    let mut spec = database();
    spec.pod.containers[0].mounts =
        vec![Mount { volume: "data".to_owned(), path: "/data".to_owned(), sub_path: None, read_only: false }];
    spec
}

impl Storage {
    async fn new() -> Self {
        let provider = Setup::inside().start().await;
        let files = tempfile::tempdir().unwrap();
        provider.hold(&[&room("shop", 1000)]).await;
        fs::write(files.path().join("row"), "1").unwrap();
        Self { provider, claims: tempfile::tempdir().unwrap(), files }
    }

    /// Opens a stream, and runs its helpers while `work` uses it.
    async fn with_stream<T>(&self, work: impl AsyncFnOnce(&mut Volumes) -> T) -> T {
        let stream = self.provider.driver.volumes(WEB, VolumeAccess::Write { limit: 1 << 30 }).await.unwrap();
        let mut volumes = Volumes::connect(stream).with_sizes([("data".to_owned(), 1 << 29)]);
        tokio::select! {
            result = soon(work(&mut volumes)) => result,
            () = self.run_helpers() => unreachable!(),
        }
    }

    async fn run_helpers(&self) {
        let Self { provider, .. } = self;
        let is_new = |path: &String| {
            let pod = provider.object(path);
            path.contains("/web.volumes-") && pod["spec"]["nodeName"].is_string() && pod["status"]["phase"] == "Pending"
        };
        loop {
            let pod =
                provider.wait("a helper has a machine", || provider.api.paths(PODS).into_iter().find(is_new)).await;
            provider.api.edit(&beside(&pod, CLAIM), |claim| claim["spec"]["volumeName"] = json!("disk"));
            let word = provider.object(&pod)["spec"]["containers"][0]["args"][2].take();
            let mut folders: Folders = codec::decode(&hex::decode(word.as_str().unwrap()).unwrap()).unwrap();
            for root in folders.roots.values_mut() {
                *root = self.claims.path().join(root.strip_prefix("/.tombolo/claims").unwrap());
                fs::create_dir_all(root).unwrap();
            }
            provider.kubelet.run(&pod, true);
            let mut session = provider.api.session().await;
            // The node also measures the volumes of a running pod.
            while !session.uri.path().ends_with("/portforward") {
                session = provider.api.session().await;
            }
            let (near, far) = UnixStream::pair().unwrap();
            let mut channel = session.channel().await;
            near.set_nonblocking(true).unwrap();
            std::thread::spawn(move || folders.serve(&far, &far));
            let mut near = tokio::net::UnixStream::from_std(near).unwrap();
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut near, &mut channel).await });
        }
    }

    async fn import(&self, commits: bool) -> Result<(), Error> {
        let source = &Volumes::folder(self.files.path());
        let volumes = &[(VolumeId::ONLY, VolumeId::of("data"))];
        self.with_stream(async |sink| {
            let transfer = Transfer { source, sink, volumes, progress: &Progress::default() };
            if commits { transfer.run().await.map(drop) } else { transfer.precopy().await }
        })
        .await
    }

    async fn export(&self) -> Result<String, Error> {
        let folder = tempfile::tempdir().unwrap();
        let volumes = &[(VolumeId::of("data"), VolumeId::ONLY)];
        let sink = &Volumes::writable_folder(folder.path());
        let progress = &Progress::default();
        self.with_stream(async |source| Transfer { source, sink, volumes, progress }.run().await).await?;
        Ok(fs::read_to_string(folder.path().join("row")).unwrap())
    }

    async fn delete(&self) -> Result<(), Error> {
        self.with_stream(async |volumes| volumes.delete(VolumeId::of("data")).await).await
    }

    /// Starts the workload as one that has had its claim.
    async fn start(&self) {
        let mut options = PodOptions::default();
        (options.volumes, options.data.expects_data) = (["web.data".to_owned()].into(), true);
        self.provider.start_with(mounting(), options).await;
    }
}

#[tokio::test]
async fn volume_that_arrives_before_its_pod_has_its_size_and_is_mounted() {
    let storage @ Storage { provider, .. } = &Storage::new().await;
    storage.import(true).await.unwrap();
    storage.start().await;
    let pod = provider.scheduled(WEB).await;
    assert_eq!(provider.object(&beside(&pod, CLAIM))["spec"]["resources"]["requests"]["storage"], "536870912");
    let folder = provider.object(&pod)["spec"]["containers"][0]["volumeMounts"][0]["subPath"].take();
    let row: PathBuf = ["web.data", folder.as_str().unwrap(), "row"].iter().collect();
    assert_eq!(fs::read_to_string(storage.claims.path().join(row)).unwrap(), "1");
    provider
        .until("the helper is gone", || provider.api.paths(PODS).iter().all(|path| !path.contains(".volumes-")))
        .await;
}

#[tokio::test]
async fn half_written_volume_neither_starts_nor_leaves_even_after_a_restart() {
    let mut storage = Storage::new().await;
    storage.import(false).await.unwrap();
    storage.provider.restart().await;
    assert_eq!(storage.export().await, Err(Error::Incomplete));
    storage.start().await;
    assert!(
        storage
            .provider
            .back_off(WEB)
            .await
            .text()
            .starts_with("a copy into one of the service's volumes has not finished")
    );
    assert_eq!(storage.provider.pod_of(WEB), None);
    storage.import(true).await.unwrap();
    storage.provider.scheduled(WEB).await;
}

#[tokio::test]
async fn staged_copy_keeps_the_old_files_until_it_is_complete() {
    let storage = Storage::new().await;
    storage.import(true).await.unwrap();
    fs::write(storage.files.path().join("row"), "22").unwrap();
    let source = &Volumes::folder(storage.files.path());
    let volumes = &[(VolumeId::ONLY, VolumeId::of("data"))];
    for (commits, row) in [(false, "1"), (true, "22")] {
        let copying = storage.with_stream(async |sink| {
            sink.keep_old_files();
            let transfer = Transfer { source, sink, volumes, progress: &Progress::default() };
            if commits { transfer.run().await.map(drop) } else { transfer.precopy().await }
        });
        copying.await.unwrap();
        assert_eq!(storage.export().await.as_deref(), Ok(row));
    }
}

#[tokio::test]
async fn volume_of_a_pod_can_only_be_changed_after_its_stop() {
    let storage @ Storage { provider, .. } = &Storage::new().await;
    storage.import(true).await.unwrap();
    provider.run(mounting()).await;
    assert_eq!(storage.export().await.as_deref(), Ok("1"));
    assert_eq!((storage.import(true).await, storage.delete().await), (Err(Error::InUse), Err(Error::InUse)));
    stop_and_keep(provider).await;
    storage.import(true).await.unwrap();
}

#[tokio::test]
async fn copy_fails_if_a_pod_has_started_since_its_pause() {
    use volume_sync::frames::{receive, send};
    use volume_sync::protocol::{Request, Response};

    let Storage { provider, .. } = &Storage::new().await;
    let mut stream = provider.driver.volumes(WEB, VolumeAccess::Read).await.unwrap();
    send(&mut stream, &Request::Pause).await.unwrap();
    receive::<Response>(&mut stream).await.unwrap().unwrap();
    provider.run(mounting()).await;
    stop_and_keep(provider).await;
    send(&mut stream, &Request::Resume).await.unwrap();
    assert_eq!(receive::<Response>(&mut stream).await.unwrap().err(), Some(Error::Changed));
}

#[tokio::test]
async fn deleted_volume_starts_empty_once() {
    let storage @ Storage { provider, .. } = &Storage::new().await;
    storage.import(true).await.unwrap();
    storage.delete().await.unwrap();
    assert_eq!(provider.driver.with_data().await, Ok([].into()));
    storage.start().await;
    let pod = provider.scheduled(WEB).await;
    provider.kubelet.run(&pod, true);
    provider.until_status(WEB, &Status::Running).await;
    provider.remove(&beside(&pod, CLAIM));
    provider.remove(&pod);
    provider.until("it misses the claim", || provider.driver.data(WEB).unwrap().is_missing).await;
}
