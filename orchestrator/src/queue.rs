//! The intents that wait for capacity: their order, and the wait of each.

pub(crate) mod demand;
pub(crate) mod entry;
pub(crate) mod line;
pub(crate) mod shares;
