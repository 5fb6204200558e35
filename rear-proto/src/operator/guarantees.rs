//! Checks whether a domain can meet all its guarantees to partners at the same time.
//!
//! Zones can share nodes, so it is not enough to add up the guarantees of each zone. Nodes that are in the same zones
//! form one pool, and each zone can draw on the pools that belong to it. For each resource, a maximum flow from the
//! zones to the pools gives the amount of all guarantees that the nodes can meet at once.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use kernel::{Quantity, Resource, Resources};

use super::ZoneId;

/// The guaranteed resources of each zone, and the resources of the nodes in them.
#[derive(Debug, Clone, Default)]
pub struct Guarantees {
    promised: BTreeMap<ZoneId, Resources>,
    pools: BTreeMap<BTreeSet<ZoneId>, Resources>,
}

impl Guarantees {
    /// Adds a guarantee in a zone.
    pub fn add_guarantee(&mut self, zone: &ZoneId, amount: &Resources) {
        let sum = self.promised.entry(zone.clone()).or_default();
        *sum = sum.saturating_add(amount);
    }

    /// Adds the resources of a node that is in exactly these zones.
    pub fn add_node(&mut self, zones: BTreeSet<ZoneId>, amount: &Resources) {
        if !zones.is_empty() {
            let sum = self.pools.entry(zones).or_default();
            *sum = sum.saturating_add(amount);
        }
    }

    /// Returns how much more the domain can guarantee in a zone without breaking another guarantee.
    pub fn available_in(&self, zone: &ZoneId) -> Resources {
        let inside = self.pools.iter().filter(|(zones, _)| zones.contains(zone));
        let whole = inside.fold(Resources::default(), |sum, (_, amount)| sum.saturating_add(amount));
        each(&whole, |resource, whole| {
            let all = self.met(resource, None, None);
            self.met(resource, Some((zone, whole.nanos())), None) - all
        })
    }

    /// Returns how much of all guarantees together the nodes can't meet.
    pub fn missing(&self) -> Resources {
        let promised = self.promised.values().fold(Resources::default(), |sum, amount| sum.saturating_add(amount));
        each(&promised, |resource, promised| promised.nanos().saturating_sub(self.met(resource, None, None)))
    }

    /// Returns how much of a zone's guarantees its nodes can't meet in addition to those of other zones.
    pub fn missing_in(&self, zone: &ZoneId) -> Resources {
        let mut others = self.clone();
        let Some(promised) = others.promised.remove(zone) else { return Resources::default() };
        each(&promised, |resource, promised| {
            promised.nanos() - (self.met(resource, None, None) - others.met(resource, None, None))
        })
    }

    /// Returns how much buyers can take from the nodes in exactly these zones without breaking a guarantee.
    pub fn spare(&self, zones: &BTreeSet<ZoneId>) -> Resources {
        let pool = self.pools.get(zones).copied().unwrap_or_default();
        each(&pool, |resource, pool| {
            // This pool must keep the part of the guarantees that the other pools can't meet.
            let needed = self.met(resource, None, None) - self.met(resource, None, Some(zones));
            pool.nanos().saturating_sub(needed)
        })
    }

    /// Returns how much of one resource the pools can meet at once: of all guarantees, plus `more` in one zone, without
    /// the pool `but`.
    fn met(&self, resource: Resource, more: Option<(&ZoneId, u128)>, except: Option<&BTreeSet<ZoneId>>) -> u128 {
        let promised = self.promised.iter().map(|(zone, amount)| (zone, amount.of(resource).nanos()));
        // The additional demand comes last, so it takes nothing from the others.
        let demands: Vec<(&ZoneId, u128)> = promised.chain(more).filter(|(_, amount)| *amount > 0).collect();
        let pools = self.pools.iter().filter(|(zones, _)| Some(*zones) != except);
        let pools: Vec<(&BTreeSet<ZoneId>, u128)> =
            pools.map(|(zones, amount)| (zones, amount.of(resource).nanos())).collect();
        Flow::new(&demands, &pools).fill()
    }
}

/// A maximum flow from zones to pools, found by shortest augmenting paths (Edmonds–Karp).
struct Flow<'a> {
    demands: &'a [(&'a ZoneId, u128)],
    pools: &'a [(&'a BTreeSet<ZoneId>, u128)],
    /// The unused amount of each pool.
    free: Vec<u128>,
    /// The amount that each demand draws from each pool.
    drawn: Vec<Vec<u128>>,
}

impl<'a> Flow<'a> {
    fn new(demands: &'a [(&'a ZoneId, u128)], pools: &'a [(&'a BTreeSet<ZoneId>, u128)]) -> Self {
        let free = pools.iter().map(|(_, amount)| *amount).collect();
        Self { demands, pools, free, drawn: vec![vec![0; pools.len()]; demands.len()] }
    }

    /// Meets the demands as far as possible; returns the total that is met.
    fn fill(mut self) -> u128 {
        let mut met = 0;
        for (demand, (_, wanted)) in self.demands.iter().enumerate() {
            let mut open = *wanted;
            while open > 0 {
                let Some(path) = self.path(demand) else { break };
                open -= self.draw(&path, open);
            }
            met += wanted - open;
        }
        met
    }

    /// Finds an augmenting path from a demand to a pool with an unused amount. Each step is a demand and a pool from
    /// which it can draw more. The demand of the next step draws on that pool now, and moves to another.
    fn path(&self, from: usize) -> Option<Vec<(usize, usize)>> {
        let mut reached: Vec<Option<usize>> = vec![None; self.pools.len()];
        let mut yields: Vec<Option<usize>> = vec![None; self.demands.len()];
        let mut queue = VecDeque::from([from]);
        while let Some(demand) = queue.pop_front() {
            for (pool, (zones, _)) in self.pools.iter().enumerate() {
                if reached[pool].is_some() || !zones.contains(self.demands[demand].0) {
                    continue;
                }
                reached[pool] = Some(demand);
                if self.free[pool] > 0 {
                    return Some(steps(from, pool, &reached, &yields));
                }
                for (other, drawn) in self.drawn.iter().enumerate() {
                    if other != from && yields[other].is_none() && drawn[pool] > 0 {
                        yields[other] = Some(pool);
                        queue.push_back(other);
                    }
                }
            }
        }
        None
    }

    /// Draws as much along a path as possible, up to `most`.
    fn draw(&mut self, path: &[(usize, usize)], most: u128) -> u128 {
        let Some((_, last)) = path.last() else { return most };
        let moved = path.windows(2).map(|step| self.drawn[step[1].0][step[0].1]);
        let amount = moved.fold(most.min(self.free[*last]), u128::min);
        self.free[*last] -= amount;
        for step in path.windows(2) {
            self.drawn[step[1].0][step[0].1] -= amount;
        }
        for (demand, pool) in path {
            self.drawn[*demand][*pool] += amount;
        }
        amount
    }
}

/// Follows the path back from a pool to the demand where the search began.
fn steps(from: usize, last: usize, reached: &[Option<usize>], yields: &[Option<usize>]) -> Vec<(usize, usize)> {
    let mut path = Vec::new();
    let mut next = Some(last);
    while let Some(pool) = next {
        let Some(demand) = reached[pool] else { break };
        path.push((demand, pool));
        next = if demand == from { None } else { yields[demand] };
    }
    path.reverse();
    path
}

/// Returns a part of each amount, with the unit suffix of the whole. `part` computes it in nano-units.
fn each(whole: &Resources, part: impl Fn(Resource, Quantity) -> u128) -> Resources {
    let mut parts = *whole;
    for resource in Resource::ALL {
        let amount = whole.of(resource);
        let rest = amount.nanos().saturating_sub(part(resource, amount));
        *parts.of_mut(resource) =
            Quantity::from_nanos(rest).and_then(|rest| amount.checked_sub(rest)).unwrap_or_default();
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn zone(n: u8) -> ZoneId {
        format!("zone-{n:04}").parse().unwrap()
    }

    fn zones(of: &[u8]) -> BTreeSet<ZoneId> {
        of.iter().copied().map(zone).collect()
    }

    fn cores(cpu: u64) -> Resources {
        Resources { cpu: Quantity::units(cpu), ..Resources::default() }
    }

    /// Creates guarantees from zones with their guaranteed cores, and from pools with their zones and cores.
    fn guarantees(promised: &[(u8, u64)], pools: &[(&[u8], u64)]) -> Guarantees {
        let mut all = Guarantees::default();
        promised.iter().for_each(|(n, cpu)| all.add_guarantee(&zone(*n), &cores(*cpu)));
        pools.iter().for_each(|(of, cpu)| all.add_node(zones(of), &cores(*cpu)));
        all
    }

    #[test]
    fn guarantees_in_one_zone_add_up() {
        let all = guarantees(&[(1, 2)], &[(&[1], 2)]);
        assert_eq!((all.available_in(&zone(1)), all.spare(&zones(&[1])), all.missing_in(&zone(1))), Default::default());
        let all = guarantees(&[(1, 2), (1, 1)], &[(&[1], 3), (&[1], 2)]);
        assert_eq!((all.available_in(&zone(1)), all.spare(&zones(&[1]))), (cores(2), cores(2)));
    }

    #[test]
    fn zones_that_share_nodes_share_their_guaranteed_capacity() {
        // Zone 1 has a node of its own with 1 core; both zones share a node with 2 cores.
        let pools: &[(&[u8], u64)] = &[(&[1], 1), (&[1, 2], 2)];
        let all = guarantees(&[(1, 2)], pools);
        assert_eq!((all.available_in(&zone(1)), all.available_in(&zone(2))), (cores(1), cores(1)));
        assert_eq!((all.spare(&zones(&[1])), all.spare(&zones(&[1, 2]))), (cores(1), cores(1)));
        // Zone 1 moves from the shared node to its own when zone 2 needs the shared one.
        let all = guarantees(&[(1, 1), (2, 2)], pools);
        assert_eq!(
            (all.missing_in(&zone(1)), all.available_in(&zone(1)), all.available_in(&zone(2))),
            Default::default()
        );
        let all = guarantees(&[(1, 2), (2, 2)], pools);
        assert_eq!((all.missing_in(&zone(1)), all.missing_in(&zone(2)), all.missing()), (cores(1), cores(1), cores(1)));
    }

    #[test]
    fn guarantees_move_along_a_chain_of_zones() {
        let pools: &[(&[u8], u64)] = &[(&[1, 2], 1), (&[2, 3], 1), (&[3, 4], 1), (&[4], 1)];
        let all = guarantees(&[(2, 1), (3, 1), (4, 1)], pools);
        assert_eq!((all.available_in(&zone(1)), all.missing_in(&zone(3))), (cores(1), cores(0)));
        assert_eq!(guarantees(&[(1, 1), (2, 1), (3, 1), (4, 1)], pools).available_in(&zone(4)), cores(0));
    }

    #[test]
    fn nodes_that_shrank_or_left_are_missing_and_spare_nothing() {
        let all = guarantees(&[(1, 4)], &[(&[1], 3), (&[2], 8)]);
        let spare = [1, 2].map(|n| all.spare(&zones(&[n])));
        assert_eq!((all.missing_in(&zone(1)), spare), (cores(1), [cores(0), cores(8)]));
        assert_eq!(guarantees(&[(1, 4)], &[]).missing_in(&zone(1)), cores(4));
        assert_eq!(guarantees(&[], &[(&[1], 3)]).spare(&zones(&[1])), cores(3));
    }

    #[test]
    fn amounts_keep_their_unit_suffix() {
        let mut all = Guarantees::default();
        let memory = |text: &str| Resources { memory: text.parse().unwrap(), ..Resources::default() };
        all.add_guarantee(&zone(1), &memory("1Gi"));
        all.add_node(zones(&[1]), &memory("3Gi"));
        assert_eq!(all.available_in(&zone(1)).memory.to_string(), "2Gi");
    }
}
