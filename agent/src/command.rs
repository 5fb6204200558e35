//! The operator's commands, and the responses to them.

use discovery::{messages::PullCommand, pulls::PullId};
use federation::commands::{CommandResult, FederationAction, OperatorCommand};
use kernel::{AllocationId, ContractId, Digest, FlavourId, IntentId, Key, NodeId, Resources, Span};
use orchestrator::intent::Intent;
use rear::offer::Offer;
use rear_proto::{
    Mode, Selector,
    membership::{Role, Token},
    partner::PartnerToken,
    workload::LogLine,
};

/// A command of the operator.
#[derive(Debug, Clone)]
pub enum Command {
    /// Run an intent.
    Submit {
        /// The id for the new intent.
        id: IntentId,
        /// The intent.
        intent: Intent,
        /// The contract to run it on, if the operator has made one by hand.
        contract: Option<ContractId>,
    },
    /// Change a live intent.
    Update {
        /// The intent to change.
        id: IntentId,
        /// The new intent.
        intent: Intent,
    },
    /// Delete an intent. Providers keep its data for a while.
    Delete(IntentId),
    /// Delete an intent and its data, or the data alone if the intent is deleted.
    DeleteWithData(IntentId),
    /// Delete the data that providers keep for an intent. A live intent that is waiting for that data starts without
    /// it.
    DeleteData(IntentId),
    /// Start a deleted or failed intent again, with the data that its providers keep.
    Restore(IntentId),
    /// Act on the replicas, tasks or volumes of an intent, or take an executor's report on them.
    Control(IntentId, orchestrator::messages::Control),
    /// Return lines of a replica's log.
    Logs {
        /// The intent.
        intent: IntentId,
        /// The name of the replica; `None` if the intent has only one.
        workload: Option<String>,
        /// The number of the first line to return.
        from: u64,
        /// How long to wait for a line if there is none yet.
        wait: Span,
    },
    /// Send LIST_FLAVOURS now.
    Discover {
        /// Selects the wanted flavours.
        selector: Selector,
        /// The largest number of results.
        k: usize,
        /// Whether to list the excluded offers, with the reasons.
        explain: bool,
    },
    /// Offer a flavour.
    Offer(Box<Offer>),
    /// Withdraw a flavour.
    Withdraw(FlavourId),
    /// Drain this node, or offer its flavours again.
    Drain(bool),
    /// Change the notice, the lending hours or the pause of this machine.
    Lending(rear::LendingChange),
    /// Evict the workloads on an allocation from this machine.
    Evict {
        /// The allocation.
        allocation: AllocationId,
        /// The workload's owner, as the operator sees it.
        owner: String,
        /// The workload's name, as the operator sees it.
        name: String,
        /// The explanation that the owner gets.
        reason: Option<String>,
    },
    /// Remove the eviction with this id, so that its workload may return.
    UndoEviction(Key),
    /// Remove the contracts of an archive that is safely stored, given the archive's signed manifest.
    RemoveArchived(Vec<u8>),
    /// Reserve a candidate.
    Reserve {
        /// The candidate's flavour.
        flavour: FlavourId,
        /// The provider, if several offer the flavour.
        provider: Option<NodeId>,
        /// The resources needed.
        need: Resources,
        /// Whether to request exactly these resources.
        exactly: bool,
        /// Whether to hold the reservation, or to agree on a contract at once.
        mode: Mode,
        /// The term.
        term: Span,
        /// The time within which it will be used.
        activate_within: Span,
        /// A random key that identifies the order.
        key: Key,
    },
    /// Purchase a held reservation.
    Purchase(Key),
    /// Renew a contract now.
    Renew(ContractId),
    /// End a reservation, a contract or an allocation.
    Release([u8; 16]),
    /// End a reservation, a contract or an allocation, and remove the data that this node keeps for the borrower.
    ReleaseWithData([u8; 16]),
    /// Make a token for a new node.
    Invite {
        /// The new node's role.
        role: Role,
        /// How long the token is valid.
        ttl: Span,
    },
    /// Remove a node from the domain.
    Remove(NodeId),
    /// Make a token for another domain.
    PartnerInvite {
        /// The name for that domain on this node.
        name: String,
        /// How long the token is valid.
        ttl: Span,
    },
    /// Accept another domain's invitation.
    PartnerAccept {
        /// The token.
        token: Box<PartnerToken>,
        /// The name for that domain on this node.
        name: String,
    },
    /// Switch a partner's access on or off.
    PartnerSwitch {
        /// The partner's name.
        name: String,
        /// Whether access is on.
        on: bool,
    },
    /// Remove a partner.
    PartnerRemove {
        /// The partner's name.
        name: String,
        /// Whether to remove the partner together with everything that exists between the two domains. Without this,
        /// the removal is refused while anything exists between them.
        force: bool,
    },
    /// Manage zones or partners, as an operator.
    Operate(OperatorCommand),
    /// Make a proposal in a federation of domains, or vote on one.
    Govern(FederationAction),
    /// Create, end or run a subscription that polls for offers. The partner does not know of the subscription.
    Follow(PullCommand),
    /// Change the library.
    Library(library::Command),
    /// Keep or delete mounted folders.
    Folders(library::FolderCommand),
    /// Change this member's copy of its jobs at the lab's node.
    Handover(handover::Command),
    /// Note what the results of jobs take on this node's disk; no operator gives this command.
    MeasureResults(orchestrator::messages::ResultSizes),
    /// Store a report of the gateway; no operator gives this command.
    Gateway {
        /// A partner that uses HTTP.
        partner: kernel::DomainKey,
        /// The report.
        report: federation::interconnect::GatewayReport,
    },
}

/// The response to a command.
#[derive(Debug, Clone)]
pub enum CommandResponse {
    /// The id of the intent that was accepted, or is being deleted.
    Intent(IntentId),
    /// Lines of a log, and the number of the next line to request.
    Logs(Vec<LogLine>, u64),
    /// The results of LIST_FLAVOURS.
    Discovered(Box<discovery::messages::Discovered>),
    /// The result of offering, reserving, purchasing or releasing.
    Rear(rear::messages::CommandResponse),
    /// The report has been taken.
    Noted,
    /// The contract is renewed.
    Renewed,
    /// The token for a new node.
    Invited(Box<Token>),
    /// The node is removed.
    Removed,
    /// The token for another domain.
    PartnerInvited(Box<PartnerToken>),
    /// The partner, as it is after the command.
    Partner(Box<federation::messages::PartnerView>),
    /// The result of managing zones or partners.
    Operated(CommandResult),
    /// The proposal that was made or voted on.
    Governed(Digest),
    /// The subscription that was created, ended or run.
    Followed(PullId),
    /// The library has changed. If the command has created a subscription, this has its number.
    Library(Option<library::SubscriptionId>),
}
