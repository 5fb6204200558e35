//! The names of workloads that have all TCP ports, and those of their replicas.

use std::collections::BTreeSet;

use kernel::Key;

use super::backends::{backend, unready_backend};
use crate::{
    intent::{Component, Protocol},
    replica::{set::ReplicaSet, state::Replica},
    services::{AllPorts, Backend, PortView, ServiceView},
};

/// The second byte of the addresses that pods have without all ports.
const RESERVED: u8 = 77;

/// Gives these workloads all ports, and adds a name for each of their replicas.
pub(super) fn open_all_ports(set: &ReplicaSet, services: &mut Vec<ServiceView>) {
    let mut taken = BTreeSet::new();
    let open = set.intent().workloads.iter().filter(|it| it.workload.all_ports);
    for component @ Component { workload, replicas, aliases, .. } in open {
        let own = || set.replicas.iter().enumerate().filter(|(_, replica)| replica.component() == workload.name);
        // The workload's name is that of a single replica. That of several leads only to running ones.
        let mut backends: Vec<_> = own().filter_map(|(index, _)| backend(set, index, *replicas == 1)).collect();
        if backends.is_empty() {
            backends.extend(own().filter_map(|(index, _)| unready_backend(set, index)));
        }
        if let Some(service) = services.iter_mut().find(|service| service.name == workload.name) {
            let all_ports = Some(AllPorts { address: address(&workload.name, &mut taken), backends });
            service.all_ports.clone_from(&all_ports);
            // An alias has the same address, and with it the UDP ports.
            let alias = |name: &String| ServiceView {
                all_ports: all_ports.clone(),
                ..ServiceView::new(name.clone(), Vec::new())
            };
            services.extend(aliases.iter().map(alias));
        }
        for (index, replica) in own().filter(|_| *replicas > 1) {
            let backend = backend(set, index, true).or_else(|| unready_backend(set, index));
            // One with data may run under the name that it had as a single replica.
            let name = component.replica_name(replica.number());
            let at = |port| backend.iter().map(|backend| Backend { port, ..backend.clone() }).collect();
            let udp = workload.ports.iter().filter(|port| port.protocol == Protocol::Udp);
            services.push(ServiceView {
                udp_ports: udp.map(|port| PortView { port: port.port, backends: at(port.port) }).collect(),
                all_ports: Some(AllPorts { address: address(&name, &mut taken), backends: at(0) }),
                ..ServiceView::new(name, Vec::new())
            });
        }
    }
}

/// Gives the replicas that run under an earlier name the address of their present one. A provider takes a pod's own address from
/// the entry with the name under which the pod runs. `reader` is the replica that gets this list.
pub(super) fn add_kept_names(set: &ReplicaSet, reader: Option<&Replica>, services: &mut Vec<ServiceView>) {
    for (index, replica) in set.replicas.iter().enumerate() {
        let kept = &replica.workload().name;
        let Some(name) = set.address_name(index).filter(|name| name != kept) else { continue };
        let is_reader = reader.is_some_and(|it| it.origin() == replica.origin());
        let Some(present) = services.iter_mut().find(|it| it.name == name) else { continue };
        let Some(own) = present.all_ports.clone() else { continue };
        if is_reader {
            // The provider would forward the datagrams for the pod's own address in a circle.
            present.udp_ports.clear();
        }
        match services.iter_mut().find(|it| it.name == *kept) {
            None => services.push(ServiceView { all_ports: Some(own), ..ServiceView::new(kept.clone(), Vec::new()) }),
            // All other pods keep the usual address of this name.
            Some(ServiceView { all_ports: Some(shared), .. })
                if is_reader && (kept == replica.component() || name == replica.component()) =>
            {
                shared.address = own.address;
            }
            Some(_) => {}
        }
    }
}

/// Returns a free address of 10.0.0.0/8. It follows from the name, so it stays when the intent changes or its node restarts.
fn address(name: &str, taken: &mut BTreeSet<[u8; 4]>) -> [u8; 4] {
    let mut key = Key::derive("address of a name", &[name.as_bytes()]);
    loop {
        let [second, third, last, ..] = key.0;
        let address = [10, second, third, last];
        // Some programs take the others for the addresses of a network.
        if second != RESERVED && (1..u8::MAX).contains(&last) && taken.insert(address) {
            return address;
        }
        key = Key::derive("address of a name", &[&key.0]);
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
