//! Ranking: decides which candidate to try first.
//!
//! ```text
//! penalty = (w₁·waste + w₂·price + w₃·latency + w₄·doubt) ÷ (w₁ + w₂ + w₃ + w₄)     each from 0 to 1, lowest first
//!
//! waste    unneeded part of the partition, as the mean share over its resources
//! price    per month, relative to the most expensive candidate in the same currency
//! latency  l ÷ (l + 50 ms), measured or else stated by the provider; ½ if unknown
//! doubt    1 − the provider's score
//! ```
//! Ties are broken by a digest over the buyer and the candidate: the order is the same every time, but differs between
//! buyers, so that they don't all choose the same provider.
//!
//! Paths to the same capacity (with one `origin`) count as one, ranked by the best of them: the others follow directly
//! behind it, best first. The seller of a path states its origin, and may lie. So a path that is clearly worse than the
//! best one of its origin ([`SIMILAR_PENALTY`]) is ranked on its own: a cheap decoy can't lift an expensive offer above a cheaper
//! one.

use std::{collections::BTreeMap, fmt};

use kernel::{Digest, FlavourId, NodeId, Quantity, Resource, Resources};
use rear_proto::{Flavour, Selector, local::Candidate, price::Currency, price::Rate, selector::Match};

use crate::{
    config::Weights,
    rating::{Rating, Ratings},
};

/// The latency with half of the maximum penalty: where a person begins to notice it.
const HALF_BAD_MS: u64 = 50;
/// The maximum of each part of a penalty.
const MAX_PART: u64 = 1000;
/// Maximum difference between the penalties of paths that are ranked together, in thousandths: a margin of some percent
/// or another distance is less; half the price is more.
const SIMILAR_PENALTY: u32 = 100;
/// A month in seconds; a multiple of every period.
const MONTH: u64 = 30 * 86_400;

/// A candidate with its rank.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ranked {
    pub candidate: Candidate,
    /// The partition to order, and its price.
    pub fit: Match,
    /// Its penalty in thousandths; the lowest is the best.
    pub penalty: u32,
    /// The parts of the penalty.
    pub why: Why,
}

/// The parts of a penalty, in thousandths.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Why {
    /// The unneeded part of the partition.
    pub waste: u32,
    /// The price, relative to the most expensive candidate.
    pub price: u32,
    pub latency: u32,
    /// The lack of trust in the provider.
    pub doubt: u32,
}

impl fmt::Display for Why {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let part = |thousandths: u32| f64::from(thousandths) / 1000.0;
        let (waste, price, latency, doubt) = (part(self.waste), part(self.price), part(self.latency), part(self.doubt));
        write!(f, "waste {waste:.2}, price {price:.2}, latency {latency:.2}, doubt {doubt:.2}")
    }
}

/// Ranks the candidates that match the selector, best first. Leaves out this node's own offers (`is_own`), whichever
/// node shows them.
pub(crate) fn rank(
    me: &NodeId,
    is_own: impl Fn(&Flavour) -> bool,
    selector: &Selector,
    candidates: Vec<Candidate>,
    ratings: &Ratings,
    weights: &Weights,
) -> Vec<Ranked> {
    let need = selector.need();
    let fits: Vec<_> = candidates
        .into_iter()
        .filter(|candidate| !is_own(&candidate.flavour))
        .filter_map(|candidate| {
            let rating = ratings.of(&candidate.flavour.provider.node);
            let fit = selector.check(&candidate.flavour, rating.and_then(|r| r.round_trip_ms())).ok()?;
            Some((candidate, fit))
        })
        .collect();
    let mut most_expensive = BTreeMap::<Currency, u128>::new();
    for (_, fit) in &fits {
        let most = most_expensive.entry(fit.price.currency).or_default();
        *most = monthly(&fit.price).max(*most);
    }
    let mut ranked: Vec<_> = fits
        .into_iter()
        .map(|(candidate, fit)| {
            let provider = &candidate.flavour.provider.node;
            // A path is as bad as its worse node, so a supernode in between makes no offer look better.
            let of_path = |part: &dyn Fn(Option<&Rating>) -> u32| {
                part(ratings.of(provider)).max(part(ratings.of(&candidate.flavour.owner)))
            };
            let stated = candidate.flavour.properties.latency_ms;
            let why = Why {
                waste: waste(&need, &fit.partition),
                price: in_thousandths(
                    monthly(&fit.price),
                    most_expensive.get(&fit.price.currency).copied().unwrap_or_default(),
                ),
                latency: of_path(&|rating| latency_part(rating.and_then(Rating::round_trip_ms).or(stated))),
                doubt: of_path(&|rating| 1000 - rating.map_or(500, Rating::score_millis).min(1000)),
            };
            Ranked { penalty: penalty(&why, weights), why, candidate, fit }
        })
        .collect();
    ranked.sort_by_cached_key(|ranked| order(me, ranked));
    group_paths(ranked)
}

/// Moves the paths of each origin behind the best of them, if their penalties are similar.
fn group_paths(ranked: Vec<Ranked>) -> Vec<Ranked> {
    let mut best = BTreeMap::<FlavourId, (u32, usize)>::new();
    let mut placed: Vec<_> = ranked
        .into_iter()
        .enumerate()
        .map(|(place, ranked)| {
            let head = best.entry(ranked.candidate.flavour.origin).or_insert((ranked.penalty, place));
            if ranked.penalty > head.0.saturating_add(SIMILAR_PENALTY) {
                *head = (ranked.penalty, place);
            }
            (head.1, ranked)
        })
        .collect();
    // The sort is stable: behind the best one, the paths keep their order.
    placed.sort_by_key(|(head, _)| *head);
    placed.into_iter().map(|(_, ranked)| ranked).collect()
}

fn order(me: &NodeId, ranked: &Ranked) -> (u32, u128, bool, Digest, NodeId, FlavourId) {
    let flavour = &ranked.candidate.flavour;
    let tie_breaker = [me.as_bytes(), flavour.provider.node.as_bytes(), flavour.id.as_bytes()].concat();
    let is_relayed = flavour.provider.node != flavour.owner;
    (
        ranked.penalty,
        monthly(&ranked.fit.price),
        is_relayed,
        Digest::of(&tie_breaker),
        flavour.provider.node,
        flavour.id,
    )
}

fn penalty(why: &Why, weights: &Weights) -> u32 {
    let parts = [
        (weights.fit, why.waste),
        (weights.price, why.price),
        (weights.latency, why.latency),
        (weights.rating, why.doubt),
    ];
    let whole: u64 = parts.iter().map(|(weight, _)| u64::from(*weight)).sum();
    let sum: u64 = parts.iter().map(|(weight, part)| u64::from(*weight) * u64::from(*part)).sum();
    (sum / whole.max(1)) as u32
}

/// Returns the mean share of the partition that is not needed.
fn waste(need: &Resources, partition: &Resources) -> u32 {
    let shares: Vec<u32> = Resource::ALL
        .iter()
        .map(|&resource| (need.of(resource), partition.of(resource)))
        .filter(|(_, taken)| !taken.is_zero())
        .map(|(needed, taken): (Quantity, Quantity)| {
            in_thousandths(taken.saturating_sub(needed).nanos(), taken.nanos())
        })
        .collect();
    let count = u32::try_from(shares.len()).unwrap_or(u32::MAX).max(1);
    shares.iter().sum::<u32>() / count
}

fn latency_part(latency_ms: Option<u32>) -> u32 {
    latency_ms.map_or(500, |ms| {
        let ms = u64::from(ms);
        (ms * MAX_PART / (ms + HALF_BAD_MS)) as u32
    })
}

/// Returns part ÷ whole in thousandths; 0 if `whole` is 0.
fn in_thousandths(part: u128, whole: u128) -> u32 {
    // Quantities and monthly prices are below 2^100, so this can't overflow.
    (part.min(whole) * u128::from(MAX_PART)).checked_div(whole).unwrap_or_default() as u32
}

fn monthly(rate: &Rate) -> u128 {
    u128::from(rate.amount.0) * u128::from(MONTH / rate.period.seconds())
}
