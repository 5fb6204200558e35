//! The members of a domain take turns, on a loan and on their own machines.

use agent::Command;
use federation::commands::OperatorCommand;
use kernel::{Resources, Span};
use orchestrator::{Intent, Phase, intent::Priority};
use rear::offer::Offer;
use rear_proto::{operator::Quota, price::Money};
use simulations::plan::NodeNo;

use crate::agents::{
    line::{TERM, batch, single},
    world::{
        Faults, World,
        domains::{Member, alike, node, supernode},
        make::{fast_with_workers, id, intent, offer_for_workers},
    },
};

const HEAD: NodeNo = 0;
const PROVIDER: NodeNo = 3;
const SETTLING: Span = Span::secs(180);

fn free(cpu: &str) -> Offer {
    let mut offer = offer_for_workers(cpu);
    offer.price.amount = Money(0);
    offer
}

/// Creates a lab of a head node and two further members, and optionally a provider.
fn world(head: Member, members: Option<Vec<Member>>) -> World {
    let mut config = fast_with_workers(TERM);
    config.rear.lending.notice = members.as_ref().map(|_| Span::secs(60));
    let mut world = World::of_domains(
        1,
        Faults::default(),
        alike(&config, [vec![head, node(), node()]].into_iter().chain(members)),
    );
    world.settle_in();
    world
}

/// Creates a lab that may use this many cores of the provider's last node.
fn loan(members: Vec<Member>, limit: &str) -> World {
    let provider = PROVIDER + members.len() as NodeNo - 1;
    let mut world = world(supernode(), Some(members));
    world.partner(HEAD, PROVIDER);
    world.open_zone((PROVIDER, HEAD), "zone0001", &[provider], limit);
    world.settle_in();
    world
}

fn start_batch(world: &mut World, member: NodeNo, user: Option<&str>) {
    world.submit(
        member,
        id(u64::from(member)),
        Intent { user: user.map(|user| user.parse().unwrap()), ..batch(6, Priority::Normal) },
    );
    world.run(SETTLING);
}

fn slots(world: &World) -> [usize; 3] {
    [0, 1, 2].map(|member: NodeNo| {
        let workloads = world.managers_of(member).orchestrator.workloads(&id(u64::from(member)));
        workloads.iter().filter(|workload| workload.status == "Running").count()
    })
}

fn six_slots_are_shared_equally(mut world: World) {
    for (member, expected) in [(1, [0, 6, 0]), (HEAD, [3, 3, 0]), (2, [2, 2, 2])] {
        start_batch(&mut world, member, None);
        assert_eq!(slots(&world), expected);
    }
}

#[test]
fn members_share_their_own_machine() {
    six_slots_are_shared_equally(world(supernode().offering(free("3")), None));
}

#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn members_share_a_lent_machine() {
    six_slots_are_shared_equally(loan(vec![supernode().offering(free("3"))], "9"));
}

#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn members_share_the_limit_of_a_loan() {
    six_slots_are_shared_equally(loan(vec![supernode().offering(free("8"))], "3"));
}

#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn members_share_the_limit_behind_the_providers_supernode() {
    six_slots_are_shared_equally(loan(vec![supernode(), node().offering(free("8"))], "3"));
}

#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn a_second_node_gains_a_user_nothing() {
    let mut world = loan(vec![supernode().offering(free("8"))], "3");
    for (member, user) in [(HEAD, "ana"), (1, "ana"), (2, "ben")] {
        start_batch(&mut world, member, Some(user));
    }
    assert_eq!(slots(&world), [3, 0, 3]);
}

#[test]
fn a_short_job_gets_a_slot_after_the_provider_has_restarted_and_gives_it_back() {
    let mut world = loan(vec![supernode().offering(free("8"))], "1");
    start_batch(&mut world, HEAD, None);
    world.kill(PROVIDER);
    world.revive(PROVIDER);
    world.run(SETTLING);
    world.submit(1, id(1), single(1));
    world.run(SETTLING);
    assert_eq!(world.managers_of(1).orchestrator.phase(&id(1)), Some(Phase::Succeeded));
    assert_eq!(slots(&world), [2, 0, 0]);
}

#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn a_single_place_rotates_between_members() {
    let mut world = world(supernode().offering(free("500m")), None);
    start_batch(&mut world, HEAD, None);
    start_batch(&mut world, 1, None);
    for expected in [[1, 0, 0], [0, 1, 0], [1, 0, 0]] {
        assert_eq!(slots(&world), expected);
        world.run(Span::secs(600));
    }
}

#[test]
fn a_member_who_pays_keeps_its_slots() {
    let mut world = world(supernode().offering(offer_for_workers("1")), None);
    start_batch(&mut world, 1, None);
    start_batch(&mut world, 2, None);
    assert_eq!(slots(&world), [0, 2, 0]);
}

#[test]
fn a_member_at_its_limit_can_update_a_server() {
    let mut world = loan(vec![supernode().offering(free("8"))], "3");
    let limit = Resources { cpu: "500m".parse().unwrap(), ..Quota::whole().limit };
    world.command(HEAD, Command::Operate(OperatorCommand::LimitUser("ana".parse().unwrap(), limit)));
    let mut server = Intent { user: "ana".parse().ok(), ..intent("server", 1, TERM) };
    world.submit(1, id(1), server.clone());
    world.run(SETTLING);
    let contract = |world: &World| world.managers_of(1).orchestrator.workloads(&id(1))[0].contract.unwrap();
    let before = contract(&world);
    server.workloads[0].workload.resources.memory = "32Mi".parse().unwrap();
    world.command(1, Command::Update { id: id(1), intent: server });
    world.run(SETTLING);
    assert_eq!(slots(&world), [0, 1, 0]);
    assert_ne!(contract(&world), before);
}

#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn a_user_soon_gets_a_slot_beside_another_borrower_at_a_slow_provider() {
    const RIVAL: NodeNo = PROVIDER + 1;
    let mut config = fast_with_workers(TERM);
    config.rear.lending.notice = Some(Span::secs(60));
    for delay in [0, 3, 6] {
        let domains = [vec![supernode(), node(), node()], vec![supernode().offering(free("2"))], vec![supernode()]];
        let mut world = World::of_domains(1, Faults::default(), alike(&config, domains));
        world.engine().set_stop_time(Span::secs(6));
        world.settle_in();
        for (borrower, zone) in [(HEAD, "zone0001"), (RIVAL, "zone0002")] {
            world.partner(borrower, PROVIDER);
            world.open_zone((PROVIDER, borrower), zone, &[PROVIDER], "2");
        }
        world.settle_in();
        start_batch(&mut world, HEAD, Some("ana"));
        world.submit(RIVAL, id(8), batch(6, Priority::Normal));
        world.run(Span::secs(delay));
        world.submit(HEAD, id(9), Intent { user: "ben".parse().ok(), ..batch(6, Priority::Normal) });
        world.run(Span::secs(60));
        let running = |node, number| {
            let workloads = world.managers_of(node).orchestrator.workloads(&id(number));
            workloads.iter().filter(|workload| workload.status == "Running").count()
        };
        assert_eq!([running(HEAD, 0), running(HEAD, 9), running(RIVAL, 8)], [1, 1, 2], "after {delay} s");
    }
}
