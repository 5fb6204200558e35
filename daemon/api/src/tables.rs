//! Reads the agent's tables, cuts them into pages, and finds rows by name or id.

pub(super) mod list;
pub(super) mod reader;
pub(super) mod resolve;
