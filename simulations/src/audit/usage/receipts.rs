//! Checks the stored receipts: they verify, prove no more than either side has used, and in the end cover everything.

use std::collections::BTreeMap;

use contract::usage::{Day, Direction};
use federation::receipt::{Hours, Month};
use kernel::{Span, Time};
use rear_proto::membership::Role;

use super::{Amounts, DAY, Totals, add};
use crate::{
    audit::{Checked, failed},
    plan::NodeNo,
    world::World,
};

/// Nodes sign within an hour of a change. After the end of the faults, they may need two more minutes to return and connect.
pub(super) const SIGNED_WITHIN: Span = Span::secs(3600 + 150);
/// The same after an operator's command.
pub(super) const ANSWERED_WITHIN: Span = Span::secs(30);

/// Millionths of the hours of cores, GiB and GPUs, and of the currency.
type Figures = [u128; 4];

/// A node's usage, which has passed the check.
#[derive(Debug)]
pub(super) struct Counted {
    /// Its own sums, which are at most the auditor's.
    pub(super) sums: Totals,
    /// The time by which it must have signed all of them, if there is one.
    pub(super) signed_by: Option<Time>,
}

impl Counted {
    /// Returns what it has lent to a node and borrowed from it, for each month with any use.
    fn with(&self, world: &World, other: NodeNo) -> BTreeMap<Month, [Figures; 2]> {
        let mut months = BTreeMap::<Month, [Amounts; 2]>::new();
        for (&(day, direction, _), amounts) in self.sums.iter().filter(|(key, _)| key.2 == Some(world.id(other))) {
            let date = Day(day).date();
            let both = months.entry(Month { year: date.year(), number: date.month() }).or_default();
            add(&mut both[usize::from(direction != Direction::Lent)], *amounts, 1);
        }
        let months = months.into_iter().map(|(month, both)| (month, both.map(rounded)));
        months.filter(|(_, both)| *both != <[Figures; 2]>::default()).collect()
    }
}

fn rounded([millicores, bytes, gpus, monthly_price]: Amounts) -> Figures {
    let divide = |sum: u128, by: u128| (sum + by / 2) / by;
    let microhours = |sum: u128, unit: u128| divide(sum * 1_000_000, unit * 3_600_000);
    let cost = divide(monthly_price, 30 * u128::from(DAY));
    [microhours(millicores, 1000), microhours(bytes, 1 << 30), microhours(gpus, 1), cost]
}

fn figures(hours: &Hours) -> Figures {
    [hours.cores, hours.gib, hours.gpus, hours.cost.values().map(|money| money.0).sum()].map(u128::from)
}

pub(super) fn check(world: &World, counted: &BTreeMap<NodeNo, Counted>) -> Checked {
    for (&node, own) in counted {
        let Some(managers) = world.managers(node) else { continue };
        // The latest receipt of a month comes last.
        let mut signed = BTreeMap::new();
        for receipt in managers.federation.receipts().latest() {
            let statement = match receipt.verify() {
                Ok([side, _]) => side.statement,
                Err(error) => return failed("usage", node, format!("a stored receipt is invalid: {error}")),
            };
            let (Some(other), month) = (world.index(&statement.with.1), statement.month) else { continue };
            signed.insert((other, month), [&statement.used.lent, &statement.used.borrowed].map(figures));
            let agreed = receipt.agreed();
            let [lent, borrowed] = [&agreed.lent, &agreed.borrowed].map(figures);
            for (side, with, agreed) in [(node, other, [lent, borrowed]), (other, node, [borrowed, lent])] {
                let Some(sums) = counted.get(&side) else { continue };
                let sums = sums.with(world, with).remove(&month).unwrap_or_default();
                if agreed.as_flattened().iter().zip(sums.as_flattened()).any(|(agreed, sum)| agreed > sum) {
                    let side = world.name(side);
                    let with = world.name(with);
                    let detail = format!(
                        "{side} recorded usage of {sums:?} with {with} in {month}, but the receipt \
                         shows {agreed:?} as agreed"
                    );
                    return failed("usage", node, detail);
                }
            }
        }
        // A member's hours are part of its supernode's receipts.
        let signs = world.plan().nodes[node as usize].role == Role::Supernode;
        if !signs || own.signed_by.is_none_or(|due| world.now() < due) {
            continue;
        }
        let is_partner = |other: &NodeNo| world.has_as_partner(node, *other) && world.has_as_partner(*other, node);
        for other in counted.keys().copied().filter(is_partner) {
            for (month, sums) in own.with(world, other) {
                let signed = signed.get(&(other, month));
                if signed != Some(&sums) {
                    let name = world.name(other);
                    let detail = format!(
                        "this node recorded usage of {sums:?} with {name} in {month}, but its receipt \
                         shows {signed:?}"
                    );
                    return failed("usage", node, detail);
                }
            }
        }
    }
    Ok(())
}
