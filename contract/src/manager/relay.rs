//! Relaying: forwards an order to the next hop, and handles everything that follows from it.
//!
//! `forward.rs` sends this node's own order, `front.rs` signs the promise to the requester, `purchase.rs` and
//! `renew.rs` forward PURCHASE and RENEW, `ends.rs` ends both contracts together, and `restore.rs` joins them again
//! after a restart.

mod ends;
mod forward;
mod front;
mod purchase;
mod renew;
mod restore;
mod vacate;

use kernel::{Span, Time};
use rear_proto::contract::LATEST_START;

use super::Manager;

impl Manager {
    /// Returns the time from which the next hop's promises may count. That is now, unless this node restarted within
    /// the lifetime of an order: then it may have forwarded the same order before and forgotten it, so they count
    /// from the requester's first try, `age` ago.
    pub(crate) fn promises_count_from(&self, now: Time, age: Option<Span>) -> Time {
        let remembers = self.started + LATEST_START + self.config.clock_skew <= now;
        if remembers { now } else { now - age.unwrap_or(Span::ZERO) }
    }
}
