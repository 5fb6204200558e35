//! Offers of other nodes.

use kernel::{NodeId, Time};

use crate::flavour::Flavour;

/// An offer of another node, from the index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    /// The offer.
    pub flavour: Flavour,
    /// When this node last received it.
    pub seen: Time,
    /// The node that sent it.
    pub via: NodeId,
}
