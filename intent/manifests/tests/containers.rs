//! Containers: programs, probes, ends and security.

use rear_proto::pod::{Check, Container, PreStop, Probe};

use crate::sample::{converted, deployment, notes, pod, refused, web};

#[test]
fn programs_keep_their_settings() {
    let application = converted(&deployment(
        "terminationGracePeriodSeconds: 5\nhostname: front",
        "command: [sh, -c]\nargs: ['echo $(A)']\nworkingDir: /srv\nimagePullPolicy: Always",
    ));
    let Container { command, args, working_dir, always_pull, .. } = web(&application);
    assert_eq!((command.as_slice(), args.as_slice()), (&["sh".into(), "-c".into()][..], &["echo $(A)".into()][..]));
    assert_eq!((working_dir.as_deref(), *always_pull), (Some("/srv"), true));
    let pod = pod(&application, "web");
    assert_eq!((pod.grace_seconds, pod.hostname.as_deref()), (Some(5), Some("front")));
    assert!(refused(&deployment("", "").replace("image: nginx:1.27", "")).contains("the image is missing"));
}

#[test]
fn init_containers_and_sidecars_run_first() {
    let spec = "initContainers: [{ name: a, image: b }, { name: c, image: d, restartPolicy: Always }]";
    let application = converted(&deployment(spec, ""));
    let first: Vec<_> =
        pod(&application, "web").init_containers.iter().map(|one| (one.name.as_str(), one.sidecar)).collect();
    assert_eq!(first, [("a", false), ("c", true)]);
}

#[test]
fn probes_have_the_defaults_of_kubernetes() {
    let application = converted(&deployment(
        "",
        "ports: [{ name: http, containerPort: 8080 }]
startupProbe: { exec: { command: [ready] }, failureThreshold: 30 }
readinessProbe:
  httpGet: { path: healthz, port: http, scheme: HTTPS, httpHeaders: [{ name: A, value: b }] }
  periodSeconds: 5
livenessProbe: { tcpSocket: { port: '8080' }, initialDelaySeconds: 7 }",
    ));
    let container = web(&application);
    let probe = |check| Probe { check, delay: 0, period: 10, timeout: 1, failures: 3, successes: 1 };
    let http = Check::Http { port: 8080, path: "/healthz".into(), tls: true, headers: vec![("A".into(), "b".into())] };
    assert_eq!(container.startup_probe, Some(Probe { failures: 30, ..probe(Check::Command(vec!["ready".into()])) }));
    assert_eq!(container.readiness_probe, Some(Probe { period: 5, ..probe(http) }));
    assert_eq!(container.liveness_probe, Some(Probe { delay: 7, ..probe(Check::Tcp { port: 8080 }) }));
    let grpc = converted(&deployment("", "livenessProbe: { grpc: { port: 9 }, periodSeconds: 0 }"));
    assert_eq!(web(&grpc).liveness_probe, Some(probe(Check::Grpc { port: 9, service: String::new() })));
    assert!(
        refused(&deployment("", "livenessProbe: { httpGet: { port: web } }")).contains("no container has this port")
    );
}

#[test]
fn a_command_or_a_pause_can_precede_the_end() {
    let end = |action: &str| {
        web(&converted(&deployment("", &format!("lifecycle: {{ preStop: {{ {action} }} }}")))).pre_stop.clone()
    };
    assert_eq!(end("exec: { command: [sleep, '5'] }"), Some(PreStop::Command(vec!["sleep".into(), "5".into()])));
    assert_eq!(end("sleep: { seconds: 5 }"), Some(PreStop::Sleep(5)));
    let start = deployment("", "lifecycle: { postStart: { exec: { command: [a] } } }");
    assert!(refused(&start).contains("lifecycle.postStart: not supported"));
}

#[test]
fn containers_inherit_the_user_of_their_pod() {
    let spec = "securityContext:
  { runAsUser: 1000, runAsGroup: 1000, runAsNonRoot: true, fsGroup: 2000, supplementalGroups: [3000] }";
    let own = "securityContext:
  runAsUser: 1001
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  seccompProfile: { type: RuntimeDefault }
  capabilities: { drop: [all, CAP_CHOWN, NET_RAW], add: [NET_BIND_SERVICE] }";
    let application = converted(&deployment(spec, own));
    let container = web(&application);
    assert_eq!(
        (container.user, container.group, container.non_root, container.read_only),
        (Some(1001), Some(1000), true, true)
    );
    assert_eq!(
        (container.drop_capabilities.join(" "), container.add_capabilities.join(" ")),
        ("ALL CHOWN".into(), "NET_BIND_SERVICE".into())
    );
    let pod = pod(&application, "web");
    assert_eq!((pod.fs_group, pod.groups.as_slice()), (Some(2000), &[3000][..]));
    assert!(!notes(&application).contains("securityContext"));
}

#[test]
fn privileges_are_refused() {
    let context = |context: &str| refused(&deployment("", &format!("securityContext: {{ {context} }}")));
    assert!(
        context("privileged: true").contains("securityContext.privileged: privileged containers are not supported")
    );
    assert!(context("capabilities: { add: [SYS_ADMIN] }").contains("cannot get the capabilities SYS_ADMIN"));
    for field in ["hostPID", "hostIPC"] {
        assert!(refused(&deployment(&format!("{field}: true"), "")).contains(&format!("spec.template.spec.{field}: ")));
    }
}

#[test]
fn fields_without_effect_have_a_note() {
    let application = converted(&deployment(
        "nodeName: one
priorityClassName: high
tolerations: [{ key: gpu, operator: Exists }]
topologySpreadConstraints: [{ maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule }]
ephemeralContainers: [{ name: a, image: b }]",
        "securityContext: { capabilities: { add: [IPC_LOCK] } }",
    ));
    for field in [
        "nodeName",
        "priorityClassName",
        "tolerations",
        "topologySpreadConstraints",
        "ephemeralContainers",
        "capabilities.add",
    ] {
        assert!(notes(&application).contains(&format!("{field}: left out")), "{field}: {}", notes(&application));
    }
}

#[test]
fn only_several_containers_share_their_processes() {
    let shares = |more: &str| {
        let application = converted(&deployment(&format!("shareProcessNamespace: true{more}"), ""));
        pod(&application, "web").share_processes
    };
    assert_eq!([shares(""), shares("\ninitContainers: [{ name: a, image: b }]")], [false, true]);
}

#[test]
fn containers_that_wait_for_input_keep_theirs_open() {
    for (field, is_open) in [("stdin: true", true), ("tty: true", true), ("tty: false", false)] {
        let application = converted(&deployment("", field));
        assert_eq!(pod(&application, "web").containers[0].stdin, is_open, "{field}");
        assert!(!notes(&application).contains("stdin"), "{}", notes(&application));
    }
}

#[test]
fn fields_that_would_change_their_meaning_are_refused() {
    let sysctl = "initContainers:
  - { name: a, image: b, command: [sysctl, -w, vm.max_map_count=262144], securityContext: { privileged: true } }";
    let probe = "livenessProbe: { exec: { command: [a] }, terminationGracePeriodSeconds: 5 }";
    for (spec, container, why) in [
        (sysctl, "", "initContainers[0]: pods cannot change kernel settings"),
        ("hostNetwork: true", "", "hostNetwork: pods cannot use the host's network"),
        ("readinessGates: [{ conditionType: a }]", "", "only probes determine readiness"),
        ("securityContext: { seccompProfile: { type: Unconfined } }", "", "use the type RuntimeDefault"),
        (
            "volumes: [{ name: v, hostPath: { path: /usr/share/zoneinfo/Asia/Tokyo } }]",
            "volumeMounts: [{ name: v, mountPath: /v }]",
            "variable TZ",
        ),
        ("", probe, "the pod's grace period always applies"),
        ("", "resources: { limits: { example.org/gpu: 1 } }", "GPUs of this vendor can't be selected"),
    ] {
        let errors = refused(&deployment(spec, container));
        assert!(errors.contains(why), "{errors}");
    }
}

#[test]
fn containers_want_sudo_unless_they_restrict_themselves() {
    for (context, sudo, audit) in [
        ("runAsUser: 7", true, true),
        ("allowPrivilegeEscalation: false", false, true),
        ("runAsNonRoot: true", false, true),
        ("capabilities: { drop: [AUDIT_WRITE] }", false, false),
        ("capabilities: { drop: [ALL], add: [SETUID] }", false, false),
    ] {
        let application = converted(&deployment("", &format!("securityContext: {{ {context} }}")));
        assert_eq!((web(&application).wants_sudo(), web(&application).wants_audit_write()), (sudo, audit), "{context}");
    }
}
