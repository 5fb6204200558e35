//! Services, ports and the variables with their addresses.

use intent::{Port, Protocol, Service, ServicePort};

use crate::sample::{component, converted, deployment, documents, notes, refused, variable};

fn service(name: &str, spec: &str) -> String {
    format!("apiVersion: v1\nkind: Service\nmetadata: {{ name: {name} }}\nspec: {{ {spec} }}")
}

fn with(container: &str, spec: &str) -> String {
    documents(&[&deployment("", container), &service("back", spec)])
}

/// Returns a Deployment with another name.
fn named(name: &str, container: &str) -> String {
    deployment("", container).replace("metadata: { name: web }", &format!("metadata: {{ name: {name} }}"))
}

fn expected(name: &str, ports: &[(u16, u16)], workloads: &[&str]) -> Service {
    Service {
        name: name.into(),
        ports: ports.iter().map(|&(port, target)| ServicePort::tcp(port, target)).collect(),
        workloads: workloads.iter().map(|&name| name.into()).collect(),
        unready: false,
    }
}

#[test]
fn targets_can_be_numbers_names_and_texts_with_numbers() {
    let container = "ports: [{ name: http, containerPort: 8080 }]";
    for target in ["8080", "http", "'8080'"] {
        let application = converted(&with(
            container,
            &format!("selector: {{ app: web }}, ports: [{{ port: 80, targetPort: {target} }}]"),
        ));
        assert_eq!(application.intent.services, [expected("back", &[(80, 8080)], &["web"])], "{target}");
    }
    let missing = converted(&with("", "selector: { app: web }, ports: [{ port: 80, targetPort: http }]"));
    assert!(notes(&missing).contains("targetPort: left out: no container has a port with this name"));
}

#[test]
fn named_targets_exclude_workloads_without_them_and_refuse_different_numbers() {
    let service = service("back", "selector: { app: web }, ports: [{ port: 80, targetPort: http }]");
    let one = named("one", "ports: [{ name: http, containerPort: 8080 }]");
    let two = |port: &str| named("two", port);
    let application = converted(&documents(&[&one, &two(""), &service]));
    assert_eq!(application.intent.services, [expected("back", &[(80, 8080)], &["one"])]);
    let other = two("ports: [{ name: http, containerPort: 9090 }]");
    assert!(refused(&documents(&[&one, &other, &service])).contains("for this port: write a Service for each"));
}

#[test]
fn named_udp_target_with_different_numbers_is_refused() {
    let ports = "[{ name: a, port: 53, protocol: UDP, targetPort: dns }, { name: b, port: 80 }]";
    let service = service("back", &format!("selector: {{ app: web }}, ports: {ports}"));
    let at = |name, port: u16| named(name, &format!("ports: [{{ name: dns, containerPort: {port}, protocol: UDP }}]"));
    let error = refused(&documents(&[&at("one", 53), &at("two", 5353), &service]));
    assert!(error.contains("write a Service for each"), "{error}");
}

#[test]
fn session_affinity_is_refused_only_for_several_replicas() {
    let one = with("", "selector: { app: web }, sessionAffinity: ClientIP, ports: [{ port: 80 }]");
    converted(&one);
    let two = one.replace("\n  selector:", "\n  replicas: 2\n  selector:");
    assert!(refused(&two).contains("may go to any replica"));
}

#[test]
fn service_with_an_sctp_port_is_refused() {
    let text = with("", "selector: { app: web }, ports: [{ port: 80, protocol: SCTP }]");
    assert!(refused(&text).contains("only TCP and UDP"));
}

#[test]
fn services_without_a_workload_are_left_out() {
    let application = converted(&with("", "selector: { app: other }, ports: [{ port: 80 }]"));
    assert_eq!(application.intent.services, []);
    assert!(notes(&application).contains("Service back: spec.selector: left out: this Service selects no workload"));
    assert!(
        refused(&with("", "type: ExternalName, externalName: example.org")).contains("use the external name directly")
    );
}

#[test]
fn ports_of_tcp_and_udp_are_kept() {
    let container = "ports:
  - { containerPort: 53, protocol: UDP }
  - { containerPort: 53, name: dns }
  - { containerPort: 54, protocol: UDP }
  - { containerPort: 99, protocol: SCTP }
  - { containerPort: 9000, hostPort: 9000 }";
    let application = converted(&with(
        container,
        "selector: { app: web }, ports: [{ name: a, port: 53, protocol: UDP }, { name: b, port: 53 }]",
    ));
    let udp = ServicePort { protocol: Protocol::Udp, ..ServicePort::tcp(53, 53) };
    assert_eq!(application.intent.services[0].ports, [udp, ServicePort::tcp(53, 53)]);
    let udp = Port { protocol: Protocol::Udp, ..Port::tcp("a", 53) };
    let spare = Port { protocol: Protocol::Udp, optional: true, ..Port::tcp("port-54-udp", 54) };
    let ports = &component(&application, "web").workload.ports;
    assert_eq!(*ports, [Port::tcp("dns", 53), Port::tcp("port-9000", 9000), udp, spare]);
    for note in ["SCTP ports are left out", "hostPort is left out", "tombolo.io/selector: runtime=udp"] {
        assert!(notes(&application).contains(note), "{note}");
    }
}

#[test]
fn selector_demands_udp() {
    let application = converted(
        "apiVersion: v1
kind: Pod
metadata: { name: web, annotations: { tombolo.io/selector: runtime=udp } }
spec: { containers: [{ name: dns, image: dns, ports: [{ containerPort: 53, protocol: UDP }] }] }",
    );
    let udp = Port { protocol: Protocol::Udp, ..Port::tcp("port-53-udp", 53) };
    assert_eq!(component(&application, "web").workload.ports, [udp]);
    assert!(!notes(&application).contains("UDP"));
}

#[test]
fn udp_port_of_a_service_displaces_one_that_no_service_has() {
    let ports: Vec<_> = (1..=16).map(|port| format!("{{ containerPort: {port} }}")).collect();
    let service = "selector: { app: web }, ports: [{ name: a, port: 53, protocol: UDP }, { name: b, port: 1 }]";
    let application = converted(&with(&format!("ports: [{}]", ports.join(", ")), service));
    assert_eq!(application.intent.services[0].ports.len(), 2);
    assert!(notes(&application).contains("left out: ports 16,"));
}

#[test]
fn a_workload_has_at_most_16_ports_and_those_of_services_first() {
    let ports: Vec<_> = (1..=20).map(|port| format!("{{ containerPort: {port} }}")).collect();
    let application =
        converted(&with(&format!("ports: [{}]", ports.join(", ")), "selector: { app: web }, ports: [{ port: 20 }]"));
    let ports = &component(&application, "web").workload.ports;
    assert_eq!((ports.len(), ports[0].port), (16, 20));
    assert!(notes(&application).contains("left out: ports 16, 17, 18, 19"));
}

#[test]
fn probes_tell_the_ports_of_containers_that_declare_none() {
    let probe = "readinessProbe: { httpGet: { port: 8080 } }";
    let ports = |container: &str| {
        let application = converted(&deployment("", container));
        component(&application, "web").workload.ports.iter().map(|port| port.port).collect::<Vec<_>>()
    };
    assert_eq!(ports(probe), [8080]);
    assert_eq!(ports(&format!("{probe}\nports: [{{ containerPort: 80 }}]")), [80]);
}

#[test]
fn replicas_of_stateful_sets_are_found_by_name() {
    let set = deployment("", "ports: [{ containerPort: 5432 }]")
        .replace("Deployment", "StatefulSet")
        .replace("spec:\n  selector", "spec:\n  replicas: 2\n  serviceName: db\n  selector");
    let headless = service("db", "clusterIP: None, selector: { app: web }, ports: [{ port: 80, targetPort: 5432 }]");
    let application = converted(&documents(&[&set, &headless]));
    let same = &[(5432, 5432)];
    let names = [
        expected("db", same, &["web-0", "web-1"]),
        expected("web-0.db", same, &["web-0"]),
        expected("web-1.db", same, &["web-1"]),
    ];
    assert_eq!(application.intent.services, names, "clients of a headless Service connect to the pod's own ports");
}

#[test]
fn services_in_other_namespaces_have_their_full_names() {
    let space = |text: &str, name: &str| text.replacen("metadata: { ", &format!("metadata: {{ namespace: {name}, "), 1);
    let service = |name| service(name, "selector: { app: web }, ports: [{ port: 80 }]");
    let application = converted(&documents(&[
        &space(&named("front", ""), "shop"),
        &service("front"),
        &space(&named("sink", ""), "logs"),
        &space(&service("sink"), "logs"),
    ]));
    assert_eq!(application.intent.namespace.as_deref(), Some("shop"));
    let names: Vec<_> = application.intent.services.iter().map(|service| service.name.as_str()).collect();
    assert_eq!(names, ["front", "sink", "sink.logs", "sink.logs.svc", "sink.logs.svc.cluster.local"]);
    assert_eq!(application.intent.services[0].workloads, ["front"], "a Service selects only in its own namespace");
}

#[test]
fn addresses_of_services_are_variables() {
    let spec = "selector: { app: web }, ports: [{ name: http-api, port: 80 }]";
    let application = converted(&with("", spec));
    assert_eq!(variable(&application, "BACK_SERVICE_HOST").as_deref(), Some("back"));
    assert_eq!(variable(&application, "BACK_SERVICE_PORT").as_deref(), Some("80"));
    assert_eq!(variable(&application, "BACK_SERVICE_PORT_HTTP_API").as_deref(), Some("80"));
    let own = converted(&with("env: [{ name: BACK_SERVICE_PORT, value: '81' }]", spec));
    assert_eq!(variable(&own, "BACK_SERVICE_PORT").as_deref(), Some("81"), "the container's own variables count");
    let none = converted(&documents(&[&deployment("enableServiceLinks: false", ""), &service("back", spec)]));
    assert_eq!(variable(&none, "BACK_SERVICE_HOST"), None);
}

#[test]
fn names_may_lead_to_pods_that_are_not_ready() {
    let application = converted(&with(
        "ports: [{ containerPort: 8080 }]",
        "clusterIP: None, publishNotReadyAddresses: true, selector: { app: web }, ports: [{ port: 8080 }]",
    ));
    assert!(application.intent.services.iter().all(|service| service.unready), "{:?}", application.intent.services);
    assert!(!notes(&application).contains("publishNotReadyAddresses"), "{}", notes(&application));
}
