//! The standby orders of one search: which are left to place, and which were accepted.

use std::collections::{BTreeSet, VecDeque};

use kernel::{FlavourId, Span, Time};
use manager_messages::{Outlook, Site};
use rear_proto::{Code, Flavour, Refusal, lending::LendingTerms};

use super::{attempt::Attempt, packing::PackingCost};

/// The most offers at which a borrower waits. With only one, a single long task could hold it up.
const MAX_LENDERS: usize = 4;
/// Limits the pause that a provider asks for, so that an order neither floods it nor lapses.
const REPEAT_PAUSE: (Span, Span) = (Span::millis(500), Span::secs(30));

/// The full offers that a search has considered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Scope {
    #[default]
    None,
    OwnDomain,
    All,
}

#[derive(Debug, Clone)]
pub(crate) enum Machine {
    This,
    /// An offer of this node on which other members run jobs.
    Shared(FlavourId),
    Other(Box<Attempt>),
}

/// An offer whose guests could make room.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    machine: Machine,
    pub(crate) origin: FlavourId,
    /// The name of its domain; `None` for the own domain.
    lender: Option<String>,
    notice: Option<Span>,
    /// Whether other users of this domain have to make room.
    pub(crate) needs_colleagues: bool,
    /// Whether it has accepted the latest order.
    is_confirmed: bool,
    /// When its latest guest arrived.
    pub(crate) youngest: Option<Time>,
    pub(crate) packing: PackingCost,
}

#[derive(Debug, Default)]
pub(crate) struct StandbyRound {
    pub(crate) scope: Scope,
    pub(crate) awaits_offers: bool,
    /// Whether its replica has recently queried other nodes.
    pub(crate) is_recent: bool,
    pub(crate) queue: VecDeque<Target>,
    pub(crate) accepted: Vec<Target>,
    /// Free offers that are left to large workloads, unless no guests make room elsewhere.
    pub(crate) spared: Vec<Attempt>,
    /// Describes the closed lender that reopens first, or the full one that has the data.
    pub(crate) closure: Option<String>,
    /// The time until that closed lender reopens.
    pub(crate) reopens_in: Option<Span>,
    asked: Option<Target>,
    retry_after: Option<Span>,
}

impl Target {
    pub(crate) fn new(offer: &Flavour, is_own: bool, machine: Machine) -> Self {
        let LendingTerms { notice, youngest, .. } = LendingTerms::read(&offer.properties);
        Self {
            machine,
            origin: offer.origin,
            lender: (!is_own).then(|| offer.domain.name.clone()),
            notice,
            is_confirmed: false,
            needs_colleagues: false,
            youngest,
            packing: PackingCost::default(),
        }
    }

    const fn preempts(&self) -> bool {
        self.lender.is_none() && !self.needs_colleagues
    }

    pub(crate) const fn site(&self) -> Site {
        match self.machine {
            Machine::This | Machine::Shared(_) => Site::Local,
            Machine::Other(_) => Site::Remote(self.origin),
        }
    }
}

impl StandbyRound {
    /// Returns the next machine to ask, unless enough have accepted.
    pub(crate) fn next(&mut self) -> Option<Machine> {
        while let Some(target) = self.queue.pop_front() {
            let has_enough = self.preemption().is_some() || !target.preempts() && self.accepted.len() >= MAX_LENDERS;
            if !has_enough && !self.is_accepted(target.origin) {
                return Some(self.asked.insert(target).machine.clone());
            }
        }
        None
    }

    /// Returns whether the search can end without querying other nodes.
    pub(crate) const fn is_mere_repeat(&self) -> bool {
        self.is_recent && !self.accepted.is_empty()
    }

    /// Returns whether the search's open order is a standby order.
    pub(crate) const fn is_asking(&self) -> bool {
        self.asked.is_some()
    }

    /// Notes the response to that order: the time until its repeat, if it was accepted.
    pub(crate) fn note_response(&mut self, retry_after: Option<Span>) {
        if let Some((target, pause)) = self.asked.take().zip(retry_after) {
            self.accepted.push(Target { is_confirmed: true, ..target });
            self.retry_after = Some(pause.clamp(REPEAT_PAUSE.0, self.retry_after.unwrap_or(REPEAT_PAUSE.1)));
        }
    }

    /// Notes a seller's refusal of that order. A single lost repeat is no reason to give up the room that is being made.
    pub(crate) fn note_refusal(&mut self, refusal: &Refusal) {
        let is_lost = matches!(refusal.code(), Code::Timeout | Code::Overloaded);
        if let Some(target) = self.asked.take_if(|it| is_lost && it.is_confirmed) {
            self.accepted.push(Target { is_confirmed: false, ..target });
            self.retry_after = Some(REPEAT_PAUSE.0);
        }
        self.note_response(refusal.retry_after.filter(|_| refusal.is_standby()));
    }

    /// Forgets its orders. It places no others, so that the search ends even if the contract turns out to be unusable.
    pub(crate) fn end(&mut self) {
        *self = Self { scope: Scope::All, ..Self::default() };
    }

    /// Returns whether an accepted order makes an ordinary one pointless. Once guests are leaving, their room is better than
    /// any that is paid for, borrowed, or of use to a large workload.
    pub(crate) fn supersedes(&self, attempt: &Attempt) -> bool {
        self.is_accepted(attempt.capacity.1)
            || (attempt.is_priced() || attempt.has_notice || attempt.packing.matters()) && self.preemption().is_some()
    }

    /// Returns what the replica waits for, with a refusal that says more than the ordinary one.
    pub(crate) fn outlook(&self, ordinary: &Refusal) -> Option<(Outlook, Refusal)> {
        let (outlook, text) = if let Some(target) = self.preemption() {
            let machine = if matches!(target.machine, Machine::This) { "this node" } else { "a node of this domain" };
            let notice = target.notice.map_or_else(String::new, |notice| format!(" (their notice period is {notice})"));
            (Outlook::Preempting, format!("borrowers' workloads are leaving {machine} to make room{notice}"))
        } else if self.accepted.is_empty() {
            (
                Outlook::Closed { left: self.reopens_in },
                self.closure.clone().filter(|_| ordinary.code() == Code::Unavailable && !ordinary.is_eviction())?,
            )
        } else {
            let lenders: BTreeSet<_> =
                self.accepted.iter().map(|it| it.lender.as_deref().unwrap_or("this domain's machines")).collect();
            let other = if self.accepted.iter().any(|it| it.needs_colleagues) { "user" } else { "borrower" };
            let lenders = Vec::from_iter(lenders).join(", ");
            (
                Outlook::NextInLine,
                format!(
                    "the workload is first in the queue at {lenders}, and will start when another {other}'s task ends"
                ),
            )
        };
        let mut refusal = Refusal::new(Code::Unavailable, text);
        refusal.retry_after = self.retry_after;
        Some((outlook, refusal))
    }

    fn is_accepted(&self, origin: FlavourId) -> bool {
        self.accepted.iter().any(|it| it.origin == origin)
    }

    fn preemption(&self) -> Option<&Target> {
        self.accepted.iter().find(|it| it.preempts())
    }
}
