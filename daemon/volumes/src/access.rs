//! Opens streams to volumes, whether or not their workload is running.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use agent::Command;
use daemon_channels::tunnel::{PodPlace, Tunnels};
use daemon_host::host::AgentHandle;
use daemon_schema::CopyProgress;
use kernel::IntentId;
use orchestrator::{
    messages::Control,
    volumes::{DataAccess, VolumeUse, VolumeView},
};
use rear_proto::{Code, Refusal, local::Placement};
use runtime::Stream;
use tokio::time::{sleep, timeout};
use volume_sync::{Error, Progress, VolumeId, Volumes};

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
        let close = Command::Control(self.intent, Control::CloseData { access: self.number });
        tokio::spawn(async move { agent.report(close).await });
    }
}

impl Providers {
    /// Opens a stream to a volume and the others of its workload.
    pub async fn open(&self, volume: &VolumeView, writes: bool) -> Result<(Access, Box<dyn Stream>), Refusal> {
        let intent = volume.intent;
        let number = rand::random();
        let access = Access { agent: self.agent.clone(), intent, number };
        self.control(intent, Control::OpenData { access: number, place: volume.place, writes }).await?;
        let stream = self.stream_of(&access, writes).await?;
        Ok((access, stream))
    }

    async fn stream_of(&self, access: &Access, writes: bool) -> Result<Box<dyn Stream>, Refusal> {
        let Access { intent, number, .. } = *access;
        loop {
            let state = self.agent.read(move |managers, _| managers.orchestrator.data_access(&intent, number)).await;
            match state.map_err(|stopping| Refusal::new(Code::Unavailable, stopping.to_string()))? {
                DataAccess::Pending => sleep(CHECK_INTERVAL).await,
                DataAccess::Ready { on, workload } => return self.stream(on, &workload, writes).await,
                DataAccess::Failed(refusal) => return Err(refusal),
            }
        }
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
        let (_access, stream) = self.open(volume, volume.state != VolumeUse::Unused).await?;
        Volumes::connect(stream).delete(VolumeId::of(&volume.key)).await.map_err(refusal)?;
        self.control(volume.intent, Control::ForgetVolume { place: volume.place, key: volume.key.clone() }).await
    }

    /// Updates the known use of a volume. Providers only report it while the workload runs.
    pub async fn measure(&self, access: &Access, volume: &VolumeView) -> Result<(), Refusal> {
        let stream = self.stream_of(access, false).await?;
        let listing = Volumes::connect(stream).list().await.map_err(refusal)?;
        let found = listing.volumes.iter().filter(|it| it.id == VolumeId::of(&volume.key));
        let used = found.map(|it| (volume.key.clone(), it.bytes)).collect();
        self.control(volume.intent, Control::VolumeUse { place: volume.place, used }).await
    }

    async fn control(&self, intent: IntentId, control: Control) -> Result<(), Refusal> {
        self.agent.command(Command::Control(intent, control)).await.map(drop)
    }
}

/// Converts the error of a copy. `Unavailable` means that another attempt may succeed.
pub(crate) fn refusal(error: Error) -> Refusal {
    Refusal::new(if error.is_transient() { Code::Unavailable } else { Code::Closed }, error.to_string())
}

/// Reads the counters of a copy.
pub fn progress(counters: &Progress) -> CopyProgress {
    CopyProgress { done_bytes: counters.compared.load(Relaxed), total_bytes: counters.total.load(Relaxed) }
}
