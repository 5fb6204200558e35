//! Sums of capacity: of the domain, and of this node.

use std::collections::{BTreeMap, BTreeSet};

use agent::Managers;
use daemon_schema::{Capacity, DomainNode, NodePoint, WholeDomain};
use kernel::{NodeId, Time};
use rear::Role;
use rear_proto::{Flavour, flavour::Kind};

/// Returns the domain with all its nodes, in no order.
pub fn domain(managers: &Managers, now: Time) -> WholeDomain {
    let own = managers.federation.status(now);
    let mut sums = BTreeMap::<NodeId, (Capacity, Capacity)>::new();
    let mut seen = BTreeSet::new();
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
        let name = managers.federation.own_domain().name(&own.node).map(str::to_owned);
        DomainNode { is_self: true, ..row(own.node, name, own.role.name(), true, Some(now)) }
    });
    let others = managers.federation.members().filter(|member| !member.revoked);
    let others =
        others.map(|member| row(member.node, member.name, member.role.name(), member.connected, member.last_heard));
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
