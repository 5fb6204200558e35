//! The agent makes a node's decisions: it has all managers, the queue of their inputs and one route table, but no
//! clock, socket or disk.
//!
//! ```text
//!  event ──► queue ──► manager ──► effects ──► route ──┬──► an input for another manager
//!              ▲                                       ├──► a row to store    ┐
//!              └─────────── until it is empty ◄────────┘    an output         ┘ one batch
//! ```
//!
//! One event goes in, the managers run until the queue is empty, and one [`Batch`] comes out: rows to store, and
//! outputs such as messages to send. The host of an [`Agent`] (the daemon, a test or a simulation) must store the rows
//! before it carries out the outputs that make promises ([`Output::promises`]).
//!
//! # How the protocol passes through the agent
//!
//! The agent performs no step of the protocol itself. It carries each message to the manager that does, and that
//! manager's `lib.rs` continues the trail. The route table, `route.rs`, has one function for each manager, such as
//! `route::rear`, which finds the destinations of that manager's effects. `deliver` in `agent.rs` then carries them
//! there. Requests and responses from other nodes enter at `handle_request` and `handle_response` in
//! `agent/requests.rs`.
//!
//! **LIST_FLAVOURS** (`Request::List`) asks other nodes for offers:
//!
//! | node | message | passes through | to |
//! |---|---|---|---|
//! | borrower | `ToRear::Acquire`: a replica needs capacity | `route::orchestrator` | `rear` |
//! | borrower | `ToDiscovery::Discover`: no known offer fits | `route::rear` | `discovery` |
//! | borrower | the request | `route::discovery`, `deliver` | the host, as [`Output::SendRequest`] |
//! | provider | [`Event::Request`] | `handle_request`, which has `federation` authorise it | `discovery` |
//! | provider | `Response::Flavours` | `route::discovery`, `deliver` | the host, as [`Output::Reply`] |
//! | borrower | [`Event::Response`] | `handle_response` | `discovery`, which stores the offers |
//! | borrower | `ToRear::Discovered`: the search is over | `route::discovery` | `rear`, which ranks the offers |
//!
//! The operator's [`Command::Discover`] also starts such a search, through `command_input` in `agent/commands.rs`.
//!
//! **RESERVE_FLAVOUR** (`Request::Reserve`) orders a part of an offer:
//!
//! | node | message | passes through | to |
//! |---|---|---|---|
//! | borrower | `ToContract::Start`: order the best offer | `route::rear` | `contract` |
//! | borrower | the request | `route::contract`, `deliver` | the host, as [`Output::SendRequest`] |
//! | provider | [`Event::Request`] | `handle_request`, which has `federation` authorise it | `contract` |
//! | provider | `ToRear::Reserve`: set the capacity aside | `route::contract` | `rear` |
//! | provider | `ToContract::Granted` or `Denied` | `route::rear` | `contract`, which signs or refuses |
//! | provider | `Response::Contract` or `Reserved` | `route::contract`, `deliver` | the host, as [`Output::Reply`] |
//! | borrower | [`Event::Response`] | `handle_response` | `contract`, which verifies it |
//! | borrower | `ToRear::Signed`, `Held` or `Refused` | `route::contract` | `rear` |
//!
//! The provider's response is a promise, so the host sends it only once the batch's rows are on disk. A supernode that
//! relays the order first asks `discovery` where the order must go (`ToDiscovery::Resolve`). `route::discovery` returns
//! the answer to `contract`, by way of `federation` if the order counts against a partner's quota. After the signature,
//! `contract` has `network` deploy a router, and `rear` has `vfabric` open the peering.
//!
//! # Files
//!
//! | file | purpose |
//! |---|---|
//! | `event.rs`, `command.rs`, `config.rs` | events, outputs and batches; operators' commands; settings |
//! | `agent.rs`, `agent/` | the loop; commands, requests of nodes, clock changes and networks |
//! | `managers.rs`, `input_queue.rs` | the list of managers; their inputs, in an order on which no result depends |
//! | `route.rs` | maps each effect to an input, a row or an output |
//! | `trace.rs` | collects the steps of workflows |
//! | `invariants.rs` | checks for tests and debug builds |
#![warn(missing_docs)]

mod agent;
mod command;
mod config;
mod event;
mod input_queue;
pub mod invariants;
mod managers;
mod route;
mod trace;

pub use agent::Agent;
pub use command::{Command, CommandResponse};
pub use config::Config;
pub use event::{Batch, Event, Output, Watch};
pub use managers::Managers;
pub use rear_proto::local::NodeIdentity as Identity;
