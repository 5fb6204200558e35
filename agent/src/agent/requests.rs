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
    /// Has Federation check the sender's permission for a request, and then routes or refuses the request. The managers
    /// rely on this check.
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

        let trace = self.stories.start_steps(now, ticket, message.tell, crosses_border(&caller));
        let brings_offers = matches!(message.request, Request::Advertise(_));
        let input = match message.request {
            Request::Hello(hello) => to_federation(ticket, from, FederationRequest::Hello(Box::new(hello))),
            Request::Join(join) => to_federation(ticket, from, FederationRequest::Join(Box::new(join))),
            Request::Accept(accept) => to_federation(ticket, from, FederationRequest::Accept(Box::new(accept))),
            Request::Partners(partners) => to_federation(ticket, from, FederationRequest::Partners(Box::new(partners))),
            Request::Statement(statement) => to_federation(ticket, from, FederationRequest::Statement(statement)),
            Request::Keeping(keeping) => to_federation(ticket, from, FederationRequest::Keeping(keeping)),
            Request::Minutes(minutes) => to_federation(ticket, from, FederationRequest::Minutes(Box::new(minutes))),
            Request::DeleteFolder(request) => {
                let role = self.managers.federation.own_domain().role();
                ManagerInput::Library(Box::new(library::Input::DeleteFolder { ticket, from, role, request }))
            }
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

        // The new offers may suit an intent that is waiting for capacity.
        if brings_offers {
            self.queue.push(ManagerInput::Orchestrator(Box::new(orchestrator::Input::CapacityMayBeAvailable)));
        }
    }

    /// Records the steps that came with a response, and delivers the response to the manager that sent the request.
    pub(super) fn handle_response(
        &mut self,
        now: Time,
        request_id: OutgoingRequestId,
        response: Result<Box<ResponseMessage>, Refusal>,
    ) {
        // A repeated or unexpected response has no effect. From here on, `request_id` is the manager's own number.
        let Some(PendingRequest { sender, request_id, to: from, trace, sent }) = self.requests.remove(&request_id)
        else {
            return;
        };

        let answer = match response {
            Ok(response) => {
                self.managers.federation.record_contact(now, &from);
                let steps = self.stories.add_response_steps(now, trace, sent, response.steps);
                self.record(trace, steps);
                Ok(response.answer)
            }
            Err(refusal) => Err(refusal),
        };
        // Discovery and Federation get a peer's refusal as an error, like a missing response. Contract has to tell the
        // two apart, because a seller that refuses is rated differently from a seller that doesn't respond.
        let answer = match answer {
            Ok(Response::Refused(refusal)) if sender != Sender::Contract => Err(refusal),
            answer => answer,
        };

        let took = now.since(sent);
        let input = match sender {
            Sender::Discovery => {
                ManagerInput::Discovery(discovery::Input::PeerResponse { request_id, from, answer, took })
            }
            Sender::Contract => ManagerInput::Contract(contract::Input::PeerResponse { request_id, from, answer }),
            Sender::Library => ManagerInput::Library(Box::new(library::Input::PeerResponse {
                request_id,
                answer: answer.map(Box::new),
            })),
            Sender::Federation => {
                ManagerInput::Federation(federation::Input::PeerResponse { request_id, from, answer })
            }
        };
        self.queue.push(input);
    }

    /// Records the steps that came with a response of the remote party of a contract, and delivers the response to
    /// Network.
    pub(super) fn handle_fabric_response(
        &mut self,
        now: Time,
        id: u64,
        response: Result<Box<FabricResponseMessage>, Refusal>,
    ) {
        let (trace, sent) = self.fabric_requests.remove(&id).unwrap_or((Trace::None, now));
        let mut response = response.map(|boxed| *boxed);
        if let Ok(response) = &mut response {
            let steps = self.stories.add_response_steps(now, trace, sent, std::mem::take(&mut response.steps));
            self.record(trace, steps);
        }
        self.queue.push(ManagerInput::Network(network::Input::PeerResponse { id, response }));
    }

    /// Sends steps to the orchestrator, which stores the stories of its requests.
    pub(super) fn record(&mut self, trace: Trace, steps: Vec<Step>) {
        for step in steps {
            self.queue.push(ManagerInput::Orchestrator(Box::new(orchestrator::Input::Recorded { trace, step })));
        }
    }
}

fn to_federation(ticket: Ticket, from: NodeId, request: FederationRequest) -> ManagerInput {
    ManagerInput::Federation(federation::Input::PeerRequest { ticket, from, request })
}

/// Returns whether a response to this caller leaves the domain.
const fn crosses_border(caller: &Caller) -> bool {
    match caller {
        Caller::Member(_) => false,
        Caller::Partner { .. } | Caller::Visitor { .. } | Caller::Stranger => true,
    }
}
