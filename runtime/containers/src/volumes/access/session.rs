//! Responds to the requests of one stream: admits them, and passes those about files to a helper.

use std::fmt::Display;
use std::sync::Arc;
use std::time::{Duration, Instant};

use driver::clock::now;
use driver::data::VolumeAccess;
use driver::lifecycle::Registry;
use driver::{CallError, Stream};
use tokio::io::DuplexStream;
use tokio::process::Child;
use tokio::sync::OwnedMutexGuard;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use volume_sync::protocol::{Reply, Request};
use volume_sync::provider::{self, BUFFER, Handling};
use volume_sync::{Error, Listing, VolumeId};

use super::helper::{Helper, HelperPlan};
use super::pause::Starts;
use crate::engine::parts::Parts;
use crate::engine::{Admission, Engine};
use crate::namespace::program::Program;
use crate::pod::Workload;
use crate::pod::task::CLOSING_TIMEOUT;
use crate::volumes::access_locks::PodLocks;
use crate::volumes::notes::Note;
use crate::{Containers, ContainersConfig};

/// Long enough to hash several hundred gigabytes.
const PAUSE_TIMEOUT: Duration = Duration::from_mins(15);
/// On an overloaded machine, about every second attempt to pause a container fails.
const PAUSE_ATTEMPTS: u32 = 5;
/// Time for a container to get its full weight before the next attempt.
const PAUSE_RETRY_PAUSE: Duration = Duration::from_secs(1);
const RESUME_RETRY_PAUSE: Duration = Duration::from_secs(1);

pub(crate) struct Session {
    id: String,
    write_limit: Option<u64>,
    engine: Arc<Engine>,
    program: Arc<Program>,
    config: ContainersConfig,
    workloads: Arc<Registry<Workload>>,
    locks: Arc<PodLocks>,
    helper: Option<Helper>,
    /// Since when this stream has paused the pod.
    paused_at: Option<Instant>,
    guard: Option<Child>,
    standstill: Option<Starts>,
}

impl Session {
    pub(crate) fn open(driver: &Containers, id: &str, access: VolumeAccess) -> Result<Box<dyn Stream>, CallError> {
        if *driver.engine.admission.borrow() == Admission::None {
            return Err(CallError::Unavailable);
        }
        let locks = driver.engine.locks.of(&driver.engine.pod_folder(id));
        let permit = Arc::clone(&locks.streams).try_acquire_owned().or(Err(CallError::Unavailable))?;
        let session = Self {
            id: id.to_owned(),
            write_limit: if let VolumeAccess::Write { limit } = access { Some(limit) } else { None },
            engine: Arc::clone(&driver.engine),
            program: Arc::clone(&driver.program),
            config: driver.config.clone(),
            workloads: Arc::clone(&driver.workloads),
            locks,
            helper: None,
            paused_at: None,
            guard: None,
            standstill: None,
        };
        let (near, far) = tokio::io::duplex(BUFFER);
        let closing = driver.reports.closing.clone();
        driver.tasks.spawn(async move {
            Box::pin(session.run(near, closing)).await;
            drop(permit);
        });
        Ok(Box::new(far))
    }

    async fn run(mut self, stream: DuplexStream, closing: CancellationToken) {
        closing.run_until_cancelled(Box::pin(provider::serve(&mut self, stream))).await;
        let cleaning = async {
            while self.resume().await.is_err() {
                sleep(RESUME_RETRY_PAUSE).await;
            }
            if let Some(helper) = &self.helper {
                let _turn = self.locks.volumes.lock().await;
                let _ = self.engine.remove_helper(&helper.name).await;
            }
        };
        let too_late = async {
            closing.cancelled().await;
            sleep(CLOSING_TIMEOUT).await;
        };
        tokio::select! {
            () = cleaning => {}
            () = too_late => {}
        }
    }

    async fn list(&mut self) -> Result<Listing, Error> {
        let parts = self.parts().await?;
        let mut listing = Listing { volumes: Vec::new(), is_running: parts.runs() };
        if !parts.persistent.is_empty() {
            let Reply::Listing(found) = self.helper().await?.call(&Request::List).await? else {
                return Err(Error::Protocol);
            };
            listing.volumes = found.volumes;
        }
        for volume in &mut listing.volumes {
            volume.is_incomplete = self.is_incomplete(volume.id);
        }
        Ok(listing)
    }

    async fn prepare(&mut self, volumes: &[(VolumeId, u64)]) -> Result<(), Error> {
        let limit = self.write_limit.ok_or(Error::NoStorage)?;
        self.list().await?.check_room(volumes, limit, self.engine.disk.spare())?;
        self.begin_copy(volumes, false).await
    }

    async fn stage(&mut self, volumes: &[(VolumeId, u64)]) -> Result<(), Error> {
        let limit = self.write_limit.ok_or(Error::NoStorage)?;
        // A copy that resumes has taken some of its space already. Each write checks that more is left.
        let resumes = volumes.iter().any(|(id, _)| self.engine.has_note(&self.id, &self.name(*id), Note::Staged));
        let spare = if resumes { u64::MAX } else { self.engine.disk.spare() };
        self.list().await?.check_room_to_stage(volumes, limit, spare)?;
        self.begin_copy(volumes, true).await
    }

    async fn begin_copy(&mut self, volumes: &[(VolumeId, u64)], is_staged: bool) -> Result<(), Error> {
        let ids: Vec<_> = volumes.iter().map(|(id, _)| *id).collect();
        let locks = Arc::clone(&self.locks);
        let turn = locks.volumes.lock().await;
        let parts = self.parts().await?;
        for volume in &ids {
            self.check_unused(*volume, &parts).await?;
        }
        self.helper.take_if(|helper| !ids.iter().all(|id| helper.mounted.contains(id)));
        self.end_other_streams(&parts).await?;
        for volume in &ids {
            if is_staged {
                self.set_note(*volume, Note::Staged, true).await?;
            } else {
                self.engine.begin_writing(&self.id, &self.name(*volume), &parts).await.map_err(failed)?;
            }
        }
        let helper = self.locked_helper().await?;
        drop(turn);
        helper.begin(volumes, is_staged).await
    }

    async fn set_note(&self, volume: VolumeId, note: Note, is_set: bool) -> Result<(), Error> {
        self.engine.store_note(&self.id, &self.name(volume), note, is_set.then_some("")).await.map_err(failed)
    }

    async fn delete(&mut self, volume: VolumeId) -> Result<(), Error> {
        let _turn = self.locks.volumes.lock().await;
        let name = self.name(volume);
        let parts = self.parts().await?;
        // A volume that the engine has lost needs a note too, but made-up ids must not fill the disk with them.
        let is_known = self.is_incomplete(volume) || self.engine.has_note(&self.id, &name, Note::Description);
        if !is_known && !parts.persistent.contains(&name) {
            return Ok(());
        }
        self.check_unused(volume, &parts).await?;
        self.helper = None;
        self.end_other_streams(&parts).await?;
        self.engine.delete_volume(&self.id, &name, &parts).await.map_err(failed)?;
        if let Some(workload) = self.workloads.get(&self.id) {
            workload.volume_bytes.lock().remove(&name);
            workload.report_usage();
        }
        Ok(())
    }

    async fn check_unused(&self, volume: VolumeId, parts: &Parts) -> Result<(), Error> {
        let name = self.name(volume);
        // A pod that has yet to plan its volumes will see the note.
        let is_about_to_use = self.workloads.get(&self.id).is_some_and(|workload| {
            !workload.lifecycle.status().has_ended() && workload.volume_names(|_| true).contains(&name)
        });
        let is_used = is_about_to_use && parts.persistent.contains(&name) && !self.is_incomplete(volume)
            || parts.scratch.contains(&name)
            || parts.in_memory.contains(&name)
            || !parts.running.is_empty() && self.engine.is_mounted(&name, parts).await.map_err(failed)?;
        if is_used { Err(Error::InUse) } else { Ok(()) }
    }

    /// Removes their helpers, so that none of them writes any more, or reads what this stream changes.
    async fn end_other_streams(&self, parts: &Parts) -> Result<(), Error> {
        for name in parts.helpers.iter().filter(|name| self.helper.as_ref().is_none_or(|own| own.name != **name)) {
            self.engine.remove_helper(name).await.map_err(failed)?;
        }
        Ok(())
    }

    async fn pause(&mut self) -> Result<(), Error> {
        if self.locks.is_paused.send_replace(true) {
            return Err(Error::Busy);
        }
        self.paused_at = Some(now());
        // Without a guard, the node's next run ends the pause.
        self.guard = self.engine.start_guard(&self.id, &self.config.serve_args).ok();
        let paused = match self.pause_with_retries().await {
            Ok(()) => self
                .engine
                .standstill(&self.id)
                .await
                .map_err(failed)
                .and_then(|standstill| standstill.ok_or(Error::Changed)),
            Err(error) => {
                tracing::warn!(id = self.id, %error, "cannot pause a pod");
                Err(Error::CannotPause)
            }
        };
        if paused.is_err() {
            self.resume().await?;
        }
        self.standstill = Some(paused?);
        Ok(())
    }

    /// The kernel can only freeze a process once that gets to run, and the engine doesn't wait long for a guest with a low weight.
    async fn pause_with_retries(&self) -> Result<(), bollard::errors::Error> {
        for _ in 1..PAUSE_ATTEMPTS {
            let Err(error) = self.engine.pause(&self.id).await else { return Ok(()) };
            tracing::debug!(id = self.id, %error, "cannot pause a pod yet");
            self.set_resists_pause(true);
            sleep(PAUSE_RETRY_PAUSE).await;
        }
        self.engine.pause(&self.id).await
    }

    fn set_resists_pause(&self, resists_pause: bool) {
        if let Some(workload) = self.workloads.get(&self.id) {
            workload.resists_pause.send_replace(resists_pause);
        }
    }

    async fn end_pause(&mut self) -> Result<(), Error> {
        let before = self.standstill.take().ok_or(Error::CannotPause)?;
        let after = self.engine.standstill(&self.id).await;
        self.resume().await?;
        if after.map_err(failed)? == Some(before) { Ok(()) } else { Err(Error::Changed) }
    }

    async fn resume(&mut self) -> Result<(), Error> {
        self.standstill = None;
        if self.paused_at.is_some() {
            self.engine.resume(&self.id).await.map_err(failed)?;
            if let Some(mut guard) = self.guard.take() {
                let _ = guard.start_kill();
            }
            self.set_resists_pause(false);
            self.paused_at = None;
            self.locks.is_paused.send_replace(false);
        }
        Ok(())
    }

    async fn helper(&mut self) -> Result<&mut provider::Helper, Error> {
        let locks = Arc::clone(&self.locks);
        let _turn = locks.volumes.lock().await;
        self.locked_helper().await
    }

    /// Starts the helper if there is none. The caller holds the lock on the volumes.
    async fn locked_helper(&mut self) -> Result<&mut provider::Helper, Error> {
        if self.helper.is_none() {
            let names = self.parts().await?.persistent;
            let plan = HelperPlan {
                id: &self.id,
                program: &self.program,
                args: &self.config.serve_args,
                clock: self.config.clock.as_ref(),
                volumes: names.iter().filter_map(|name| self.engine.volume_id(&self.id, name)).collect(),
                write_limit: self.write_limit,
            };
            self.helper = Some(Box::pin(self.engine.start_helper(plan)).await.map_err(failed)?);
        }
        self.helper.as_mut().map(|helper| &mut helper.stream).ok_or(Error::Disconnected)
    }

    async fn parts(&self) -> Result<Parts, Error> {
        match self.workloads.get(&self.id) {
            Some(workload) => workload.parts().await.map_err(failed),
            None => self.engine.parts(&self.id).await.map_err(failed),
        }
    }

    fn name(&self, volume: VolumeId) -> String {
        self.engine.volume_by_id(&self.id, volume)
    }

    fn is_incomplete(&self, volume: VolumeId) -> bool {
        self.engine.has_note(&self.id, &self.name(volume), Note::Incomplete)
    }
}

impl provider::Session for Session {
    type Lock = OwnedMutexGuard<()>;

    async fn handle(&mut self, request: &Request) -> Result<Handling, Error> {
        if self.paused_at.is_some_and(|since| now() - since > PAUSE_TIMEOUT) {
            self.resume().await?;
        }
        match request {
            Request::KeepAlive | Request::Declare(_) => {}
            Request::List => return Ok(Handling::Reply(Reply::Listing(self.list().await?))),
            Request::Delete(volume) => self.delete(*volume).await?,
            Request::Pause => self.pause().await?,
            Request::Resume => self.end_pause().await?,
            Request::Prepare(volumes) => self.prepare(volumes).await?,
            Request::Stage(volumes) => self.stage(volumes).await?,
            Request::Discard(volume) => self.discard(*volume).await?,
            Request::Swap => return Err(Error::Protocol),
            Request::Commit => {
                provider::commit(self).await?;
                if let Some(workload) = self.workloads.get(&self.id) {
                    workload.kept_bytes.send_replace(None);
                }
            }
            Request::StartScan(volume, _) if self.is_incomplete(*volume) => return Err(Error::Incomplete),
            Request::Offer(_) | Request::Write(_) if self.engine.disk.spare() == 0 => return Err(Error::DiskFull),
            Request::StartScan(..)
            | Request::Scan { .. }
            | Request::Read(_)
            | Request::StartPass(_)
            | Request::Offer(_)
            | Request::Write(_)
            | Request::EndPass => return self.helper().await.map(|_| Handling::PassOn),
        }
        Ok(Handling::Reply(Reply::Done))
    }

    fn running_helper(&mut self) -> Option<&mut provider::Helper> {
        self.helper.as_mut().map(|helper| &mut helper.stream)
    }

    /// Another stream removes the helper before it writes.
    async fn verify(&mut self) -> Result<Self::Lock, Error> {
        let lock = Arc::clone(&self.locks.volumes).lock_owned().await;
        self.running_helper().ok_or(Error::Protocol)?.call(&Request::Commit).await?;
        Ok(lock)
    }

    async fn mark(&mut self, volumes: &[VolumeId], is_incomplete: bool) -> Result<(), Error> {
        for volume in volumes {
            self.set_note(*volume, Note::Incomplete, is_incomplete).await?;
        }
        Ok(())
    }

    async fn discard(&mut self, volume: VolumeId) -> Result<(), Error> {
        let locks = Arc::clone(&self.locks);
        let _turn = locks.volumes.lock().await;
        self.locked_helper().await?.call(&Request::Discard(volume)).await?;
        self.set_note(volume, Note::Staged, false).await
    }
}

/// Only the log gets the cause, which may describe this machine.
fn failed(error: impl Display) -> Error {
    tracing::warn!(%error, "cannot provide access to a pod's volumes");
    Error::Engine
}
