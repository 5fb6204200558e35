//! Accounts at offered services: a workload gets them with its Deploy, in extensions that only the two daemons see.

use rear_proto::{
    Code, Extensions, Refusal, account,
    extensions::{Extended as _, resource_offer::GIVES_ACCOUNTS},
    fabric::{FabricRequest, FabricRequestMessage, FabricResponse, FabricResponseMessage},
};

use super::{TunnelState, failure::Failure, router::Router};

/// Adds the accounts of a workload to its Deploy. Returns a refusal if the provider can't give them to the workload.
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
    match router.gives_accounts() {
        Some(true) => account::attach(&accounts, &mut message.extensions).map_or_else(refuse, |()| Ok(None)),
        Some(false) => {
            let text = "the provider runs an earlier version, which can't pass service credentials to workloads: ask its \
                 operator to upgrade Tombolo";
            refuse(Refusal::new(Code::Unavailable, text))
        }
        // The next regular check of the contract will tell.
        None => Err(Failure::Busy),
    }
}

/// Notes the abilities that a provider announces.
pub(super) fn note(router: &Router, response: &FabricResponseMessage) {
    if let FabricResponse::ResourceOffer { .. } = &response.answer {
        router.note_gives_accounts(response.has(GIVES_ACCOUNTS));
    }
}
