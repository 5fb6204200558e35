//! Limits the components that are received at once, and so their memory.
//!
//! A large component may take minutes on a slow line, so small ones have slots of their own.

use tokio::sync::Semaphore;

/// Largest component that counts as small: it takes seconds even on a slow line.
pub(super) const SMALL: u64 = 2 << 20;

/// The slots of the node, or of one peer.
pub(super) struct ModuleSlots {
    small: Semaphore,
    large: Semaphore,
}

impl ModuleSlots {
    /// Returns the slots for all contracts: 32 MiB for small components, and four large ones of usually up to 64 MiB.
    pub(super) const fn of_node() -> Self {
        Self { small: Semaphore::const_new(16), large: Semaphore::const_new(4) }
    }

    /// Returns the slots for all contracts with one peer.
    pub(super) const fn of_peer() -> Self {
        Self { small: Semaphore::const_new(1), large: Semaphore::const_new(1) }
    }

    /// Returns the slots for a component of `size` bytes.
    pub(super) const fn for_size(&self, size: u64) -> &Semaphore {
        if size <= SMALL { &self.small } else { &self.large }
    }
}
