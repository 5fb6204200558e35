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
//! Paths to the same capacity, which have the same `origin`, are ranked together: the best path decides the rank, and
//! the others follow directly behind it, best first. However, the seller of a path states its origin, and may lie. A
//! path that is clearly worse than the best path of its origin ([`SIMILAR_PENALTY`]) is therefore ranked on its own, so
//! that a cheap decoy can't lift an expensive offer above a cheaper offer.

use std::{collections::BTreeMap, fmt};

use kernel::{Digest, FlavourId, NodeId, Resource, Resources};
use manager_messages::allocations::is_on_demand;
use rear_proto::{Flavour, Selector, local::Candidate, price::Currency, price::Rate, selector::Match};

use crate::{
    config::Weights,
    rating::{Rating, Ratings},
};

/// The latency that gets half of the maximum penalty. This is where a person begins to notice a delay.
const HALF_BAD_MS: u64 = 50;
/// The maximum of each part of a penalty.
const MAX_PART: u64 = 1000;
/// Maximum difference between the penalties of paths that are ranked together, in thousandths. A relay's margin of a
/// few per cent, or a different distance, stays below this. Half the price exceeds it.
const SIMILAR_PENALTY: u32 = 100;
/// A month in seconds; a multiple of every period.
const MONTH: u64 = 30 * 86_400;

/// A candidate with its rank.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ranked {
    pub candidate: Candidate,
    /// The partition to order, and its price.
    pub fit: Match,
    /// The candidate's penalty in thousandths. The lowest is the best.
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
        let waste = f64::from(self.waste) / 1000.0;
        let price = f64::from(self.price) / 1000.0;
        let latency = f64::from(self.latency) / 1000.0;
        let doubt = f64::from(self.doubt) / 1000.0;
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
    let mut fits = Vec::new();
    for candidate in candidates.into_iter().filter(|candidate| !is_own(&candidate.flavour)) {
        let round_trip = ratings.of(&candidate.flavour.provider.node).and_then(Rating::round_trip_ms);
        if let Ok(fit) = selector.check(&candidate.flavour, round_trip) {
            fits.push((candidate, fit));
        }
    }

    let mut most_expensive = BTreeMap::<Currency, u128>::new();
    for (_, fit) in &fits {
        let most = most_expensive.entry(fit.price.currency).or_default();
        *most = monthly(&fit.price).max(*most);
    }

    let need = selector.need();
    let mut ranked = Vec::with_capacity(fits.len());
    for (candidate, fit) in fits {
        let highest_price = most_expensive.get(&fit.price.currency).copied().unwrap_or_default();
        let seller = ratings.of(&candidate.flavour.provider.node);
        let owner = ratings.of(&candidate.flavour.owner);
        let stated_latency = candidate.flavour.properties.latency_ms;

        // A path is as bad as the worse of its seller and its owner, so a supernode in between makes no offer look
        // better.
        let why = Why {
            waste: waste(&need, &fit.partition),
            price: in_thousandths(monthly(&fit.price), highest_price),
            latency: latency_part(seller, stated_latency).max(latency_part(owner, stated_latency)),
            doubt: doubt_part(seller).max(doubt_part(owner)),
        };
        ranked.push(Ranked { penalty: penalty(&why, weights), why, candidate, fit });
    }

    // Capacity that has yet to be requested comes last, so that an order for it means that nothing else had room.
    ranked.sort_by_cached_key(|ranked| (is_on_demand(&ranked.candidate.flavour.properties), sort_key(me, ranked)));
    group_paths(ranked)
}

/// Moves the preferred candidates to the front, in the order of their preference, unless they are clearly worse or more
/// expensive than the best candidate. `preference` returns `None` for the others, and a lower number for a stronger one.
pub(crate) fn prefer(ranked: &mut [Ranked], preference: impl Fn(&Flavour) -> Option<usize>) {
    let Some(best) = ranked.first() else { return };
    let highest_penalty = best.penalty.saturating_add(SIMILAR_PENALTY);
    let highest_price = best.fit.price;

    // The sort is stable, so all others keep their order.
    ranked.sort_by_key(|other| {
        let is_free = other.fit.price.amount.0 == 0;
        let is_affordable = is_free || other.fit.price.within(&highest_price) == Some(true);
        match preference(&other.candidate.flavour) {
            Some(position) if is_affordable && other.penalty <= highest_penalty => position,
            Some(_) | None => usize::MAX,
        }
    });
}

/// Moves the paths of each origin directly behind the best of them, if their penalties are similar.
fn group_paths(ranked: Vec<Ranked>) -> Vec<Ranked> {
    // For each origin, the penalty and the position of the path that leads its current group.
    let mut leaders = BTreeMap::<FlavourId, (u32, usize)>::new();
    let mut grouped = Vec::with_capacity(ranked.len());
    for (position, path) in ranked.into_iter().enumerate() {
        let (leader_penalty, leader_position) =
            leaders.entry(path.candidate.flavour.origin).or_insert((path.penalty, position));
        if path.penalty > leader_penalty.saturating_add(SIMILAR_PENALTY) {
            *leader_penalty = path.penalty;
            *leader_position = position;
        }
        grouped.push((*leader_position, path));
    }

    // The sort is stable, so the paths of a group keep their order.
    grouped.sort_by_key(|(leader_position, _)| *leader_position);
    grouped.into_iter().map(|(_, path)| path).collect()
}

/// Orders candidates by their penalty, then by price, then direct paths first, and finally in a way that differs
/// between buyers.
fn sort_key(me: &NodeId, ranked: &Ranked) -> (u32, u128, bool, Digest, NodeId, FlavourId) {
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

/// Returns the weighted mean of the parts of a penalty.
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
    let mut sum = 0;
    let mut count = 0;
    for resource in Resource::ALL {
        let taken = partition.of(resource);
        if !taken.is_zero() {
            let unneeded = taken.saturating_sub(need.of(resource));
            sum += in_thousandths(unneeded.nanos(), taken.nanos());
            count += 1;
        }
    }
    sum / count.max(1)
}

/// Returns the penalty for the latency of a node. A measured round trip counts before the latency that an offer states.
fn latency_part(rating: Option<&Rating>, stated_ms: Option<u32>) -> u32 {
    let Some(ms) = rating.and_then(Rating::round_trip_ms).or(stated_ms) else { return 500 };
    let ms = u64::from(ms);
    (ms * MAX_PART / (ms + HALF_BAD_MS)) as u32
}

/// Returns the penalty for the lack of trust in a node. An unknown node gets half of the maximum.
fn doubt_part(rating: Option<&Rating>) -> u32 {
    1000 - rating.map_or(500, Rating::score_millis).min(1000)
}

/// Returns part ÷ whole in thousandths; 0 if `whole` is 0.
fn in_thousandths(part: u128, whole: u128) -> u32 {
    // Quantities and monthly prices are below 2^100, so this can't overflow.
    (part.min(whole) * u128::from(MAX_PART)).checked_div(whole).unwrap_or_default() as u32
}

/// Returns a rate's amount per month, so that rates with different periods can be compared.
fn monthly(rate: &Rate) -> u128 {
    u128::from(rate.amount.0) * u128::from(MONTH / rate.period.seconds())
}
