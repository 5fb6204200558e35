//! Reports from the stored usage sums.

use std::{collections::BTreeMap, ops::Range};

use agent::Managers;
use contract::usage::{Account, Amounts, Day, Direction, Sum};
use daemon_schema::{Lending, UsageQuery, UsageSum};
use federation::receipt::Month;
use jiff::civil::Date;
use kernel::{NodeId, Time};
use rear_proto::user::UserName;

/// The days over which the lending is added up, including today.
const LENDING_DAYS: u64 = 30;
/// The units of the sums in a core and in a GiB.
const CORE: u128 = 1000;
const GIB: u128 = 1 << 30;
/// The number of characters of a node's id that the command line shows.
const SHORT_ID: usize = 8;

/// A checked query.
#[derive(Debug)]
pub struct Report {
    days: Range<Day>,
    by: Vec<Group>,
    partner: Option<String>,
    user: Option<String>,
    /// The user whose token asks.
    caller: Option<UserName>,
    /// The member that asks for that user. It counts its own contracts, so the report leaves them out.
    member: Option<NodeId>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Group {
    Month,
    Day,
    Partner,
    User,
}

impl Report {
    /// # Errors
    /// If a date or a group is invalid.
    pub fn new(
        UsageQuery { from, to, by, partner, user, .. }: UsageQuery,
        caller: Option<UserName>,
        member: Option<NodeId>,
    ) -> Result<Self, String> {
        let days =
            from.as_deref().map_or(Ok(Day::ALL), days_of)?.start..to.as_deref().map_or(Ok(Day::ALL), days_of)?.end;
        if days.is_empty() {
            return Err("the period ends before it starts: swap the two dates".to_owned());
        }
        let by = by.as_deref().unwrap_or("month,partner,user").split(',').map(|word| match word {
            "month" => Ok(Group::Month),
            "day" => Ok(Group::Day),
            "partner" => Ok(Group::Partner),
            "user" => Ok(Group::User),
            _ => Err(format!("cannot group by {word:?}: use month, day, partner or user")),
        });
        Ok(Self { days, by: by.collect::<Result<_, _>>()?, partner, user, caller, member })
    }

    /// Returns the groups that have any usage, oldest first.
    pub fn rows(&self, managers: &Managers, now: Time) -> Vec<UsageSum> {
        let by = |group| self.by.contains(&group);
        // Names are slow to look up and compare, so the days are added up first.
        let mut accounts = BTreeMap::<_, Sum>::new();
        for (day, account, sum) in managers.contract.usage().sums(now, self.days.clone()) {
            let is_visible = self.caller.is_none() || self.caller == account.user;
            let is_counted_by_member = self.member.is_some() && self.member == account.member;
            if sum.amounts != Amounts::default() && is_visible && !is_counted_by_member {
                let date = day.date();
                let period = (by(Group::Month).then(|| date.first_of_month()), by(Group::Day).then_some(date));
                *accounts.entry((period, account)).or_default() += sum;
            }
        }
        let name_of = &distinct_names(managers);
        let mut groups = BTreeMap::<_, Sum>::new();
        for ((period, account), sum) in accounts {
            let partner = account.peer.map(name_of);
            let user = account.user.map(|user| user.to_string()).or_else(|| account.member.map(name_of));
            if (self.partner.is_none() || self.partner == partner) && (self.user.is_none() || self.user == user) {
                let partner = partner.filter(|_| by(Group::Partner));
                let user = user.filter(|_| by(Group::User));
                *groups.entry((period, account.direction, partner, user, account.currency)).or_default() += sum;
            }
        }
        let rows = groups.into_iter().map(|(((month, day), direction, partner, user, currency), sum)| {
            let [core_hours, gib_hours, gpu_hours] = sum.amounts.microhours().map(|microhours| microhours as f64 / 1e6);
            UsageSum {
                month: month.map(|month| month.strftime("%Y-%m").to_string()),
                day: day.map(|day| day.to_string()),
                direction: direction.name().into(),
                partner,
                user,
                core_hours,
                gib_hours,
                gpu_hours,
                amount: sum.amounts.cost(),
                currency,
            }
        });
        rows.collect()
    }
}

/// Returns the capacity that each borrower has had in the last 30 days, largest first.
pub fn lending(managers: &Managers, now: Time) -> Vec<Lending> {
    let name_of = distinct_names(managers);
    let borrower_of = |account: Account| {
        let node = if account.direction == Direction::Lent { account.peer } else { account.member };
        node.map(&name_of)
    };
    let days = Day(Day::of(now).0.saturating_sub(LENDING_DAYS - 1))..Day::ALL.end;
    let mut borrowers = BTreeMap::<String, (Sum, usize)>::new();
    for (_, account, sum) in managers.contract.usage().sums(now, days) {
        if let Some(borrower) = borrower_of(account) {
            borrowers.entry(borrower).or_default().0 += sum;
        }
    }
    for borrower in managers.contract.usage().accounts_in_use().filter_map(borrower_of) {
        borrowers.entry(borrower).or_default().1 += 1;
    }
    let seconds = |sum: u128, unit: u128| u64::try_from(sum / unit / 1000).unwrap_or(u64::MAX);
    let rows = borrowers.into_iter().map(|(borrower, (sum, in_force))| Lending {
        borrower,
        contracts: sum.ended.saturating_add(in_force),
        in_force,
        since: sum.since.min(now),
        core_seconds: seconds(sum.amounts.millicores, CORE),
        gib_seconds: seconds(sum.amounts.memory_bytes, GIB),
        gpu_seconds: seconds(sum.amounts.gpus, 1),
    });
    let mut rows: Vec<_> = rows.collect();
    rows.sort_by_key(|row| std::cmp::Reverse(row.core_seconds));
    rows
}

fn name(managers: &Managers, node: &NodeId) -> String {
    let stored = || Some(managers.contract.usage().peer(node)?.name.as_str());
    managers.federation.own_domain().name(node).or_else(stored).map_or_else(|| node.to_string(), str::to_owned)
}

/// Returns a function that names nodes. Members that share their name with another party, as laptops often do, get the end of their id.
fn distinct_names(managers: &Managers) -> impl Fn(NodeId) -> String {
    let mut counts = BTreeMap::<String, usize>::new();
    for (node, _) in managers.contract.usage().peers() {
        *counts.entry(name(managers, node)).or_default() += 1;
    }
    let members = managers.contract.usage().peers().filter(|(_, peer)| peer.partner.is_none());
    let renamed = members.filter_map(|(node, _)| {
        let name = name(managers, node);
        let id = node.to_string();
        let end = id.get(id.len().saturating_sub(SHORT_ID)..)?;
        (*counts.get(&name)? > 1).then(|| (*node, format!("{name}-{end}")))
    });
    let renamed: BTreeMap<_, _> = renamed.collect();
    move |node| renamed.get(&node).cloned().unwrap_or_else(|| name(managers, &node))
}

/// Parses a month or a day.
fn days_of(text: &str) -> Result<Range<Day>, String> {
    let parse = |text: &str| Date::strptime("%Y-%m-%d", text).ok();
    let month = || parse(&format!("{text}-01")).map(|first| (first, first.days_in_month().unsigned_abs()));
    let days = parse(text).map(|day| (day, 1)).or_else(month).and_then(|(first, count)| {
        let start = first.duration_since(Day(0).date()).as_millis();
        let first = Day::of(Time(start.try_into().ok()?));
        Some(first..Day(first.0 + u64::from(count)))
    });
    days.ok_or_else(|| format!("{text:?} is not a month or a day: write it like 2027-01 or 2027-01-15"))
}

/// Parses a month.
///
/// # Errors
/// If the text is anything else, such as a day.
pub fn month_of(text: &str) -> Result<Month, String> {
    let first = Date::strptime("%Y-%m-%d", format!("{text}-01"));
    let first =
        first.map_err(|_| format!("{text:?} is not a month: receipts are for whole months, such as 2027-01"))?;
    Ok(Month { year: first.year(), number: first.month() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_month_ends_at_midnight_after_its_last_day() {
        for (month, next) in
            [("2027-01", "2027-02"), ("2027-02", "2027-03"), ("2028-02", "2028-03"), ("2027-12", "2028-01")]
        {
            let midnight: jiff::Timestamp = format!("{next}-01T00:00Z").parse().unwrap();
            let midnight = midnight.as_millisecond().unsigned_abs();
            let [last, first] = [midnight - 1, midnight].map(|time| Day::of(Time(time)));
            assert_eq!(days_of(month).unwrap().end, first, "{month}");
            assert!(days_of(month).unwrap().contains(&last), "{month}");
            assert_eq!(days_of(next).unwrap().start, first, "{next}");
        }
    }
}
