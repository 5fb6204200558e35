//! Every key of the Compose specification, up to Compose 5.7, with what becomes of it.
//!
//! Each line has the key between `«` and `»`, in a text that also works without that part. A key that is refused or left out as a
//! whole stands for the keys below it.

use compose::Application;

use crate::sample::{Sample, sample};

/// These change what is run or built.
const FOLLOWED: &str = r#"
top: «name: other»
top: «include: [more/compose.yaml]»
top: include: [{ path: [more/compose.yaml«, base.yaml»] }]
top: include: [{ path: more/compose.yaml«, env_file: app.env» }]
top: include: [{ path: more/compose.yaml«, project_directory: .» }]
«cap_add: [SYS_CHROOT], » cap_drop: [ALL]
«cap_drop: [ALL]»
«command: run»
«configs: [page]»
configs: [{ source: page«, target: /a» }]
configs: [{ source: page«, mode: 0440» }]
configs: [{ source: page, mode: 0400«, uid: "5"» }]
configs: [{ source: page, mode: 0400«, gid: "5"» }]
«container_name: other»
«cpus: 2»
«depends_on: [db]»
depends_on: { db: { condition: service_«healthy }, x: { required: false, condition: service_»started } }
depends_on: { «x: { required: false }, db: {}» }
«deploy: { replicas: 2 }»
deploy: { resources: { limits: { «cpus: 2» } } }
deploy: { resources: { limits: { «memory: 2g» } } }
deploy: { resources: { reservations: { «cpus: 2» } } }
deploy: { resources: { reservations: { «memory: 2g» } } }
deploy: { resources: { reservations: { «devices: [{ capabilities: [gpu] }]» } } }
deploy: { resources: { reservations: { devices: [{ capabilities: [gpu]«, count: 2» }] } } }
deploy: { resources: { reservations: { devices: [{ capabilities: [gpu]«, device_ids: ["0", "1"]» }] } } }
deploy: { resources: { reservations: { devices: [{ capabilities: [gpu]«, driver: amd» }] } } }
deploy: { resources: { reservations: { «generic_resources: [{ discrete_resource_spec: { kind: gpu, value: 1 } }]» } } }
restart: always, deploy: { restart_policy: { «condition: on-failure» } }
restart: on-failure, deploy: { restart_policy: { «max_attempts: 3» } }
«devices: [{ source: /dev/kfd, target: /dev/kfd, permissions: rw }]»
«entrypoint: run»
«env_file: app.env»
env_file: [{ path: app.env«, format: raw» }]
env_file: [«{ path: missing.env, required: false }, app.env»]
«environment: [A=1]»
«expose: [80]»
«extends: { file: base.yaml, service: web }»
«gpus: all»
gpus: [{ capabilities: [gpu]«, count: 2» }]
gpus: [{ capabilities: [gpu]«, device_ids: ["0", "1"]» }]
gpus: [{ capabilities: [gpu]«, driver: amd» }]
«group_add: ["5"]»
«healthcheck: { test: check }»
healthcheck: { test: check«, disable: true» }
healthcheck: { test: check«, interval: 5s» }
healthcheck: { test: check«, retries: 9» }
healthcheck: { test: check«, timeout: 5s» }
«hostname: other»
«init: true»
«links: [db]»
«mem_limit: 2g»
«mem_reservation: 2g»
«network_mode: none»
«networks: [back]»
networks: { default: { «aliases: [other]» } }
«platform: linux/arm64»
«ports: [80]»
ports: [{ target: 80«, published: 8080» }]
ports: [{ target: 80«, host_ip: 127.0.0.1» }]
ports: [{ target: 80«, protocol: udp» }]
«pre_stop: [{ command: save }]»
«profiles: [debug]»
«pull_policy: always»
«read_only: true»
«restart: always»
«runtime: nvidia»
«scale: 2»
«secrets: [key]»
secrets: [{ source: key«, target: other» }]
secrets: [{ source: key«, mode: 0440» }]
secrets: [{ source: key, mode: 0400«, uid: "5"» }]
secrets: [{ source: key, mode: 0400«, gid: "5"» }]
«security_opt: [no-new-privileges]»
«shm_size: 1g»
«stdin_open: true»
«stop_grace_period: 1m»
«stop_signal: SIGINT»
«tmpfs: /a»
«tty: true»
«ulimits: { nofile: { soft: 1, hard: 2 } }»
«user: "5"»
«volumes: [{ type: volume, source: data, target: /a }]»
volumes: [{ type: volume, source: data, target: /a«, read_only: true» }]
volumes: [{ type: volume, source: data, target: /a, volume: { «nocopy: true» } }]
volumes: [{ type: volume, source: data, target: /a, volume: { «subpath: b» } }]
volumes: [{ type: tmpfs, target: /a, tmpfs: { «size: 1m» } }]
volumes: [{ type: image, source: "library.internal/site:1", target: /a, image: { «subpath: html» } }]
«working_dir: /a»
«build: { context: . }»
build: { «additional_contexts: { more: more }» }
build: { «args: [A=1]» }
build: { «dockerfile: base.yaml» }
build: { «dockerfile_inline: FROM a» }
build: { «extra_hosts: ["a=192.0.2.1"]» }
build: { «labels: [a=b]» }
build: { «network: none» }
build: { «no_cache: true» }
build: { «platforms: [linux/arm64]» }
build: { «pull: true» }
build: { «secrets: [{ source: key, target: other }]» }
build: { «shm_size: 1g» }
build: { «ssh: [default]» }
build: { «tags: [other]» }
build: { «target: test» }
network: «internal: true»
secret: «file: app.env, » environment: HOME
config: «file: app.env, » content: a
config: «environment: HOME, » content: a
config: content: a«b»
"#;

/// An error names these.
const REFUSED: &str = r#"
top: «jobs: { backup: { image: a, triggers: { manual: true } } }»
«cgroup: host»
«credential_spec: { file: a }»
deploy: { resources: { limits: { «pids: 10» } } }
deploy: { resources: { reservations: { devices: [{ capabilities: [gpu], «options: { a: b }» }] } } }
«device_cgroup_rules: ["c 1:3 mr"]»
«dns: 10.0.0.1»
«dns_search: example.org»
«domainname: example.org»
«external_links: [a]»
«extra_hosts: ["a=192.0.2.1"]»
gpus: [{ count: 1, «options: { a: b }» }]
«ipc: "service:db"»
«mac_address: "02:00:00:00:00:01"»
«models: [a]»
networks: { back: { «driver_opts: { a: b }» } }
networks: { back: { «interface_name: eth7» } }
networks: { back: { «ipv4_address: 192.0.2.1» } }
networks: { back: { «ipv6_address: "2001:db8::1"» } }
networks: { back: { «link_local_ips: [169.254.0.1]» } }
networks: { back: { «mac_address: "02:00:00:00:00:01"» } }
networks: { back: { «use_service_name_alias: false» } }
«pid: host»
«pids_limit: 10»
«post_start: [{ command: a }]»
«pre_start: [{ command: a }]»
pre_stop: [{ command: a, «environment: [A=1]» }]
pre_stop: [{ command: a, «privileged: true» }]
pre_stop: [{ command: a, «user: root» }]
pre_stop: [{ command: a, «working_dir: /a» }]
«privileged: true»
«provider: { type: a }»
«storage_opt: { size: 1G }»
«sysctls: [net.core.somaxconn=1024]»
«umask: "0027"»
«use_api_socket: true»
«userns_mode: host»
«uts: host»
volumes: [{ type: bind, source: ./more, target: /a, bind: { «recursive: disabled» } }]
«volumes_from: [db]»
build: { «entitlements: [network.host]» }
build: { «no_cache_filter: test» }
build: { «privileged: true» }
network: «driver: macvlan»
network: «driver_opts: { com.docker.network.bridge.enable_icc: "false" }»
network: «enable_ipv4: false»
network: «external: true»
volume: «driver: nfs»
volume: «driver_opts: { device: ":/a" }»
volume: «external: true»
volume: «name: other»
secret: file: app.env, «driver: a»
secret: file: app.env, «driver_opts: { a: b }»
secret: file: app.env, «template_driver: golang»
config: content: a, «template_driver: golang»
"#;

/// A note names these. They only affect a program's speed, or describe the user's own machine.
const NOTED: &str = r#"
«blkio_config: { weight: 10 }»
«cgroup_parent: a»
«cpu_count: 2»
«cpu_percent: 2»
«cpu_period: 2»
«cpu_quota: 2»
«cpu_rt_period: 2»
«cpu_rt_runtime: 2»
«cpu_shares: 2»
«cpuset: "0"»
depends_on: { db: { «restart: true» } }
deploy: { «placement: { constraints: [a] }» }
«dns_opt: [use-vc]»
«mem_swappiness: 2»
«memswap_limit: 2g»
«oom_kill_disable: true»
«oom_score_adj: 2»
volumes: [{ type: bind, source: ./more, target: /a, bind: { «propagation: rslave» } }]
volumes: [{ type: tmpfs, target: /a, tmpfs: { «mode: 0700» } }]
build: { «cache_from: [a]» }
build: { «cache_to: [a]» }
build: { «isolation: default» }
build: { «provenance: true» }
build: { «sbom: true» }
build: { «ulimits: { nofile: 1 }» }
network: «enable_ipv6: true»
"#;

/// No program can tell these from their absence: they are for other tools, for a swarm, or for a failing health check, which restarts
/// nothing here. `ipam` only matters with addresses, which are refused.
const WITHOUT_EFFECT: &str = r#"
top: «version: "3.9"»
top: «models: { a: { model: a } }»
«annotations: [a=b]»
«attach: false»
deploy: { «endpoint_mode: vip, labels: [a=b], mode: replicated, rollback_config: {}, update_config: {}» }
deploy: { restart_policy: { «delay: 5s, window: 5s» } }
«develop: { watch: [] }»
healthcheck: { test: check«, start_interval: 1s, start_period: 1m» }
«isolation: default»
«label_file: app.env»
«labels: [a=b]»
«logging: { driver: local }»
networks: { back: { «gw_priority: 1, priority: 1» } }
ports: [{ target: 80«, app_protocol: http, mode: host, name: web» }]
«pull_refresh_after: 1h»
volumes: [{ type: bind, source: ./more, target: /a«, consistency: cached, bind: { selinux: z, create_host_path: true }» }]
volumes: [{ type: volume, source: data, target: /a, volume: { «labels: [a=b]» } }]
build: { secrets: [{ source: key«, uid: "5", gid: "5", mode: 0400» }] }
network: «attachable: true, ipam: { driver: default }, labels: [a=b], name: other»
volume: «labels: [a=b]»
secret: file: app.env«, labels: [a=b], name: other»
config: content: a«, labels: [a=b], name: other»
"#;

/// Puts a line into a project. It belongs to a service, unless it starts with another place.
fn project(line: &str) -> Sample {
    let at = |place: &str| line.strip_prefix(place).and_then(|rest| rest.strip_prefix(": "));
    let [top, network, volume, secret, config] = ["top", "network", "volume", "secret", "config"].map(at);
    let service = match (network, volume, secret, config) {
        (Some(_), ..) => "networks: [back]",
        (_, Some(_), ..) => "volumes: ['data:/data']",
        (_, _, Some(_), _) => "secrets: [key]",
        (.., Some(_)) => "configs: [page]",
        _ if top.is_some() => "",
        _ => line,
    };
    let text = format!(
        "services:\n  app: {{ image: a, {service} }}\n  db: {{ image: a }}\nnetworks: {{ back: {{ {} }} }}\n\
         volumes: {{ data: {{ {} }} }}\nsecrets: {{ key: {{ {} }} }}\nconfigs: {{ page: {{ {} }} }}\n{}",
        network.unwrap_or_default(),
        volume.unwrap_or_default(),
        secret.unwrap_or("file: app.env"),
        config.unwrap_or("content: a"),
        top.unwrap_or_default(),
    );
    sample(&text)
        .file("Dockerfile", "FROM a")
        .file("app.env", "TAG='1'")
        .file("base.yaml", "services: { web: { image: a, command: base } }")
        .file("more/compose.yaml", "services: { more: { image: 'a:${TAG:-0}', volumes: ['./app.env:/a:ro'] } }")
        .file("more/app.env", "")
}

/// Returns the key of each line, and the results without and with it.
fn tried(lines: &str) -> impl Iterator<Item = (&str, &str, Application, Result<Application, String>)> {
    lines.trim().lines().map(|line| {
        let (before, rest) = line.split_once('«').unwrap();
        let (part, after) = rest.split_once('»').unwrap();
        let without = project(&[before, after].concat()).convert().unwrap_or_else(|error| panic!("{line}: {error}"));
        (line, part.split(':').next().unwrap(), without, project(&[before, part, after].concat()).convert())
    })
}

fn runs_the_same(one: &Application, other: &Application) -> bool {
    one.intent == other.intent && one.sent.builds == other.sent.builds
}

#[test]
fn followed_keys_change_the_application() {
    let is_lost = |without: &_, with: &Result<_, _>| with.as_ref().map_or(true, |with| runs_the_same(without, with));
    let lost = tried(FOLLOWED).filter(|(_, _, without, with)| is_lost(without, with));
    assert_eq!(Vec::from_iter(lost.map(|(line, _, _, with)| (line, with.err()))), []);
    project("volumes: [{ type: bind, source: ./disk, target: /a, bind: { create_host_path: false } }]")
        .is_refused(&["./disk doesn't exist"]);
}

#[test]
fn refused_keys_are_named_but_not_taken_for_slips() {
    for (line, key, _, with) in tried(REFUSED) {
        let Err(error) = with else { panic!("{line} is accepted") };
        assert!(error.contains(key), "{line}: {error}");
        assert!(!error.contains("no such key"), "{line}: {error}");
    }
    project("secret: external: true").is_refused(&["external"]);
    project("config: external: true").is_refused(&["external"]);
}

#[test]
fn keys_that_are_left_out_get_a_note() {
    for (line, key, _, with) in tried(NOTED) {
        let notes = with.unwrap().notes;
        assert!(notes.iter().any(|note| note.path.ends_with(key) && note.text.starts_with("left out")), "{line}");
    }
}

#[test]
fn keys_without_an_effect_are_accepted() {
    for (line, _, without, with) in tried(WITHOUT_EFFECT) {
        assert!(runs_the_same(&without, &with.unwrap()), "{line}");
    }
}
