//! Divides spare CPU among burstable containers. All amounts are thousandths of a core.

use std::collections::BTreeMap;

use rear_proto::burst::SpareCpu;

/// Smaller changes aren't worth a call to the engine.
const STEP: u64 = 50;
/// The rounds of the division, as percentages of what each container uses. The first leaves a margin for its present load, and the
/// second lets that triple before the next measurement. The rest is divided regardless of use.
const ROUNDS: [Option<u64>; 3] = [Some(125), Some(300), None];

/// A running container.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Demand {
    /// It always gets this much. This is also its weight.
    pub(super) reserved: u64,
    pub(super) spare: Option<SpareCpu>,
    pub(super) used: u64,
}

/// Returns the quota of each container, by weighted max-min fairness.
pub(super) fn divide(demands: &[Demand], machine: u64) -> Vec<u64> {
    let mut quotas: Vec<_> = demands.iter().map(|demand| demand.reserved).collect();
    let sharing: Vec<_> =
        demands.iter().enumerate().filter_map(|(at, demand)| Some((at, demand, demand.spare?))).collect();
    // If one borrower may have the whole machine, the kernel divides it better.
    let reserved: u64 = sharing.iter().map(|(_, demand, _)| demand.reserved).sum();
    let has_all = |spare: &SpareCpu| spare.offer.1.min(spare.borrower.1).saturating_add(reserved) >= machine;
    if sharing.iter().all(|(.., spare)| *spare == sharing[0].2 && has_all(spare)) {
        sharing.iter().for_each(|(at, ..)| quotas[*at] = machine);
        return quotas;
    }
    let mut from_offers = BTreeMap::new();
    let mut to_borrowers = BTreeMap::new();
    for round in ROUNDS {
        let mut open = sharing.clone();
        while let Some(poorest) =
            (0..open.len()).min_by_key(|index| quotas[open[*index].0] * 1000 / open[*index].1.reserved)
        {
            let (at, demand, SpareCpu { offer, borrower, .. }) = open[poorest];
            let from_offer: &mut u64 = from_offers.entry(offer.0).or_default();
            let to_borrower: &mut u64 = to_borrowers.entry(borrower.0).or_default();
            let left = offer.1.saturating_sub(*from_offer).min(borrower.1.saturating_sub(*to_borrower));
            let step = STEP.min(left).min(machine.saturating_sub(quotas[at]));
            if step == 0 || round.is_some_and(|percent| quotas[at] >= demand.used * percent / 100) {
                open.remove(poorest);
                continue;
            }
            for sum in [from_offer, to_borrower, &mut quotas[at]] {
                *sum += step;
            }
        }
    }
    quotas
}

#[cfg(test)]
mod tests {
    use kernel::{FlavourId, Key};

    use super::*;

    /// Returns a container of an offer with four spare cores.
    fn container(borrower: u8, left: u64, used: u64) -> Demand {
        let spare = SpareCpu::new((FlavourId([1; 16]), 4000), (Key([borrower; 16]), left));
        Demand { reserved: 250, spare: Some(spare), used }
    }

    #[test]
    fn busy_containers_get_what_idle_ones_leave_of_the_loan() {
        let quotas = |used: [u64; 3]| divide(&used.map(|used| container(1, 2250, used)), 8000);
        assert_eq!(quotas([0, 0, 0]), [1000, 1000, 1000]);
        assert_eq!(quotas([300, 20, 100]), [1000, 1000, 1000], "a light load changes nothing");
        assert_eq!(quotas([1000, 0, 0]), [2500, 250, 250]);
        assert_eq!(quotas([2500, 400, 0]), [2250, 500, 250]);
    }

    #[test]
    fn borrowers_share_the_offer_by_their_reservations() {
        let large = Demand { reserved: 750, ..container(2, u64::MAX, 5000) };
        let priced = Demand { spare: None, ..large };
        assert_eq!(divide(&[container(1, u64::MAX, 5000), large, priced], 8000), [1250, 3750, 750]);
        assert_eq!(divide(&[container(1, 130, 5000), large], 8000), [380, 4620]);
    }

    #[test]
    fn only_a_sole_borrower_of_the_whole_machine_is_left_to_the_kernel() {
        assert_eq!(divide(&[container(1, 4000, 0); 2], 4500), [4500, 4500]);
        assert_eq!(divide(&[container(1, 4000, 0), container(2, 4000, 0)], 4500), [2250, 2250]);
    }
}
