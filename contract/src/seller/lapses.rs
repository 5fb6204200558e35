//! Lapses: how long each buyer has kept capacity of each offer without using it, and the pause that this earns.
//!
//! Time counts, not orders: a buyer that crashes with thirty holds has one lapse, and an intent that holds a part for a moment
//! while it waits for the rest has none. Each offer has its own count, since its provider may be the one that fails.

use std::collections::BTreeMap;

use kernel::{Backoff, FlavourId, NodeId, Span, Time, rebase};
use rear_proto::{Code, Refusal};

use crate::{config::Config, record::OrderName};

/// Lapses that cost nothing: a crash, and the mistake that caused it.
const FREE_LAPSES: u32 = 2;
/// After this time without a lapse or a pause, one lapse is forgiven. A buyer that waits for it keeps an offer from others for a
/// thirtieth of the time.
const FORGIVEN_AFTER: Span = Span::secs(300);
/// The count stops here, so that a buyer is forgiven within an hour.
const MAX_LAPSES: u32 = 12;
/// Pairs of buyer and offer that are remembered; over it, the one with the fewest lapses is forgotten.
const MAX_RECORDS: usize = 4096;

/// The unused orders of buyers, and their lapses. Nothing of it is stored: a restart forgives all.
#[derive(Debug, Default)]
pub(crate) struct Lapses {
    /// Orders that have a hold or a contract, and were never active: since when, and their offers.
    unused: BTreeMap<OrderName, (Time, FlavourId)>,
    records: BTreeMap<(NodeId, FlavourId), Record>,
}

rebase!(Lapses: unused, records);

#[derive(Debug, Default)]
struct Record {
    /// Time without use that is no lapse yet. Time without an unused order reduces it.
    wasted: Span,
    /// The end of the last unused order.
    counted_until: Time,
    lapses: u32,
    /// The end of the last pause, or the time of the last lapse that had none.
    paused_until: Time,
}

rebase!(Record: counted_until, paused_until);

impl Record {
    /// Returns the lapses that are not forgiven at a time.
    fn lapses_at(&self, time: Time) -> u32 {
        let forgiven = time.since(self.paused_until).0 / FORGIVEN_AFTER.0;
        self.lapses.saturating_sub(u32::try_from(forgiven).unwrap_or(u32::MAX))
    }
}

impl Lapses {
    /// Notes that an order has a hold or a contract. The purchase of a hold doesn't restart its time.
    pub(crate) fn begin(&mut self, now: Time, name: OrderName, flavour: FlavourId) {
        self.unused.entry(name).or_insert((now, flavour));
    }

    /// Notes that the contract of an order is active.
    pub(crate) fn activate(&mut self, name: &OrderName) {
        self.unused.remove(name);
    }

    /// Notes the end of an order. Returns whether it earns its buyer a pause.
    pub(crate) fn end(&mut self, now: Time, name: &OrderName, config: &Config) -> bool {
        let Some((since, flavour)) = self.unused.remove(name) else { return false };
        let key = (name.buyer, flavour);
        if self.records.len() >= MAX_RECORDS && !self.records.contains_key(&key) {
            let mildest = self.records.iter().min_by_key(|(_, it)| (it.lapses_at(now), it.counted_until));
            if let Some(mildest) = mildest.map(|(key, _)| *key) {
                self.records.remove(&mildest);
            }
        }
        let record = self.records.entry(key).or_default();
        let (rest, waste) = (since.since(record.counted_until), now.since(since.max(record.counted_until)));
        (record.wasted, record.counted_until) = (record.wasted.minus(rest).plus(waste), now);
        if record.wasted < config.unused_grace || waste == Span::ZERO {
            return false;
        }
        record.wasted = Span::ZERO;
        record.lapses = (record.lapses_at(since) + 1).min(MAX_LAPSES);
        let pauses = Backoff { first: config.unused_grace, longest: config.max_pause };
        let pause = record.lapses.checked_sub(FREE_LAPSES + 1).map_or(Span::ZERO, |earlier| pauses.wait(earlier));
        record.paused_until = now + pause;
        pause > Span::ZERO
    }

    /// Checks that a buyer may order an offer now.
    ///
    /// # Errors
    /// `Overloaded`, with the rest of the pause.
    pub(crate) fn check(&self, now: Time, buyer: NodeId, flavour: FlavourId) -> Result<(), Refusal> {
        let Some(record) = self.records.get(&(buyer, flavour)).filter(|it| it.paused_until > now) else {
            return Ok(());
        };
        let rest = now.until(record.paused_until);
        let text = format!(
            "the borrower has reserved flavour {flavour} {} times without using it, and may order it again in {}",
            record.lapses,
            Span::secs(rest.0.div_ceil(1000))
        );
        Err(Refusal::new(Code::Overloaded, text).retry_after(rest))
    }
}
