//! The *home* of an intent whose services reach each other on all ports: either machines, or one cluster.
//!
//! Only a container engine can pass every port on to another node. The containers of such an intent must therefore all
//! run outside clusters, or all within the same cluster.

use manager_messages::{CLUSTER_PROPERTY, ClusterId};
use rear_proto::{
    Selector,
    selector::{Field, Filter},
};

use crate::intent::Ability;

/// Where the containers of an intent run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Home {
    Machines,
    Cluster(ClusterId),
}

impl Home {
    pub(crate) fn of(cluster: Option<ClusterId>) -> Self {
        cluster.map_or(Self::Machines, Self::Cluster)
    }

    /// Restricts a selector to the offers of this home.
    pub(crate) fn narrow(self, selector: &mut Selector) {
        selector.filters.push(match self {
            Self::Machines => Ability::AllPorts.required(),
            Self::Cluster(cluster) => cluster.filter(),
        });
    }

    /// Returns whether a filter is one that [`narrow`](Self::narrow) adds.
    pub(crate) fn is_filter(filter: &Filter) -> bool {
        match filter {
            Filter::Word(Field::Property(name), _) => name == CLUSTER_PROPERTY,
            other => *other == Ability::AllPorts.required(),
        }
    }
}
