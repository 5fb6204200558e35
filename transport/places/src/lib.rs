//! Shares the places of a listener among its clients, so that one client can't keep others out.
//!
//! While places are free, nothing is limited: many honest clients may have one address. When all are taken, a newcomer displaces a
//! connection of the origin with the most places. That origin must have at least two more than the newcomer's; or as many, and the
//! connection is idle.

mod clock;
mod origin;
mod seated;
#[cfg(test)]
mod tests;

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    sync::Arc,
    time::Duration,
};

pub use clock::now;
pub use origin::Origin;
use parking_lot::Mutex;
pub use seated::Seated;
use tokio::{
    sync::Notify,
    time::{Instant, timeout},
};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

/// How often a waiting client looks for a connection that has become idle.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The silence after which a connection counts as idle.
#[derive(Debug, Clone, Copy)]
pub struct Patience {
    /// Before its first byte.
    pub first: Duration,
    /// After any byte, in either direction.
    pub later: Duration,
}

/// The places of one listener; cheap to clone.
#[derive(Debug, Clone)]
pub struct ListenerPlaces(Arc<Shared>);

/// The place of one connection, which is free again when this is dropped.
#[derive(Debug)]
pub struct ListenerPlace {
    places: ListenerPlaces,
    number: u64,
    occupant: Arc<Occupant>,
}

#[derive(Debug)]
struct Shared {
    most: usize,
    patience: Patience,
    taken: Mutex<Taken>,
    freed: Notify,
}

#[derive(Debug, Default)]
struct Taken {
    last_number: u64,
    occupants: BTreeMap<u64, Arc<Occupant>>,
}

#[derive(Debug)]
struct Occupant {
    origin: Origin,
    idle_from: Mutex<Instant>,
    displaced: CancellationToken,
}

impl ListenerPlaces {
    /// Creates `most` places.
    pub fn new(most: usize, patience: Patience) -> Self {
        Self(Arc::new(Shared { most, patience, taken: Mutex::default(), freed: Notify::new() }))
    }

    /// Takes a free place, or that of another connection. With `None`, the caller closes the new connection.
    pub fn try_enter(&self, from: IpAddr) -> Option<ListenerPlace> {
        let origin = Origin::of(from);
        let mut taken = self.0.taken.lock();
        if taken.occupants.len() >= self.0.most && !taken.displace_for(origin, 0) {
            return None;
        }
        let idle_from = Mutex::new(clock::now() + self.0.patience.first);
        let occupant = Arc::new(Occupant { origin, idle_from, displaced: CancellationToken::new() });
        taken.last_number += 1;
        let number = taken.last_number;
        taken.occupants.insert(number, Arc::clone(&occupant));
        Some(ListenerPlace { places: self.clone(), number, occupant })
    }

    /// Takes a place in the same way, but lets a program on this machine wait for one. Other clients can't wait: the listener accepts
    /// nobody meanwhile.
    pub async fn enter(&self, from: IpAddr) -> Option<ListenerPlace> {
        let is_local = from.to_canonical() == Ipv4Addr::LOCALHOST || from == Ipv6Addr::LOCALHOST;
        loop {
            let place = self.try_enter(from);
            if place.is_some() || !is_local {
                return place;
            }
            let _ = timeout(CHECK_INTERVAL, self.0.freed.notified()).await;
        }
    }
}

impl Taken {
    /// Displaces a connection of an origin with more than `share` places, and returns whether there was one.
    fn displace_for(&mut self, newcomer: Origin, share: usize) -> bool {
        let mut counts = BTreeMap::<Origin, usize>::new();
        for occupant in self.occupants.values() {
            *counts.entry(occupant.origin).or_default() += 1;
        }
        let count = |origin| counts.get(&origin).copied().unwrap_or(0);
        let own = count(newcomer);
        let now = clock::now();
        let all = self
            .occupants
            .iter()
            .map(|(number, occupant)| (count(occupant.origin), *occupant.idle_from.lock(), *number));
        let weakest = all
            .filter(|(has, idle_from, _)| *has > share && (*has > own + 1 || *has >= own && *idle_from <= now))
            .min_by_key(|(has, idle_from, number)| (Reverse(*has), *idle_from, *number));
        let displaced = weakest.and_then(|(_, _, number)| self.occupants.remove(&number));
        displaced.inspect(|occupant| occupant.displaced.cancel()).is_some()
    }
}

impl ListenerPlace {
    /// Completes when a newcomer has taken this place. The connection must end then.
    pub fn displaced(&self) -> WaitForCancellationFutureOwned {
        self.occupant.displaced.clone().cancelled_owned()
    }

    /// Displaces a connection although places are free, because this one waits for something else that connections share. An origin
    /// with at most `share` places loses none.
    pub fn make_room(&self, share: usize) {
        let mut taken = self.places.0.taken.lock();
        if taken.occupants.remove(&self.number).is_some() {
            taken.displace_for(self.occupant.origin, share);
            taken.occupants.insert(self.number, Arc::clone(&self.occupant));
        }
    }

    /// Notes that the connection has carried a byte.
    fn note_use(&self) {
        *self.occupant.idle_from.lock() = clock::now() + self.places.0.patience.later;
    }
}

impl Drop for ListenerPlace {
    fn drop(&mut self) {
        self.places.0.taken.lock().occupants.remove(&self.number);
        self.places.0.freed.notify_one();
    }
}
