//! Usage sums, and everything that must not change them.

use kernel::{AllocationId, ClockCorrection, ContractId, Manager as _, Span, Time};
use manager_messages::{OrderPlan, ToContract};
use rear_proto::{Mode, Table, price::Money};

use super::{chain_world::*, past::archive, samples::*, world::*};
use crate::{
    Config, Input,
    usage::{Account, Amounts, Day, Direction, is_usage_row, rows_for_upgrade},
};

const MINUTE: Span = Span::secs(60);
const YEAR: Span = Span::secs(365 * 86_400);

fn amounts(world: &World, node: usize, days: std::ops::Range<Day>) -> Amounts {
    let sums = world.nodes[node].manager.usage().sums(world.time(node), days);
    sums.map(|(.., sum)| sum.amounts).fold(Amounts::default(), Amounts::plus)
}

/// Returns a node's total usage as the time of one core.
fn total(world: &World, node: usize) -> Span {
    Span((amounts(world, node, Day::ALL).millicores / 1000) as u64)
}

fn accounts(world: &World, node: usize) -> Vec<Account> {
    world.nodes[node].manager.usage().sums(world.now, Day::ALL).map(|(_, account, _)| account).collect()
}

/// Buys one core for an hour, and uses it for ten minutes.
fn use_core(world: &mut World, key: u8) -> ContractId {
    let contract = world.buy_contract(key, Mode::Direct);
    world.activate(contract);
    world.run(MINUTE.times(10));
    contract
}

fn end(world: &mut World, key: u8) {
    world.end(key);
    world.run(MINUTE);
}

fn use_locally(world: &mut World, number: u128) -> AllocationId {
    let allocation = AllocationId(number.to_le_bytes());
    let user = format!("user{number}").parse().ok();
    world.input(P, Input::Manager(ToContract::LocalUse { allocation, resources: cores(1), user }));
    allocation
}

fn set_clock(world: &mut World, since: Time, after: Time) {
    let mut effects = Vec::new();
    world.nodes[P].manager.clock_set(&ClockCorrection { since, before: world.now, after }, &mut effects);
    world.now = after;
    world.commit(P, effects);
    world.input(P, Input::ClockJumped);
}

#[test]
fn both_parties_count_time_and_money_of_used_contracts() {
    let mut world = World::new(Config { ended_shown: 1, ..Config::default() });
    for key in 1..=3 {
        use_core(&mut world, key);
        end(&mut world, key);
    }
    world.buy_contract(4, Mode::Direct);
    world.run(MINUTE);
    for (node, direction) in [(C, Direction::Borrowed), (P, Direction::Lent)] {
        assert_eq!(archive(&mut world, node, Time::MAX).len(), 1);
        world.crash(node);
        assert_eq!(total(&world, node), MINUTE.times(30));
        assert_eq!(amounts(&world, node, Day::ALL).cost(), Money(100_000));
        assert_eq!(accounts(&world, node)[0].direction, direction);
    }
}

#[test]
fn midnight_splits_a_contract_once() {
    let mut world = World::new(Config::default());
    let tomorrow = Day(Day::of(NOW).0 + 1);
    world.now = tomorrow.start() - Span::secs(150);
    let contract = use_core(&mut world, 1);
    world.crash(P);
    world.activate(contract);
    end(&mut world, 1);
    assert_eq!(total(&world, P), MINUTE.times(10));
    assert_eq!(amounts(&world, P, Day(0)..tomorrow).millicores, 150_000 * 1000);
}

#[test]
fn downtime_counts_until_the_end_of_the_term() {
    let mut world = World::new(Config::default());
    let contract = use_core(&mut world, 1);
    world.now = world.now + YEAR;
    world.crash(P);
    assert_eq!(total(&world, P), MINUTE.times(60));
    assert_eq!(world.view(P, contract).ended, Some(NOW + MINUTE.times(60)));
}

#[test]
fn local_use_counts_through_a_restart_but_not_through_downtime() {
    let mut world = World::new(Config::default());
    let allocation = use_locally(&mut world, 1);
    world.run(Span::secs(110));
    for (down, counted) in [(Span::secs(10), 2), (YEAR, 3)] {
        world.now = world.now + down;
        world.crash(P);
        use_locally(&mut world, 1);
        assert_eq!(total(&world, P), MINUTE.times(counted));
    }
    world.input(P, Input::Manager(ToContract::LocalUseEnded { allocation }));
    world.run(MINUTE);
    assert_eq!((total(&world, P), world.nodes[P].manager.next_wake()), (MINUTE.times(3), None));
}

#[test]
fn corrected_jump_ahead_adds_nothing() {
    for jump in [Span::secs(40), MINUTE.times(20), YEAR] {
        let mut world = World::new(Config::default());
        use_locally(&mut world, 1);
        use_core(&mut world, 1);
        let right = world.now + Span::secs(5);
        world.now = right + jump;
        world.input(P, Input::ClockJumped);
        // After the longest jump, this ends the contract.
        world.crash(P);
        set_clock(&mut world, right + jump, right);
        world.crash(P);
        assert_eq!(total(&world, P), Span::secs(2 * 605), "{jump}");
    }
}

#[test]
fn step_back_changes_nothing_even_if_it_is_undone() {
    for is_recognised in [true, false] {
        let mut world = World::new(Config::default());
        use_locally(&mut world, 1);
        use_core(&mut world, 1);
        let right = world.now;
        set_clock(&mut world, NOW, right - YEAR);
        assert_eq!(total(&world, P), MINUTE.times(20));
        world.now = world.now + Span::secs(5);
        if is_recognised {
            set_clock(&mut world, NOW - YEAR, right + Span::secs(5));
        } else {
            world.now = world.now + YEAR;
            world.input(P, Input::ClockJumped);
        }
        assert_eq!(total(&world, P), Span::secs(2 * 605));
        assert_eq!(amounts(&world, P, Day(0)..Day::of(NOW)), Amounts::default());
    }
}

#[test]
fn relays_count_the_border_once_and_remember_the_partner() {
    let mut world = chain();
    let user = "ana".parse().ok();
    world.buy(OrderPlan { user, ..order_plan(id(SC), 1, Mode::Direct) });
    world.deliver_all();
    world.activate_chain();
    world.run(MINUTE);
    end(&mut world, 1);
    assert_eq!([C, SC, SP, P4].map(|node| total(&world, node)), [MINUTE; 4]);
    let parties = [SC, SP]
        .map(|node| accounts(&world, node)[0])
        .map(|account| (account.direction, account.peer, account.member, account.user));
    assert_eq!(parties[0], (Direction::Borrowed, Some(id(SP)), Some(id(C)), user));
    assert_eq!(parties[1], (Direction::Lent, Some(id(SC)), None, None));

    let partner = world.nodes[SP].spec.partner.take().unwrap();
    world.crash(SP);
    assert_eq!(world.nodes[SP].manager.usage().peer(&id(SC)).unwrap().name, partner.name);
}

#[test]
fn first_start_after_an_upgrade_fills_the_sums_once() {
    let mut world = chain();
    for key in 1..=2 {
        end(&mut world, key - 1);
        world.buy(OrderPlan { renew: true, term: MINUTE, renewal: MINUTE, ..order_plan(id(SC), key, Mode::Direct) });
        world.deliver_all();
        world.activate_chain();
        world.run(MINUTE.times(5));
    }
    for node in [C, SC, SP, P4] {
        let mut before = (amounts(&world, node, Day::ALL), accounts(&world, node)[0]);
        if node == C {
            // A member's hours from before the upgrade count for its own supernode.
            before.1.peer = Some(id(SC));
        }
        let tables = &mut world.nodes[node].tables;
        tables.retain(|(table, key), _| *table != Table::Starts || !is_usage_row(key));
        let offline =
            rows_for_upgrade(world.now, tables.iter().map(|((table, key), value)| (*table, &**key, &**value)));
        for _ in 0..2 {
            world.crash(node);
            assert_eq!((amounts(&world, node, Day::ALL), accounts(&world, node)[0]), before);
        }
        assert_eq!((total(&world, node), offline.len()), (MINUTE.times(10), 3));
        for row in offline {
            assert_eq!(world.nodes[node].tables.get(&(row.table, row.key)), row.value.as_ref());
        }
    }
}

#[test]
fn users_beyond_the_limit_of_a_day_share_an_account() {
    let mut world = World::new(Config::default());
    for number in 0..4100 {
        let allocation = use_locally(&mut world, number);
        world.run(Span::millis(1));
        world.input(P, Input::Manager(ToContract::LocalUseEnded { allocation }));
    }
    assert_eq!((accounts(&world, P).len(), total(&world, P)), (4097, Span::millis(4100)));
}
