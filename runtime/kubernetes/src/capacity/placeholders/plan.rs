//! Decides how the placeholders of a contract reach another size, without giving up room that the contract still needs.

use kernel::Resources;

/// Most placeholders of one contract: each counts against the number of pods on its machine.
const MAX_PARTS: usize = 4;

/// One of the placeholders of a contract.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Part {
    pub(super) name: String,
    pub(super) uid: String,
    pub(super) amounts: Resources,
    /// The machine on which it keeps room for the contract; `None` if it keeps none.
    pub(super) machine: Option<String>,
}

/// The changes of a contract's placeholders, in their order.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Plan<'a> {
    /// The parts that keep no room.
    pub(super) dropped: Vec<&'a Part>,
    /// The parts whose room goes to the successor and to waiting pods, the largest first.
    pub(super) replaced: Vec<&'a Part>,
    pub(super) successor: Resources,
    /// The size of a further part, which has to find its room.
    pub(super) added: Resources,
}

/// Returns the amounts of these parts together.
pub(super) fn total<'a>(parts: impl IntoIterator<Item = &'a Part>) -> Resources {
    parts.into_iter().fold(Resources::default(), |sum, part| sum.saturating_add(&part.amounts))
}

/// Returns the changes after which the parts add up to `wanted`. If `pods_wait`, they get room before any placeholder does.
pub(super) fn plan<'a>(parts: &'a [Part], wanted: &Resources, pods_wait: bool) -> Plan<'a> {
    let all = total(parts);
    if all == *wanted {
        return Plan::default();
    }
    let (mut holding, dropped): (Vec<_>, Vec<_>) = parts.iter().partition(|part| part.machine.is_some());
    holding.sort_by_key(|part| std::cmp::Reverse((part.amounts.gpu, part.amounts.cpu, part.amounts.memory)));
    let held = total(holding.iter().copied());
    let freed = if pods_wait { all } else { held }.saturating_sub(wanted).min(&held);
    let added = wanted.saturating_sub(&held.saturating_sub(&freed));
    let has_too_many = holding.len() >= MAX_PARTS && !added.is_zero();
    // One part is best: between two removals, the scheduler may try a nominated pod in vain, and then ends its nomination.
    let replaced = match holding.iter().rfind(|part| part.amounts.holds(&freed).is_ok()) {
        _ if has_too_many => holding,
        _ if freed.is_zero() => Vec::new(),
        Some(part) => vec![*part],
        None => holding,
    };
    let successor = total(replaced.iter().copied()).saturating_sub(&freed);
    Plan { dropped, replaced, successor, added }
}

#[cfg(test)]
mod tests {
    use kernel::Quantity;

    use super::*;

    /// Returns the plan in millicores: the dropped and the replaced parts, the successor, and the added part.
    fn changes(holding: &[u64], without_room: &[u64], wanted: u64, pods_wait: bool) -> (Vec<u64>, Vec<u64>, u64, u64) {
        let cpu = |millis| Resources { cpu: Quantity::millis(millis), ..Resources::default() };
        let part = |millis: &u64, machine: Option<&str>| Part {
            name: String::new(),
            uid: String::new(),
            amounts: cpu(*millis),
            machine: machine.map(str::to_owned),
        };
        let holding = holding.iter().map(|name| part(name, Some("a")));
        let parts: Vec<_> = holding.chain(without_room.iter().map(|name| part(name, None))).collect();
        let Plan { dropped, replaced, successor, added } = plan(&parts, &cpu(wanted), pods_wait);
        let sizes = |parts: Vec<&Part>| parts.iter().map(|part| part.amounts.cpu.to_millis()).collect();
        (sizes(dropped), sizes(replaced), successor.cpu.to_millis(), added.cpu.to_millis())
    }

    #[test]
    fn larger_size_adds_a_part_up_to_their_highest_number() {
        assert_eq!(changes(&[300], &[], 500, false), (vec![], vec![], 0, 200));
        assert_eq!(changes(&[300], &[200], 700, false), (vec![200], vec![], 0, 400));
        assert_eq!(changes(&[100; MAX_PARTS], &[], 500, false), (vec![], vec![100; MAX_PARTS], 400, 100));
    }

    #[test]
    fn smaller_size_replaces_the_smallest_part_that_suffices_or_else_all() {
        assert_eq!(changes(&[200, 500, 100], &[], 650, true), (vec![], vec![200], 50, 0));
        assert_eq!(changes(&[200, 500, 100], &[], 200, true), (vec![], vec![500, 200, 100], 200, 0));
    }

    #[test]
    fn part_without_room_shrinks_first_unless_a_pod_needs_room() {
        assert_eq!(changes(&[500], &[200], 500, false), (vec![200], vec![], 0, 0));
        assert_eq!(changes(&[500], &[200], 500, true), (vec![200], vec![500], 300, 200));
        assert_eq!(changes(&[100], &[600], 500, true), (vec![600], vec![100], 0, 500));
    }
}
