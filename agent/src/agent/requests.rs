//! Requests of other nodes, and their responses to this node's requests.

use federation::messages::FederationRequest;
use kernel::{NodeId, OutgoingRequestId, Ticket, Time};
use rear_proto::{
    Refusal, Request, RequestMessage, Response, ResponseMessage, Step, Trace, fabric::FabricResponseMessage,
    local::Caller,
};

use super::{Agent, PendingRequest};
use crate::{
    event::{Batch, Output},
    route::{ManagerInput, Sender},
};

impl Agent {
    /// Checks the sender's permission for a request, then routes or refuses the request. Managers rely on this check.
    pub(super) fn handle_request(
        &mut self,
        now: Time,
        ticket: Ticket,
        from: NodeId,
        message: RequestMessage,
        batch: &mut Batch,
    ) {
        let caller = match self.managers.federation.authorise(now, &from, &message.request) {
            Ok(caller) => caller,
            Err(refusal) => {
                batch.outputs.push(Output::response(ticket, refusal.into()));
                return;
            }
        };
        self.managers.federation.record_contact(now, &from);
        let to_federation =
            |request| ManagerInput::Federation(federation::Input::PeerRequest { ticket, from, request });
        let trace = self.stories.start_steps(now, ticket, message.tell, crosses_border(&caller));
        let brings_offers = matches!(message.request, Request::Advertise(_));
        let input = match message.request {
            Request::Hello(hello) => to_federation(FederationRequest::Hello(Box::new(hello))),
            Request::Join(join) => to_federation(FederationRequest::Join(Box::new(join))),
            Request::Accept(accept) => to_federation(FederationRequest::Accept(Box::new(accept))),
            Request::Partners(partners) => to_federation(FederationRequest::Partners(Box::new(partners))),
            Request::Statement(statement) => to_federation(FederationRequest::Statement(statement)),
            Request::Keeping(keeping) => to_federation(FederationRequest::Keeping(keeping)),
            Request::Minutes(minutes) => to_federation(FederationRequest::Minutes(Box::new(minutes))),
            request @ (Request::List(_)
            | Request::Advertise(_)
            | Request::Refresh(_)
            | Request::Withdraw(_)
            | Request::Subscribe(_)
            | Request::CapacityDigest(_)) => ManagerInput::Discovery(discovery::Input::PeerRequest {
                ticket,
                from,
                caller,
                request: Box::new(request),
                trace,
            }),
            request @ (Request::Reserve(_)
            | Request::Purchase(_)
            | Request::Renew(_)
            | Request::Release(_)
            | Request::Keepalive(_)) => ManagerInput::Contract(contract::Input::PeerRequest {
                ticket,
                from,
                caller,
                request: Box::new(request),
                trace,
            }),
        };
        self.queue.push(input);
        if brings_offers {
            self.queue.push(ManagerInput::Orchestrator(Box::new(orchestrator::Input::CapacityMayBeAvailable)));
        }
    }

    /// Delivers a response to the manager that sent the request, after the steps that came with it.
    pub(super) fn handle_response(
        &mut self,
        now: Time,
        request_id: OutgoingRequestId,
        response: Result<Box<ResponseMessage>, Refusal>,
    ) {
        // A repeated or unexpected response has no effect.
        let Some(PendingRequest { sender, request_id, to, trace, sent }) = self.requests.remove(&request_id) else {
            return;
        };
        let answer = response.map(|response| {
            self.managers.federation.record_contact(now, &to);
            let steps = self.stories.add_response_steps(now, trace, sent, response.steps);
            self.record(trace, steps);
            response.answer
        });
        // Contract rates a seller that refuses differently from one that did not respond.
        let answer = match answer {
            Ok(Response::Refused(refusal)) if sender != Sender::Contract => Err(refusal),
            answer => answer,
        };
        let (from, took) = (to, now.since(sent));
        self.queue.push(match sender {
            Sender::Discovery => {
                ManagerInput::Discovery(discovery::Input::PeerResponse { request_id, from, answer, took })
            }
            Sender::Contract => ManagerInput::Contract(contract::Input::PeerResponse { request_id, from, answer }),
            Sender::Federation => {
                ManagerInput::Federation(federation::Input::PeerResponse { request_id, from, answer })
            }
        });
    }

    /// Delivers a response of the remote party of a contract to Network, after the steps that came with it.
    pub(super) fn handle_fabric_response(
        &mut self,
        now: Time,
        id: u64,
        response: Result<Box<FabricResponseMessage>, Refusal>,
    ) {
        let (trace, sent) = self.fabric_requests.remove(&id).unwrap_or((Trace::None, now));
        let response = response.map(|mut response| {
            let steps = self.stories.add_response_steps(now, trace, sent, std::mem::take(&mut response.steps));
            self.record(trace, steps);
            *response
        });
        self.queue.push(ManagerInput::Network(network::Input::PeerResponse { id, response }));
    }

    /// Sends steps to the orchestrator, which stores the stories of its requests.
    pub(super) fn record(&mut self, trace: Trace, steps: Vec<Step>) {
        for step in steps {
            self.queue.push(ManagerInput::Orchestrator(Box::new(orchestrator::Input::Recorded { trace, step })));
        }
    }
}

/// Returns whether a response to this caller leaves the domain.
const fn crosses_border(caller: &Caller) -> bool {
    match caller {
        Caller::Member(_) => false,
        Caller::Partner { .. } | Caller::Visitor { .. } | Caller::Stranger => true,
    }
}
