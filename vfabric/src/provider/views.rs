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
                peer: tenant.borrower,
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

    /// Returns the instance of a borrower's workload under a contract, for streams to its ports.
    pub fn instance_of(&self, contract: &ContractId, workload: &str) -> Option<Instance> {
        let allocation = *self.allocations.get(contract)?;
        let hosted_allocation = self.hosted_allocations.get(&allocation)?;
        if !hosted_allocation.workloads.contains_key(workload) {
            return None;
        }
        Some(Instance { allocation, workload: workload.to_owned() })
    }

    /// Returns the instance of a borrower's workload that doesn't run, but whose data an open contract leads to.
    pub fn dormant_of(&self, contract: ContractId, workload: &str) -> Option<Instance> {
        let instance = Instance { allocation: self.open_allocation(contract).ok()?, workload: workload.to_owned() };
        self.dormant.get(&instance).map(|_| instance)
    }

    /// Returns whether this node runs programs of a kind.
    pub fn runs(&self, runtime: &str) -> bool {
        self.config.runtimes.iter().any(|known| known == runtime)
    }

    /// Returns the workloads that may have processes, including those that are stopping.
    pub fn unended(&self) -> impl Iterator<Item = (Instance, &Deployment)> {
        let unended = self.hosted_workloads().filter(|(_, hosted)| !hosted.log.is_closed());
        unended.map(|(instance, hosted)| (instance, &*hosted.workload))
    }

    /// Returns the contract under which a local instance runs; `None` if it is one of this node's own.
    pub fn contract_of(&self, instance: &Instance) -> Option<ContractId> {
        self.hosted_allocations.get(&instance.allocation)?.contract()
    }

    /// Returns the workload of a *survivor*: an instance whose containers may have outlived the previous run of this node,
    /// and that its owner hasn't deployed again yet.
    pub fn survivor(&self, instance: &Instance) -> Option<&manager_messages::Deployment> {
        let dormant = self.dormant.get(instance)?;
        if dormant.may_run() && dormant.record.workload.has_containers() {
            Some(&dormant.record.workload)
        } else {
            None
        }
    }

    /// Returns all borrowers' instances on this node, each with its contract.
    pub fn borrowers_instances(&self) -> impl Iterator<Item = (ContractId, Instance)> {
        let sold = self.hosted_allocations.iter().filter_map(|(&allocation, hosted_allocation)| {
            let contract = hosted_allocation.contract()?;
            Some((contract, allocation))
        });
        sold.flat_map(|(contract, allocation)| {
            self.workloads_on(allocation).map(move |(instance, _)| (contract, instance))
        })
    }

    /// Returns the instances that run here, and those that have left data or a result.
    pub fn stored(&self) -> impl Iterator<Item = Instance> {
        let hosted = self.workloads().map(|workload| workload.instance);
        let dormant = self.dormant.iter().map(|(instance, _)| instance.clone());
        hosted.chain(dormant)
    }

    /// Returns the names of the workloads that have left data on an allocation.
    pub fn kept_on(&self, allocation: AllocationId) -> impl Iterator<Item = &str> {
        let kept = self.dormant.on(allocation).filter(|(_, dormant)| dormant.record.data.is_some());
        kept.map(|(instance, _)| &*instance.workload)
    }

    /// Returns the instances on this node that have persistent volumes.
    pub fn with_data(&self) -> impl Iterator<Item = Instance> {
        self.hosted_allocations.iter().flat_map(|(&allocation, hosted_allocation)| {
            hosted_allocation
                .workloads
                .values()
                .filter(|hosted| !hosted.data.volumes.is_empty() || hosted.workload.keeps_data())
                .map(move |hosted| Instance { allocation, workload: hosted.workload.name.clone() })
        })
    }

    /// Returns the hosted workloads of all allocations.
    pub(super) fn hosted_workloads(&self) -> impl Iterator<Item = (Instance, &HostedWorkload)> {
        self.hosted_allocations.keys().flat_map(|allocation| self.workloads_on(*allocation))
    }

    /// Returns the persistent volumes on this node, as far as the runtime reports them one by one.
    pub fn volumes(&self) -> impl Iterator<Item = HostedVolume> {
        let hosted = self.hosted_workloads().map(|(instance, hosted)| {
            let is_in_use = !hosted.log.is_closed();
            (instance, &hosted.data.usage, is_in_use)
        });
        let dormant = self.dormant.iter().map(|(instance, dormant)| (instance.clone(), &dormant.record.usage, false));

        hosted.chain(dormant).flat_map(|(instance, volumes, is_in_use)| {
            volumes.iter().map(move |(key, volume)| {
                let usage = VolumeUsage { bytes: volume.bytes, size: volume.size, capacity: None };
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
        let hosted = self.hosted_workloads().map(|(instance, hosted)| Occupant {
            instance,
            application: hosted.data.options.application,
            bytes: hosted.data.bytes,
        });
        let dormant = self.dormant.iter().map(|(instance, dormant)| Occupant {
            instance: instance.clone(),
            application: dormant.record.application,
            bytes: dormant.record.data.unwrap_or_default(),
        });
        hosted.chain(dormant)
    }

    /// Returns the workloads that may be running here. Accounts at services are left out, because they have no program.
    pub fn programs(&self) -> impl Iterator<Item = HostedProgram> {
        let hosted = self.hosted_workloads().filter_map(|(instance, hosted)| {
            let state = state_of(hosted)?;
            Some(HostedProgram {
                instance,
                application: hosted.data.options.application,
                workload: (*hosted.workload).clone(),
                state,
                since: hosted.since,
            })
        });

        let survivors = self.dormant.iter().filter(|(_, dormant)| dormant.record.end.is_none() && dormant.may_run());
        let survivors = survivors.map(|(instance, dormant)| HostedProgram {
            instance: instance.clone(),
            application: dormant.record.application,
            workload: dormant.record.workload.clone(),
            state: ProgramState::Unknown,
            since: dormant.record.since,
        });

        hosted.chain(survivors).filter(|program| !program.workload.is_account())
    }

    /// Returns the borrower of an instance, and the partition of its contract; `None` for this node's own.
    pub fn borrower_of(&self, instance: &Instance) -> Option<(NodeId, Resources)> {
        let tenant = self.hosted_allocations.get(&instance.allocation)?.tenant()?;
        Some((tenant.borrower, tenant.partition))
    }

    pub fn deployment_of(&self, instance: &Instance) -> Option<&Deployment> {
        Some(&self.find(instance)?.workload)
    }

    pub fn deployments(&self) -> impl Iterator<Item = &Deployment> {
        let workloads = self.hosted_allocations.values().flat_map(|allocation| allocation.workloads.values());
        workloads.map(|hosted| &*hosted.workload)
    }
}

/// Returns the state of a workload's program; `None` if the workload has ended.
const fn state_of(hosted: &HostedWorkload) -> Option<ProgramState> {
    match hosted.status {
        Some(Status::Succeeded | Status::Failed { .. } | Status::Stopped) => None,
        _ if hosted.stopping.is_some() => Some(ProgramState::Stopping),
        None | Some(Status::Starting) => Some(ProgramState::Starting),
        Some(Status::Running) => Some(ProgramState::Running),
        Some(Status::BackingOff { .. }) => Some(ProgramState::Restarting),
    }
}
