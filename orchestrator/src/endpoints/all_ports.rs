//! The names of workloads that other workloads can reach on all TCP ports, and the names of their replicas.
//!
//! Each such name has an IPv4 address of its own, which is the same in all pods of the intent.

use std::collections::BTreeSet;

use kernel::Key;

use super::backends::{backend, unready_backend};
use crate::{
    intent::{Component, Protocol},
    replica::{set::ReplicaSet, state::Replica},
    services::{AllPorts, Backend, PortView, ServiceView},
};

/// The second byte of the addresses that pods have if they don't use all ports. Names avoid these addresses.
const RESERVED: u8 = 77;

/// Opens all ports on the names of the workloads that ask for it, and adds names for their aliases and replicas.
pub(super) fn open_all_ports(set: &ReplicaSet, services: &mut Vec<ServiceView>) {
    let mut taken = BTreeSet::new();
    for component in set.intent().workloads.iter().filter(|component| component.workload.all_ports) {
        let name = &component.workload.name;
        let indices: Vec<_> = (0..set.replicas.len()).filter(|index| set[*index].component() == *name).collect();

        // With a single replica, the workload's name is also the replica's name, so it works while the replica starts.
        // With several, it leads only to replicas that are running.
        let may_start = component.replicas == 1;
        let mut backends: Vec<_> = indices.iter().filter_map(|index| backend(set, *index, may_start)).collect();
        if backends.is_empty() {
            backends = indices.iter().filter_map(|index| unready_backend(set, *index)).collect();
        }

        if let Some(service) = services.iter_mut().find(|service| service.name == *name) {
            let all_ports = Some(AllPorts { address: address(name, &mut taken), backends });
            service.all_ports.clone_from(&all_ports);
            // An alias has the same address as the workload, and so gets the workload's UDP ports without listing them.
            for alias in &component.aliases {
                services
                    .push(ServiceView { all_ports: all_ports.clone(), ..ServiceView::new(alias.clone(), Vec::new()) });
            }
        }

        if component.replicas > 1 {
            for index in indices {
                services.push(replica_service(set, component, index, &mut taken));
            }
        }
    }
}

/// Returns the name of one of a workload's several replicas. `taken` has the addresses of the other names.
fn replica_service(
    set: &ReplicaSet,
    component: &Component,
    index: usize,
    taken: &mut BTreeSet<[u8; 4]>,
) -> ServiceView {
    // With `may_start`, the replica already counts while it is starting.
    let backend = backend(set, index, true).or_else(|| unready_backend(set, index));
    // Don't use the name under which the replica runs: a replica with data may have kept the name that it had as the
    // only replica.
    let name = component.replica_name(set[index].number());

    let mut udp_ports = Vec::new();
    for port in component.workload.ports.iter().filter(|port| port.protocol == Protocol::Udp) {
        let backends = backend.iter().map(|backend| Backend { port: port.port, ..backend.clone() }).collect();
        udp_ports.push(PortView { port: port.port, backends });
    }
    let all_ports = AllPorts { address: address(&name, taken), backends: backend.into_iter().collect() };
    ServiceView { udp_ports, all_ports: Some(all_ports), ..ServiceView::new(name, Vec::new()) }
}

/// For each replica that still runs under an earlier name, gives that name the address of the replica's current name.
/// A provider takes a pod's own address from the entry with the name under which the pod runs.
///
/// `reader` is the replica that gets this list of services.
pub(super) fn add_kept_names(set: &ReplicaSet, reader: Option<&Replica>, services: &mut Vec<ServiceView>) {
    for (index, replica) in set.replicas.iter().enumerate() {
        let kept_name = &replica.workload().name;
        let Some(current_name) = set.address_name(index).filter(|name| name != kept_name) else { continue };
        let Some(current) = services.iter_mut().find(|service| service.name == current_name) else { continue };
        let Some(own) = current.all_ports.clone() else { continue };

        let is_reader = reader.is_some_and(|reader| reader.origin() == replica.origin());
        if is_reader {
            // The provider would forward the datagrams for the pod's own address in a circle.
            current.udp_ports.clear();
        }

        let Some(existing) = services.iter_mut().find(|service| service.name == *kept_name) else {
            services.push(ServiceView { all_ports: Some(own), ..ServiceView::new(kept_name.clone(), Vec::new()) });
            continue;
        };
        // The kept name already has an address. Only the replica itself sees another one; all other pods keep the
        // usual address of this name.
        let involves_workload_name = kept_name == replica.component() || current_name == replica.component();
        if is_reader
            && involves_workload_name
            && let Some(shared) = &mut existing.all_ports
        {
            shared.address = own.address;
        }
    }
}

/// Returns a free address in 10.0.0.0/8, and marks it as taken. The address is derived from the name, so it stays the
/// same when the intent changes or its node restarts.
fn address(name: &str, taken: &mut BTreeSet<[u8; 4]>) -> [u8; 4] {
    let Key(mut hash) = Key::derive("address of a name", &[name.as_bytes()]);
    loop {
        let [second, third, last, ..] = hash;
        let address = [10, second, third, last];
        // Some programs take an address that ends in 0 or 255 for the address of a whole network.
        let is_usable = second != RESERVED && (1..u8::MAX).contains(&last);
        if is_usable && taken.insert(address) {
            return address;
        }
        Key(hash) = Key::derive("address of a name", &[&hash]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Running pods keep their addresses when the intent's node is upgraded.
    #[test]
    fn address_follows_from_the_name_unless_it_is_taken() {
        let mut taken = BTreeSet::new();
        assert_eq!(address("head", &mut taken), [10, 194, 244, 98]);
        assert_ne!(address("head", &mut taken), [10, 194, 244, 98]);
    }
}
