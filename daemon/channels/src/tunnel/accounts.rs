//! Accounts at offered services: a workload gets them with its Deploy, in extensions that only the two daemons see.

use rear_proto::{
    Extensions, account,
    fabric::{FabricRequest, FabricRequestMessage, FabricResponse, FabricResponseMessage},
};

use super::{TunnelState, failure::Failure, router::Router};

/// Adds the accounts of a workload to its Deploy. Returns a refusal if they don't fit into it.
pub(super) async fn attach(
    state: &TunnelState,
    router: &Router,
    message: &mut FabricRequestMessage,
) -> Result<Option<FabricResponseMessage>, Failure> {
    let FabricRequest::Deploy(workload) = &message.request else { return Ok(None) };
    let accounts = state.environment.accounts(router.contract, &workload.name).await.map_err(Failure::Refused)?;
    if accounts.is_empty() {
        return Ok(None);
    }
    let refuse = |refusal| {
        let answer = FabricResponse::Refused(refusal);
        Ok(Some(FabricResponseMessage { answer, steps: Vec::new(), extensions: Extensions::new() }))
    };
    account::attach(&accounts, &mut message.extensions).map_or_else(refuse, |()| Ok(None))
}
