//! Penalises buyers that keep reserving an offer without using it.
//!
//! A buyer gets a *lapse*, or strike, when it has kept capacity unused for `unused-grace`. Repeated lapses earn a
//! *pause*, during which the buyer's orders for that offer are refused.
//!
//! Time is counted rather than orders. A buyer that crashes with thirty holds thus has one lapse, and an intent that
//! holds part of its capacity for a moment while it waits for the rest has none. Each offer has its own count, since
//! the fault may lie with the offer's provider.

use std::collections::BTreeMap;

use kernel::{Backoff, FlavourId, NodeId, Span, Time, rebase};
use rear_proto::{Code, Refusal};

use crate::{config::Config, record::OrderName};

/// The number of lapses that earn no pause: one for a crash, and one for the mistake that caused it.
const FREE_LAPSES: u32 = 2;
/// After this time without a lapse or a pause, one lapse is forgiven. A buyer that waits this long between lapses keeps
/// an offer from other buyers for a thirtieth of the time.
const FORGIVEN_AFTER: Span = Span::secs(300);
/// The count stops here, so that a buyer is forgiven within an hour.
const MAX_LAPSES: u32 = 12;
/// The number of pairs of buyer and offer that are remembered. At the limit, the pair with the fewest lapses is
/// forgotten.
const MAX_RECORDS: usize = 4096;

/// The unused orders of buyers, and the buyers' lapses. None of this is stored, so a restart forgives all lapses.
#[derive(Debug, Default)]
pub(crate) struct Lapses {
    /// The orders that have a hold or a contract but were never active, with the time when they got it and their offer.
    unused: BTreeMap<OrderName, (Time, FlavourId)>,
    records: BTreeMap<(NodeId, FlavourId), Record>,
}

rebase!(Lapses: unused, records);

/// The conduct of one buyer towards one offer.
#[derive(Debug, Default)]
struct Record {
    /// Unused time that hasn't added up to a lapse yet. It shrinks while the buyer has no unused order.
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

    /// Notes the end of an order. Returns whether the order was unused, and earns its buyer a pause.
    pub(crate) fn end(&mut self, now: Time, name: &OrderName, config: &Config) -> bool {
        let Some((since, flavour)) = self.unused.remove(name) else { return false };
        let key = (name.buyer, flavour);
        if self.records.len() >= MAX_RECORDS && !self.records.contains_key(&key) {
            self.forget_mildest(now);
        }
        let record = self.records.entry(key).or_default();

        // The gap before this order is credited to the buyer. If orders overlap, their common time counts only once.
        let gap = since.since(record.counted_until);
        let newly_wasted = now.since(since.max(record.counted_until));
        record.wasted = record.wasted.minus(gap).plus(newly_wasted);
        record.counted_until = now;
        if record.wasted < config.unused_grace || newly_wasted == Span::ZERO {
            return false;
        }

        record.wasted = Span::ZERO;
        record.lapses = (record.lapses_at(since) + 1).min(MAX_LAPSES);
        let backoff = Backoff { first: config.unused_grace, longest: config.max_pause };
        let pause = match record.lapses.checked_sub(FREE_LAPSES + 1) {
            Some(earlier_pauses) => backoff.wait(earlier_pauses),
            None => Span::ZERO,
        };
        record.paused_until = now + pause;
        pause > Span::ZERO
    }

    /// Forgets the record with the fewest lapses. Among equals, that is the one whose last unused order ended first.
    fn forget_mildest(&mut self, now: Time) {
        let mildest = self.records.iter().min_by_key(|(_, record)| (record.lapses_at(now), record.counted_until));
        if let Some((&key, _)) = mildest {
            self.records.remove(&key);
        }
    }

    /// Checks that a buyer may order an offer now.
    ///
    /// # Errors
    /// `Overloaded`, with the rest of the pause.
    pub(crate) fn check(&self, now: Time, buyer: NodeId, flavour: FlavourId) -> Result<(), Refusal> {
        let Some(record) = self.records.get(&(buyer, flavour)) else { return Ok(()) };
        if record.paused_until <= now {
            return Ok(());
        }

        let rest = now.until(record.paused_until);
        let text = format!(
            "the borrower has reserved flavour {flavour} {} times without using it, and may order it again in {}",
            record.lapses,
            Span::secs(rest.0.div_ceil(1000))
        );
        Err(Refusal::new(Code::Overloaded, text).retry_after(rest))
    }
}
