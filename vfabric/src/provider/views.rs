//! Answers questions about the workloads on this node.

use kernel::{AllocationId, ContractId, NodeId, Resources};
use manager_messages::Deployment;
use rear_proto::{data::VolumeUsage, local::Side, workload::Status};

use super::{Provider, allocation::HostedWorkload};
use crate::{
    messages::Instance,
    view::{
        HostedProgram, HostedVolume, Occupant, PeeringState, PeeringView, ProgramState, UnclearedView, WorkloadView,
    },
};

impl Provider {
    /// Returns the peerings that this node provides.
    pub(crate) fn peerings(&self) -> impl Iterator<Item = PeeringView> {
        self.hosted_allocations.iter().filter_map(|(&allocation, hosted)| {
            let tenant = hosted.tenant()?;
            let state = match (hosted.clearing, tenant.open) {
                (Some(_), _) => PeeringState::Closing,
                (None, true) => PeeringState::Open,
                (None, false) => PeeringState::Opening,
            };
            Some(PeeringView {
                contract: tenant.contract,
                allocation,
                peer: tenant.customer,
                side: Side::Provider,
                state,
            })
        })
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
        self.workloads().map(|it| it.instance).chain(self.dormant.iter().map(|(instance, _)| instance.clone()))
    }

    /// Returns the names of the workloads that have left data on an allocation.
    pub fn kept_on(&self, allocation: AllocationId) -> impl Iterator<Item = &str> {
        let kept = self.dormant.on(allocation).filter(|(_, dormant)| dormant.record.data.is_some());
        kept.map(|(instance, _)| &*instance.workload)
    }

    /// Returns the instances on this node that have persistent volumes.
    pub fn with_data(&self) -> impl Iterator<Item = Instance> {
        self.hosted_allocations.iter().flat_map(|(&allocation, hosted)| {
            let with_data =
                hosted.workloads.values().filter(|it| !it.data.volumes.is_empty() || it.workload.keeps_data());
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

    /// Returns the allocations that can't be cleared, for `doctor`.
    pub fn stuck(&self) -> impl Iterator<Item = UnclearedView> {
        self.hosted_allocations.iter().filter_map(|(allocation, hosted_allocation)| {
            let clearing = hosted_allocation.clearing.filter(|clearing| clearing.stuck)?;
            let workloads = hosted_allocation.workloads.keys().cloned().collect();
            Some(UnclearedView { allocation: *allocation, since: clearing.since, workloads })
        })
    }

    /// Returns the workloads that may have files on this machine.
    pub fn occupants(&self) -> impl Iterator<Item = Occupant> {
        let hosted = self.hosted_allocations.iter().flat_map(|(&allocation, all)| {
            all.workloads.iter().map(move |(name, hosted)| Occupant {
                instance: Instance { allocation, workload: name.clone() },
                application: hosted.data.options.application,
                bytes: hosted.data.bytes,
            })
        });
        hosted.chain(self.dormant.iter().map(|(instance, it)| Occupant {
            instance: instance.clone(),
            application: it.record.application,
            bytes: it.record.data.unwrap_or_default(),
        }))
    }

    /// Returns the workloads that may be running here. An account at a service has no program.
    pub fn programs(&self) -> impl Iterator<Item = HostedProgram> {
        let hosted = self.hosted_allocations.iter().flat_map(|(&allocation, all)| {
            all.workloads.iter().filter_map(move |(name, hosted)| {
                Some(HostedProgram {
                    state: state_of(hosted)?,
                    instance: Instance { allocation, workload: name.clone() },
                    application: hosted.data.options.application,
                    workload: (*hosted.workload).clone(),
                    since: hosted.since,
                })
            })
        });
        let earlier = self.dormant.iter().filter(|(_, it)| it.record.end.is_none() && it.may_run());
        let earlier = earlier.map(|(instance, it)| HostedProgram {
            instance: instance.clone(),
            application: it.record.application,
            workload: it.workload.clone(),
            state: ProgramState::Unknown,
            since: it.record.since,
        });
        hosted.chain(earlier).filter(|it| !it.workload.is_account())
    }

    /// Returns the customer of an instance, and the partition of its contract; `None` for this node's own.
    pub fn customer_of(&self, instance: &Instance) -> Option<(NodeId, Resources)> {
        let tenant = self.hosted_allocations.get(&instance.allocation)?.tenant()?;
        Some((tenant.customer, tenant.partition))
    }

    pub fn deployment_of(&self, instance: &Instance) -> Option<&Deployment> {
        Some(&self.find(instance)?.workload)
    }

    pub fn deployments(&self) -> impl Iterator<Item = &Deployment> {
        let workloads = self.hosted_allocations.values().flat_map(|allocation| allocation.workloads.values());
        workloads.map(|hosted| &*hosted.workload)
    }
}

const fn state_of(hosted: &HostedWorkload) -> Option<ProgramState> {
    match hosted.status {
        Some(Status::Succeeded | Status::Failed { .. } | Status::Stopped) => None,
        _ if hosted.stopping.is_some() => Some(ProgramState::Stopping),
        None | Some(Status::Starting) => Some(ProgramState::Starting),
        Some(Status::Running) => Some(ProgramState::Running),
        Some(Status::BackingOff { .. }) => Some(ProgramState::Restarting),
    }
}
