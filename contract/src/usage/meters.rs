//! The running meters, and the rules by which their time is added to the sums.
//!
//! While any meter runs, the node stores a *heartbeat* every minute. A *gap* between two heartbeats means that the node
//! was down or asleep, or that its clock jumped ahead. During a gap, a contract counts until the end of its term, as it
//! does for the other party. Local use only counts until the first missing heartbeat was due.
//!
//! If the clock is set back after a gap, that much of the gap never happened, and is subtracted from the sums again.

use std::{collections::BTreeMap, ops::Range};

use kernel::{ClockCorrection, ContractId, Span, Time, planted::Bug};
use rear_proto::{Record, RecordError, Row, Table, record::decode, user::UserName};
use serde::{Deserialize, Serialize};

use super::{
    account::Account,
    row::{RowKey, Subject},
    sums::{Amounts, Day, Sum, Sums},
};
use crate::record::ContractRecord;

/// The time between two heartbeats. The host stores its own time just as often.
const HEARTBEAT_INTERVAL: Span = Span::secs(60);
/// How late a heartbeat may be without making a gap. The host doesn't notice smaller clock jumps either.
const TOLERANCE: Span = Span::secs(30);

/// Measures one use of capacity.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Meter {
    pub(crate) account: Account,
    /// The amounts that each millisecond adds.
    pub(crate) rate: Amounts,
    /// The start of the time that is not in the sums yet.
    pub(crate) since: Time,
}

impl Record for Meter {}

impl Meter {
    /// Returns a meter for a contract that counts from `since`. `None` if the record can't be decoded.
    pub(crate) fn of(record: &ContractRecord, since: Time) -> Option<Self> {
        let contract = record.contract.claimed()?;
        let rate = Amounts::per_millisecond(&contract.order.claimed()?.partition, Some(contract.price));
        Some(Self { account: Account::of(record, contract), rate, since })
    }
}

/// What the meters store about this node's clock, to detect a gap even across a restart, and to undo it if the clock is
/// set back.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Clock {
    /// The time of the latest heartbeat.
    heartbeat: Time,
    /// The latest gap.
    gap: Range<Time>,
    /// How far the clock was last set back, unless that undid a gap.
    set_back: Span,
}

impl Record for Clock {}

/// What a meter has counted during the latest gap. This is kept in case it has to be subtracted again.
#[derive(Debug, Serialize, Deserialize)]
struct GapUse {
    meter: Meter,
    until: Time,
}

impl Record for GapUse {}

/// The user for whom a contract's usage counts.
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
    /// The users of bought contracts that aren't active yet. They can't be read from the contracts, because an order to
    /// another domain doesn't name its user.
    users: BTreeMap<ContractId, UserName>,
    /// The rows that `take_rows` has yet to return.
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

    /// Removes and returns the user that was noted for a contract.
    fn take_user(&mut self, subject: Subject) -> Option<UserName> {
        let Subject::Contract(contract) = subject else { return None };
        let user = self.users.remove(&contract)?;
        self.rows.push(RowKey::User(contract).delete());
        Some(user)
    }

    /// Starts a meter, unless the subject already has one. `meter.since` must be the present time.
    pub(crate) fn start(&mut self, subject: Subject, mut meter: Meter) {
        if self.running.contains_key(&subject) {
            return;
        }
        // No heartbeats are stored while no meter runs, and that time must not look like a gap.
        if self.running.is_empty() {
            self.store_heartbeat(meter.since);
        }

        let noted_user = self.take_user(subject);
        meter.account.user = meter.account.user.or(noted_user);
        // Once a day has too many accounts, further users share an account without a name.
        if !self.sums.has_room(Day::of(meter.since), &meter.account) {
            meter.account.user = None;
        }

        self.rows.push(RowKey::Meter(subject).put(&meter));
        self.running.insert(subject, meter);
    }

    pub(crate) fn stop(&mut self, now: Time, subject: Subject) {
        // A contract that never became active has no meter, but may have a noted user.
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

    /// Returns when the next heartbeat is due, or `None` if no meter runs.
    pub(crate) fn next_heartbeat(&self) -> Option<Time> {
        if self.running.is_empty() {
            return None;
        }
        Some(self.clock.heartbeat + HEARTBEAT_INTERVAL)
    }

    /// Stores the heartbeat if it is due. `term_end` gives the end of a contract's term.
    pub(crate) fn wake(&mut self, now: Time, term_end: impl Fn(&ContractId) -> Option<Time>) {
        let Some(due) = self.next_heartbeat() else { return };
        if now < due {
            return;
        }
        if now.since(due) > TOLERANCE {
            self.cross_gap(now, term_end);
            return;
        }

        let is_new_day = Day::of(self.clock.heartbeat) < Day::of(now);
        if is_new_day {
            self.restart_all(now, |_| now);
            if Bug::CountTwice.is_active() {
                self.rows.clear();
            }
        }
        self.store_heartbeat(now);
    }

    /// Counts the time since the last heartbeat as a gap.
    pub(crate) fn cross_gap(&mut self, now: Time, term_end: impl Fn(&ContractId) -> Option<Time>) {
        let Clock { heartbeat, set_back, .. } = self.clock;
        let Some(due) = self.next_heartbeat() else { return };
        if now.since(heartbeat) <= TOLERANCE {
            return;
        }

        // A jump forward of the same size as the last step back only restores the right time, so it is no gap.
        let undoes_set_back =
            set_back > Span::ZERO && (heartbeat + set_back - TOLERANCE..=due + set_back + TOLERANCE).contains(&now);
        if undoes_set_back {
            self.shift_all(now - set_back, now);
            return;
        }

        // Only the latest gap can be undone, so replace the records of the previous gap.
        self.take_gap();
        self.clock.gap = heartbeat..now;
        for (subject, meter) in &self.running {
            let counted = GapUse { meter: *meter, until: counts_until(subject, due, now, &term_end) };
            self.rows.push(RowKey::Gap(*subject).put(&counted));
            self.in_gap.insert(*subject, counted);
        }

        self.restart_all(now, |subject| counts_until(subject, due, now, &term_end));
        self.store_heartbeat(now);
    }

    /// Continues after the clock was set.
    ///
    /// Unlike other stored times, past usage isn't moved, because the new setting may be the wrong one.
    pub(crate) fn clock_set(&mut self, set: &ClockCorrection) {
        if self.running.is_empty() && self.in_gap.is_empty() {
            return;
        }

        let gap = self.clock.gap.clone();
        let real_gap_end = gap.end - set.offset();
        if set.after > set.before {
            self.shift_all(set.before, set.after);
            return;
        }

        let undoes_gap = (gap.start..gap.end + TOLERANCE).contains(&set.since) && real_gap_end + TOLERANCE >= gap.start;
        if undoes_gap {
            // The latest gap was at least partly a jump of the clock, so subtract what was counted for that part.
            for GapUse { meter, until } in self.take_gap().into_values() {
                self.sums.subtract(meter.account, meter.rate, meter.since.max(real_gap_end)..until);
            }
            self.shift_all(set.before, set.after);
        } else {
            // Count up to now by the old clock, and continue by the new one. Remember the step, so that `cross_gap` can
            // recognise a jump that reverses it.
            self.restart_all(set.after, |_| set.before);
            self.clock.set_back = set.offset();
            self.store_heartbeat(set.after);
        }
    }

    /// Forgets the latest gap, and returns what each meter had counted during it.
    fn take_gap(&mut self) -> BTreeMap<Subject, GapUse> {
        self.clock.gap = Range::default();
        self.rows.extend(self.in_gap.keys().map(|subject| RowKey::Gap(*subject).delete()));
        std::mem::take(&mut self.in_gap)
    }

    /// Adds each meter's time to the sums, up to the end that `until` gives for it, and restarts the meter at `now`.
    fn restart_all(&mut self, now: Time, until: impl Fn(&Subject) -> Time) {
        for (subject, meter) in &mut self.running {
            self.sums.add(meter.account, meter.rate, meter.since..until(subject));
            meter.since = now;
            self.rows.push(RowKey::Meter(*subject).put(meter));
        }
    }

    /// Moves all meters from a wrong clock to the right one, without changing how long each has run.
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
            RowKey::Meter(subject) => {
                self.running.insert(subject, decode(table, value)?);
            }
            RowKey::Gap(subject) => {
                self.in_gap.insert(subject, decode(table, value)?);
            }
            RowKey::User(contract) => {
                let UserRecord(user) = decode(table, value)?;
                self.users.insert(contract, user);
            }
            RowKey::Peer(_) => {}
        }
        Ok(())
    }
}

/// Returns until when a use counts during a gap that ends `now`. `due` is when the missing heartbeat was due.
fn counts_until(subject: &Subject, due: Time, now: Time, term_end: impl Fn(&ContractId) -> Option<Time>) -> Time {
    match subject {
        Subject::Contract(id) => term_end(id).unwrap_or(due).max(due).min(now),
        Subject::Local(_) => due.min(now),
    }
}
