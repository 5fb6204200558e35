//! Adds up the daily sums for each month and partner, in the units of a receipt.

use std::collections::BTreeMap;

use kernel::{NodeId, Time};
use manager_messages::{Hours, Month, MonthlyUse};
use rear_proto::price::Currency;

use super::{
    account::{Account, Direction},
    sums::{Amounts, Day, Sum},
};

/// A month can still be signed for about a year, in case a partner was away.
const SIGNED_DAYS: u64 = 366;

/// Returns the first day of the earliest month that can still be signed.
pub(crate) fn first_day(now: Time) -> Day {
    let day = Day(Day::of(now).0.saturating_sub(SIGNED_DAYS));
    Day(day.0.saturating_sub(u64::from(day.date().day().unsigned_abs()) - 1))
}

pub(crate) fn month_of(day: Day) -> Month {
    let date = day.date();
    Month { year: date.year(), number: date.month() }
}

/// Returns the use of each node and month, unless there is none. Figures are rounded only once, at the end.
pub(crate) fn add_up(
    usage: impl Iterator<Item = (NodeId, Day, Account, Sum)>,
) -> BTreeMap<(NodeId, Month), MonthlyUse> {
    type ByCurrency = BTreeMap<Option<Currency>, Amounts>;
    let mut months = BTreeMap::<_, (ByCurrency, ByCurrency)>::new();
    for (node, day, account, sum) in usage {
        let (lent, borrowed) = months.entry((node, month_of(day))).or_default();
        let amounts = if account.direction == Direction::Lent { lent } else { borrowed };
        let amounts = amounts.entry(account.currency).or_default();
        *amounts = amounts.plus(sum.amounts);
    }
    let hours = |by_currency: ByCurrency| {
        let [cores, gib, gpus] = by_currency.values().fold(Amounts::default(), |all, it| all.plus(*it)).microhours();
        let cost = by_currency.into_iter().filter_map(|(currency, amounts)| Some((currency?, amounts.cost())));
        Hours { cores, gib, gpus, cost: cost.filter(|(_, cost)| cost.0 > 0).collect() }
    };
    let months = months.into_iter().map(|(key, it)| (key, MonthlyUse { lent: hours(it.0), borrowed: hours(it.1) }));
    months.filter(|(_, used)| *used != MonthlyUse::default()).collect()
}
