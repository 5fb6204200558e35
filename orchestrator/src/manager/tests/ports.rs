//! Workloads with UDP ports and with all ports: their providers, and their names.

use rear_proto::pod::{Container, Pod, Volume, VolumeSource};

use super::*;
use crate::intent::{Image, NO_HOSTS, PERMITTED_HOSTS, Protocol, Service, ServicePort};

/// Returns an intent of containers.
fn containers(replicas: &[(&str, u16)]) -> Intent {
    let mut intent = intent(replicas);
    intent.workloads.iter_mut().for_each(|component| component.workload.image = Image::Oci("ray".to_owned()));
    intent
}

/// Returns the selectors with which the manager looks for places.
fn selectors(out: &[Effect]) -> Vec<String> {
    let selector = |effect: &Effect| match effect {
        Effect::Rear(ToRear::LookUp { selector, .. }) => Some(selector.to_string()),
        _ => None,
    };
    out.iter().filter_map(selector).collect()
}

#[test]
fn clients_need_the_runtime_udp_too_unless_the_port_is_optional() {
    for optional in [false, true] {
        let mut intent = containers(&[("dns", 1), ("client", 1)]);
        intent.workloads[0].workload.ports = vec![Port { protocol: Protocol::Udp, optional, ..Port::tcp("dns", 53) }];
        let out = Harness::new().handle(Input::Submit { ticket: Ticket(1), id: ID, intent, contract: None });
        let needs: Vec<_> = selectors(&out).iter().map(|selector| selector.contains("runtime=udp")).collect();
        assert_eq!(needs, [!optional; 2]);
    }
}

#[test]
fn client_gets_a_new_place_when_its_intent_gets_all_ports() {
    let mut intent = containers(&[("server", 1), ("client", 1)]);
    intent.workloads[0].workload.ports = vec![Port::tcp("http", 80)];
    let mut harness = Harness::new();
    harness.submit_intent(intent.clone());
    intent.workloads[0].workload.all_ports = true;
    let out = harness.handle(Input::Update { ticket: Ticket(2), id: ID, intent });
    let needs: Vec<_> = selectors(&out).iter().map(|selector| selector.contains("runtime in (all-ports,")).collect();
    assert_eq!(needs, [true; 2]);
}

#[test]
fn name_of_a_replica_leads_to_it_from_its_start_and_that_of_its_workload_to_running_ones() {
    let mut intent = containers(&[("worker", 2), ("plain", 1)]);
    intent.workloads[0].workload.all_ports = true;
    intent.workloads[1].workload.ports = vec![Port::tcp("http", 80)];
    let mut harness = Harness::new();
    let requests = harness.submit_intent(intent);
    for (number, &request) in (1..).zip(&requests) {
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
        harness.handle(ready(request, number));
    }
    for (&request, status) in requests.iter().zip([Status::Running, Status::Starting, Status::Running]) {
        harness.handle(Input::Manager(ToOrchestrator::Status { request, status }));
    }
    let services = harness.manager.services(requests[0]).unwrap().services;
    let behind = |name: &str, protocol| {
        let backends = services.iter().find(|service| service.name == name).unwrap().backends(protocol, 4711)?;
        Some(backends.iter().map(|backend| format!("{}:{}", backend.workload, backend.port)).collect::<String>())
    };
    assert_eq!(behind("worker", Protocol::Tcp).unwrap(), "worker-1:4711");
    assert_eq!(behind("worker-2", Protocol::Tcp).unwrap(), "worker-2:4711");
    assert_eq!((behind("worker", Protocol::Udp), behind("plain", Protocol::Tcp)), (None, None));
}

fn service(name: &str, ports: &[ServicePort]) -> Service {
    Service { name: name.into(), ports: ports.into(), workloads: vec!["db".into()], unready: false }
}

/// Returns an application whose database has a volume: without its UDP port, and with it.
fn database() -> (Intent, Intent) {
    let mut plain = containers(&[("db", 1), ("web", 1)]);
    let mut pod = Pod::single(Container { name: "db".into(), image: "db".into(), ..Container::default() });
    pod.volumes = vec![Volume { name: "data".into(), source: VolumeSource::Kept { size: 1 } }];
    plain.workloads[0].workload.image = Image::Pod(Box::new(pod));
    plain.workloads[0].workload.ports = vec![Port::tcp("sql", 53)];
    let tcp = ServicePort::tcp(53, 53);
    plain.services = vec![service("both", &[tcp])];
    let mut with_udp = plain.clone();
    let port = Port { protocol: Protocol::Udp, optional: true, ..Port::tcp("gossip", 53) };
    with_udp.workloads[0].workload.ports.push(port);
    let udp = ServicePort { protocol: Protocol::Udp, ..tcp };
    with_udp.services = vec![service("both", &[udp, tcp]), service("gossip", &[udp])];
    (plain, with_udp)
}

/// Returns the number of places that an accepted change looks for.
fn new_places(harness: &mut Harness, intent: Intent) -> usize {
    let out = harness.handle(Input::Update { ticket: Ticket(2), id: ID, intent });
    assert!(out.iter().any(|effect| matches!(effect, Effect::Respond { result: Ok(_), .. })), "{out:?}");
    selectors(&out).len()
}

#[test]
fn optional_ports_alone_do_not_change_a_stored_workload() {
    let (plain, mut with_udp) = database();
    let mut harness = Harness::new();
    harness.submit_intent(plain.clone());
    assert!(harness.manager.is_submitted(&ID, &with_udp));
    assert_eq!(new_places(&mut harness, with_udp.clone()), 0);
    with_udp.workloads[1].workload.args = vec!["--new".into()];
    assert_eq!(new_places(&mut harness, with_udp), 1, "only the other workload is replaced");
    let stored = harness.manager.intents[&ID].intent();
    assert_eq!((&stored.workloads[0], &stored.services), (&plain.workloads[0], &plain.services));
}

#[test]
fn changed_workload_gets_its_optional_ports() {
    let (plain, mut with_udp) = database();
    with_udp.workloads[0].workload.args = vec!["--new".into()];
    assert_eq!(with_udp.clone().with_stored_ports(&plain), with_udp);
}

#[test]
fn workload_with_data_stays_when_its_udp_port_is_demanded() {
    let (_, mut with_udp) = database();
    let mut harness = Harness::new();
    harness.submit_intent(with_udp.clone());
    with_udp.workloads[0].workload.ports[1].optional = false;
    assert_eq!(new_places(&mut harness, with_udp), 1, "only the client is replaced");
}

#[test]
fn plain_image_requests_sudo_but_a_pod_with_the_same_container_does_not() {
    let requests_sudo = |intent| {
        let mut harness = Harness::new();
        harness.submit_intent(intent);
        data::options(&data::place(&mut harness, 1, 5)).wants_sudo
    };
    let mut intent = containers(&[("web", 1)]);
    assert!(requests_sudo(intent.clone()));

    let container = &mut intent.workloads[0].workload.make_pod().unwrap().containers[0];
    assert!(container.wants_sudo());
    *container = container.clone().without_privilege_requests();
    assert!(!requests_sudo(intent));
}

#[test]
fn request_for_sudo_only_changes_a_container_that_was_stored_with_another_one() {
    let requesting = |wish: Option<bool>| {
        let mut intent = database().0;
        let container = &mut intent.workloads[0].workload.make_pod().unwrap().containers[0];
        *container = container.clone().without_privilege_requests();
        wish.into_iter().for_each(|is_wanted| container.request_sudo(is_wanted));
        intent
    };
    for stored in [None, Some(true), Some(false)] {
        let mut harness = Harness::new();
        harness.submit_intent(requesting(stored));
        for wish in [Some(true), Some(false)] {
            assert_eq!(harness.manager.is_submitted(&ID, &requesting(wish)), stored.is_none() || stored == wish);
        }
    }
}

#[test]
fn default_hosts_alone_do_not_change_a_stored_workload() {
    let (plain, with_udp) = database();
    let reaching = |hosts: &str| {
        let mut intent = with_udp.clone();
        intent.workloads.iter_mut().for_each(|component| component.workload.reach = vec![hosts.to_owned()]);
        intent
    };
    let mut harness = Harness::new();
    harness.submit_intent(plain);
    assert!(harness.manager.is_submitted(&ID, &reaching(PERMITTED_HOSTS)));
    assert!(!harness.manager.is_submitted(&ID, &reaching("*")));
    assert_eq!(reaching(PERMITTED_HOSTS).without_new_defaults(&reaching(NO_HOSTS)), reaching(PERMITTED_HOSTS));
}

#[test]
fn conditions_on_gpus_move_only_workloads_that_have_some() {
    let (mut intent, _) = database();
    intent.workloads[1].workload.resources.gpu = kernel::Quantity::units(1);
    let mut harness = Harness::new();
    harness.submit_intent(intent.clone());
    intent.place.gpu = "gpu-vendor not in (amd, intel)".parse().unwrap();
    assert_eq!(
        new_places(&mut harness, intent.clone()),
        0,
        "earlier versions stored the same manifest without a vendor"
    );
    intent.place.gpu = "gpu-vendor not in (amd, intel), gpu-model=L4".parse().unwrap();
    assert_eq!(new_places(&mut harness, intent), 1, "the database stays with its data");
}

#[test]
fn alias_has_the_address_of_its_workload_and_leads_to_unready_replicas_only_without_ready_ones() {
    let mut intent = containers(&[("db", 2), ("plain", 1)]);
    intent.workloads[0].workload.all_ports = true;
    intent.workloads[0].workload.make_pod().unwrap().open_unready = true;
    intent.workloads[0].aliases = vec!["my_db.local".to_owned()];
    let mut harness = Harness::new();
    let out = harness.handle(Input::Submit { ticket: Ticket(1), id: ID, intent, contract: None });
    let needs: Vec<_> = selectors(&out).iter().map(|selector| selector.contains("runtime=compose")).collect();
    assert_eq!(needs, [true, true, false]);
    for number in 1..=3 {
        let request = RequestId(number.into());
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
        harness.handle(ready(request, number));
    }
    let behind = |harness: &Harness| {
        let services = harness.manager.services(RequestId(3)).unwrap().services;
        let all = |name: &str| services.iter().find(|service| service.name == name).unwrap().all_ports.clone().unwrap();
        assert_eq!(all("my_db.local"), all("db"));
        all("db").backends.into_iter().map(|backend| backend.workload).collect::<Vec<_>>()
    };
    assert_eq!(behind(&harness), ["db-1", "db-2"]);
    harness.handle(Input::Manager(ToOrchestrator::Status { request: RequestId(2), status: Status::Running }));
    assert_eq!(behind(&harness), ["db-2"]);
}

#[test]
fn alias_must_be_a_free_name_of_a_workload_with_all_ports() {
    for (alias, all_ports, why) in [
        ("a", false, "add 'all'"),
        ("web-2", true, "already in use"),
        ("A b", true, "invalid name"),
        ("a.", true, "invalid name"),
    ] {
        let mut intent = containers(&[("db", 1), ("web", 2)]);
        (intent.workloads[0].aliases, intent.workloads[0].workload.all_ports) = (vec![alias.to_owned()], all_ports);
        let invalid = intent.check().unwrap_err();
        assert!(invalid.why.contains(why), "{invalid}");
    }
}

#[test]
fn old_replica_keeps_its_local_port_until_a_replacement_with_open_ports_is_ready() {
    let version = |image: &str| {
        let mut intent = containers(&[("web", 1)]);
        let workload = &mut intent.workloads[0].workload;
        (workload.image, workload.ports) = (Image::Oci(image.to_owned()), vec![Port::tcp("http", 80)]);
        workload.make_pod().unwrap().open_unready = true;
        intent
    };
    let running = |request| Input::Manager(ToOrchestrator::Status { request, status: Status::Running });
    let mut harness = Harness::new();
    let old = RequestId(1);
    let new = RequestId(2);
    harness.submit_intent(version("web:1"));
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: old, local: None }));
    harness.handle(ready(old, 1));
    harness.handle(running(old));
    harness.handle(Input::Update { ticket: Ticket(2), id: ID, intent: version("web:2") });
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: new, local: None }));
    harness.handle(ready(new, 2));
    assert!(!harness.manager.replaces(new, old));
    assert_eq!(requests_in(&harness.handle(running(new))), ["expose 2 http", "undeploy 1 web contract 1"]);
    assert!(harness.manager.replaces(new, old));
}

#[test]
fn replica_stops_waiting_for_a_port_that_is_no_longer_chosen() {
    let mut intent = intent(&[("web", 1)]);
    intent.workloads[0].workload.ports = vec![Port::tcp("http", 80)];
    intent.workloads[0].local.insert("http".to_owned(), 8080);
    let mut harness = Harness::new();
    let request = harness.submit_intent(intent.clone())[0];
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: Some(AllocationId([1; 16])) }));
    harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Running }));
    harness.handle(Input::NotExposed { request, port: "http".to_owned(), why: "it is in use".to_owned() });
    intent.workloads[0].local.clear();
    let out = harness.handle(Input::Update { ticket: Ticket(2), id: ID, intent });
    assert!(requests_in(&out).contains(&format!("expose {} http", request.0)));
}

/// Returns an application in which `web` and `db` each share a segment with `api` only, which is also `shop` for `web`.
fn tiers() -> Intent {
    let mut intent = containers(&[("web", 1), ("api", 1), ("db", 2), ("alone", 2)]);
    let front = ("front".to_owned(), Vec::new());
    let back = ("back".to_owned(), Vec::new());
    let both = vec![("front".to_owned(), vec!["shop".to_owned()]), back.clone()];
    for (component, segments) in intent.workloads.iter_mut().zip([vec![front], both, vec![back], vec![]]) {
        component.workload.all_ports = true;
        component.segments = Some(segments.into_iter().collect());
    }
    intent.workloads[2].aliases = vec!["sql".to_owned()];
    intent
}

#[test]
fn replicas_get_only_the_names_of_their_segments() {
    let mut harness = Harness::new();
    let requests = harness.submit_intent(tiers());
    for (number, &request) in (1..).zip(&requests) {
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
        harness.handle(ready(request, number));
    }
    let names = |replica: usize| {
        let services = harness.manager.services(requests[replica]).unwrap().services;
        Vec::from_iter(services.into_iter().map(|service| service.name)).join(" ")
    };
    assert_eq!(names(0), "web api shop");
    assert_eq!(names(1), "web api db sql db-1 db-2 shop");
    assert_eq!(names(2), "api db sql db-1 db-2");
    assert_eq!(names(5), "alone-2");
    let replicas = harness.manager.remote_replicas(&ID);
    assert_eq!(Vec::from_iter(&replicas[0].strangers), ["alone", "db"]);
}

#[test]
fn replicas_that_an_update_separates_start_again_where_they_can_be_isolated() {
    let mut open = tiers();
    open.workloads.iter_mut().for_each(|component| component.segments = None);
    open.workloads.pop();
    let mut divided = tiers();
    divided.workloads.pop();
    let mut harness = Harness::new();
    let out = harness.handle(Input::Submit { ticket: Ticket(1), id: ID, intent: open, contract: None });
    assert!(selectors(&out).iter().all(|selector| !selector.contains("no-isolation")));
    let out = harness.handle(Input::Update { ticket: Ticket(2), id: ID, intent: divided.clone() });
    let needs: Vec<_> = selectors(&out).iter().map(|selector| selector.contains("no-isolation")).collect();
    assert_eq!(needs, [true; 3], "only `api` keeps all its neighbours");
    assert_eq!(new_places(&mut harness, divided), 0);
}

#[test]
fn old_copy_keeps_to_its_segments_when_an_update_reorders_the_workloads() {
    let mut harness = Harness::new();
    let requests = harness.submit_intent(tiers());
    for (number, &request) in (1..).zip(&requests) {
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
        harness.handle(ready(request, number));
    }
    harness.handle(Input::Manager(ToOrchestrator::Status { request: requests[0], status: Status::Running }));
    let mut next = tiers();
    next.workloads[0].workload.args = vec!["--new".into()];
    next.workloads.swap(0, 1);
    assert_eq!(new_places(&mut harness, next), 1);
    let services = harness.manager.services(requests[0]).unwrap().services;
    assert_eq!(Vec::from_iter(services.iter().map(|service| &service.name)), ["api", "web", "shop"]);
}
