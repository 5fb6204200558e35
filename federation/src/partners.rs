//! Partner domains: this domain's decisions about each, and the data that each has signed about itself.
//!
//! A partner's name and state follow the latest decision of any of this domain's operators. Its issuers and supernodes
//! follow its own signatures. Supernodes that have received the same messages, in any order, therefore agree.
//!
//! A partner is *live* while it is active or suspended. The record of a removed partner is kept for a while, so that
//! the removal reaches all supernodes of this domain.

mod foreign_nodes;
mod invitations;
mod records;
mod request_places;
mod requests;
mod sharing;
mod visitors;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kernel::{ClockCorrection, DomainKey, NodeId, RateLimit, Rebase as _, Span, Time};
use rear_proto::{
    Code, Refusal, Signed,
    membership::Descriptor,
    partner::{PartnerRecord, PartnerState},
};

use crate::{config::Config, domain_trust::DomainTrust, timers::RoundLimit};

pub(crate) use foreign_nodes::{ForeignNode, NodeChange};
pub(crate) use invitations::{Invitations, is_reply, reconnection_secret, reply_secret};
pub(crate) use requests::{PartnerRequest, is_wanted};
pub use requests::{PartnerRequestView, PartnerRequests};
use visitors::Visitors;

/// How long a removed partner is remembered. A supernode that is offline for longer would bring the partner back.
///
/// This equals the default lifetime of a certificate: a supernode that was itself removed has no valid one by then.
pub(crate) const REMEMBERED: Span = Span::secs(30 * 86_400);

/// How far another supernode's decision may be dated in the future: a date far ahead would override all later
/// decisions.
const MAX_CLOCK_SKEW: Span = Span::secs(86_400);

/// Maximum size of a partner's description in bytes. Together with its issuer list of at most 64 KiB it fits into one
/// message; a full list of removals takes 80 KiB.
const MAX_DESCRIPTOR: usize = 128 << 10;

/// Maximum size of a partner's issuer list in bytes.
const MAX_LIST: usize = 80 << 10;

/// A partner domain.
#[derive(Debug, Clone)]
pub(crate) struct Partner {
    pub(crate) name: String,
    pub(crate) state: PartnerState,
    /// The time of the last decision on name and state, and the supernode that made it.
    pub(crate) decided: (Time, NodeId),
    /// The partner's issuers, description and removals.
    pub(crate) trust: DomainTrust,
    /// Whether the partner lets this domain use its shared capacity, according to its last report to this node.
    pub(crate) grants_access: Option<bool>,
    pub(crate) last_heard: Option<Time>,
}

impl Partner {
    /// Returns the record that is stored, and sent to this domain's other nodes.
    pub(crate) fn record(&self) -> PartnerRecord {
        PartnerRecord {
            name: self.name.clone(),
            list: self.trust.list().clone(),
            descriptor: self.trust.descriptor().cloned(),
            state: self.state,
            decided: self.decided,
        }
    }

    /// Returns whether the partner is active or suspended, as opposed to removed.
    pub(crate) fn is_live(&self) -> bool {
        match self.state {
            PartnerState::On | PartnerState::Suspended => true,
            PartnerState::Removed => false,
        }
    }

    pub(crate) fn is_on(&self) -> bool {
        self.state == PartnerState::On
    }

    /// Returns whether its description lists a node as one of its supernodes.
    pub(crate) fn lists(&self, node: &NodeId) -> bool {
        !self.trust.is_revoked(node) && self.trust.lists_supernode(node)
    }

    /// Returns the time of the last decision on the partner's name and state.
    fn decided_at(&self) -> Time {
        let (at, _) = self.decided;
        at
    }

    /// Returns when a removed partner can be forgotten, or `None` for a live partner.
    pub(crate) fn ends(&self) -> Option<Time> {
        if self.is_live() { None } else { Some(self.decided_at() + REMEMBERED) }
    }
}

/// Applies another domain's description, unless it is too long to pass on. Returns whether it has changed anything.
fn learn_descriptor(trust: &mut DomainTrust, descriptor: &Signed<Descriptor>, now: Time) -> bool {
    if descriptor.bytes().len() > MAX_DESCRIPTOR {
        return false;
    }
    let changes = trust.learn_descriptor(descriptor, now);
    changes.adopted || !changes.revoked.is_empty()
}

/// The partners, and the known nodes of other domains.
#[derive(Debug)]
pub(crate) struct Partners {
    config: Arc<Config>,
    me: NodeId,
    /// Boxed, since a `BTreeMap` allocates space for eleven entries at once.
    by_domain: BTreeMap<DomainKey, Box<Partner>>,
    /// Partners' supernodes and catalogues of other domains.
    foreign: BTreeMap<NodeId, ForeignNode>,
    visitors: Visitors,
    /// Partners with changes that this domain's nodes have not received yet.
    unsent: BTreeSet<DomainKey>,
    /// Limits how often those changes are sent.
    sharing: RoundLimit,
    /// Limits how often a partner domain may change its issuer list or description.
    news: RateLimit<DomainKey>,
}

impl Partners {
    pub(crate) fn new(config: Arc<Config>, me: NodeId) -> Self {
        Self {
            news: RateLimit::new(config.rate_window),
            config,
            me,
            by_domain: BTreeMap::new(),
            foreign: BTreeMap::new(),
            visitors: Visitors::default(),
            unsent: BTreeSet::new(),
            sharing: RoundLimit::default(),
        }
    }

    pub(crate) const fn foreign(&self) -> &BTreeMap<NodeId, ForeignNode> {
        &self.foreign
    }

    pub(crate) const fn visitors(&self) -> &Visitors {
        &self.visitors
    }

    pub(crate) fn get(&self, domain: &DomainKey) -> Option<&Partner> {
        self.by_domain.get(domain).map(Box::as_ref)
    }

    fn get_mut(&mut self, domain: &DomainKey) -> Option<&mut Partner> {
        self.by_domain.get_mut(domain).map(Box::as_mut)
    }

    fn put(&mut self, domain: DomainKey, partner: Partner) {
        self.by_domain.insert(domain, Box::new(partner));
    }

    /// Adjusts all times to the new clock. Returns the partners whose stored records change.
    ///
    /// The time of a decision stays as it is, since all supernodes order decisions by it. The exception is a time so
    /// far ahead that no other supernode has accepted it, which would block all later decisions.
    fn rebase_records(&mut self, correction: &ClockCorrection) -> Vec<DomainKey> {
        let mut changed = Vec::new();
        for (domain, partner) in &mut self.by_domain {
            partner.last_heard.rebase(correction);

            let (decided_at, _) = &mut partner.decided;
            let is_far_ahead = *decided_at > correction.after + MAX_CLOCK_SKEW;
            if is_far_ahead && correction.rebase_changes(decided_at) {
                changed.push(*domain);
            }
        }
        changed
    }

    fn remove(&mut self, domain: &DomainKey) -> bool {
        self.by_domain.remove(domain).is_some()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&DomainKey, &Partner)> {
        self.by_domain.iter().map(|(domain, partner)| (domain, partner.as_ref()))
    }

    /// Returns the partners, active or suspended.
    pub(crate) fn live(&self) -> impl Iterator<Item = (&DomainKey, &Partner)> {
        self.iter().filter(|(_, partner)| partner.is_live())
    }

    pub(crate) fn get_live(&self, domain: &DomainKey) -> Option<&Partner> {
        self.get(domain).filter(|partner| partner.is_live())
    }

    /// Returns the partner with this local name or key, unless it was removed.
    pub(crate) fn find(&self, name: &str) -> Result<DomainKey, Refusal> {
        let key = name.parse::<DomainKey>().ok();
        let mut found = self.live().filter(|(domain, partner)| partner.name == name || Some(**domain) == key);
        match (found.next(), found.next()) {
            (Some((domain, _)), None) => Ok(*domain),
            (None, _) => Err(Refusal::new(Code::NotFound, format!("there is no partner '{name}'"))),
            // Two operators have used the same name at the same time, at different supernodes.
            (Some((one, _)), Some((other, _))) => {
                let text = format!(
                    "there are two partners named '{name}': specify one by its key instead of its name, either \
                     {one} or {other}"
                );
                Err(Refusal::new(Code::Malformed, text))
            }
        }
    }

    /// Returns whether a partner other than `but` has this name.
    pub(crate) fn is_taken(&self, name: &str, but: Option<&DomainKey>) -> bool {
        self.live().any(|(domain, partner)| partner.name == name && Some(domain) != but)
    }

    /// Returns the partner that was removed longest ago.
    fn oldest_removed(&self) -> Option<DomainKey> {
        let removed = self.by_domain.iter().filter(|(_, partner)| !partner.is_live());
        removed.min_by_key(|(domain, partner)| (partner.decided, **domain)).map(|(domain, _)| *domain)
    }

    /// Merges a record from another supernode of this domain. Returns the partner's domain if anything has changed.
    ///
    /// An unknown partner is added in any state. The caller must have made space for it.
    pub(crate) fn merge(&mut self, record: PartnerRecord, now: Time) -> Option<DomainKey> {
        let PartnerRecord { name, list, descriptor, state, decided } = record;
        let domain = list.claimed()?.domain.key;
        let (decided_at, _) = decided;
        if decided_at > now + MAX_CLOCK_SKEW || !is_short(&list) {
            return None;
        }

        let Some(known) = self.by_domain.get_mut(&domain) else {
            let mut trust = DomainTrust::new(&list)?;
            if let Some(descriptor) = &descriptor {
                learn_descriptor(&mut trust, descriptor, now);
            }
            let partner = Partner { name, state, decided, trust, grants_access: None, last_heard: None };
            // Don't bring back a removed partner that is due to be forgotten.
            if partner.ends().is_some_and(|ends| ends <= now) {
                return None;
            }
            self.put(domain, partner);
            return Some(domain);
        };

        let mut has_changed = known.trust.learn_list(&list, now);
        if let Some(descriptor) = &descriptor {
            has_changed |= learn_descriptor(&mut known.trust, descriptor, now);
        }
        if decided > known.decided {
            known.name = name;
            known.state = state;
            known.decided = decided;
            has_changed = true;
        }
        if has_changed { Some(domain) } else { None }
    }
}

/// Returns whether another domain's issuer list is short enough to pass on.
fn is_short(list: &Signed<rear_proto::membership::IssuerList>) -> bool {
    list.bytes().len() <= MAX_LIST
}
