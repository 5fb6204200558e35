//! The commands that give people and programs access to this node: tokens, users and the dashboard.

pub(super) mod token;
pub(super) mod ui;
pub(super) mod user;
