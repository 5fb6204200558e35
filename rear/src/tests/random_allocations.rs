//! Property test: in any order of events, no capacity is sold twice, and in the end all of it is available again.

use proptest::prelude::*;

use super::*;

#[derive(Debug, Clone)]
enum Step {
    Reserve(u8, u64, u64),
    Bind(u8),
    Peer(u8),
    Close(u8),
    Gone(u8),
    LookUp(u8, u64),
    ReleaseLocal(u8),
    GoneLocal,
    Restart,
    Settle,
}

fn step() -> impl Strategy<Value = Step> {
    let few = 0u8..6;
    prop_oneof![
        4 => (few.clone(), 1u64..10, 1u64..20).prop_map(|(id, cpu, memory)| Step::Reserve(id, cpu, memory)),
        2 => few.clone().prop_map(Step::Bind),
        1 => few.clone().prop_map(Step::Peer),
        2 => few.clone().prop_map(Step::Close),
        2 => few.clone().prop_map(Step::Gone),
        2 => (few.clone(), 1u64..4000).prop_map(|(id, millis)| Step::LookUp(id, millis)),
        1 => few.prop_map(Step::ReleaseLocal),
        2 => Just(Step::GoneLocal),
        1 => Just(Step::Restart),
        1 => Just(Step::Settle),
    ]
}

/// Reports that the workloads of all local allocations are gone.
fn locals_gone(n: &mut Node) {
    let locals: Vec<_> = n
        .manager
        .living()
        .filter(|allocation| allocation.role.name() == "Local")
        .map(|allocation| allocation.id)
        .collect();
    for allocation in locals {
        n.handle(Input::Manager(ToRear::Cleared { allocation, left: None }));
    }
}

fn run_step(n: &mut Node, step: &Step) -> Vec<Effect> {
    match step {
        Step::Reserve(id, cpu, memory) => {
            let part = resources(&format!("{}m", cpu * 500), &format!("{}Mi", memory * 512));
            n.handle(reserve(*id, part, "9EUR/h"))
        }
        Step::Bind(id) => {
            n.handle(Input::Manager(ToRear::Bind { allocation: allocation(*id), contract: contract(*id) }))
        }
        Step::Peer(id) => {
            n.handle(Input::Manager(ToRear::Peered { allocation: allocation(*id), trace: Trace::None, data: None }))
        }
        Step::Close(id) => {
            n.handle(Input::Manager(ToRear::Close { allocation: allocation(*id), reason: EndReason::Released }))
        }
        Step::Gone(id) => n.handle(Input::Manager(ToRear::Cleared { allocation: allocation(*id), left: None })),
        Step::LookUp(id, millis) => n.handle(look_up((*id).into(), &format!("cpu>={millis}m, memory>=100Mi"))),
        Step::ReleaseLocal(id) => n.handle(Input::Manager(ToRear::Release { request: request((*id).into()) })),
        Step::GoneLocal => {
            locals_gone(n);
            Vec::new()
        }
        Step::Restart => n.restart(),
        Step::Settle => n.advance(Span::secs(5)),
    }
}

proptest! {
    #[test]
    fn capacity_is_never_oversold_and_always_returned(steps in proptest::collection::vec(step(), 1..60)) {
        let mut n = Node::offering();
        let before = n.manager.flavours().next().unwrap();
        let mut epoch = before.epoch;
        for step in &steps {
            let free = n.manager.flavours().next().unwrap().available;
            let before_step: BTreeMap<_, _> = n.manager.living().map(|a| (a.id, a.resources)).collect();
            run_step(&mut n, step);
            // New allocations fit into the capacity that was available before.
            let mut taken = Resources::default();
            for a in n.manager.living().filter(|a| !before_step.contains_key(&a.id)) {
                taken = taken.checked_add(&a.resources).unwrap();
            }
            prop_assert!(free.holds(&taken).is_ok(), "{step:?} took {taken} of {free}");
            let mut sum = Resources::default();
            for a in n.manager.living() {
                sum = sum.checked_add(&a.resources).unwrap();
            }
            let account = n.manager.books().next().unwrap();
            prop_assert_eq!(account.taken, sum);
            prop_assert_eq!(account.base.checked_sub(&sum).unwrap(), account.available);
            // The epoch grows with each change of the capacity, and never falls.
            let now = n.manager.flavours().next().unwrap();
            prop_assert!(now.epoch >= epoch);
            prop_assert!(now.available == free || now.epoch > epoch);
            epoch = now.epoch;
            // The stored rows match the allocations.
            prop_assert_eq!(n.row_count(Table::Allocations), n.manager.living().count());
        }
        for id in 0..6 {
            run_step(&mut n, &Step::Close(id));
            run_step(&mut n, &Step::Gone(id));
            run_step(&mut n, &Step::ReleaseLocal(id));
        }
        run_step(&mut n, &Step::Settle);
        locals_gone(&mut n);
        let after = n.manager.flavours().next().unwrap();
        prop_assert_eq!(Flavour { epoch: before.epoch, ..after }, before);
        prop_assert_eq!((n.manager.living().count(), n.row_count(Table::Allocations), n.manager.pending()), (0, 0, 0));
    }
}
