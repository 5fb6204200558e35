//! Follows the engine as it appears, changes and disappears, and decides when it needs a trial.

use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use kernel::{Backoff, Span};
use tokio::sync::watch;
use tokio::time::sleep;

use super::{Isolation, PING_INTERVAL, Trial, TrialFailure, reach, until_hung};
use crate::Containers;
use crate::disk::LOOK_INTERVAL;
use crate::engine::{Admission, Engine};

/// Pings between two comparisons of its settings, for which an engine starts several programs.
const PINGS_PER_COMPARISON: u32 = 20;
/// First and longest pause before a failed trial is repeated with an unchanged engine.
const RETRY_BACKOFF: Backoff = Backoff { first: Span::secs(5), longest: Span::secs(120) };
/// Time between two trials of Podman, whose default mounts can change without a sign, as when systemd restarts its service.
const PODMAN_TRIAL_INTERVAL: Duration = Duration::from_secs(600);
/// Longest time for the removal of unused images before pods give way.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);

/// The result of the latest trial; `None` until the first one has ended.
pub type Verdict = Option<Result<Isolation, TrialFailure>>;

struct EngineWatch {
    engine: Arc<Engine>,
    trial: Trial,
    verdicts: watch::Sender<Verdict>,
}

impl Containers {
    /// Connects to the engine as soon as it responds, and runs a [trial](crate::try_engine) then and after each change, until
    /// the driver shuts down. New pods wait while the latest trial has failed.
    pub fn watch_engine(&self, oci_runtime: Option<String>) -> watch::Receiver<Verdict> {
        let trial = Trial {
            folder: self.config.folder.clone(),
            program: Arc::clone(&self.program),
            serve_args: self.config.serve_args.clone(),
            oci_runtime,
            closing: self.reports.closing.clone(),
        };
        let (verdicts, receiver) = watch::channel(None);
        let watch = EngineWatch { engine: Arc::clone(&self.engine), trial, verdicts };
        self.tasks.spawn(watch.run());
        receiver
    }
}

impl EngineWatch {
    async fn run(self) -> Option<()> {
        let closing = &self.trial.closing;
        let mut pauses = RETRY_BACKOFF.pauses();
        loop {
            if let Err(failure) = closing.run_until_cancelled(self.connect()).await? {
                self.withdraw(failure);
                pauses.reset();
                closing.run_until_cancelled(sleep(PING_INTERVAL)).await?;
                continue;
            }
            let socket = self.socket_identity();
            let mount_lists = mount_lists();
            let mut trial = std::pin::pin!(self.trial.run(&self.engine));
            let verdict = tokio::select! {
                verdict = &mut trial => verdict,
                () = self.withdraw_when_hung() => {
                    // It still has to remove its pod.
                    drop(trial.await);
                    continue;
                }
            };
            let has_passed = verdict.is_ok();
            let is_refused = matches!(verdict, Ok(Isolation::Refused(_)));
            let is_news = self.verdicts.borrow().as_ref() != Some(&verdict);
            match &verdict {
                _ if !is_news => {}
                Ok(Isolation::Refused(problem)) => tracing::warn!("other domains' containers won't start: {problem}"),
                Ok(isolation) => tracing::info!(?isolation, "the container engine ran a trial pod successfully"),
                Err(_) => {}
            }
            self.engine.admission.send_replace(if has_passed { Admission::All } else { Admission::Known });
            self.verdicts.send_replace(Some(verdict));
            tokio::select! {
                () = closing.cancelled() => return None,
                () = self.until_changed(socket) => pauses.reset(),
                () = self.withdraw_when_hung() => pauses.reset(),
                () = sleep(pauses.after_failure()), if !has_passed || is_refused => {}
                () = until_mounts_may_differ(mount_lists), if !self.engine.profile().is_docker => pauses.reset(),
            }
        }
    }

    async fn connect(&self) -> Result<(), TrialFailure> {
        let is_first = self.engine.socket().is_none();
        reach(&self.engine).await?;
        if is_first {
            self.engine.prepare().await;
        }
        self.engine.admission.send_modify(|admitted| *admitted = Admission::Known.max(*admitted));
        Ok(())
    }

    fn withdraw(&self, failure: TrialFailure) {
        self.engine.admission.send_replace(Admission::None);
        self.verdicts.send_replace(Some(Err(failure)));
    }

    async fn withdraw_when_hung(&self) {
        let Some(socket) = self.engine.socket() else { return std::future::pending().await };
        self.withdraw(until_hung(socket).await);
    }

    /// Waits until the engine fails a call, has a new socket, or reports other settings.
    async fn until_changed(&self, socket: Option<(u64, i64)>) {
        let tried = self.engine.profile();
        loop {
            for _ in 0..PINGS_PER_COMPARISON {
                sleep(PING_INTERVAL).await;
                if self.engine.docker.ping().await.is_err() || self.socket_identity() != socket {
                    return;
                }
            }
            // A socket that systemd holds hides a restart.
            if reach(&self.engine).await.is_err() || self.engine.profile().settings() != tried.settings() {
                return;
            }
        }
    }

    fn socket_identity(&self) -> Option<(u64, i64)> {
        self.engine.socket()?.metadata().ok().map(|file| (file.ino(), file.ctime()))
    }
}

/// Returns the contents of each `mounts.conf`. Podman reads these files whenever it starts a container.
fn mount_lists() -> Vec<Option<Vec<u8>>> {
    let of_user = std::env::home_dir().map(|home| home.join(".config"));
    let folders = ["/usr/share", "/etc"].map(PathBuf::from).into_iter().chain(of_user);
    folders.map(|folder| std::fs::read(folder.join("containers/mounts.conf")).ok()).collect()
}

/// Waits until Podman needs another trial. `tried` are the lists at the start of the last one.
async fn until_mounts_may_differ(tried: Vec<Option<Vec<u8>>>) {
    let changing = async {
        while mount_lists() == tried {
            sleep(PING_INTERVAL).await;
        }
    };
    let _ = tokio::time::timeout(PODMAN_TRIAL_INTERVAL, changing).await;
}

/// Looks at the engine's disk until the driver is gone, and removes unused images during a shortage.
pub(crate) async fn watch_disk(engine: Weak<Engine>) {
    loop {
        sleep(LOOK_INTERVAL).await;
        let Some(engine) = engine.upgrade() else { return };
        if !engine.disk.look() {
            let _ = tokio::time::timeout(REMOVAL_TIMEOUT, engine.images.make_room(1)).await;
        }
    }
}
