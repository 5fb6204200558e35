//! Tables, and the lines and phrases that several commands print.

pub(super) mod facts;
pub(super) mod gpus;
pub(super) mod guests;
pub(super) mod job_state;
pub(super) mod pools;
pub(super) mod port_address;
pub(super) mod response;
pub(super) mod tables;
