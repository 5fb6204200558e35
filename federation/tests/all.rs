//! The tests of the Federation Manager, in one program to save linking time.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod authorise;
mod catalogues;
mod clocks;
mod common;
mod decision_log;
mod duplicates;
mod federation_zones;
mod federations;
mod foreign_nodes;
mod governance;
mod hello;
mod http_partners;
mod interconnect;
mod joining;
mod loans;
mod networks;
mod outer_addresses;
mod partner_requests;
mod partnerships;
mod peer_exchange;
mod pools;
mod receipts;
mod relationships;
mod removal;
mod repair;
mod replication;
mod secrets;
mod sharing;
mod temporary;
