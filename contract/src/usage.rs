//! Usage accounting: reserved capacity and its price, multiplied by time, and added up for each UTC day and account.
//!
//! A *meter* runs for each active contract, and for each workload on this node's own capacity. A meter's time is added
//! to the stored sums when the meter stops, and after each midnight. The same batch of rows restarts or deletes the
//! meter, so a crash can't lose any time or count it twice. Sums don't refer to contracts, and are never deleted.
//!
//! | file | contents |
//! |---|---|
//! | `metering.rs` | connects the meters with contracts, local workloads and names |
//! | `account.rs` | who used whose capacity |
//! | `sums.rs` | amounts, days, and the stored sums |
//! | `meters.rs` | the running meters, also across downtime and clock jumps |
//! | `monthly.rs` | the sums of each month and partner, for receipts |
//! | `peers.rs` | the names of other parties |
//! | `backfill.rs` | the first sums, from the contracts of an earlier version |
//! | `row.rs` | the keys of the rows |

mod account;
mod backfill;
mod metering;
mod meters;
mod monthly;
mod peers;
mod row;
mod sums;

pub(crate) use self::row::Subject;

pub use self::{
    account::{Account, Direction},
    backfill::rows_for_upgrade,
    metering::Usage,
    peers::Peer,
    row::is_usage_row,
    sums::{Amounts, Day, Sum},
};
