//! All tests of the program, as one program, so that it is linked only once.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod api_intents;
mod bad_input;
mod borders;
mod connections;
mod containers;
mod data;
mod debug;
mod deploy;
mod doctor;
mod drain;
mod explain;
mod faults;
mod files;
mod gateway;
mod http;
mod id_resolution;
mod init;
mod inside;
mod interconnect;
mod jobs;
mod library;
mod library_http;
mod library_workloads;
mod licences;
mod logs;
mod maintenance;
mod manual;
mod metrics;
mod networks;
mod node_loss;
mod overload;
mod partners;
mod ports;
mod registry;
mod relay_failover;
#[allow(deprecated, unused_imports, reason = "it only names them")]
mod released_names;
mod secrets;
mod services;
mod story;
mod support;
mod waiting;
mod workloads;
