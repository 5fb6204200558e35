//! Accounts at offered services: a workload gets them with its Deploy, in a field that only the two daemons see.

use rear_proto::fabric::{FabricRequest, FabricRequestMessage, FabricResponse, FabricResponseMessage};

use super::{TunnelState, failure::Failure, router::Router};

/// Adds the accounts of a workload to its Deploy. Returns a refusal if the Deploy then exceeds a limit.
pub(super) async fn attach(
    state: &TunnelState,
    router: &Router,
    message: &mut FabricRequestMessage,
) -> Result<Option<FabricResponseMessage>, Failure> {
    let FabricRequest::Deploy(deploy) = &mut message.request else { return Ok(None) };
    let accounts = state.environment.accounts(router.contract, &deploy.workload.name).await;
    deploy.accounts = accounts.map_err(Failure::Refused)?;
    Ok(deploy.validate().err().map(|refusal| FabricResponse::Refused(refusal).into()))
}
