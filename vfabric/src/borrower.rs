//! The part of the manager that uses capacity: it opens peerings with providers, and deploys and stops the
//! orchestrator's replicas.
//!
//! A replica on this node is handed to the [`Provider`](crate::Provider) directly, without a peering. A replica's
//! *place* is its [`Placement`]: an allocation of this node, or a contract with another node. The orchestrator
//! identifies each replica by the id of its request for capacity, so a `request` usually stands for a replica.

mod connecting;
mod deploying;
mod logs;
mod peering;
mod stopping;

use std::collections::BTreeMap;

use kernel::{ContractId, RequestId};
use manager_messages::Deployment;
use rear_proto::local::{Placement, Side};

use self::{
    peering::{Peering, Phase},
    stopping::StoppingReplica,
};
use crate::{
    config::Config,
    replicas::Replicas,
    view::{PeeringState, PeeringView},
};

/// The peerings that this node has bought, and its replicas.
#[derive(Debug)]
pub struct Borrower {
    config: Config,
    peerings: BTreeMap<ContractId, Peering>,
    replicas: Replicas,
    stopping_replicas: BTreeMap<RequestId, StoppingReplica>,
}

kernel::rebase!(Borrower: peerings, stopping_replicas);

impl Borrower {
    pub(crate) fn new(config: Config) -> Self {
        Self { config, peerings: BTreeMap::new(), replicas: Replicas::default(), stopping_replicas: BTreeMap::new() }
    }

    /// Returns the table to which the provider reports on this node's own replicas.
    pub(crate) const fn replicas(&mut self) -> &mut Replicas {
        &mut self.replicas
    }

    pub(crate) fn peerings(&self) -> impl Iterator<Item = PeeringView> {
        self.peerings.iter().map(|(contract, peering)| PeeringView {
            contract: *contract,
            allocation: peering.allocation,
            peer: peering.provider,
            side: Side::Consumer,
            state: match peering.phase {
                Phase::Opening(_) | Phase::Resuming(_) => PeeringState::Opening,
                Phase::Open => PeeringState::Open,
                Phase::Reopening(_) => PeeringState::Reopening,
                Phase::Lost => PeeringState::Lost,
            },
        })
    }

    /// Returns where the replica of a request is deployed.
    pub fn placement_of(&self, request: RequestId) -> Option<Placement> {
        self.replicas.get(&request).map(|replica| replica.on)
    }

    /// Returns the request of this node's replica with this name in a place.
    pub fn request_at(&self, on: Placement, workload: &str) -> Option<RequestId> {
        self.replicas.named(on, workload)
    }

    /// Returns this node's replica with this name in a place.
    pub fn deployment_at(&self, on: Placement, workload: &str) -> Option<&Deployment> {
        let request = self.request_at(on, workload)?;
        let replica = self.replicas.get(&request)?;
        Some(&replica.workload)
    }
}
