//! Containers that may use more CPU than they have reserved.

use kernel::{FlavourId, Key};
use serde::{Deserialize, Serialize};

use crate::pod::MAX_CONTAINERS;

/// Some containers of a pod, by their positions in it. Init containers come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ContainerSet(u16);

impl ContainerSet {
    /// Returns whether it has no container.
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Returns whether it has the container at a position.
    pub const fn contains(self, position: usize) -> bool {
        position < MAX_CONTAINERS && self.0 & (1 << position) != 0
    }
}

impl FromIterator<bool> for ContainerSet {
    fn from_iter<T: IntoIterator<Item = bool>>(are_members: T) -> Self {
        Self(are_members.into_iter().zip(0..MAX_CONTAINERS).map(|(is_in, position)| u16::from(is_in) << position).sum())
    }
}

/// The CPU that nobody has reserved, in thousandths of a core. Burstable containers must stay within both amounts together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpareCpu {
    /// An offer, and the amount that all its borrowers share.
    pub offer: (FlavourId, u64),
    /// A borrower, and the amount that is left of its limit.
    pub borrower: (Key, u64),
}

impl SpareCpu {
    /// Combines the two amounts.
    pub const fn new(offer: (FlavourId, u64), borrower: (Key, u64)) -> Self {
        Self { offer, borrower }
    }
}
