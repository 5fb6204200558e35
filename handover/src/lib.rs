//! The hand-over manager: a member's copy of the jobs that its user has at the lab's node.
//!
//! ```text
//!  member ── its Mark ──► lab's node ── the jobs that have changed since, or all of them, and a new Mark ──► member
//! ```
//! The copy lets a laptop list its jobs and resolve their names while the lab's node is out of reach. It is also the only trace of a
//! job that the lab's node has lost in a restore from a backup.
//!
//! The manager sends nothing itself: the daemon calls the API of the lab's node, and reports each response. It has no part in buying
//! capacity.
//!
//! | file | contents |
//! |---|---|
//! | `mark.rs` | the position of a copy in the history of the lab's node |
//! | `manager.rs`, `messages.rs` | responses, and the rows that they change |

mod manager;
mod mark;
mod messages;
#[cfg(test)]
mod tests;

pub use manager::Manager;
pub use mark::{Mark, Origin};
pub use messages::{Command, Effect, Input, Job, Stage, Update};
