//! The daemon's process on this machine: starts, finds, configures and stops it.

pub(super) mod autostart;
pub(super) mod background;
mod failed_start;
pub(super) mod in_pod;
pub(super) mod local_daemon;
pub(super) mod presence;
pub(super) mod settings;
