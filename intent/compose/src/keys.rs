//! The keys of a service that have no effect here: refuses those that an application needs, and notes the others.

use core::net::IpAddr;

use crate::{field::Field, tree::Value};

/// The keys that other files read.
const READ: &str = "build cap_add cap_drop command configs container_name cpus depends_on deploy devices entrypoint env_file \
    environment expose extends gpus group_add healthcheck hostname image init links mem_limit mem_reservation networks platform \
    ports pre_stop profiles pull_policy read_only restart runtime scale secrets shm_size stdin_open stop_grace_period stop_signal tmpfs \
    tty ulimits user volumes working_dir";
/// The keys whose values decide, below.
const CHECKED: &str =
    "cgroup dns dns_search extra_hosts ipc labels network_mode pid privileged security_opt volumes_from";
/// The keys that only matter to the tools of one's own machine.
const IGNORED: &str = "annotations attach develop isolation label_file logging pull_refresh_after";

/// The keys that only affect a program's speed or its share of the machine.
const NOTED: [(&str, &str); 3] = [
    ("dns_opt", "the provider sets up the network"),
    (
        "blkio_config cgroup_parent cpu_count cpu_percent cpu_period cpu_quota cpu_rt_period cpu_rt_runtime cpu_shares cpuset",
        "use 'cpus' to set the limit",
    ),
    ("mem_swappiness memswap_limit oom_kill_disable oom_score_adj", "use 'mem_limit' to set the limit"),
];

const PROCESSES: &str = "the provider limits the number of processes";

/// The keys that aren't supported, but whose effect a file can have in another way.
const REPLACEABLE: [(&str, &str); 2] = [
    (
        "pre_start",
        "pre-start hooks aren't supported: make each one a service, and wait for it with 'depends_on' and the \
         condition service_completed_successfully",
    ),
    ("umask", "this key isn't supported: remove it, and start the program with sh -c 'umask 0027 && exec PROGRAM'"),
];

const REFUSED: [(&str, &str); 11] = [
    ("userns_mode", "the provider chooses how user ids are mapped"),
    ("pids_limit", PROCESSES),
    ("storage_opt", "only 'disk' in 'x-tombolo' limits the files outside volumes"),
    ("sysctls", "containers cannot change kernel settings"),
    ("domainname mac_address uts", "the provider sets up the network"),
    ("credential_spec", "Windows accounts aren't supported"),
    ("external_links", "only the services of this file can be reached by name"),
    ("device_cgroup_rules", "containers cannot use the host's devices"),
    ("use_api_socket", "containers cannot use the host's container engine"),
    ("provider models", "Docker plugins aren't supported"),
    ("post_start", "post-start hooks aren't supported"),
];

pub(crate) fn check(name: &str, service: &Field<'_>) {
    let listed = NOTED.iter().chain(&REPLACEABLE).chain(&REFUSED).map(|(keys, _)| *keys);
    service.check_keys(&[READ, CHECKED, IGNORED].into_iter().chain(listed).collect::<Vec<_>>().join(" "));
    let present = |keys: &'static str| keys.split_whitespace().filter_map(|key| service.get(key)).filter(has_effect);
    for (keys, why) in NOTED {
        present(keys).for_each(|field| field.note(format!("left out: {why}")));
    }
    for (keys, why) in REFUSED {
        present(keys).for_each(|field| refuse(name, &field, why));
    }
    for (keys, text) in REPLACEABLE {
        present(keys).for_each(|field| field.refuse_service(name, text));
    }
    if let Some(field) = service.at(&["deploy", "resources", "limits", "pids"]).filter(has_effect) {
        refuse(name, &field, PROCESSES);
    }
    if let Some(field) = service.get("privileged").filter(|_| service.is_set("privileged")) {
        refuse(name, &field, "privileged containers aren't supported");
    }
    if let Some(field) = service.get("pid").filter(has_effect) {
        refuse(name, &field, "containers cannot see other processes");
    }
    if let Some(field) = service.get("cgroup").filter(|_| service.word("cgroup") == Some("host")) {
        refuse(name, &field, "containers cannot see the host's control groups");
    }
    match service.get("ipc").zip(service.word("ipc")) {
        None | Some((_, "private" | "shareable")) => {}
        Some((field, "host")) => {
            field.note("left out: the service has its own /dev/shm, which counts towards its memory")
        }
        Some((field, _)) => refuse(name, &field, "containers cannot share memory with others"),
    }
    // Only the provider knows which volumes an image declares.
    if let Some(field) = service.get("volumes_from").filter(has_effect) {
        field.refuse(
            "the volumes that an image declares can't be shared: remove this key, and list the same named volumes or \
             folders under 'volumes' in both services",
        );
    }
    check_network(name, service);
    for option in service.list("security_opt") {
        match option.text().map(|text| text.split_once([':', '=']).unwrap_or((text, ""))) {
            None | Some(("no-new-privileges", _)) => {}
            // SELinux labels decide on access to the host's files, of which containers get copies.
            Some(("label", _) | ("seccomp" | "apparmor", "builtin" | "docker-default")) => {
                option.note("left out: the provider chooses the security profile");
            }
            Some(_) => refuse(name, &option, "containers cannot have their own security profile, or run without one"),
        }
    }
    if let Some(labels) =
        service.get("labels").filter(|field| field.entries().iter().any(|(key, _)| key.starts_with("traefik.")))
    {
        labels.note("left out: Traefik labels have no effect here, and published ports are reachable without a proxy");
    }
    if let Some(deploy) = service.get("deploy") {
        deploy.check_keys(
            "endpoint_mode labels mode placement replicas resources restart_policy rollback_config update_config",
        );
        deploy
            .get("placement")
            .inspect(|field| field.note("left out: use 'where' in 'x-tombolo' to control placement"));
    }
}

/// Refuses services that would share the host's memory with each other.
pub(crate) fn check_shared_memory(services: &[(&str, Field<'_>)]) {
    let sharing = services.iter().filter(|(_, service)| service.word("ipc") == Some("host"));
    for (name, service) in sharing.skip(1) {
        if let Some(field) = service.get("ipc") {
            refuse(name, &field, "services cannot share memory with each other, and each has its own /dev/shm");
        }
    }
}

/// Refuses a key that needs the user's own machine.
pub(crate) fn refuse(service: &str, field: &Field<'_>, why: &str) {
    field.refuse_service(service, &format!("{why}: remove it"));
}

pub(crate) fn has_effect(field: &Field<'_>) -> bool {
    match &field.item.value {
        Value::Null | Value::Invalid(_) => false,
        Value::Text(filled) => !matches!(&*filled.text, "" | "false"),
        Value::List(items) => !items.is_empty(),
        Value::Map(entries) => !entries.is_empty(),
    }
}

fn check_network(name: &str, service: &Field<'_>) {
    if let Some((field, mode)) = service.get("network_mode").zip(service.word("network_mode")) {
        match mode {
            "host" => field.refuse_service(
                name,
                "containers cannot use the host's network: remove this key, list the service's ports under 'ports', and \
                 reach other services by name instead of localhost",
            ),
            _ if mode.starts_with("container:") => {
                refuse(name, &field, "a service cannot join the network of a container outside the workload")
            }
            _ => {}
        }
    }
    for host in values(service, "extra_hosts") {
        if host.item.text().is_some_and(|text| text.contains("host-gateway")) {
            host.refuse("host-gateway refers to your machine, which containers cannot reach: remove this entry");
        } else {
            host.refuse("host names can't be added: remove this entry, and use the address or a service's name");
        }
    }
    for server in values(service, "dns") {
        if server.text().and_then(|text| text.parse().ok()).is_some_and(is_private) {
            refuse(name, &server, "containers cannot use a private name server");
        } else {
            server.note("left out: the provider resolves the names of internet hosts");
        }
    }
    for domain in values(service, "dns_search").iter().filter(|domain| domain.text() != Some(".")) {
        domain.refuse("search domains aren't supported: remove this entry, and use full host names");
    }
}

fn is_private(address: IpAddr) -> bool {
    match address {
        // VPNs use 100.64.0.0/10.
        IpAddr::V4(address) if matches!(address.octets(), [100, 64..128, ..]) => true,
        IpAddr::V4(address) => address.is_private() || address.is_loopback() || address.is_link_local(),
        IpAddr::V6(address) => address.is_unique_local() || address.is_loopback() || address.is_unicast_link_local(),
    }
}

/// Returns the values of a key that may be a list, a mapping or a single text.
fn values<'a>(service: &Field<'a>, key: &str) -> Vec<Field<'a>> {
    match service.get(key).filter(has_effect) {
        Some(field) if field.is_list() => field.items(),
        Some(field) if field.is_map() => field.entries().into_iter().map(|(_, value)| value).collect(),
        single => Vec::from_iter(single),
    }
}
