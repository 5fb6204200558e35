//! What this program does with files in pods. A running pod keeps its copy of the program when the node is upgraded, so the verbs
//! that are run in borrowers' containers must keep their meaning.

pub(crate) mod archives;
pub(crate) mod mounts;
pub(crate) mod preparing;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::io::{self, Write as _};
use std::net::Ipv4Addr;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use kernel::Digest;
use rear_proto::pod::MAX_BUNDLE;
use rear_proto::wire::codec;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use volume_sync::Folders;
use walkdir::{WalkDir, os::unix::MetadataExt as _};

use self::preparing::copy_folder;

/// The most folders that a measurement keeps open, however deeply a workload nests them.
const OPEN_FOLDERS: usize = 16;
/// The first argument with which this program calls [`serve_pod_files`].
pub const COMMAND: &str = "pod-files";
/// The folder in which this program's own containers see claims.
pub(crate) const CLAIMS: &str = "/.tombolo/claims";
/// The port of the loopback address on which a helper serves volumes.
pub(crate) const PORT: u16 = 7070;

/// `NUMBER`: carries out the instructions of this init container.
pub(crate) const PREPARE: &str = "prepare";
/// `FOLDERS`: serves them on one connection.
pub(crate) const SERVE: &str = "serve";
/// `FROM TO`: copies a folder.
pub(crate) const COPY: &str = "copy";
/// `FOLDER`: removes it.
pub(crate) const REMOVE: &str = "remove";
/// `FOLDER…`: reports those that still have their submitted files.
pub(crate) const UNCHANGED: &str = "unchanged";
/// Reports the paths of the `VOLUME`s in this container's image.
pub(crate) const IMAGE_VOLUMES: &str = "image-volumes";
/// `PATH`: prints its KiB, like `du`, and then the free KiB of its file system.
pub(crate) const MEASURE: &str = "measure";
/// `FILE`: prints its digest.
pub(crate) const DIGEST: &str = "digest";
/// `FOLDER NAME`: writes a tar archive.
pub(crate) const PACK: &str = "pack";
/// `FOLDER`: reads one, and confirms that on standard output.
pub(crate) const UNPACK: &str = "unpack";

/// Kubernetes shows this file in the status of a container that has ended.
const MESSAGE: &str = "/dev/termination-log";
/// How long a helper waits for its connection. After that, its node must be gone.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(120);
/// The unit of `st_blocks`.
const SECTOR: u64 = 512;

/// The program in a pod, with the arguments after [`COMMAND`].
///
/// # Errors
/// If the arguments are wrong, or the work fails.
pub fn serve_pod_files(arguments: &[OsString]) -> io::Result<()> {
    let words: Vec<_> = arguments.iter().filter_map(|word| word.to_str()).collect();
    match words[..] {
        [MEASURE, path] => {
            let used = measure(path.as_ref())?;
            let disk = rustix::fs::statvfs(path)?;
            writeln!(io::stdout(), "{} {}", used.div_ceil(1 << 10), disk.f_bavail.saturating_mul(disk.f_frsize) >> 10)
        }
        // No submitted file is that large.
        [DIGEST, path] if fs::metadata(path)?.len() > MAX_BUNDLE as u64 => Ok(()),
        [DIGEST, path] => writeln!(io::stdout(), "{}", Digest::of(&fs::read(path)?)),
        [PACK, folder, name] => archives::pack(folder.as_ref(), name.as_ref(), io::stdout().lock()),
        [UNPACK, folder] => {
            let result = archives::unpack(io::stdin().lock(), folder.as_ref());
            // Unread input would hold up the exit status.
            if result.is_err() {
                io::copy(&mut io::stdin(), &mut io::sink())?;
            }
            result.and_then(|()| writeln!(io::stdout(), "{}", pod_files::copies::COPIED))
        }
        _ => {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            let result = runtime.block_on(async {
                // The first process of a container ignores all signals for which it has no handler.
                let mut stop = signal(SignalKind::terminate())?;
                tokio::select! {
                    result = run_container(&words) => result,
                    _ = stop.recv() => Err(io::ErrorKind::Interrupted.into()),
                }
            });
            runtime.shutdown_background();
            let _ = fs::write(MESSAGE, result.as_ref().map_or_else(ToString::to_string, |lines| lines.join("\n")));
            result.map(drop)
        }
    }
}

/// Does the whole work of a container, and returns the lines of its message.
async fn run_container(words: &[&str]) -> io::Result<Vec<String>> {
    let invalid = || io::Error::from(io::ErrorKind::InvalidInput);
    match *words {
        [PREPARE, number] => return preparing::run(number.parse().map_err(|_| invalid())?).await,
        [UNCHANGED, ref folders @ ..] => {
            let is_unchanged = |folder: &&&str| match pod_files::merge::is_changed(folder.as_ref()) {
                Ok(is_changed) => !is_changed,
                Err(error) => error.kind() == io::ErrorKind::NotFound,
            };
            return Ok(folders.iter().filter(is_unchanged).map(|folder| (*folder).to_owned()).collect());
        }
        [IMAGE_VOLUMES] => return Ok(mounts::image_volumes(&fs::read_to_string("/proc/self/mountinfo")?)),
        [SERVE, folders] => {
            serve(hex::decode(folders).ok().and_then(|bytes| codec::decode(&bytes).ok()).ok_or_else(invalid)?).await?;
        }
        [COPY, from, to] => copy_folder(from.as_ref(), to.as_ref()).await?,
        [REMOVE, folder] if fs::exists(folder)? => fs::remove_dir_all(folder)?,
        [REMOVE, _] => {}
        _ => return Err(invalid()),
    }
    Ok(Vec::new())
}

/// Only the kubelet reaches the pod's loopback address, when it forwards the port.
async fn serve(folders: Folders) -> io::Result<()> {
    folders.roots.values().try_for_each(fs::create_dir_all)?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, PORT)).await?;
    let stream = tokio::time::timeout(ACCEPT_TIMEOUT, listener.accept()).await??.0.into_std()?;
    stream.set_nonblocking(false)?;
    stream.set_nodelay(true)?;
    Ok(tokio::task::spawn_blocking(move || folders.serve(&stream, &stream)).await?)
}

/// Returns the disk space of a file, or of all that this user can see in a folder.
fn measure(path: &Path) -> io::Result<u64> {
    let root = fs::metadata(path)?;
    if !root.is_dir() {
        return Ok(root.blocks() * SECTOR);
    }
    // Without this, a folder that can't be read would count as empty.
    fs::read_dir(path)?;
    let mut linked = BTreeSet::new();
    let mut bytes = 0;
    for entry in WalkDir::new(path).min_depth(1).max_open(OPEN_FOLDERS).same_file_system(true).into_iter().flatten() {
        let Some(found) = entry.metadata().ok().filter(|found| found.dev() == root.dev()) else { continue };
        if found.is_dir() || found.nlink() < 2 || linked.insert(found.ino()) {
            bytes += found.blocks().max(1) * SECTOR;
        }
    }
    Ok(bytes)
}
