//! Sums of capacity: of the domain, of this node, and of its customers.

use std::collections::{BTreeMap, BTreeSet};

use agent::Managers;
use daemon_schema::{Capacity, DomainNode, Lending, NodePoint, WholeDomain};
use kernel::{NodeId, Span, Time};
use rear::Role;
use rear_proto::{Flavour, flavour::Kind, local::Side};

use crate::providers::Names;

/// The time over which the lending is added up.
const MONTH: Span = Span::secs(30 * 86_400);

/// Returns the domain with all its nodes, in no order.
pub fn domain(managers: &Managers, now: Time) -> WholeDomain {
    let own = managers.federation.status(now);
    let (mut sums, mut seen) = (BTreeMap::<NodeId, (Capacity, Capacity)>::new(), BTreeSet::new());
    let mut count = |flavour: &Flavour| {
        // A supernode offers the capacity of partners and of members again.
        let is_own = own.as_ref().is_none_or(|own| own.domain.key == flavour.domain.key);
        if is_own && runs_workloads(flavour) && seen.insert((flavour.owner, flavour.origin)) {
            let (offered, free) = sums.entry(flavour.owner).or_default();
            (*offered, *free) = (offered.plus(flavour.base.into()), free.plus(flavour.available.into()));
        }
    };
    managers.rear.flavours().for_each(|flavour| count(&flavour));
    managers.discovery.candidates(now).for_each(|candidate| count(candidate.flavour));
    let row = |node: NodeId, name, role: &'static str, connected, last_heard_at| {
        let (offered, free) = sums.get(&node).copied().unzip();
        DomainNode { node, name, role: role.into(), is_self: false, connected, last_heard_at, offered, free }
    };
    let me = own.as_ref().map(|own| {
        let name = managers.federation.name(&own.node).map(str::to_owned);
        DomainNode { is_self: true, ..row(own.node, name, own.role.name(), true, Some(now)) }
    });
    let others = managers.federation.members().filter(|member| !member.revoked);
    let others = others.map(|it| row(it.node, it.name, it.role.name(), it.connected, it.last_heard));
    let nodes: Vec<_> = me.into_iter().chain(others).collect();
    WholeDomain {
        name: own.map(|own| own.domain.name),
        members: nodes.len(),
        connected: nodes.iter().filter(|node| node.connected).count(),
        offered: nodes.iter().filter_map(|node| node.offered).fold(Capacity::default(), Capacity::plus),
        free: nodes.iter().filter_map(|node| node.free).fold(Capacity::default(), Capacity::plus),
        nodes,
    }
}

/// Returns the domain with one page of its nodes.
pub fn page(mut domain: WholeDomain, offset: usize, limit: usize) -> WholeDomain {
    let rank = |node: &DomainNode| (!node.is_self, node.connected);
    domain.nodes.sort_unstable_by(|a, b| (rank(a), &a.name, a.node).cmp(&(rank(b), &b.name, b.node)));
    domain.nodes = domain.nodes.into_iter().skip(offset).take(limit).collect();
    domain
}

pub(crate) const fn runs_workloads(flavour: &Flavour) -> bool {
    matches!(flavour.kind, Kind::K8Slice(_))
}

/// Returns the capacity that this node offers, uses, lends and borrows now.
pub fn node(managers: &Managers, now: Time) -> NodePoint {
    let offers = managers.rear.flavours().filter(runs_workloads);
    let offered = offers.map(|flavour| flavour.base.into()).fold(Capacity::default(), Capacity::plus);
    let mut point = NodePoint { at: now, offered, ..NodePoint::default() };
    for allocation in managers.rear.living().filter(|allocation| allocation.status == rear::Status::Active) {
        let sum = match allocation.role {
            Role::Node { .. } => &mut point.lent,
            Role::VirtualNode { .. } => &mut point.borrowed,
            Role::Local { .. } => &mut point.own,
            Role::Forwarding { .. } | Role::Found { .. } => continue,
        };
        *sum = sum.plus(allocation.resources.into());
    }
    point
}

/// Returns the capacity that each customer has had in the last month, largest first.
pub fn lending(managers: &Managers, now: Time) -> Vec<Lending> {
    let names = Names::new(managers, now);
    let mut customers = BTreeMap::<String, (Lending, [u128; 3])>::new();
    for contract in managers.contract.contracts().filter(|contract| contract.role == Side::Provider) {
        let end = contract.ended.unwrap_or(now).min(contract.end);
        if now.since(end) > MONTH {
            continue;
        }
        let since = if now.since(contract.start) > MONTH { now - MONTH } else { contract.start };
        let customer = names.of(&contract.buyer).unwrap_or_else(|| contract.buyer.to_string());
        let (row, sums) = customers.entry(customer.clone()).or_insert_with(|| {
            let (core_seconds, gib_seconds, gpu_seconds) = (0, 0, 0);
            (Lending { customer, contracts: 0, in_force: 0, since, core_seconds, gib_seconds, gpu_seconds }, [0; 3])
        });
        row.contracts += 1;
        row.in_force += usize::from(contract.state.is_live());
        row.since = row.since.min(since);
        let Capacity { millicores, memory_bytes, gpus } = contract.partition.into();
        for (sum, amount) in sums.iter_mut().zip([millicores, memory_bytes, gpus]) {
            *sum = sum.saturating_add(u128::from(amount) * u128::from(end.since(since).0));
        }
    }
    let seconds = |sum: u128, unit: u128| u64::try_from(sum / unit / 1000).unwrap_or(u64::MAX);
    let rows = customers.into_values().map(|(row, [cores, memory, gpus])| Lending {
        core_seconds: seconds(cores, 1000),
        gib_seconds: seconds(memory, 1 << 30),
        gpu_seconds: seconds(gpus, 1),
        ..row
    });
    let mut rows: Vec<_> = rows.collect();
    rows.sort_by_key(|row| std::cmp::Reverse(row.core_seconds));
    rows
}
