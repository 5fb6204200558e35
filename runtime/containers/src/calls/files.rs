//! Copies files from and into containers with the engine's archive calls, so that images need no `tar`.
//!
//! Volumes are read as a stream (`volumes.rs`).
//!
//! Other archives wait in a temporary file: Docker locks a container during these calls, so a slow borrower could otherwise prevent the
//! measurement and the removal of its pod. Each pod has one such file at a time, within its limit on the disk; pods that share
//! the storage of their contract have one together. No file takes a disk below its floor.

mod volumes;

use std::io::{self, Seek as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bollard::errors::Error;
use bollard::query_parameters::{
    ContainerArchiveInfoOptionsBuilder, DownloadFromContainerOptionsBuilder, UploadToContainerOptionsBuilder,
};
use bytes::Bytes;
use driver::{CallError, Stream, text_answer};
use futures::TryStreamExt as _;
use kernel::Quantity;
use pod_files::Owner;
use pod_files::copies::{Blocking, COPIED, NOT_RUNNING, Refused, container_path, known_reason};
use pod_files::uploads::{self, Destination};
use rear_proto::pod::PodAnswer;
use tokio::fs::File;
use tokio::io::{AsyncReadExt as _, AsyncSeekExt as _, AsyncWriteExt as _, BufReader, DuplexStream, duplex};
use tokio_util::io::{ReaderStream, StreamReader};

use crate::engine::Engine;
use crate::engine::errors::{is_missing, message, public_message};
use crate::pod::Workload;
use crate::pod::numbering::Numbering;

/// The reason for a copy that would take a disk below its floor.
const NO_ROOM: &str = "the provider's disk has too little free space for the files";
/// Bytes that are passed on at once.
const PIECE: usize = 256 << 10;
/// Time limit for the engine to pack or unpack an archive: a slow disk writes some hundred GB in this time.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(3600);
/// The bit of folders in the modes that engines report.
pub(super) const FOLDER: u32 = 1 << 31;
/// The most bytes of `/etc/passwd` in which a user is looked up.
const MAX_USERS: u64 = 256 << 10;

type Answer = (PodAnswer, Box<dyn Stream>);

impl Workload {
    /// Returns a file or a folder of a container, which has this `name` in the engine.
    pub(super) async fn read_files(self: &Arc<Self>, container: &str, name: String, path: &str) -> Answer {
        let volumes = self.volumes_of(container);
        let is_in_volume = |path: &Path| volumes.iter().any(|(_, mount)| path.starts_with(mount));
        let runs = self.engine.runs(&name).await;
        let path = match self.engine.find_path(&name, path).await {
            Ok((path, _)) => path,
            // Volumes outlive their containers.
            Err(_) if !runs && is_in_volume(Path::new(path)) => path.into(),
            Err((status, reason)) => return text_answer(status, reason),
        };
        if is_in_volume(&path) {
            return self.transfer(200, async move |workload, mut stream| {
                workload.read_volume(runs.then_some(&name), volumes, &path, &mut stream).await
            });
        }
        self.transfer(200, async move |workload, mut stream| {
            let _turn = workload.copying.lock().await;
            match workload.download(&name, &path).await {
                Ok(archive) => {
                    stream.write_all(format!("{COPIED}\n").as_bytes()).await?;
                    tokio::io::copy_buf(&mut BufReader::with_capacity(PIECE, archive), &mut stream).await.map(drop)
                }
                Err(reason) => stream.write_all(format!("{reason}\n").as_bytes()).await,
            }
        })
    }

    /// Unpacks the borrower's archive into a folder of the container.
    pub(crate) async fn write_files(self: &Arc<Self>, name: String, path: &str) -> Answer {
        let destination = match self.destination(&name, path).await {
            Ok(destination) => destination,
            Err((status, reason)) => return text_answer(status, reason),
        };
        // Only upgraded connections carry bytes towards the pod.
        self.transfer(101, async move |workload, mut stream| {
            let _turn = workload.copying.lock().await;
            let line = workload.upload(&name, destination, &mut stream).await.err();
            stream.write_all(format!("{}\n", line.as_deref().unwrap_or(COPIED)).as_bytes()).await?;
            // The borrower may still be sending, and must get the line all the same.
            tokio::io::copy(&mut stream, &mut tokio::io::sink()).await.map(drop)
        })
    }

    /// Serves a stream until the pod is gone.
    fn transfer<F>(self: &Arc<Self>, status: u16, serve: impl FnOnce(Arc<Self>, DuplexStream) -> F) -> Answer
    where
        F: Future<Output = io::Result<()>> + Send + 'static,
    {
        let (near, far) = duplex(PIECE);
        driver::tasks::spawn(self.lifecycle.gone.clone().run_until_cancelled_owned(serve(Arc::clone(self), far)));
        (PodAnswer { status, headers: Vec::new() }, Box::new(near))
    }

    fn disk_limit(&self) -> u64 {
        self.engine.disk.accounts().limit(&self.spec.id)
    }

    fn temporary_folder(&self) -> &Path {
        self.folder.parent().unwrap_or(&self.folder)
    }

    fn temporary_file(&self) -> Result<std::fs::File, String> {
        tempfile::tempfile_in(self.temporary_folder()).map_err(|error| not_stored(&error))
    }

    async fn download(&self, name: &str, path: &Path) -> Result<File, String> {
        // A pod may have exceeded its limit.
        let limit = self.disk_limit().saturating_add(self.data.report().map_or(0, |report| report.bytes));
        let mut file = File::from_std(self.temporary_file()?);
        let mut pieces = std::pin::pin!(self.engine.archive(name, path));
        let mut size = 0;
        while let Some(piece) = pieces.try_next().await.map_err(|error| refusal(&error))? {
            size += piece.len() as u64;
            if size > limit {
                let limit = Quantity::bytes(self.disk_limit());
                return Err(format!(
                    "the files exceed the workload's storage limit of {limit}: copy fewer files at a time, and copy \
                     each volume separately"
                ));
            }
            if self.engine.disk.spare_at(self.temporary_folder()) < piece.len() as u64 {
                return Err(NO_ROOM.to_owned());
            }
            file.write_all(&piece).await.map_err(|error| not_stored(&error))?;
        }
        file.flush().await.and(file.rewind().await).map_err(|error| not_stored(&error))?;
        Ok(file)
    }

    async fn destination(&self, name: &str, path: &str) -> Result<Destination, Refused> {
        let (folder, is_folder) = self.engine.find_path(name, path).await?;
        if !is_folder {
            return Err((404, format!("{path} is not a folder")));
        }
        let found = self.engine.inspect(name).await.map_err(|error| (503, refusal(&error)))?;
        let is_writable = !found.host_config.and_then(|host| host.readonly_rootfs).unwrap_or_default();
        let mounts = found.mounts.into_iter().flatten();
        let mounts = mounts.filter_map(|mount| Some((mount.destination?.into(), mount.rw == Some(true))));
        let owner = self.engine.owner(name, &found.config.and_then(|config| config.user).unwrap_or_default()).await;
        Ok(Destination::new(folder, is_writable, mounts, owner))
    }

    async fn upload(&self, name: &str, to: Destination, stream: &mut DuplexStream) -> Result<(), String> {
        let disk = &self.engine.disk;
        let room = self.disk_limit().saturating_sub(self.engine.disk_use(name).await.unwrap_or_default());
        let room = room.min(disk.headroom(&self.spec.id).unwrap_or(u64::MAX));
        let room = room.min(disk.spare_at(self.temporary_folder()));
        let mut file = self.temporary_file()?;
        let mount = to.mount().to_string_lossy().into_owned();
        let (mut feed, fed) = duplex(PIECE);
        let runtime = tokio::runtime::Handle::current();
        let mut checking = tokio::task::spawn_blocking(move || {
            let entries = uploads::rewrite(Blocking(fed, runtime), &mut file, &to, room)
                .map_err(|refused| refused.to_string())?;
            file.rewind().map_err(|error| not_stored(&error))?;
            Ok::<_, String>((entries > 0).then_some(file))
        });
        // The thread reads a pipe of its own, which ends with this task.
        let feeding = async move { tokio::io::copy_buf(&mut BufReader::with_capacity(PIECE, stream), &mut feed).await };
        let checked = tokio::select! {
            checked = &mut checking => checked,
            _ = feeding => checking.await,
        };
        let Some(file) = checked.map_err(|error| not_stored(&error.into()))?? else { return Ok(()) };
        if file.metadata().is_ok_and(|archive| archive.len() > disk.spare()) {
            return Err(NO_ROOM.to_owned());
        }
        // Podman enters the mounts of a container only while that runs.
        if !self.engine.runs(name).await {
            return Err(NOT_RUNNING.to_owned());
        }
        let options = UploadToContainerOptionsBuilder::default().path(&mount).no_overwrite_dir_non_dir("true").build();
        let archive = bollard::body_try_stream(ReaderStream::with_capacity(File::from_std(file), PIECE));
        let docker = self.engine.docker.clone().with_timeout(ARCHIVE_TIMEOUT);
        docker.upload_to_container(name, Some(options), archive).await.map_err(|error| refusal(&error))
    }
}

impl Engine {
    /// Returns a file or a folder of a container that a stopped pod has left. Nothing needs that container until the owner's contract
    /// has ended, and this stream with it.
    pub(crate) async fn read_stopped(self: &Arc<Self>, id: &str, container: &str, path: &str) -> super::Answer {
        let folder = self.pod_folder(id);
        let permit = Arc::clone(&self.locks.of(&folder).streams).try_acquire_owned().or(Err(CallError::Unavailable))?;
        let name = self.container(id, Numbering::stored(&folder).of(container));
        let path = match self.find_path(&name, path).await {
            Ok((path, _)) => path,
            Err((status, reason)) => return Ok(text_answer(status, reason)),
        };
        let (mut near, far) = duplex(PIECE);
        let engine = Arc::clone(self);
        driver::tasks::spawn(async move {
            let _ = engine.send_archive(&name, &path, &mut near).await;
            drop(permit);
        });
        Ok((PodAnswer { status: 200, headers: Vec::new() }, Box::new(far)))
    }

    async fn send_archive(&self, name: &str, path: &Path, stream: &mut DuplexStream) -> io::Result<()> {
        let path = match self.find_path(name, &path.to_string_lossy()).await {
            Ok((path, _)) => path,
            Err((_, reason)) => return stream.write_all(format!("{reason}\n").as_bytes()).await,
        };
        stream.write_all(format!("{COPIED}\n").as_bytes()).await?;
        let pieces = Box::pin(self.archive(name, &path).map_err(io::Error::other));
        tokio::io::copy_buf(&mut StreamReader::new(pieces), stream).await.map(drop)
    }

    /// Returns a path of a container, or the target if it is a link, and whether that is a folder.
    async fn find_path(&self, name: &str, text: &str) -> Result<(PathBuf, bool), Refused> {
        let path = container_path(text)?;
        if self.started_at(name).await.is_err() {
            return Err((503, NOT_RUNNING.to_owned()));
        }
        let look = async |path: &Path| {
            let options = ContainerArchiveInfoOptionsBuilder::default().path(&path.to_string_lossy()).build();
            self.docker.get_container_archive_info(name, Some(options)).await.map_err(|error| {
                if is_missing(&error) { (404, format!("the container has no {text}")) } else { (503, refusal(&error)) }
            })
        };
        let found = look(&path).await?;
        if found.link_target.is_empty() {
            return Ok((path, found.file_mode & FOLDER != 0));
        }
        let target = PathBuf::from(found.link_target);
        let is_folder = look(&target).await?.file_mode & FOLDER != 0;
        Ok((target, is_folder))
    }

    fn archive(&self, name: &str, path: &Path) -> impl futures::Stream<Item = Result<Bytes, Error>> + use<> {
        let options = DownloadFromContainerOptionsBuilder::default().path(&path.to_string_lossy()).build();
        self.docker.clone().with_timeout(ARCHIVE_TIMEOUT).download_from_container(name, Some(options))
    }

    /// Returns the ids of a container's user. Docker's own option for this looks the user up on this machine.
    pub(crate) async fn owner(&self, name: &str, user: &str) -> Owner {
        let mut archive = Vec::new();
        if !user.is_empty() {
            let pieces = Box::pin(self.archive(name, Path::new("/etc/passwd")).map_err(io::Error::other));
            let _ = StreamReader::new(pieces).take(MAX_USERS).read_to_end(&mut archive).await;
        }
        // The text lies between the header and the padding, which have zero bytes.
        Owner::of(user, &String::from_utf8_lossy(&archive).replace('\0', "\n"))
    }
}

fn not_stored(error: &io::Error) -> String {
    tracing::warn!(%error, "cannot store the temporary archive for a file copy");
    "the provider cannot store the files".to_owned()
}

/// Returns the borrower's part of an error of the engine.
fn refusal(error: &Error) -> String {
    tracing::debug!(%error, "cannot copy files of a container");
    known_reason(&message(error)).map_or_else(|| public_message(error), str::to_owned)
}
