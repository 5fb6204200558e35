//! The calls that lend and borrow machines, and take them back.

pub(super) mod availability;
pub(super) mod evictions;
pub(super) mod joining;
pub(super) mod loan_list;
pub(super) mod loans;
pub(super) mod pools;
