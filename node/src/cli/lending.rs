//! The commands that lend this machine, borrow another one, and remove guests.

pub(super) mod evict;
pub(super) mod join;
pub(super) mod lend;
mod setup;
