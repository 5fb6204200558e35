//! The local API, defined once: its calls, the responses of the daemon, and the bodies of requests.
//!
//! The daemon writes these structs, and all its clients read them. Names, positions and absence of fields are a stable
//! interface:
//! - Responses ignore unknown fields, so that a command that follows a job outlasts an upgrade of its daemon. Bodies reject
//!   them: a misspelt option must not be ignored.
//! - An `Option` without a value is `null`, unless its field is documented as left out.
//! - Enumerations accept unknown values for the same reason. Declare one in `enums.rs` if code makes decisions on it, and use
//!   [`EnumValue`] if it is only printed.
//!
//! | file | contents |
//! |---|---|
//! | `routes.rs` | every call, with its method, path, scope and types |
//! | `amounts.rs` | amounts of resources, and prices |
//! | `status.rs`, `peers.rs`, `members.rs`, `overview.rs` | this node, connected nodes, nodes of its domain, and its borrowers |
//! | `flavours.rs`, `discover.rs`, `machines.rs` | own and foreign offers; search results; usable machines |
//! | `deals.rs`, `reservations.rs`, `contracts.rs`, `allocations.rs`, `routers.rs`, `ratings.rs` | agreements and their resources |
//! | `intents.rs`, `explain.rs`, `logs.rs` | users' workloads, the reasons for their state, and their output |
//! | `ps.rs` | running workloads, with their owners and their usage |
//! | `services.rs` | the services of an application, and their ports |
//! | `volumes.rs` | volumes and their backups |
//! | `jobs.rs`, `tasks.rs`, `records.rs` | tasks, their results, and what made these |
//! | `partners.rs`, `federator.rs`, `zones.rs`, `subscriptions.rs`, `federations.rs` | other domains |
//! | `loans.rs`, `lending.rs` | who borrows a machine; when it is lent |
//! | `pools.rs`, `receipts.rs` | groups of domains; signed usage |
//! | `usage.rs`, `domain.rs` | the use of capacity over time; the capacity of the whole domain |
//! | `accounting.rs` | hours and costs |
//! | `gpus.rs` | GPUs, with their use and their faults |
//! | `library.rs` | models, images and other files |
//! | `tokens.rs`, `sessions.rs` | rights, and how a browser gets them |
//! | `users.rs`, `lab.rs` | users and their limits; who manages a member's jobs |
//! | `queue.rs`, `lab_figures.rs` | everybody's running and waiting work; what a member shows of its lab |
//! | `process.rs` | the daemon's process |
//! | `versions.rs` | nodes whose version can't work with this one |
//! | `enums.rs`, `open_enum.rs` | phases, states and other enumerations; the macro that declares them |
//! | `names.rs` | the names by which users know nodes |
//! | `rows.rs` | the key and the state of each kind of row |
//! | `volatile.rs` | the mark of ages, and of other fields that change by themselves |
//! | `doctor.rs`, `problem.rs` | results of checks; errors |
#![warn(missing_docs)]

mod accounting;
mod allocations;
mod amounts;
mod contracts;
mod deals;
mod discover;
mod doctor;
mod domain;
mod enums;
mod evictions;
mod explain;
mod federations;
mod federator;
mod flavours;
mod gpus;
mod intents;
mod jobs;
mod lab;
mod lab_figures;
mod lending;
mod library;
mod loans;
mod logs;
mod machines;
mod members;
pub mod names;
mod open_enum;
mod overview;
mod partners;
mod peers;
mod pools;
mod problem;
mod process;
mod ps;
mod queue;
mod ratings;
mod receipts;
mod records;
mod reservations;
mod routers;
pub mod routes;
mod rows;
mod services;
mod sessions;
mod status;
mod subscriptions;
mod tasks;
mod tokens;
mod usage;
mod users;
mod versions;
pub mod volatile;
mod volumes;
mod zones;

use std::borrow::Cow;

use kernel::Span;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use accounting::{UsageQuery, UsageSum};
pub use allocations::{Allocation, KeptAllocation};
pub use amounts::{Amounts, AmountsBody, Price, Rate};
pub use contracts::{Contract, Renewed};
pub use deals::{ArchiveBody, Deal, DrainBody, ReleaseBody};
pub use discover::{Candidate, DiscoverBody, Discovered, ExcludedOffer, ReportedOffer};
pub use doctor::{Check, Checkup, Outcome};
pub use domain::{DomainNode, DomainQuery, WholeDomain};
pub use enums::{
    AcceptedKind, AllocationKind, AllocationStatus, Condition, ContractState, EngineState, FailureCause,
    FederationPhase, FlavourKind, GpuFault, GpuState, GpuVendor, HandoverState, LabState, LoanDirection, LoanState,
    LogStream, MachineState, NodeRole, Partnership, PathKind, PeerRealm, Phase, PortProtocol, ProposalKind,
    Registration, ReplicaStatus, ReservationState, RunState, ServiceRoute, VolumeState, ZoneState,
};
pub use evictions::{EvictBody, Eviction};
pub use explain::{ExplainedWorkload, Explanation, FailedCondition, MatchingOffer, TrafficPath};
pub use federation::WarningKind;
pub use federations::{
    CreateFederationBody, Federation, FederationDeleted, FederationMember, FederationNetwork, FormerMember, Proposal,
    ProposeBody, Proposed, SignedDecision, StatuteBody, VoteBody,
};
pub use federator::{Federator, FederatorBody, OwnFederator, Secret};
pub use flavours::{Aggregatable, Characteristics, Flavour, Location, OfferBody, Partitionable, Policies, Properties};
pub use gpus::{Gpu, GpuReadings, ReplicaGpu};
pub use intents::{
    Address, ApplicationBody, Applied, Consequences, CreateQuery, Created, DataExpiry, DeleteQuery, Endpoint, Intent,
    IntentEvent, KeptData, MoveBody, Phases, PlannedWorkload, ScaleBody, Schedule, ServiceNames, Silent, Step,
    SubmitBody, SubmitQuery, Submitted, SubmittedIntent, Uploaded, Workload,
};
pub use jobs::{
    ArchivedFile, ArchivedFiles, Checkpoint, FailedTask, Failure, FetchedBody, FileCount, InputBody, JobInput,
    Position, ResultArchive, Results, RetryBody, RunningTask, ScatteredInput, ShellOptions, SlotPrice, StoredResults,
    TaskOutput, TaskResult, TaskUsage, Tasks,
};
pub use lab::{LAB_PREFIX, Lab, LabJobs};
pub use lab_figures::{HereQuery, LabSummary, StatusQuery};
pub use lending::{Guest, LendingStatus, LendingTermsBody, PauseBody};
pub use library::{
    Architectures, CheckRevisionBody, DeleteFoldersBody, Fetched, FileAttributes, FolderBody, FolderParts,
    FoldersDeleted, FollowLibraryBody, ImportBody, KeptFolder, LibraryFile, LibraryLogin, LibraryRoom,
    LibrarySubscription, LocalImages, LocalImagesBody, PublishBody, Revision, RevisionBody, RoomBody, ShareItemBody,
    StoredFolder, TreeBase, TreeBaseBody, TreeBody, UploadBody, UploadProgress,
};
pub use loans::{
    BorrowBody, EndLoanBody, InvitationReply, Lent, Loan, LoanBody, LoanEnded, LoanLimit, LoanStatus, Reconnection,
    TokenAccepted,
};
pub use logs::{LogLine, Logs};
pub use machines::{Machine, retention_notice};
pub use members::{InviteBody, Invited, Member, RejoinBody, Removed, RevokeBody};
pub use overview::{HostedWorkload, Map, MapDomain, MapNode, VirtualNode};
pub use partners::{
    AcceptBody, ApproveBody, CertificateBody, IntroducedDomain, LabAction, LabQuery, ListedPartner, Obstacle, Partner,
    PartnerInviteBody, PartnerInvited, PartnerRemoved, PartnershipRequest, PlanBody, Pong, Registrations, RequestBody,
    SecretBody, Supernode, replaced_invitation,
};
pub use peers::{Connection, Peer, Reachability};
pub use pools::{FormerLab, Pool, PoolBody, PoolInvitation, PoolInvitationBody, PoolLab, PoolRemoval};
pub use problem::{ApiError, LAB_REFUSES, LAB_UNREACHABLE, STOPPING};
pub use process::{DaemonProcess, VERSION_HEADER};
pub use ps::{RunningWorkload, StoredWorkload};
pub use queue::QueueEntry;
pub use ratings::Rating;
pub use receipts::{Receipt, ReceiptQuery, ReceiptSide, SignedHours, SignedUse, UsageSigned};
pub use records::{
    InputVersion, JobOrigin, JobRecord, RecordBody, RecordStatus, RecordedMount, RecordedPackages, TaskRuns, ValueList,
};
pub use reservations::{Reservation, ReserveBody};
pub use routers::Router;
pub use rows::Row;
pub use services::{IntentService, IntentServices, PortBody, PublishedPort, Restarted, ServicePath};
pub use sessions::{ExchangeBody, ResumeBody, Session, SessionBody, SessionCode};
pub use status::{
    ClusterStatus, Domain, DuplicateNode, FederationState, NamedIntent, PeerSupernode, Status, UnfinishedJob, Warning,
};
pub use subscriptions::{Changes, SubscribeBody, Subscription, SubscriptionChanged};
pub use tasks::{OutputTail, TaskDetails, TaskPage, TaskStatus};
pub use tokens::{NewToken, Revoked, Scope, Token, TokenBody};
pub use usage::{Capacity, Lending, NodePoint, ReplicaUsage, Usage, UsagePoint};
pub use users::{User, UserRemoved};
pub use versions::{IncompatiblePeer, OtherVersion, StrandedIntent};
pub use volumes::{
    ApplicationBackups, Backup, BackupBody, CopyProgress, HostedVolume, LocalMount, ResizeBody, VOLUME_PROTOCOL,
    Volume, VolumeMount,
};
pub use zones::{
    FederationShareBody, Limits, OfferedZone, OwnZone, PartnerBody, ShareBody, Zone, ZoneBody, ZoneFederation,
    ZoneMembers, ZoneUser,
};

/// A value of an enumeration that is only printed, such as `hour`. Not an enum, since a newer daemon may have more values.
pub type EnumValue = Cow<'static, str>;

/// The response to a change. If the change affects a partner, the response says whether that partner has confirmed it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Done {
    /// Whether the partner has confirmed the change; while `false`, the daemon keeps notifying the partner.
    pub done: bool,
    /// Why the partner has not confirmed the change yet; left out once it has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// A warning that the change may not have the expected effect, for example because there is no zone to share yet;
    /// left out if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// The default lifetime of tokens and contracts.
const fn an_hour() -> Span {
    Span::secs(3600)
}

#[cfg(test)]
mod tests;
