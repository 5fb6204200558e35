//! The two sides of a contract.

use serde::{Deserialize, Serialize};

/// A node's role in a contract.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Side {
    /// The buyer.
    Consumer,
    /// The seller.
    Provider,
}

impl Side {
    /// Returns the side's name, as in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Consumer => "consumer",
            Self::Provider => "provider",
        }
    }
}
