//! Names a suspension as the reason why a provider can't be reached. The provider itself only closes the streams.

use daemon_views::lost_access;
use kernel::IntentId;
use rear_proto::Refusal;

use crate::State;

/// Replaces the error of a call to a workload's provider, if that provider has suspended this domain.
pub(crate) async fn explain<T>(state: &State, intent: IntentId, result: Result<T, Refusal>) -> Result<T, Refusal> {
    let Err(refusal) = result else { return result };
    let suspension = state.0.agent.read(move |managers, now| lost_access::suspension(managers, now, &intent)).await;
    Err(suspension.ok().flatten().unwrap_or(refusal))
}
