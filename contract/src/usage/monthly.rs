//! Adds up the daily sums for each month and partner, in the units of a receipt. Federation gets the results, and signs
//! the receipts.

use std::collections::BTreeMap;

use kernel::{NodeId, Time};
use manager_messages::{Hours, Month, MonthlyUse};
use rear_proto::price::Currency;

use super::{
    account::{Account, Direction},
    sums::{Amounts, Day, Sum},
};

/// For how many days a month's receipt can still be signed: about a year, in case a partner was unreachable.
const SIGNED_DAYS: u64 = 366;

/// Amounts by the currency that they are paid in. `None` stands for use that is free of charge.
type ByCurrency = BTreeMap<Option<Currency>, Amounts>;

/// Returns the first day of the earliest month that can still be signed.
pub(crate) fn first_day(now: Time) -> Day {
    let day = Day(Day::of(now).0.saturating_sub(SIGNED_DAYS));
    let day_of_month = u64::from(day.date().day().unsigned_abs());
    Day(day.0.saturating_sub(day_of_month - 1))
}

pub(crate) fn month_of(day: Day) -> Month {
    let date = day.date();
    Month { year: date.year(), number: date.month() }
}

/// Adds up the use of each node in each month, and leaves out months without any use.
///
/// The figures are rounded only once, at the end.
pub(crate) fn add_up(
    usage: impl Iterator<Item = (NodeId, Day, Account, Sum)>,
) -> BTreeMap<(NodeId, Month), MonthlyUse> {
    let mut months = BTreeMap::<_, (ByCurrency, ByCurrency)>::new();
    for (node, day, account, sum) in usage {
        let (lent, borrowed) = months.entry((node, month_of(day))).or_default();
        let by_currency = if account.direction == Direction::Lent { lent } else { borrowed };
        let amounts = by_currency.entry(account.currency).or_default();
        *amounts = amounts.plus(sum.amounts);
    }

    months
        .into_iter()
        .map(|(key, (lent, borrowed))| (key, MonthlyUse { lent: hours(lent), borrowed: hours(borrowed) }))
        .filter(|(_, used)| *used != MonthlyUse::default())
        .collect()
}

/// Converts exact amounts to the rounded figures of a receipt: the hours in total, and the cost in each currency.
fn hours(by_currency: ByCurrency) -> Hours {
    let total = by_currency.values().fold(Amounts::default(), |total, amounts| total.plus(*amounts));
    let [cores, gib, gpus] = total.microhours();

    let cost = by_currency
        .into_iter()
        .filter_map(|(currency, amounts)| currency.map(|currency| (currency, amounts.cost())))
        .filter(|(_, cost)| cost.0 > 0)
        .collect();
    Hours { cores, gib, gpus, cost }
}
