//! Services: the names under which workloads reach each other.

use std::collections::BTreeSet;

use intent::{Protocol, Service, ServicePort};
use k8s_openapi::{
    api::core::v1::{ServicePort as Written, ServiceSpec},
    apimachinery::pkg::util::intstr::IntOrString,
};
use rear_proto::pod::{Value, Variable};

use crate::{
    kinds::Kind,
    objects::Object,
    ports::{Ports, number, protocol_of},
    report::At,
    workloads::{Instance, Template, spec},
};

/// A Service with the workloads behind it.
pub(crate) struct Found {
    at: At,
    name: String,
    namespace: String,
    /// Whether clients connect to the pods themselves, so that targets are the only ports.
    is_headless: bool,
    /// Whether its names also lead to pods that are not ready.
    is_unready: bool,
    ports: Vec<(Option<String>, ServicePort)>,
    /// Indices of templates and their instances.
    members: Vec<(usize, usize)>,
}

/// Finds the workloads behind each Service, and adds its targets to their ports.
pub(crate) fn read(objects: &[Object], namespace: &str, templates: &[Template], ports: &mut [Ports]) -> Vec<Found> {
    let services = objects.iter().filter(|object| object.kind == Kind::Service);
    services.filter_map(|object| find(object, namespace, templates, ports)).collect()
}

fn find(object: &Object, namespace: &str, templates: &[Template], ports: &mut [Ports]) -> Option<Found> {
    let at = &object.at;
    let ServiceSpec {
        cluster_ip,
        external_ips,
        load_balancer_source_ranges,
        ports: written,
        publish_not_ready_addresses,
        selector,
        session_affinity,
        type_,
        // Addresses in a cluster, and ways to reach them from outside.
        allocate_load_balancer_node_ports: _,
        cluster_ips: _,
        external_name: _,
        external_traffic_policy: _,
        health_check_node_port: _,
        internal_traffic_policy: _,
        ip_families: _,
        ip_family_policy: _,
        load_balancer_class: _,
        load_balancer_ip: _,
        session_affinity_config: _,
        traffic_distribution: _,
    } = spec(at)?;
    let at = at.field("spec");
    if type_.as_deref() == Some("ExternalName") {
        at.field("type")
            .refuse("ExternalName Services are not supported: use the external name directly in the workloads");
        return None;
    }
    let is_open = matches!(type_.as_deref(), Some("NodePort" | "LoadBalancer"))
        || external_ips.is_some_and(|ips| !ips.is_empty());
    at.note_if(is_open, "type", "has no effect: each port of a workload is reachable on this machine anyway");
    at.note_if(
        load_balancer_source_ranges.is_some(),
        "loadBalancerSourceRanges",
        "left out: the Service can only be reached from this machine",
    );

    let selector = selector.unwrap_or_default();
    let own = object.namespace.as_deref().unwrap_or(namespace);
    let mut members = Vec::new();
    for (index, template) in templates.iter().enumerate() {
        let selects = |instance: &Instance| {
            let has = |(key, value): (&String, &String)| {
                template.labels.get(key).or_else(|| instance.labels.get(key)) == Some(value)
            };
            let is_always_there = template.schedule.is_none();
            !selector.is_empty() && is_always_there && template.namespace == own && selector.iter().all(has)
        };
        members.extend(
            template.instances.iter().enumerate().filter(|(_, instance)| selects(instance)).map(|(at, _)| (index, at)),
        );
    }
    if members.is_empty() {
        at.field("selector").note("left out: this Service selects no workload in these manifests");
        return None;
    }
    let is_headless = cluster_ip.as_deref() == Some("None");
    let replicas = members.iter().map(|(template, instance)| templates[*template].instances[*instance].replicas);
    let is_balanced = !is_headless && replicas.map(u32::from).sum::<u32>() > 1;
    at.refuse_if(
        is_balanced && session_affinity.as_deref() == Some("ClientIP"),
        "sessionAffinity",
        "connections from one client may go to any replica: remove this field, or use one replica",
    );
    let mut found = Vec::new();
    let list = at.field("ports");
    for (index, port) in written.iter().flatten().enumerate() {
        let Some(protocol) = protocol_of(port.protocol.as_deref()) else {
            list.item(index).refuse("only TCP and UDP are supported: remove this port");
            continue;
        };
        let at = list.item(index);
        found.extend(read_port(port, protocol, &at, &mut members, ports).map(|found| (port.name.clone(), found)));
    }
    for (name, port) in &found {
        members.iter().for_each(|(template, _)| ports[*template].serve(port.target, port.protocol, name.as_deref()));
    }
    let is_unready = publish_not_ready_addresses == Some(true);
    let name = object.name.clone();
    let namespace = own.to_owned();
    Some(Found { at, name, namespace, is_headless, is_unready, ports: found, members })
}

/// Finds the number behind a Service's port, and removes the members without it.
fn read_port(
    port: &Written,
    protocol: Protocol,
    at: &At,
    members: &mut Vec<(usize, usize)>,
    ports: &[Ports],
) -> Option<ServicePort> {
    let Written { port, protocol: _, target_port, name: _, node_port: _, app_protocol: _ } = port;
    let Some(port) = number(*port) else {
        at.field("port").refuse("ports are numbers from 1 to 65535");
        return None;
    };
    let target = match target_port {
        None | Some(IntOrString::Int(0)) => IntOrString::Int(port.into()),
        Some(target) => target.clone(),
    };
    let numbers: BTreeSet<u16> = members.iter().filter_map(|(template, _)| ports[*template].resolve(&target)).collect();
    let mut numbers = numbers.into_iter();
    let at = at.field("targetPort");
    match (numbers.next(), numbers.next()) {
        (None, _) => {
            at.note("left out: no container has a port with this name");
            None
        }
        (Some(_), Some(_)) => {
            at.refuse("the Service's workloads use different numbers for this port: write a Service for each of them");
            None
        }
        (Some(target_number), None) => {
            // A workload that lacks a UDP port still serves the others.
            members.retain(|(template, _)| !protocol.is_tcp() || ports[*template].resolve(&target).is_some());
            Some(ServicePort { port, target: target_number, protocol })
        }
    }
}

/// Returns the services of the intent, each with the place of its object.
pub(crate) fn entries(found: &[Found], namespace: &str, templates: &[Template], ports: &[Ports]) -> Vec<(At, Service)> {
    let mut taken = BTreeSet::new();
    let mut list = Vec::new();
    // A name without a namespace belongs to the main one first.
    let (main, others): (Vec<_>, Vec<_>) = found.iter().partition(|service| service.namespace == namespace);
    for service in main.into_iter().chain(others) {
        for (name, numbers, workloads) in service.names(templates, ports) {
            if numbers.is_empty() {
                service.at.field("ports").note("left out: there is no TCP or UDP port");
                continue;
            }
            let own = &service.namespace;
            let mut names = vec![name.clone()];
            if own != namespace {
                names.extend(["", ".svc", ".svc.cluster.local"].map(|end| format!("{name}.{own}{end}")));
            }
            for name in names {
                if taken.insert(name.clone()) {
                    let service_entry = Service {
                        name,
                        ports: numbers.clone(),
                        workloads: workloads.clone(),
                        unready: service.is_unready,
                    };
                    list.push((service.at.clone(), service_entry));
                }
            }
        }
    }
    list
}

impl Found {
    /// Returns the names of this service, with their ports and workloads.
    fn names(&self, templates: &[Template], ports: &[Ports]) -> Vec<(String, Vec<ServicePort>, Vec<String>)> {
        let name_of = |(template, instance): &(usize, usize)| templates[*template].instances[*instance].name.clone();
        let workloads = self.members.iter().map(name_of).collect();
        let is_common = |number: &(u16, Protocol)| {
            self.members.iter().all(|(template, _)| ports[*template].numbers().any(|other| other == *number))
        };
        if !self.is_headless {
            // UDP ports beyond a workload's limit are left out.
            let is_kept = |port: &ServicePort| port.protocol.is_tcp() || is_common(&(port.target, port.protocol));
            return vec![(
                self.name.clone(),
                self.ports.iter().map(|(_, port)| *port).filter(is_kept).collect(),
                workloads,
            )];
        }
        let same = |(number, protocol)| ServicePort { port: number, target: number, protocol };
        let first = self.members.first().map(|(template, _)| &ports[*template]);
        let common = first.into_iter().flat_map(Ports::numbers).filter(is_common).map(same).collect();
        let mut names = vec![(self.name.clone(), common, workloads)];
        for member in &self.members {
            let template = &templates[member.0];
            let hostname = template.instances[member.1].hostname.as_ref().or(template.spec.hostname.as_ref());
            if let Some(hostname) = hostname.filter(|_| template.subdomain.as_ref() == Some(&self.name)) {
                let own = ports[member.0].numbers().map(same).collect();
                names.push((format!("{hostname}.{}", self.name), own, vec![name_of(member)]));
            }
        }
        names
    }
}

/// The most variables with the addresses of services in one pod: they take at most a quarter of its size.
const MAX_VARIABLES: usize = 256;

/// Returns the variables through which a pod of a namespace finds its services.
pub(crate) fn variables(found: &[Found], template: &Template, main: &str) -> Vec<Variable> {
    if template.spec.enable_service_links == Some(false) {
        return Vec::new();
    }
    let namespace = &template.namespace;
    let mut variables = Vec::new();
    let containers = template.spec.containers.len();
    // Programs seldom use the variables of named ports.
    let count = |service: &Found| 2 + service.ports.iter().filter(|(_, port)| port.protocol.is_tcp()).count();
    let has_names = containers * found.iter().map(count).sum::<usize>() <= MAX_VARIABLES;
    let own = found.iter().filter(|service| service.namespace == *namespace && !service.is_headless);
    for Found { name, ports, .. } in own {
        // Variables for UDP would change the pods of applications that earlier versions have started.
        let ports: Vec<_> = ports.iter().filter(|(_, port)| port.protocol.is_tcp()).collect();
        let Some((_, first)) = ports.first() else { continue };
        let prefix = format!("{}_SERVICE", name.to_uppercase().replace('-', "_"));
        let mut add = |suffix: &str, value: String| {
            variables.push(Variable { name: format!("{prefix}_{suffix}"), value: Value::Text(value) });
        };
        add("HOST", if namespace == main { name.clone() } else { format!("{name}.{namespace}") });
        add("PORT", first.port.to_string());
        for (port_name, port) in ports.iter().filter(|_| has_names) {
            if let Some(port_name) = port_name.as_ref().filter(|name| !name.is_empty()) {
                add(&format!("PORT_{}", port_name.to_uppercase().replace('-', "_")), port.port.to_string());
            }
        }
    }
    if variables.len() * containers > MAX_VARIABLES {
        template.at.refuse(
            "there are too many Services for variables such as WEB_SERVICE_HOST: set 'enableServiceLinks: false', and \
             connect to the Services by name",
        );
        return Vec::new();
    }
    variables
}
