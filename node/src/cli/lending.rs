//! The commands that lend this machine, borrow another one, manage a pool, and remove guests.

pub(super) mod evict;
pub(super) mod join;
pub(super) mod lend;
pub(super) mod pool;
mod setup;
