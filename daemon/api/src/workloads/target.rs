//! Calls a container at its provider.

use daemon_channels::tunnel::PodPlace;
use driver::Stream;
use kernel::IntentId;
use rear_proto::{
    Code, Refusal,
    local::Placement,
    pod::{PodAction, PodAnswer, PodCall, PodRequest},
};
use tokio::io::{AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _, BufReader};

use super::suspension;
use crate::State;

/// The most bytes of a provider's reason.
const MAX_REASON: u64 = 1024;

/// A container of a replica, under a contract.
pub(super) struct Target {
    pub(super) intent: IntentId,
    pub(super) place: PodPlace,
    pub(super) workload: String,
    pub(super) container: String,
}

impl Target {
    /// Carries out a call, and returns the answer unless that is a refusal.
    pub(super) async fn call(&self, state: &State, call: PodRequest) -> Result<(PodAnswer, Box<dyn Stream>), Refusal> {
        let here = state.0.surroundings.as_ref().ok_or(Code::Unavailable)?;
        let called = here.tunnels.call_pod_at(self.place, &self.workload, call).await;
        let (answer, stream) = suspension::explain(state, self.intent, called).await?;
        let code = match answer.status {
            101 | 200 => return Ok((answer, stream)),
            404 => Code::NotFound,
            501 => Code::UnsupportedVersion,
            400 => Code::Closed,
            _ => Code::Unavailable,
        };
        Err(Refusal::new(code, first_line(&mut BufReader::new(stream)).await))
    }

    pub(super) async fn copy(&self, state: &State, action: PodAction) -> Result<Box<dyn Stream>, Refusal> {
        Ok(self.call(state, PodCall { action, upgrade: None }.into()).await?.1)
    }
}

pub(crate) const fn pod_place(on: Placement) -> PodPlace {
    match on {
        Placement::Local(allocation) => PodPlace::Here(allocation),
        Placement::Remote(contract) => PodPlace::There(contract),
    }
}

pub(super) async fn first_line(stream: &mut (impl AsyncBufRead + Unpin)) -> String {
    let mut line = Vec::new();
    let _ = stream.take(MAX_REASON).read_until(b'\n', &mut line).await;
    let line = String::from_utf8_lossy(line.trim_ascii());
    if line.is_empty() { "the connection to the workload was closed".to_owned() } else { line.into_owned() }
}
