//! Lists all domains and nodes of a scenario, before any are drawn or omitted; also draws several distinct numbers.

use std::collections::BTreeSet;

use kernel::Rng;
use rear_proto::membership::Role;

use crate::scenario::{DomainName, ROLES, Scenario};

/// All domains and nodes of a scenario.
pub(super) struct FullPlan {
    pub(super) domains: Vec<DomainName>,
    pub(super) nodes: Vec<FullPlanNode>,
}

pub(super) struct FullPlanNode {
    /// The index of its domain.
    pub(super) domain: usize,
    pub(super) role: Role,
    /// Its number among the nodes of its role, from 1.
    pub(super) number: u32,
    pub(super) offers: bool,
    pub(super) dials_only: bool,
}

/// Lists all domains and nodes of a scenario.
pub(super) fn full_plan(scenario: &Scenario) -> FullPlan {
    let mut nodes = Vec::new();
    let mut domains = Vec::new();
    for (domain, domain_name) in scenario.all_domains().enumerate() {
        let of = &scenario.domains[domain_name.kind];
        let offering = millionths(of.offering);
        let dialling = millionths(of.dial_out);
        // The share of nodes that can only dial out is the same among nodes with and without offers.
        let mut groups = [0u64; 2];
        for (role, number) in ROLES.into_iter().flat_map(|role| (1..=of.of(role)).map(move |number| (role, number))) {
            let ordinary = role == Role::Node;
            let offers = ordinary && belongs_to_share(u64::from(number) - 1, offering, MILLION - 1)
                || of.lends() && of.is_issuer(role, number);
            let group = &mut groups[usize::from(offers)];
            let dials_only = ordinary && belongs_to_share(*group, dialling, MILLION / 2);
            *group += u64::from(ordinary);
            nodes.push(FullPlanNode { domain, role, number, offers, dials_only });
        }
        domains.push(domain_name);
    }
    FullPlan { domains, nodes }
}

const MILLION: u64 = 1_000_000;

/// Converts a share to whole millionths, so that counting is exact.
fn millionths(share: f64) -> u64 {
    (share.clamp(0.0, 1.0) * MILLION as f64).round() as u64
}

/// Returns whether the node of this number belongs to the share. Members are spread as evenly as possible, so the first
/// few nodes contain the same share as all of them. `before` is added before rounding down, and determines how early
/// the first member comes.
const fn belongs_to_share(number: u64, share: u64, before: u64) -> bool {
    ((number + 1) * share + before) / MILLION > (number * share + before) / MILLION
}

/// Draws this many distinct numbers below `end`, in rising order.
pub(super) fn distinct(rng: &mut Rng, end: u64, count: u64) -> BTreeSet<u64> {
    // Floyd's algorithm: each step adds one number, so the cost depends only on `count` (Bentley and Floyd, 1987).
    let mut drawn = BTreeSet::new();
    for last in end - count.min(end)..end {
        let number = rng.below(last + 1);
        drawn.insert(if drawn.contains(&number) { last } else { number });
    }
    drawn
}
