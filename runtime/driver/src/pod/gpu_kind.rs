//! The kind of GPUs that a contract has bought in a cluster.

use kernel::Quantity;
use rear_proto::gpu::Share;

/// A kind of GPUs in a cluster. One resource may stand for other models on other machines.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GpuKind {
    /// The resource by which pods request them, such as `nvidia.com/gpu`.
    pub resource: String,
    /// Their model, if the cluster tells it.
    pub model: Option<String>,
    /// The memory of each, if the cluster tells it.
    pub memory: Option<Quantity>,
    /// The part of a card that each is.
    pub share: Share,
}

impl GpuKind {
    /// Returns whether these GPUs can take the place of those that were sold.
    pub fn replaces(&self, sold: &Self) -> bool {
        let is_model = sold.model.is_none() || self.model == sold.model;
        self.resource == sold.resource && self.share == sold.share && is_model && self.memory >= sold.memory
    }
}
