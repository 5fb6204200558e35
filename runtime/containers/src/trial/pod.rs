//! Starts the trial pod, and checks it from outside.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bollard::errors::Error;
use driver::backend::{Backend as _, Connection, Start};
use driver::library::{Library, NoLibrary, StoredImage};
use driver::logs::LogStream;
use driver::network::{Name, NamedPort, Names, Network};
use driver::pod::{PodSpec, sample};
use driver::spec::{Limits, Restart};
use driver::{Event, Status, Stream};
use rear_proto::Refusal;
use rear_proto::library::Reference;
use rear_proto::pod::{Container, File, Mount, Pod, Value, Volume, VolumeSource};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::{mpsc, watch};

use super::inside::{
    COMMAND, DATA_SET, GREETING, MOUNTED_FILE, NEIGHBOUR, PORT, Report, WRITTEN_BYTES, expect_greeting,
};
use super::verdict::TrialStep;
use crate::Containers;
use crate::container::settings::EMPTY_IMAGE;
use crate::engine::errors::message;
use crate::usage::cgroups;

/// Less than any machine has, but enough for a quick start, even in a sandbox.
const LIMITS: Limits = Limits { memory_bytes: 192 << 20, cpu_millis: 900, storage_bytes: 0, wall: None };
/// The most that an engine may report for the pod's small file: a quarter of the smallest disk limit.
const MAX_MEASURED: u64 = driver::pod::LEAST_DISK / 4;
/// Long enough that the pod has to wait for its neighbour.
const GREETING_DELAY: Duration = Duration::from_millis(100);

/// The step that has failed, with details for the operator.
type Failed = (TrialStep, String);

/// A network with one name, which answers the first byte of each connection with the greeting.
pub(super) struct Neighbour;

#[async_trait]
impl Network for Neighbour {
    async fn names(&self, _id: &str) -> watch::Receiver<Arc<Names>> {
        let name = Name { forms: vec![NEIGHBOUR.to_owned()], ports: vec![NamedPort { port: PORT, is_ready: true }] };
        watch::channel(Arc::new(Names(vec![name]))).1
    }

    async fn open(&self, _id: &str, _name: &str, _port: u16) -> io::Result<Box<dyn Stream>> {
        let (theirs, mut ours) = tokio::io::duplex(GREETING.len());
        driver::tasks::spawn(async move {
            ours.read_u8().await?;
            tokio::time::sleep(GREETING_DELAY).await;
            ours.write_all(GREETING.as_bytes()).await
        });
        Ok(Box::new(theirs))
    }
}

/// A library that has nothing but the data set in this folder.
pub(super) struct DataSet(pub(super) PathBuf);

#[async_trait]
impl Library for DataSet {
    async fn image(&self, id: &str, reference: &str) -> Result<StoredImage, Refusal> {
        NoLibrary.image(id, reference).await
    }

    async fn folder(&self, _id: &str, _reference: &str) -> Result<PathBuf, Refusal> {
        Ok(self.0.clone())
    }

    async fn folder_size(&self, _reference: &str) -> Option<u64> {
        Some(0)
    }
}

/// Runs all checks, and leaves the pod to the caller. If the driver has covers, the pod counts as another domain's.
pub(super) async fn check(
    driver: &Containers,
    mut events: mpsc::Receiver<Event>,
    id: &str,
    runtime: Option<&str>,
    has_data_set: bool,
) -> Result<Report, Failed> {
    let is_foreign = driver.engine.covers.borrow().is_some();
    driver.engine.create_empty_image().await.map_err(refused)?;
    let mut spec = PodSpec { is_foreign, ..spec(id, runtime) };
    if has_data_set {
        add_data_set(&mut spec.pod);
    }
    driver.start(Start::Pod(spec)).await.map_err(|error| (TrialStep::Start, error.to_string()))?;
    let mut checking = std::pin::pin!(check_running(driver, id));
    let reason = loop {
        tokio::select! {
            result = &mut checking => return result,
            Some(event) = events.recv() => if let Status::Failed { reason } | Status::BackingOff { reason, .. } = event.status {
                break reason;
            },
        }
    };
    // The reason is meant for borrowers, so it omits the details.
    let cause = driver.engine.last_failure().unwrap_or_else(|| reason.to_string());
    let lines = driver.log(id).map(|log| log.read(0).lines).unwrap_or_default();
    let output = lines.into_iter().filter(|line| line.stream == LogStream::Stderr);
    Err((TrialStep::Start, output.fold(cause, |text, line| format!("{text}; {}", line.text))))
}

async fn check_running(driver: &Containers, id: &str) -> Result<Report, Failed> {
    let mut report = read_report(driver, id).await.ok_or((TrialStep::Start, "it has disappeared".to_owned()))?;
    let engine = &driver.engine;
    let container = driver.engine.container(id, 0);
    let inspected = engine.inspect(&container).await.map_err(refused)?;
    let devices = inspected.host_config.and_then(|host| host.devices).unwrap_or_default();
    report.devices = devices.into_iter().filter_map(|device| device.path_in_container).collect();
    let mut missing = report.limits.missing(LIMITS);
    if !missing.is_empty()
        && let Some(id) = inspected.id
    {
        // A sandbox such as gVisor hides the control groups that limit it.
        let outside = tokio::task::spawn_blocking(move || cgroups::limits_of(&id)).await.unwrap_or_default();
        missing.retain(|limit| outside.missing(LIMITS).contains(limit));
    }
    if !missing.is_empty() {
        return Err((TrialStep::Limits, missing.join(", ")));
    }
    report.file.clone().map_err(|error| (TrialStep::File, error))?;
    report.write.clone().map_err(|error| (TrialStep::Write, error))?;
    report.name.clone().map_err(|error| (TrialStep::Name, error))?;
    call(driver, id).await.map_err(|error| (TrialStep::Port, error.to_string()))?;
    // A file system that compresses, or counts with a delay, may report less than was written.
    match engine.disk_use(&container).await.map_err(|error| (TrialStep::Measurement, message(&error)))? {
        ..=MAX_MEASURED => Ok(report),
        bytes => Err((
            TrialStep::Measurement,
            format!("{} KiB of files were reported as {} MiB", WRITTEN_BYTES >> 10, bytes >> 20),
        )),
    }
}

async fn read_report(driver: &Containers, id: &str) -> Option<Report> {
    let mut lines = driver.log(id)?.follow();
    loop {
        if let Some(report) =
            driver.log(id)?.read(0).lines.iter().find_map(|line| serde_json::from_str(&line.text).ok())
        {
            return Some(report);
        }
        lines.changed().await.ok()?;
    }
}

async fn call(driver: &Containers, id: &str) -> io::Result<()> {
    let mut content = [0; GREETING.len()];
    driver.connect(id, PORT, Connection::Tcp).await.map_err(io::Error::other)?.read_exact(&mut content).await?;
    expect_greeting(&content)
}

fn refused(error: Error) -> Failed {
    (TrialStep::Start, message(&error))
}

fn spec(id: &str, runtime: Option<&str>) -> PodSpec {
    let name = || "trial".to_owned();
    let files = vec![File { path: name(), content: Value::Text(GREETING.to_owned()), mode: 0o644 }];
    let container = Container {
        name: name(),
        image: EMPTY_IMAGE.to_owned(),
        command: vec![COMMAND.to_owned()],
        mounts: vec![Mount { volume: name(), path: MOUNTED_FILE.to_owned(), sub_path: Some(name()), read_only: true }],
        worker: true,
        ..Container::default()
    };
    let volumes = vec![Volume { name: name(), source: VolumeSource::Files { files } }];
    PodSpec {
        id: id.to_owned(),
        name: name(),
        ports: vec![PORT],
        limits: LIMITS,
        restart: Restart::Never,
        oci_runtime: runtime.map(str::to_owned),
        ..sample(Pod { volumes, ..Pod::single(container) })
    }
}

fn add_data_set(pod: &mut Pod) {
    let name = "data".to_owned();
    let reference = Reference::of_data_set(&name).map(|reference| reference.to_string()).unwrap_or_default();
    let mount = Mount { volume: name.clone(), path: DATA_SET.to_owned(), sub_path: None, read_only: true };
    pod.containers.iter_mut().for_each(|container| container.mounts.push(mount.clone()));
    pod.volumes.push(Volume { name, source: VolumeSource::Library { reference } });
}
