//! Injects a fault before each single event of an order's life along a chain: a full disk, a suspended or removed
//! partner, or a clock jump. Afterwards all hops must agree, and no capacity may be held without a contract.

use kernel::{Span, Ticket};
use manager_messages::ToContract;
use rear_proto::Mode;

use super::{chain_world::*, samples::*, world::*};
use crate::Input;

/// The fault to inject.
#[derive(Debug, Clone, Copy)]
enum Fault {
    /// A node's disk accepts no more promises.
    Storage(usize),
    /// The two domains suspend each other.
    Suspended,
    /// A node learns that its neighbour is no longer a member.
    Gone(usize, usize),
    /// Both nodes learn that about each other.
    Parted(usize, usize),
    /// A node's clock jumps by so many seconds.
    Jump(usize, u64),
}

impl Fault {
    fn inject(self, world: &mut World) {
        match self {
            Self::Storage(node) => world.input(node, Input::Storage { ok: false }),
            Self::Suspended => world.suspended = true,
            Self::Gone(node, other) => world.input(node, Input::Manager(ToContract::MemberGone { node: id(other) })),
            Self::Parted(node, other) => {
                world.input(node, Input::Manager(ToContract::MemberGone { node: id(other) }));
                world.input(other, Input::Manager(ToContract::MemberGone { node: id(node) }));
            }
            Self::Jump(node, seconds) => {
                world.nodes[node].skew = world.nodes[node].skew.plus(Span::secs(seconds));
                world.input(node, Input::ClockJumped);
            }
        }
    }
}

/// Runs an order's whole life with a fault before event number `at`; returns whether there were that many events.
fn run_with_fault(mode: Mode, fault: Fault, at: usize) -> bool {
    let mut world = chain();
    let mut step = 0;
    let mut deliver_all = |world: &mut World| {
        loop {
            if step == at {
                fault.inject(world);
            }
            step += 1;
            let Some(message) = world.in_transit.pop_front() else { break };
            world.deliver(message);
        }
    };
    world.buy(order_plan(id(SC), 1, mode));
    deliver_all(&mut world);
    world.purchase(1);
    deliver_all(&mut world);
    if live_counts(&world) == [1, 2, 2, 1] {
        world.activate_chain();
    }
    for view in world.live(C) {
        world.input(C, Input::RenewByHand { ticket: Ticket(u64::MAX), contract: view.id });
    }
    deliver_all(&mut world);
    world.end(1);
    deliver_all(&mut world);
    world.suspended = false;
    for node in [C, SC, SP, P4] {
        world.input(node, Input::Storage { ok: true });
        world.check_backing(node);
    }
    world.run(Span::secs(400));
    world.check_chain();
    assert_eq!(live_counts(&world), [0; 4], "{mode:?} {fault:?} {at}");
    for node in [C, SC, SP, P4] {
        assert!(
            world.nodes[node].grants.is_empty(),
            "{mode:?} {fault:?} {at}: no capacity may stay reserved at {node}"
        );
        let manager = &world.nodes[node].manager;
        assert!(manager.seller.sales().is_empty());
        assert!(manager.buyer.orders().is_empty());
        assert!(manager.renewals.count() == 0);
    }
    assert!(
        !world.refusals(1).is_empty() || !world.ends(1).is_empty(),
        "{mode:?} {fault:?} {at}: the order must end or be refused"
    );
    at < step
}

fn run_with_each_fault(faults: &[Fault]) {
    for mode in [Mode::Direct, Mode::Hold] {
        for fault in faults {
            let mut at = 0;
            while run_with_fault(mode, *fault, at) {
                at += 1;
            }
            assert!(at > 10, "expected more events in an order's life");
        }
    }
}

#[test]
fn all_hops_agree_after_full_disk_at_any_event() {
    run_with_each_fault(&[C, SC, SP, P4].map(Fault::Storage));
}

#[test]
fn all_hops_agree_after_suspension_at_any_event() {
    run_with_each_fault(&[Fault::Suspended]);
}

#[test]
fn all_hops_agree_after_removal_at_any_event() {
    let links = [(C, SC), (SC, C), (SC, SP), (SP, SC), (SP, P4), (P4, SP)];
    run_with_each_fault(&links.map(|(node, other)| Fault::Gone(node, other)));
    run_with_each_fault(&[(C, SC), (SC, SP), (SP, P4)].map(|(node, other)| Fault::Parted(node, other)));
}

#[test]
fn all_hops_agree_after_clock_jump_at_any_event() {
    for seconds in [40, 4000] {
        run_with_each_fault(&[C, SC, SP, P4].map(|node| Fault::Jump(node, seconds)));
    }
}
