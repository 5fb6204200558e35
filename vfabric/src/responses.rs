//! Responses to the remote parties of contracts.

use std::collections::BTreeMap;

use kernel::Ticket;
use rear_proto::{
    Code, Refusal,
    extensions::deployed,
    fabric::{FabricResponse, FabricResponseMessage},
};

use crate::{data_status::DataStatus, messages::Effect};

/// Makes the response to a request; the agent adds the steps.
pub(crate) fn response(ticket: Ticket, answer: impl Into<FabricResponseMessage>) -> Effect {
    Effect::Reply { ticket, response: Box::new(answer.into()) }
}

/// Makes a response without steps or extensions.
pub(crate) const fn plain(answer: FabricResponse) -> FabricResponseMessage {
    FabricResponseMessage { answer, steps: Vec::new(), extensions: BTreeMap::new() }
}

/// Makes a refusal.
pub(crate) fn refuse(ticket: Ticket, code: Code, text: impl Into<String>) -> Effect {
    response(ticket, plain(FabricResponse::Refused(Refusal::new(code, text))))
}

/// Returns the response to an Undeploy, with the bytes that are left in each volume.
pub(crate) fn stopped(used: BTreeMap<String, u64>) -> FabricResponseMessage {
    let mut done = plain(FabricResponse::Done);
    DataStatus { used, ..DataStatus::default() }.write(deployed::VOLUMES, &mut done.extensions);
    done
}
