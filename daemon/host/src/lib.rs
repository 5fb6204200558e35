//! The task that hosts the agent, and the handle through which all other tasks reach it.
//!
//! | file | purpose |
//! |---|---|
//! | `host.rs` | the one task that hosts the agent |
//! | `stored.rs` | maps that executors keep in the ledger |
//! | `decode.rs` | decodes and verifies messages from other nodes |
//! | `frame.rs` | reads messages with a length prefix from streams |
//! | `compressed.rs` | compresses streams between nodes |
//! | `clock.rs` | the node's time, and the jumps of its clock |
//! | `run.rs`, `epoch.rs` | the number of the node's current run |
//! | `recent_log.rs` | the last lines of the log |
//! | `failpoint.rs` | failpoints that end a debug build where a test asks for it |

pub mod clock;
pub mod compressed;
pub mod decode;
pub mod epoch;
pub mod failpoint;
pub mod frame;
pub mod host;
pub mod recent_log;
pub mod run;
pub mod stored;
