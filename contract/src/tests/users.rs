//! The users behind orders, along a chain of four nodes.

use manager_messages::{Holder, OrderPlan, Roster, ToContract};
use rear_proto::{Code, Mode, user::UserName};

use super::{chain_world::*, samples::*, world::*};
use crate::Input;

fn ana() -> UserName {
    "ana".parse().unwrap()
}

/// Tells the borrower's supernode that the borrower is Ana's, and that she may have two cores.
fn enrol(world: &mut World) {
    let roster = Roster { users: [(id(C), ana())].into(), limits: [(ana(), cores(2))].into() };
    world.input(SC, Input::Manager(ToContract::Roster(roster)));
}

fn order(world: &mut World, key: u8, mode: Mode, user: Option<&str>) -> Vec<Code> {
    let user = user.map(|user| user.parse().unwrap());
    world.buy(OrderPlan { user, partition: cores(1), ..order_plan(id(SC), key, mode) });
    world.deliver_all();
    world.refusals(key)
}

#[test]
fn a_named_member_cannot_order_for_another_user() {
    let mut world = chain();
    enrol(&mut world);
    assert_eq!(order(&mut world, 1, Mode::Direct, Some("ben")), [Code::NotShared]);
    assert_eq!(order(&mut world, 2, Mode::Direct, Some("ana")), []);
}

#[test]
fn a_limit_counts_holds_and_orders_without_a_name() {
    let mut world = chain();
    enrol(&mut world);
    assert_eq!(order(&mut world, 1, Mode::Direct, None), []);
    assert_eq!(order(&mut world, 2, Mode::Hold, Some("ana")), []);
    assert_eq!(order(&mut world, 3, Mode::Direct, None), [Code::QuotaExceeded]);
    world.end(2);
    world.deliver_all();
    assert_eq!(order(&mut world, 4, Mode::Direct, None), []);
}

#[test]
fn a_provider_can_tell_users_apart_but_not_guess_their_names() {
    let mut world = chain();
    for (key, user) in (1..).zip(["ana", "ana", "ben"]) {
        order(&mut world, key, Mode::Direct, Some(user));
    }
    let seen = &world.holders;
    assert_eq!(seen[0], seen[1]);
    assert_ne!(seen[0].user, seen[2].user);
    assert_ne!(seen[0].user, Holder::new(id(C), Some(ana())).user);
}
