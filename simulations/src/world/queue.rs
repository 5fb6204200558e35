//! The event queue, sorted by time, and by order of insertion within the same time.
//!
//! The next seconds are a timer wheel with a slot for each millisecond; later events wait in a tree until the wheel
//! reaches them. So the cost of an event does not depend on the length of the queue.

use std::collections::{BTreeMap, VecDeque};

use kernel::Time;

/// Milliseconds in the wheel: most messages, syncs and deadlines are due within eight seconds.
const SLOTS: usize = 8192;

/// The capacity that an empty slot may keep.
const ROOM: usize = 8;

/// Scheduled events.
#[derive(Debug)]
pub(crate) struct Queue<T> {
    now: u64,
    slots: Vec<VecDeque<T>>,
    /// Occupied slots, as a bit set.
    full: [u64; SLOTS / 64],
    later: BTreeMap<u64, Vec<T>>,
}

impl<T> Queue<T> {
    pub(crate) fn new(now: Time) -> Self {
        let slots = std::iter::repeat_with(VecDeque::new).take(SLOTS).collect();
        Self { now: now.0, slots, full: [0; SLOTS / 64], later: BTreeMap::new() }
    }

    /// Schedules an event; one in the past is due now.
    pub(crate) fn push(&mut self, at: Time, what: T) {
        let at = at.0.max(self.now);
        if at - self.now < SLOTS as u64 {
            self.put(at, what);
        } else {
            self.later.entry(at).or_default().push(what);
        }
    }

    /// Removes the next event that is due by the given time.
    pub(crate) fn pop(&mut self, until: Time) -> Option<(Time, T)> {
        loop {
            let next = self.next_full().map(|ahead| self.now + ahead as u64);
            let at = next.or_else(|| self.later.first_key_value().map(|(at, _)| *at))?;
            if at > until.0 {
                return None;
            }
            self.advance(at);
            let slot = slot(at);
            if let Some(what) = self.slots[slot].pop_front() {
                if self.slots[slot].is_empty() {
                    self.full[slot / 64] &= !(1 << (slot % 64));
                    // A busy moment would otherwise leave a large slot for ever.
                    if self.slots[slot].capacity() > ROOM {
                        self.slots[slot] = VecDeque::new();
                    }
                }
                return Some((Time(at), what));
            }
        }
    }

    fn put(&mut self, at: u64, what: T) {
        let slot = slot(at);
        self.slots[slot].push_back(what);
        self.full[slot / 64] |= 1 << (slot % 64);
    }

    /// Advances the wheel. Events from the tree were scheduled before any that can still be inserted at their times, so
    /// the order holds.
    fn advance(&mut self, now: u64) {
        self.now = now;
        while let Some(entry) = self.later.first_entry().filter(|entry| *entry.key() - now < SLOTS as u64) {
            let (at, items) = entry.remove_entry();
            items.into_iter().for_each(|what| self.put(at, what));
        }
    }

    /// Returns the distance to the next occupied slot.
    fn next_full(&self) -> Option<usize> {
        let first = slot(self.now);
        let word = first / 64;
        let bit = first % 64;
        let in_word = self.full[word] & (u64::MAX << bit);
        if in_word != 0 {
            return Some(in_word.trailing_zeros() as usize - bit);
        }
        let words = self.full.len();
        (1..=words).find_map(|step| {
            let bits = self.full[(word + step) % words];
            (bits != 0).then(|| {
                let at = ((word + step) % words) * 64 + bits.trailing_zeros() as usize;
                (at + SLOTS - first) % SLOTS
            })
        })
    }
}

const fn slot(at: u64) -> usize {
    (at % SLOTS as u64) as usize
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn events_are_ordered_by_time_then_insertion(
            steps in prop::collection::vec((0u64..40_000, 0usize..3), 1..200),
        ) {
            let mut queue = Queue::new(Time(5));
            let mut model: BTreeMap<(u64, usize), usize> = BTreeMap::new();
            let mut now = 5;
            for (number, (ahead, take)) in steps.into_iter().enumerate() {
                queue.push(Time(now + ahead), number);
                model.insert((now + ahead, number), number);
                for _ in 0..take {
                    let Some(((at, _), expected)) = model.pop_first() else { break };
                    prop_assert_eq!(queue.pop(Time::MAX), Some((Time(at), expected)));
                    now = at;
                }
            }
            while let Some(((at, _), expected)) = model.pop_first() {
                prop_assert_eq!(queue.pop(Time(at - 1)).map(|(at, _)| at).filter(|due| due.0 >= at), None);
                prop_assert_eq!(queue.pop(Time::MAX), Some((Time(at), expected)));
            }
            prop_assert!(queue.pop(Time::MAX).is_none());
        }
    }
}
