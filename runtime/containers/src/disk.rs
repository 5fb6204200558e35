//! The engine's disk: watches its free space, and keeps the accounts of the pods on it.
//!
//! | file | contents |
//! |---|---|
//! | `facts.rs` | the engine's folder, its free space, and whether it has quotas |
//! | `containerd.rs` | the folder of the layers in containerd's image store |
//! | `floor.rs` | the space that must stay free, and the stages of a shortage |
//! | `accounts.rs` | decides which pod must stop |
//! | `budgets.rs`, `charging.rs` | decides on a partner's storage limit across its contracts; applies that to a pod |
//! | `meter.rs`, `stopped.rs` | measures a running pod; a stopped one |
//! | `volume_use.rs` | the bytes in each volume |

mod accounts;
mod budgets;
mod charging;
mod containerd;
mod facts;
mod floor;
mod meter;
mod stopped;
mod volume_use;

use std::path::Path;
use std::time::{Duration, Instant};

use driver::clock::now;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use self::accounts::Accounts;
pub(crate) use self::accounts::{Excess, contract_of};
use self::budgets::Budgets;
pub(crate) use self::charging::Arrival;
pub use self::facts::{DiskSpace, EngineFacts, describe_engine};
pub use self::floor::DiskFloor;
use self::floor::Level;

/// Time between two looks at the free space, which cost one system call.
pub(crate) const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// The disk of an engine. One that this process can't see always has room.
pub(crate) struct Disk {
    facts: Mutex<EngineFacts>,
    floor: Mutex<DiskFloor>,
    accounts: Mutex<Accounts>,
    budgets: Mutex<Budgets>,
    readings: watch::Sender<Reading>,
    /// Whether there is no shortage.
    pub(crate) has_room: watch::Sender<bool>,
    since: Instant,
}

/// The result of a look at the free space.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Reading {
    level: Level,
    free: u64,
    /// The sum of all decreases of the free space so far.
    taken: u64,
}

impl Disk {
    pub(crate) fn new(facts: EngineFacts) -> Self {
        let floor = Mutex::new(DiskFloor::Fixed(0));
        let has_room = watch::Sender::new(true);
        let facts = Mutex::new(facts);
        Self {
            facts,
            floor,
            accounts: Mutex::default(),
            budgets: Mutex::default(),
            readings: watch::Sender::default(),
            has_room,
            since: now(),
        }
    }

    pub(crate) fn facts(&self) -> EngineFacts {
        self.facts.lock().clone()
    }

    /// Replaces the facts: the engine may have moved to another disk.
    pub(crate) fn learn(&self, facts: EngineFacts) {
        *self.facts.lock() = facts;
        self.look();
    }

    /// Applies a floor from now on.
    pub(crate) fn keep_free(&self, floor: DiskFloor) {
        *self.floor.lock() = floor;
        self.look();
    }

    fn floor(&self) -> DiskFloor {
        *self.floor.lock()
    }

    pub(crate) fn accounts(&self) -> MutexGuard<'_, Accounts> {
        self.accounts.lock()
    }

    pub(crate) fn budgets(&self) -> MutexGuard<'_, Budgets> {
        self.budgets.lock()
    }

    /// Returns the bytes that a pod may still write; `None` before its start.
    pub(crate) fn headroom(&self, id: &str) -> Option<u64> {
        let own = self.accounts().headroom(id)?;
        Some(own.min(self.budgets().headroom(id).unwrap_or(u64::MAX)))
    }

    fn age(&self) -> Duration {
        now() - self.since
    }

    /// Returns the bytes that images and copies may still take.
    pub(crate) fn spare(&self) -> u64 {
        self.facts().space().map_or(u64::MAX, |space| self.floor().spare(space))
    }

    /// Returns the same for the disk of another folder.
    pub(crate) fn spare_at(&self, folder: &Path) -> u64 {
        let Some(space) = DiskSpace::of(folder) else { return u64::MAX };
        let is_same = self.facts().space().is_some_and(|own| own.size == space.size);
        match self.floor() {
            // An amount that suits the engine's disk may exceed the other one.
            DiskFloor::Fixed(_) if !is_same => DiskFloor::AtLeast(0).spare(space),
            floor @ (DiskFloor::Fixed(_) | DiskFloor::AtLeast(_)) => floor.spare(space),
        }
    }

    /// Completes once the disk has room, or once it has none.
    pub(crate) async fn until(&self, has_room: bool) {
        drop(self.has_room.subscribe().wait_for(|now| *now == has_room).await);
    }

    /// Notes a measurement of a pod, and returns the limit for which it must stop.
    fn judge(&self, id: &str, bytes: u64) -> Option<Excess> {
        // The stop of another pod may have made room since the last look.
        let is_short = || self.facts().space().is_some_and(|space| space.free < self.floor().bytes(space));
        let is_pressing = self.readings.borrow().level == Level::Pressing && is_short();
        let overuse = self.budgets().judge(id);
        let mut accounts = self.accounts();
        accounts.measured(id, bytes, self.age());
        overuse.map(Excess::Budget).or_else(|| accounts.verdict(id, is_pressing))
    }

    /// Reads the free space, and returns whether there is no shortage.
    pub(crate) fn look(&self) -> bool {
        let before = *self.readings.borrow();
        let space = self.facts().space();
        let level = space.map_or(Level::Room, |space| self.floor().next(before.level, space));
        let free = space.map_or(before.free, |space| space.free);
        let reading = Reading { level, free, taken: before.taken.saturating_add(before.free.saturating_sub(free)) };
        self.readings.send_if_modified(|known| std::mem::replace(known, reading) != reading);
        let has_room = level == Level::Room;
        if self.has_room.send_if_modified(|known| std::mem::replace(known, has_room) != has_room) {
            tracing::info!(
                free,
                has_room,
                "free space on the container engine's disk has gone above or below the configured minimum"
            );
        }
        has_room
    }
}
