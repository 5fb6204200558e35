//! The enumerations that programs make decisions on. The fields that have them describe their values.

use super::open_enum::open_enum;

open_enum! {
    /// How far an intent has come.
    #[derive(Default)]
    Phase from orchestrator::Phase {
        #[default] Pending, Discovering, Reserving, Peering, Deploying, Running, Succeeded, Failed, Deleted,
    }
}

impl Phase {
    /// Returns whether the intent has succeeded, has failed or was deleted.
    pub const fn has_ended(&self) -> bool {
        matches!(self, Self::Succeeded | Self::Failed | Self::Deleted)
    }

    /// Returns whether the node has yet to agree with a provider.
    pub const fn is_searching(&self) -> bool {
        matches!(self, Self::Pending | Self::Discovering | Self::Reserving)
    }
}

open_enum! {
    /// A summary of the state of an intent or a replica.
    Condition from orchestrator::view::Condition {
        Failed = "failed", Silent = "silent", Restarting = "restarting", Waiting = "waiting", Starting = "starting",
        Running = "running", Done = "done", Stopped = "stopped", Deleted = "deleted",
    }
}

open_enum! {
    /// The way that connections take from one service to another.
    ServiceRoute {
        SameMachine = "same-machine", Direct = "direct", Supernodes = "supernodes", ThisNode = "this-node",
    }
}

open_enum! {
    /// A replica's step towards a place, or else the status that its provider reports.
    ReplicaStatus {
        Gone, Waiting, Pending, Discovering, Reserving, Held, Peering, Adopting, Placed, Starting, Running, Succeeded,
        Failed, BackingOff, Stopped,
    }
}

open_enum! {
    /// The state of a workload in `tombolo ps`.
    #[derive(Default)]
    RunState from vfabric::ProgramState {
        Starting = "starting", Running = "running", Restarting = "restarting", Stopping = "stopping",
        #[default] Unknown = "unknown",
    } and { Waiting = "waiting", Silent = "silent" }
}

open_enum! {
    /// Why a task has failed.
    FailureCause from rear_proto::workload::Cause {
        NotStarted, TooLarge, Exited, Crashed, OutOfMemory, TimeLimit, DiskLimit, Unhealthy, Lost, NoRoom, CutOff,
    }
}

open_enum! {
    /// Whether a volume is used.
    VolumeState { InUse, Idle, Unused, Kept, Missing }
}

open_enum! {
    /// The stream that a line of a log was written to.
    LogStream { Stdout = "stdout", Stderr = "stderr" }
}

open_enum! {
    /// The protocol of a published port.
    PortProtocol { Tcp = "tcp", Udp = "udp" }
}

open_enum! {
    /// The way that traffic takes to another node.
    PathKind { Direct = "direct", Punched = "punched", Relayed = "relayed", Supernode = "supernode" }
}

open_enum! {
    /// The role of a node in its domain.
    NodeRole from rear_proto::membership::Role { Node = "node", Supernode = "supernode", Catalogue = "catalogue" }
}

open_enum! {
    /// How another node is related to this domain.
    PeerRealm { Own = "own", Partner = "partner", Catalogue = "catalogue" }
}

open_enum! {
    /// The state of Docker or Podman.
    EngineState from rear::EngineState { Testing = "testing", Ready = "ready", Unusable = "unusable" }
}

open_enum! {
    /// Whether a GPU is available.
    GpuState { Free = "free", Allocated = "allocated", Withheld = "withheld", Faulty = "faulty", NotOffered = "not-offered" }
}

open_enum! {
    /// The maker of a GPU.
    GpuVendor from rear_proto::gpu::Vendor { Nvidia = "nvidia", Amd = "amd", Intel = "intel" }
}

open_enum! {
    /// What is wrong with a GPU.
    GpuFault from rear_proto::gpu::Fault {
        Gone = "gone", MemoryErrors = "memory-errors", Overheated = "overheated", Unchecked = "unchecked",
    }
}

open_enum! {
    /// What an offer consists of.
    FlavourKind from rear_proto::flavour::Kind { K8Slice, Vm = "VM", Service, Sensor }
}

open_enum! {
    /// The state of a reservation.
    ReservationState from contract::ReservationState { Held, Purchased, Released, Expired }
}

open_enum! {
    /// The state of a contract.
    ContractState from contract::ContractState { Signed, Active, Released, Expired, Lost }
}

open_enum! {
    /// What capacity is allocated for.
    AllocationKind from rear::Role { Node, VirtualNode, Forwarding, Local, Found }
}

open_enum! {
    /// The state of an allocation.
    AllocationStatus from rear::Status { Inactive, Active, Released, Kept }
}

open_enum! {
    /// Whether this domain lends or borrows.
    LoanDirection { Lent = "lent", Borrowed = "borrowed" }
}

open_enum! {
    /// The state of a loan.
    LoanState {
        Active = "active", Invited = "invited", Pending = "pending", Paused = "paused", Offline = "offline",
        Suspended = "suspended",
    }
}

open_enum! {
    /// The state of a domain in a pool.
    LabState { Online = "online", Offline = "offline", Joining = "joining", Invited = "invited" }
}

open_enum! {
    /// Whether a machine can take this node's workloads now.
    MachineState {
        Available = "available", Full = "full", Paused = "paused", Closed = "closed", Offline = "offline",
        Draining = "draining", Suspended = "suspended",
    }
}

open_enum! {
    /// The kind of token that a node has accepted.
    AcceptedKind from federation::TokenKind {
        Invitation = "invitation", Reply = "reply", Reconnection = "reconnection",
    }
}

open_enum! {
    /// The state of a partnership.
    Partnership { Active, Silent, On, Suspended, Removed, Left, Planned, Requested, Rejected }
}

open_enum! {
    /// The state of a request for access to a partner's zones.
    Registration from federation::interconnect::Phase { Planned, Registering, Registered, Deregistering, Refused }
}

open_enum! {
    /// Whether this domain shares its zone, or has access to a partner's.
    ZoneState from federation::interconnect::Phase {
        Planned, Registering, Registered, Deregistering, Refused,
    } and { Private, Shared, KeptElsewhere }
}

open_enum! {
    /// The state of a federation.
    FederationPhase from federation::governance::State { Pending, Activated, Failed, Dissolved }
}

open_enum! {
    /// What a proposal would change.
    ProposalKind from rear_proto::governance::Change {
        CreateFederation, AddMember, RemoveMember, DissolveFederation, ChangePolicy, CreateNetwork, DissolveNetwork,
        LeaveNetwork,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn known_values_are_read_and_written_by_their_names() {
        for (state, name) in [(GpuState::Free, "free"), (GpuState::NotOffered, "not-offered")] {
            assert_eq!(json!(state), name);
            assert_eq!(from_value::<GpuState>(json!(name)).unwrap(), state);
        }
        assert_eq!(json!(Phase::from(orchestrator::Phase::Running)), "Running");
    }

    #[test]
    fn a_value_of_another_version_keeps_its_name() {
        let phase: Phase = from_value(json!("Hibernating")).unwrap();
        assert_eq!(phase, Phase::Other("Hibernating".to_owned()));
        assert_eq!(phase.to_string(), "Hibernating");
        assert_eq!(json!(phase), "Hibernating");
        assert!(!phase.has_ended());
    }
}

open_enum! {
    /// Whether a lab's node can manage a member's jobs.
    HandoverState {
        NoLab = "none", Off = "off", Ready = "ready", Unreachable = "unreachable", Refused = "refused",
    }
}
