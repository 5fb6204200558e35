//! Turns the candidates from the index into the attempts of a search, best first.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use kernel::{FlavourId, Key, NodeId, RequestId};
use manager_messages::{OfferQuery, Site, ToDiscovery};
use rear_proto::{Code, Refusal, Selector, flavour::Party, local::Candidate, price::Rate, selector::Match};

use super::Sellers;
use crate::{
    buying::{
        attempt::Attempt,
        packing::{Packing, PackingCost},
        request::Search,
        standby_round::{Machine, Target},
    },
    capacity::Offers,
    messages::Effect,
    rank::{self, Ranked},
};

/// The further sellers through which an offer can be ordered, by the offer's owner and id.
type Detours = BTreeMap<(NodeId, FlavourId), VecDeque<Party>>;

impl Sellers {
    /// Requests candidates from the index: the usual number, plus as many as were already tried.
    pub(crate) fn find(&self, request: RequestId, pick: OfferQuery, tried: usize) -> Effect {
        Effect::Discovery(ToDiscovery::Find {
            request,
            pick,
            k: self.config.candidates + tried,
            max_age: self.config.max_age,
        })
    }

    /// Ranks candidates as a request would, best first. Candidates that don't match the selector are left out.
    pub(crate) fn rank(&self, offers: &Offers, selector: &Selector, candidates: Vec<Candidate>) -> Vec<Ranked> {
        rank::rank(
            &offers.me(),
            |flavour| offers.is_own(flavour),
            selector,
            candidates,
            &self.ratings,
            &self.config.ranking,
        )
    }

    /// Returns the candidates that suit a search, best first, each with the partition to order.
    fn ranked(&self, offers: &Offers, search: &Search, candidates: Vec<Candidate>) -> Vec<(Candidate, Match)> {
        if search.data.is_some() {
            return self.paths_to_data(offers, search, candidates);
        }
        let mut ranked = self.rank(offers, &search.selector, candidates);
        rank::prefer(&mut ranked, |offer| search.preferences.near_files.iter().position(|near| *near == offer.id));
        ranked.into_iter().map(|Ranked { candidate, fit, .. }| (candidate, fit)).collect()
    }

    pub(crate) fn check_price(&self, price: Rate) -> Result<(), Refusal> {
        self.config.max_price.check(price)
    }

    /// Returns the highest price for an order, given the buyer's own maximum.
    pub(crate) fn ceiling(&self, attempt: &Attempt, most: Option<&Rate>) -> Rate {
        self.config.max_price.limit(attempt.ceiling(most, self.config.tolerance_percent))
    }

    /// Returns the attempts for a search, best first. `origin` identifies the replica that searches.
    pub(crate) fn attempts(
        &self,
        offers: &Offers,
        search: &Search,
        origin: Option<Key>,
        packing: &Packing,
        candidates: Vec<Candidate>,
    ) -> Vec<Attempt> {
        let (candidates, mut detours) = self.split_detours(offers, candidates);
        let mut attempts = Vec::new();
        for (candidate, fit) in self.ranked(offers, search, candidates) {
            let is_of_domain = offers.is_of_domain(&candidate.flavour);
            let detours = detours.remove(&(candidate.flavour.owner, candidate.flavour.id)).unwrap_or_default();
            let packing = if is_of_domain { packing.cost(&candidate.flavour) } else { PackingCost::default() };
            let attempt =
                Attempt { detours, packing, ..Attempt::new(candidate, is_of_domain, fit.partition, fit.price) };

            let has_failed_before =
                origin.is_some_and(|origin| self.avoids(&origin, attempt.seller.node, attempt.flavour));
            let is_reserved = search.options.avoids(Site::Remote(attempt.origin()));
            if !has_failed_before && !is_reserved {
                attempts.push(attempt);
            }
        }

        // A guest can lose its work, so room that is free of charge in this node's own domain comes first.
        if search.data.is_none() && attempts.iter().any(|attempt| attempt.has_notice || attempt.packing.matters()) {
            attempts.sort_by_key(|attempt| (!attempt.is_free_in_domain(), attempt.packing));

            // The index may not have all of the domain's offers, so anything less than ideal waits for the first
            // discovery.
            let will_discover = search.rounds == 0 && self.config.rounds > 0;
            if self.knows_own_offers && will_discover {
                attempts.retain(|attempt| attempt.is_free_in_domain() && !attempt.packing.matters());
            }
        }

        // The sort is stable, so the order above still decides between clusters of the same rank.
        if let Some(together) = search.options.together {
            attempts.sort_by_key(|attempt| together.rank(attempt.cluster));
        }
        attempts
    }

    /// Queues the affordable attempts, and records a refusal for the others. `preemption` rates the machine on which
    /// the search could preempt guests instead of taking free room.
    pub(crate) fn enqueue(&self, search: &mut Search, attempts: Vec<Attempt>, preemption: Option<PackingCost>) {
        search.standby.spared.clear();
        for attempt in attempts {
            if self.removed.contains(&attempt.seller.node) || !search.is_worth_trying(&attempt) {
                continue;
            }

            if let Err(refusal) = self.check_affordable(&attempt, search.ceiling) {
                search.note_refusal(attempt.seller.node, refusal);
            } else if preemption.is_some_and(|cost| cost.beats(attempt.packing)) {
                search.standby.spared.push(attempt);
            } else {
                search.enqueue(attempt);
            }
        }
    }

    /// Checks an attempt's price against this node's maximum price, and then against the `ceiling` of its search.
    fn check_affordable(&self, attempt: &Attempt, ceiling: Option<Rate>) -> Result<(), Refusal> {
        let price = attempt.price;
        self.check_price(price)?;

        let Some(ceiling) = ceiling else { return Ok(()) };
        let code = match price.within(&ceiling) {
            Some(true) => return Ok(()),
            Some(false) => Code::PriceTooLow,
            None => Code::CurrencyMismatch,
        };
        let text =
            format!("offer {}: the price of {price} is not within the maximum price of {ceiling}", attempt.flavour);
        Err(Refusal::new(code, text))
    }

    /// Reduces each offer that can be ordered directly from its owner to a single candidate. Returns the remaining
    /// candidates, and the sellers on the other paths as detours.
    fn split_detours(&self, offers: &Offers, candidates: Vec<Candidate>) -> (Vec<Candidate>, Detours) {
        let with_direct_path: BTreeSet<_> = candidates
            .iter()
            .filter(|candidate| offers.is_direct(&candidate.flavour))
            .map(|candidate| (candidate.flavour.owner, candidate.flavour.id))
            .collect();

        let mut remaining = Vec::new();
        let mut detours = Detours::new();
        for candidate in candidates {
            let flavour = &candidate.flavour;
            let key = (flavour.owner, flavour.id);
            if !offers.is_of_domain(flavour) || !with_direct_path.contains(&key) {
                remaining.push(candidate);
            } else if let Some(sellers) = detours.get_mut(&key) {
                if !self.removed.contains(&flavour.provider.node) {
                    sellers.push_back(flavour.provider.clone());
                }
            } else {
                // Keep the first path, whether or not it is the direct one, since Discovery knows which is likely to
                // work.
                detours.insert(key, VecDeque::new());
                remaining.push(candidate);
            }
        }
        (remaining, detours)
    }

    /// Returns a standby order for each offer that suits a search, best first.
    pub(crate) fn orders_for(
        &self,
        offers: &Offers,
        search: &Search,
        mut candidates: Vec<Candidate>,
    ) -> impl Iterator<Item = Target> {
        candidates.retain(|candidate| !self.removed.contains(&candidate.flavour.provider.node));
        self.ranked(offers, search, candidates).into_iter().filter_map(|(candidate, fit)| {
            let is_own = offers.is_of_domain(&candidate.flavour);
            let attempt = Attempt::new(candidate.clone(), is_own, fit.partition, fit.price);
            if self.check_affordable(&attempt, search.ceiling).is_err() {
                return None;
            }
            Some(Target::new(&candidate.flavour, is_own, Machine::Other(Box::new(attempt))))
        })
    }
}
