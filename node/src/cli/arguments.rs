//! The options and values that commands share, and the help.

pub(super) mod amounts;
pub(super) mod complete;
pub(super) mod docker_run;
pub(super) mod global;
pub(super) mod habits;
pub(super) mod help;
pub(super) mod hosts;
#[cfg(test)]
mod manual;
#[cfg(test)]
mod reference;
