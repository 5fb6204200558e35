//! Works on the user's files and talks to a daemon. It never prints: a [`Reporter`] gets its progress as events.
//!
//! | file | purpose |
//! |---|---|
//! | `connection.rs` | sends requests for the [`routes`] to a daemon |
//! | `events.rs`, `wait.rs`, `error.rs` | progress; waiting; the errors that callers tell apart |
//! | `submission.rs` | plans and submits every kind of workload |
//! | `intents.rs` | finds workloads, and waits for their changes |
//! | `handover.rs` | chooses the node that looks after a job: this one, or its lab's |
//! | `packing.rs`, `stamps.rs` | finds the files of inputs and mounts, and uploads them; notices their changes |
//! | `packages.rs`, `local_images.rs`, `logins.rs` | the packages, images and registry logins that workloads need |
//! | `library.rs` | publishes and fetches revisions |
//! | `jobs.rs` | sends the input of a job, follows it, and writes its results |
//! | `volumes.rs`, `cp.rs` | copies volumes and mounts; copies files from and to containers |
//! | `delivery.rs` | writes a provider's files into the user's folders |
//! | `state.rs` | the folder for what commands remember |
//! | `text.rs`, `names.rs` | values in messages; the names of nodes |

mod connection;
pub mod cp;
mod delivery;
pub mod error;
pub mod events;
pub mod handover;
pub mod intents;
pub mod jobs;
pub mod library;
pub mod local_images;
pub mod logins;
pub mod names;
pub mod packages;
pub mod packing;
mod stamps;
pub mod state;
pub mod submission;
pub mod text;
pub mod volumes;
pub mod wait;

pub use connection::{
    Client, Endpoint, Locator,
    patient::PatientClient,
    reply::{Json, Reply, read},
};
pub use daemon_schema::routes;
pub use events::Reporter;
pub use submission::Submission;
