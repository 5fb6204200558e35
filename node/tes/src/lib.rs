//! Serves GA4GH's Task Execution Service (TES) 1.1 to the workflow engines on the user's machine. Each task becomes a job.
//!
//! ```text
//! engine ── POST ──► store ──► runner ── inputs and a script ──► job
//!        ◄── GET ──        ◄──        ◄── exit codes, outputs ──
//! ```
//!
//! | file | purpose |
//! |---|---|
//! | `server.rs`, `http.rs` | starts the server; answers its requests |
//! | `endpoint.rs`, `engines.rs` | its port and its token; the engines' configuration |
//! | `task.rs`, `request.rs` | the types of the specification; reads a new task |
//! | `store.rs` | keeps the tasks on disk |
//! | `runner.rs` | takes each task from its submission to its end |
//! | `transfers.rs`, `notes.rs` | limits the uploads and downloads; collects the system log |
//! | `job.rs`, `script.rs` | the job for a task; the program in its container |
//! | `result.rs`, `ending.rs` | reads the archive of the job; decides how the task has ended |
//! | `delivery.rs`, `pattern.rs` | writes the outputs; their wildcards |
//! | `folders.rs` | keeps all paths inside the folders that the user has named |

mod delivery;
mod ending;
mod endpoint;
pub mod engines;
mod folders;
mod http;
mod job;
mod notes;
mod pattern;
mod request;
mod result;
mod runner;
mod script;
mod server;
mod store;
mod task;
mod transfers;

pub use self::{endpoint::Endpoint, folders::Folders, job::Settings, server::Server};
