//! Handles requests of the remote party of a contract: mostly a customer's, about its peering and its workloads.
//!
//! The sender is not trusted. Each request is checked and limited, and may arrive twice or in any order.

use kernel::{AllocationId, ContractId, NodeId, Quantity, Resources, Span, Ticket, Time};
use manager_messages::{
    COLLECTOR_CPU, COLLECTOR_MEMORY, DataTerms, FoundContract, Keep, ToContract, ToOrchestrator, is_storage_only,
};
use rear_proto::{
    Code, Epoch, Extensions, Refusal, Trace,
    data::{DataOptions, Deletion},
    extensions::{Extended as _, deployed, fabric_request, resource_offer},
    fabric::{FabricRequest, FabricRequestMessage, FabricResponse, FabricResponseMessage},
    limits::MAX_LABEL,
    local::Placement,
    story::Action,
    workload::{Status, Workload},
};

use super::{Manager, dormant::Dormant, ended, replica::without_stdin};
use crate::{
    check,
    data_status::DataStatus,
    hosted_allocation::{AllocationUser, HostedAllocation, HostedWorkload, Tenant, push_waiting},
    messages::{Context, Effect, Instance},
    responses::{plain, refuse, response, stopped},
};

/// A customer's peering request that waits until Contract has looked up the contract.
#[derive(Debug)]
pub(crate) struct ContractLookup {
    ticket: Ticket,
    contract: ContractId,
    customer: NodeId,
    trace: Trace,
}

impl Manager {
    pub(crate) fn handle_request(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        contract: ContractId,
        peer: NodeId,
        message: FabricRequestMessage,
        trace: Trace,
    ) -> Result<(), Refusal> {
        self.heard(cx, contract);
        let version = message.get(fabric_request::VERSION);
        let keep = match (message.has(fabric_request::KEEP_DATA), message.has(fabric_request::WANTED)) {
            (true, true) => Keep::Wanted,
            (true, false) => Keep::Data,
            (false, _) => Keep::Nothing(Deletion::Owner),
        };
        match message.request {
            // The consumer's id for the contract is informational; the channel determines the contract.
            FabricRequest::ResourceRequest { contract: _ } => {
                let inquiry = self.pending_requests.number();
                self.inquiries.insert(inquiry, ContractLookup { ticket, contract, customer: peer, trace });
                cx.emit(Effect::Contract(ToContract::LookUp { inquiry, contract, customer: peer, trace }));
            }
            FabricRequest::Deploy(workload) => {
                let options = DataOptions::read(&message.extensions);
                self.serve_deploy(cx, ticket, contract, workload, options, version)?;
            }
            FabricRequest::Undeploy { workload } => {
                self.serve_undeploy(cx, ticket, contract, &workload, keep, version)?
            }
            FabricRequest::Status { workload, status } => {
                self.handle_provider_status(cx, ticket, contract, workload, status, &message.extensions)?;
            }
            FabricRequest::Logs { workload, from, wait } => {
                self.serve_logs(cx, ticket, contract, workload, from, wait)?
            }
            FabricRequest::Close => self.handle_close(cx, ticket, contract),
            FabricRequest::Returned => {
                self.handle_restart_notice(cx, ticket, contract, version.map(|version| version.starts))?;
            }
        }
        Ok(())
    }

    /// Handles Contract's response to a look-up.
    pub(crate) fn looked_up(&mut self, cx: &mut Context<'_>, inquiry: u64, found: Option<FoundContract>) {
        let Some(ContractLookup { ticket, contract, customer, trace }) = self.inquiries.remove(&inquiry) else {
            return;
        };
        let Some(found) = found.filter(|found| found.customer == customer) else {
            let text = format!("node {} has no contract {contract} with the sender", self.me.short());
            cx.emit(refuse(ticket, Code::NotFound, text));
            return;
        };
        let FoundContract { id: _, allocation, customer, partition, abroad, notice: notice_period } = found;
        self.stop_notices(contract);
        let tenant = || {
            let (terms, waiting) = (DataTerms::default(), Vec::new());
            Box::new(Tenant { contract, customer, partition, abroad, notice_period, terms, open: false, waiting })
        };
        // Each contract has one allocation, and each allocation one contract.
        if self.allocations.get(&contract).is_some_and(|other| *other != allocation) {
            cx.emit(refuse(ticket, Code::Closed, format!("contract {contract} uses another allocation")));
            return;
        }
        let known = self.hosted_allocations.contains_key(&allocation);
        let hosted_allocation =
            ended::find_or_restore(&mut self.hosted_allocations, &mut self.dormant, allocation, || {
                AllocationUser::Tenant(tenant())
            });
        let clearing = hosted_allocation.clearing.is_some();
        let tenant = match &mut hosted_allocation.user {
            AllocationUser::Tenant(tenant) if tenant.contract == contract => tenant,
            AllocationUser::Tenant(_) | AllocationUser::Own => {
                cx.emit(refuse(ticket, Code::Closed, format!("allocation {allocation} is already in use")));
                return;
            }
        };
        if clearing {
            cx.emit(refuse(ticket, Code::Closed, format!("contract {contract} has ended")));
            return;
        }
        self.allocations.insert(contract, allocation);
        if tenant.open {
            let terms = tenant.terms;
            cx.emit(Effect::StepDone(trace, Action::ResourceOfferSent));
            return cx.emit(response(ticket, self.offer(cx.now, allocation, partition, terms)));
        }
        if let Some((displaced, _)) = push_waiting(&mut tenant.waiting, (ticket, trace)) {
            cx.emit(refuse(displaced, Code::Overloaded, "replaced by a newer request"));
        }
        if !known {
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
        (tenant.open, tenant.terms) = (true, terms);
        let (waiting, partition) = (std::mem::take(&mut tenant.waiting), tenant.partition);
        for (ticket, trace) in waiting {
            cx.emit(Effect::StepDone(trace, Action::ResourceOfferSent));
            let offer = self.offer(cx.now, allocation, partition, terms);
            cx.emit(response(ticket, offer));
        }
        self.report_written(cx, allocation);
    }

    /// Makes an offer. Its version contains this node's number of starts, and its extensions the abilities that earlier
    /// versions lack.
    fn offer(
        &mut self,
        now: Time,
        allocation: AllocationId,
        resources: Resources,
        terms: DataTerms,
    ) -> FabricResponseMessage {
        let mut offer = plain(FabricResponse::ResourceOffer { resources, runtimes: self.config.runtimes.clone() });
        offer.set(resource_offer::VERSION, &self.versions.next());
        if terms.kept_for > Span::ZERO {
            offer.set(resource_offer::DATA, &(terms.kept_for, self.has_data(allocation)));
        }
        if terms.becomes_overdue {
            offer.mark(resource_offer::OVERDUE);
        }
        if let Some(notice) = self.notice_for_customer(now, allocation) {
            offer.set(resource_offer::NOTICE, &notice);
        }
        let notice_period = self.hosted_allocations.get(&allocation).and_then(HostedAllocation::notice_period);
        offer.set(resource_offer::LONGEST_GRACE, &self.config.longest_grace(notice_period));
        offer.mark(resource_offer::REMEMBERS_ENDS);
        offer.mark(resource_offer::KNOWS_STDIN);
        offer.mark(resource_offer::GIVES_ACCOUNTS);
        offer.mark(resource_offer::SERVES_VOLUMES);
        offer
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
            cx.emit(refuse(ticket, Code::Closed, format!("contract {contract} has ended")));
        }
    }

    /// Returns the allocation of an open peering.
    pub(crate) fn open_allocation(&self, contract: ContractId) -> Result<AllocationId, Refusal> {
        let not_open = || {
            let text =
                format!("the connection (peering) for contract {contract} is not open; send ResourceRequest first");
            Refusal::new(Code::Closed, text)
        };
        let allocation = self.allocations.get(&contract).ok_or_else(not_open)?;
        match self.hosted_allocations.get(allocation) {
            Some(HostedAllocation { user: AllocationUser::Tenant(tenant), clearing: None, .. }) if tenant.open => {
                Ok(*allocation)
            }
            _ => Err(not_open()),
        }
    }

    fn serve_deploy(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        contract: ContractId,
        workload: Workload,
        options: DataOptions,
        version: Option<Epoch>,
    ) -> Result<(), Refusal> {
        let allocation = self.open_allocation(contract)?;
        check::well_formed(&workload)?;
        self.check_runtime(&workload)?;
        let (most, grace) = (self.config.workloads_per_contract, self.config.usual_grace());
        let bar = self.bar(allocation, &workload);
        let kept = self.data_beside(allocation, &workload.name);
        let Some(hosted_allocation) = self.hosted_allocations.get_mut(&allocation) else { return Ok(()) };
        let AllocationUser::Tenant(tenant) = &hosted_allocation.user else { return Ok(()) };
        let Tenant { mut partition, abroad, .. } = **tenant;
        let name = workload.name.clone();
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
        if let Some(hosted) = hosted_allocation.workloads.get_mut(&name) {
            if hosted.stopping.is_some() {
                let text = format!("workload '{name}' is being stopped");
                return Err(Refusal::new(Code::Unavailable, text).retry_after(grace.divided(10)));
            }
            let is_same = |one: &Workload| without_stdin(one.clone()) == without_stdin(workload.clone());
            // A consumer has left out the field `stdin` while this node didn't know it.
            if *hosted.workload != workload && !is_same(&hosted.workload) {
                let text = format!("a different workload named '{name}' is already running under this contract");
                return Err(Refusal::new(Code::KeyReused, text));
            }
            hosted.deploy_version = hosted.deploy_version.max(version);
            let is_latest = hosted.deploy_version == version;
            let data = hosted.data.status.clone();
            match hosted.status.clone() {
                Some(status) => self.reply_deployed(cx, ticket, status, data),
                None => add_waiting(cx, &mut hosted.waiting, ticket),
            }
            if is_latest {
                self.change_options(cx, &Instance { allocation, workload: name }, options);
            }
            return Ok(());
        }
        let instance = Instance { allocation, workload: name.clone() };
        let is_new = !self.dormant.get(&instance).is_some_and(Dormant::may_run);
        if let Some(refusal) = bar.filter(|_| is_new) {
            return Err(refusal);
        }
        if is_new && (self.notices.contains_key(&allocation) || hosted_allocation.is_yielding) {
            let refusal = Refusal::new(Code::Unavailable, "the provider needs this capacity for another workload");
            return Err(refusal.retry_after(grace.divided(10)));
        }
        if is_storage_only(&partition) && workload.image.has_worker() && self.dormant.contains_key(&instance) {
            partition =
                Resources { cpu: COLLECTOR_CPU, memory: COLLECTOR_MEMORY, pods: Quantity::units(1), ..partition };
        }
        let free = partition.saturating_sub(&kept);
        check::fits(&workload, hosted_allocation.others(&name), &free, most).map_err(|refusal| {
            // Room will soon be free, so a retry is worthwhile.
            let stopping = hosted_allocation.workloads.values().any(|hosted| hosted.stopping.is_some());
            if stopping { refusal.retry_after(grace.divided(10)) } else { refusal }
        })?;
        let mut hosted = HostedWorkload::new(Box::new(workload));
        hosted.deploy_version = version;
        hosted.waiting.push(ticket);
        hosted_allocation.workloads.insert(name, hosted);
        self.start_instance(cx, instance, options, partition, abroad);
        Ok(())
    }

    /// Responds to a Deploy with the instance's current status and a new version.
    pub(crate) fn reply_deployed(&mut self, cx: &mut Context<'_>, ticket: Ticket, status: Status, data: DataStatus) {
        let cause = status.cause();
        let mut answer = plain(FabricResponse::Deployed(status));
        answer.set(deployed::VERSION, &self.versions.next());
        if let Some(cause) = &cause {
            answer.set(deployed::CAUSE, cause);
        }
        data.write(deployed::VOLUMES, &mut answer.extensions);
        cx.emit(response(ticket, answer));
    }

    fn serve_undeploy(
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
        let hosted = hosted_allocation.workloads.get(name);
        // A Deploy that was sent after this Undeploy, but arrived before it, stays in effect.
        let overtaken = version.is_some() && hosted.is_some_and(|hosted| hosted.deploy_version > version);
        if name.len() <= MAX_LABEL && !overtaken {
            hosted_allocation.record_undeploy(name, version);
        }
        if overtaken || !self.stop_here(cx, &instance, keep) {
            // The response to an earlier request may have been lost.
            let usage = self.dormant.get(&instance).into_iter().flat_map(|it| &it.record.usage);
            cx.emit(response(ticket, stopped(usage.map(|(key, it)| (key.clone(), it.bytes)).collect())));
        } else if let Some(stopping) = self.hosted(&instance).and_then(|hosted| hosted.stopping.as_mut()) {
            add_waiting(cx, stopping, ticket);
        }
        Ok(())
    }

    /// At the consumer: handles a provider's report of a replica's status.
    fn handle_provider_status(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        contract: ContractId,
        workload: String,
        status: Status,
        extensions: &Extensions,
    ) -> Result<(), Refusal> {
        self.peering_of(contract)?;
        let unknown = || Refusal::new(Code::NotFound, "no such workload is deployed under this contract");
        let request = self.replicas.named(Placement::Remote(contract), &workload).ok_or_else(unknown)?;
        let data = DataStatus::read(fabric_request::VOLUMES, extensions);
        let version = fabric_request::VERSION.read(extensions);
        self.handle_notice(cx, contract, fabric_request::NOTICE.read(extensions));
        if let Some(text) = fabric_request::EVICTION.read(extensions) {
            cx.emit(Effect::Orchestrator(ToOrchestrator::Evicted { request, refusal: Refusal::eviction(text) }));
        }
        self.handle_report(cx, request, status.read_cause(extensions), data, version);
        cx.emit(response(ticket, plain(FabricResponse::Done)));
        Ok(())
    }

    /// Handles the remote party's Close, on either side; the contract itself ends by RELEASE.
    fn handle_close(&mut self, cx: &mut Context<'_>, ticket: Ticket, contract: ContractId) {
        if self.peerings.contains_key(&contract) {
            let refusal =
                Refusal::new(Code::Closed, "the provider has closed the connection (peering) for this contract");
            self.give_up(cx, contract, refusal);
        } else if let Ok(allocation) = self.open_allocation(contract) {
            self.stop_all(cx, allocation, Keep::Wanted);
        }
        cx.emit(response(ticket, plain(FabricResponse::Done)));
    }
}

/// Lets a request wait, and refuses the oldest one if too many do.
fn add_waiting(cx: &mut Context<'_>, waiting: &mut Vec<Ticket>, ticket: Ticket) {
    if let Some(displaced) = push_waiting(waiting, ticket) {
        cx.emit(refuse(displaced, Code::Overloaded, "replaced by a newer request"));
    }
}
