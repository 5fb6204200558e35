//! Chooses the replicas that get new connections, the *backends*.
//!
//! During an update, an *old copy* of a replica may keep serving until its replacement runs.

use rear_proto::workload::Status;

use crate::{
    intent::{Image, Port, Protocol, Service, ServicePort},
    replica::{
        set::ReplicaSet,
        state::{Replica, State},
    },
    services::Backend,
};

/// Returns the replicas that get new connections to the address of a workload's port.
pub(super) fn ready_replicas(set: &ReplicaSet, workload: &str, port: &Port) -> Vec<Backend> {
    let own: Vec<_> = (0..set.replicas.len()).filter(|index| set[*index].component() == workload).collect();

    let mut ready = Vec::new();
    let mut at_silent_providers = Vec::new();
    for replica in own.iter().map(|index| &set[*index]) {
        let Some(backend) = backend_with_status(replica, &Status::Running, port.port) else { continue };
        if replica.silence().is_some() {
            at_silent_providers.push(backend);
        } else {
            ready.push(backend);
        }
    }
    for copy in set.old_copies.iter().filter(|copy| own.contains(&copy.by)) {
        if let Some(old_port) = copy.ports.iter().find(|old| old.name == port.name && old.protocol == port.protocol) {
            ready.push(Backend { on: copy.on, workload: copy.workload.clone(), port: old_port.port });
        }
    }

    // Replicas at silent providers are only used if no other replica is ready, and unready replicas come last.
    if !ready.is_empty() {
        return ready;
    }
    if !at_silent_providers.is_empty() {
        return at_silent_providers;
    }
    let unready = own.into_iter().filter_map(|index| unready_backend(set, index));
    unready.map(|backend| Backend { port: port.port, ..backend }).collect()
}

/// Returns a replica as a backend for `port`, if the replica is deployed, has this status, and has not ended.
fn backend_with_status(replica: &Replica, status: &Status, port: u16) -> Option<Backend> {
    let State::Deployed { place, run, .. } = replica.state() else { return None };
    if run.status != *status || replica.exit().is_some() {
        return None;
    }
    Some(Backend { on: place.on, workload: replica.workload().name.clone(), port })
}

/// Returns a replica as a backend with the port 0, if its pod keeps its ports open although it is not ready, or
/// although one of its containers is restarting.
pub(super) fn unready_backend(set: &ReplicaSet, index: usize) -> Option<Backend> {
    let replica = &set[index];
    let State::Deployed { place, run, .. } = replica.state() else { return None };
    let image = &set.intent().component(replica.component())?.workload.image;

    let opens_unready = matches!(image, Image::Pod(pod) if pod.open_unready);
    let is_unready = matches!(run.status, Status::Starting | Status::BackingOff { .. });
    if !opens_unready || !is_unready {
        return None;
    }
    Some(Backend { on: place.on, workload: replica.workload().name.clone(), port: 0 })
}

/// Returns the copy of a replica that gets connections, as a backend with the port 0.
///
/// If `may_start`, the replica counts before it is reported as running, because programs announce their ports to each
/// other before that report arrives.
pub(super) fn backend(set: &ReplicaSet, index: usize, may_start: bool) -> Option<Backend> {
    let replica = &set[index];
    if let Some(running) = backend_with_status(replica, &Status::Running, 0) {
        return Some(running);
    }
    if let Some(copy) = set.old_copies.iter().find(|copy| copy.by == index && copy.left.is_none()) {
        return Some(Backend { on: copy.on, workload: copy.workload.clone(), port: 0 });
    }
    if may_start { backend_with_status(replica, &Status::Starting, 0) } else { None }
}

/// Returns the replicas that get new connections to a port of a service.
pub(super) fn serving(
    set: &ReplicaSet,
    service: &Service,
    ServicePort { port, target, protocol }: ServicePort,
) -> Vec<Backend> {
    let mut backends = Vec::new();
    for replica in set.replicas.iter().filter(|replica| belongs_to(replica, service)) {
        let State::Deployed { place, run, .. } = replica.state() else { continue };
        let may_serve = match run.status {
            Status::Running => true,
            Status::Starting => service.unready,
            Status::BackingOff { .. } | Status::Succeeded | Status::Failed { .. } | Status::Stopped => false,
        };
        if may_serve && replica.exit().is_none() {
            backends.push(Backend { on: place.on, workload: replica.workload().name.clone(), port: target });
        }
    }
    backends.extend(old_backends(set, service, (protocol, port)));
    if !backends.is_empty() {
        return backends;
    }

    (0..set.replicas.len())
        .filter(|index| belongs_to(&set[*index], service))
        .filter_map(|index| unready_backend(set, index))
        .map(|backend| Backend { port: target, ..backend })
        .collect()
}

/// Returns whether a replica's workload is among the workloads behind a service.
fn belongs_to(replica: &Replica, service: &Service) -> bool {
    service.workloads.iter().any(|name| name == replica.component())
}

/// Returns the old copies that still serve a port of a service for the replicas that replace them.
fn old_backends(set: &ReplicaSet, service: &Service, port: (Protocol, u16)) -> Vec<Backend> {
    let key = (service.name.clone(), port);
    let mut backends = Vec::new();
    for copy in set.old_copies.iter() {
        if let Some(successor) = set.replicas.get(copy.by)
            && belongs_to(successor, service)
            && let Some(target) = copy.targets.get(&key)
        {
            backends.push(Backend { on: copy.on, workload: copy.workload.clone(), port: *target });
        }
    }
    backends
}
