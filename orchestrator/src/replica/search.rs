//! The search for capacity.

mod home;
mod pinned;
mod placing;
mod responses;
mod standby_orders;
mod waiting;
