//! Finds the services that must run in one pod: those with common written data, a common network or a common GPU.

use std::collections::{BTreeMap, BTreeSet};

use crate::{gpus::Card, mounts::Store, service::Service, volumes};

/// The services of one pod.
pub(crate) struct Group<'a> {
    /// The one whose name the workload has.
    pub(crate) first: &'a Service<'a>,
    /// All of them with their numbers, in the order of the file.
    pub(crate) members: Vec<(usize, &'a Service<'a>)>,
}

impl Group<'_> {
    pub(crate) fn has(&self, service: usize) -> bool {
        self.members.iter().any(|(number, _)| *number == service)
    }

    /// Returns the cards of all members in their order; none unless some members share one.
    pub(crate) fn shared_cards(&self) -> Vec<&Card> {
        let requests: Vec<_> = self.members.iter().map(|(_, service)| &service.gpus).collect();
        let overlap =
            requests.iter().enumerate().any(|(at, one)| requests[..at].iter().any(|other| one.overlaps(other)));
        let cards: BTreeSet<_> = requests.iter().filter(|_| overlap).flat_map(|request| &request.cards).collect();
        cards.into_iter().collect()
    }
}

pub(crate) fn form<'a>(services: &'a [Service<'a>]) -> Vec<Group<'a>> {
    let mut group_of: Vec<_> = (0..services.len()).collect();
    let mut join = |one: usize, other: usize| {
        let kept = group_of[one].min(group_of[other]);
        let gone = group_of[one].max(group_of[other]);
        group_of.iter_mut().filter(|group| **group == gone).for_each(|group| *group = kept);
    };
    let mut users = BTreeMap::<_, Vec<_>>::new();
    for (number, service) in services.iter().enumerate().filter(|(_, service)| service.replicas > 0) {
        for mount in &service.mounts {
            volumes::store(mount).into_iter().for_each(|store| users.entry(store).or_default().push((number, mount)));
        }
        if let Some(host) = services.iter().position(|other| Some(other.name) == service.host("network_mode")) {
            join(host, number);
        }
        // Each of several replicas gets GPUs of its own.
        for (earlier, other) in services[..number].iter().enumerate() {
            if service.replicas == 1 && other.replicas == 1 && service.gpus.overlaps(&other.gpus) {
                join(earlier, number);
            }
        }
    }
    for users in users.values().filter(|users| users.iter().any(|(_, mount)| !mount.read_only)) {
        for (number, mount) in users {
            join(users[0].0, *number);
            let replicas = services[*number].replicas;
            if replicas > 1 && !matches!(volumes::store(mount), Some(Store::Unnamed(..))) {
                mount.field.refuse(format!(
                    "{replicas} replicas cannot share a writable mount, since each has its own volumes: use one replica, or \
                     mount it with ':ro'"
                ));
            }
        }
    }
    let leaders = services.iter().enumerate().filter(|(number, _)| group_of[*number] == *number);
    let groups = leaders.map(|(leader, first)| {
        let members = services.iter().enumerate().filter(|(number, _)| group_of[*number] == leader).collect();
        Group { first, members }
    });
    groups.inspect(check).collect()
}

fn check(group: &Group<'_>) {
    if group.members.len() == 1 {
        return;
    }
    let names: Vec<_> = group.members.iter().map(|(_, service)| service.name).collect();
    let names = names.join(", ");
    let first = &group.first.container.name;
    let shares_gpus = !group.shared_cards().is_empty();
    let (shared, way_apart) = if shares_gpus {
        ("a GPU", "give the services different GPUs with 'device_ids'")
    } else {
        ("data", "mount the data with ':ro' in both services")
    };
    let reason = if shares_gpus { shared } else { "data or a network" };
    let text = format!(
        "these services share {reason}, so they run as one workload '{first}', and must listen on different ports"
    );
    group.first.field.cx.note(&names, text);
    let mut listeners = BTreeMap::new();
    for (_, service) in &group.members {
        if service.replicas != group.first.replicas {
            service.field.refuse(format!("{names} run as one workload: give them the same number of replicas"));
        }
        if service.field.is_set("init") != group.first.field.is_set("init") {
            service.field.refuse(format!("{names} run as one workload: set 'init' for all of them, or for none"));
        }
        for port in listening(service) {
            if let Some(other) = listeners.insert(port, service.name).filter(|other| *other != service.name) {
                service.field.refuse(format!(
                    "{other} listens on port {port}, too. Services that share {shared} run as one workload, so they can't \
                     use the same port: change one of the ports, or {way_apart}"
                ));
            }
        }
    }
}

/// Returns the TCP ports on which a service is known to listen.
fn listening(service: &Service<'_>) -> Vec<u16> {
    let published = service.ports.iter().filter(|port| port.protocol.is_tcp()).map(|port| port.target);
    let exposed =
        service.field.texts("expose").into_iter().filter_map(|text| text.trim_end_matches("/tcp").parse().ok());
    published.chain(exposed).collect()
}
