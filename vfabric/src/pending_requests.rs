//! Requests to the remote parties of contracts: the purpose, the timeout and the result of each.

use std::collections::BTreeMap;

use kernel::{ContractId, RequestId, Span, Ticket, Time};
use rear_proto::{
    Code, Epoch, Refusal,
    fabric::{FabricResponse, FabricResponseMessage},
};

use crate::messages::Instance;

/// Requests that wait for a response.
#[derive(Debug, Default)]
pub(crate) struct PendingRequests {
    open: BTreeMap<u64, Purpose>,
    /// The latest number given to a request, or to an *inquiry*: a question to Contract or to the runtime of this node.
    last: u64,
}

/// The purpose of a request to a remote party.
#[derive(Debug, Clone)]
pub(crate) enum Purpose {
    Peering(ContractId),
    Deploying(RequestId),
    SendingComponent(RequestId),
    Undeploying(RequestId),
    /// Reporting the status of an instance to its borrower.
    Push(Instance),
    RestartNotice(ContractId),
    Logs(Ticket),
    LastLines(RequestId),
}

impl PendingRequests {
    /// Returns a number for a request or an inquiry.
    pub(crate) const fn number(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    /// Starts to wait for the response to a new request, and returns the request's number.
    pub(crate) fn add(&mut self, purpose: Purpose) -> u64 {
        let id = self.number();
        self.open.insert(id, purpose);
        id
    }

    /// Stops waiting for the response to a request.
    pub(crate) fn forget(&mut self, pending: Option<u64>) {
        if let Some(id) = pending {
            self.open.remove(&id);
        }
    }

    /// Returns whether a request sends a component.
    pub(crate) fn is_sending_component(&self, id: u64) -> bool {
        matches!(self.open.get(&id), Some(Purpose::SendingComponent(_)))
    }

    /// Stops waiting for the response to a request, and returns the request's purpose; `None` if the request has had a
    /// response already, or has been forgotten.
    pub(crate) fn take_purpose(&mut self, id: u64) -> Option<Purpose> {
        self.open.remove(&id)
    }
}

/// Returns when a request counts as lost even if nothing reports that: a second after its deadline.
pub(crate) fn lost_at(now: Time, deadline: Span) -> Time {
    now + deadline.plus(Span::secs(1))
}

/// The result of a request to a remote party.
#[derive(Debug)]
pub(crate) enum RequestResult {
    /// The remote party responded, with the version of its response if that has one.
    Answer(FabricResponse, Option<Epoch>),
    /// The remote party refused.
    Refused(Refusal),
    /// No response came. The refusal was made by this node, to describe the failure.
    NoResponse(Refusal),
}

impl From<Result<FabricResponseMessage, Refusal>> for RequestResult {
    fn from(response: Result<FabricResponseMessage, Refusal>) -> Self {
        match response {
            Ok(FabricResponseMessage { answer: FabricResponse::Refused(refusal), .. }) => Self::Refused(refusal),
            Ok(FabricResponseMessage { answer, version, .. }) => Self::Answer(answer, version),
            Err(refusal) => Self::NoResponse(refusal),
        }
    }
}

impl RequestResult {
    /// Converts a result that the caller didn't expect into a refusal. An answer counts as a malformed response.
    pub(crate) fn into_refusal(self) -> Refusal {
        match self {
            Self::Answer(..) => Refusal::new(Code::Malformed, "unexpected response type from the remote party"),
            Self::Refused(refusal) | Self::NoResponse(refusal) => refusal,
        }
    }
}

/// Returns whether a later try may succeed after this refusal.
pub(crate) fn is_temporary(refusal: &Refusal) -> bool {
    refusal.retry_after.is_some() || matches!(refusal.code(), Code::Overloaded | Code::Storage | Code::Timeout)
}
