//! Messages to the orchestrator from the other managers of its node.

use std::collections::BTreeMap;

use kernel::{AllocationId, ContractId, NodeId, RequestId, Resources, Span};
use rear_proto::{
    data::VolumeState,
    lending::NoticeCause,
    message::EndReason,
    price::Rate,
    refusal::Refusal,
    user::UserName,
    workload::{LogLine, Status},
};

use crate::{DataTerms, allocations::Lifetime, buying::Outlook, cluster::ClusterId, data::DataPlace};

/// All messages to the orchestrator from other managers.
#[derive(Debug, Clone)]
pub enum ToOrchestrator {
    // -- from the Federation Manager -----------------------------------------------------------------
    /// The limits of all users who have one.
    UserLimits(BTreeMap<UserName, Resources>),
    /// From Federation, before `UserLimits`: the user for whom this node was invited.
    NodeUser(Option<UserName>),
    /// From REAR: a slot on this node should close after its task, because it is another member's turn. May be repeated.
    GiveWay {
        /// The slot's request.
        request: RequestId,
    },

    // -- from REAR -----------------------------------------------------------------------------------
    /// REAR looked up this node's resources, and took local room if there was any.
    LookedUp {
        /// The request.
        request: RequestId,
        /// The local allocation, if there was room.
        local: Option<AllocationId>,
    },
    /// REAR holds room for a request (mode hold).
    Held {
        /// The request.
        request: RequestId,
    },
    /// REAR has a virtual node for a request: discovery, reservation and peering are complete.
    Ready {
        /// The request.
        request: RequestId,
        /// The virtual node's contract.
        contract: ContractId,
        /// The provider.
        provider: NodeId,
        /// The price.
        price: Rate,
        /// The contract's notice; `None` if it is firm.
        notice: Option<Span>,
        /// Where the provider keeps the data of a workload; `None` after a restart.
        place: Option<DataPlace>,
        /// How it treats data; `None` if it keeps none.
        data: Option<DataTerms>,
    },
    /// Sent just before `LookedUp` or `Ready`, if the place is in a cluster.
    InCluster {
        /// The request.
        request: RequestId,
        /// The cluster.
        cluster: ClusterId,
    },
    /// Sent just after `Ready`, if the place is in an allocation of a batch system.
    Lasts {
        /// The request.
        request: RequestId,
        /// The time of the allocation.
        lifetime: Lifetime,
    },
    /// Sent just before `Failed`, if there will be room later.
    Outlook {
        /// The request.
        request: RequestId,
        /// What it can expect.
        outlook: Outlook,
    },
    /// REAR found no room for a request.
    Failed {
        /// The request.
        request: RequestId,
        /// The reason.
        refusal: Refusal,
    },
    /// The contract or hold behind a request has ended, or won't be renewed.
    Ended {
        /// The request.
        request: RequestId,
        /// The reason.
        reason: EndReason,
        /// The reason as text.
        text: String,
    },
    /// The provider of a request's virtual node does not respond. Repeated while that lasts.
    Silent {
        /// The request.
        request: RequestId,
        /// For how long this node has got no response, without the time in which it was asleep.
        lasts: Span,
    },
    /// A provider that was silent responds again.
    Heard {
        /// The request.
        request: RequestId,
    },
    /// REAR has given back everything that a request held or used.
    Released {
        /// The request.
        request: RequestId,
    },
    // -- from the Virtual Fabric ---------------------------------------------------------------------
    /// The provider has given a replica notice. Sent before any status that the notice causes, and possibly repeated.
    Notice {
        /// The replica's request.
        request: RequestId,
        /// The time until the deadline.
        left: Span,
        /// The reason.
        cause: NoticeCause,
    },
    /// The owner of the machine has evicted a replica, whose contract is about to end. Possibly repeated.
    Evicted {
        /// The replica's request.
        request: RequestId,
        /// The explanation.
        refusal: Refusal,
    },
    /// The status of a replica.
    Status {
        /// The replica's request.
        request: RequestId,
        /// The status.
        status: Status,
    },
    /// The first response to `Adopt` on another node, even if the contract has ended meanwhile.
    Place {
        /// The replica's request.
        request: RequestId,
        /// Where a later order finds the data of that contract.
        place: DataPlace,
    },
    /// The state of a replica's persistent volumes has changed; sent before the status that goes with it.
    Volumes {
        /// The replica's request.
        request: RequestId,
        /// The state.
        state: VolumeState,
    },
    /// The use of a replica's persistent volumes has changed notably.
    VolumeUse {
        /// The replica's request.
        request: RequestId,
        /// The bytes in each volume, by its key.
        used: BTreeMap<String, u64>,
    },
    /// The space that a cluster has set aside for the volumes in the preceding `VolumeUse`.
    VolumeCapacities {
        /// The replica's request.
        request: RequestId,
        /// The bytes for each volume, by its key.
        capacities: BTreeMap<String, u64>,
    },
    /// The provider's warnings about a replica have changed.
    Warnings {
        /// The replica's request.
        request: RequestId,
        /// All present warnings, safe to print.
        warnings: Vec<String>,
    },
    /// The terms on which a replica runs. Sent with each Deploy to its provider, so also after either node has restarted.
    Terms {
        /// The replica's request.
        request: RequestId,
        /// How its provider treats data; `None` on this node, and from a provider that keeps none.
        data: Option<DataTerms>,
        /// The longest grace period.
        longest_grace: Span,
    },
    /// The last log lines of a replica that has ended; sent once, after its final status. For a replica that is being
    /// stopped, they come before `Undeployed`, if there are any.
    LastLines {
        /// The replica's request.
        request: RequestId,
        /// The lines; none if they couldn't be fetched.
        lines: Vec<LogLine>,
    },
    /// A replica has stopped, or its provider can't be reached to stop it.
    Undeployed {
        /// The replica's request.
        request: RequestId,
        /// Whether the provider has confirmed that.
        is_confirmed: bool,
    },
    /// A replica's port is reachable on this machine.
    Exposed {
        /// The replica's request.
        request: RequestId,
        /// The port's name.
        port: String,
        /// The URL (`http://127.0.0.1:4711/`).
        url: String,
    },
}
