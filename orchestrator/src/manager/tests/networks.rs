//! Networks of federations: the names that an intent shares, and those that its workloads find.

use super::*;
use crate::{intent::Port, services::NetworkName};

const WEB: RequestId = RequestId(1);

/// Places a workload on this node that shares one of its two ports, and uses a network.
fn placed() -> Harness {
    let mut intent = intent(&[("web", 1)]);
    let web = &mut intent.workloads[0];
    web.workload.ports = vec![Port::tcp("http", 80), Port::tcp("admin", 81)];
    (web.networks, web.shared) = (vec!["ward".to_owned()], [("http".to_owned(), "lab".to_owned())].into());
    let mut harness = Harness::new();
    harness.handle(Input::Submit { ticket: Ticket(1), id: ID, intent, contract: None });
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: WEB, local: Some(AllocationId([3; 16])) }));
    harness
}

#[test]
fn only_shared_ports_are_announced_until_their_workload_ends() {
    let mut harness = placed();
    let status = |status| ToOrchestrator::Status { request: WEB, status };
    let mut after = |message| {
        harness.handle(Input::Manager(message));
        let names = harness.manager.shared_names();
        let ports = names.iter().flat_map(|name| name.ports.iter().map(move |port| (name, port)));
        ports
            .map(|(name, port)| format!("{} {}:{} {}", name.network, name.name, port.port, port.backends.len()))
            .collect::<Vec<_>>()
    };
    assert_eq!(after(status(Status::Starting)), ["lab web:80 0"]);
    assert_eq!(after(status(Status::Running)), ["lab web:80 1"]);
    after(status(Status::Succeeded));
    assert!(after(ToOrchestrator::LastLines { request: WEB, lines: Vec::new() }).is_empty());
}

#[test]
fn names_of_the_intent_come_before_those_of_a_network() {
    let mut services = placed().manager.services(WEB).unwrap();
    assert_eq!(services.networks, ["ward"]);
    let found = |services: &crate::services::Services, names: &[&str]| -> Vec<String> {
        let names = names.iter().map(|name| NetworkName { name: (*name).to_owned(), ports: Vec::new() });
        services.clone().with_network_names(names.collect()).network_names.into_iter().map(|name| name.name).collect()
    };
    assert_eq!(found(&services, &[]), ["ward"], "the list must not be empty");
    services.services.push(crate::services::ServiceView::new("db".to_owned(), Vec::new()));
    assert_eq!(found(&services, &["db.default", "db.alpha", "db.alpha"]), ["db.alpha"]);
}
