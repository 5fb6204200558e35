//! The REAR Manager: accounts for this node's capacity, and obtains capacity elsewhere for the orchestrator's requests.
//!
//! The manager decides how much of this node's own flavours is granted, with one function for all uses; which candidate
//! to try and when to give up; and how each peer is rated. It never contacts other nodes itself (Discovery and Contract
//! do), signs nothing, and knows neither workloads nor channels. It has no clock, socket or disk.
//!
//! # Steps of the protocol
//!
//! **LIST_FLAVOURS** is sent and answered by the crate `discovery`. This manager supplies the flavours, and uses the
//! results:
//!
//! - At a provider, `announce` in `capacity/announcing.rs` gives Discovery each own flavour whenever the flavour
//!   changes, with the capacity that is still available.
//! - At a buyer, `acquire` in `buying/searching.rs` looks for candidates in Discovery's index. If no candidate is left,
//!   `try_next` in the same file has Discovery ask other nodes. `found` receives the candidates, and `rank` in
//!   `rank.rs` decides their order.
//!
//! **RESERVE_FLAVOUR** is sent, answered and signed by the crate `contract`. This manager decides what to order, and
//! whether to grant an order:
//!
//! - At a buyer, `order` in `buying/searching.rs` has Contract order the best candidate. The outcome arrives at `held`
//!   or `refused` in the same file, or at `signed` in `buying/peering.rs`.
//! - At a provider, `reserve` in `selling.rs` handles the order, and `take` in `capacity/granting.rs` checks the order
//!   and sets the capacity aside.
//! - At a supernode that relays the order, `forward` in `selling.rs` records an allocation that takes no capacity.
//!
//! After the signature, the buyer records the capacity as a *virtual node*, and has the Virtual Fabric open the
//! *peering*, its channel to the provider (`signed` in `buying/peering.rs`). Each side then activates its allocation
//! (`peered` in `buying/peering.rs` and in `selling.rs`). When the contract ends, `close` in `selling.rs` has the
//! workloads removed, and `cleared` in `manager/endings.rs` frees the capacity.
//!
//! ```text
//!                       ┌───────────────────────── rear ─────────────────────────┐
//!   orchestrator ─────► │ LookUp ───────────────► capacity ◄──── Reserve, Close  │ ◄──── Contract (as a seller)
//!        ▲              │ forward ◄────────────────────────────── Forward, Close │ ◄──── Contract (as a relay)
//!        │              │                            │ OwnChanged                │
//!        │              │ Acquire ─ Find ────────────┼────────────────────────►  │ ────► Discovery
//!        │              │    rank ◄─ Found, Discovered ◄──────────────────────── │ ◄────
//!        │              │    │ Start ────────────────────────────────────────►   │ ────► Contract (as a buyer)
//!        │              │    ▼                                                   │
//!        │              │ virtual node ◄─ Signed ◄────────────────────────────── │ ◄────
//!        │              │    │ Peer, Clear ──────────────────────────────────►   │ ────► Virtual Fabric
//!        └── Ready ──── │    ▼ Peered, Cleared ◄──────────────────────────────── │ ◄────
//!                       └────────────────────────────────────────────────────────┘
//! ```
//!
//! # Words
//!
//! | word | meaning |
//! |---|---|
//! | owner of a machine | a node of the machine's own domain, as opposed to a *borrower*, which is another domain |
//! | guest | a sale to a borrower that the provider may end after a *notice*; a sale without a notice is *firm* |
//! | hold | capacity that a seller has set aside for an order, before there is a contract |
//! | slot | an allocation that runs the tasks of a job, one after another |
//! | collector | a small worker that only hands over the results that a slot has left behind |
//! | standby order | an order that asks a full provider to make room, and that the buyer repeats while it waits |
//! | turn | the handover of slots, between two tasks, to a borrower or a user that holds less |
//! | origin of a request | a key that identifies the request's replica, even across restarts |
//! | origin of an offer | an id that all paths to the same capacity share, whichever node shows the offer |
//!
//! Branches under `Bug::is_active` are deliberate mistakes that the simulations must detect.
//! Shipped builds never take them.
//!
//! # Parts
//!
//! The manager dispatches the inputs to four parts. Each owns its state, and gets the parts that it uses as arguments:
//!
//! ```text
//! Seller ──► Custodian ──► Capacity ◄── Buyer
//! ```
//!
//! | part | subject | files |
//! |---|---|---|
//! | `capacity/` | allocations, and the only functions that take and free capacity | `allocations.rs`, `granting.rs` |
//! | | this node's offers, its GPUs and its container engine | `offers.rs`, `engine.rs`, `announcing.rs` |
//! | | what the lending terms and the owner's outside programs leave for guests | `terms.rs` |
//! | | room that is kept for waiting orders; turns and notices | `queue.rs`, `reviewing.rs` |
//! | | storage and CPU beyond a reservation | `storage.rs`, `spare_cpu.rs`, `usage.rs` |
//! | | orders for which a cluster has had no room | `shortfalls.rs` |
//! | `custody/` | keeping data after a contract, also after an upgrade or a restore | `recovery.rs` |
//! | `selling/` | sold and relayed allocations, and ending them early | `ending.rs`, `evictions.rs`, `gpu_faults.rs` |
//! | `buying/` | from a selector to a signed contract and a virtual node | `searching.rs`, `peering.rs` |
//! | | requests for this node's own capacity | `local.rs` |
//! | | asking full providers to make room | `standing_by.rs`, `waitlists.rs` |
//! | | a search's attempts, and why it found no capacity | `request.rs` |
//! | | choosing between sellers, and recording their failures | `sellers.rs`, `setbacks.rs` |
//! | | the operator's orders | `operator_orders.rs` |
//!
//! The other files define records and rules that the parts use:
//!
//! | subject | files |
//! |---|---|
//! | allocations | `allocation.rs` |
//! | the operator's offers, and the endpoints of offered services | `offer.rs`, `offer/file.rs`, `offer/access.rs` |
//! | notice, lending hours and pause | `lending.rs`, `hours.rs` |
//! | which guests make room, and for whom | `preemption.rs` |
//! | ranking candidates, rating peers | `rank.rs`, `rating.rs` |

mod allocation;
mod buying;
mod capacity;
mod conditions;
mod config;
mod custody;
mod drain;
pub mod gpus;
mod hours;
mod lending;
mod manager;
mod max_price;
pub mod messages;
pub mod offer;
mod preemption;
mod rank;
mod rating;
mod selling;

#[cfg(test)]
mod tests;

pub use allocation::{Allocation, Custody, Expiry, Guest, KeptData, Role, Status, Tenure};
pub use buying::Choice;
pub use capacity::{Account, Excess, StandbyOrder, configured_offers};
pub use conditions::conditions;
pub use config::{Config, Weights};
pub use drain::DRAIN_KEY;
pub use hours::{BadHours, Hours};
pub use lending::{
    DEFAULT_NOTICE, FIRM_PROPERTY, KEEP_DATA_PROPERTY, LENDING_KEY, Lending, LendingChange, MAX_NOTICE, Pause,
};
pub use manager::Manager;
pub use manager_messages::{ClusterId, EngineState, Notice, OutsideUse};
pub use max_price::MaxPrice;
pub use messages::{Effect, EvictionCommand, EvictionOrder, Input};
pub use rank::{Ranked, Why};
pub use rating::Rating;
pub use selling::{EVICTION_PREFIX, Eviction};
