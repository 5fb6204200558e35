//! The keys of services.

use intent::{Condition, DataRules};
use kernel::Quantity;
use rear_proto::{pod::Check, workload::Restart};

use crate::sample::{sample, web};

#[test]
fn ports_are_read_in_all_forms() {
    let ports = "[80, '81:81', '127.0.0.1:82:82', '[::1]:83:83', '127.0.0.1::84', 85-86:95-96, 53:53/udp, 1-9:87]";
    let app = web(&format!("ports: {ports}")).runs();
    let same = |port| (Some(port), port);
    let ranged = [(Some(85), 95), (Some(86), 96)];
    let wanted = [(None, 80), same(81), same(82), same(83), (None, 84), ranged[0], ranged[1], same(53), (None, 87)];
    assert_eq!(app.local_ports("web"), wanted);
    web("ports: ['80:http', 70000, 1-2:1-3]").is_refused(&[
        "ports[0]: 'http'",
        "ports[1]",
        "ports[2]: the local and container port ranges",
    ]);
    let app = web("ports: ['80:80', '8443:443']").with(|options| options.may_listen = |port| port >= 1024).runs();
    assert_eq!(app.local_ports("web"), [(None, 80), (Some(8443), 443)]);
    app.has_note("doesn't have permission to listen on port 80");
}

#[test]
fn commands_are_split_as_a_shell_does() {
    let text =
        "services:\n  web:\n    image: a\n    command: sh -c 'a; b' \"c \\\" d\" e\\ f '' #*\n    entrypoint: run *#";
    let app = sample(text).runs();
    assert_eq!(app.container("web").args, ["sh", "-c", "a; b", "c \" d", "e f", ""]);
    assert_eq!(app.container("web").command, ["run", "*#"]);
    assert_eq!(web("entrypoint: '', command: ls").runs().container("web").command, ["ls"]);
    web("command: 'a && b', entrypoint: \"'a\"").is_refused(&["sh -c", "not closed"]);
}

#[test]
fn limits_have_defaults_and_units_of_1024() {
    let resources = |keys| web(keys).runs().component("web").workload.resources;
    assert_eq!(resources("").memory, Quantity::bytes(1 << 30));
    let limited = resources("mem_limit: 1536mb, deploy: { resources: { limits: { memory: 1.5G, cpus: '0.5' } } }");
    assert_eq!((limited.memory, limited.cpu), (Quantity::bytes(1536 << 20), Quantity::millis(500)));
    web("mem_limit: 1g, deploy: { resources: { limits: { memory: 2g } } }").is_refused(&["a different amount"]);
    web("mem_limit: 512, cpus: many").is_refused(&["add a unit", "'many'"]);
    let devices = "deploy: { resources: { reservations: { devices: [{ capabilities: [gpu], device_ids: [0, 3] }] } } }";
    assert_eq!([resources(devices).gpu, resources("gpus: all").gpu], [2, 1].map(Quantity::units));
}

#[test]
fn users_restarts_and_health_checks_become_fields_of_the_pod() {
    let user = |text| {
        let container = web(&format!("user: '{text}'")).runs().container("web").clone();
        (container.user, container.group, container.user_name)
    };
    assert_eq!(
        [user("root"), user("5:6"), user(":")],
        [(Some(0), None, None), (Some(5), Some(6), None), (None, None, None)]
    );
    assert_eq!(user("5:staff"), (None, None, Some("5:staff".to_owned())));
    let restarts = ["", "restart: no", "restart: unless-stopped"]
        .map(|setting| web(setting).runs().component("web").workload.restart);
    assert_eq!(restarts, [Restart::OnInterruption, Restart::Never, Restart::Always]);
    let app = web("healthcheck: { test: 'echo $$(id)', interval: 1m30s, timeout: 500ms }").runs();
    let probe = app.container("web").readiness_probe.clone().unwrap();
    assert_eq!(probe.check, Check::Command(["/bin/sh", "-c", "echo $(id)"].map(str::to_owned).to_vec()));
    assert_eq!((probe.period, probe.timeout, probe.failures), (90, 1, 3));
    assert!(app.pod("web").open_unready);
    assert!(app.container("web").liveness_probe.is_none());
}

#[test]
fn volumes_do_not_change_the_restart_policy() {
    let text = "services:
  web: { image: a, depends_on: { db: { condition: service_started }, setup: { condition: service_completed_successfully } } }
  db: { image: a, command: postgres, volumes: [/data] }
  cache: { image: a, restart: on-failure, volumes: [/data] }
  page: { image: a, command: httpd, ports: [80], volumes: [/data] }
  setup: { image: a, volumes: [/data] }
  backup: { image: a, command: dump, volumes: [/data] }";
    let app = sample(text).runs();
    let restart = |name| app.component(name).workload.restart;
    assert_eq!(["db", "page", "web", "setup", "backup"].map(restart), [Restart::OnInterruption; 5]);
    assert_eq!(restart("cache"), Restart::OnFailure);
}

#[test]
fn services_keep_their_files_and_get_disk_without_reserving_it() {
    let app =
        sample("services: { web: { image: a }, lab: { image: a, x-tombolo: { disk: 9Gi, ephemeral: true } } }").runs();
    let [web, lab] = ["web", "lab"].map(|name| &app.component(name).workload);
    assert_eq!(web.data, DataRules::COMPOSE);
    assert_eq!(lab.data, DataRules { disk: "9Gi".parse().unwrap(), resumes: true, ..DataRules::default() });
    assert_eq!(web.resources, lab.resources);
    sample("services: { web: { image: a, x-tombolo: { disk: much } } }").is_refused(&["a size such as"]);
}

#[test]
fn all_names_of_a_service_lead_to_all_its_ports() {
    let text = "services:
  web: { image: a, links: ['My_DB:database'], container_name: web }
  My_DB: { image: a, container_name: shop-db, hostname: db.example.org }
  cache: { image: a, hostname: web }";
    sample(text).is_refused(&["the name 'web' already refers to another service"]);
    let app = sample(&text.replace(", hostname: web", "")).runs();
    assert_eq!(app.names(), ["web", "my-db", "cache"]);
    assert_eq!(app.component("my-db").aliases, ["my_db", "shop-db", "db.example.org", "database"]);
    assert!(app.component("my-db").workload.all_ports);
    assert!(app.component("web").aliases.is_empty());
}

const ORDERED: &str = "services:
  web:
    image: a
    depends_on: { migrate: { condition: service_completed_successfully }, cache: { condition: service_started } }
  migrate: { image: a, restart: always, depends_on: { db: { condition: service_healthy } } }
  db: { image: a }
  cache: { image: a }
";

#[test]
fn a_service_without_ports_is_a_server_if_others_use_it() {
    let text = "services:
  web: { image: a, ports: [80], links: ['linked:alias'], depends_on: [cache, once] }
  cache: { image: a, command: redis-server --maxmemory 20mb }
  linked: { image: a }
  exposed: { image: a, expose: [9000] }
  once: { image: a, restart: 'no' }
  train: { image: a, depends_on: { setup: { condition: service_completed_successfully } } }
  setup: { image: a }";
    let app = sample(text).runs();
    let kind = |name| app.0.intent.policy(name).kind;
    assert_eq!(["web", "cache", "linked", "exposed"].map(kind), [intent::Kind::Server; 4]);
    assert_eq!(["once", "train", "setup"].map(kind), [intent::Kind::Job; 3]);
}

#[test]
fn workloads_wait_for_health_and_success() {
    let app = sample(ORDERED).runs();
    assert_eq!(app.component("web").after, [("migrate".to_owned(), Condition::Succeeded)].into());
    assert_eq!(app.component("migrate").after, [("db".to_owned(), Condition::Ready)].into());
    assert!(app.container("db").image_check);
    assert!(!app.container("cache").image_check);
    sample(&ORDERED.replace("db: { image: a", "db: { depends_on: [web], image: a")).is_refused(&["in a cycle"]);
}

#[test]
fn references_to_other_services_imply_dependencies() {
    for key in ["links: ['db:sql', db]", "network_mode: 'service:db'"] {
        let app = sample(&format!("services: {{ db: {{ image: a }}, web: {{ image: a, {key} }} }}")).runs();
        assert_eq!(
            app.0.intent.workloads.iter().find_map(|workload| workload.depends_on.get("web")).unwrap(),
            &["db"],
            "{key}"
        );
    }
}

#[test]
fn containers_of_one_pod_keep_their_order() {
    let changes = "services: { migrate: { network_mode: 'service:web' }, db: { network_mode: 'service:web' } }";
    sample(ORDERED).file("compose.override.yaml", changes).is_refused(&["can't wait for the image's health check"]);
    let checked = ORDERED.replace("db: { image: a", "db: { healthcheck: { test: ready }, image: a");
    let app = sample(&checked).file("compose.override.yaml", changes).runs();
    let first: Vec<_> =
        app.pod("web").init_containers.iter().map(|container| (&*container.name, container.sidecar)).collect();
    assert_eq!((first, app.names()), (vec![("db", true), ("migrate", false)], vec!["web", "cache"]));
    assert!(app.component("web").after.is_empty());
    assert!(app.pod("web").init_containers[0].startup_probe.is_some());
}

#[test]
fn all_refusals_come_at_once_and_services_can_be_left_out() {
    let text = "services:
  web: { image: a, build: ., cpu_shares: 9, depends_on: [watch], x-own: 1, privileged: false }
  watch:
    image: a
    privileged: true
    devices: [/dev/kmsg]
    cap_add: [NET_ADMIN]
    network_mode: host
    pid: host
  api: { build: . }";
    let errors = sample(text).is_refused(&[
        "watch: privileged: ",
        "line 5",
        "--without watch",
        "api: build: Dockerfile doesn't exist",
    ]);
    assert_eq!(errors.lines().count(), 6, "{errors}");
    let app = sample(text).with(|options| options.without = vec!["watch".into(), "api".into()]).runs();
    assert_eq!(app.names(), ["web"]);
    app.has_note("web: cpu_shares: left out");
    web("").with(|options| options.without = vec!["wbe".into()]).is_refused(&["there is no service 'wbe'"]);
}

#[test]
fn ulimits_are_read() {
    let app = web("ulimits: { nproc: 65535, nofile: { soft: 20, hard: '40' }, memlock: -1 }").runs();
    assert_eq!(app.container("web").ulimits.to_string(), "memlock=-1:-1,nofile=20:40,nproc=65535:65535");
    app.has_note("Kubernetes clusters keep their own limits");
    web("ulimits: { files: 1 }").is_refused(&["no such limit"]);
    assert!(web("ulimits: {}").runs().container("web").ulimits.0.is_empty());
    web("ulimits: { nofile: many, core: { soft: 1 } }").is_refused(&["expected a whole number", "'hard' is missing"]);
}

#[test]
fn own_settings_choose_hosts_price_and_place() {
    let text = "x-tombolo: { reach: [example.org], price: { max: 0.10 }, where: { location: Turin } }
services:
  web: { image: a, platform: linux/arm64/v8 }
  db: { image: a, x-tombolo: { reach: [] } }";
    let app = sample(text).runs();
    assert_eq!(
        [&app.component("web").workload.reach[0], &app.component("db").workload.reach[0]],
        ["example.org", "none"]
    );
    let intent = &app.0.intent;
    assert_eq!(intent.ceiling.unwrap().amount, "0.10".parse().unwrap());
    assert_eq!(
        (intent.place.location.as_deref(), intent.place.architecture.as_deref()),
        (Some("Turin"), Some("arm64"))
    );
    sample(&text.replace("reach: [e", "raech: [e").replace("max", "most")).is_refused(&["'reach'?", "x-tombolo.price"]);
}

#[test]
fn service_wants_sudo_unless_it_forbids_new_privileges() {
    let wants = |option| web(&format!("security_opt: [{option}]")).runs().container("web").wants_sudo();
    let options = ["", "no-new-privileges=false", "no-new-privileges", "'no-new-privileges:true'"];
    assert_eq!(options.map(wants), [true, true, false, false]);
}

#[test]
fn udp_port_that_is_only_exposed_is_refused_if_others_could_use_it() {
    sample("services: { a: { image: a, expose: [9000/udp] }, b: { image: a } }")
        .is_refused(&["add '9000/udp' to `ports`"]);
    web("expose: [9000/udp]").runs();
    web("expose: 9000").runs();
}

#[test]
fn published_udp_port_needs_a_provider_with_udp() {
    assert!(!web("ports: [53/udp]").runs().component("web").workload.ports[0].optional);
}

#[test]
fn restarts_are_counted_only_for_a_whole_workload() {
    let retries = |setting| web(setting).runs().component("web").workload.retries;
    let deploy = "deploy: { restart_policy: { condition: on-failure, max_attempts: 2 } }";
    assert_eq!(["restart: 'on-failure:3'", "restart: 'on-failure:0'", deploy].map(retries), [Some(3), None, Some(2)]);
    web("restart: 'on-failure:often'").is_refused(&["on-failure:often"]);
    sample("services: { a: { image: a }, b: { image: a, restart: 'on-failure:3', network_mode: 'service:a' } }")
        .is_refused(&["restarts can't be counted"]);
}

#[test]
fn a_service_without_restart_runs_again_only_after_an_interruption() {
    let policy = web("ports: [80], scale: 2").runs().0.intent.policy("web");
    assert!(policy.may_repeat() && policy.outlasts_failed_update());
    assert!(!policy.retries_update(true) && !policy.retries_update(false) && !policy.fails_together());
}

#[test]
fn keys_for_stopping_reach_the_container() {
    let app = web("stop_signal: SIGINT, pre_stop: [{ command: 'save $$(now)' }]").runs();
    let container = app.container("web");
    assert_eq!(container.stop_signal.as_deref(), Some("SIGINT"));
    assert_eq!(container.pre_stop, Some(rear_proto::pod::PreStop::Command(vec!["save".into(), "$(now)".into()])));
    web("pre_stop: [{ command: a, user: root }, { command: b }]").is_refused(&["only one hook", "remove this key"]);
}

#[test]
fn keys_that_would_change_their_meaning_are_refused() {
    for (setting, why) in [
        ("extra_hosts: ['db:10.0.0.5']", "host names can't be added"),
        ("dns: 10.0.0.2", "private name server"),
        ("dns: 100.100.100.100", "private name server"),
        ("dns: 'fd00::1'", "private name server"),
        ("network_mode: host, ports: [80]", "the host's network"),
        ("userns_mode: keep-id", "how user ids are mapped"),
        ("cgroup: host", "control groups"),
        ("pids_limit: 9", "number of processes"),
        ("storage_opt: { size: 20G }", "'disk' in 'x-tombolo'"),
        ("security_opt: ['seccomp=unconfined']", "or run without one"),
        ("dns_search: [lab.example.org]", "search domains"),
        ("external_links: [db]", "only the services of this file"),
        ("security_opt: ['seccomp=strict.json']", "own security profile"),
        ("group_add: [staff]", "numeric group id"),
        ("extra_hosts: { me: host-gateway }", "containers cannot reach"),
        ("volumes_from: [db]", "list the same named volumes"),
        ("sysctls: { net.ipv4.ip_forward: 1 }", "kernel settings"),
        ("mac_address: '02:00:00:00:00:01'", "sets up the network"),
        ("runtime: runsc", "chooses the container runtime"),
        ("ports: ['80:80', '8080:80']", "one local port"),
        ("volumes: ['/etc/localtime:/etc/localtime:ro']", "time zone is unknown"),
    ] {
        web(setting).is_refused(&[why]);
    }
    web("cgroup: private, dns: [1.1.1.1], dns_search: ., security_opt: ['label:disable']").runs();
}

#[test]
fn a_dependency_is_never_dropped() {
    let text = "services:
  db: { image: a, healthcheck: { test: ready } }
  seed: { image: a, network_mode: 'service:db' }
  web: { image: a, depends_on: { seed: { condition: service_completed_successfully } } }";
    sample(text).is_refused(&["its end can only be awaited"]);
    let cycle = text
        .replace("seed: { condition: service_completed_successfully", "db: { condition: service_healthy")
        .replace("seed: { image: a", "seed: { depends_on: { web: { condition: service_healthy } }, image: a");
    sample(&cycle).is_refused(&["would create a cycle"]);
}

#[test]
fn init_makes_the_first_process_that_of_the_pod() {
    assert!(web("init: true").runs().pod("web").share_processes);
    assert!(!web("init: false").runs().pod("web").share_processes);
    sample("services: { a: { image: a, init: true }, b: { image: a, network_mode: 'service:a' } }")
        .is_refused(&["set 'init' for all of them"]);
}
