//! The standby orders of one search: which orders are left to place, and which were accepted.
//!
//! A *target* is a full offer that gets such an order. On a machine of this node's own domain, the order *preempts*
//! guests. At a provider, or where colleagues have to make room, the order waits for a turn.

use std::collections::{BTreeSet, VecDeque};

use kernel::{FlavourId, Span, Time};
use manager_messages::{Outlook, Site};
use rear_proto::{Code, Flavour, Refusal, lending::LendingTerms};

use super::{attempt::Attempt, packing::PackingCost};

/// The most offers at which a borrower waits. With only one, a single long task could hold it up.
const MAX_PROVIDERS: usize = 4;
/// The shortest pause before an order is repeated, whatever the provider asks for, so that repeats don't flood it.
const SHORTEST_REPEAT_PAUSE: Span = Span::millis(500);
/// The longest pause before an order is repeated, whatever the provider asks for, so that the order doesn't lapse.
const LONGEST_REPEAT_PAUSE: Span = Span::secs(30);

/// Which full offers a search has considered for standby orders so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Scope {
    #[default]
    None,
    OwnDomain,
    All,
}

/// Where a standby order goes.
#[derive(Debug, Clone)]
pub(crate) enum Machine {
    /// This node, whose guests make room.
    This,
    /// An offer of this node on which other members run jobs.
    Shared(FlavourId),
    /// Another node, which gets this order.
    Other(Box<Attempt>),
}

/// An offer whose guests could make room.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    machine: Machine,
    pub(crate) origin: FlavourId,
    /// The name of the offer's domain; `None` for this node's own domain.
    provider: Option<String>,
    notice: Option<Span>,
    /// Whether other users of this domain have to make room.
    pub(crate) needs_colleagues: bool,
    /// Whether the provider has accepted the latest repeat of the order.
    is_confirmed: bool,
    /// When the offer's latest guest arrived.
    pub(crate) youngest: Option<Time>,
    pub(crate) packing: PackingCost,
}

#[derive(Debug, Default)]
pub(crate) struct StandbyRound {
    pub(crate) scope: Scope,
    /// Whether the search has asked the index for full offers, and waits for the response.
    pub(crate) awaits_offers: bool,
    /// Whether the search's replica has recently queried other nodes.
    pub(crate) is_recent: bool,
    /// The targets that are left to ask.
    pub(crate) queue: VecDeque<Target>,
    pub(crate) accepted: Vec<Target>,
    /// Offers with free room that the search leaves to large workloads. They are only tried if no guests make room.
    pub(crate) spared: Vec<Attempt>,
    /// Describes the closed provider that reopens first, or the full provider that has the search's data.
    pub(crate) closure: Option<String>,
    /// The time until that closed provider reopens.
    pub(crate) reopens_in: Option<Span>,
    /// The target whose response is outstanding.
    asked: Option<Target>,
    /// The shortest pause that an accepting provider has asked for.
    retry_after: Option<Span>,
}

impl Target {
    pub(crate) fn new(offer: &Flavour, is_own: bool, machine: Machine) -> Self {
        let LendingTerms { notice, youngest, .. } = offer.lending;
        Self {
            machine,
            origin: offer.origin,
            provider: if is_own { None } else { Some(offer.domain.name.clone()) },
            notice,
            is_confirmed: false,
            needs_colleagues: false,
            youngest,
            packing: PackingCost::default(),
        }
    }

    /// Returns whether an order at this target makes guests leave, instead of waiting for a turn.
    const fn preempts(&self) -> bool {
        self.provider.is_none() && !self.needs_colleagues
    }

    pub(crate) const fn site(&self) -> Site {
        match self.machine {
            Machine::This | Machine::Shared(_) => Site::Local,
            Machine::Other(_) => Site::Remote(self.origin),
        }
    }
}

impl StandbyRound {
    /// Returns the next machine to ask, unless enough machines have accepted.
    pub(crate) fn next(&mut self) -> Option<Machine> {
        while let Some(target) = self.queue.pop_front() {
            // One preemption is enough, since it is sure to make room. A turn may take long, so several are awaited.
            let is_preempting = self.preemption().is_some();
            let has_enough_turns = !target.preempts() && self.accepted.len() >= MAX_PROVIDERS;
            if is_preempting || has_enough_turns || self.is_accepted(target.origin) {
                continue;
            }

            let machine = target.machine.clone();
            self.asked = Some(target);
            return Some(machine);
        }
        None
    }

    /// Returns whether the search only repeats accepted standby orders, and can end without querying other nodes.
    pub(crate) const fn is_mere_repeat(&self) -> bool {
        self.is_recent && !self.accepted.is_empty()
    }

    /// Returns whether the search's open order is a standby order.
    pub(crate) const fn is_asking(&self) -> bool {
        self.asked.is_some()
    }

    /// Notes the response to the open standby order. `retry_after` is the pause until its repeat, if it was accepted.
    pub(crate) fn note_response(&mut self, retry_after: Option<Span>) {
        let Some(target) = self.asked.take() else { return };
        let Some(pause) = retry_after else { return };
        self.accepted.push(Target { is_confirmed: true, ..target });

        // All orders are repeated together, so the shortest pause applies.
        let longest = self.retry_after.unwrap_or(LONGEST_REPEAT_PAUSE);
        self.retry_after = Some(pause.clamp(SHORTEST_REPEAT_PAUSE, longest));
    }

    /// Notes a seller's refusal of the open standby order. A seller that accepts the order refuses it too, but marks
    /// the refusal, and says when to repeat the order.
    pub(crate) fn note_refusal(&mut self, refusal: &Refusal) {
        // A single lost repeat is no reason to give up the room that is being made, but a second in a row is.
        let is_lost = matches!(refusal.code(), Code::Timeout | Code::Overloaded);
        if is_lost && let Some(target) = self.asked.take_if(|target| target.is_confirmed) {
            self.accepted.push(Target { is_confirmed: false, ..target });
            self.retry_after = Some(SHORTEST_REPEAT_PAUSE);
        }

        let retry_after = if refusal.is_standby() { refusal.retry_after } else { None };
        self.note_response(retry_after);
    }

    /// Forgets all standby orders, and places no others, so that the search ends even if its contract turns out to be
    /// unusable.
    pub(crate) fn end(&mut self) {
        *self = Self { scope: Scope::All, ..Self::default() };
    }

    /// Returns whether an accepted standby order makes an ordinary attempt pointless.
    pub(crate) fn supersedes(&self, attempt: &Attempt) -> bool {
        if self.is_accepted(attempt.origin()) {
            return true;
        }
        // Once guests are leaving, their room is better than room that is paid for, borrowed, or of use to a large
        // workload.
        let has_drawback = attempt.is_priced() || attempt.has_notice || attempt.packing.matters();
        has_drawback && self.preemption().is_some()
    }

    /// Returns what the replica waits for, with a refusal that says more than the search's `ordinary` refusal. Returns
    /// `None` if there is nothing more to say.
    pub(crate) fn outlook(&self, ordinary: &Refusal) -> Option<(Outlook, Refusal)> {
        let (outlook, text) = if let Some(target) = self.preemption() {
            let machine = if matches!(target.machine, Machine::This) { "this node" } else { "a node of this domain" };
            let notice = target.notice.map_or_else(String::new, |notice| format!(" (their notice period is {notice})"));
            (Outlook::Preempting, format!("borrowers' workloads are leaving {machine} to make room{notice}"))
        } else if !self.accepted.is_empty() {
            (Outlook::NextInLine, self.describe_turns())
        } else if ordinary.code() == Code::Unavailable {
            // A closed provider only explains a lack of room. Any other refusal is more specific, and must not be hidden.
            (Outlook::Closed { left: self.reopens_in }, self.closure.clone()?)
        } else {
            return None;
        };

        let mut refusal = Refusal::new(Code::Unavailable, text);
        refusal.retry_after = self.retry_after;
        Some((outlook, refusal))
    }

    /// Tells the user where the workload waits for a turn.
    fn describe_turns(&self) -> String {
        let providers: BTreeSet<_> =
            self.accepted.iter().map(|target| target.provider.as_deref().unwrap_or("this domain's machines")).collect();
        let providers = Vec::from_iter(providers).join(", ");
        let other = if self.accepted.iter().any(|target| target.needs_colleagues) { "user" } else { "borrower" };
        format!("the workload is first in the queue at {providers}, and will start when another {other}'s task ends")
    }

    fn is_accepted(&self, origin: FlavourId) -> bool {
        self.accepted.iter().any(|target| target.origin == origin)
    }

    /// Returns the target whose guests are leaving for this search, if there is one.
    fn preemption(&self) -> Option<&Target> {
        self.accepted.iter().find(|target| target.preempts())
    }
}
