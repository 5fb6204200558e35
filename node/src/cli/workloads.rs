//! The commands that run workloads and jobs, look into them and change them. Most files are named after their command.

pub(super) mod cp;
pub(super) mod delete;

pub(super) mod exec;
pub(super) mod explain;
mod filter;
pub(super) mod intents;
pub(super) mod job;
pub(super) mod lifecycle;
pub(super) mod logs;
mod options;
mod paths;
pub(super) mod port;
mod replica;
pub(super) mod restart;
pub(super) mod scale;
mod services;
pub(super) mod submit;
pub(super) mod tes;
pub(super) mod volume;
pub(super) mod wait;
