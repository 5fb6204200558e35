//! Peerings and workloads as the API and the command line show them.

use kernel::{AllocationId, ContractId, NodeId, RequestId, Time};
use rear_proto::{
    data::VolumeUsage,
    local::{Placement, Side},
    workload::Status,
};

use crate::{hosted_allocation::AllocationUser, manager::Manager, messages::Instance, peerings::Phase};

/// A peering, as a table row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeeringView {
    pub contract: ContractId,
    /// Its allocation on this node.
    pub allocation: AllocationId,
    /// The other party.
    pub peer: NodeId,
    /// Whether this node is the consumer or the provider.
    pub side: Side,
    pub state: PeeringState,
}

/// The state of a peering.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeeringState {
    /// It is being opened.
    Opening,
    /// It is open, and workloads may run.
    Open,
    /// It was open, and is being opened again.
    Reopening,
    /// It is lost, but its contract has not ended yet.
    Lost,
    /// Its workloads are being stopped.
    Closing,
}

/// A workload that runs on this node, as a table row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkloadView {
    pub instance: Instance,
    /// Its contract; `None` for this node's own workloads.
    pub contract: Option<ContractId>,
    /// Its status; `None` until the runtime reports one.
    pub status: Option<Status>,
    /// Whether it is being stopped.
    pub stopping: bool,
}

/// A persistent volume on this node, as a table row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostedVolume {
    pub instance: Instance,
    /// Its key in the pod.
    pub key: String,
    pub usage: VolumeUsage,
    /// Whether its workload may be running.
    pub is_in_use: bool,
}

/// An allocation that can't be cleared, because the runtime does not report its workloads as gone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnclearedView {
    /// The allocation; its capacity stays reserved.
    pub allocation: AllocationId,
    /// When the clearing began.
    pub since: Time,
    /// The workloads that are still there.
    pub workloads: Vec<String>,
}

impl Manager {
    /// Returns the peerings: first those that this node consumes, then those that it provides.
    pub fn peerings(&self) -> impl Iterator<Item = PeeringView> {
        let consumed = self.peerings.iter().map(|(contract, peering)| PeeringView {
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
        });
        let provided = self.hosted_allocations.iter().filter_map(|(allocation, hosted_allocation)| {
            match &hosted_allocation.user {
                AllocationUser::Own => None,
                AllocationUser::Tenant(tenant) => Some(PeeringView {
                    contract: tenant.contract,
                    allocation: *allocation,
                    peer: tenant.customer,
                    side: Side::Provider,
                    state: match (hosted_allocation.clearing, tenant.open) {
                        (Some(_), _) => PeeringState::Closing,
                        (None, true) => PeeringState::Open,
                        (None, false) => PeeringState::Opening,
                    },
                }),
            }
        });
        consumed.chain(provided)
    }

    /// Returns the instances on this node.
    pub fn workloads(&self) -> impl Iterator<Item = WorkloadView> {
        self.hosted_allocations.iter().flat_map(|(allocation, hosted_allocation)| {
            hosted_allocation.workloads.iter().map(|(workload, hosted)| WorkloadView {
                instance: Instance { allocation: *allocation, workload: workload.clone() },
                contract: hosted_allocation.contract(),
                status: hosted.status.clone(),
                stopping: hosted.stopping.is_some(),
            })
        })
    }

    /// Returns the instance of a customer's workload under a contract, for streams to its ports.
    pub fn instance_of(&self, contract: &ContractId, workload: &str) -> Option<Instance> {
        let allocation = *self.allocations.get(contract)?;
        let hosted = &self.hosted_allocations.get(&allocation)?.workloads;
        hosted.contains_key(workload).then(|| Instance { allocation, workload: workload.to_owned() })
    }

    /// Returns whether this node runs programs of a kind.
    pub fn runs(&self, runtime: &str) -> bool {
        self.config.runtimes.iter().any(|known| known == runtime)
    }

    /// Returns the contract under which a local instance runs; `None` if it is one of this node's own.
    pub fn contract_of(&self, instance: &Instance) -> Option<ContractId> {
        self.hosted_allocations.get(&instance.allocation)?.contract()
    }

    /// Returns all customers' instances on this node, each with its contract.
    pub fn customers_instances(&self) -> impl Iterator<Item = (ContractId, Instance)> {
        let hosted = self.hosted_allocations.iter().filter_map(|(id, hosted)| Some((*id, hosted.contract()?, hosted)));
        hosted.flat_map(|(allocation, contract, hosted)| {
            let names = hosted.workloads.keys().cloned();
            names.map(move |workload| (contract, Instance { allocation, workload }))
        })
    }

    /// Returns the instances that run here, and those that have left data or a result.
    pub fn stored(&self) -> impl Iterator<Item = Instance> {
        self.workloads().map(|it| it.instance).chain(self.dormant.keys().cloned())
    }

    /// Returns the names of the workloads that have left data on an allocation.
    pub fn kept_on(&self, allocation: AllocationId) -> impl Iterator<Item = &str> {
        let kept = self
            .dormant
            .iter()
            .filter(move |(it, dormant)| it.allocation == allocation && dormant.record.data.is_some());
        kept.map(|(instance, _)| &*instance.workload)
    }

    /// Returns the instances on this node that have persistent volumes.
    pub fn with_data(&self) -> impl Iterator<Item = Instance> {
        self.hosted_allocations.iter().flat_map(|(&allocation, hosted)| {
            let with_data =
                hosted.workloads.values().filter(|it| !it.data.volumes.is_empty() || it.workload.image.keeps_data());
            with_data.map(move |hosted| Instance { allocation, workload: hosted.workload.name.clone() })
        })
    }

    /// Returns the persistent volumes on this node, as far as the runtime reports them one by one.
    pub fn volumes(&self) -> impl Iterator<Item = HostedVolume> {
        let hosted = self.hosted_allocations.iter().flat_map(|(&allocation, hosted)| {
            hosted.workloads.iter().map(move |(name, it)| {
                (Instance { allocation, workload: name.clone() }, &it.data.usage, !it.log.is_closed())
            })
        });
        let dormant = self.dormant.iter().map(|(instance, it)| (instance.clone(), &it.record.usage, false));
        hosted.chain(dormant).flat_map(|(instance, volumes, is_in_use)| {
            volumes.iter().map(move |(key, volume)| {
                let mut usage = VolumeUsage::default();
                usage.bytes = volume.bytes;
                usage.size = volume.size;
                HostedVolume { instance: instance.clone(), key: key.clone(), usage, is_in_use }
            })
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

    /// Returns the allocations that can't be cleared, for `doctor`.
    pub fn stuck(&self) -> impl Iterator<Item = UnclearedView> {
        self.hosted_allocations.iter().filter_map(|(allocation, hosted_allocation)| {
            let clearing = hosted_allocation.clearing.filter(|clearing| clearing.stuck)?;
            let workloads = hosted_allocation.workloads.keys().cloned().collect();
            Some(UnclearedView { allocation: *allocation, since: clearing.since, workloads })
        })
    }
}
