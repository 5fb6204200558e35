//! Adds candidates to the index, and drops those that have expired, are gone, or exceed a limit.

use std::collections::BTreeSet;

use kernel::{DomainKey, NodeId, Span, Time, Wake};
use manager_messages::{PeerOutcome, ToRear};
use rear_proto::{
    Flavour, RecordError, Selector,
    local::{Candidate, Realm},
    membership::Role,
};

use super::Offers;
use crate::{
    index::{Offer, OfferKey, OfferScope, Reception, ScanBudget},
    messages::{Context, Effect, Why},
    peers::Peers,
    publishing,
    query::ListQuery,
    record,
    subscriptions::Subscriptions,
};

/// Delay before expired candidates are removed, so that many are removed at once. Look-ups skip them in the meantime.
const SWEEP: Span = Span::secs(1);

/// Maximum average size of a provider's offers, in bytes on the wire, when it has the maximum number of offers.
const AVERAGE_OFFER_BYTES: usize = 2 << 10;

/// A response that contains all of its sender's matches for a query.
pub(crate) struct CompleteResponse {
    pub(crate) query: ListQuery,
    /// The only domain for whose offers the response is complete; `None` if it is complete for all domains.
    pub(crate) own_domain: Option<DomainKey>,
    /// The offers in the response.
    pub(crate) named: BTreeSet<OfferKey>,
}

impl Offers {
    pub(crate) fn restore(&mut self, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        if let Ok(member) = key.try_into() {
            return self.members.restore(NodeId(member), value);
        }
        let (flavour, reception) = record::read(key, value)?;
        self.stored.restored((flavour.provider.node, flavour.id), flavour.epoch, reception.expires);
        self.index.put_candidate(flavour, reception);
        Ok(())
    }

    /// Adds or updates a candidate that the node `via` has reported. The caller must have checked the offer.
    pub(crate) fn store_candidate(&mut self, cx: &mut Context<'_>, peers: &Peers, via: NodeId, mut flavour: Flavour) {
        let now = cx.now;
        flavour.domain.name = self.visibility.name_of(&flavour.domain);

        let provider = flavour.provider.node;
        let key = (provider, flavour.id);
        let epoch = flavour.epoch;
        let expires = now + flavour.expires_in.min(self.config.longest_life);
        // An offer that comes through another node has less lifetime left. That report must not shorten the lifetime
        // that the provider has stated.
        if via != provider
            && let Some(known) = self.index.offer(&key)
            && known.flavour.epoch == epoch
            && known.outlasts(expires)
        {
            return;
        }

        if flavour.stub.is_some() {
            self.drop_replaced_by_stub(cx, &flavour);
        }

        let is_unchanged = self.index.offer(&key).is_some_and(|known| {
            known.flavour.epoch == epoch && known.flavour.provider == flavour.provider && known.outlasts(now)
        });
        if !is_unchanged {
            self.changes.index.insert(key);
        }

        let reception = Reception { seen: now, via, expires };
        if self.index.put_candidate(flavour, reception) {
            self.stored.received(now, key, epoch, &reception, self.config.save_every);
            self.enforce_limits(cx, peers, Some(&provider));
        }
    }

    /// Drops the candidates that a stub stands in for: its provider's other offers with the same origin and domain.
    fn drop_replaced_by_stub(&mut self, cx: &mut Context<'_>, stub: &Flavour) {
        let mut replaced = Vec::new();
        for key in self.index.of_provider(&stub.provider.node) {
            if let Some(old) = self.index.offer(&key)
                && old.flavour.id != stub.id
                && old.flavour.origin == stub.origin
                && old.flavour.domain.key == stub.domain.key
            {
                replaced.push(key);
            }
        }
        self.drop_all(cx, replaced);
    }

    /// Drops the candidates of a provider that its complete response should have contained, but didn't.
    pub(crate) fn prune(&mut self, cx: &mut Context<'_>, node: &NodeId, response: &CompleteResponse, asked_at: Time) {
        let CompleteResponse { query, own_domain, named } = response;
        let mut budget = ScanBudget::of(&query.selector);
        let mut stale = Vec::new();
        for key @ (_, id) in self.index.of_provider(node) {
            if named.contains(&key) || query.exclude.contains(&id) {
                continue;
            }
            // Stale offers beyond the scan budget expire by themselves.
            if budget.is_over() {
                break;
            }
            let Some(offer) = self.index.offer(&key) else { continue };
            budget.charge(&offer.flavour);

            // An offer that was reported after the query was sent may be newer than the response.
            let is_older_than_query = offer.reception.is_some_and(|reception| reception.seen <= asked_at);
            let is_covered = own_domain.is_none_or(|own_domain| offer.flavour.domain.key == own_domain);
            if !is_older_than_query || !is_covered {
                continue;
            }
            // A query without filters also returns the offers that have no free capacity.
            if query.selector.filters.is_empty() || query.selector.fit(&offer.flavour, None).is_some() {
                stale.push(key);
            }
        }
        self.drop_all(cx, stale);
    }

    /// Remembers rejected offers with the reasons, and reports their sender to REAR, which rates it.
    ///
    /// `exceeds_limit` says that the sender returned more offers than were requested, which also counts against it.
    pub(crate) fn reject_offers(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        from: NodeId,
        rejected: Vec<(Option<Flavour>, String)>,
        exceeds_limit: bool,
    ) {
        if rejected.is_empty() && !exceeds_limit {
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

        // A catalogue makes no contracts, so it needs no ratings. Its unlimited number of visitors could
        // flood their table.
        if self.visibility.role() != Role::Catalogue {
            cx.emit(Effect::Rear(ToRear::PeerObserved { peer: from, outcome: PeerOutcome::Failed }));
        }
    }

    /// Returns the offers that were ruled out, with the reasons: the candidates and own offers that don't match the
    /// selector, followed by the offers that were rejected recently.
    pub(crate) fn ruled_out(
        &self,
        now: Time,
        peers: &Peers,
        selector: &Selector,
        is_live: impl Fn(&Offer) -> bool,
    ) -> Vec<(Candidate, Why)> {
        let mismatches = self
            .index
            .all(OfferScope::Others)
            .chain(self.index.all(OfferScope::Own))
            .filter(|offer| is_live(offer) && !offer.is_stub())
            .filter_map(|offer| {
                let round_trip = peers.endpoints.round_trip_ms(&offer.flavour.provider.node);
                let mismatch = selector.check(&offer.flavour, round_trip).err()?;
                let (seen, via) = match offer.reception {
                    Some(reception) => (reception.seen, reception.via),
                    None => (now, self.me),
                };
                Some((Candidate { flavour: (*offer.flavour).clone(), seen, via }, Why::Mismatch(mismatch)))
            });
        let rejected = self
            .rejected
            .iter()
            .rev()
            .filter(|(candidate, _)| now.since(candidate.seen) <= self.config.longest_life)
            .map(|(candidate, why)| (candidate.clone(), Why::Rejected(why.clone())));
        mismatches.chain(rejected).take(self.config.explained).collect()
    }

    /// Drops all candidates that name this node as their provider.
    pub(crate) fn drop_provider(&mut self, cx: &mut Context<'_>, node: &NodeId) {
        self.drop_all(cx, self.index.of_provider(node).collect());
    }

    /// Drops candidates from the index, from the inbox and from disk.
    pub(super) fn drop_all(&mut self, cx: &mut Context<'_>, keys: Vec<OfferKey>) {
        for key in keys {
            if let Some(offer) = self.index.remove(&key)
                && let Some(reception) = offer.reception
            {
                self.inbox.remove_offer(&reception.via, &(None, key));
            }
            self.changes.index.insert(key);
            if let Some(deletion) = self.stored.removed(&key) {
                cx.emit(Effect::Keep(deletion));
            }
        }
    }

    /// Drops the candidates that exceed the limits of `provider`, if one is given, and then those that exceed the limit
    /// for the whole index. The candidates that expire first are dropped first.
    pub(crate) fn enforce_limits(&mut self, cx: &mut Context<'_>, peers: &Peers, provider: Option<&NodeId>) {
        if let Some(node) = provider {
            self.enforce_provider_limits(cx, peers, node);
        }

        let most = if self.visibility.is_supernode() {
            self.config.candidates_at_supernode.max(self.config.candidates)
        } else {
            self.config.candidates
        };
        let excess = self.index.count(OfferScope::Others).saturating_sub(most);
        if excess > 0 {
            let first_to_expire = self.index.expiring().take(excess).map(|(_, key)| key).collect();
            self.drop_all(cx, first_to_expire);
        }
    }

    /// Limits the number and the total size of one provider's candidates.
    fn enforce_provider_limits(&mut self, cx: &mut Context<'_>, peers: &Peers, provider: &NodeId) {
        let is_supernode = peers.endpoints.get(provider).is_some_and(|endpoint| endpoint.role == Role::Supernode);
        let most =
            if is_supernode { self.config.candidates_per_supernode } else { self.config.candidates_per_provider };
        let excess = self.index.count_of(provider).saturating_sub(most);
        let first_to_expire = self.index.of_provider(provider).take(excess).collect();
        self.drop_all(cx, first_to_expire);

        // A provider whose offers are large may have fewer of them, but there is always room for one of the
        // maximum size.
        let most_bytes = most.saturating_mul(AVERAGE_OFFER_BYTES).max(self.config.offer_bytes);
        while self.index.size_of(provider) > most_bytes {
            let first_to_expire = self.index.of_provider(provider).take(1).collect();
            self.drop_all(cx, first_to_expire);
        }
    }

    /// Drops the candidates that have expired.
    pub(crate) fn sweep(&mut self, cx: &mut Context<'_>, subscriptions: &Subscriptions) {
        let now = cx.now;
        let expired: Vec<OfferKey> =
            self.index.expiring().take_while(|(at, _)| *at <= now).map(|(_, key)| key).collect();
        self.drop_expired(cx, subscriptions, expired);
    }

    /// Drops the candidates that were last seen in the future. The clock was wrong at that time, so they
    /// would stay for too long.
    pub(crate) fn drop_future(&mut self, cx: &mut Context<'_>, subscriptions: &Subscriptions) {
        let now = cx.now;
        let future: Vec<OfferKey> = self
            .index
            .all(OfferScope::Others)
            .filter(|offer| offer.reception.is_some_and(|reception| reception.seen > now + publishing::SKEW))
            .map(Offer::key)
            .collect();
        self.drop_expired(cx, subscriptions, future);
    }

    /// Drops candidates that their senders haven't withdrawn, and makes the senders' feeds begin again.
    fn drop_expired(&mut self, cx: &mut Context<'_>, subscriptions: &Subscriptions, keys: Vec<OfferKey>) {
        for key in &keys {
            let Some(Reception { via, .. }) = self.index.offer(key).and_then(|offer| offer.reception) else { continue };
            // A catalogue's feed needn't begin again: its offers expire regularly, and return with each new signature.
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

    /// Drops the offers that have expired, and writes the candidates that are due to disk.
    pub(crate) fn wake(&mut self, cx: &mut Context<'_>, subscriptions: &Subscriptions) {
        let now = cx.now;
        if self.next_sweep().is_some_and(|at| at <= now) {
            self.sweep(cx, subscriptions);
        }

        for row in self.stored.rows(now, &self.index, self.config.save_every) {
            cx.emit(Effect::Keep(row));
        }

        if self.catalogue.due().is_some_and(|at| at <= now) {
            for (viewer, key) in self.catalogue.sweep(now) {
                let (publisher, _) = key;
                self.inbox.expire_offer(&publisher, &(Some(viewer), key));
                self.changes.catalogue.push((viewer, key));
            }
        }
    }
}
