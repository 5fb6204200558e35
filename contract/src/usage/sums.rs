//! The sums of each day and account. They are exact integers, so it makes no difference how a period is split.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use jiff::{Timestamp, civil::Date, tz::Offset};
use kernel::{Resources, Span, Time};
use rear_proto::{
    Record, Row,
    price::{Money, Period, Rate},
};
use serde::{Deserialize, Serialize};

use super::{account::Account, row::RowKey};

const DAY_MILLIS: u64 = 86_400_000;
/// Once a day has this many accounts, further users aren't told apart. The limit is needed because members choose the
/// users' names, and all sums stay in memory.
const MAX_ACCOUNTS: usize = 4096;

/// A UTC day, counted from 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Day(pub u64);

impl Day {
    pub const ALL: Range<Self> = Self(0)..Self(u64::MAX);

    pub const fn of(time: Time) -> Self {
        Self(time.0 / DAY_MILLIS)
    }

    pub const fn start(self) -> Time {
        Time(self.0.saturating_mul(DAY_MILLIS))
    }

    pub fn date(self) -> Date {
        let start = i64::try_from(self.start().0).ok().and_then(|millis| Timestamp::from_millisecond(millis).ok());
        Offset::UTC.to_datetime(start.unwrap_or(Timestamp::MAX)).date()
    }
}

/// Capacity and its price, each multiplied by milliseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Amounts {
    pub millicores: u128,
    pub memory_bytes: u128,
    pub gpus: u128,
    /// The price in millionths of the currency per month. A month is a multiple of all other periods, so converting to
    /// it needs no rounding.
    pub monthly_price: u128,
}

impl Amounts {
    /// Returns the amounts that one millisecond of these resources adds.
    pub(crate) fn per_millisecond(resources: &Resources, price: Option<Rate>) -> Self {
        Self {
            millicores: resources.cpu.to_millis().into(),
            memory_bytes: resources.memory.to_units().into(),
            gpus: resources.gpu.to_units().into(),
            monthly_price: price.map_or(0, per_month),
        }
    }

    /// Returns the hours of cores, GiB and GPUs, each rounded to the nearest millionth.
    pub fn microhours(&self) -> [u64; 3] {
        [to_microhours(self.millicores, 1000), to_microhours(self.memory_bytes, 1 << 30), to_microhours(self.gpus, 1)]
    }

    /// Returns the cost, rounded to the nearest millionth.
    pub fn cost(&self) -> Money {
        let month_millis = u128::from(Period::Month.seconds()) * 1000;
        let rounded = self.monthly_price.saturating_add(month_millis / 2) / month_millis;
        Money(rounded.try_into().unwrap_or(u64::MAX))
    }

    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        self.combine(other, u128::saturating_add)
    }

    fn combine(self, other: Self, operation: impl Fn(u128, u128) -> u128) -> Self {
        Self {
            millicores: operation(self.millicores, other.millicores),
            memory_bytes: operation(self.memory_bytes, other.memory_bytes),
            gpus: operation(self.gpus, other.gpus),
            monthly_price: operation(self.monthly_price, other.monthly_price),
        }
    }

    /// Splits a period into days, and returns each day's sum if `self` is what one millisecond adds.
    pub(super) fn during(self, period: Range<Time>) -> impl Iterator<Item = (Day, Sum)> {
        (Day::of(period.start).0..=Day::of(period.end).0).filter_map(move |day| {
            let since = period.start.max(Day(day).start());
            let until = period.end.min(Day(day + 1).start());
            let Span(millis) = until.since(since);
            if millis == 0 {
                return None;
            }
            Some((Day(day), Sum { amounts: self.times(millis), since, ended: 0 }))
        })
    }

    fn times(self, factor: u64) -> Self {
        let factor = u128::from(factor);
        Self {
            millicores: self.millicores.saturating_mul(factor),
            memory_bytes: self.memory_bytes.saturating_mul(factor),
            gpus: self.gpus.saturating_mul(factor),
            monthly_price: self.monthly_price.saturating_mul(factor),
        }
    }
}

/// Converts a price to millionths of its currency per month.
fn per_month(price: Rate) -> u128 {
    let periods_per_month = Period::Month.seconds() / price.period.seconds();
    u128::from(price.amount.0) * u128::from(periods_per_month)
}

/// Converts an amount multiplied by milliseconds to millionths of an hour of one `unit`, rounded to the nearest.
fn to_microhours(sum: u128, unit: u128) -> u64 {
    // A millionth of an hour has 3.6 milliseconds, so multiply by 10 and divide by 36. Adding half of the divisor first
    // rounds the result.
    let rounded = sum.saturating_mul(10).saturating_add(18 * unit) / (36 * unit);
    rounded.try_into().unwrap_or(u64::MAX)
}

/// The usage of an account.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sum {
    pub amounts: Amounts,
    /// The start of the earliest use.
    pub since: Time,
    /// The number of uses that ended.
    pub ended: usize,
}

impl Record for Sum {}

impl Default for Sum {
    fn default() -> Self {
        Self { amounts: Amounts::default(), since: Time::MAX, ended: 0 }
    }
}

impl std::ops::AddAssign for Sum {
    fn add_assign(&mut self, other: Self) {
        self.amounts = self.amounts.plus(other.amounts);
        self.since = self.since.min(other.since);
        self.ended = self.ended.saturating_add(other.ended);
    }
}

/// The stored sums.
#[derive(Debug, Default)]
pub(super) struct Sums {
    days: BTreeMap<Day, BTreeMap<Account, Sum>>,
    /// The sums whose rows `take_rows` has yet to return.
    changed: BTreeSet<(Day, Account)>,
}

impl Sums {
    pub(super) fn within(&self, days: Range<Day>) -> impl Iterator<Item = (Day, Account, Sum)> {
        let days = self.days.range(days.start..).take_while(move |(day, _)| **day < days.end);
        days.flat_map(|(day, sums)| sums.iter().map(|(account, sum)| (*day, *account, *sum)))
    }

    /// Returns whether an account already has a sum on this day, or can still get one within [`MAX_ACCOUNTS`].
    pub(super) fn has_room(&self, day: Day, account: &Account) -> bool {
        self.days.get(&day).is_none_or(|sums| sums.len() < MAX_ACCOUNTS || sums.contains_key(account))
    }

    pub(super) fn add(&mut self, account: Account, rate: Amounts, period: Range<Time>) {
        for (day, sum) in rate.during(period) {
            *self.entry(day, account) += sum;
        }
    }

    pub(super) fn subtract(&mut self, account: Account, rate: Amounts, period: Range<Time>) {
        for (day, excess) in rate.during(period) {
            let sum = self.entry(day, account);
            sum.amounts = sum.amounts.combine(excess.amounts, u128::saturating_sub);
        }
    }

    pub(super) fn count_end(&mut self, account: Account, at: Time) {
        *self.entry(Day::of(at), account) += Sum { amounts: Amounts::default(), since: at, ended: 1 };
    }

    fn entry(&mut self, day: Day, account: Account) -> &mut Sum {
        self.changed.insert((day, account));
        self.days.entry(day).or_default().entry(account).or_default()
    }

    /// Returns the rows of the sums that have changed since the last call.
    pub(super) fn take_rows(&mut self) -> impl Iterator<Item = Row> {
        std::mem::take(&mut self.changed).into_iter().filter_map(|(day, account)| {
            let sum = self.days.get(&day)?.get(&account)?;
            Some(RowKey::Sum { day: day.0, account }.put(sum))
        })
    }

    pub(super) fn restore(&mut self, day: Day, account: Account, sum: Sum) {
        self.days.entry(day).or_default().insert(account, sum);
    }
}
