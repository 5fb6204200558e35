//! The measured use of workloads and of this node.

pub(crate) mod gpus;
pub(crate) mod history;
pub(crate) mod ps;
pub(crate) mod usage;
