//! Handlers for the surroundings of this node: the map, the domain, borrowers and their workloads, and virtual nodes.

use std::collections::BTreeMap;

use agent::Managers;
use daemon_http::{body::UrlQuery, problem::Problem};
use daemon_views::{
    accounting, capacity,
    page::{Page, deferred, small},
};
use daemon_virtual_nodes as virtual_nodes;
use kernel::{NodeId, Time};
use rear_proto::{
    Flavour,
    local::Side,
    workload::{Reason, Status},
};

use crate::{
    State,
    answer::Answer,
    schema::{Amounts, DomainQuery, HostedWorkload, Lending, Map, MapDomain, MapNode, Rate, VirtualNode, WholeDomain},
};

/// The nodes of one page of the domain, by default and at most.
const PAGE: usize = 100;
const LARGEST_PAGE: usize = 1000;

pub(crate) async fn domain(state: State, UrlQuery(query): UrlQuery<DomainQuery>) -> Answer<WholeDomain> {
    let domain = state.0.agent.read(capacity::domain).await?;
    Ok(axum::Json(capacity::page(domain, query.offset, query.limit.unwrap_or(PAGE).min(LARGEST_PAGE))))
}

pub(crate) async fn lending(state: State) -> Result<Page<Vec<Lending>>, Problem> {
    Ok(state.0.reader.table("lending", |managers, now| small(accounting::lending(managers, now))).await?)
}

pub(crate) async fn map(state: State) -> Result<Page<Map>, Problem> {
    Ok(state.0.reader.table("map", |managers, now| small(read_map(managers, now))).await?)
}

fn read_map(managers: &Managers, now: Time) -> Map {
    let own = managers.federation.status(now);
    let own_domain = own.as_ref().map(|own| own.domain.key);
    let mut capacity = BTreeMap::<NodeId, (u64, u64)>::new();
    let mut offers = BTreeMap::new();
    let mut count = |flavour: &Flavour| {
        *offers.entry(flavour.domain.key).or_insert(0) += 1;
        // A supernode offers capacity of partners again, which is not its own.
        if own_domain.is_some_and(|own| own != flavour.domain.key) {
            return;
        }
        let (all, free) = capacity.entry(flavour.provider.node).or_default();
        *all += flavour.base.cpu.to_millis();
        *free += flavour.available.cpu.to_millis();
    };
    managers.rear.flavours().for_each(|flavour| count(&flavour));
    managers.discovery.candidates(now).for_each(|candidate| count(candidate.flavour));
    let node = |node: NodeId, name, role: &'static str, connected, last_heard_at| {
        let (offered_millicores, free_millicores) = capacity.get(&node).copied().unwrap_or_default();
        MapNode { node, name, role: role.into(), connected, last_heard_at, offered_millicores, free_millicores }
    };
    let me = own.map(|own| {
        let name = managers.federation.own_domain().name(&own.node).map(str::to_owned);
        node(own.node, name, own.role.name(), true, Some(now))
    });
    let members = managers.federation.members().filter(|member| !member.revoked);
    let members =
        members.map(|member| node(member.node, member.name, member.role.name(), member.connected, member.last_heard));
    let live: Vec<_> = managers.contract.contracts().filter(|contract| contract.state.is_live()).collect();
    let domains = daemon_views::partners::table(managers, now).into_iter().map(|partner| {
        let partner = partner.partner;
        let is_with = |node: NodeId| partner.supernodes.iter().any(|supernode| supernode.node == node);
        let bought = live.iter().filter(|contract| contract.role == Side::Consumer);
        let sold = live.iter().filter(|contract| contract.role == Side::Provider);
        MapDomain {
            borrowed: bought.filter(|contract| is_with(contract.seller)).count(),
            lent: sold.filter(|contract| is_with(contract.buyer)).count(),
            offers: offers.get(&partner.key).copied().unwrap_or_default(),
            name: partner.name,
            state: partner.state,
        }
    });
    Map { nodes: me.into_iter().chain(members).collect(), domains: domains.collect() }
}

pub(crate) async fn hosted(state: State) -> Result<Page<Vec<HostedWorkload>>, Problem> {
    let read = |managers: &Managers, _: Time| {
        let contracts: BTreeMap<_, _> = managers.contract.contracts().map(|contract| (contract.id, contract)).collect();
        let hosted: Vec<_> =
            managers.vfabric.provider().workloads().filter(|workload| workload.contract.is_some()).collect();
        let row = move |workload: &vfabric::WorkloadView| {
            let contract = contracts.get(&workload.contract?)?;
            let (status, reason) = workload.status.as_ref().map(named_state).unzip();
            Some(HostedWorkload {
                workload: workload.instance.workload.clone(),
                contract: contract.id,
                borrower: contract.buyer,
                status: status.map(Into::into),
                reason: reason.flatten().map(ToString::to_string),
                since: Some(contract.start),
                resources: Amounts(contract.partition),
                price: Some(Rate::from(&contract.price)),
            })
        };
        deferred(move || hosted.iter().filter_map(row).collect::<Vec<_>>())
    };
    Ok(state.0.reader.table("hosted", read).await?)
}

/// Returns the name of a state, and the reason for it.
fn named_state(status: &Status) -> (&'static str, Option<&Reason>) {
    match status {
        Status::Starting => ("Starting", None),
        Status::Running => ("Running", None),
        Status::Succeeded => ("Succeeded", None),
        Status::Failed { reason } => ("Failed", Some(reason)),
        Status::BackingOff { reason, .. } => ("BackingOff", Some(reason)),
        Status::Stopped => ("Stopped", None),
    }
}

pub(crate) async fn virtual_nodes(state: State) -> Result<Page<Vec<VirtualNode>>, Problem> {
    Ok(state.0.reader.table("virtual-nodes", |managers, now| small(virtual_nodes::table(managers, now))).await?)
}
