//! What each handler of an input gets: the time, the effects so far, and the state that both parts of the manager
//! share.

use kernel::{ContractId, Digest, Rng, Span, Ticket, Time, Timers};
use manager_messages::ToNetwork;
use rear_proto::{
    Code, Refusal, Trace,
    fabric::{FabricRequestMessage, FabricResponse, FabricResponseMessage},
};

use crate::{
    messages::Effect,
    pending_requests::{PendingRequests, Purpose},
    timers::Timer,
    version_clock::VersionClock,
};

pub(crate) struct Context<'a> {
    pub(crate) now: Time,
    pub(crate) out: &'a mut Vec<Effect>,
    pub(crate) rng: &'a mut Rng,
    pub(crate) versions: &'a mut VersionClock,
    pub(crate) timers: &'a mut Timers<Timer>,
    pub(crate) requests: &'a mut PendingRequests,
}

impl Context<'_> {
    pub(crate) fn emit(&mut self, effect: Effect) {
        self.out.push(effect);
    }

    /// Sends a request to the remote party of a contract, and returns its number.
    pub(crate) fn send(
        &mut self,
        contract: ContractId,
        purpose: Purpose,
        request: impl Into<FabricRequestMessage>,
        deadline: Span,
        trace: Trace,
    ) -> u64 {
        let id = self.requests.add(purpose);
        let mut message = Box::new(request.into());
        message.tell = matches!(trace, Trace::Own(_));
        self.emit(Effect::Send { id, contract, message, deadline, trace });
        id
    }

    /// Sends a component to the remote party of a contract, and returns the number of the request.
    pub(crate) fn send_component(&mut self, contract: ContractId, purpose: Purpose, digest: Digest) -> u64 {
        let id = self.requests.add(purpose);
        self.emit(Effect::Network(ToNetwork::SendComponent { id, contract, digest }));
        id
    }

    pub(crate) fn respond(&mut self, ticket: Ticket, response: impl Into<FabricResponseMessage>) {
        self.emit(Effect::Reply { ticket, response: Box::new(response.into()) });
    }

    pub(crate) fn refuse(&mut self, ticket: Ticket, code: Code, text: impl Into<String>) {
        self.respond(ticket, FabricResponse::Refused(Refusal::new(code, text)));
    }
}
