//! Adds candidates to the index, and drops those that have expired, are gone, or exceed a limit.

use std::collections::BTreeSet;

use kernel::{DomainKey, NodeId, Span, Time, Wake};
use manager_messages::{PeerOutcome, ToRear};
use rear_proto::{
    Flavour, RecordError, Selector,
    local::{Candidate, Realm},
    membership::Role,
    stub::Stub,
};

use super::Offers;
use crate::{
    index::{Offer, OfferKey, OfferScope, Reception, ScanBudget},
    lending,
    messages::{Context, Effect, Why},
    peers::Peers,
    publishing,
    query::ListQuery,
    record,
    subscriptions::Subscriptions,
};

/// Delay before expired candidates are swept out, so that many go at once; look-ups skip them already.
const SWEEP: Span = Span::secs(1);

/// Maximum average size of a provider's offers, in bytes on the wire, when it has the maximum number of offers.
const AVERAGE_OFFER_BYTES: usize = 2 << 10;

/// The query of a complete response, and the offers in it.
pub(crate) struct CompleteResponse {
    pub(crate) query: ListQuery,
    /// The domain whose offers are complete; `None` for all domains.
    pub(crate) own_domain: Option<DomainKey>,
    pub(crate) named: BTreeSet<OfferKey>,
}

impl Offers {
    pub(crate) fn restore(&mut self, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        let (flavour, reception) = record::read(key, value)?;
        self.stored.restored((flavour.provider.node, flavour.id), flavour.epoch, reception.expires);
        self.index.put_candidate(flavour, reception);
        Ok(())
    }

    pub(crate) fn store_candidate(&mut self, cx: &mut Context<'_>, peers: &Peers, via: NodeId, mut flavour: Flavour) {
        let now = cx.now;
        flavour.domain.name = self.visibility.name_of(&flavour.domain);
        if flavour.domain.key != self.visibility.own_domain() {
            // A supernode of version 0.3 passes on its members' limits without applying them.
            flavour.available = lending::lendable(&flavour);
        }
        let key = (flavour.provider.node, flavour.id);
        let epoch = flavour.epoch;
        let expires = now + flavour.expires_in.min(self.config.longest_life);
        // An offer received through another node has less lifetime left; it must not shorten the lifetime that the
        // provider stated.
        let is_longer = |known: &Offer| known.flavour.epoch == epoch && known.outlasts(expires);
        if via != key.0 && self.index.offer(&key).is_some_and(is_longer) {
            return;
        }
        if Stub::of(&flavour).is_some() {
            let is_replaced =
                |old: &Offer| old.flavour.origin == flavour.origin && old.flavour.domain.key == flavour.domain.key;
            let others = self.index.of_provider(&key.0).filter(|other| *other != key);
            let replaced = others.filter(|other| self.index.offer(other).is_some_and(is_replaced)).collect();
            self.drop_all(cx, replaced);
        }
        let reception = Reception { seen: now, via, expires };
        let is_same = |known: &Offer| {
            known.flavour.epoch == epoch && known.flavour.provider == flavour.provider && known.outlasts(now)
        };
        if !self.index.offer(&key).is_some_and(is_same) {
            self.changes.index.insert(key);
        }
        if self.index.put_candidate(flavour, reception) {
            self.stored.received(now, key, epoch, &reception, self.config.save_every);
            self.enforce_limits(cx, peers, Some(&key.0));
        }
    }

    /// Drops a provider's offers that its response should have contained but did not.
    pub(crate) fn prune(&mut self, cx: &mut Context<'_>, node: &NodeId, response: &CompleteResponse, asked_at: Time) {
        let CompleteResponse { query, own_domain, named } = response;
        // Offers beyond the scan budget expire by themselves.
        let mut budget = ScanBudget::of(&query.selector);
        let stale: Vec<OfferKey> = self
            .index
            .of_provider(node)
            .filter(|key| !named.contains(key) && !query.exclude.contains(&key.1))
            .filter(|key| {
                self.index.offer(key).filter(|_| !budget.is_over()).is_some_and(|offer| {
                    budget.charge(&offer.flavour);
                    offer.reception.is_some_and(|reception| reception.seen <= asked_at)
                        && own_domain.is_none_or(|own_domain| offer.flavour.domain.key == own_domain)
                        // A query without filters also returns full offers.
                        && (query.selector.filters.is_empty() || query.selector.fit(&offer.flavour, None).is_some())
                })
            })
            .collect();
        self.drop_all(cx, stale);
    }

    /// Records rejected offers and their sender.
    pub(crate) fn reject_offers(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        from: NodeId,
        rejected: Vec<(Option<Flavour>, String)>,
        over: bool,
    ) {
        if rejected.is_empty() && !over {
            return;
        }
        peers.endpoints.add_rejected(&from, rejected.len() as u64);
        for (flavour, why) in rejected {
            if let Some(flavour) = flavour {
                self.rejected.push_back((Candidate { flavour, seen: cx.now, via: from }, why));
            }
        }
        while self.rejected.len() > self.config.disbelieved {
            self.rejected.pop_front();
        }
        // A catalogue has no contracts, and unlimited numbers of visitors could flood the ratings table.
        if self.visibility.role() != Role::Catalogue {
            cx.emit(Effect::Rear(ToRear::PeerObserved { peer: from, outcome: PeerOutcome::Failed }));
        }
    }

    /// Returns the offers that do not match, with the reasons: recently rejected ones, candidates, and own offers.
    pub(crate) fn ruled_out(
        &self,
        now: Time,
        peers: &Peers,
        selector: &Selector,
        is_live: impl Fn(&Offer) -> bool,
    ) -> Vec<(Candidate, Why)> {
        let recent = |candidate: &Candidate| now.since(candidate.seen) <= self.config.longest_life;
        let rejected = self.rejected.iter().rev().filter(|(candidate, _)| recent(candidate));
        let rejected = rejected.map(|(candidate, why)| (candidate.clone(), Why::Rejected(why.clone())));
        let others = self.index.all(OfferScope::Others).chain(self.index.all(OfferScope::Own));
        others
            .filter(|offer| is_live(offer) && !offer.is_stub())
            .filter_map(|offer| {
                let round_trip = peers.endpoints.round_trip_ms(&offer.flavour.provider.node);
                let mismatch = selector.check(&offer.flavour, round_trip).err()?;
                let (seen, via) = offer.reception.map_or((now, self.me), |reception| (reception.seen, reception.via));
                Some((Candidate { flavour: (*offer.flavour).clone(), seen, via }, Why::Mismatch(mismatch)))
            })
            .chain(rejected)
            .take(self.config.explained)
            .collect()
    }

    pub(crate) fn drop_provider(&mut self, cx: &mut Context<'_>, node: &NodeId) {
        self.drop_all(cx, self.index.of_provider(node).collect());
    }

    pub(super) fn drop_all(&mut self, cx: &mut Context<'_>, keys: Vec<OfferKey>) {
        for key in keys {
            if let Some(reception) = self.index.remove(&key).and_then(|offer| offer.reception) {
                self.inbox.remove_offer(&reception.via, &(None, key));
            }
            self.changes.index.insert(key);
            cx.emit_all(self.stored.removed(&key).map(Effect::Keep));
        }
    }

    /// Drops candidates over the limits, earliest expiry first.
    pub(crate) fn enforce_limits(&mut self, cx: &mut Context<'_>, peers: &Peers, provider: Option<&NodeId>) {
        if let Some(node) = provider {
            let is_supernode = peers.endpoints.get(node).is_some_and(|endpoint| endpoint.role == Role::Supernode);
            let most = match is_supernode {
                true => self.config.candidates_per_supernode,
                false => self.config.candidates_per_provider,
            };
            let over = self.index.count_of(node).saturating_sub(most);
            let first: Vec<OfferKey> = self.index.of_provider(node).take(over).collect();
            self.drop_all(cx, first);
            // A provider with many large offers may have fewer of them.
            while self.index.size_of(node) > most.saturating_mul(AVERAGE_OFFER_BYTES).max(self.config.offer_bytes) {
                let first: Vec<OfferKey> = self.index.of_provider(node).take(1).collect();
                self.drop_all(cx, first);
            }
        }
        let most = match self.visibility.is_supernode() {
            true => self.config.candidates_at_supernode.max(self.config.candidates),
            false => self.config.candidates,
        };
        let over = self.index.count(OfferScope::Others).saturating_sub(most);
        if over > 0 {
            let first: Vec<OfferKey> = self.index.expiring().take(over).map(|(_, key)| key).collect();
            self.drop_all(cx, first);
        }
    }

    pub(crate) fn sweep(&mut self, cx: &mut Context<'_>, subscriptions: &Subscriptions) {
        let now = cx.now;
        let expired: Vec<OfferKey> =
            self.index.expiring().take_while(|(at, _)| *at <= now).map(|(_, key)| key).collect();
        self.drop_expired(cx, subscriptions, expired);
    }

    /// Drops candidates last seen in the future: the clock was wrong then, and they would stay too long.
    pub(crate) fn drop_future(&mut self, cx: &mut Context<'_>, subscriptions: &Subscriptions) {
        let now = cx.now;
        let is_future =
            |offer: &&Offer| offer.reception.is_some_and(|reception| reception.seen > now + publishing::SKEW);
        let future: Vec<OfferKey> = self.index.all(OfferScope::Others).filter(is_future).map(Offer::key).collect();
        self.drop_expired(cx, subscriptions, future);
    }

    fn drop_expired(&mut self, cx: &mut Context<'_>, subscriptions: &Subscriptions, keys: Vec<OfferKey>) {
        for key in &keys {
            let Some(Reception { via, .. }) = self.index.offer(key).and_then(|offer| offer.reception) else { continue };
            // A catalogue's offers expire regularly, and come again with each new signature.
            if subscriptions.at(&via).is_none_or(|subscription| subscription.realm != Realm::Catalogue) {
                self.inbox.expire_offer(&via, &(None, *key));
            }
        }
        self.drop_all(cx, keys);
    }

    fn next_sweep(&self) -> Option<Time> {
        self.index.expiring().next().map(|(at, _)| at + SWEEP)
    }

    pub(crate) fn next_wake(&self) -> Option<Wake> {
        let sweep = self.next_sweep().map(|at| (at, "candidate-expiry"));
        let save = self.stored.due().map(|at| (at, "save-candidates"));
        let catalogue = self.catalogue.due().map(|at| (at, "catalogue-expiry"));
        [sweep, save, catalogue].into_iter().flatten().min()
    }

    /// Drops the offers that have expired, and stores the candidates that are due.
    pub(crate) fn wake(&mut self, cx: &mut Context<'_>, subscriptions: &Subscriptions) {
        let now = cx.now;
        if self.next_sweep().is_some_and(|at| at <= now) {
            self.sweep(cx, subscriptions);
        }
        cx.emit_all(self.stored.rows(now, &self.index, self.config.save_every).into_iter().map(Effect::Keep));
        if self.catalogue.due().is_some_and(|at| at <= now) {
            for (viewer, key) in self.catalogue.sweep(now) {
                self.inbox.expire_offer(&key.0, &(Some(viewer), key));
                self.changes.catalogue.push((viewer, key));
            }
        }
    }
}
