//! Messages between the managers of one node. They never leave the node.
//!
//! They are in this crate because managers don't depend on each other. Each manager has one enum of all messages that
//! the other managers can send it, in the file of its name. A sender's effect carries such a message unchanged, and so
//! does the receiver's input. The other files define the types inside these messages:
//!
//! - `domains.rs`: this node's identity, and the callers of its services
//! - `zones.rs`: zones and quotas of partners
//! - `offers.rs`: candidates, and how orders are routed
//! - `buying.rs`: orders and bought contracts
//! - `running.rs`: where workloads run

mod buying;
mod contract;
mod discovery;
mod domains;
mod federation;
mod network;
mod offers;
mod orchestrator;
mod rear;
mod running;
mod vfabric;
mod zones;

pub use crate::renamed::local::*;
pub use buying::{BoughtContract, FoundContract, OrderPlan, Side};
pub use contract::ToContract;
pub use discovery::{PathNews, ToDiscovery};
pub use domains::{Caller, DomainSecret, NodeIdentity, Partner, Realm};
pub use federation::ToFederation;
pub use network::ToNetwork;
pub use offers::{Candidate, NextHop, OfferQuery, OrderRoute, PeerOutcome};
pub use orchestrator::ToOrchestrator;
pub use rear::ToRear;
pub use running::{DataPlace, DataTerms, Keep, LocalPort, Placement, RemoteData};
pub use vfabric::ToVfabric;
pub use zones::{OpenZone, QuotaOrder, ZoneTerms};
