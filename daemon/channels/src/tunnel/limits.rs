//! Limits on concurrency and duration.

use std::time::Duration;

/// Requests and components of one contract that may be served at once. They are counted apart from connections, so that
/// a busy website can't block the messages between the managers.
pub(super) const INBOUND: usize = 64;

/// Spare streams of this node, for all contracts; others do without. After a restart, a node may have thousands of contracts.
pub(super) const SPARES: usize = 256;
/// Spare streams that the remote end may keep open: one, and the one that replaces it.
pub(super) const STANDBY: usize = 2;

/// The time limit for one message of at most a MiB: its duration at 1 Mbit/s.
pub(super) const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeouts and intervals of the tunnel.
#[derive(Debug, Clone, Copy)]
pub(super) struct Timeouts {
    /// How long an incoming stream may take to authenticate and to state its purpose; at a relay, how long connecting
    /// to the next hop may take.
    pub(super) opening: Duration,
    /// How long the remote end of a stream may take to authenticate, once the next node is connected.
    pub(super) proof: Duration,
    /// The interval between reports of a contract's traffic, while it changes.
    pub(super) report: Duration,
    /// How long a contract without requests keeps its spare stream; zero for none.
    pub(super) spare: Duration,
    /// The longest handshake with a remote end that is near: a spare stream would cost more than it saves.
    pub(super) near: Duration,
}

impl Default for Timeouts {
    /// Five seconds for an opening are a few round trips around the earth. Each relay on the way may need as long
    /// before the remote end learns of a stream, and there are up to two relays between two domains. So the initiator
    /// waits for two relays and the remote end. A relay that fails closes the stream at once, so only a silent one
    /// takes this long.
    fn default() -> Self {
        Self {
            opening: Duration::from_secs(5),
            proof: Duration::from_secs(15),
            report: Duration::from_secs(1),
            spare: Duration::ZERO,
            near: Duration::from_millis(5),
        }
    }
}
