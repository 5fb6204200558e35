//! Chooses the replicas that get new connections.

use rear_proto::workload::Status;

use crate::{
    intent::{Image, Port, Protocol, Service, ServicePort},
    replica::{set::ReplicaSet, state::State},
    services::Backend,
};

/// Returns the replicas that get new connections. Those of silent providers count only if there are no others.
pub(super) fn ready_replicas(set: &ReplicaSet, workload: &str, port: &Port) -> Vec<Backend> {
    let running = |is_silent: bool| {
        let own = set.replicas.iter().filter(move |it| it.component() == workload && it.exit().is_none());
        own.filter(move |it| it.silence().is_some() == is_silent).filter_map(move |replica| match replica.state() {
            State::Deployed { place, run, .. } if run.status == Status::Running => {
                Some(Backend { on: place.on, workload: replica.workload().name.clone(), port: port.port })
            }
            _ => None,
        })
    };
    let is_own = |index: usize| set.replicas.get(index).is_some_and(|replica| replica.component() == workload);
    let old = set.old_copies.iter().filter(|it| is_own(it.by)).filter_map(|it| {
        let same = it.ports.iter().find(|old| old.name == port.name && old.protocol == port.protocol)?;
        Some(Backend { on: it.on, workload: it.workload.clone(), port: same.port })
    });
    let ready: Vec<_> = running(false).chain(old).collect();
    let ready = if ready.is_empty() { running(true).collect() } else { ready };
    let unready =
        (0..set.replicas.len()).filter(|index| is_own(*index)).filter_map(|index| unready_backend(set, index));
    if ready.is_empty() { unready.map(|backend| Backend { port: port.port, ..backend }).collect() } else { ready }
}

/// Returns a replica whose ports are open although it is not ready, or one of its containers restarts.
pub(super) fn unready_backend(set: &ReplicaSet, index: usize) -> Option<Backend> {
    let replica = &set[index];
    let State::Deployed { place, run, .. } = replica.state() else { return None };
    let image = &set.intent().component(replica.component())?.workload.image;
    let is_open = matches!(image, Image::Pod(pod) if pod.open_unready)
        && matches!(run.status, Status::Starting | Status::BackingOff { .. });
    is_open.then(|| Backend { on: place.on, workload: replica.workload().name.clone(), port: 0 })
}

/// Returns the copy of a replica that gets connections. One that `may_start` counts before it is reported as running:
/// programs announce their ports to each other earlier than the report arrives.
pub(super) fn backend(set: &ReplicaSet, index: usize, may_start: bool) -> Option<Backend> {
    let replica = &set[index];
    let with = |status: Status| match replica.state() {
        State::Deployed { place, run, .. } if run.status == status && replica.exit().is_none() => {
            Some((place.on, &replica.workload().name))
        }
        _ => None,
    };
    let old = || set.old_copies.iter().find(|it| it.by == index && it.left.is_none()).map(|it| (it.on, &it.workload));
    let (on, name) = with(Status::Running).or_else(old).or_else(|| with(Status::Starting).filter(|_| may_start))?;
    Some(Backend { on, workload: name.clone(), port: 0 })
}

pub(super) fn serving(
    set: &ReplicaSet,
    service: &Service,
    ServicePort { port, target, protocol }: ServicePort,
) -> Vec<Backend> {
    let may_serve = |status: &Status| match status {
        Status::Running => true,
        Status::Starting => service.unready,
        Status::BackingOff { .. } | Status::Succeeded | Status::Failed { .. } | Status::Stopped => false,
    };
    let workloads = &service.workloads;
    let replicas = set.replicas.iter().filter(|replica| workloads.iter().any(|name| name == replica.component()));
    let backend = replicas.filter_map(|replica| match replica.state() {
        State::Deployed { place, run, .. } if may_serve(&run.status) && replica.exit().is_none() => {
            Some(Backend { on: place.on, workload: replica.workload().name.clone(), port: target })
        }
        _ => None,
    });
    let mut backends: Vec<_> = backend.chain(old_backends(set, workloads, &service.name, (protocol, port))).collect();
    if backends.is_empty() {
        let own = (0..set.replicas.len()).filter(|index| workloads.iter().any(|name| name == set[*index].component()));
        backends.extend(own.filter_map(|index| Some(Backend { port: target, ..unready_backend(set, index)? })));
    }
    backends
}

/// Returns the old replicas that serve a port of a service, for one of these workloads.
fn old_backends(
    set: &ReplicaSet,
    workloads: &[String],
    service: &str,
    port: (Protocol, u16),
) -> impl Iterator<Item = Backend> {
    let of = (service.to_owned(), port);
    set.old_copies.iter().filter_map(move |it| {
        let successor = set.replicas.get(it.by)?;
        let is_meant = workloads.iter().any(|name| name == successor.component());
        let target = is_meant.then(|| it.targets.get(&of)).flatten()?;
        Some(Backend { on: it.on, workload: it.workload.clone(), port: *target })
    })
}
