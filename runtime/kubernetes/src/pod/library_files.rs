//! Files from the libraries of customers: an init container receives them from this node over its standard input, and writes them to
//! volumes that the other containers can only read.
//!
//! ```text
//! this node ── attach of the API server ── init container of this program ── emptyDir ── containers
//!   for each file: length of its path (u32), path, length (u64), bytes; at the end a path without letters
//! ```

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use driver::library::Folders;
use k8s_openapi::api::core::v1::{Container, Pod};
use kube::api::AttachParams;
use tokio::io::{AsyncWrite, AsyncWriteExt as _};
use tokio::time::sleep;

use crate::cluster::Cluster;
use crate::cluster::errors::message;
use crate::cluster::own_pods::Key;

/// Name of the init container.
pub(super) const RECEIVER: &str = "tombolo-files";
/// The folder in which it sees the volumes.
pub(crate) const FOLDER: &str = "/tombolo-files";
/// The command with which this program calls [`receive_files`].
const COMMAND: &str = "receive-files";
/// Longest path of a file.
const MAX_PATH: u32 = 4096;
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
    for (volume, folder) in folders {
        let mut rest = vec![(folder.clone(), PathBuf::from(volume))];
        while let Some((path, name)) = rest.pop() {
            if path.is_dir() {
                for entry in fs::read_dir(&path)? {
                    let entry = entry?;
                    rest.push((entry.path(), name.join(entry.file_name())));
                }
                continue;
            }
            let file = tokio::fs::File::open(&path).await?;
            let name = name.to_string_lossy().into_owned();
            let length = file.metadata().await?.len();
            to.write_u32(u32::try_from(name.len()).map_err(io::Error::other)?).await?;
            to.write_all(name.as_bytes()).await?;
            to.write_u64(length).await?;
            tokio::io::copy_buf(&mut tokio::io::BufReader::with_capacity(BLOCK, file), to).await?;
        }
    }
    to.write_u32(0).await?;
    to.flush().await
}

/// The program in the init container: writes the files that arrive below a folder. It succeeds only if all have arrived.
///
/// # Errors
/// If the stream ends early, or a file can't be written.
pub fn receive_files(mut from: impl Read, folder: &Path) -> io::Result<()> {
    loop {
        let mut length = [0; 4];
        from.read_exact(&mut length)?;
        let length = u32::from_be_bytes(length);
        if length == 0 {
            return Ok(());
        }
        if length > MAX_PATH {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "a path is too long"));
        }
        let mut name = String::new();
        (&mut from).take(length.into()).read_to_string(&mut name)?;
        let Some(name) = archive::inside(Path::new(&name)) else {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "a file's path points outside its folder"));
        };
        let mut size = [0; 8];
        from.read_exact(&mut size)?;
        let size = u64::from_be_bytes(size);
        let path = folder.join(name);
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        // An interrupted run may have left a part.
        let written = io::copy(&mut (&mut from).take(size), &mut File::create(path)?)?;
        if written < size {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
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

    use super::*;

    #[tokio::test]
    async fn volumes_get_all_files_or_the_program_fails() {
        let from = tempfile::tempdir().unwrap();
        let to = tempfile::tempdir().unwrap();
        fs::create_dir(from.path().join("data")).unwrap();
        fs::write(from.path().join("data/schema.json"), "{}").unwrap();
        fs::write(from.path().join("weights"), [7; 100_000]).unwrap();
        let mut sent = Vec::new();
        write_all(&mut sent, &Folders::from([("heart".to_owned(), from.path().to_owned())])).await.unwrap();
        assert!(receive_files(&sent[..sent.len() - 4], to.path()).is_err());
        receive_files(&sent[..], to.path()).unwrap();
        assert_eq!(fs::read_to_string(to.path().join("heart/data/schema.json")).unwrap(), "{}");
        assert_eq!(fs::read(to.path().join("heart/weights")).unwrap(), [7; 100_000]);
    }
}
