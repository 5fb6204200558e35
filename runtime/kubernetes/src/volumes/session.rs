//! Responds to the requests of one stream to a workload's volumes: admits them, and passes those about files to a helper.
//!
//! A cluster can't pause a pod, and the states of its containers arrive late. So a pause only succeeds while the workload has no
//! pod that could run.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use driver::data::VolumeAccess;
use driver::{CallError, Stream};
use k8s_openapi::api::core::v1::Pod;
use rear_proto::wire::codec;
use tokio::sync::OwnedMutexGuard;
use volume_sync::protocol::{Reply, Request};
use volume_sync::provider::{self, BUFFER, Handling};
use volume_sync::{Error, Folders, Listing, VolumeId, VolumeInfo};

use super::changes::{Declared, claims_for, is_mounted};
use super::claims::{Claim, Claims, StoredVolume};
use super::helper::{Helper, failed, path_in};
use super::inside::SERVE;
use super::locks::Locks;
use crate::cluster::Cluster;
use crate::cluster::own_pods::Key;

pub(crate) struct Session {
    cluster: Arc<Cluster>,
    id: String,
    key: Key,
    write_limit: Option<u64>,
    locks: Arc<Locks>,
    server: Option<Server>,
    declared: Option<Declared>,
    /// The count of writers when the stream asked for a pause.
    standstill: Option<u64>,
}

/// A helper that serves volumes.
struct Server {
    helper: Helper,
    stream: provider::Helper,
    mounted: BTreeSet<VolumeId>,
    /// The count of writers when it began to write, which shows that nobody has taken its volumes over.
    writers: u64,
}

impl Session {
    /// Returns the stream, and the future that serves it.
    pub(crate) fn open(
        cluster: &Arc<Cluster>,
        id: &str,
        access: VolumeAccess,
    ) -> Result<(Box<dyn Stream>, impl Future<Output = ()> + use<>), CallError> {
        if !cluster.can_prepare_volumes() {
            return Err(CallError::Unsupported);
        }
        let locks = cluster.volume_locks.of(id);
        let permit = Arc::clone(&locks.streams).try_acquire_owned().or(Err(CallError::Unavailable))?;
        let mut session = Self {
            cluster: Arc::clone(cluster),
            id: id.to_owned(),
            key: cluster.key_of(id),
            write_limit: if let VolumeAccess::Write { limit } = access { Some(limit) } else { None },
            locks,
            server: None,
            declared: None,
            standstill: None,
        };
        let (near, far) = tokio::io::duplex(BUFFER);
        Ok((Box::new(far), async move {
            Box::pin(provider::serve(&mut session, near)).await;
            drop(permit);
        }))
    }

    async fn list(&mut self) -> Result<Listing, Error> {
        let (stored, pod) = tokio::try_join!(self.claims(), self.pod())?;
        let mut measured = Vec::new();
        if stored.current.iter().any(has_data) {
            let Reply::Listing(found) = self.server().await?.stream.call(&Request::List).await? else {
                return Err(Error::Protocol);
            };
            measured = found.volumes;
        }
        let mut listing = Listing { volumes: Vec::new(), is_running: pod.is_some() };
        for claim in &stored.current {
            for (id, volume) in claim.volumes().filter(|(_, volume)| has_data(claim) || volume.is_incomplete) {
                let bytes = measured.iter().find(|found| found.id == id).map_or(volume.bytes, |found| found.bytes);
                listing.volumes.push(VolumeInfo { id, bytes, is_incomplete: volume.is_incomplete });
            }
        }
        Ok(listing)
    }

    async fn prepare(&mut self, volumes: &[(VolumeId, u64)]) -> Result<(), Error> {
        let limit = self.write_limit.ok_or(Error::NoStorage)?;
        let declared = self.declared()?;
        self.list().await?.check_room(volumes, limit, u64::MAX)?;
        let ids: Vec<_> = volumes.iter().map(|(id, _)| *id).collect();
        if ids.is_empty() {
            return Ok(());
        }
        Box::pin(self.apply_sizes(&ids, &declared, limit)).await?;
        self.check_space(volumes).await?;
        let locks = Arc::clone(&self.locks);
        let turn = locks.claims.lock().await;
        let stored = self.claims().await?;
        let claims = claims_for(&self.key.1, &stored.current, volumes, &declared, limit)?;
        self.check_unused(&claims, &ids).await?;
        self.server.take_if(|server| !ids.iter().all(|id| server.mounted.contains(id)));
        let writers = self.end_other_streams().await?;
        self.cluster.begin_writing(&self.id, &self.key, &stored, &claims).await?;
        drop(turn);
        let server = self.server_with(&ids).await?;
        server.writers = writers;
        server.stream.begin(volumes, false).await
    }

    async fn stage(&mut self, volumes: &[(VolumeId, u64)]) -> Result<(), Error> {
        let limit = self.write_limit.ok_or(Error::NoStorage)?;
        let declared = self.declared()?;
        // The helper checks the free space, since each claim has its own.
        self.list().await?.check_room_to_stage(volumes, limit, u64::MAX)?;
        let ids: Vec<_> = volumes.iter().map(|(id, _)| *id).collect();
        Box::pin(self.apply_sizes(&ids, &declared, limit)).await?;
        let locks = Arc::clone(&self.locks);
        let turn = locks.claims.lock().await;
        self.check_unused(&self.claims().await?.current, &ids).await?;
        let writers = self.end_other_streams().await?;
        self.change(&ids, |volume| volume.is_staged = true).await?;
        drop(turn);
        let server = self.server().await?;
        server.writers = writers;
        server.stream.begin(volumes, true).await
    }

    fn declared(&self) -> Result<Declared, Error> {
        self.declared.clone().ok_or(Error::Undeclared)
    }

    /// Grows the claims of volumes that their owner has resized since the workload last ran.
    async fn apply_sizes(&mut self, ids: &[VolumeId], declared: &Declared, limit: u64) -> Result<(), Error> {
        let locks = Arc::clone(&self.locks);
        let _turn = locks.claims.lock().await;
        let stored = self.claims().await?.current;
        let mut left = stored.iter().fold(limit, |left, claim| left.saturating_sub(claim.size));
        for claim in stored.iter().filter(|claim| claim.is_bound) {
            let sizes = ids.iter().filter(|id| claim.get(**id).is_some()).filter_map(|id| Some(declared.get(id)?.1));
            let size = sizes.max().unwrap_or_default().min(claim.size.saturating_add(left));
            if size > claim.capacity && self.pod().await?.is_none() {
                left -= size - claim.size;
                self.server = None;
                self.end_other_streams().await?;
                self.cluster.grow(&self.id, &self.key, claim, size).await?;
            }
        }
        Ok(())
    }

    /// Asks the helper whether the data fits, while the old files are still whole. A file system holds less than its claim's size.
    async fn check_space(&mut self, volumes: &[(VolumeId, u64)]) -> Result<(), Error> {
        let stored = self.claims().await?.current;
        let mut replaced = volumes.to_vec();
        replaced.retain(|(id, _)| stored.iter().any(|claim| has_data(claim) && claim.get(*id).is_some()));
        if replaced.is_empty() {
            return Ok(());
        }
        self.server().await?.stream.check_room(&replaced, false).await
    }

    /// Changes what the claims say about some of their volumes. The caller holds the lock on the claims.
    async fn change(&self, ids: &[VolumeId], change: fn(&mut StoredVolume)) -> Result<(), Error> {
        for mut claim in self.claims().await?.current {
            let own: Vec<_> = ids.iter().filter(|id| claim.get(**id).is_some()).collect();
            for id in &own {
                change(claim.entry(**id));
            }
            if !own.is_empty() {
                self.cluster.store_claim(&self.id, &claim).await.map_err(failed)?;
            }
        }
        Ok(())
    }

    async fn delete(&mut self, volume: VolumeId) -> Result<(), Error> {
        let locks = Arc::clone(&self.locks);
        let _turn = locks.claims.lock().await;
        let stored = self.claims().await?;
        self.check_unused(&stored.current, &[volume]).await?;
        self.server = None;
        self.end_other_streams().await?;
        self.cluster.delete_volume(&self.id, &self.key, stored, volume).await
    }

    async fn check_unused(&self, claims: &[Claim], ids: &[VolumeId]) -> Result<(), Error> {
        let Some(pod) = self.pod().await? else { return Ok(()) };
        let is_used = |claim: &Claim| ids.iter().any(|id| claim.get(*id).is_some() && is_mounted(&pod, claim, *id));
        if claims.iter().any(is_used) { Err(Error::InUse) } else { Ok(()) }
    }

    /// Removes their helpers, so that none of them writes any more, or reads what this stream changes. Returns this stream's number
    /// among those that write.
    async fn end_other_streams(&self) -> Result<u64, Error> {
        let number = self.locks.streams_that_write.fetch_add(1, Ordering::Relaxed) + 1;
        let own = self.server.as_ref().map(|server| &server.helper);
        self.cluster.end_helpers(&self.key, own).await.map_err(failed)?;
        Ok(number)
    }

    async fn pause(&mut self) -> Result<(), Error> {
        let _turn = self.locks.claims.lock().await;
        self.standstill = self.pod().await?.is_none().then(|| self.writers());
        self.standstill.map(drop).ok_or(Error::CannotPause)
    }

    fn writers(&self) -> u64 {
        self.locks.pods.load(Ordering::Relaxed) + self.locks.streams_that_write.load(Ordering::Relaxed)
    }

    async fn server(&mut self) -> Result<&mut Server, Error> {
        self.server_with(&[]).await
    }

    /// Starts a helper if there is none, with all claims that have data or get these volumes.
    async fn server_with(&mut self, ids: &[VolumeId]) -> Result<&mut Server, Error> {
        if self.server.is_none() {
            let turn = self.locks.claims.lock().await;
            let stored = self.claims().await?.current;
            let is_needed = |claim: &&Claim| has_data(claim) || ids.iter().any(|id| claim.get(*id).is_some());
            let claims: Vec<_> = stored.iter().filter(is_needed).collect();
            let folders = claims
                .iter()
                .flat_map(|claim| claim.volumes().map(|(id, _)| (id, path_in(claim, &claim.folder(id)).into())));
            let records = claims.iter().flat_map(|claim| {
                claim.volumes().filter_map(|(id, _)| Some((id, path_in(claim, &claim.record(id)?).into())))
            });
            let folders = Folders {
                roots: folders.collect(),
                records: records.collect(),
                write_limit: self.write_limit,
                settled_before: None,
            };
            let words = [SERVE, &hex::encode(codec::encode(&folders))];
            let helper = self.cluster.create_helper((&self.id, &self.key), &claims, &words).await?;
            drop(turn);
            let stream = provider::Helper::new(helper.connect().await?);
            let mounted = folders.roots.into_keys().collect();
            self.server = Some(Server { helper, stream, mounted, writers: 0 });
        }
        self.server.as_mut().ok_or(Error::Disconnected)
    }

    /// Returns the workload's claims. One that an earlier version has mounted counts as a single volume.
    async fn claims(&self) -> Result<Claims, Error> {
        let mut claims = self.cluster.claims(&self.id, &self.key).await.map_err(failed)?;
        for claim in claims.current.iter_mut().filter(|claim| claim.contents.volumes.is_empty()) {
            if let Some(name) = claim.volume.clone() {
                claim.entry(VolumeId::of(&name)).key = Some(name.clone());
            }
        }
        Ok(claims)
    }

    /// Returns the workload's pod, unless none of its containers can run again.
    async fn pod(&self) -> Result<Option<Pod>, Error> {
        let pod = self.cluster.api::<Pod>(&self.key.0).get_opt(&self.key.1).await.map_err(failed)?;
        let phase = |pod: &Pod| pod.status.as_ref().and_then(|status| status.phase.clone());
        Ok(pod.filter(|pod| !matches!(phase(pod).as_deref(), Some("Succeeded" | "Failed"))))
    }
}

impl provider::Session for Session {
    type Lock = OwnedMutexGuard<()>;

    async fn handle(&mut self, request: &Request) -> Result<Handling, Error> {
        match request {
            Request::KeepAlive => {}
            Request::List => {
                let listing = self.list().await?;
                let reply = if listing.is_running { Reply::Unpausable(listing) } else { Reply::Listing(listing) };
                return Ok(Handling::Reply(reply));
            }
            Request::Declare(volumes) => {
                self.declared = Some(volumes.iter().map(|volume| (VolumeId::of(&volume.0), volume.clone())).collect());
            }
            Request::Delete(volume) => self.delete(*volume).await?,
            Request::Pause => self.pause().await?,
            Request::Resume if self.standstill.take().ok_or(Error::CannotPause)? == self.writers() => {}
            Request::Resume => return Err(Error::Changed),
            Request::Prepare(volumes) => self.prepare(volumes).await?,
            Request::Stage(volumes) => self.stage(volumes).await?,
            Request::Discard(volume) => self.discard(*volume).await?,
            Request::Swap => return Err(Error::Protocol),
            // No volume was prepared.
            Request::Commit if self.server.is_none() => {}
            Request::Commit => provider::commit(self).await?,
            Request::StartScan(volume, _) => {
                let stored = self.claims().await?.current;
                let found = stored.iter().find_map(|claim| claim.get(*volume)).ok_or(Error::NotFound)?;
                if found.is_incomplete {
                    return Err(Error::Incomplete);
                }
                return self.server().await.map(|_| Handling::PassOn);
            }
            Request::Scan { .. }
            | Request::Read(_)
            | Request::StartPass(_)
            | Request::Offer(_)
            | Request::Write(_)
            | Request::EndPass => return Ok(Handling::PassOn),
        }
        Ok(Handling::Reply(Reply::Done))
    }

    fn running_helper(&mut self) -> Option<&mut provider::Helper> {
        self.server.as_mut().map(|server| &mut server.stream)
    }

    async fn verify(&mut self) -> Result<Self::Lock, Error> {
        let server = self.server.as_mut().ok_or(Error::Protocol)?;
        server.stream.call(&Request::Commit).await?;
        let lock = Arc::clone(&self.locks.claims).lock_owned().await;
        // Another stream may have begun to write them since the helper's answer.
        if server.writers == self.locks.streams_that_write.load(Ordering::Relaxed) {
            Ok(lock)
        } else {
            Err(Error::Busy)
        }
    }

    async fn mark(&mut self, volumes: &[VolumeId], is_incomplete: bool) -> Result<(), Error> {
        if is_incomplete {
            return self.change(volumes, |volume| volume.is_incomplete = true).await;
        }
        let complete = |volume: &mut StoredVolume| {
            volume.is_incomplete = false;
            volume.is_unwritten = false;
        };
        self.change(volumes, complete).await
    }

    async fn discard(&mut self, volume: VolumeId) -> Result<(), Error> {
        self.server().await?.stream.call(&Request::Discard(volume)).await?;
        let _turn = self.locks.claims.lock().await;
        self.change(&[volume], |volume| volume.is_staged = false).await
    }
}

fn has_data(claim: &Claim) -> bool {
    claim.is_bound && claim.is_persistent() && claim.volumes().next().is_some()
}
