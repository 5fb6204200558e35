//! The agent's tables as the JSON of the API, for the API itself, for metrics, for clusters and for other nodes of the domain.
#![allow(missing_docs, reason = "only other parts of the daemon use it")]

pub mod connections;
pub mod federations;
pub mod page;
pub mod tables;
pub mod warnings;
