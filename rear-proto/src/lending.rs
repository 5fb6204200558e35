//! Lending with a notice: the terms that offers and contracts state, and standby orders.
//!
//! A *guest* is a workload of another domain. Its *notice* is the time that it gets before the provider ends its contract. A
//! *standby order* doesn't fit yet, and asks the provider to make room.

use kernel::{Resources, Span, Time};
use serde::{Deserialize, Serialize};

use crate::refusal::{Code, Refusal};

/// A standby order lapses this long after its last repeat. Repeats are at most 30 s apart, so a lost one does no harm.
pub const STANDBY_TIMEOUT: Span = Span::secs(90);

/// The reason why guests have to leave.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum NoticeCause {
    /// A workload of the machine's own domain needs the room.
    Owner,
    /// The owner has paused lending.
    Pause,
    /// The lending hours are over.
    Hours,
    /// Programs outside Tombolo need the room.
    OutsideUse,
    /// It is another borrower's turn.
    Turn,
}

impl NoticeCause {
    /// Returns whether somebody is waiting for the guests to leave. The lending hours end at a fixed time, so nobody
    /// gains if a guest leaves earlier.
    pub const fn is_urgent(self) -> bool {
        match self {
            Self::Owner | Self::Pause | Self::OutsideUse | Self::Turn => true,
            Self::Hours => false,
        }
    }

    /// Returns its name in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Owner => "Owner",
            Self::Pause => "Pause",
            Self::Hours => "Hours",
            Self::OutsideUse => "OutsideUse",
            Self::Turn => "Turn",
        }
    }

    /// Returns the explanation that a borrower reads.
    pub const fn sentence(self) -> &'static str {
        match self {
            Self::Owner => "the owner needs the machine",
            Self::Pause => "the owner has paused lending",
            Self::Hours => "the lending hours are over",
            Self::OutsideUse => "the owner's programs are using the machine",
            Self::Turn => "it is another borrower's turn",
        }
    }
}

/// A period in which a machine takes no guests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Closed {
    /// The reason.
    pub cause: NoticeCause,
    /// Its end by the provider's clock, if that is known.
    pub until: Option<Time>,
}

impl Closed {
    /// Creates a period.
    pub const fn new(cause: NoticeCause, until: Option<Time>) -> Self {
        Self { cause, until }
    }

    /// Tells a borrower why, and for how long, a provider lends nothing.
    pub fn sentence(self, provider: &str, now: Time) -> String {
        let state =
            if self.cause == NoticeCause::Hours { "is outside its lending hours" } else { "has paused lending" };
        let left = self.until.map(|until| Span::secs(now.until(until).as_secs().div_ceil(60).max(1) * 60).rounded());
        format!("{provider} {state}{}", left.map_or_else(String::new, |left| format!(" for another {left}")))
    }
}

/// What an offer says about its guests. The default describes an offer with firm contracts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct LendingTerms {
    /// The notice that new guests get; `None` if their contracts are firm.
    pub notice: Option<Span>,
    /// The amounts that guests with a notice hold.
    pub preemptible: Resources,
    /// The amounts that jobs hold, and could hand over to another user of their own domain.
    pub slots: Resources,
    /// When the newest of these guests arrived. Other domains don't see it.
    pub youngest: Option<Time>,
    /// The most that other domains may have of the available amounts. They only see the result.
    pub lendable: Option<Resources>,
    /// Set while the machine takes no guests.
    pub closed: Option<Closed>,
}

impl Refusal {
    /// Returns whether this response to a standby order means that the provider is making room for it.
    pub fn is_standby(&self) -> bool {
        self.code() == Code::Unavailable && self.retry_after.is_some()
    }
}
