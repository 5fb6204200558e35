//! Streams to the volumes of a workload. The agent admits them and the driver serves them; the tunnel doesn't read them.

use std::{sync::Arc, time::Duration};

use agent::Event;
use daemon_host::host::AgentHandle;
use driver::{CallError, Stream, backend::Backend, data::VolumeAccess};
use rear_proto::{Code, Refusal, local::Placement};
use tokio::{io::duplex, sync::oneshot, time::timeout};
use vfabric::messages::{Instance, RuntimeEvent};

use super::{
    TunnelState, Tunnels,
    carry::carry,
    dial, direct,
    failure::Failure,
    limits::TRANSFER_TIMEOUT,
    messages::{self, Purpose, Verdict},
    metered::MeteredStream,
    router::Router,
    secure::Secure,
    usage::PodPlace,
};

/// Large enough that a copy is limited by the disk or the network.
const BUFFER: usize = 128 << 10;
/// A busy engine may need this long to start the container that serves the volumes.
const OPEN_TIMEOUT: Duration = Duration::from_secs(60);

impl Tunnels {
    /// Opens a stream to the volumes of one of this node's workloads, which need not run. Without `write`, or if the provider
    /// grants no storage, it can only read and delete.
    ///
    /// # Errors
    /// `UnsupportedVersion` if the provider can't serve volumes; otherwise, the caller may try again.
    pub async fn open_volumes(&self, place: PodPlace, workload: &str, write: bool) -> Result<Box<dyn Stream>, Refusal> {
        let environment = &self.0.environment;
        let workload = workload.to_owned();
        let contract = match place {
            PodPlace::Here(allocation) => {
                return environment.volumes(Placement::Local(allocation), workload, write).await;
            }
            PodPlace::There(contract) => contract,
        };
        let router = self.0.routers.of(&contract).ok_or(Failure::NoRouter)?;
        let mut stream = dial::accepted(&self.0, &router, Purpose::Volumes { workload, write }, None).await?;
        timeout(OPEN_TIMEOUT + TRANSFER_TIMEOUT, messages::verdict(&mut stream)).await.map_err(Failure::from)??;
        Ok(Box::new(stream))
    }
}

/// Serves a borrower's stream. A second verdict follows once the driver is ready.
pub(super) async fn serve(
    state: &TunnelState,
    router: &Router,
    mut stream: Secure<MeteredStream>,
    workload: String,
    write: bool,
) -> Result<(), Failure> {
    let run_number = state.environment.run_number();
    let opening = async {
        router.check_is_provider()?;
        direct::accept(state, &mut stream).await?;
        state.environment.volumes(Placement::Remote(router.contract), workload, write).await.map_err(Failure::Refused)
    };
    match opening.await {
        Ok(mut volumes) => {
            timeout(TRANSFER_TIMEOUT, messages::answer(&mut stream, Verdict::Go, run_number)).await??;
            Ok(carry(stream, &mut volumes).await?)
        }
        Err(failure) => messages::close(&mut stream, Verdict::Refused(failure.into()), run_number).await,
    }
}

/// Opens a stream to this node's driver.
pub(super) async fn open_here(
    agent: AgentHandle,
    driver: Arc<dyn Backend>,
    on: Placement,
    workload: String,
    write: bool,
) -> Result<Box<dyn Stream>, Refusal> {
    let (instance, limit) = admit(&agent, on, workload.clone()).await?;
    let may_write = write && limit > 0;
    let (result, opened) = oneshot::channel::<Result<_, Refusal>>();
    // In a task, so that the agent hears of the end even if the caller is cancelled.
    tokio::spawn(async move {
        let event = RuntimeEvent::VolumesOpened { instance: instance.clone(), may_write };
        let _ = agent.send_event(Event::Runtime(event)).await;
        let opening = async {
            let (_, limit) = admit(&agent, on, workload).await?;
            let access = if may_write { VolumeAccess::Write { limit } } else { VolumeAccess::Read };
            driver.volumes(&instance.to_string(), access).await.map_err(|error| refusal_of(&error))
        };
        match opening.await {
            Ok(mut volumes) => {
                let (mut inner, outer) = duplex(BUFFER);
                let _ = result.send(Ok(outer));
                let copying = proxying::forward(&mut inner, &mut volumes);
                tokio::select! {
                    _ = copying => {}
                    () = agent.closed() => {}
                }
            }
            Err(refusal) => drop(result.send(Err(refusal))),
        }
        let _ = agent.send_event(Event::Runtime(RuntimeEvent::VolumesClosed { instance })).await;
    });
    let opened = timeout(OPEN_TIMEOUT, opened).await.map_err(Failure::from)?;
    Ok(Box::new(opened.map_err(|_| Code::Unavailable)??))
}

async fn admit(agent: &AgentHandle, on: Placement, workload: String) -> Result<(Instance, u64), Refusal> {
    let admitting = agent.read(move |managers, _| {
        managers.vfabric.provider().admit_to_volumes(on, workload, |allocation| managers.rear.storage_limit(allocation))
    });
    admitting.await.map_err(|_| Code::Unavailable)?
}

fn refusal_of(error: &CallError) -> Refusal {
    match error {
        CallError::Unsupported => Refusal::new(
            Code::UnsupportedVersion,
            "the provider cannot give direct access to volumes, because it has neither a container engine nor a cluster with \
             runtime.kube-image set: use `tombolo cp` while the workload runs",
        ),
        CallError::Invalid | CallError::Unavailable | CallError::Refused(_) => {
            Refusal::new(Code::Unavailable, format!("the provider cannot open the volumes: {error}"))
        }
    }
}
