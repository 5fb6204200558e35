//! Turns the candidates from the index into the attempts of a search, best first.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use kernel::{FlavourId, Key, NodeId, RequestId};
use manager_messages::{OfferQuery, Site, ToDiscovery};
use rear_proto::{Code, Flavour, Refusal, Selector, flavour::Party, local::Candidate, price::Rate, selector::Match};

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

    /// Ranks candidates as a request would, best first; leaves out those that don't match the selector.
    pub(crate) fn rank(&self, offers: &Offers, selector: &Selector, candidates: Vec<Candidate>) -> Vec<Ranked> {
        let is_own = |flavour: &Flavour| offers.is_own(flavour);
        rank::rank(&offers.me(), is_own, selector, candidates, &self.ratings, &self.config.ranking)
    }

    /// Returns the candidates that suit a search, best first, each with the partition to order.
    fn ranked(&self, offers: &Offers, search: &Search, candidates: Vec<Candidate>) -> Vec<(Candidate, Match)> {
        match search.data {
            Some(_) => self.paths_to_data(offers, search, candidates),
            None => {
                self.rank(offers, &search.selector, candidates).into_iter().map(|it| (it.candidate, it.fit)).collect()
            }
        }
    }

    pub(crate) fn check_price(&self, price: Rate) -> Result<(), Refusal> {
        self.config.max_price.check(price)
    }

    /// Returns the highest price for an order, given the buyer's own maximum.
    pub(crate) fn ceiling(&self, attempt: &Attempt, most: Option<&Rate>) -> Rate {
        self.config.max_price.limit(attempt.ceiling(most, self.config.tolerance_percent))
    }

    /// Returns the attempts for the search of the replica with this origin.
    pub(crate) fn attempts(
        &self,
        offers: &Offers,
        search: &Search,
        origin: Option<Key>,
        packing: &Packing,
        candidates: Vec<Candidate>,
    ) -> Vec<Attempt> {
        let (candidates, mut detours) = self.split_detours(offers, candidates);
        let mut attempts: Vec<_> = self
            .ranked(offers, search, candidates)
            .into_iter()
            .map(|(candidate, fit)| {
                let is_of_domain = offers.is_of_domain(&candidate.flavour);
                let detours = detours.remove(&(candidate.flavour.owner, candidate.flavour.id)).unwrap_or_default();
                let packing = if is_of_domain { packing.cost(&candidate.flavour) } else { PackingCost::default() };
                Attempt { detours, packing, ..Attempt::new(candidate, is_of_domain, fit.partition, fit.price) }
            })
            .filter(|attempt| !origin.is_some_and(|origin| self.avoids(&origin, attempt.seller.node, attempt.flavour)))
            .filter(|attempt| !search.options.avoids(Site::Remote(attempt.capacity.1)))
            .collect();
        // A guest can lose its work, so free room in the own domain comes first, including any that isn't cached.
        if search.data.is_none() && attempts.iter().any(|it| it.has_notice || it.packing.matters()) {
            attempts.sort_by_key(|it| (!it.is_free_at_home(), it.packing));
            if self.knows_own_offers && search.rounds == 0 && self.config.rounds > 0 {
                attempts.retain(|it| it.is_free_at_home() && !it.packing.matters());
            }
        }
        if let Some(together) = search.options.together {
            attempts.sort_by_key(|it| together.rank(it.cluster));
        }
        attempts
    }

    /// Queues the affordable attempts. `preemption` rates the machine on which the search could preempt guests instead.
    pub(crate) fn enqueue(&self, search: &mut Search, attempts: Vec<Attempt>, preemption: Option<PackingCost>) {
        search.standby.spared.clear();
        for attempt in attempts.into_iter().filter(|attempt| !self.removed.contains(&attempt.seller.node)) {
            let price = attempt.price;
            if let Err(refusal) = self.config.max_price.check(price) {
                if search.is_worth_trying(&attempt) {
                    search.note_refusal(attempt.seller.node, refusal);
                }
                continue;
            }
            match search.ceiling.map(|ceiling| (price.within(&ceiling), ceiling)) {
                None | Some((Some(true), _))
                    if preemption.is_some_and(|it| it.beats(attempt.packing)) && search.is_worth_trying(&attempt) =>
                {
                    search.standby.spared.push(attempt)
                }
                None | Some((Some(true), _)) => search.enqueue(attempt),
                Some((within, ceiling)) if search.is_worth_trying(&attempt) => {
                    let code = if within.is_some() { Code::PriceTooLow } else { Code::CurrencyMismatch };
                    let text = format!(
                        "offer {}: the price of {price} is not within the maximum price of {ceiling}",
                        attempt.flavour
                    );
                    search.note_refusal(attempt.seller.node, Refusal::new(code, text));
                }
                Some(_) => {}
            }
        }
    }

    /// Of the offers that also have a direct path, keeps the first path, since Discovery knows which is likely to work. Returns the
    /// sellers on the others, by owner and flavour.
    fn split_detours(&self, offers: &Offers, mut candidates: Vec<Candidate>) -> (Vec<Candidate>, Detours) {
        let key = |flavour: &Flavour| (flavour.owner, flavour.id);
        let direct = candidates.iter().map(|it| &it.flavour).filter(|flavour| offers.is_direct(flavour));
        let direct: BTreeSet<_> = direct.map(key).collect();
        let mut detours = Detours::new();
        candidates.retain(|Candidate { flavour, .. }| {
            if !offers.is_of_domain(flavour) || !direct.contains(&key(flavour)) {
                return true;
            }
            let is_first = !detours.contains_key(&key(flavour));
            let others = detours.entry(key(flavour)).or_default();
            if !is_first && !self.removed.contains(&flavour.provider.node) {
                others.push_back(flavour.provider.clone());
            }
            is_first
        });
        (candidates, detours)
    }

    /// Returns a standby order for each offer that suits a search, best first.
    pub(crate) fn orders_for(
        &self,
        offers: &Offers,
        search: &Search,
        mut candidates: Vec<Candidate>,
    ) -> impl Iterator<Item = Target> {
        candidates.retain(|it| !self.removed.contains(&it.flavour.provider.node));
        self.ranked(offers, search, candidates).into_iter().filter_map(|(candidate, fit)| {
            let is_own = offers.is_of_domain(&candidate.flavour);
            let attempt = Attempt::new(candidate.clone(), is_own, fit.partition, fit.price);
            let is_affordable = search.ceiling.is_none_or(|ceiling| fit.price.within(&ceiling) == Some(true))
                && self.config.max_price.check(fit.price).is_ok();
            is_affordable.then(|| Target::new(&candidate.flavour, is_own, Machine::Other(Box::new(attempt))))
        })
    }
}
