//! Tests of the internet hosts that offers allow, as their own domain and its partners see them.

use agent::{Command, CommandResponse};
use kernel::Span;
use orchestrator::Phase;
use rear_proto::hosts::AllowedHosts;
use simulations::plan::NodeNo;

use crate::agents::world::{
    Faults, World,
    domains::{Domain, node, open, supernode},
    make::{id, impatient, offer, resources},
};

const SC: NodeNo = 0;
const C: NodeNo = 1;
const SP: NodeNo = 2;
const LAST_HOST: &str = "host-254.test";
const OWN_HOST: &str = "intranet.test";

fn hosts() -> AllowedHosts {
    let reach = (0..255).map(|number| format!("host-{number}.test")).collect();
    AllowedHosts { reach, own_reach: vec![OWN_HOST.to_owned()] }
}

/// Creates a borrower's domain, with a partner whose provider allows as many hosts as an offer can state.
fn world() -> World {
    let mut config = open();
    config.rear.hosts = hosts();
    let borrowers = Domain { config: open(), nodes: vec![supernode(), node()] };
    let providers = Domain { config, nodes: vec![supernode(), node().offering(offer(resources("4", "4Gi")))] };
    let mut world = World::of_domains(1, Faults::default(), vec![borrowers, providers]);
    world.partner(SC, SP);
    world.settle_in();
    world
}

/// Returns the hosts of each offer that a node finds for a host.
fn discover(world: &mut World, at: NodeNo, host: &str) -> Vec<AllowedHosts> {
    let selector = format!("reach={host}").parse().unwrap();
    let ticket = world.command(at, Command::Discover { selector, k: 8, explain: false });
    world.run(Span::secs(3));
    let Some(Ok(CommandResponse::Discovered(found))) = world.response(at, ticket) else {
        world.fail("the command must get a response")
    };
    found.candidates.iter().map(|candidate| candidate.flavour.hosts.clone()).collect()
}

#[test]
fn a_partner_sees_every_host_except_those_for_the_own_domain() {
    let mut world = world();
    assert_eq!(discover(&mut world, SP, OWN_HOST), [hosts()]);
    assert_eq!(discover(&mut world, C, LAST_HOST), [AllowedHosts { own_reach: Vec::new(), ..hosts() }]);
    assert_eq!(discover(&mut world, C, OWN_HOST), []);
}

#[test]
fn a_workload_only_runs_where_the_hosts_that_it_needs_are_allowed() {
    let mut world = world();
    for (number, host, phase) in [(1, LAST_HOST, Phase::Running), (2, OWN_HOST, Phase::Failed)] {
        let mut intent = impatient(&format!("web-{number}"), 1, Span::secs(300));
        intent.workloads[0].workload.image_needs.hosts = vec![host.to_owned()];
        world.submit(C, id(number), intent);
        world.run(Span::secs(20));
        assert_eq!(world.managers_of(C).orchestrator.intent(&id(number)).unwrap().phase, phase, "{host}");
    }
}
