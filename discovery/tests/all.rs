//! Tests of the Discovery Manager, in one binary that is linked once.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod answering;
mod catalogue;
mod catalogue_strangers;
mod common;
mod digests;
mod digests_hide_nothing;
mod endpoint_choice;
mod endpoint_queries;
mod feed_messages;
mod feeds;
mod lending;
mod limits;
mod members;
mod net;
mod partner_cycles;
mod paths;
mod pulls;
mod skipped_partners;
mod storage;
mod subscriptions;
mod supernode;
mod untrusted_input;
