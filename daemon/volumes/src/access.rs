//! Opens streams to volumes, whether or not their workload is running.

use std::{collections::BTreeMap, sync::atomic::Ordering::Relaxed, time::Duration};

use agent::Command;
use daemon_channels::tunnel::{PodPlace, Tunnels};
use daemon_host::host::AgentHandle;
use daemon_schema::CopyProgress;
use driver::Stream;
use kernel::IntentId;
use orchestrator::{
    messages::ExecutorReport,
    volumes::{DataAccess, PlaceId, VolumeUse, VolumeView},
};
use rear_proto::{Code, Refusal, local::Placement};
use tokio::time::{sleep, timeout};
use volume_sync::{Error, Listing, Progress, VolumeId, Volumes};

/// How often a pending access is checked. Placing an order takes about this long.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// The time for a provider to start the container that serves the volumes.
const OPEN_TIMEOUT: Duration = Duration::from_secs(60);

/// Reaches the providers that store this node's volumes.
#[derive(Clone)]
pub struct Providers {
    pub agent: AgentHandle,
    pub tunnels: Tunnels,
}

/// Permission to use the volumes of a workload. It can hold back the workload's start until it is dropped.
pub struct Access {
    agent: AgentHandle,
    intent: IntentId,
    number: u64,
}

impl Drop for Access {
    fn drop(&mut self) {
        let agent = self.agent.clone();
        let close = Command::Control(self.intent, ExecutorReport::CloseData { access: self.number }.into());
        tokio::spawn(async move { agent.report(close).await });
    }
}

impl Providers {
    /// Opens a stream to a volume and the others of its workload.
    pub async fn open(&self, volume: &VolumeView, writes: bool) -> Result<(Access, Box<dyn Stream>), Refusal> {
        let access = self.access(volume.intent, volume.place, writes).await?;
        let stream = self.stream_of(&access, writes).await?;
        Ok((access, stream))
    }

    /// Asks for a way to the volumes and containers in a place.
    pub async fn access(&self, intent: IntentId, place: PlaceId, writes: bool) -> Result<Access, Refusal> {
        let number = rand::random();
        let access = Access { agent: self.agent.clone(), intent, number };
        self.control(intent, ExecutorReport::OpenData { access: number, place, writes }).await?;
        Ok(access)
    }

    /// Waits until an access has a contract. Returns that, and the provider's name for the replica.
    pub async fn placement(&self, access: &Access) -> Result<(Placement, String), Refusal> {
        let Access { intent, number, .. } = *access;
        loop {
            let state = self.agent.read(move |managers, _| managers.orchestrator.data_access(&intent, number)).await;
            match state.map_err(failed)? {
                DataAccess::Pending => sleep(CHECK_INTERVAL).await,
                DataAccess::Ready { on, workload } => return Ok((on, workload)),
                DataAccess::Failed(refusal) => return Err(refusal),
            }
        }
    }

    async fn stream_of(&self, access: &Access, writes: bool) -> Result<Box<dyn Stream>, Refusal> {
        let (on, workload) = self.placement(access).await?;
        self.stream(on, &workload, writes).await
    }

    pub(crate) async fn stream(&self, on: Placement, workload: &str, writes: bool) -> Result<Box<dyn Stream>, Refusal> {
        let place = match on {
            Placement::Local(allocation) => PodPlace::Here(allocation),
            Placement::Remote(contract) => PodPlace::There(contract),
        };
        let opened = timeout(OPEN_TIMEOUT, self.tunnels.open_volumes(place, workload, writes)).await;
        opened.map_err(|_| Refusal::new(Code::Timeout, "the provider did not open the volume within a minute"))?
    }

    /// Deletes a volume at its provider.
    pub async fn delete(&self, volume: &VolumeView) -> Result<(), Refusal> {
        // No service can touch an unused volume, so the workload may keep running.
        match self.open(volume, volume.state != VolumeUse::Unused).await {
            Ok((_access, stream)) => {
                let provider = Volumes::connect(stream);
                let id = provider.list().await.map_err(refusal)?.id_of(&volume.key);
                provider.delete(id).await.map_err(refusal)?;
            }
            Err(refusal) if refusal.code() == Code::NotFound && volume.state == VolumeUse::Missing => {}
            Err(refusal) => return Err(refusal),
        }
        self.control(volume.intent, ExecutorReport::ForgetVolume { place: volume.place, key: volume.key.clone() }).await
    }

    /// Updates the known use of a workload's volumes. Providers only report it while the workload runs.
    pub async fn measure(&self, access: &Access, volume: &VolumeView) -> Result<(), Refusal> {
        let stream = self.stream_of(access, false).await?;
        let listing = Volumes::connect(stream).list().await.map_err(refusal)?;
        let keys = self.keys_beside(volume, &listing).await?;
        let key = |id: VolumeId| keys.get(&id).cloned().unwrap_or_else(|| id.to_string());
        let used = listing.volumes.iter().map(|volume| (key(volume.id), volume.bytes)).collect();
        self.control(volume.intent, ExecutorReport::VolumeUse { place: volume.place, used }).await
    }

    /// Returns the keys of all known volumes in the same place as this one.
    pub(crate) async fn keys_beside(
        &self,
        volume: &VolumeView,
        listing: &Listing,
    ) -> Result<BTreeMap<VolumeId, String>, Refusal> {
        let intent = volume.intent;
        let all =
            self.agent.read(move |managers, _| managers.orchestrator.volumes_of(&intent)).await.map_err(failed)?;
        Ok(all
            .into_iter()
            .filter(|other| other.place == volume.place)
            .map(|other| (listing.id_of(&other.key), other.key))
            .collect())
    }

    async fn control(&self, intent: IntentId, control: ExecutorReport) -> Result<(), Refusal> {
        self.agent.command(Command::Control(intent, control.into())).await.map(drop)
    }
}

pub(crate) fn failed(error: impl ToString) -> Refusal {
    Refusal::new(Code::Unavailable, error.to_string())
}

/// Converts the error of a copy. `Unavailable` means that another attempt may succeed.
pub(crate) fn refusal(error: Error) -> Refusal {
    Refusal::new(if error.is_transient() { Code::Unavailable } else { Code::Closed }, error.to_string())
}

/// Reads the counters of a copy.
pub(crate) fn progress(counters: &Progress) -> CopyProgress {
    CopyProgress { done_bytes: counters.compared.load(Relaxed), total_bytes: counters.total.load(Relaxed) }
}
