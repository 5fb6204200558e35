//! Requests: the stage that each has reached, and the candidates that it has left.
//!
//! ```text
//! LookUp ──► Local
//! Acquire ─► Finding ─► Reserving ─► Peering ─► Ready ─► Over
//!             ▲  │         │ ▲         │          │
//!             │  ▼         │ └ Held ─► Purchasing │      Held, Purchasing: mode hold only
//!         Discovering ◄────┴───────────┘          │      after a refusal or a loss: the next candidate, or a discovery
//! Use ────────────────────────────────► Peering   │      with a contract that the operator made
//! Adopt ─► Adopting ──────────────────► Peering   │      after a restart
//! Release, from any stage ─────────────────────────┴──► Released, once all is given back
//! ```
//! This module contains the states; the transitions are in `searching.rs`, `peering.rs` and `releasing.rs`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use kernel::{AllocationId, ContractId, FlavourId, Key, NodeId, Quantity, Resource, Resources, Span, Time};
use manager_messages::{ClusterId, DataPlace, OfferQuery, Preferences, RemoteData, SearchOptions};
use rear_proto::{
    Code, Flavour, Mode, Refusal, Selector, Trace, flavour::Stub, price::Rate, selector::Filter, story::Action,
};

use super::{
    attempt::Attempt,
    setbacks::{Setbacks, Source},
    standby_round::{Scope, StandbyRound},
};
use crate::{capacity::report_step, messages::Context};

/// Maximum number of reasons in a summary of refusals: about as many as a person reads.
const REASONS: usize = 3;

/// A request of the orchestrator.
#[derive(Debug)]
pub(crate) struct Request {
    /// Identifies the request after a restart; `None` if the request uses a contract that the operator made.
    pub(crate) origin: Option<Key>,
    pub(crate) trace: Trace,
    pub(crate) stage: Stage,
    /// The search for capacity, until the request is ready.
    pub(crate) search: Option<Search>,
    /// The seller and the offer from which the request has bought.
    pub(crate) bought: Option<(NodeId, FlavourId)>,
    /// The party that is responsible if the bought offer fails.
    pub(crate) source: Option<Source>,
    /// The cluster behind the bought offer.
    pub(crate) cluster: Option<ClusterId>,
    /// The result of the search, once the request has ordered something.
    pub(crate) choice: Option<Choice>,
    /// Where the workload's data is, once the request has a contract.
    pub(crate) place: Option<DataPlace>,
    /// Orders and contracts that are being ended.
    pub(crate) ending: BTreeSet<Key>,
    /// Whether the orchestrator has released the request.
    pub(crate) releasing: bool,
    /// Whether the request was adopted after a restart, in which case the orchestrator already considers it placed.
    pub(crate) adopted: bool,
    /// The steps of the request's story that have been reported.
    reported: BTreeSet<Action>,
}

kernel::rebase!(Request: search);

/// The result of a search, for people.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Choice {
    /// Number of suitable offers that the search has found.
    pub offers: usize,
}

/// The stage of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Waits for candidates from the index.
    Finding,
    /// Waits for a discovery.
    Discovering,
    /// Waits for a seller's response.
    Reserving(Key),
    /// A seller holds the capacity.
    Held(Key),
    /// Waits for the seller to sell the held capacity.
    Purchasing(Key),
    /// Waits for the Contract Manager to confirm the contract.
    Adopting(ContractId),
    /// Waits for the peering with this virtual node.
    Peering(AllocationId),
    /// Uses this virtual node.
    Ready(AllocationId, EndNotice),
    /// Uses this allocation of an own flavour.
    Local(AllocationId),
    /// Has no capacity. The request only remains until its former orders and contracts have ended.
    Over,
}

/// Whether the orchestrator was notified that the contract ends soon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EndNotice {
    NotSent,
    Sent,
}

/// The needs of a request, and the candidates that are left.
#[derive(Debug)]
pub(crate) struct Search {
    pub(crate) selector: Selector,
    pub(crate) mode: Mode,
    pub(crate) term: Span,
    /// How long the contract should last without contact.
    pub(crate) away: Span,
    /// The data that the request returns to. Only offers with the data's origin are suitable then.
    pub(crate) data: Option<RemoteData>,
    /// The storage that the request needs. The provider of its data grants this even if it has none left for others.
    pub(crate) storage: Quantity,
    pub(crate) ceiling: Option<Rate>,
    pub(crate) options: SearchOptions,
    pub(crate) preferences: Preferences,
    pub(crate) standby: StandbyRound,
    /// Set if the search only tests whether the contract that has `data` could be replaced by a larger one.
    pub(crate) probe: Option<Probe>,
    /// Set if only a stub is left of the offer that has `data`.
    pub(crate) stub: Option<Stub>,
    /// Candidates to try, best first.
    pub(crate) queue: VecDeque<Attempt>,
    /// Candidates that are only tried when no discovery finds another.
    pub(crate) postponed: VecDeque<Attempt>,
    /// Sellers and flavours that were tried.
    pub(crate) tried: BTreeSet<(NodeId, FlavourId)>,
    /// Offers that failed and may have been outdated, with the time of their last report. Each is tried again if it is
    /// reported later than that.
    outdated: BTreeMap<(NodeId, FlavourId), Time>,
    /// Flavours to exclude from the next discovery.
    excluded: BTreeSet<FlavourId>,
    /// The owners and origins of offers that the owner itself has refused. No other path to such an offer is tried.
    refused_by_owner: BTreeSet<(NodeId, FlavourId)>,
    /// Number of discoveries so far.
    pub(crate) rounds: u32,
    /// Whether a candidate was tried since the last discovery. If not, another discovery is useless.
    pub(crate) has_tried: bool,
    /// Number of endpoints that did not respond to the last discovery.
    pub(crate) silent: u32,
    /// The candidate whose order is open.
    pub(crate) current: Option<Attempt>,
    refusals: Vec<(NodeId, Refusal)>,
}

kernel::rebase!(Search: outdated, queue, postponed, current);

/// The amounts by which a probe is judged.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Probe {
    /// The partition of the present contract.
    pub(crate) present: Resources,
    /// The capacity that an owner could get in the contract's offer by preempting guests.
    pub(crate) reclaimable: Option<Resources>,
}

impl Probe {
    /// Returns the room that an offer would have without its guests; `None` if preempting them would gain nothing.
    pub(super) fn reclaimable(offer: &Flavour) -> Option<Resources> {
        // The data of preempted guests stays, so no storage is gained.
        let room = Resources { storage: offer.available.storage, ..offer.without_guests().available };
        if room == offer.available { None } else { Some(room) }
    }
}

impl Request {
    pub(crate) const fn new(origin: Option<Key>, trace: Trace, stage: Stage) -> Self {
        Self {
            origin,
            trace,
            stage,
            search: None,
            bought: None,
            source: None,
            cluster: None,
            choice: None,
            place: None,
            ending: BTreeSet::new(),
            releasing: false,
            adopted: false,
            reported: BTreeSet::new(),
        }
    }

    /// Reports a step of this request's story, only the first time.
    pub(crate) fn report_once(&mut self, cx: &mut Context<'_>, action: Action) {
        if self.reported.insert(action) {
            report_step(cx, self.trace, action);
        }
    }

    /// Returns the key of the order that is open or held.
    pub(crate) const fn order(&self) -> Option<Key> {
        match self.stage {
            Stage::Reserving(key) | Stage::Held(key) | Stage::Purchasing(key) => Some(key),
            Stage::Finding
            | Stage::Discovering
            | Stage::Adopting(_)
            | Stage::Peering(_)
            | Stage::Ready(..)
            | Stage::Local(_)
            | Stage::Over => None,
        }
    }

    /// Returns the allocation that the request uses.
    pub(crate) const fn allocation(&self) -> Option<AllocationId> {
        match self.stage {
            Stage::Peering(allocation) | Stage::Ready(allocation, _) | Stage::Local(allocation) => Some(allocation),
            Stage::Finding
            | Stage::Discovering
            | Stage::Reserving(_)
            | Stage::Held(_)
            | Stage::Purchasing(_)
            | Stage::Adopting(_)
            | Stage::Over => None,
        }
    }
}

impl Search {
    pub(crate) fn new(
        mut selector: Selector,
        mode: Mode,
        term: Span,
        away: Span,
        data: Option<RemoteData>,
        ceiling: Option<Rate>,
    ) -> Self {
        let ceiling = lower(ceiling, selector.ceiling());
        let storage = selector.need().storage;
        if data.is_some() {
            // Don't filter by storage: the data's provider may show none as available, and still grant it to this
            // buyer.
            selector.filters.retain(|filter| !matches!(filter, Filter::Amount(Resource::Storage, _)));
        }
        Self {
            selector,
            mode,
            term,
            away,
            data,
            storage,
            ceiling,
            options: SearchOptions::default(),
            preferences: Preferences::default(),
            standby: StandbyRound::default(),
            probe: None,
            stub: None,
            queue: VecDeque::new(),
            postponed: VecDeque::new(),
            tried: BTreeSet::new(),
            outdated: BTreeMap::new(),
            excluded: BTreeSet::new(),
            refused_by_owner: BTreeSet::new(),
            rounds: 0,
            has_tried: false,
            silent: 0,
            current: None,
            refusals: Vec::new(),
        }
    }

    /// Returns whether the search only wants to reach its data, and will run nothing.
    pub(crate) fn is_idle(&self) -> bool {
        self.data.is_some() && self.storage.is_zero() && self.selector.need().is_zero()
    }

    /// Returns the query for the search's candidates.
    pub(crate) fn query(&self) -> OfferQuery {
        match self.data {
            Some(data) => OfferQuery::WithData(data.origin),
            None => OfferQuery::Matching(self.selector.clone()),
        }
    }

    /// Returns a query that also finds full offers, at which the search could place a standby order.
    pub(crate) fn standby_query(&self) -> OfferQuery {
        if self.options.stands_by && self.data.is_none() {
            OfferQuery::Standby(self.selector.clone())
        } else {
            self.query()
        }
    }

    pub(crate) fn note_refusal(&mut self, seller: NodeId, refusal: Refusal) {
        self.refusals.push((seller, refusal));
    }

    /// Adds a candidate to the queue, unless it was tried or its owner has refused.
    pub(crate) fn enqueue(&mut self, attempt: Attempt) {
        if self.is_worth_trying(&attempt) {
            self.queue.push_back(attempt);
        }
    }

    /// Returns the next candidate to try; `None` if the caller should start a discovery first, or if no candidate is
    /// left.
    ///
    /// Candidates with a setback or an unwanted notice are postponed. They come after all others, even after the
    /// candidates that a discovery may still find.
    pub(crate) fn next(&mut self, may_discover: bool, now: Time, setbacks: &Setbacks) -> Option<Attempt> {
        // Once the search has tried to preempt guests, the offers that it had left for large workloads get their
        // chance.
        if self.standby.scope != Scope::None {
            for attempt in self.standby.spared.drain(..).rev() {
                self.queue.push_front(attempt);
            }
        }
        self.queue.retain(|attempt| !self.standby.supersedes(attempt));
        self.postponed.retain(|attempt| !self.standby.supersedes(attempt));

        while let Some(attempt) = self.queue.pop_front() {
            // The index may have returned a postponed candidate again.
            self.postponed.retain(|other| other.path() != attempt.path());
            if !self.should_postpone(&attempt, now, setbacks) {
                return Some(attempt);
            }
            self.postponed.push_back(attempt);
        }

        // The seller with the longest pause comes last.
        self.postponed.make_contiguous().sort_by_key(|attempt| setbacks.pause_left(now, attempt.source));
        if may_discover { None } else { self.postponed.pop_front() }
    }

    fn should_postpone(&self, attempt: &Attempt, now: Time, setbacks: &Setbacks) -> bool {
        // Only one provider has the data, so there is no other candidate to wait for.
        if self.data.is_some() {
            return false;
        }
        // An order that is only repeated by another path had already reached the front.
        if attempt.is_detour {
            return false;
        }
        if setbacks.is_last(now, attempt.source) {
            return true;
        }

        // For a workload that prefers a firm contract, a notice is a reason to look further, but no reason to pay. A
        // priced offer therefore goes behind any postponed offer with a notice.
        let pays_to_avoid_notice = attempt.is_priced() && self.postponed.iter().any(|other| other.has_notice);
        self.options.prefers_firm && (attempt.has_notice || pays_to_avoid_notice)
    }

    /// Returns whether a candidate is untried or has been reported anew, and its owner hasn't refused the same offer.
    pub(crate) fn is_worth_trying(&self, attempt: &Attempt) -> bool {
        let path = attempt.path();
        let is_newer = self.outdated.get(&path).is_some_and(|seen| attempt.seen > *seen);
        (is_newer || !self.tried.contains(&path)) && !self.refused_by_owner.contains(&attempt.capacity)
    }

    /// Records why the current candidate failed, and which other candidates that rules out.
    ///
    /// After a relay's refusal or a timeout, other paths to the same capacity are still tried. They are only dropped if
    /// the owner itself has refused, and their sellers name that node as the owner. No node can therefore spoil another
    /// node's offer by copying it.
    pub(crate) fn record_failure(&mut self, me: NodeId, refusal: Refusal) {
        let Some(attempt) = self.current.take() else { return self.note_refusal(me, refusal) };
        let code = refusal.code();

        // The offer may have shown more than is left. A search that runs nothing needs no room, so it tries again with
        // an empty partition.
        let lacks_room = matches!(code, Code::Unavailable | Code::QuotaExceeded | Code::Evicted);
        if lacks_room && self.is_idle() && !attempt.partition.is_zero() {
            return self.queue.push_front(Attempt { partition: Resources::default(), ..attempt });
        }

        let refusal = if attempt.partition.is_zero() && code == Code::BelowMinimum {
            Refusal::new(code, "the provider no longer has the data")
        } else {
            explained(refusal, &self.selector.need(), &attempt.partition)
        };
        let responded = !attempt.silent && !concerns_path(code);

        // An offer from the index may be outdated, above all at a relay, whose own sellers change. If a discovery
        // reports the offer again, it is worth another attempt.
        let is_outdated = match code {
            Code::NotFound => true,
            Code::Unavailable | Code::Closed | Code::Expired => self.rounds == 0 && !attempt.direct,
            _ => false,
        };
        if is_outdated {
            self.outdated.insert(attempt.path(), attempt.seen);
        } else if attempt.direct || responded {
            // A relay that hasn't responded doesn't exclude the offer, since another relay may show it with the same
            // id.
            self.excluded.insert(attempt.flavour);
        }

        if attempt.direct && responded && matches!(code, Code::Unavailable | Code::Evicted) {
            self.refused_by_owner.insert(attempt.capacity);
            self.queue.retain(|other| other.capacity != attempt.capacity);
            self.postponed.retain(|other| other.capacity != attempt.capacity);
        }
        self.note_refusal(attempt.seller.node, refusal);

        // If the order hasn't reached the owner, try another path next. A supernode that doesn't find the offer has
        // lost contact with the owner.
        let is_unknown_to_relay = !attempt.direct && code == Code::NotFound;
        let has_missed_owner = !responded || is_unknown_to_relay;
        if has_missed_owner && let Some(detour) = attempt.detour() {
            self.queue.push_front(detour);
        }
    }

    /// Returns the flavours to exclude from a discovery.
    pub(crate) fn excluded(&self) -> Vec<FlavourId> {
        let postponed = self.postponed.iter().map(|attempt| attempt.flavour);
        self.excluded.iter().copied().chain(postponed).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Explains to the user why the search has found no capacity.
    pub(crate) fn refusal(&self) -> Refusal {
        // A stub only lets a borrower reach its data, which isn't enough for a search that wants to run something.
        if let Some(stub) = self.stub
            && !self.is_idle()
        {
            let (code, problem) = if stub == Stub::NotShared {
                (Code::NotShared, "the loan has ended: the provider no longer shares its machine with you")
            } else {
                (Code::Unavailable, "the provider is being drained, or has withdrawn its offer")
            };
            return Refusal::new(
                code,
                format!("{problem}; use `tombolo volume export` to download the data that the provider still has"),
            );
        }
        if let Some((_, eviction)) = self.refusals.iter().find(|(_, refusal)| refusal.code() == Code::Evicted) {
            return eviction.clone();
        }

        let silent = match self.silent {
            0 => String::new(),
            1 => "; one node did not respond to the search".to_owned(),
            n => format!("; {n} nodes did not respond to the search"),
        };
        if self.refusals.is_empty() { self.nothing_found(&silent) } else { self.summary_of_refusals(&silent) }
    }

    /// Returns the refusal for a search without any candidate. `silent` is a remark on nodes that did not respond.
    fn nothing_found(&self, silent: &str) -> Refusal {
        if let Some(service) = self.selector.service() {
            let text = format!(
                "no node offers a service '{service}' with room for another user: check the name, or ask the \
                 service's operator to raise `seats` in its offer{silent}"
            );
            return Refusal::new(Code::Unavailable, text);
        }

        let conditions = crate::conditions(&self.selector);
        let text = if conditions.is_empty() {
            format!("no offer found{silent}")
        } else {
            format!("no offer found for '{conditions}'{silent}")
        };
        Refusal::new(Code::Unavailable, text)
    }

    /// Summarises the refusals: the most informative code, the number of attempts, and the last reasons. `silent` is a
    /// remark on nodes that did not respond.
    fn summary_of_refusals(&self, silent: &str) -> Refusal {
        let code = self.refusals.iter().map(|(_, refusal)| refusal.code()).min_by_key(|code| uninformativeness(*code));

        let mut reasons = Vec::new();
        for (seller, refusal) in self.refusals.iter().rev() {
            let reason = format!("{}: {}", seller.short(), refusal.text());
            if reasons.len() < REASONS && !reasons.contains(&reason) {
                reasons.push(reason);
            }
        }

        let have_all_responded = self.refusals.iter().all(|(_, refusal)| refusal.code() != Code::Timeout);
        let outcome = if have_all_responded { "refused" } else { "unsuccessful" };
        let outcome = match self.tried.len() {
            0 => "no offer was suitable".to_owned(),
            1 => format!("the only reservation request was {outcome}"),
            n => format!("all {n} reservation requests were {outcome}"),
        };

        let text = format!("{outcome}: {}{silent}", reasons.join("; "));
        let mut refusal = Refusal::new(code.unwrap_or(Code::Unavailable), text);
        refusal.retry_after = self.refusals.iter().filter_map(|(_, refusal)| refusal.retry_after).min();
        refusal
    }
}

/// If a refusal names an ordered amount that is larger than the amount needed, adds that the order was rounded up.
fn explained(refusal: Refusal, need: &Resources, ordered: &Resources) -> Refusal {
    if refusal.code() == Code::Evicted {
        return refusal;
    }

    let text = refusal.text();
    let rounded = Resource::ALL.into_iter().find(|resource| {
        let amount = ordered.of(*resource);
        amount > need.of(*resource) && text.contains(&format!("{resource}: {amount} wanted"))
    });
    let Some(resource) = rounded else { return refusal };

    let needed = need.of(resource);
    let amount = ordered.of(resource);
    let text = format!(
        "{text} (the request for {resource} {needed} was rounded up to {amount}, the next size that the offer \
         allows)"
    );
    let mut explained = Refusal::new(refusal.code(), text);
    explained.retry_after = refusal.retry_after;
    explained
}

/// Returns the lower of two ceilings. If their currencies differ, returns the first, so that all prices in the second
/// currency count as too high.
fn lower(first: Option<Rate>, second: Option<Rate>) -> Option<Rate> {
    match (first, second) {
        (Some(first), Some(second)) if second.within(&first) == Some(true) => Some(second),
        (Some(first), _) => Some(first),
        (None, second) => second,
    }
}

/// Returns whether a refusal concerns the seller or the path to it, not the offer.
const fn concerns_path(code: Code) -> bool {
    match code {
        Code::Timeout
        | Code::Overloaded
        | Code::Storage
        | Code::ClockSkew
        | Code::UnsupportedVersion
        | Code::Malformed
        | Code::LoopDetected
        | Code::HopLimit
        | Code::KeyReused
        | Code::NotAMember
        | Code::Closed
        | Code::Expired => true,
        Code::Unavailable
        | Code::NotFound
        | Code::BelowMinimum
        | Code::NotAStep
        | Code::TooLarge
        | Code::PriceTooLow
        | Code::CurrencyMismatch
        | Code::NotShared
        | Code::QuotaExceeded
        | Code::Evicted => false,
    }
}

/// Ranks codes by how little they help the user; the lowest is the most informative.
const fn uninformativeness(code: Code) -> u8 {
    match code {
        // The user can change the request.
        Code::PriceTooLow | Code::CurrencyMismatch => 0,
        Code::BelowMinimum | Code::NotAStep | Code::TooLarge => 1,
        // The user has to ask another party.
        Code::NotAMember | Code::NotShared | Code::QuotaExceeded | Code::Evicted => 2,
        // Something is broken.
        Code::ClockSkew | Code::Storage | Code::UnsupportedVersion | Code::Malformed => 3,
        Code::LoopDetected | Code::HopLimit | Code::KeyReused => 4,
        // A later attempt may succeed.
        Code::Overloaded | Code::Expired | Code::Closed | Code::NotFound => 5,
        Code::Timeout => 6,
        Code::Unavailable => 7,
    }
}
