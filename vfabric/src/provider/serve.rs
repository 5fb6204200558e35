//! Handles a borrower's requests about its peering and its workloads.
//!
//! The sender is not trusted. Each request is checked and limited, and may arrive twice or in any order.

use std::collections::BTreeMap;

use std::sync::Arc;

use kernel::{AllocationId, ContractId, NodeId, Quantity, Resources, Span, Ticket};
use manager_messages::{
    COLLECTOR_CPU, COLLECTOR_MEMORY, DataTerms, Deployment, FoundContract, Keep, Program, ToContract, is_storage_only,
};
use rear_proto::{
    Code, Epoch, Refusal, Trace,
    data::{DataOptions, Deletion},
    fabric::{FabricResponse, ResourceOffer},
    limits::MAX_LABEL,
    story::Action,
};

use super::{
    Provider,
    allocation::{AllocationUser, HostedAllocation, HostedWorkload, Tenant, push_waiting},
    check,
    dormant::Dormant,
    status_reports::reply_deployed,
};
use crate::{
    context::Context,
    messages::{Effect, Instance},
};

/// A borrower's peering request that waits until Contract has looked up the contract.
#[derive(Debug)]
pub(crate) struct ContractLookup {
    ticket: Ticket,
    contract: ContractId,
    borrower: NodeId,
    trace: Trace,
}

impl Provider {
    /// Handles a request to open a peering: asks Contract whether the sender has the contract.
    pub(crate) fn serve_open(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        contract: ContractId,
        borrower: NodeId,
        trace: Trace,
    ) {
        let inquiry = cx.requests.number();
        self.inquiries.insert(inquiry, ContractLookup { ticket, contract, borrower, trace });
        cx.emit(Effect::Contract(ToContract::LookUp { inquiry, contract, borrower, trace }));
    }

    /// Handles Contract's response to a look-up: starts to host the contract's allocation, and answers the peering
    /// request once REAR has activated that allocation.
    pub(crate) fn looked_up(&mut self, cx: &mut Context<'_>, inquiry: u64, found: Option<FoundContract>) {
        let Some(ContractLookup { ticket, contract, borrower, trace }) = self.inquiries.remove(&inquiry) else {
            return;
        };
        let Some(found) = found.filter(|found| found.borrower == borrower) else {
            let text = format!("node {} has no contract {contract} with the sender", self.me.short());
            cx.refuse(ticket, Code::NotFound, text);
            return;
        };
        let FoundContract { id: _, allocation, borrower, partition, abroad, notice: notice_period } = found;

        // The offer will tell the borrower that this node has restarted.
        self.restart_notices.stop(cx, contract);

        // Each contract has one allocation, and each allocation one contract.
        if self.allocations.get(&contract).is_some_and(|other| *other != allocation) {
            cx.refuse(ticket, Code::Closed, format!("contract {contract} uses another allocation"));
            return;
        }

        let is_first_request = !self.hosted_allocations.contains_key(&allocation);
        let hosted_allocation = self.hosted_allocations.entry(allocation).or_insert_with(|| {
            let tenant = Tenant {
                contract,
                borrower,
                partition,
                abroad,
                notice_period,
                terms: DataTerms::default(),
                open: false,
                waiting: Vec::new(),
            };
            self.dormant.host(allocation, AllocationUser::Tenant(Box::new(tenant)))
        });
        let is_clearing = hosted_allocation.clearing.is_some();
        let tenant = match &mut hosted_allocation.user {
            AllocationUser::Tenant(tenant) if tenant.contract == contract => tenant,
            AllocationUser::Tenant(_) | AllocationUser::Own => {
                cx.refuse(ticket, Code::Closed, format!("allocation {allocation} is already in use"));
                return;
            }
        };
        if is_clearing {
            cx.refuse(ticket, Code::Closed, format!("contract {contract} has ended"));
            return;
        }

        self.allocations.insert(contract, allocation);
        if tenant.open {
            return self.send_offer(cx, ticket, trace, allocation);
        }

        // The request waits for `activated`. REAR activates the allocation in response to `Peered`.
        if let Some((displaced, _)) = push_waiting(&mut tenant.waiting, (ticket, trace)) {
            cx.refuse(displaced, Code::Overloaded, "replaced by a newer request");
        }
        if is_first_request {
            cx.emit(Effect::StepDone(trace, Action::ProviderTold));
            cx.emit(Effect::Peered { allocation, contract, data: None, trace });
        }
    }

    /// Handles REAR's activation of an allocation: sends the offer to all requests that wait for it.
    pub(crate) fn activated(&mut self, cx: &mut Context<'_>, allocation: AllocationId, terms: DataTerms) {
        let Some(HostedAllocation { user: AllocationUser::Tenant(tenant), clearing: None, .. }) =
            self.hosted_allocations.get_mut(&allocation)
        else {
            return;
        };
        tenant.open = true;
        tenant.terms = terms;
        for (ticket, trace) in std::mem::take(&mut tenant.waiting) {
            self.send_offer(cx, ticket, trace, allocation);
        }
        self.report_written(cx, allocation);
    }

    /// Confirms that a peering is open. The offer's version tells the borrower whether this node has restarted.
    fn send_offer(&self, cx: &mut Context<'_>, ticket: Ticket, trace: Trace, allocation: AllocationId) {
        let Some(tenant) = self.hosted_allocations.get(&allocation).and_then(HostedAllocation::tenant) else { return };
        let terms = DataTerms { is_there: self.has_data(allocation), ..tenant.terms };
        let offer = ResourceOffer {
            resources: tenant.partition,
            runtimes: self.config.runtimes.clone(),
            data: (terms.kept_for > Span::ZERO).then_some(terms),
            longest_grace: self.config.longest_grace(tenant.notice_period),
            notice: self.notice_for_borrower(cx.now, allocation),
            liqo: None,
        };
        let version = cx.versions.next();
        cx.emit(Effect::StepDone(trace, Action::ResourceOfferSent));
        cx.respond(ticket, FabricResponse::ResourceOffer(Box::new(offer)).versioned(version));
    }

    /// Refuses the requests for a peering that will not open.
    pub(crate) fn refuse_waiting(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        let Some(HostedAllocation { user: AllocationUser::Tenant(tenant), .. }) =
            self.hosted_allocations.get_mut(&allocation)
        else {
            return;
        };
        let contract = tenant.contract;
        for (ticket, _) in std::mem::take(&mut tenant.waiting) {
            cx.refuse(ticket, Code::Closed, format!("contract {contract} has ended"));
        }
    }

    /// Returns the allocation of a contract, or a refusal if the contract's peering isn't open.
    pub(crate) fn open_allocation(&self, contract: ContractId) -> Result<AllocationId, Refusal> {
        if let Some(allocation) = self.allocations.get(&contract)
            && let Some(hosted_allocation) = self.hosted_allocations.get(allocation)
            && hosted_allocation.clearing.is_none()
            && hosted_allocation.tenant().is_some_and(|tenant| tenant.open)
        {
            return Ok(*allocation);
        }
        let text = format!("the connection (peering) for contract {contract} is not open; send ResourceRequest first");
        Err(Refusal::new(Code::Closed, text))
    }

    /// Handles a borrower's Deploy. The response to an accepted Deploy waits for the workload's first status.
    pub(crate) fn serve_deploy(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        contract: ContractId,
        workload: Box<Deployment>,
        options: DataOptions,
        version: Option<Epoch>,
    ) -> Result<(), Refusal> {
        let allocation = self.open_allocation(contract)?;
        check::well_formed(&workload)?;
        self.check_runtime(&workload)?;

        let retry_pause = self.config.usual_grace().divided(10);
        let bar = self.bar(allocation, &workload);
        let leftover_data = self.dormant.data_beside(allocation, &workload.name);
        let Some(hosted_allocation) = self.hosted_allocations.get_mut(&allocation) else { return Ok(()) };
        let AllocationUser::Tenant(tenant) = &hosted_allocation.user else { return Ok(()) };
        let Tenant { mut partition, abroad, .. } = **tenant;
        let name = workload.name.clone();

        let is_component = matches!(workload.program, Program::Component { .. });
        if abroad && is_component && self.config.refuses_foreign_components {
            return Err(Refusal::new(
                Code::Unavailable,
                "the provider doesn't run the WebAssembly of other domains: use a container image, or ask its operator \
                 to run `tombolo lend --wasm`",
            ));
        }
        if partition.is_zero() {
            return Err(Refusal::new(
                Code::TooLarge,
                "the contract has no capacity to run workloads, and can only be used to read or delete data",
            ));
        }
        if hosted_allocation.undeployed_since(&name, version) {
            return Err(Refusal::new(
                Code::Closed,
                format!("workload '{name}' was undeployed after this request was sent"),
            ));
        }

        // A repeated Deploy starts nothing. It gets the current status, and may change the workload's options.
        if let Some(hosted) = hosted_allocation.workloads.get_mut(&name) {
            if hosted.stopping.is_some() {
                let text = format!("workload '{name}' is being stopped");
                return Err(Refusal::new(Code::Unavailable, text).retry_after(retry_pause));
            }
            if !is_same_workload(&hosted.workload, &workload) {
                let text = format!("a different workload named '{name}' is already running under this contract");
                return Err(Refusal::new(Code::KeyReused, text));
            }

            hosted.deploy_version = hosted.deploy_version.max(version);
            let is_latest = hosted.deploy_version == version;
            let data = hosted.data.status.clone();
            match hosted.status.clone() {
                Some(status) => reply_deployed(cx, ticket, status, data),
                None => add_waiting(cx, &mut hosted.waiting, ticket),
            }
            if is_latest {
                self.change_options(cx, &Instance { allocation, workload: name }, options);
            }
            return Ok(());
        }

        // Evictions, notices and yielding only keep new workloads from starting. A workload whose containers may have
        // outlived a restart of this node is taken over again.
        let instance = Instance { allocation, workload: name.clone() };
        let is_new = !self.dormant.get(&instance).is_some_and(Dormant::may_run);
        if is_new {
            if let Some(refusal) = bar {
                return Err(refusal);
            }
            if self.notices.contains_key(&allocation) || hosted_allocation.is_yielding {
                let refusal = Refusal::new(Code::Unavailable, "the provider needs this capacity for another workload");
                return Err(refusal.retry_after(retry_pause));
            }
        }

        // A contract for storage alone can still run a collector, so that the borrower can fetch its results.
        let is_collector =
            is_storage_only(&partition) && workload.has_worker() && self.dormant.get(&instance).is_some();
        if is_collector {
            partition =
                Resources { cpu: COLLECTOR_CPU, memory: COLLECTOR_MEMORY, pods: Quantity::units(1), ..partition };
        }

        let (others, results) = hosted_allocation.beside(&workload);
        let free = partition.saturating_sub(&leftover_data).saturating_sub(&results);
        if let Err(refusal) = check::fits(&workload, others.into_iter(), &free, self.config.workloads_per_contract) {
            // If another workload is stopping, its room will soon be free, so a retry is worthwhile.
            if hosted_allocation.workloads.values().any(|hosted| hosted.stopping.is_some()) {
                return Err(refusal.retry_after(retry_pause));
            }
            return Err(refusal);
        }

        let mut hosted = HostedWorkload::new(workload);
        hosted.deploy_version = version;
        hosted.waiting.push(ticket);
        hosted_allocation.workloads.insert(name, hosted);
        self.start_instance(cx, instance, options, partition, abroad);
        Ok(())
    }

    /// Handles a borrower's Undeploy. The response waits until the workload is gone.
    pub(crate) fn serve_undeploy(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        contract: ContractId,
        name: &str,
        keep: Keep,
        version: Option<Epoch>,
    ) -> Result<(), Refusal> {
        let allocation = self.open_allocation(contract)?;
        let instance = Instance { allocation, workload: name.to_owned() };
        let Some(hosted_allocation) = self.hosted_allocations.get_mut(&allocation) else { return Ok(()) };

        // A Deploy that was sent after this Undeploy, but arrived before it, stays in effect.
        let hosted = hosted_allocation.workloads.get(name);
        let is_overtaken = version.is_some() && hosted.is_some_and(|hosted| hosted.deploy_version > version);
        if is_overtaken {
            self.confirm_undeploy(cx, ticket, &instance);
            return Ok(());
        }

        // No workload can have a longer name, so such a name isn't worth the memory.
        if name.len() <= MAX_LABEL {
            hosted_allocation.record_undeploy(name, version);
        }

        // A borrower can only delete data as its owner, and its Undeploy always discards the workload's result.
        let keep = if keep.deletion().is_some() { Keep::Nothing(Deletion::Owner) } else { keep.min(Keep::Wanted) };
        let is_stopping = self.stop_here(cx, &instance, keep);
        if !is_stopping {
            self.confirm_undeploy(cx, ticket, &instance);
        } else if let Some(hosted) = self.hosted(&instance)
            && let Some(undeploys) = &mut hosted.stopping
        {
            add_waiting(cx, undeploys, ticket);
        }
        Ok(())
    }

    /// Responds to an Undeploy that has nothing to wait for.
    fn confirm_undeploy(&self, cx: &mut Context<'_>, ticket: Ticket, instance: &Instance) {
        // Repeat how much is left in the workload's volumes: the response to an earlier Undeploy may have been lost.
        let used = match self.dormant.get(instance) {
            Some(dormant) => dormant.record.usage.iter().map(|(key, volume)| (key.clone(), volume.bytes)).collect(),
            None => BTreeMap::new(),
        };
        cx.respond(ticket, self.undeploy_response(instance, used));
    }

    /// Handles a borrower's Close by stopping its workloads. The contract itself only ends with a RELEASE message.
    pub(crate) fn serve_close(&mut self, cx: &mut Context<'_>, contract: ContractId) {
        if let Ok(allocation) = self.open_allocation(contract) {
            self.stop_all(cx, allocation, Keep::Wanted);
        }
    }
}

/// Returns whether a repeated Deploy asks for the workload that is already hosted.
fn is_same_workload(hosted: &Deployment, requested: &Deployment) -> bool {
    // Ignore the field `stdin`. A stored workload may lack it although its borrower sets it, and replacing the running pod
    // for that would lose the files in its containers.
    hosted == requested || without_stdin(hosted) == without_stdin(requested)
}

fn without_stdin(workload: &Deployment) -> Deployment {
    let mut workload = workload.clone();
    if let Program::Pod(pod) = &mut workload.program {
        let pod = Arc::make_mut(pod);
        for container in pod.init_containers.iter_mut().chain(&mut pod.containers) {
            container.stdin = false;
        }
    }
    workload
}

/// Lets a request wait, and refuses the oldest waiting request if there are too many.
fn add_waiting(cx: &mut Context<'_>, waiting: &mut Vec<Ticket>, ticket: Ticket) {
    if let Some(displaced) = push_waiting(waiting, ticket) {
        cx.refuse(displaced, Code::Overloaded, "replaced by a newer request");
    }
}
