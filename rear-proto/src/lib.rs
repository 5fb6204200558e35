//! The vocabulary and wire format of REAR: flavours, selectors, contracts, membership and messages.
//!
//! This crate decides nothing and has no clock, socket or disk. Rules that both parties must compute alike are plain
//! functions here: the price of a partition, the partition that covers a need, whether a selector matches, whose
//! signatures make a contract valid.
//!
//! | subject | files |
//! |---|---|
//! | requests and responses between nodes | `message.rs`, `refusal.rs` |
//! | a contract's channel, and the messages in it | `tunnel.rs`, `fabric.rs` |
//! | encoding, and limits on everything that other nodes send | `wire.rs`, `limits.rs` |
//! | signatures | `signed.rs` |
//! | offers | `flavour.rs`, `hosts.rs`, `partition.rs`, `price.rs`, `selector.rs`, `published.rs`, `capacity.rs` |
//! | GPUs | `gpu.rs`, `gpu/filter.rs`, `gpu/price.rs`, `gpu/mig.rs` |
//! | contracts | `contract.rs`, `unused.rs`, `usage.rs`, `lending.rs`, `account.rs` |
//! | workloads | `workload.rs`, `application.rs`, `pod.rs`, `tasks.rs`, `data.rs`, `cause.rs` |
//! | domains and federations | `membership.rs`, `user.rs`, `operator.rs`, `partner.rs`, `governance.rs` |
//! | shared models and files | `library.rs`, `folders.rs` |
//! | stored records | `record.rs` |
//! | types that the agent shares with its host | `local.rs`, `story.rs` |
#![warn(missing_docs)]

pub mod account;
pub mod application;
pub mod burst;
pub mod capacity;
mod cause;
pub mod contract;
pub mod data;
pub mod fabric;
pub mod flavour;
pub mod folders;
pub mod governance;
pub mod gpu;
pub mod hosts;
pub mod lending;
pub mod library;
pub mod limits;
pub mod liqo;
pub mod local;
pub mod membership;
pub mod message;
pub mod operator;
pub mod partition;
pub mod partner;
pub mod pod;
pub mod price;
pub mod published;
pub mod record;
pub mod refusal;
#[cfg(feature = "schema")]
mod schema;
pub mod selector;
pub mod signed;
pub mod story;
pub mod tasks;
pub mod tunnel;
pub mod unused;
pub mod usage;
pub mod user;
pub mod wire;
pub mod workload;

pub use capacity::CapacityDigest;
pub use contract::{Contract, Endorsement, Mode, Order, Purchase, Renewal, RenewalRequest, Reserved};
pub use flavour::{Epoch, Flavour, Kind, Location, Party, Policies, Properties};
pub use message::{Request, RequestMessage, Response, ResponseMessage};
pub use price::{Currency, Money, Period, Price, Rate};
pub use record::{Record, RecordError, Row, Table};
pub use refusal::{Code, Refusal};
pub use selector::{Mismatch, Selector};
pub use signed::{Signable, SignatureError, Signed, Signer};
pub use story::{Action, Step, StepManager, Trace};
