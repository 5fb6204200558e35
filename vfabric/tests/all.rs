//! All tests of the manager, as one program, so that it is linked only once.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod any_order;
mod borrower;
mod common;
mod data;
mod ended;
mod local;
mod notices;
mod pair;
mod provider;
mod restarts;
mod stop_order;
