//! Library behind the `tombolo` program: the command line, and code that runs nodes as separate processes.
//!
//! | file | purpose |
//! |---|---|
//! | `cli.rs`, `cli/` | the commands |
//! | `program.rs`, `log_filter.rs` | runs a command with a log and threads; which lines of the log are shown |
//! | `terminal.rs`, `cells.rs`, `exit.rs` | output for people; its values; exit codes |
//! | `time_zone.rs` | the user's time zone |
//! | `sandbox.rs`, `sandbox/` | daemons as processes in a temporary directory |
//! | `demo.rs`, `demo/` | `tombolo demo`, which runs in a sandbox |

mod cells;
pub mod cli;
pub mod demo;
pub mod exit;
pub mod log_filter;

pub mod program;
pub mod sandbox;
mod signals;
pub mod terminal;
mod time_zone;
