//! The state of an intent or a replica in the words that users see, and the events that have led to that state.

use kernel::{NodeId, Time};

/// The state of an intent or a replica, as one word for users. The variants are ordered by urgency, and an intent has
/// the most urgent condition among its replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Condition {
    /// It was deleted.
    Deleted,
    /// It has no replicas, or was stopped from outside.
    Stopped,
    /// It has succeeded.
    Done,
    /// It runs.
    Running,
    /// It is on its way to running, and nothing has gone wrong.
    #[default]
    Starting,
    /// It has found no place, and goes on looking.
    Waiting,
    /// It has ended or could not start, and gets another try.
    Restarting,
    /// Its provider does not respond.
    Silent,
    /// It has failed permanently.
    Failed,
}

impl Condition {
    /// Returns its name in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Deleted => "deleted",
            Self::Stopped => "stopped",
            Self::Done => "done",
            Self::Running => "running",
            Self::Starting => "starting",
            Self::Waiting => "waiting",
            Self::Restarting => "restarting",
            Self::Silent => "silent",
            Self::Failed => "failed",
        }
    }
}

/// The state of an intent or a replica, for people.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Standing {
    /// The state, as one word.
    pub condition: Condition,
    /// How often its programs have ended and got another try, since the start of this node.
    pub restarts: u32,
    /// The cause that keeps it from running, as a sentence.
    pub problem: Option<String>,
    /// When an intent in the queue gives up.
    pub deadline: Option<Time>,
    /// Whether it waits for a provider that reopens at a known time, or for one that is making room.
    pub expects_capacity: bool,
}

/// An event in the life of an intent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// When the event last occurred.
    pub at: Time,
    /// The replica; `None` for the whole intent.
    pub replica: Option<String>,
    /// What has happened.
    pub change: Change,
    /// How often the event has occurred in a row.
    pub count: u32,
}

kernel::rebase!(Event: at);

/// The content of an [`Event`]. Texts are whole sentences.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// The intent has arrived.
    Submitted,
    /// This node has started again.
    Resumed,
    /// Its user has changed the intent.
    Changed,
    /// A replica has found no place.
    Waiting(String),
    /// A replica has got a place.
    Placed(NodeId),
    /// A replica has got a place at another node than before.
    Moved(NodeId),
    /// A replica runs.
    Started,
    /// A replica has failed, or could not start.
    Ended(String),
    /// A replica has succeeded.
    Done,
    /// A replica has lost its place.
    Lost(String),
    /// The provider of a replica does not respond.
    Silent(NodeId),
    /// The provider of a replica responds again.
    Heard,
    /// The intent has failed permanently.
    Failed(String),
    /// Its user has deleted the intent.
    Deleted,
}
