//! The order in which services start: between workloads, and between the containers of one pod.

use std::collections::BTreeSet;

use intent::{Component, Condition};
use rear_proto::workload::Restart;

use crate::{
    container,
    field::Field,
    groups::Group,
    service::{Need, Service},
};

/// The place of a container in its pod.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// It must succeed before the next ones start.
    Init,
    /// It must be ready before the next ones start.
    Sidecar,
    Main,
}

/// Reads the needs of all services, and prepares the needed ones.
pub(crate) fn resolve<'a>(services: &mut [Service<'a>], top: &Field<'a>, without: &[String]) {
    let names: Vec<_> = services.iter().map(|service| service.name).collect();
    let missing = |field: &Field<'_>, name: &str| match top.at(&["services", name]) {
        Some(_) => field.refuse(format!("'{name}' isn't enabled: select one of its profiles with '--profile'")),
        None => field.refuse(format!("there is no service '{name}': remove the reference to it")),
    };
    for number in 0..services.len() {
        let own = services[number].field.clone();
        if let Some((field, host)) = own.get("network_mode").zip(services[number].host("network_mode"))
            && !names.contains(&host)
        {
            field.refuse(format!("there is no enabled service '{host}': remove the reference to it"));
        }
        for (name, field) in own.map("depends_on") {
            field.check_keys("condition required restart");
            if let Some(restart) = field.get("restart").filter(|_| field.is_set("restart")) {
                restart.note("left out: restarting a service doesn't restart those that depend on it");
            }
            let condition = field.get("condition").and_then(|condition| read_condition(&condition)).flatten();
            let Some(service) = names.iter().position(|known| *known == name) else {
                if field.flag("required") != Some(false) && !without.iter().any(|unwanted| unwanted == name) {
                    missing(&field, name);
                }
                continue;
            };
            if leads_to(service, number, |from| services[from].needs.iter().map(|need| need.service).collect()) {
                field.refuse("the services wait for each other in a cycle: remove one 'depends_on'");
                continue;
            }
            let needed = &mut services[service];
            match condition {
                _ if needed.replicas == 0 => continue,
                Some(Condition::Ready) => needed.container.image_check = container::has_image_check(&needed.field),
                Some(Condition::Succeeded) if needed.restart == Restart::Always => needed.restart = Restart::OnFailure,
                Some(Condition::Succeeded) | None => {}
            }
            services[number].needs.push(Need { field, service, condition });
        }
    }
}

/// Returns the services in `depends_on`, and those that other keys imply.
///
/// The implied ones aren't needs, which also decide the order of a pod's containers, and must not form a cycle.
pub(crate) fn dependencies(service: &Service<'_>, services: &[Service<'_>]) -> Vec<usize> {
    let mut found = Vec::from_iter(service.needs.iter().map(|need| need.service));
    let links = service.field.texts("links");
    for name in links.iter().filter_map(|link| link.split(':').next()).chain(service.host("network_mode")) {
        let other = services.iter().position(|other| other.name == name && other.replicas > 0);
        found.extend(other.filter(|number| !found.contains(number)));
    }
    found
}

fn read_condition(field: &Field<'_>) -> Option<Option<Condition>> {
    field.parse("service_started, service_healthy or service_completed_successfully", |text| match text {
        "service_started" => Some(None),
        "service_healthy" => Some(Some(Condition::Ready)),
        "service_completed_successfully" => Some(Some(Condition::Succeeded)),
        _ => None,
    })
}

fn leads_to(from: usize, to: usize, next: impl Fn(usize) -> Vec<usize>) -> bool {
    let mut open = vec![from];
    let mut seen = BTreeSet::new();
    while let Some(at) = open.pop() {
        if seen.insert(at) {
            open.extend(next(at));
        }
    }
    seen.contains(&to)
}

/// Returns the services of a pod in the order of their start.
pub(crate) fn roles<'a>(group: &Group<'a>, services: &'a [Service<'a>]) -> Vec<(&'a Service<'a>, Role)> {
    let needs = || group.members.iter().flat_map(|(_, service)| &service.needs).filter(|need| group.has(need.service));
    let mut early = Vec::new();
    for need in needs().filter(|need| need.condition.is_some()) {
        add_after_needs(need.service, services, &mut early);
    }
    let role = |number| (&services[number], if is_awaited(group, number) { Role::Init } else { Role::Sidecar });
    let main = group.members.iter().filter(|(number, _)| !early.contains(number));
    let first = early.iter().copied().filter(|number| group.has(*number)).map(role);
    first.chain(main.map(|(_, service)| (*service, Role::Main))).collect()
}

/// Returns whether a member of a group waits for the success of a service.
fn is_awaited(group: &Group<'_>, service: usize) -> bool {
    let mut needs = group.members.iter().flat_map(|(_, member)| &member.needs);
    needs.any(|need| need.service == service && need.condition == Some(Condition::Succeeded))
}

fn add_after_needs(number: usize, services: &[Service<'_>], ordered: &mut Vec<usize>) {
    if !ordered.contains(&number) {
        services[number].needs.iter().for_each(|need| add_after_needs(need.service, services, ordered));
        ordered.push(number);
    }
}

/// Lets workloads wait for each other.
pub(crate) fn apply(groups: &[Group<'_>], workloads: &mut [Component]) {
    let mut edges: Vec<(usize, usize)> = Vec::new();
    for (own, group) in groups.iter().enumerate() {
        for Need { field, service, condition } in group.members.iter().flat_map(|(_, service)| &service.needs) {
            let other = groups.iter().position(|group| group.has(*service)).filter(|other| *other != own);
            let Some((other, condition)) = other.zip(*condition) else { continue };
            if leads_to(other, own, |at| edges.iter().filter(|(from, _)| *from == at).map(|(_, to)| *to).collect()) {
                field.refuse(
                    "some services run together as one workload, so this dependency would create a cycle: remove its \
                     condition, or mount their shared data with ':ro' everywhere",
                );
                continue;
            }
            edges.push((own, other));
            // The other containers of a job's pod keep running, and that is ready after its init containers.
            if condition == Condition::Succeeded
                && groups[other].members.len() > 1
                && !is_awaited(&groups[other], *service)
            {
                field.refuse(
                    "that service shares a workload with others, so its end can only be awaited if one of them waits for \
                     it too: give one of them the same 'depends_on'",
                );
            }
            let condition = if groups[other].members.len() > 1 { Condition::Ready } else { condition };
            let name = workloads[other].workload.name.clone();
            let known = workloads[own].after.entry(name).or_insert(condition);
            if condition == Condition::Succeeded {
                *known = condition;
            }
        }
    }
}
