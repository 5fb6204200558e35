//! Ends a pod whose intent is gone.
//!
//! The agent stops workloads of intents only. So the pod gets an intent again, which is deleted at once: the stop names only the
//! workload. The intent needs more than any contract has, so a provider that no longer runs the pod doesn't start it.

use kernel::{IntentId, Quantity, Resources, Span};
use orchestrator::intent::{Component, Image, Intent, Workload};
use rear_proto::{
    Refusal,
    pod::{Container, Pod},
};

use crate::{
    pod_id::PodId,
    pool::{ClaimPhase, NodeClaim, Pool},
};

/// Stops a pod of a claim.
///
/// # Errors
/// If the pool can't do so yet.
pub(super) async fn stop_again(pool: &dyn Pool, id: PodId, claim: IntentId) -> Result<(), Refusal> {
    if let Err(refusal) = pool.submit(id.0, intent(id, claim), Vec::new()).await {
        let claims = pool.claims().await;
        let is_open = |known: &NodeClaim| known.id == claim && known.phase == ClaimPhase::Open;
        // A provider ends all pods with their contract.
        let has_ended = claims.is_some_and(|claims| !claims.iter().any(is_open));
        return if has_ended { Ok(()) } else { Err(refusal) };
    }
    pool.delete(id.0).await
}

fn intent(id: PodId, claim: IntentId) -> Intent {
    let container = Container { name: "none".to_owned(), image: "none".to_owned(), ..Container::default() };
    let resources = Resources { cpu: Quantity::MAX, memory: Quantity::MAX, ..Resources::default() };
    let workload = Workload::new(id.workload(), Image::Pod(Box::new(Pod::single(container))), resources);
    Intent { wait: Some(Span::ZERO), within: Some(claim), ..Intent::new("stop", vec![Component::new(workload, 1)]) }
}

#[cfg(test)]
mod tests {
    use kernel::{ContractId, Manager as _, NodeId, RequestId, Ticket, Time};
    use manager_messages::{ToOrchestrator, ToRear, ToVfabric};
    use orchestrator::{Config, Effect, Input, Manager};

    use super::*;

    const CLAIM: IntentId = IntentId([1; 16]);
    const POD: PodId = PodId(IntentId([2; 16]));

    fn handle(manager: &mut Manager, input: Input) -> Vec<Effect> {
        let mut out = Vec::new();
        manager.handle(Time(1_000_000), input, &mut out);
        out
    }

    #[test]
    fn deletion_of_the_new_intent_stops_the_pod_under_its_contract() {
        let mut manager = Manager::new(Config::default(), NodeId([1; 32]));
        let resources = Some(Resources { cpu: Quantity::units(1), memory: Quantity::units(1), ..Resources::default() });
        let claim = Intent { workloads: Vec::new(), capacity: resources, within: None, ..intent(POD, CLAIM) };
        let out = handle(&mut manager, Input::Submit { ticket: Ticket(1), id: CLAIM, intent: claim, contract: None });
        let request = out.iter().find_map(|effect| match effect {
            Effect::Rear(ToRear::Acquire { request, .. } | ToRear::LookUp { request, .. }) => Some(*request),
            _ => None,
        });
        let request = request.unwrap_or(RequestId(0));
        let contract = ContractId([3; 16]);
        let price = "0.1EUR/h".parse().unwrap_or_else(|_| unreachable!());
        let ready = ToOrchestrator::Ready {
            request,
            contract,
            provider: NodeId([2; 32]),
            price,
            data: None,
            place: None,
            notice: None,
        };
        handle(&mut manager, Input::Manager(ready));
        let stop = intent(POD, CLAIM);
        handle(&mut manager, Input::Submit { ticket: Ticket(2), id: POD.0, intent: stop, contract: None });
        let out = handle(&mut manager, Input::Delete { ticket: Ticket(3), id: POD.0, deletes_data: false });
        let stopped = out.iter().find_map(|effect| match effect {
            Effect::Vfabric(ToVfabric::Undeploy { workload, .. }) => Some(workload.clone()),
            _ => None,
        });
        assert_eq!(stopped, Some(POD.workload()), "{out:?}");
    }
}
