//! The agent's tables as the JSON of the API, for the API itself, for metrics, for clusters and for other nodes of the domain.
//!
//! | subject | files |
//! |---|---|
//! | tables as JSON | `tables.rs`, `jobs.rs`, `ps.rs`, `queue.rs`, `federations.rs`, `gpus.rs`, `volumes.rs`, `page.rs` |
//! | the tables that sled holds | `listings.rs`, `stored_listings.rs` |
//! | events of intents, and what commands would do to their data | `events.rs`, `consequences.rs` |
//! | warnings | `warnings.rs`, `kept.rs`, `lost_access.rs`, `servers.rs`, `versions.rs` |
//! | capacity | `capacity.rs`, `survey.rs`, `machines.rs`, `lending.rs` |
//! | other domains, and what a supernode tells its members about them | `partners.rs`, `loans.rs`, `pools.rs`, `labs.rs`, `report.rs` |
//! | the log's lines about members, contracts and jobs | `activity_log.rs` |
//! | hours and costs | `accounting.rs` |
//! | names and addresses of other nodes | `providers.rs`, `connections.rs` |

pub mod accounting;
pub mod activity_log;
pub mod capacity;
pub mod connections;
pub mod consequences;
pub mod events;
pub mod federations;
pub mod gpus;
pub mod jobs;
mod kept;
pub mod labs;
pub mod lending;
pub mod listings;
pub mod loans;
pub mod lost_access;
pub mod machines;
pub mod page;
pub mod partners;
pub mod pools;
pub mod ports;
pub mod providers;
pub mod ps;
pub mod queue;
pub mod report;
pub mod servers;
pub mod stored_listings;
pub mod survey;
pub mod tables;
pub mod versions;
pub mod volumes;
pub mod warnings;
