//! The inputs and effects of the manager.

use kernel::{IntentId, Ticket};
use rear_proto::Row;
use serde::{Deserialize, Serialize};

use crate::mark::Mark;

/// A command, with the caller that waits for its response.
#[derive(Debug, Clone)]
pub struct Input {
    pub ticket: Ticket,
    pub command: Command,
}

/// A report of the daemon, or a command of the user.
#[derive(Debug, Clone)]
pub enum Command {
    /// The lab's node has responded.
    Update(Update),
    /// The lab's node can't be reached, or refuses this member, as this sentence explains.
    Fail(String),
    /// Remove a lost job.
    Forget(IntentId),
}

/// A response of the lab's node. Responses may overtake each other.
#[derive(Debug, Clone)]
pub struct Update {
    /// The mark in the request.
    pub after: Option<Mark>,
    pub mark: Mark,
    /// Whether `jobs` has all jobs of the user, instead of those that have changed.
    pub is_whole: bool,
    pub jobs: Vec<Job>,
    /// The jobs that the lab's node has dropped.
    pub gone: Vec<IntentId>,
}

/// A job at the lab's node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job {
    pub id: IntentId,
    pub stage: Stage,
    /// Its entry in the API's list, as JSON.
    pub entry: String,
}

/// What a user still expects of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    /// It waits or runs.
    Live,
    /// It has ended with results that nobody has fetched.
    Unfetched,
    /// It has ended, and its user has all results.
    Fetched,
    Deleted,
    /// It was live or unfetched, and the lab's node was then restored from a backup without it.
    Lost,
}

/// An effect.
#[derive(Debug, Clone)]
pub enum Effect {
    /// Responds to a command.
    Respond(Ticket),
    /// Stores or deletes a row.
    Keep(Row),
    /// Tells watchers that a job has changed.
    Changed(IntentId),
}
