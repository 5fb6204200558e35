//! The agreement to use Liqo for a contract: the ids of the two clusters, in fields that only the two daemons see.

use std::{sync::Arc, time::Duration};

use kernel::ContractId;
use kubernetes::liqo::{Answer, ClusterId, Obstacle, Provider};
use rear_proto::{
    Refusal,
    fabric::{FabricRequest, FabricRequestMessage, FabricResponse, FabricResponseMessage, ResourceRequest},
};
use tokio::time::timeout;

use super::{TunnelState, Tunnels, dial, failure::Failure, router::Router};

/// How long the borrower waits for the answer, for which the provider calls its API server twice.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

impl Tunnels {
    /// Lets borrowers use Liqo for their contracts with this node.
    pub fn offer_liqo(&self, provider: Arc<Provider>) {
        let _ = self.0.liqo.set(provider);
    }

    /// Asks the provider of a contract to give it to a cluster of Liqo. Repeating this changes nothing.
    ///
    /// # Errors
    /// If the provider doesn't respond, or doesn't know the contract.
    pub async fn ask_for_liqo(&self, contract: ContractId, cluster: &ClusterId) -> Result<Answer, Refusal> {
        let router = self.0.routers.of(&contract).ok_or(Failure::NoRouter)?;
        let message = FabricRequest::ResourceRequest(ResourceRequest { contract, liqo: Some(cluster.clone()) }).into();
        let response = timeout(ANSWER_TIMEOUT, dial::request(&self.0, &router, &message)).await;
        match response.unwrap_or(Err(Failure::Timeout))?.answer {
            FabricResponse::ResourceOffer(offer) => Ok(offer.liqo.unwrap_or(Err(Obstacle::Off))),
            FabricResponse::Refused(refusal) => Err(refusal),
            _ => Err(Failure::Unexpected.into()),
        }
    }
}

/// Lets the agent handle a request. If that offers the resources of the contract to a borrower that asks for Liqo, adds the answer.
pub(super) async fn handle_request(
    state: &TunnelState,
    router: &Router,
    message: FabricRequestMessage,
) -> Result<FabricResponseMessage, Refusal> {
    let asking = match &message.request {
        FabricRequest::ResourceRequest(request) => request.liqo.clone().zip(Some(request.contract)),
        _ => None,
    };
    let mut response = state.environment.handle_request(router.contract, message).await?;
    if let (Some((cluster, contract)), FabricResponse::ResourceOffer(offer)) = (asking, &mut response.answer)
        && !offer.resources.is_zero()
    {
        let answer = match state.liqo.get() {
            // Each relay has another contract with the next node, so the two ends would give the slice different names.
            _ if contract != router.contract => Err(Obstacle::Relay),
            Some(provider) => provider.agree(contract, &cluster).await,
            None => Err(Obstacle::Off),
        };
        offer.liqo = Some(answer);
    }
    Ok(response)
}
