//! Messages between the managers of one node. They never leave the node.
//!
//! They have a crate of their own because managers don't depend on each other. Each manager has one enum of all messages that
//! the other managers can send it, in the file of its name. A sender's effect carries such a message unchanged, and so
//! does the receiver's input. The other files define the types inside these messages:
//!
//! - `partners.rs`: partners, with their zones and quotas
//! - `offers.rs`: searches, and how orders are routed
//! - `buying.rs`: orders and bought contracts
//! - `ability.rs`: what a provider can do
//! - `data.rs`: data that outlasts a workload
//! - `lending.rs`: guests on a lent machine
//! - `usage.rs`: the monthly sums that partners sign
//! - `engine.rs`: the state of the container engine
//!
//! Types that the host of an agent also sees are in [`rear_proto::local`].

mod ability;
pub mod allocations;
mod buying;
mod cluster;
mod contract;
mod data;
mod discovery;
mod engine;
mod federation;
pub mod hours;
mod lending;
mod network;
mod offers;
mod orchestrator;
mod partners;
mod rear;
mod replicas;
mod usage;
mod vfabric;
pub mod withheld_gpus;

pub use ability::Ability;
pub use buying::{BoughtContract, FoundContract, OrderPlan, Outlook, Preferences, Reservation, SearchOptions, Site};
pub use cluster::{CLUSTER_PROPERTY, ClusterId, Together};
pub use contract::ToContract;
pub use data::{DataPlace, DiskUse, LeftData, RemoteData};
pub use discovery::ToDiscovery;
pub use engine::EngineState;
pub use federation::ToFederation;
pub use lending::{COLLECTOR_CPU, COLLECTOR_MEMORY, Notice, OutsideUse, is_storage_only};
pub use network::ToNetwork;
pub use offers::{NextHop, OfferQuery, OrderRoute, PeerOutcome};
pub use orchestrator::ToOrchestrator;
pub use partners::{Borrower, LoanPhase, OpenZone, Partner, QuotaOrder, Share, ZoneTerms};
pub use rear::ToRear;
pub use rear_proto::{
    contract::{DataLabel, Holder},
    usage::{Hours, Month, MonthlyUse},
    user::Roster,
};
pub use rear_proto::{
    data::{DataTerms, Keep},
    workload::{Deployment, Program, Purpose},
};
pub use replicas::{RemoteReplica, ServedPort, ServedPorts};
pub use usage::PartnerUsage;
pub use vfabric::ToVfabric;
