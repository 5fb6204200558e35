//! Copies files from and into a borrower's container, by this program if the container has it, and otherwise by its `tar`. Either
//! runs as the container's user. [`pod_files::copies`] describes the streams.

mod with_tar;

use std::io;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use archive::{Kind, Unreadable};
use driver::pod::LEAST_DISK;
use driver::{Stream, text_answer};
use k8s_openapi::api::core::v1::Pod;
use pod_files::Owner;
use pod_files::copies::{Blocking, COPIED, NOT_RUNNING, Refused, container_path, known_reason};
use pod_files::uploads::{self, Destination};
use rear_proto::pod::PodAnswer;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader, DuplexStream, duplex};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::cluster::exec::{Command, PIECE, is_running, own_command};
use crate::pod::Workload;
use crate::volumes::inside::{PACK, UNPACK};

/// The most links that lead to a path.
const MAX_SYMLINKS: usize = 16;
/// The last bytes of an archive, which include its end marker and the padding of GNU tar.
const TAIL: usize = 12 << 10;
/// How long a command may take no input, and how long after its first error.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);
const ERROR_GRACE: Duration = Duration::from_secs(3);
/// The warnings for which `tar` fails although it has packed all that Docker would.
const HARMLESS: [&str; 4] = ["file changed as we read it", "socket ignored", "File removed before", "File shrank"];

type Answer = (PodAnswer, Box<dyn Stream>);

/// A running container.
struct Target<'a> {
    workload: &'a Workload,
    pod: &'a Pod,
    container: &'a str,
}

/// An archive of which the start has been read.
struct Packing {
    /// The packed path, which is no link.
    path: PathBuf,
    is_folder: bool,
    start: Vec<u8>,
    /// The command that still writes it, or else the reason if it is incomplete.
    rest: Result<Option<Command>, Refused>,
}

impl Workload {
    /// Returns a file or a folder of a container.
    pub(super) async fn read_files(&self, container: &str, path: &str) -> Answer {
        let reading = async {
            let pod = self.running_pod(container)?;
            let Packing { start, rest, .. } = Target { workload: self, pod: &pod, container }.pack(path).await?;
            let rest = rest?;
            let logs = Arc::clone(&self.logs);
            Ok(self.transfer(200, async move |mut stream| {
                stream.write_all(format!("{COPIED}\n").as_bytes()).await?;
                let Some(mut command) = rest else { return stream.write_all(&start).await };
                let mut held = start;
                let mut piece = vec![0; PIECE];
                while let length @ 1.. = command.output.read(&mut piece).await? {
                    held.extend(&piece[..length]);
                    let sendable = held.len().saturating_sub(TAIL);
                    stream.write_all(&held[..sendable]).await?;
                    held.drain(..sendable);
                }
                // `tar` skips unreadable files. Withholding the end marker shows that the archive is incomplete.
                match packed(command).await {
                    Ok(()) => stream.write_all(&held).await,
                    Err(text) => {
                        logs.note(&format!("cannot copy files out of the container: {}", reason(&text).1));
                        Ok(())
                    }
                }
            }))
        };
        reading.await.unwrap_or_else(|(status, reason): Refused| text_answer(status, reason))
    }

    /// Unpacks the borrower's archive into a folder of a container.
    pub(super) async fn write_files(&self, container: &str, path: &str) -> Answer {
        let writing = async {
            let pod = self.running_pod(container)?;
            let target = Target { workload: self, pod: &pod, container };
            let Packing { path: folder, is_folder, .. } = target.pack(path).await?;
            if !is_folder {
                return Err((404, format!("{path} is not a folder")));
            }
            let (to, room) = target.destination(folder);
            let mount = to.mount().to_string_lossy();
            let command = target.run(&[UNPACK, &mount], with_tar::unpack(&to), true).await?;
            // Only upgraded connections carry bytes towards the pod.
            Ok(self.transfer(101, async move |mut stream| {
                let line = upload(&mut stream, command, to, room).await.err();
                stream.write_all(format!("{}\n", line.as_deref().unwrap_or(COPIED)).as_bytes()).await?;
                // The borrower may still be sending, and must get the line all the same.
                tokio::io::copy(&mut stream, &mut tokio::io::sink()).await.map(drop)
            }))
        };
        writing.await.unwrap_or_else(|(status, reason)| text_answer(status, reason))
    }

    fn running_pod(&self, container: &str) -> Result<Arc<Pod>, Refused> {
        let is_own = self.spec.pod.all_containers().any(|candidate| candidate.name == container);
        let pod = self.cluster.pods.follow(&self.key).borrow().clone();
        pod.filter(|pod| is_own && is_running(pod, container)).ok_or_else(|| (503, NOT_RUNNING.to_owned()))
    }

    /// Serves a stream until the pod is gone.
    fn transfer<F>(&self, status: u16, serve: impl FnOnce(DuplexStream) -> F) -> Answer
    where
        F: Future<Output = io::Result<()>> + Send + 'static,
    {
        let (near, far) = duplex(PIECE);
        driver::tasks::spawn(self.lifecycle.gone.clone().run_until_cancelled_owned(serve(far)));
        (PodAnswer { status, headers: Vec::new() }, Box::new(near))
    }
}

impl Target<'_> {
    /// Starts this program with some words, or else the command that uses `tar`.
    async fn run(&self, own: &[&str], with_tar: Vec<String>, has_input: bool) -> Result<Command, Refused> {
        let Workload { cluster, key, .. } = self.workload;
        let words = own_command(self.pod, self.container, own).unwrap_or(with_tar);
        cluster.exec(key, self.container, words, has_input).await.ok_or_else(|| (503, NOT_RUNNING.to_owned()))
    }

    /// Begins to pack a path, or its target if it is a link.
    async fn pack(&self, text: &str) -> Result<Packing, Refused> {
        let mut path = container_path(text)?;
        for _ in 0..MAX_SYMLINKS {
            let folder = path.parent().unwrap_or(&path).to_owned();
            let name = format!("./{}", path.file_name().unwrap_or_default().to_string_lossy());
            let within = folder.to_string_lossy();
            let mut command = self.run(&[PACK, &within, &name], with_tar::pack(&within, &name), false).await?;
            let mut start = Vec::new();
            let _ = (&mut command.output).take(PIECE as u64).read_to_end(&mut start).await;
            let rest = if start.len() < PIECE { packed(command).await.map(|()| None) } else { Ok(Some(command)) };
            match first_kind(&start) {
                Some(Kind::Symlink(target)) => path = normal(&folder.join(target)),
                Some(kind) => {
                    let rest = rest.map_err(|message| reason(&message));
                    return Ok(Packing { path, is_folder: kind == Kind::Folder, start, rest });
                }
                None => {
                    let message = rest.err().unwrap_or_default();
                    let is_missing = ["No such file", "Not a directory"].iter().any(|words| message.contains(words));
                    return Err(if is_missing {
                        (404, format!("the container has no {text}"))
                    } else {
                        reason(&message)
                    });
                }
            }
        }
        Err((400, format!("{text} goes through too many symbolic links")))
    }

    /// Returns a folder with the mounts of its container, and the most bytes that may be copied there.
    fn destination(&self, folder: PathBuf) -> (Destination, u64) {
        let spec = self.pod.spec.clone().unwrap_or_default();
        let mut all = spec.init_containers.into_iter().flatten().chain(spec.containers);
        let container = all.find(|candidate| candidate.name == self.container).unwrap_or_default();
        let mounts = container.volume_mounts.unwrap_or_default();
        let source = |name: &str| spec.volumes.iter().flatten().find(|volume| volume.name == name);
        let writable = mounts.iter().map(|mount| {
            let is_secret = source(&mount.name).is_some_and(|volume| volume.secret.is_some());
            (PathBuf::from(&mount.mount_path), mount.read_only != Some(true) && !is_secret)
        });
        let is_writable =
            container.security_context.and_then(|security_context| security_context.read_only_root_filesystem)
                != Some(true);
        // `tar` only sets this owner if it runs as root.
        let to = Destination::new(folder, is_writable, writable, Owner::default());
        let mount = mounts.iter().find(|mount| Path::new(&mount.mount_path) == to.mount());
        let is_claim =
            mount.and_then(|mount| source(&mount.name)).is_some_and(|volume| volume.persistent_volume_claim.is_some());
        // The kubelet would end the pod for exceeding its limit, whereas a claim just fills up.
        let Workload { spec, cluster, key, .. } = self.workload;
        let room = spec.storage_share().saturating_add(cluster.allowances.of(key)).max(LEAST_DISK);
        (to, if is_claim { u64::MAX } else { room })
    }
}

/// Checks the borrower's archive while it passes to the command.
async fn upload(stream: &mut DuplexStream, mut command: Command, to: Destination, room: u64) -> Result<(), String> {
    let (mut feed, fed) = duplex(PIECE);
    let (checked, mut passing) = duplex(PIECE);
    let runtime = Handle::current();
    // The thread has pipes of its own, which end with this task.
    let mut checking = tokio::task::spawn_blocking(move || {
        uploads::rewrite(Blocking(fed, runtime.clone()), Blocking(checked, runtime), &to, room)
    });
    let feeding = async move {
        let _ = tokio::io::copy_buf(&mut BufReader::with_capacity(PIECE, stream), &mut feed).await;
        drop(feed);
        std::future::pending::<()>().await;
    };
    let sending = async {
        let mut piece = vec![0; PIECE];
        while let Ok(length @ 1..) = passing.read(&mut piece).await {
            tokio::select! {
                _ = command.input.write_all(&piece[..length]) => {}
                () = stall(command.messages.clone()) => return,
            }
        }
        let _ = command.input.shutdown().await;
        stall(command.messages.clone()).await;
    };
    let ended = tokio::select! {
        ended = &mut command.end => ended.unwrap_or_else(|_| Err(String::new())),
        () = sending => Err(command.messages.borrow().clone()),
        () = feeding => unreachable!("it waits for ever"),
    };
    // A kubelet can report success for a command that was killed with its container.
    let mut confirmation = [0; COPIED.len()];
    if ended.is_ok() {
        let _ = timeout(ERROR_GRACE, command.output.read_exact(&mut confirmation)).await;
    }
    let ended = ended.and_then(|()| (confirmation == COPIED.as_bytes()).ok_or_else(String::new));
    // The pipe to the command only closes when the check has ended, so a refusal is known before the command's end.
    drop(passing);
    match (&mut checking).await.map_err(|_| reason("").1)? {
        Err(refused) if ended.is_ok() || !matches!(refused, uploads::Refused::Unreadable(_)) => {
            Err(refused.to_string())
        }
        _ => ended.map_err(|message| reason(&message).1),
    }
}

/// Completes when a command that takes no more input must be gone. If it exits while input is on the way, the connection hangs
/// without a status.
async fn stall(mut messages: watch::Receiver<String>) {
    let _ = timeout(STALL_TIMEOUT, messages.wait_for(|text| !text.is_empty())).await;
    sleep(ERROR_GRACE).await;
}

/// Waits for the end of a command that packs files.
async fn packed(mut command: Command) -> Result<(), String> {
    let is_harmless = |text: &str| {
        !text.is_empty() && text.lines().all(|line| HARMLESS.iter().any(|harmless| line.contains(harmless)))
    };
    (&mut command.end)
        .await
        .unwrap_or_else(|_| Err(String::new()))
        .or_else(|text| if is_harmless(&text) { Ok(()) } else { Err(text) })
}

fn first_kind(start: &[u8]) -> Option<Kind> {
    let mut first = None;
    let _ = archive::read(start, |entry| {
        first = Some(entry.kind);
        Err(Unreadable::Invalid)
    });
    first
}

/// Returns a path without `..`.
fn normal(path: &Path) -> PathBuf {
    path.components().fold(PathBuf::new(), |mut path, part| {
        if part == Component::ParentDir {
            path.pop();
        } else {
            path.push(part);
        }
        path
    })
}

/// Returns the borrower's part of a command's errors. Those of the kubelet may describe the provider's machine.
fn reason(message: &str) -> Refused {
    let denied = message.lines().find(|line| line.contains("Permission denied") || line.contains("not permitted"));
    if message.contains("executable file") && message.contains("not found") {
        let text = "the provider is a Kubernetes cluster, where `cp` needs `tar` and `sh` in this container's image: add them \
            to the image, or use `tombolo exec` with `cat`";
        (400, text.to_owned())
    } else if let Some(line) = denied {
        let file = line.trim_start_matches("tar: ").trim_start_matches("tombolo: ");
        (
            400,
            format!(
                "in a Kubernetes cluster, `cp` only has the rights of the container's user: {}",
                file.escape_debug()
            ),
        )
    } else {
        (503, known_reason(message).unwrap_or("copying files failed inside the container: try again").to_owned())
    }
}
