//! Files from the libraries of borrowers: an init container receives them from this node over its standard input, and writes them to
//! volumes that the other containers can only read.
//!
//! ```text
//! this node ── attach of the API server ── init container of this program ── emptyDir ── containers
//! ```
//!
//! Each entry of the stream has its [`Kind`] (u8), the length of its path (u24), the path, the length of its content (u64), its
//! permissions (u32), its time (i64) and the content. A path without letters ends the stream.

use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::io::{self, BufWriter, Read, Write};
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use archive::{Destination, Details, Entry};
use driver::library::Folders;
use k8s_openapi::api::core::v1::{Container, Pod};
use kube::api::AttachParams;
use tokio::io::{AsyncWrite, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::cluster::Cluster;
use crate::cluster::errors::message;
use crate::cluster::own_pods::Key;

/// Name of the init container.
pub(crate) const RECEIVER: &str = "tombolo-files";
/// The folder in which it sees the volumes.
pub(crate) const FOLDER: &str = "/tombolo-files";
/// The command with which this program calls [`receive_files`].
const COMMAND: &str = "receive-files";
/// Longest path of a file.
const MAX_PATH: u64 = 4096;
/// Bytes that are sent at once.
const BLOCK: usize = 64 << 10;
/// Pause before the next attempt after a failed one.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// What an entry is. A change of the format needs new numbers, so that an older image fails instead of writing wrong files.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    File = 4,
    EmptyFolder = 5,
    /// Its content is its target.
    Symlink = 6,
}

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
    let (sender, mut blocks) = mpsc::channel(16);
    let folders = folders.clone();
    let reading =
        tokio::task::spawn_blocking(move || write_entries(BufWriter::with_capacity(BLOCK, Blocks(sender)), &folders));
    while let Some(block) = blocks.recv().await {
        to.write_all(&block).await?;
    }
    reading.await??;
    to.flush().await
}

/// Passes bytes from a blocking thread to a task.
struct Blocks(mpsc::Sender<Vec<u8>>);

impl Write for Blocks {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.blocking_send(bytes.to_vec()).map_err(|_| io::ErrorKind::BrokenPipe)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Links are sent as links. A borrower has chosen their targets, so this node must never follow them.
fn write_entries(mut to: impl Write, folders: &Folders) -> io::Result<()> {
    for (volume, folder) in folders {
        let mut rest = vec![(folder.clone(), PathBuf::from(volume))];
        while let Some((folder, folder_name)) = rest.pop() {
            let entries = fs::read_dir(&folder)?.collect::<Result<Vec<_>, _>>()?;
            if entries.is_empty() {
                write_header(&mut to, Kind::EmptyFolder, &folder_name, 0, &fs::metadata(&folder)?)?;
            }
            for entry in entries {
                let name = folder_name.join(entry.file_name());
                let metadata = entry.metadata()?;
                if metadata.is_dir() {
                    rest.push((entry.path(), name));
                } else if metadata.is_symlink() {
                    let target = fs::read_link(entry.path())?.into_os_string().into_vec();
                    write_header(&mut to, Kind::Symlink, &name, target.len() as u64, &metadata)?;
                    to.write_all(&target)?;
                } else {
                    write_header(&mut to, Kind::File, &name, metadata.len(), &metadata)?;
                    archive::copy_contents(File::open(entry.path())?.take(metadata.len()), &mut to)?;
                }
            }
        }
    }
    to.write_all(&[0; 4])?;
    to.flush()
}

fn write_header(to: &mut impl Write, kind: Kind, path: &Path, size: u64, metadata: &Metadata) -> io::Result<()> {
    let path = path.as_os_str().as_encoded_bytes();
    let mut start = u32::try_from(path.len()).map_err(io::Error::other)?.to_be_bytes();
    start[0] = kind as u8;
    to.write_all(&start)?;
    to.write_all(path)?;
    to.write_all(&size.to_be_bytes())?;
    to.write_all(&metadata.mode().to_be_bytes())?;
    to.write_all(&metadata.mtime().to_be_bytes())
}

/// The program in the init container: writes the files that arrive below a folder. It succeeds only if all have arrived.
///
/// # Errors
/// If the stream ends early, or a file can't be written.
pub fn receive_files(mut from: impl Read, folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    let mut destination = Destination::open(folder)?;
    loop {
        let mut start = read_array(&mut from)?;
        let code = std::mem::take(&mut start[0]);
        let length = u32::from_be_bytes(start);
        if length == 0 {
            return Ok(());
        }
        let Some(path) = archive::inside(&read_path(&mut from, length.into())?) else {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "a file's path points outside its folder"));
        };
        let size = u64::from_be_bytes(read_array(&mut from)?);
        let mode = u32::from_be_bytes(read_array(&mut from)?) & 0o777;
        let modified = i64::from_be_bytes(read_array(&mut from)?);
        let mut content = (&mut from).take(size);

        let known = [Kind::File, Kind::EmptyFolder, Kind::Symlink];
        let kind = match known.into_iter().find(|kind| *kind as u8 == code) {
            Some(Kind::File) => archive::Kind::File,
            Some(Kind::EmptyFolder) => archive::Kind::Folder,
            Some(Kind::Symlink) => archive::Kind::Symlink(read_path(&mut content, size)?),
            None => {
                return Err(io::Error::new(
                    io::ErrorKind::InvalidData,
                    "the node and its runtime.kube-image have different versions",
                ));
            }
        };
        let details = Details::default();
        let extents = Vec::new();
        destination.write(Entry {
            path,
            kind,
            mode: Some(mode),
            modified: Some(modified),
            details,
            size,
            extents,
            content: &mut content,
        })?;
        if content.limit() > 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}

fn read_array<const N: usize>(from: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    from.read_exact(&mut bytes)?;
    Ok(bytes)
}

fn read_path(from: &mut impl Read, length: u64) -> io::Result<PathBuf> {
    if length > MAX_PATH {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "a path is too long"));
    }
    let mut bytes = vec![0; length as usize];
    from.read_exact(&mut bytes)?;
    Ok(OsString::from_vec(bytes).into())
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

    use std::os::unix::fs::{PermissionsExt as _, symlink};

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
        assert!(receive_files(&sent[..sent.len() - 4], to.path()).is_err());
        receive_files(&sent[..], to.path()).unwrap();
        assert_eq!(fs::read_to_string(to.path().join("heart/data/schema.json")).unwrap(), "{}");
        assert_eq!(fs::read(to.path().join("heart/weights")).unwrap(), [7; 100_000]);
        assert_eq!(fs::metadata(to.path().join("heart/weights")).unwrap().mode() & 0o777, 0o755);
        assert_eq!(fs::metadata(to.path().join("heart/weights")).unwrap().mtime(), 1000);
        assert_eq!(fs::read_link(to.path().join("heart/link")).unwrap(), Path::new("/etc/hostname"));
        assert!(to.path().join("heart/empty").is_dir());
    }
}
