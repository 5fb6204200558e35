//! The CPU that burstable containers may use beyond their reservations.

use manager_messages::Share;

use super::{
    custody::{GIB, loan, order, part, provider, sell},
    *,
};

/// Returns the announced amounts: that of the offer, and that of the borrower.
fn amounts(effects: Vec<Effect>) -> Vec<(u64, u64)> {
    let amount = |effect| {
        let Effect::Vfabric(ToVfabric::SpareCpu { spare, .. }) = effect else { return None };
        Some((spare.offer.1, spare.borrower.1))
    };
    effects.into_iter().filter_map(amount).collect()
}

fn burst(n: &mut Node, borrower: &Borrower) -> Vec<(u64, u64)> {
    sell(n, allocation(1), borrower, "0");
    amounts(n.handle(Input::Manager(ToRear::Burstable { allocation: allocation(1) })))
}

#[test]
fn spare_cpu_follows_reservations_and_the_limit_of_the_loan() {
    let mut n = provider();
    let all = offer("edge").base.cpu.to_millis();
    let share = |cpu| Share { cpu, ..loan(8, GIB) };
    let borrower = Borrower::Partner(share(1200));
    assert_eq!(burst(&mut n, &borrower), [(all - 500, 700)]);
    assert_eq!(amounts(order(&mut n, allocation(2), &Borrower::Domain, part("0"))), [(all - 1000, 700)]);
    assert_eq!(amounts(order(&mut n, allocation(3), &borrower, part("0"))), [(all - 1500, 200)]);
    assert_eq!(amounts(n.handle(Input::Manager(ToRear::Shares(vec![share(600)])))), [(all - 1500, 0)]);
}

#[test]
fn paying_and_unknown_borrowers_get_no_spare_cpu() {
    let mut priced = Node::new(Config { offers: vec![offer("edge")], ..Config::default() });
    assert_eq!(burst(&mut priced, &Borrower::Domain), []);
    assert_eq!(burst(&mut provider(), &Borrower::Foreign), []);
    assert_eq!(burst(&mut provider(), &Borrower::Domain).len(), 1);
}
