//! The merged project: chooses the services that run, and joins their workloads to an intent.

use intent::{Component, Image, Intent, InvalidIntent, MAX_WORKLOADS};
use kernel::Digest;

use crate::{
    Project, aliases, field::Field, gpus, groups, images, keys, kinds, networks, order, ports, service::Service,
    settings, volumes, workload,
};
use rear_proto::workload::Restart;

const KEYS: &str = "version name include services networks volumes secrets configs models jobs";

/// Returns the intent and its bundles.
pub(crate) fn read(
    top: &Field<'_>,
    name: Option<String>,
    project: &Project,
    random: &mut dyn FnMut() -> [u8; 32],
) -> Option<(Intent, Vec<Vec<u8>>)> {
    top.check_keys(KEYS);
    if let Some(jobs) = top.get("jobs").filter(keys::has_effect) {
        jobs.refuse(
            "jobs in compose files aren't supported: remove them, and submit each one as a Kubernetes Job or CronJob",
        );
    }
    let chosen = choose(top, project);
    if chosen.is_empty() {
        top.refuse("there is nothing to run: add a service, or select a profile with '--profile'");
        return None;
    }
    if chosen.len() > MAX_WORKLOADS {
        let count = chosen.len();
        top.refuse(format!("{count} services exceed the limit of {MAX_WORKLOADS}: split them into several workloads"));
        return None;
    }
    keys::check_shared_memory(&chosen);
    let mut services: Vec<_> = chosen.into_iter().map(|(name, field)| Service::read(name, field, top)).collect();
    let builds = images::resolve(&mut services, top, name.as_deref().unwrap_or("app"), project.building);
    order::resolve(&mut services, top, &project.without);
    volumes::resolve(&mut services);
    top.cx.sent.borrow_mut().builds = builds;
    ports::choose_local(services.iter_mut().map(|service| (service.name, &mut service.ports)), project.may_listen);
    let memberships = networks::resolve(&mut services, top);
    let groups = groups::form(&services);
    let mut workloads = Vec::new();
    let mut bundles = Vec::new();
    for group in &groups {
        let (mut component, contents) = workload::build(group, &services);
        if let (Some(bundle), Image::Pod(pod)) = (contents.encode(&mut *random), &mut component.workload.image) {
            workload::check_size(group, pod, bundle.len());
            pod.bundle = Some(Digest::of(&bundle));
            bundles.push(bundle);
        }
        workloads.push(component);
    }
    order::apply(&groups, &mut workloads);
    for (group, component) in groups.iter().zip(&mut workloads) {
        if component.workload.ports.is_empty()
            && matches!(component.workload.restart, Restart::OnFailure | Restart::OnInterruption)
        {
            component.workload.kind = kinds::stated(group, &services);
        }
    }
    aliases::apply(&groups, &services, &mut workloads);
    networks::apply(&groups, &memberships, &mut workloads);
    let first = workloads.first().map(|component: &Component| component.workload.name.clone());
    let mut intent = Intent::new(name.or(first)?, workloads);
    settings::apply(top, services.iter().map(|service| &service.field), &mut intent);
    gpus::restrict(top, services.iter().map(|service| &service.gpus), &mut intent.place);
    // Only a complete intent can be checked.
    if !top.cx.report.has_errors()
        && let Err(InvalidIntent { path, why }) = intent.check()
    {
        let number = path.strip_prefix("spec.workloads[").and_then(|rest| rest.split_once(']')?.0.parse().ok());
        number.and_then(|number: usize| groups.get(number)).map_or(top, |group| &group.first.field).refuse(why);
    }
    Some((intent, bundles))
}

/// Returns the services that the profiles and the user leave.
fn choose<'a>(top: &Field<'a>, project: &Project) -> Vec<(&'a str, Field<'a>)> {
    let listed = top.item.origin.variables.get("COMPOSE_PROFILES", top.cx).unwrap_or_default().text;
    let active: Vec<_> = if project.profiles.is_empty() {
        listed.split(',').map(str::trim).collect()
    } else {
        project.profiles.iter().map(String::as_str).collect()
    };
    let all = top.map("services");
    for name in project.without.iter().filter(|name| all.iter().all(|(known, _)| known != name)) {
        let known: Vec<_> = all.iter().map(|(name, _)| *name).collect();
        top.cx.refuse("--without", format!("there is no service '{name}': choose one of {}", known.join(", ")));
    }
    let wanted = all.into_iter().filter(|(name, _)| project.without.iter().all(|unwanted| unwanted != name));
    let mut services: Vec<_> = wanted.map(|(name, field)| (name, Field::new(top.cx, name, field.item))).collect();
    let profiles: Vec<_> = services.iter().flat_map(|(_, field)| field.texts("profiles")).collect();
    for name in project.profiles.iter().filter(|name| *name != "*" && !profiles.contains(name)) {
        top.cx.note("--profile", format!("no service has the profile '{name}'"));
    }
    services.retain(|(_, field)| {
        let own = field.texts("profiles");
        own.is_empty() || active.contains(&"*") || own.iter().any(|name| active.contains(&name.as_str()))
    });
    services
}
