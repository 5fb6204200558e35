//! The orchestrator covers two of FLUIDOS's managers: the parsing of the Service Handler, and the Node Orchestrator. It
//! translates intents, decides where each replica runs, and keeps looking for a place as long as the intent lives.
//!
//! ```text
//!   YAML text ─ parse ─► Intent ─ Submit ─► one request for each replica
//!
//!   Waiting ─► LookingUp ─┬─ capacity here ─────────────────────────────────► Placed ─► Deployed
//!      ▲                  └─ none ─► Acquiring ─┬─ agreed directly ──────────►  ▲          │
//!      │                             (REAR)     └─ Held ─ all held ──► Buying ──┘          │
//!      └──────────────────────── ended, or no capacity for now ◄───────────────────────────┘
//! ```
//!
//! A replica's *place* is the capacity that it runs on: an allocation on this node, or a contract with another node.
//!
//! Replicas of one intent are placed all or nothing: the orchestrator purchases nothing before REAR holds capacity for
//! every replica, and deploys nothing before every purchase succeeded. If one replica finds no capacity, the
//! orchestrator releases everything and retries later (`replica/search/waiting.rs`). If a provider limits the orders of
//! one borrower, the orchestrator sends its orders in portions. Once all replicas have had a place, the orchestrator
//! replaces lost replicas individually. It doesn't replace replicas that ended by themselves: it releases their
//! capacity and keeps their exit status with the intent (`replica/lifecycle/finished.rs`).
//!
//! # Its part in the protocol
//!
//! The orchestrator sends no message to another node. It performs the borrower's first and last steps: it decides when a
//! replica needs capacity, and deploys the replica once the capacity has been bought. The manager `rear` does the steps
//! in between. Its responses arrive at `Manager::handle_message` in `manager.rs`.
//!
//! - **LIST_FLAVOURS** is sent by the crate `discovery`, when `rear` needs offers. `Placer::request_capacity` in
//!   `replica/search/placing.rs` first asks `rear` for room on this node. If there is none, `Placer::looked_up` in
//!   `replica/search/responses.rs` then calls `ReplicaSet::request_remote` in `replica/search/placing.rs`. That
//!   function emits `ToRear::Acquire`, with the selector that the offers must match.
//! - **RESERVE_FLAVOUR** is sent by the crate `contract`, for the offer that `rear` has chosen. The mode in the same
//!   `ToRear::Acquire` says whether the provider should agree to a contract at once, or only hold the capacity.
//!   `Placer::held` in `replica/search/responses.rs` notes each hold, and `Placer::advance` in
//!   `replica/search/placing.rs` emits `ToRear::Purchase` once all replicas have one. The signed contract arrives at
//!   `Placer::acquired` in `replica/search/responses.rs`, and `ReplicaSet::deploy` in `replica/search/placing.rs` hands
//!   the workload to `vfabric`.
//!
//! # Modules
//!
//! | module | state | subject |
//! |---|---|---|
//! | `manager` | `Manager` | all intents; passes each input to the intent that it concerns; queries |
//! | `intent_state` | `IntentState` | holds the parts below, and handles the events that concern several of them |
//! | `replica` | `Replica`, `ReplicaSet` and its parts, `Placer` | placement, deployment, failover, data and endings |
//! | `rollout` | `Rollout`, `Submissions` | updates, scaling, stopping and starting |
//! | `batch` | `Batch`, `Slot` | the tasks of a job, and the slots that run them |
//! | `queue` | `Line`, `QueueEntry` | the order and the deadlines of waiting intents; `survey` explains their wait |
//! | `endpoints` | `Endpoints` | local addresses, and the names by which workloads reach each other |
//! | `copies` | `Copies` | the attempts to copy volumes for a move or a restore, and their retries |
//! | `job_ends` | `JobEnds` | the ends of jobs that are still to be announced |
//! | `accounts` | `Accounts` | the accounts at used services |
//! | `schedules`, `schedule_times` | `ScheduleTimes` | recurring runs |
//! | `record` | | the rows on disk |
//! | `view`, `volumes`, `story` | | what users see; the steps of a workflow |
//!
//! The model of an intent, and the [policy](intent::Policy) for each kind of replica, are in the crate [`intent`].
//!
//! The orchestrator never talks to other nodes, never counts capacity (REAR does), never starts or stops instances (the
//! Virtual Fabric does), and reads no files: users upload a component's bytes before they submit the intent.

mod accounts;
mod batch;
pub mod build_architectures;
pub mod config;
mod context;
mod copies;
mod endpoints;
mod home;
mod intent_state;
pub mod job_ends;
pub mod job_providers;
pub mod local_images;
mod manager;
pub mod messages;
mod queue;
mod record;
mod replica;
mod rollout;
mod schedule_times;
pub mod schedules;
pub mod services;
pub mod story;
pub mod survey;
pub mod view;
pub mod volumes;

pub use config::Config;
pub use intent::{self, Intent, ParseError, Parsed, parse, parse_many, yaml};
pub use manager::{Changes, Destination, Manager, Stored, UserChanges};
pub use messages::{Effect, Input};
pub use story::check_story;
pub use view::{IntentView, Need, Phase, page_host};
