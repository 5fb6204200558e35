//! The Kubernetes cluster behind an offer. Its pods reach all ports only of other pods in the same cluster.

use kernel::{Key, NodeId};
use rear_proto::{
    flavour::Properties,
    selector::{Field, Filter, WordTest},
};
use serde::{Deserialize, Serialize};

/// The additional property of an offer that names its cluster.
pub const CLUSTER_PROPERTY: &str = "cluster";

/// Identifies the offers of one cluster, without telling other domains its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ClusterId(Key);

/// Says that a search decides where all containers of its intent run: on machines, or else in one cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Together {
    /// The cluster that had no room for all of them last time. Every other one comes before it.
    pub after: Option<ClusterId>,
}

impl ClusterId {
    /// Returns the id of the cluster whose capacity a node sells.
    pub fn of_node(node: NodeId) -> Self {
        Self(Key::derive("cluster", &[node.as_bytes()]))
    }

    /// Returns the cluster of an offer; `None` for a machine.
    pub fn read(properties: &Properties) -> Option<Self> {
        properties.additional.get(CLUSTER_PROPERTY)?.parse().ok().map(Self)
    }

    /// Marks an offer as one of this cluster.
    pub fn write(self, properties: &mut Properties) {
        properties.additional.insert(CLUSTER_PROPERTY.to_owned(), self.0.to_string());
    }

    /// Returns the filter that only the offers of this cluster pass.
    pub fn filter(self) -> Filter {
        Filter::Word(Field::Property(CLUSTER_PROPERTY.to_owned()), WordTest::Is(self.0.to_string()))
    }
}

impl Together {
    /// Returns the order of offers. It is the same for all containers, and gives each cluster its turn.
    pub fn rank(self, cluster: Option<ClusterId>) -> impl Ord + use<> {
        cluster.map(|cluster| (Some(cluster) <= self.after, cluster))
    }
}
