//! The terms on which this machine is lent: the notice, the lending hours and a pause.
//!
//! The terms are stored together in one row, so changing them needs no restart.

use kernel::{Span, Time};
use rear_proto::{
    Code, Record, Refusal,
    lending::{Closed, NoticeCause},
};
use serde::{Deserialize, Serialize};

use crate::hours::Hours;

/// The key of the terms in the table `starts`.
pub const LENDING_KEY: &[u8] = b"lending";
/// The name of a property that makes the contracts of an offer firm, whatever the notice.
pub const FIRM_PROPERTY: &str = "firm";
/// The name of a property that says how long after a contract the provider deletes data that its owner still wants.
pub const KEEP_DATA_PROPERTY: &str = "keep-data";
/// The notice of a machine's first loan. It is long enough for most tasks to save a checkpoint, and short enough for an
/// owner to wait for.
pub const DEFAULT_NOTICE: Span = Span::secs(120);

/// The longest notice. An owner who would wait longer than this can just as well lend without a notice.
pub const MAX_NOTICE: Span = Span::secs(3600);
/// How far ahead to search for the next lending period. Every weekly period begins within this time, even if a change
/// of the clocks skips the period once.
const LOOKAHEAD: Span = Span::secs(15 * 24 * 3600);

/// The terms for workloads of other domains.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lending {
    /// The notice of new contracts that are free of charge. If this is `None`, they are firm, and are never preempted.
    pub notice: Option<Span>,
    /// Whether the owner has ever chosen a notice, or chosen to have none.
    pub is_notice_chosen: bool,
    pub hours: Option<Hours>,
    pub pause: Option<Pause>,
}

/// A time in which nothing is lent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pause {
    /// When the pause ends; `None` if it lasts until the owner ends it.
    pub until: Option<Time>,
}

/// A change of the terms.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LendingChange {
    Notice(Option<Span>),
    Hours(Option<Hours>),
    /// Pause for this long, or until `Resume`.
    Pause(Option<Span>),
    Resume,
}

kernel::rebase!(Pause: until);
kernel::rebase!(Lending: pause);

impl Record for Lending {
    const VERSION: u16 = 1;
}

impl Lending {
    pub(crate) fn apply(&mut self, now: Time, change: LendingChange) -> Result<(), Refusal> {
        match change {
            LendingChange::Notice(Some(notice)) if notice > MAX_NOTICE => {
                let text = format!("a notice period of {notice} is too long: choose at most {MAX_NOTICE}");
                return Err(Refusal::new(Code::Malformed, text));
            }
            LendingChange::Notice(notice) => {
                self.notice = notice;
                self.is_notice_chosen = true;
            }
            LendingChange::Hours(hours) => self.hours = hours,
            LendingChange::Pause(span) => self.pause = Some(Pause { until: span.map(|span| now + span) }),
            LendingChange::Resume => self.pause = None,
        }
        Ok(())
    }

    pub(crate) fn pause_ends(&self) -> Option<Time> {
        self.pause?.until
    }

    /// Returns when the lending hours end; `now` if they have ended.
    pub(crate) fn hours_end(&self, now: Time) -> Option<Time> {
        self.hours.as_ref()?.next_close(now)
    }

    /// Returns why nothing is lent now, and until when; `None` if the machine accepts guests.
    pub(crate) fn closed(&self, now: Time) -> Option<Closed> {
        if let Some(Pause { until }) = self.pause {
            // The pause may end outside the lending hours.
            let reopens = until.and_then(|end| self.next_sale(end));
            return Some(Closed::new(NoticeCause::Pause, reopens));
        }

        let next_sale = self.next_sale(now);
        if next_sale == Some(now) { None } else { Some(Closed::new(NoticeCause::Hours, next_sale)) }
    }

    /// Returns when the lending hours next admit a guest; `None` if no period is longer than the notice.
    fn next_sale(&self, from: Time) -> Option<Time> {
        let Some(hours) = &self.hours else { return Some(from) };
        let notice = self.notice.unwrap_or_default();

        let mut start = from;
        while start.since(from) <= LOOKAHEAD {
            // Hours that cover the whole week never close.
            let Some(end) = hours.next_close(start) else { return Some(start) };
            // Sales stop one notice before a period ends, since a later guest would have to leave at once.
            if end > start + notice {
                return Some(start);
            }

            let next_start = hours.next_open(end);
            if next_start <= start {
                return None;
            }
            start = next_start;
        }
        None
    }
}
