//! Files from the libraries of borrowers: an init container receives them from this node over its standard input, and writes them to
//! volumes that the other containers can only read.
//!
//! ```text
//! this node ── attach of the API server ── init container of this program ── emptyDir ── containers
//! ```
//!
//! The stream is a tar archive.

use std::error::Error;
use std::fs;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use driver::library::Folders;
use k8s_openapi::api::core::v1::{Container, Pod};
use kube::api::AttachParams;
use pod_files::copies::Blocking;
use tokio::io::{AsyncWrite, duplex};
use tokio::runtime::Handle;
use tokio::time::sleep;
use tree::{Kind, Packer, Sink, Source};

use crate::cluster::Cluster;
use crate::cluster::errors::message;
use crate::cluster::own_pods::Key;

/// Name of the init container.
pub(crate) const RECEIVER: &str = "tombolo-files";
/// The folder in which it sees the volumes.
pub(crate) const FOLDER: &str = "/tombolo-files";
/// The command with which this program calls [`receive_files`].
const COMMAND: &str = "receive-files";
/// Bytes that are sent at once.
const BLOCK: usize = 64 << 10;
/// Pause before the next attempt after a failed one.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Returns the command of the init container.
pub(crate) fn command() -> Vec<String> {
    vec![COMMAND.to_owned(), FOLDER.to_owned()]
}

/// Sends the files to each run of the init container, for ever.
pub(crate) async fn serve(cluster: Arc<Cluster>, key: Key, folders: Folders) {
    let mut pod = cluster.pods.follow(&key);
    let mut served = None;
    while !folders.is_empty() {
        let running = pod.borrow_and_update().as_deref().and_then(run_of_receiver);
        if running.is_some() && running != served {
            match send(&cluster, &key, &folders).await {
                Ok(()) => served = running,
                // The container still waits, or it ends and runs again.
                Err(error) => {
                    tracing::warn!(pod = key.1, error, "cannot send library files to a pod");
                    sleep(RETRY_PAUSE).await;
                }
            }
            continue;
        }
        if pod.changed().await.is_err() {
            break;
        }
    }
    std::future::pending().await
}

/// Returns the id of the init container if it is running.
fn run_of_receiver(pod: &Pod) -> Option<String> {
    let statuses = pod.status.as_ref()?.init_container_statuses.as_ref()?;
    let status = statuses.iter().find(|status| status.name == RECEIVER)?;
    status.state.as_ref()?.running.as_ref()?;
    status.container_id.clone()
}

async fn send(cluster: &Cluster, (namespace, name): &Key, folders: &Folders) -> Result<(), String> {
    let streams = AttachParams::default().container(RECEIVER).stdin(true).stdout(false).stderr(true);
    let streams = streams.max_stdin_buf_size(BLOCK);
    let mut attached = cluster.api::<Pod>(namespace).attach(name, &streams).await.map_err(|error| message(&error))?;
    let mut input = attached.stdin().ok_or("the API server didn't open an input stream")?;
    let ended = attached.take_status().ok_or("the API server didn't report an exit status")?;
    tokio::select! {
        written = write_all(&mut input, folders) => written.map_err(|error| error.to_string())?,
        // The container reads no more input.
        _ = ended => return Err("the container exited before it had received all files".to_owned()),
    }
    attached.join().await.map_err(|error| error.to_string())
}

/// Writes the files of all folders, each below the name of its volume.
async fn write_all(to: &mut (impl AsyncWrite + Unpin), folders: &Folders) -> io::Result<()> {
    let (written, blocks) = duplex(BLOCK);
    let output = BufWriter::with_capacity(BLOCK, Blocking(written, Handle::current()));
    let folders = folders.clone();
    let reading = tokio::task::spawn_blocking(move || write_archive(output, &folders));
    tokio::io::copy_buf(&mut tokio::io::BufReader::with_capacity(BLOCK, blocks), to).await?;
    reading.await?
}

/// Links are sent as links. A borrower has chosen their targets, so this node must never follow them.
fn write_archive(mut to: impl Write, folders: &Folders) -> io::Result<()> {
    for (volume, folder) in folders {
        Packer::new(true).write_tree(&Source::open(folder)?, Path::new(""), volume.as_ref(), &mut to)?;
    }
    archive::write_end(&mut to)
}

/// The program in the init container: writes the files that arrive below a folder. It succeeds only if all have arrived.
///
/// # Errors
/// If the stream ends early, or a file can't be written.
pub fn receive_files(from: impl Read, folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    let mut sink = Sink::readable(folder)?;
    let read = archive::read(BufReader::with_capacity(BLOCK, from), |entry| {
        // The top of a volume belongs to the kubelet.
        let is_top = entry.kind == Kind::Folder && entry.path.iter().count() == 1;
        if is_top {
            fs::create_dir_all(folder.join(&entry.path))?;
        } else {
            sink.write(entry)?;
        }
        Ok(())
    });
    read.map_err(|error: Box<dyn Error + Send + Sync>| io::Error::other(error))?;
    sink.finish()
}

/// Returns the init container, with the security and the limits of the pod's own containers.
pub(crate) fn receiver(
    image: &str,
    like: Container,
    volumes: Vec<k8s_openapi::api::core::v1::VolumeMount>,
) -> Container {
    Container {
        name: RECEIVER.to_owned(),
        image: Some(image.to_owned()),
        args: Some(command()),
        stdin: Some(true),
        stdin_once: Some(true),
        volume_mounts: Some(volumes),
        resources: like.resources,
        security_context: like.security_context,
        ..Container::default()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::fs::File;
    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};

    use super::*;

    #[tokio::test]
    async fn volumes_get_all_files_or_the_program_fails() {
        let from = tempfile::tempdir().unwrap();
        let to = tempfile::tempdir().unwrap();
        fs::create_dir(from.path().join("data")).unwrap();
        fs::write(from.path().join("data/schema.json"), "{}").unwrap();
        fs::write(from.path().join("weights"), [7; 100_000]).unwrap();
        fs::create_dir(from.path().join("empty")).unwrap();
        fs::set_permissions(from.path().join("weights"), fs::Permissions::from_mode(0o755)).unwrap();
        let time = std::time::UNIX_EPOCH + Duration::from_secs(1000);
        File::open(from.path().join("weights")).unwrap().set_modified(time).unwrap();
        symlink("/etc/hostname", from.path().join("link")).unwrap();
        let mut sent = Vec::new();
        write_all(&mut sent, &Folders::from([("heart".to_owned(), from.path().to_owned())])).await.unwrap();
        assert!(receive_files(&sent[..sent.len() - 1024], to.path()).is_err());
        receive_files(&sent[..], to.path()).unwrap();
        assert_eq!(fs::read_to_string(to.path().join("heart/data/schema.json")).unwrap(), "{}");
        assert_eq!(fs::read(to.path().join("heart/weights")).unwrap(), [7; 100_000]);
        assert_eq!(fs::metadata(to.path().join("heart/weights")).unwrap().mode() & 0o777, 0o755);
        assert_eq!(fs::metadata(to.path().join("heart/weights")).unwrap().mtime(), 1000);
        assert_eq!(fs::read_link(to.path().join("heart/link")).unwrap(), Path::new("/etc/hostname"));
        assert!(to.path().join("heart/empty").is_dir());
    }
}
