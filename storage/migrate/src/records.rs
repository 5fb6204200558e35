//! The history of every record that has more than one version.

use rear_proto::Table;

use self::Step::{Append, Convert};
use crate::{allocations, flavours, intents, interconnect, subscriptions, workloads};

/// The change from one version of a record to the next.
pub(crate) enum Step {
    /// The record got this many fields at its end. In old rows each is `None`, `false`, 0, empty or a first variant,
    /// all of which are encoded as one zero byte.
    Append(usize),
    /// Any other change. The function gets the old value and returns the new one, both without their version markers.
    Convert(fn(&[u8]) -> Result<Vec<u8>, String>),
}

/// Returns the steps of the record that a row holds. The first one leads from version 1 to version 2.
pub(crate) fn steps(table: Table, key: &[u8]) -> &'static [Step] {
    match table {
        // Version 3 only keeps earlier programs away, which would misread the signed values of protocol 2. Version 4 makes
        // sure that every earlier ledger is rewritten, even if its only rows in plain text are deleted ones.
        Table::Starts if key == b"starts" => &[Append(1), Append(0), Append(0)],
        Table::Intents => &[
            Append(3),
            Append(2),
            Append(1),
            Append(4),
            Append(2),
            Append(3),
            Append(2),
            Append(2),
            Append(1),
            Append(2),
            Append(3),
            Append(2),
            Append(1),
            Append(1),
            Convert(intents::to_json),
        ],
        // A replica's exit, under the intent's id and the replica's index. The keys of logs are longer.
        Table::Ended if key.len() == 18 => &[Append(1), Convert(workloads::convert_exit)],
        // A job's own row, whose number follows those of its blocks of tasks.
        Table::Tasks if key.ends_with(&[0xff; 4]) => {
            &[Append(1), Append(1), Append(1), Append(2), Convert(workloads::convert_job)]
        }
        Table::Flavours => &[Append(1), Append(1), Convert(flavours::remove_hosts)],
        // Version 2 only changed the type Forwarding, of which version 1 never wrote a row.
        Table::Allocations => &[
            Append(0),
            Append(2),
            Append(1),
            Convert(allocations::add_custody),
            Append(2),
            Append(2),
            Append(1),
            Convert(allocations::await_upgrade),
        ],
        Table::Contracts | Table::Reservations => &[Append(2)],
        Table::Workloads => {
            &[Append(1), Append(2), Append(4), Append(1), Append(2), Append(2), Convert(workloads::convert_workload)]
        }
        Table::Tokens => &[Append(1), Append(1)],
        // Version 3 replaced the optional loan by an enum whose first two variants have the same encoding.
        Table::Partners if key.starts_with(b"invite/") => &[Append(1), Append(0)],
        Table::Interconnect if key.starts_with(b"edge/") => {
            &[Append(1), Append(2), Convert(interconnect::relationship)]
        }
        Table::Interconnect if key == b"self" => &[Convert(interconnect::federator)],
        Table::Interconnect if key.starts_with(b"zone/") => &[Convert(interconnect::zone)],
        Table::Interconnect if key.starts_with(b"kept/") => &[Convert(interconnect::replica)],
        Table::Interconnect if key.starts_with(b"keptdealing/") => &[Convert(interconnect::replicated_relationship)],
        Table::Subscriptions => {
            &[Convert(subscriptions::subscribe_to_all_flavours), Convert(subscriptions::unpack_gpu_filters)]
        }
        // A subscription to a partner's library.
        Table::Library if key.starts_with(b"f") => &[Append(4)],
        _ => &[],
    }
}

/// Returns whether a row is an old version of a cached offer. It is dropped, because the node learns the offer again.
pub(crate) fn is_outdated_cache(table: Table, value: &[u8]) -> bool {
    table == Table::Candidates && value.starts_with(&1u16.to_le_bytes())
}
