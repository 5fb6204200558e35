//! Persistent storage of a node: rows in a write-ahead log with group commit, and the same rows as tables.
//!
//! | file | purpose |
//! |---|---|
//! | `row.rs` | a row, and the tables that result from applying rows |
//! | `ledger.rs` | the log: frames, scan, compaction, verification, lock |
//! | `commit.rs` | group commit: one thread, one sync for all waiting batches |
//! | `store.rs` | the tables in sled, a projection of the log, and the listings that users read |
//! | `causes.rs` | errors as text for the log |
//!
//! This crate doesn't interpret rows, and reads no clock.

mod causes;
pub mod commit;
mod ledger;
pub mod row;
pub mod store;

pub use self::ledger::{
    AppendError, CompactError, Compacted, DirLock, FirstBad, Frame, Frames, Hash, Kind, LEDGER, LEDGER_COPY, Ledger,
    LockError, OpenError, Opened, Options, Poisoned, ReadError, Report, RewriteError, Seq, TornTail, is_disk_full,
    verify,
};
