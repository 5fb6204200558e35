//! Shows that a node's daemon runs on this machine, from whichever copy of its data directory.

use std::io;

use kernel::NodeId;
use system::NameLock;

/// Holds the node's name until the result is dropped, or the process ends.
pub(crate) fn announce(node: NodeId) -> io::Result<NameLock> {
    NameLock::take(&format!("tombolo/{node}"))
}

pub(crate) fn is_announced(node: NodeId) -> bool {
    announce(node).is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse)
}
