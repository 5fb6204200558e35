//! The running meters, and the rules by which their time is added to the sums.
//!
//! While any meter runs, the node stores a heartbeat. A *gap* between two heartbeats means that the node was down or asleep, or that its
//! clock jumped ahead. Contracts count during a gap until the end of their term, as they do for the other party. Local use counts only
//! until the heartbeat that is missing. If the clock is set back afterwards, that much of the gap never happened, and is subtracted.

use std::{collections::BTreeMap, ops::Range};

use kernel::{ClockCorrection, ContractId, Span, Time, planted::Mutation};
use rear_proto::{Record, RecordError, Row, Table, record::decode, user::UserName};
use serde::{Deserialize, Serialize};

use super::{
    account::Account,
    row::{RowKey, Subject},
    sums::{Amounts, Day, Sum, Sums},
};
use crate::record::ContractRecord;

/// The host stores its own time just as often.
const HEARTBEAT_INTERVAL: Span = Span::secs(60);
/// The delay of a heartbeat that is not yet a gap. The host doesn't notice smaller clock jumps either.
const TOLERANCE: Span = Span::secs(30);

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Meter {
    pub(crate) account: Account,
    /// The amounts of each millisecond.
    pub(crate) rate: Amounts,
    /// The start of the time that is not in the sums yet.
    pub(crate) since: Time,
}

impl Record for Meter {}

impl Meter {
    pub(crate) fn of(record: &ContractRecord, since: Time) -> Option<Self> {
        let contract = record.contract.claimed()?;
        let rate = Amounts::per_millisecond(&contract.order.claimed()?.partition, Some(contract.price));
        Some(Self { account: Account::of(record, contract), rate, since })
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Clock {
    heartbeat: Time,
    /// The latest gap.
    gap: Range<Time>,
    /// How far the clock was last set back, unless that undid a gap.
    set_back: Span,
}

impl Record for Clock {}

/// What a meter has counted during the latest gap.
#[derive(Debug, Serialize, Deserialize)]
struct GapUse {
    meter: Meter,
    until: Time,
}

impl Record for GapUse {}

#[derive(Debug, Serialize, Deserialize)]
struct UserRecord(UserName);

impl Record for UserRecord {}

/// A node's meters with their sums. Each change must be followed by [`take_rows`](Self::take_rows).
#[derive(Debug, Default)]
pub(crate) struct Meters {
    running: BTreeMap<Subject, Meter>,
    sums: Sums,
    clock: Clock,
    in_gap: BTreeMap<Subject, GapUse>,
    /// The users of bought contracts that aren't active yet. An order to another domain doesn't name its user.
    users: BTreeMap<ContractId, UserName>,
    rows: Vec<Row>,
}

impl Meters {
    /// Returns the usage on these days. A day and account can occur several times.
    pub(crate) fn usage(&self, now: Time, days: Range<Day>) -> impl Iterator<Item = (Day, Account, Sum)> {
        let from = days.start.start();
        let until = days.end.start().min(now);
        let running = self.running.values().flat_map(move |meter| {
            meter.rate.during(meter.since.max(from)..until).map(|(day, sum)| (day, meter.account, sum))
        });
        self.sums.within(days).chain(running)
    }

    pub(crate) fn running(&self) -> impl Iterator<Item = Account> {
        self.running.values().map(|meter| meter.account)
    }

    pub(crate) fn take_rows(&mut self) -> impl Iterator<Item = Row> {
        std::mem::take(&mut self.rows).into_iter().chain(self.sums.take_rows())
    }

    pub(crate) fn note_user(&mut self, contract: ContractId, user: UserName) {
        self.users.insert(contract, user);
        self.rows.push(RowKey::User(contract).put(&UserRecord(user)));
    }

    fn take_user(&mut self, subject: Subject) -> Option<UserName> {
        let Subject::Contract(contract) = subject else { return None };
        self.users.remove(&contract).inspect(|_| self.rows.push(RowKey::User(contract).delete()))
    }

    /// Starts a meter at the present time, unless the subject has one.
    pub(crate) fn start(&mut self, subject: Subject, mut meter: Meter) {
        if self.running.contains_key(&subject) {
            return;
        }
        if self.running.is_empty() {
            self.store_heartbeat(meter.since);
        }
        meter.account.user = meter.account.user.or(self.take_user(subject));
        if !self.sums.has_room(Day::of(meter.since), &meter.account) {
            meter.account.user = None;
        }
        self.rows.push(RowKey::Meter(subject).put(&meter));
        self.running.insert(subject, meter);
    }

    pub(crate) fn stop(&mut self, now: Time, subject: Subject) {
        self.take_user(subject);
        if let Some(meter) = self.running.remove(&subject) {
            self.add_ended(meter, now);
            self.rows.push(RowKey::Meter(subject).delete());
        }
    }

    pub(super) fn add(&mut self, meter: Meter, until: Time) {
        self.sums.add(meter.account, meter.rate, meter.since..until);
    }

    pub(super) fn add_ended(&mut self, meter: Meter, end: Time) {
        self.add(meter, end);
        self.sums.count_end(meter.account, end);
    }

    // -- the passing of time ----------------------------------------------------------------------------

    pub(crate) fn next_heartbeat(&self) -> Option<Time> {
        (!self.running.is_empty()).then(|| self.clock.heartbeat + HEARTBEAT_INTERVAL)
    }

    /// Stores the heartbeat if it is due.
    pub(crate) fn wake(&mut self, now: Time, term_end: impl Fn(&ContractId) -> Option<Time>) {
        let Some(due) = self.next_heartbeat().filter(|due| *due <= now) else { return };
        if now.since(due) > TOLERANCE {
            return self.cross_gap(now, term_end);
        }
        if Day::of(self.clock.heartbeat) < Day::of(now) {
            self.restart_all(now, |_| now);
            if Mutation::CountTwice.is_active() {
                self.rows.clear();
            }
        }
        self.store_heartbeat(now);
    }

    /// Counts the time since the last heartbeat as a gap.
    pub(crate) fn cross_gap(&mut self, now: Time, term_end: impl Fn(&ContractId) -> Option<Time>) {
        let Clock { heartbeat, set_back, .. } = self.clock;
        let Some(due) = self.next_heartbeat().filter(|_| now.since(heartbeat) > TOLERANCE) else { return };
        // A jump of the same size as the last step back restores the right time.
        if set_back > Span::ZERO && (heartbeat + set_back - TOLERANCE..=due + set_back + TOLERANCE).contains(&now) {
            return self.shift_all(now - set_back, now);
        }
        let until = |subject: &Subject| match subject {
            Subject::Contract(id) => term_end(id).unwrap_or(due).max(due).min(now),
            Subject::Local(_) => due.min(now),
        };
        self.take_gap();
        self.clock.gap = heartbeat..now;
        for (subject, meter) in &self.running {
            let counted = GapUse { meter: *meter, until: until(subject) };
            self.rows.push(RowKey::Gap(*subject).put(&counted));
            self.in_gap.insert(*subject, counted);
        }
        self.restart_all(now, until);
        self.store_heartbeat(now);
    }

    /// Continues with a clock that was set. Unlike other stored times, the past doesn't move: the new setting may be the wrong one.
    pub(crate) fn clock_set(&mut self, set: &ClockCorrection) {
        if self.running.is_empty() && self.in_gap.is_empty() {
            return;
        }
        let gap = self.clock.gap.clone();
        let real_end = gap.end - set.offset();
        if set.after > set.before {
            self.shift_all(set.before, set.after);
        } else if (gap.start..gap.end + TOLERANCE).contains(&set.since) && real_end + TOLERANCE >= gap.start {
            for GapUse { meter, until } in self.take_gap().into_values() {
                self.sums.subtract(meter.account, meter.rate, meter.since.max(real_end)..until);
            }
            self.shift_all(set.before, set.after);
        } else {
            self.restart_all(set.after, |_| set.before);
            self.clock.set_back = set.offset();
            self.store_heartbeat(set.after);
        }
    }

    fn take_gap(&mut self) -> BTreeMap<Subject, GapUse> {
        self.clock.gap = Range::default();
        self.rows.extend(self.in_gap.keys().map(|subject| RowKey::Gap(*subject).delete()));
        std::mem::take(&mut self.in_gap)
    }

    /// Adds the time of all meters to the sums.
    fn restart_all(&mut self, now: Time, until: impl Fn(&Subject) -> Time) {
        for (subject, meter) in &mut self.running {
            self.sums.add(meter.account, meter.rate, meter.since..until(subject));
            meter.since = now;
            self.rows.push(RowKey::Meter(*subject).put(meter));
        }
    }

    /// Moves all meters from a wrong clock to the right one.
    fn shift_all(&mut self, wrong_now: Time, now: Time) {
        for (subject, meter) in &mut self.running {
            meter.since = now - wrong_now.since(meter.since);
            self.rows.push(RowKey::Meter(*subject).put(meter));
        }
        self.clock.set_back = Span::ZERO;
        self.store_heartbeat(now);
    }

    fn store_heartbeat(&mut self, now: Time) {
        self.clock.heartbeat = now;
        self.rows.push(RowKey::Clock.put(&self.clock));
    }

    pub(crate) fn restore(&mut self, key: RowKey, value: &[u8]) -> Result<(), RecordError> {
        let table = Table::Starts;
        match key {
            RowKey::Clock => self.clock = decode(table, value)?,
            RowKey::Sum { day, account } => self.sums.restore(Day(day), account, decode(table, value)?),
            RowKey::Meter(subject) => _ = self.running.insert(subject, decode(table, value)?),
            RowKey::Gap(subject) => _ = self.in_gap.insert(subject, decode(table, value)?),
            RowKey::User(contract) => _ = self.users.insert(contract, decode::<UserRecord>(table, value)?.0),
            RowKey::Peer(_) => {}
        }
        Ok(())
    }
}
