//! The route table: turns every effect of every manager into an input, a row or an output.
//!
//! A message from one manager to another is defined in `manager_messages`, and is delivered unchanged. Effects that
//! become several messages, or that the agent handles itself, have match arms of their own.
//!
//! There is one function for each manager, named after it. Each match arm evaluates to the effect's `last` destination,
//! which is usually its only one. An effect with several destinations pushes the earlier ones to `out` first.
//!
//! There is no wildcard arm, so a new effect does not compile until it has a destination.

use kernel::{OutgoingRequestId, RequestId, Span, Ticket};
use manager_messages::{ToContract, ToDiscovery, ToFederation, ToNetwork, ToOrchestrator, ToRear, ToVfabric};
use rear_proto::{
    Request, Response, Row, Trace,
    fabric::FabricResponseMessage,
    flavour::Party,
    story::{Action, StepDetails},
};
use vfabric::messages::Target;

use crate::{
    command::CommandResponse,
    event::{Output, Watch},
};

/// The managers that send requests to other nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Sender {
    Discovery,
    Contract,
    Federation,
    Library,
}

/// An input for one manager. Large inputs are boxed, so that the entries of the queue stay small.
#[derive(Debug)]
pub(crate) enum ManagerInput {
    Federation(federation::Input),
    Library(Box<library::Input>),
    Rear(rear::Input),
    Discovery(discovery::Input),
    Contract(contract::Input),
    Network(network::Input),
    Vfabric(vfabric::Input),
    Orchestrator(Box<orchestrator::Input>),
    Handover(Box<handover::Input>),
}

/// The result of routing an effect.
#[derive(Debug)]
pub(crate) enum Destination {
    /// An input for a manager of this node.
    Manager(ManagerInput),
    /// A request to another node; the response goes back to the sender.
    SendRequest {
        sender: Sender,
        request_id: OutgoingRequestId,
        to: Party,
        request: Request,
        deadline: Span,
        trace: Trace,
    },
    /// The response to another node's request; its steps are added when the batch is closed.
    Reply { ticket: Ticket, answer: Response },
    /// The response to the remote party of a contract; its steps are added in the same way.
    FabricReply { ticket: Ticket, response: Box<FabricResponseMessage> },
    /// A request to the remote party of a contract was made. The agent remembers the request's story until the response
    /// arrives.
    FabricRequestOpened { id: u64, trace: Trace },
    /// A request to the remote party of a contract got its response, or was never sent.
    FabricRequestClosed { id: u64 },
    /// An output for the daemon.
    Output(Output),
    /// Makes a replica's port reachable on this machine. The agent completes this into an output by asking the
    /// orchestrator for the local port and the protocol.
    Expose { request: RequestId, target: Target, name: String, port: u16 },
    /// Library needs this node's neighbours, which the agent gets from Federation.
    FindNeighbours(library::RoundId),
    /// A row to store.
    Row(Row),
    /// A completed step of a story.
    StepDone(Trace, Action),
}

/// Calls a manager, and returns the destinations of its effects.
pub(crate) fn routed<E>(route: fn(E, &mut Vec<Destination>), call: impl FnOnce(&mut Vec<E>)) -> Vec<Destination> {
    let mut effects = Vec::new();
    call(&mut effects);

    let mut destinations = Vec::with_capacity(effects.len());
    for effect in effects {
        route(effect, &mut destinations);
    }
    destinations
}

/// Lets `message.into()` turn a message for a manager into the destination that delivers it as that manager's input.
macro_rules! manager_messages {
    ($($message:ident => $variant:ident $manager:ident),* $(,)?) => {$(
        impl From<$message> for Destination {
            fn from(message: $message) -> Self {
                Self::Manager(ManagerInput::$variant($manager::Input::Manager(message).into()))
            }
        }
    )*};
}

manager_messages! {
    ToOrchestrator => Orchestrator orchestrator,
    ToRear => Rear rear,
    ToDiscovery => Discovery discovery,
    ToContract => Contract contract,
    ToNetwork => Network network,
    ToVfabric => Vfabric vfabric,
    ToFederation => Federation federation,
}

impl From<StepDetails> for Destination {
    fn from(details: StepDetails) -> Self {
        Self::Manager(ManagerInput::Orchestrator(Box::new(orchestrator::Input::StepDetails(details))))
    }
}

pub(crate) fn orchestrator(effect: orchestrator::Effect, out: &mut Vec<Destination>) {
    use orchestrator::{Effect as E, messages::Order};
    let last = match effect {
        E::Rear(message) => message.into(),
        E::Vfabric(message) => message.into(),
        E::Respond { ticket, result } => {
            Destination::Output(Output::Respond { ticket, result: result.map(CommandResponse::Intent) })
        }
        E::FetchAccount(request) => Destination::Output(Output::FetchAccount(request)),
        E::Job(order) => Destination::Output(Output::Job(Box::new(Order::Job(order)))),
        E::Copy(order) => Destination::Output(Output::Job(Box::new(Order::Copy(order)))),
        E::Changed { intent } => Destination::Output(Output::Changed(Watch::Intent(intent))),
        E::Keep(row) => Destination::Row(row),
        E::StepDone(trace, action) => Destination::StepDone(trace, action),
    };
    out.push(last);
}

pub(crate) fn rear(effect: rear::Effect, out: &mut Vec<Destination>) {
    use rear::Effect as E;
    let last = match effect {
        E::Discovery(message) => message.into(),
        E::Contract(message) => message.into(),
        E::Vfabric(message) => message.into(),
        E::Orchestrator(message) => message.into(),
        E::StepDetails(details) => details.into(),
        E::Vacate { allocation, notice } => {
            Destination::Manager(ManagerInput::Vfabric(vfabric::Input::Vacate { allocation, notice }))
        }
        E::Respond { ticket, result } => {
            Destination::Output(Output::Respond { ticket, result: result.map(CommandResponse::Rear) })
        }
        E::Keep(row) => Destination::Row(row),
        E::StepDone(trace, action) => Destination::StepDone(trace, action),
    };
    out.push(last);
}

pub(crate) fn discovery(effect: discovery::Effect, out: &mut Vec<Destination>) {
    use discovery::Effect as E;
    let last = match effect {
        E::Rear(message) => message.into(),
        E::SendRequest { request_id, to, request, deadline, trace } => {
            Destination::SendRequest { sender: Sender::Discovery, request_id, to, request, deadline, trace }
        }
        E::Reply { ticket, answer } => Destination::Reply { ticket, answer },
        E::Respond { ticket, found } => {
            Destination::Output(Output::Respond { ticket, result: Ok(CommandResponse::Discovered(Box::new(found))) })
        }
        // A partner's order for a flavour in a zone must fit into the partner's quota, so Federation counts the order
        // before Contract gets it.
        E::Resolved { allocation: order, quota_order: Some(quota_order), route } => {
            ToFederation::TakeQuota { order, quota_order, route }.into()
        }
        E::Resolved { allocation, quota_order: None, route } => {
            ToContract::Resolved { allocation, route, share: None }.into()
        }
        E::TestAddresses(member) => Destination::Output(Output::TestAddresses(member)),
        E::PullCommandDone { ticket, result } => {
            Destination::Output(Output::Respond { ticket, result: result.map(CommandResponse::Followed) })
        }
        E::Keep(row) => Destination::Row(row),
        E::StepDone(trace, action) => Destination::StepDone(trace, action),
    };
    out.push(last);
}

pub(crate) fn contract(effect: contract::Effect, out: &mut Vec<Destination>) {
    use contract::Effect as E;
    let last = match effect {
        E::Rear(message) => message.into(),
        E::Discovery(message) => message.into(),
        E::Federation(message) => message.into(),
        E::Network(message) => message.into(),
        E::Vfabric(message) => message.into(),
        E::SendRequest { request_id, to, request, deadline, trace } => {
            Destination::SendRequest { sender: Sender::Contract, request_id, to, request, deadline, trace }
        }
        E::Reply { ticket, answer } => Destination::Reply { ticket, answer },
        E::StepDetails(details) => details.into(),
        E::Closed { contract } => {
            out.push(ToNetwork::Closed { contract }.into());
            ToVfabric::Closed { contract }.into()
        }
        E::Unused { order, sale } => {
            out.push(Destination::Manager(ManagerInput::Rear(rear::Input::Unused(sale))));
            Destination::Manager(ManagerInput::Federation(federation::Input::Unused { order, sale }))
        }
        E::NotUnused { order, allocation } => {
            out.push(Destination::Manager(ManagerInput::Rear(rear::Input::NotUnused(allocation))));
            Destination::Manager(ManagerInput::Federation(federation::Input::NotUnused(order)))
        }
        E::Respond { ticket, result } => {
            Destination::Output(Output::Respond { ticket, result: result.map(|()| CommandResponse::Renewed) })
        }
        E::Changed { contract } => Destination::Output(Output::Changed(Watch::Contract(contract))),
        E::Keep(row) => Destination::Row(row),
        E::StepDone(trace, action) => Destination::StepDone(trace, action),
    };
    out.push(last);
}

pub(crate) fn library(effect: library::Effect, out: &mut Vec<Destination>) {
    use library::Effect as E;
    let last = match effect {
        E::Respond { ticket, result } => {
            Destination::Output(Output::Respond { ticket, result: result.map(CommandResponse::Library) })
        }
        E::Keep(row) => Destination::Row(row),
        E::FindNeighbours(round) => Destination::FindNeighbours(round),
        E::SendRequest { request_id, to, request, deadline } => Destination::SendRequest {
            sender: Sender::Library,
            request_id,
            to: Party { node: to, addresses: Vec::new() },
            request: *request,
            deadline,
            trace: Trace::None,
        },
        E::Reply { ticket, answer } => Destination::Reply { ticket, answer: *answer },
        E::RemoveFolders(request_id) => Destination::Output(Output::RemoveFolders(request_id)),
        E::AskPartner(id, subscription) => Destination::Output(Output::AskLibrary(id, subscription)),
        E::Changed { manifest } => Destination::Output(Output::Changed(Watch::Revision(manifest))),
    };
    out.push(last);
}

pub(crate) fn handover(effect: handover::Effect, out: &mut Vec<Destination>) {
    use handover::Effect as E;
    let last = match effect {
        E::Respond(ticket) => Destination::Output(Output::Respond { ticket, result: Ok(CommandResponse::Noted) }),
        E::Keep(row) => Destination::Row(row),
        E::Changed(intent) => Destination::Output(Output::Changed(Watch::Intent(intent))),
    };
    out.push(last);
}

pub(crate) fn network(effect: network::Effect, out: &mut Vec<Destination>) {
    use network::Effect as E;
    let last = match effect {
        E::Contract(message) => message.into(),
        E::Vfabric(message) => message.into(),
        E::Install(route) => Destination::Output(Output::Install(route)),
        E::Join(route) => Destination::Output(Output::Join(route)),
        E::Remove { contract } => Destination::Output(Output::Remove { contract }),
        E::SendRequest { id, contract, message, deadline } => {
            Destination::Output(Output::SendContractRequest { id, contract, message, deadline })
        }
        E::SendComponent { id, contract, digest } => {
            Destination::Output(Output::SendComponent { id, contract, digest })
        }
        E::Response { id, response } => {
            out.push(Destination::FabricRequestClosed { id });
            ToVfabric::Response { id, response }.into()
        }
        E::Refuse { ticket, refusal } => {
            let response = rear_proto::fabric::FabricResponse::Refused(refusal).into();
            Destination::FabricReply { ticket, response: Box::new(response) }
        }
        E::StepDone(trace, action) => Destination::StepDone(trace, action),
    };
    out.push(last);
}

pub(crate) fn vfabric(effect: vfabric::Effect, out: &mut Vec<Destination>) {
    use vfabric::Effect as E;
    let last = match effect {
        E::Network(message) => message.into(),
        E::Contract(message) => message.into(),
        E::Rear(message) => message.into(),
        E::Orchestrator(message) => message.into(),
        E::Send { id, contract, message, deadline, trace } => {
            out.push(Destination::FabricRequestOpened { id, trace });
            ToNetwork::Send { id, contract, message, deadline }.into()
        }
        E::Reply { ticket, response } => Destination::FabricReply { ticket, response },
        E::Peered { allocation, contract, data, trace } => {
            out.push(ToContract::Activated { contract }.into());
            ToRear::Peered { allocation, data, trace }.into()
        }
        E::Vacated { allocation } => Destination::Manager(ManagerInput::Rear(rear::Input::Vacated { allocation })),
        E::Runtime(command) => Destination::Output(Output::Runtime(command)),
        E::Expose { request, target, name, port } => Destination::Expose { request, target, name, port },
        E::Unexpose { request } => Destination::Output(Output::Unexpose { request }),
        E::Respond { ticket, result } => Destination::Output(Output::Respond {
            ticket,
            result: result.map(|(lines, next)| CommandResponse::Logs(lines, next)),
        }),
        E::Keep(row) => Destination::Row(row),
        E::StepDone(trace, action) => Destination::StepDone(trace, action),
    };
    out.push(last);
}

pub(crate) fn federation(effect: federation::Effect, out: &mut Vec<Destination>) {
    use federation::Effect as E;
    let last = match effect {
        E::Orchestrator(message) => message.into(),
        E::Rear(message) => message.into(),
        E::Discovery(message) => message.into(),
        E::Contract(message) => message.into(),
        E::SendRequest { request_id, to, request, deadline } => Destination::SendRequest {
            sender: Sender::Federation,
            request_id,
            to,
            request,
            deadline,
            trace: Trace::None,
        },
        E::Reply { ticket, answer } => Destination::Reply { ticket, answer },
        E::MemberUp { party, role, realm } => {
            let node = party.node;
            out.push(Destination::Output(Output::Trust(node, true)));
            if realm == rear_proto::local::Realm::Own {
                out.push(Destination::Output(Output::Membership(node, Some(role))));
            }
            out.push(ToDiscovery::EndpointUp { party, role, realm }.into());
            out.push(ToContract::PeerUp { node }.into());
            // The member may have capacity for an intent that is waiting.
            let hint = orchestrator::Input::CapacityMayBeAvailable;
            out.push(Destination::Manager(ManagerInput::Orchestrator(Box::new(hint))));
            ToVfabric::PeerUp { node }.into()
        }
        E::MemberGone { node, removed } => {
            out.push(Destination::Output(Output::Trust(node, false)));
            out.push(Destination::Output(Output::Membership(node, None)));
            out.push(ToDiscovery::EndpointGone { node }.into());
            out.push(ToRear::MemberGone { node, removed }.into());
            if removed {
                out.push(Destination::Output(Output::Block(node)));
            }
            ToContract::MemberGone { node }.into()
        }
        E::Partners(partners) => {
            out.push(ToDiscovery::Partners(std::sync::Arc::clone(&partners)).into());
            out.push(ToNetwork::Partners(std::sync::Arc::clone(&partners)).into());
            ToContract::Partners(partners).into()
        }
        E::KeepConnected(party) => Destination::Output(Output::KeepConnected(party)),
        E::NotifyPartner(news) => Destination::Output(Output::NotifyPartner(news)),
        E::CheckDuplicate(party) => Destination::Output(Output::ProbeDuplicate(party)),
        E::Respond { ticket, result } => {
            Destination::Output(Output::Respond { ticket, result: result.map(federation_response) })
        }
        E::Keep(row) => Destination::Row(row),
    };
    out.push(last);
}

/// Converts Federation's response to a command into the agent's.
fn federation_response(response: federation::messages::CommandResponse) -> CommandResponse {
    use federation::messages::CommandResponse as R;
    match response {
        R::Invited(token) => CommandResponse::Invited(Box::new(token)),
        R::Removed => CommandResponse::Removed,
        R::PartnerInvited(token) => CommandResponse::PartnerInvited(Box::new(token)),
        R::PartnerChanged(view) => CommandResponse::Partner(Box::new(view)),
        R::Operated(operated) => CommandResponse::Operated(operated),
        R::Governed(proposal) => CommandResponse::Governed(proposal),
    }
}
