//! The terms on which this machine is lent: notice, hours and pause. They are one stored row, so a change needs no restart.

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
/// The notice of a machine's first loan: enough for most tasks to save a checkpoint, and short enough for an owner to wait for.
pub const DEFAULT_NOTICE: Span = Span::secs(120);

/// An owner who would wait longer than this can just as well lend without a notice.
pub const MAX_NOTICE: Span = Span::secs(3600);
/// Every weekly period begins within this time, even if the clocks skip it once.
const LOOKAHEAD: Span = Span::secs(15 * 24 * 3600);

/// The terms for workloads of other domains.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lending {
    /// The notice of new contracts that are free of charge; without one, they are firm.
    pub notice: Option<Span>,
    /// Whether the owner has ever chosen a notice, or chosen to have none.
    pub is_notice_chosen: bool,
    pub hours: Option<Hours>,
    pub pause: Option<Pause>,
}

/// A time in which nothing is lent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pause {
    /// `None` if it lasts until the owner ends it.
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

    /// Returns why nothing is lent now.
    pub(crate) fn closed(&self, now: Time) -> Option<Closed> {
        if let Some(Pause { until }) = self.pause {
            return Some(Closed::new(NoticeCause::Pause, until.and_then(|at| self.next_sale(at))));
        }
        let next = self.next_sale(now);
        (next != Some(now)).then_some(Closed::new(NoticeCause::Hours, next))
    }

    /// Returns when the hours next admit a guest; `None` if no period is longer than the notice. Sales stop one notice before a
    /// period ends, since a guest would have to leave at once.
    fn next_sale(&self, from: Time) -> Option<Time> {
        let Some(hours) = &self.hours else { return Some(from) };
        let notice = self.notice.unwrap_or_default();
        let following = |at: &Time| Some(hours.next_open(hours.next_close(*at)?)).filter(|next| next > at);
        std::iter::successors(Some(from), following)
            .take_while(|at| at.since(from) <= LOOKAHEAD)
            .find(|at| hours.next_close(*at).is_none_or(|end| end > *at + notice))
    }
}
