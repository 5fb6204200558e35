//! Holds: reservations that a buyer can still purchase, and those that recently ended or were purchased.
//!
//! Adding or finishing a hold also stores it, and sets or cancels its timer. Other changes return the rows to store.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{ClockCorrection, Rebase as _, Span, Time};
use rear_proto::{Reserved, Row, Table};

use crate::{
    agenda::{Agenda, Expiry},
    messages::{Context, Effect},
    record::{End, HoldRecord, OrderName},
    this_node::ThisNode,
};

/// The holds of a node, by the names of their orders.
#[derive(Debug, Default)]
pub(crate) struct Holds {
    by_name: BTreeMap<OrderName, HoldRecord>,
    /// Holds that have ended or were purchased, sorted by when that happened.
    finished: BTreeSet<(Time, OrderName)>,
}

/// A seller's hold that this node has verified, but not stored yet.
pub(crate) struct VerifiedHold {
    pub(crate) record: HoldRecord,
    pub(crate) reserved: Reserved,
    /// When this node sent its order.
    pub(crate) since: Time,
}

impl Holds {
    pub(crate) fn get(&self, name: &OrderName) -> Option<&HoldRecord> {
        self.by_name.get(name)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&OrderName, &HoldRecord)> {
        self.by_name.iter()
    }

    /// Adds a new hold.
    pub(crate) fn add(&mut self, cx: &mut Context<'_>, agenda: &mut Agenda, name: OrderName, hold: HoldRecord) {
        agenda.expiries.set(Expiry::Hold(name), hold.lapses);
        cx.emit(Effect::Keep(row(&name, &hold)));
        self.by_name.insert(name, hold);
    }

    /// Restores a hold from its row.
    pub(crate) fn restore(&mut self, name: OrderName, hold: HoldRecord) {
        if let Some(at) = hold.purchased.or(hold.end.map(|end| end.at)) {
            self.finished.insert((at, name));
        }
        self.by_name.insert(name, hold);
    }

    /// Finishes an open hold. `end` says how the hold ended, or is `None` if the hold has become a contract.
    ///
    /// If there are too many finished holds, this forgets the oldest.
    pub(crate) fn finish(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        name: OrderName,
        end: Option<End>,
    ) {
        agenda.expiries.cancel(&Expiry::Hold(name));
        let Some(hold) = self.by_name.get_mut(&name).filter(|hold| hold.is_open()) else { return };

        match end {
            Some(end) => hold.end = Some(end),
            None => hold.purchased = Some(cx.now),
        }
        cx.emit(Effect::Keep(row(&name, hold)));

        self.finished.insert((cx.now, name));
        while self.finished.len() > me.config.ended_shown {
            let Some((_, oldest)) = self.finished.pop_first() else { break };
            if let Some(row) = self.forget(&oldest) {
                cx.emit(Effect::Keep(row));
            }
        }
    }

    /// Notes that the other party knows of a hold's end; returns the row to store.
    pub(crate) fn end_confirmed(&mut self, name: &OrderName) -> Option<Row> {
        let hold = self.by_name.get_mut(name)?;
        hold.end.as_mut()?.confirm();
        Some(row(name, hold))
    }

    /// Returns when to forget the next hold, if each is kept for `kept` after its end.
    pub(crate) fn next_to_forget(&self, kept: Span) -> Option<Time> {
        self.finished.first().map(|(at, _)| *at + kept)
    }

    /// Forgets holds that ended at least `kept` ago; returns the rows that delete them.
    pub(crate) fn forget_due(&mut self, now: Time, kept: Span) -> Vec<Row> {
        let mut rows = Vec::new();
        while self.next_to_forget(kept).is_some_and(|at| at <= now) {
            let Some((_, name)) = self.finished.pop_first() else { break };
            if let Some(row) = self.forget(&name) {
                rows.push(row);
            }
        }
        rows
    }

    /// Forgets a hold; returns the row that deletes it, if the hold existed.
    fn forget(&mut self, name: &OrderName) -> Option<Row> {
        self.by_name.remove(name)?;
        Some(Row::drop(Table::Reservations, name.bytes()))
    }

    /// At a relay: returns the open holds whose paired hold is no longer open.
    pub(crate) fn orphans(&self) -> Vec<OrderName> {
        let mut orphans = Vec::new();
        for (name, hold) in self.iter() {
            if hold.is_open()
                && let Some(pairing) = hold.pairing
                && !self.get(&pairing.other).is_some_and(HoldRecord::is_open)
            {
                orphans.push(*name);
            }
        }
        orphans
    }

    /// Adjusts all stored times to the new clock; returns the changed rows.
    pub(crate) fn rebase_times(&mut self, set: &ClockCorrection) -> Vec<Row> {
        self.finished.rebase(set);

        let mut rows = Vec::new();
        for (name, hold) in &mut self.by_name {
            if set.rebase_changes(hold) {
                rows.push(row(name, hold));
            }
        }
        rows
    }
}

fn row(name: &OrderName, hold: &HoldRecord) -> Row {
    Row::put(Table::Reservations, name.bytes(), hold)
}
