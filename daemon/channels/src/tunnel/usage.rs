//! Calls to this node's own pods, wherever they run.

use driver::Stream;
use kernel::{AllocationId, ContractId};
use rear_proto::{
    Refusal,
    pod::{ContainerUsage, MAX_USAGE, PodAction, PodAnswer, PodCall, PodRequest, PodUsage},
};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use vfabric::messages::Instance;

use super::Tunnels;

/// The place of a pod.
#[derive(Debug, Clone, Copy)]
pub enum PodPlace {
    /// This node.
    Here(AllocationId),
    /// The provider of a contract.
    There(ContractId),
}

impl Tunnels {
    /// Returns the usage of a pod; `None` if it doesn't run, or its provider doesn't tell.
    pub async fn pod_usage(&self, place: PodPlace, workload: &str) -> Option<PodUsage> {
        let call = PodCall { action: PodAction::Usage, upgrade: None };
        read(self.call_pod_at(place, workload, call.into()).await.ok()?.1).await
    }

    /// Carries out a call to a pod, and returns the answer and the stream of its data.
    ///
    /// # Errors
    /// When its node refuses, or can't be reached.
    pub async fn call_pod_at(
        &self,
        place: PodPlace,
        workload: &str,
        call: PodRequest,
    ) -> Result<(PodAnswer, Box<dyn Stream>), Refusal> {
        match place {
            PodPlace::Here(allocation) => {
                let instance = Instance { allocation, workload: workload.to_owned() };
                self.0.environment.call(&instance.to_string(), call).await
            }
            PodPlace::There(contract) => self.call_pod(contract, workload, &call).await,
        }
    }
}

/// Returns the usage of a component as that of a pod with one container.
pub(super) fn answer(used: driver::Usage) -> (PodAnswer, Box<dyn Stream>) {
    let cpu_time = used.cpu.as_nanos().try_into().ok();
    let containers = vec![ContainerUsage { cpu_time, memory: used.memory_bytes, ..ContainerUsage::default() }];
    let json = serde_json::to_vec(&PodUsage { containers }).unwrap_or_default();
    let stream = tokio::io::join(std::io::Cursor::new(json), tokio::io::empty());
    (PodAnswer { status: 200, headers: Vec::new() }, Box::new(stream))
}

async fn read(stream: impl AsyncRead + Unpin) -> Option<PodUsage> {
    let mut text = Vec::new();
    stream.take(MAX_USAGE).read_to_end(&mut text).await.ok()?;
    serde_json::from_slice(&text).ok()
}
