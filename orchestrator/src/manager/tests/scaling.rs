//! Other numbers of replicas, and the one address of their workload.

use rear_proto::{
    local::LocalPort,
    pod::{Container, Pod, Volume, VolumeSource},
    workload::{Cause, Reason, Restart},
};

use super::*;
use crate::intent::Image;

fn url(number: u16) -> String {
    format!("http://127.0.0.1:{number}/")
}

fn page(replicas: u16) -> Intent {
    let mut page = intent(&[("web", replicas)]);
    page.workloads[0].workload.ports = vec![Port::tcp("http", 80)];
    page
}

impl Harness {
    fn control(&mut self, control: impl Into<Control>) -> Vec<String> {
        requests_in(&self.handle(Input::Control { ticket: Ticket(2), id: ID, control: control.into() }))
    }

    fn scale(&mut self, workload: &str, replicas: u16) -> Vec<String> {
        self.control(UserCommand::Scale(BTreeMap::from([(workload.to_owned(), replicas)])))
    }

    fn report_address(&mut self, opened: Result<String, String>) -> Vec<String> {
        self.control(ExecutorReport::Address { workload: "web".to_owned(), port: "http".to_owned(), opened })
    }

    fn report_port(&mut self, request: u64, number: u16) -> Vec<String> {
        let exposed =
            ToOrchestrator::Exposed { request: RequestId(request), port: "http".to_owned(), url: url(number) };
        requests_in(&self.handle(Input::Manager(exposed)))
    }

    /// Runs replicas, each under the contract with the number of its request, and at the local port 4000 plus that number.
    fn run_replicas(&mut self, numbers: &[u8]) {
        for &number in numbers {
            let request = RequestId(number.into());
            self.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
            self.handle(ready(request, number));
        }
        for &number in numbers {
            let request = RequestId(number.into());
            self.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Running }));
            self.report_port(number.into(), 4000 + u16::from(number));
        }
    }

    fn serving(intent: Intent) -> Self {
        let mut harness = Self::new();
        let numbers: Vec<_> = (1..).take(harness.submit_intent(intent).len()).collect();
        harness.run_replicas(&numbers);
        harness
    }

    fn addresses(&self) -> Vec<String> {
        self.view().addresses.into_iter().map(|address| address.url).collect()
    }

    /// Returns the local port of the address, and the replicas behind it; `None` if a single replica holds it.
    fn spread(&self) -> Option<(LocalPort, String)> {
        let port = self.manager.spread_ports(&ID).pop()?;
        Some((port.local, port.backends.into_iter().map(|backend| backend.workload).collect::<Vec<_>>().join(" ")))
    }
}

#[test]
fn address_and_first_replica_stay_from_one_replica_to_three_and_back() {
    let mut harness = Harness::serving(page(1));
    assert_eq!((harness.addresses(), harness.spread()), (vec![url(4001)], None));

    assert_eq!(harness.scale("web", 3), ["look up 2", "look up 3", "respond 2"]);
    assert_eq!(harness.spread(), Some((LocalPort::Last(4001), "web".to_owned())));
    assert_eq!(harness.report_address(Ok(url(4001))), ["expose 1 http", "respond 2"]);
    assert_eq!(harness.manager.local_port(RequestId(1), "http"), LocalPort::Free);
    harness.report_port(1, 5001);
    harness.run_replicas(&[2, 3]);
    assert_eq!((harness.view().phase, harness.addresses()), (Phase::Running, vec![url(4001)]));
    assert_eq!(harness.spread().unwrap().1, "web web-2 web-3");

    assert_eq!(harness.scale("web", 1), ["expose 1 http", "respond 2"]);
    assert_eq!(harness.manager.local_port(RequestId(1), "http"), LocalPort::Last(4001));
    assert_eq!(harness.spread().unwrap().1, "web", "the port stays open until the replica has it");
    harness.report_port(1, 4001);
    assert_eq!((harness.addresses(), harness.spread()), (vec![url(4001)], None));
    assert_eq!(requests_in(&harness.wake()), ["undeploy 2 web-2 contract 2", "undeploy 3 web-3 contract 3"]);
}

#[test]
fn address_and_name_of_the_first_replica_survive_a_restart_and_a_change_of_others() {
    let mut harness = Harness::serving(page(1));
    harness.scale("web", 2);
    harness.run_replicas(&[2]);
    harness.restart();
    assert_eq!(requests_in(&harness.handle(ready(RequestId(1), 1))), ["deploy 1 web contract 1"]);
    assert_eq!(harness.spread().unwrap().0, LocalPort::Last(4001));
    assert_eq!(harness.manager.local_port(RequestId(1), "http"), LocalPort::Free);
    assert_eq!(harness.manager.local_port(RequestId(2), "http"), LocalPort::Last(4002));
    let out = harness.handle(Input::Update { ticket: Ticket(2), id: ID, intent: page(3) });
    assert_eq!(requests_in(&out), ["look up 3", "respond 2"]);
}

#[test]
fn address_keeps_its_number_without_replicas() {
    let mut harness = Harness::serving(page(1));
    assert_eq!(harness.scale("web", 0), ["respond 2"]);
    assert_eq!((harness.addresses(), harness.spread()), (Vec::new(), None));
    assert_eq!(harness.scale("web", 1), ["undeploy 1 web contract 1", "look up 2", "respond 2"]);
    assert_eq!(harness.manager.local_port(RequestId(2), "http"), LocalPort::Last(4001));
}

#[test]
fn restart_releases_a_removed_replica_that_still_ran() {
    let mut harness = Harness::serving(page(2));
    harness.scale("web", 1);
    let out = requests_in(&harness.restart());
    assert_eq!(out, ["adopt 1 contract 2", "undeploy 1  contract 2", "adopt 2 contract 1"]);
}

#[test]
fn chosen_port_belongs_to_the_workload_and_delays_it_while_it_is_taken() {
    let mut wanted = page(2);
    wanted.workloads[0].local = BTreeMap::from([("http".to_owned(), 8080)]);
    let mut harness = Harness::serving(wanted);
    assert_eq!(harness.spread().unwrap().0, LocalPort::Chosen(8080));
    assert_eq!(harness.manager.local_port(RequestId(1), "http"), LocalPort::Last(4001));
    harness.report_address(Err("the port is in use".to_owned()));
    let view = harness.view();
    let why = "workload 'web': cannot open port 'http' on this machine: the port is in use";
    assert_eq!((view.phase, view.reason.as_deref()), (Phase::Deploying, Some(why)));
    harness.report_address(Ok(url(8080)));
    assert_eq!((harness.view().phase, harness.view().reason), (Phase::Running, None));
    harness.handle(Input::Delete { ticket: Ticket(2), id: ID, deletes_data: false });
    assert_eq!((harness.addresses(), harness.spread()), (Vec::new(), None));
}

#[test]
fn only_ready_replicas_get_connections_and_old_ones_until_they_are_replaced() {
    let mut harness = Harness::serving(page(3));
    harness.handle(Input::Manager(ToOrchestrator::Status { request: RequestId(1), status: Status::Starting }));
    assert_eq!(harness.spread().unwrap().1, "web-2 web-3");
    harness.handle(Input::Manager(ToOrchestrator::Silent { request: RequestId(2), lasts: Span::secs(3600) }));
    assert_eq!(harness.spread().unwrap().1, "web-3");
    let mut changed = page(3);
    changed.workloads[0].workload.ports[0].port = 81;
    harness.handle(Input::Update { ticket: Ticket(2), id: ID, intent: changed });
    let old = harness.manager.spread_ports(&ID).remove(0).backends;
    assert_eq!(old.iter().map(|endpoint| (&*endpoint.workload, endpoint.port)).collect::<Vec<_>>(), [("web-3", 80)]);
}

#[test]
fn refused_scaling_changes_nothing() {
    let mut wanted = intent(&[("web", 1), ("db", 2)]);
    let volume = Volume { name: "data".to_owned(), source: VolumeSource::Kept { size: 1 } };
    let container = Container { name: "db".to_owned(), image: "postgres".to_owned(), ..Container::default() };
    let pod = Pod { volumes: vec![volume], ..Pod::single(container) };
    wanted.workloads[1].workload.image = Image::Pod(Box::new(pod));
    let mut harness = Harness::serving(wanted);
    for (workload, replicas, why) in [
        ("db", 1, "tombolo stop"),
        ("db", 3, "a new one would start without the existing data"),
        ("shop", 2, "has no workload 'shop'; it has web, db"),
        ("web", 65, "it must be from 0 to 64"),
    ] {
        let out = harness.scale(workload, replicas);
        assert!(out.len() == 1, "{out:?}");
        assert!(out[0].contains(why), "{out:?}");
    }
    assert_eq!(harness.scale("db", 2), ["respond 2"]);
    assert_eq!(harness.scale("web", 2), ["look up 4", "respond 2"]);
}

/// Runs the pods `web` and `setup`, and lets `setup` end for good.
fn after_setup(status: Status) -> Harness {
    let mut shop = page(1);
    shop.workloads.extend(intent(&[("setup", 1)]).workloads);
    shop.workloads[1].workload.restart = Restart::Never;
    for component in &mut shop.workloads {
        component.workload.image = Image::Oci("shop".to_owned());
        component.workload.make_pod();
    }
    let mut harness = Harness::serving(shop);
    let request = RequestId(2);
    harness.handle(Input::Manager(ToOrchestrator::Status { request, status }));
    harness.handle(Input::Manager(ToOrchestrator::LastLines { request, lines: Vec::new() }));
    harness
}

#[test]
fn scaling_does_not_repeat_a_failed_job() {
    let mut harness = after_setup(Status::Failed { reason: Reason::new(Cause::Exited(1), "exited with code 1") });
    assert_eq!(harness.scale("web", 2), ["look up 3", "respond 2"]);
    assert_eq!(harness.view().workloads[2].status, "Failed");
}

#[test]
fn workload_returns_from_no_replicas_without_repeating_a_job() {
    let mut harness = after_setup(Status::Succeeded);
    harness.scale("web", 0);
    assert_eq!(harness.scale("web", 1), ["undeploy 1 web contract 1", "look up 3", "respond 2"]);
}

#[test]
fn address_passes_to_a_new_single_replica_only_when_that_is_ready() {
    let mut wanted = page(2);
    let workload = &mut wanted.workloads[0].workload;
    (workload.image, workload.all_ports) = (Image::Oci("web".to_owned()), true);
    workload.make_pod().unwrap().open_unready = true;
    let mut harness = Harness::serving(wanted);
    let request = RequestId(3);
    harness.report_address(Ok(url(5000)));
    harness.scale("web", 1);
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
    harness.handle(ready(request, 3));
    let claim = |manager: &Manager| (manager.local_port(request, "http"), manager.replicas_with(&ID, "web", request));
    assert_eq!(claim(&harness.manager), (LocalPort::Chosen(5000), None));
    assert_eq!(harness.spread().unwrap().1, "web-1");
    let out = harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Running }));
    assert_eq!(requests_in(&out), ["expose 3 http", "undeploy 1 web-1 contract 1"]);
    assert_eq!(claim(&harness.manager), (LocalPort::Last(5000), Some(1)));
}

#[test]
fn port_that_has_opened_is_no_problem_any_more() {
    let mut harness = Harness::serving(page(1));
    let request = RequestId(1);
    harness.handle(Input::NotExposed { request, port: "http".to_owned(), why: "it is taken".to_owned() });
    harness.report_port(1, 4002);
    harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Starting }));
    assert_eq!(harness.view().standing.problem, None);
}
