//! The networks of services, which decide whom they reach. They become the segments of their workloads.

use std::collections::BTreeMap;

use intent::{Component, DEFAULT_SEGMENT, NO_HOSTS, is_alias};

use crate::{field::Field, groups::Group, keys, service::Service};

/// The segment of `network_mode: bridge`. No network of a file can have this name.
const BRIDGE: &str = "(bridge)";
/// The options with which Docker's bridge would connect less than it usually does.
const RESTRICTIONS: [&str; 2] =
    ["com.docker.network.bridge.enable_icc", "com.docker.network.bridge.enable_ip_masquerade"];

/// The networks of one service.
#[derive(Clone, Default)]
pub(crate) struct Membership {
    /// The service's aliases, by the name of the network.
    networks: BTreeMap<String, Vec<String>>,
    /// Whether one of them leads to the internet.
    is_online: bool,
    /// The number of the service whose network namespace it uses.
    namespace: usize,
}

impl Membership {
    fn meets(&self, other: &Self) -> bool {
        self.namespace == other.namespace || self.networks.keys().any(|name| other.networks.contains_key(name))
    }
}

/// Returns the networks of each service, and takes the internet from those that have none that leads there.
pub(crate) fn resolve(services: &mut [Service<'_>], top: &Field<'_>) -> Vec<Membership> {
    let own: Vec<_> = services.iter().map(|service| read(&service.field, top)).collect();
    let host = |at: &usize| services.iter().position(|other| Some(other.name) == services[*at].host("network_mode"));
    let mut all = Vec::new();
    for number in 0..services.len() {
        // The limit ends a cycle.
        let namespace = std::iter::successors(Some(number), host).take(services.len()).last().unwrap_or(number);
        all.push(Membership { namespace, ..own[namespace].clone() });
    }
    for (service, _) in services.iter_mut().zip(&all).filter(|(_, membership)| !membership.is_online) {
        service.reach = vec![NO_HOSTS.to_owned()];
    }
    all
}

fn read(service: &Field<'_>, top: &Field<'_>) -> Membership {
    let mut listed = service.map("networks");
    let mode = service.word("network_mode");
    if let Some((_, field)) = listed.first().filter(|_| mode.is_some()) {
        field.refuse("a service with 'network_mode' cannot have 'networks': remove one of them");
    }
    match mode {
        Some("none") => return Membership::default(),
        Some("bridge") => {
            return Membership { networks: [(BRIDGE.to_owned(), Vec::new())].into(), is_online: true, namespace: 0 };
        }
        Some(_) | None => {}
    }
    listed.iter().for_each(|(_, entry)| check_entry(entry));
    if listed.is_empty() {
        listed.push((DEFAULT_SEGMENT, service.clone()));
    }

    let declared = top.map("networks");
    let mut membership = Membership::default();
    for (key, field) in listed {
        let network = declared.iter().find(|(known, _)| *known == key).map(|(_, network)| network);
        match network {
            Some(network) => check_network(network),
            None if key == DEFAULT_SEGMENT => {}
            None => field.refuse(format!("there is no network '{key}': add it to the top-level 'networks'")),
        }
        membership.is_online |= !network.is_some_and(|network| network.is_set("internal"));
        // Several keys may stand for one network.
        let name = network.and_then(|network| network.word("name"));
        let first = declared.iter().find(|(_, other)| name.is_some() && other.word("name") == name);
        let aliases = membership.networks.entry(first.map_or(key, |(first, _)| first).to_owned()).or_default();
        aliases.extend(read_aliases(&field));
    }
    membership
}

/// Checks a service's entry for one network.
fn check_entry(entry: &Field<'_>) {
    const ADDRESSES: &str = "ipv4_address ipv6_address link_local_ips";
    const INTERFACE: &str = "driver_opts interface_name mac_address";
    entry.check_keys(&[ADDRESSES, INTERFACE, "aliases gw_priority priority use_service_name_alias"].join(" "));
    let present = |keys: &'static str| keys.split(' ').filter_map(|key| entry.get(key)).filter(keys::has_effect);
    for address in present(ADDRESSES) {
        address.refuse("a service cannot choose its address: remove it, and use the service's name instead");
    }
    present(INTERFACE).for_each(|field| field.refuse("the provider sets up the network: remove this key"));
    if let Some(field) = entry.get("use_service_name_alias").filter(|_| !entry.is_set("use_service_name_alias")) {
        field.refuse("a service is always reachable by its name: remove this key, or rename the service");
    }
}

fn read_aliases(entry: &Field<'_>) -> Vec<String> {
    let alias = |field: &Field<'_>| {
        let name = field.text().filter(|name| !name.is_empty())?.to_lowercase();
        if !is_alias(&name) {
            field.note(format!("left out: '{name}' is not a valid host name"));
            return None;
        }
        Some(name)
    };
    entry.list("aliases").iter().filter_map(alias).collect()
}

/// Refuses a network that does more than connect the services of this project.
fn check_network(network: &Field<'_>) {
    network.check_keys("attachable driver driver_opts enable_ipv4 enable_ipv6 external internal ipam labels name");
    if let Some(field) = network.get("external").filter(|field| field.is_map() || network.is_set("external")) {
        field.refuse(
            "services cannot join a network outside the workload: remove 'external', and put the services that they \
             need into this file",
        );
    }
    if let Some(field) = network.get("enable_ipv4").filter(|_| !network.is_set("enable_ipv4")) {
        field.refuse("services reach each other over IPv4: remove this key");
    }
    if let Some(field) = network.get("enable_ipv6").filter(|_| network.is_set("enable_ipv6")) {
        field.note("left out: services reach each other over IPv4");
    }
    if let Some((field, driver)) = network.get("driver").zip(network.word("driver"))
        && !matches!(driver, "bridge" | "overlay" | "default")
    {
        field.refuse(format!("the driver '{driver}' isn't supported: remove it, and publish ports under 'ports'"));
    }
    for (_, option) in network.map("driver_opts").iter().filter(|(key, _)| RESTRICTIONS.contains(key)) {
        if !matches!(option.text(), Some("true" | "1")) {
            option.refuse("this option isn't supported: use separate networks, or 'internal: true'");
        }
    }
}

/// Gives each workload the networks of its services.
pub(crate) fn apply(groups: &[Group<'_>], all: &[Membership], workloads: &mut [Component]) {
    for (group, component) in groups.iter().zip(workloads) {
        check_pod(group, groups, all);
        let mut segments = BTreeMap::<_, Vec<_>>::new();
        for (number, _) in group.members.iter().filter(|(number, _)| all[*number].namespace == *number) {
            for (name, aliases) in &all[*number].networks {
                // A single container has nobody to call it by an alias.
                let aliases = aliases.iter().filter(|_| component.workload.all_ports);
                segments.entry(name.clone()).or_default().extend(aliases.cloned());
            }
        }
        let is_plain = segments == [(DEFAULT_SEGMENT.to_owned(), Vec::new())].into()
            && group.members.iter().all(|(number, _)| all[*number].is_online);
        component.segments = (!is_plain).then_some(segments);
    }
}

/// Refuses a service that would reach more than its own networks allow, because it shares a pod.
fn check_pod(group: &Group<'_>, groups: &[Group<'_>], all: &[Membership]) {
    let everyone = || groups.iter().flat_map(|group| &group.members);
    for (number, service) in &group.members {
        let own = &all[*number];
        let gain = group.members.iter().find_map(|(mate_number, mate)| {
            let mates = &all[*mate_number];
            let stranger = everyone().find(|(other, _)| mates.meets(&all[*other]) && !own.meets(&all[*other]));
            let internet = (!own.is_online && mate.reach != [NO_HOSTS]).then_some("the internet");
            Some((mate.name, stranger.map(|(_, stranger)| stranger.name).or(internet)?))
        });
        if let Some((mate, gain)) = gain {
            service.field.refuse(format!(
                "this service shares data with {mate}, so they run as one workload, and it would reach {gain} although \
                 its networks don't allow that: give both services the same 'networks', or mount the data with ':ro' \
                 in both"
            ));
        }
    }
}
