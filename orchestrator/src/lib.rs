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
//! Replicas of one intent are placed all or nothing: the orchestrator purchases nothing before REAR holds capacity for
//! every replica, and deploys nothing before every purchase succeeded. If one replica finds no capacity, the
//! orchestrator releases everything and retries later (`intent_state/waiting.rs`). A provider that limits the orders of one
//! buyer gets them in portions. Once all replicas have had a place, the orchestrator replaces lost ones individually.
//! It doesn't replace replicas that ended by themselves: it releases their capacity and keeps their exit status with
//! the intent (`intent_state/finished.rs`).
//!
//! Intents that find no place wait in one line (`line.rs`). The replicas of a workload with tasks are slots, which open
//! one by one (`intent_state/job.rs`).
//!
//! The orchestrator never talks to other nodes, never counts capacity (REAR does), never starts or stops instances (the
//! Virtual Fabric does), and reads no files: users upload a component's bytes before they submit the intent.

pub mod config;
mod context;
mod intent_state;
mod line;
pub mod local_images;
mod manager;
pub mod messages;
mod record;
pub mod schedules;
pub mod services;
pub mod story;
pub mod survey;
mod tasks;
pub mod view;

pub use config::Config;
pub use intent::{self, Intent, ParseError, Parsed, parse, parse_many, yaml};
pub use manager::{Changes, Destination, Manager};
pub use messages::{Effect, Input};
pub use story::check_story;
pub use view::{IntentView, Need, Phase, page_host};
