//! The calls about submitted intents: their state, replicas, jobs and data.

pub(super) mod backups;
pub(super) mod explain;
pub(super) mod inside;
pub(super) mod intents;
pub(super) mod jobs;
pub(super) mod lifecycle;
pub(super) mod logs;
pub(super) mod measurements;
pub(super) mod own_files;
pub(super) mod ports;
pub(super) mod scale;
mod services;
mod suspension;
pub(super) mod target;
pub(super) mod volumes;
