//! Builds the workload of the services that share a pod.

use intent::{Component, DataRules, Image, NO_HOSTS, Port, PortSource, Workload};
use kernel::{Quantity, Resources};
use manifests::shared::{Contents, with_volumes};
use rear_proto::{
    data::Lifetimes,
    limits::MAX_ARGUMENT,
    pod::{Container, MAX_BUNDLE, MAX_POD, Pod, Probe, Value, Variable, VolumeSource},
    workload::Restart,
};

use crate::{
    amounts,
    gpus::Card,
    groups::Group,
    names,
    order::{self, Role},
    service::Service,
    volumes::{self, Volumes},
    words,
};

/// The seconds between the checks of a container that the others of its pod wait for.
const START_PERIOD: u32 = 2;
/// The failed checks after which that container starts again. A database may need minutes for its first start.
const START_FAILURES: u32 = 300;

/// Returns the workload, and the values of its bundle.
pub(crate) fn build<'a>(group: &Group<'a>, services: &'a [Service<'a>]) -> (Component, Contents) {
    let members = || group.members.iter().map(|(_, service)| *service);
    let mut pod = Pod::default();
    let mut contents = Contents::default();
    let mut volumes = Volumes::default();
    let mut total = Resources::default();
    let shared_cards = group.shared_cards();
    for (service, role) in order::roles(group, services) {
        let mut container = container(service, &mut volumes, &mut contents);
        if group.members.len() > 1 {
            let Resources { cpu, memory, gpu, .. } = service.resources.reserved;
            (container.cpu, container.memory) = (cpu, memory);
            container.gpus = u32::try_from(gpu.to_units()).unwrap_or(u32::MAX);
            container.first_gpu = first_gpu(service, &shared_cards);
        }
        total = total.saturating_add(&service.resources.reserved);
        // A provider with this field also answers at Docker's name server.
        pod.open_unready |=
            container.readiness_probe.is_some() || container.image_check || volumes::names_resolver(service);
        if service.retries.is_some() && group.members.len() > 1 {
            service.field.refuse(
                "restarts can't be counted for a service that shares a workload with others: write 'restart: \
                 on-failure' without a number, or remove 'restart'",
            );
        }
        match role {
            Role::Init => {
                pod.init_containers.push(Container { readiness_probe: None, image_check: false, ..container })
            }
            Role::Sidecar => pod.init_containers.push(sidecar(service, container)),
            Role::Main => pod.containers.push(container),
        }
    }
    if !shared_cards.is_empty() {
        total.gpu = Quantity::units(shared_cards.len() as u64);
    }
    // The first process is then the pod's own, which collects orphans as Docker's init does.
    pod.share_processes = group.first.field.is_set("init");
    let volume_names = volumes.add_to(&mut pod);
    members().for_each(|service| read_pod_keys(service, &mut pod));
    let resources = with_memory_for_volumes(with_volumes(total, &pod), &pod);
    let workload = Workload::new(&group.first.container.name, Image::Pod(Box::new(pod)), resources);
    let mut component = Component::new(workload, group.first.replicas);
    component.volume_names = volume_names;
    component.burstable =
        members().filter(|member| member.resources.is_burstable).map(|member| member.container.name.clone()).collect();
    component.all_gpus =
        members().filter(|member| member.gpus.is_all).map(|member| member.container.name.clone()).collect();
    let restarts = [Restart::Always, Restart::OnFailure, Restart::OnInterruption].into_iter();
    let mut wanted = restarts.filter(|restart| members().any(|service| service.restart == *restart));
    component.workload.restart = wanted.next().unwrap_or(Restart::Never);
    component.workload.retries = group.first.retries;
    // The services of a pod share their limit, and keep their files if one of them does.
    let keeper = members().find(|service| service.data.lifetimes == Lifetimes::Docker).unwrap_or(group.first);
    let disk = members().map(|service| service.data.disk).max().unwrap_or_default();
    component.workload.data = DataRules { disk, ..keeper.data };
    for service in members() {
        add_ports(service, &mut component);
        for number in order::dependencies(service, services) {
            let needed = services[number].container.name.clone();
            component.depends_on.entry(service.container.name.clone()).or_default().push(needed);
        }
        let reach = &mut component.workload.reach;
        let more: Vec<_> = service.reach.iter().filter(|host| !reach.contains(host)).cloned().collect();
        reach.extend(more);
    }
    if component.workload.reach.len() > 1 {
        component.workload.reach.retain(|host| host != NO_HOSTS);
    }
    (component, contents)
}

/// Returns the position of a service's first GPU among the `shared` ones of its pod.
fn first_gpu(service: &Service<'_>, shared: &[&Card]) -> Option<u32> {
    let own = &service.gpus.cards;
    let first = shared.iter().position(|card| own.contains(card))?;
    if !shared[first..].iter().take(own.len()).all(|card| own.contains(card)) {
        service.field.refuse("services can only share GPUs with consecutive numbers: renumber 'device_ids'");
    }
    u32::try_from(first).ok()
}

fn container(service: &Service<'_>, volumes: &mut Volumes, contents: &mut Contents) -> Container {
    let mut container = Container { restart: Some(service.restart), ..service.container.clone() };
    for (name, filled) in &service.environment {
        // Ledgers and tables show the texts of a pod, but not its bundle.
        let value = if filled.is_private() || filled.text.len() > MAX_ARGUMENT / 8 {
            contents.add(filled.text.as_bytes())
        } else {
            Value::Text(words::literal(&filled.text))
        };
        container.env.push(Variable { name: name.clone(), value });
    }
    container.mounts = service.mounts.iter().map(|mounted| volumes.mount(mounted, contents)).collect();
    container
}

/// Makes a container one that the next ones wait for. They wait for its startup probe only.
fn sidecar(service: &Service<'_>, mut container: Container) -> Container {
    if container.image_check {
        service.field.refuse(
            "other services in the same workload can't wait for the image's health check: set 'healthcheck.test'",
        );
    }
    let probe = container.readiness_probe.take();
    let startup_probe = probe.map(|probe| Probe { period: START_PERIOD, failures: START_FAILURES, ..probe });
    Container { sidecar: true, startup_probe, image_check: false, ..container }
}

/// Reads the keys that apply to all containers of a pod.
fn read_pod_keys(service: &Service<'_>, pod: &mut Pod) {
    let field = &service.field;
    let hostname = field.word("hostname").and_then(|name| name.split('.').next()).map(names::label);
    pod.hostname = pod.hostname.take().or(hostname.filter(|name| !name.is_empty()));
    pod.grace_seconds = pod.grace_seconds.max(field.get("stop_grace_period").and_then(|time| amounts::seconds(&time)));
    for group in field.list("group_add") {
        match group.text().map(str::parse) {
            Some(Ok(id)) => pod.groups.push(id),
            Some(Err(_)) if service.gpus.count() > 0 && matches!(group.text(), Some("video" | "render")) => {
                group.note("left out: the container can use its GPU without this group");
            }
            Some(Err(_)) => group.refuse("groups can't be added by name: use the numeric group id"),
            None => {}
        }
    }
}

/// Raises the memory as far as its volumes need it: providers give them at most half.
fn with_memory_for_volumes(resources: Resources, pod: &Pod) -> Resources {
    let sizes = pod.volumes.iter().map(|volume| match volume.source {
        VolumeSource::Empty { memory: true, size } => size,
        VolumeSource::Empty { .. }
        | VolumeSource::Kept { .. }
        | VolumeSource::Files { .. }
        | VolumeSource::Library { .. } => 0,
    });
    let least = Quantity::bytes(sizes.fold(0, u64::saturating_add).saturating_mul(2));
    Resources { memory: resources.memory.max(least), ..resources }
}

fn add_ports(service: &Service<'_>, component: &mut Component) {
    for published in &service.ports {
        let port = published.target;
        let protocol = published.protocol;
        let name = format!("port-{port}{}", if protocol.is_tcp() { "" } else { "-udp" });
        component.local.extend(published.local.map(|local| (name.clone(), local)));
        let source = PortSource { service: service.container.name.clone(), loopback_only: published.loopback_only };
        component.port_sources.insert(name.clone(), source);
        component.workload.ports.push(Port { name, port, protocol, optional: false });
    }
}

/// Refuses a pod whose files are too large, or whose paths are too long together.
pub(crate) fn check_size(group: &Group<'_>, pod: &Pod, bundle: usize) {
    let field = &group.first.field;
    let problem = if bundle > MAX_BUNDLE {
        format!("its secrets, configs and small mounts exceed {} MiB in total", MAX_BUNDLE >> 20)
    } else if pod.to_json().len() > MAX_POD {
        format!("its settings and file names exceed {} KiB", MAX_POD >> 10)
    } else {
        return;
    };
    field.cx.is_crowded.set(true);
    field.refuse(format!("{problem}: put the files into one folder, and mount that"));
}
