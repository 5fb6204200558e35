//! Receipts: both sides sign their monthly sums, and the smaller figure is agreed.

use federation::{
    Input,
    commands::OperatorCommand,
    receipt::{Hours, InvalidReceipt, Month, MonthlyUse, Receipt},
};
use kernel::Span;
use manager_messages::{PartnerUsage, ToFederation};
use rear_proto::{Signed, wire::codec};

use crate::common::{ALPHA, BETA, Net, id, signer};

const OCTOBER: Month = Month { year: 2023, number: 10 };
const NOVEMBER: Month = Month { year: 2023, number: 11 };
const HOUR: Span = Span::secs(3600);

/// Sets the core hours that beta has lent to alpha in November, as each counts them.
fn count(net: &mut Net, lent: u64, borrowed: u64) {
    let hours = |cores: u64| Hours { cores: cores * 1_000_000, ..Hours::default() };
    let at_beta = MonthlyUse { lent: hours(lent), ..MonthlyUse::default() };
    let at_alpha = MonthlyUse { borrowed: hours(borrowed), ..MonthlyUse::default() };
    for (node, other, used) in [(BETA, ALPHA, at_beta), (ALPHA, BETA, at_alpha)] {
        let sums = [((id(other), NOVEMBER), used)].into();
        net.usage.insert(node, PartnerUsage { months: OCTOBER..=NOVEMBER, sums, is_growing: false });
        net.input(node, Input::Manager(ToFederation::UsageChanged));
    }
}

/// Returns the agreed core hours in a node's receipts.
fn agreed(net: &Net, node: u8) -> Vec<u64> {
    let all = net.nodes[&node]
        .manager
        .receipts()
        .latest()
        .inspect(|receipt| assert!(receipt.verify().is_ok()))
        .map(Receipt::agreed);
    all.map(|receipt| (receipt.lent.cores + receipt.borrowed.cores) / 1_000_000).collect()
}

#[test]
fn both_sides_keep_the_smaller_figure_and_then_fall_silent() {
    let mut net = Net::partners();
    count(&mut net, 88, 80);
    net.advance(HOUR);
    assert_eq!([agreed(&net, ALPHA), agreed(&net, BETA)], [[80], [80]]);
    let hellos = net.hellos;
    net.advance(HOUR.times(5));
    assert_eq!(net.hellos, hellos);
    net.restart(BETA);
    assert_eq!(agreed(&net, BETA), [80]);
}

#[test]
fn an_absent_partner_signs_when_it_returns() {
    let mut net = Net::partners();
    net.disconnect(ALPHA, BETA);
    count(&mut net, 5, 5);
    net.done(BETA, OperatorCommand::SignUsage);
    assert!(net.nodes[&BETA].manager.receipts().unsigned_nodes().eq([&id(ALPHA)]));
    net.advance(HOUR.times(3));
    net.connect(ALPHA, BETA);
    net.advance(Span::secs(30));
    assert_eq!((agreed(&net, BETA), net.nodes[&BETA].manager.receipts().unsigned_nodes().count()), (vec![5], 0));
}

#[test]
fn a_lost_exchange_is_repeated() {
    let mut net = Net::partners();
    count(&mut net, 5, 5);
    net.lost = Some("HELLO");
    net.advance(HOUR);
    assert!(agreed(&net, BETA).is_empty());
    net.lost = None;
    net.advance(HOUR);
    assert_eq!(agreed(&net, BETA), [5]);
}

#[test]
fn a_partner_cannot_take_back_what_it_has_signed() {
    let mut net = Net::partners();
    for (lent, borrowed, expected) in [(80, 80, &[80][..]), (90, 10, &[80, 10]), (95, 0, &[80, 0]), (99, 81, &[81])] {
        count(&mut net, lent, borrowed);
        net.done(ALPHA, OperatorCommand::SignUsage);
        assert_eq!(agreed(&net, BETA), expected);
    }
}

#[test]
fn any_change_to_a_receipt_is_noticed() {
    let mut net = Net::partners();
    count(&mut net, 88, 80);
    net.done(BETA, OperatorCommand::SignUsage);
    let receipt = net.nodes[&BETA].manager.receipts().latest().next().unwrap().clone();
    let bytes = codec::encode(&receipt);
    for place in 0..bytes.len() {
        let mut changed = bytes.clone();
        changed[place] ^= 1;
        assert!(!codec::decode::<Receipt>(&changed).is_ok_and(|receipt| receipt.verify().is_ok()), "byte {place}");
    }

    let forged = |by: u8, change: fn(&mut federation::receipt::UsageStatement)| {
        let mut forged = receipt.clone();
        let mut statement = receipt.0[1].0.claimed().unwrap().clone();
        change(&mut statement);
        forged.0[1].0 = Signed::new(statement, &signer(by));
        forged.verify().unwrap_err()
    };
    assert_eq!(forged(BETA, |receipt| receipt.used.borrowed.cores *= 2), InvalidReceipt::Signature);
    assert_eq!(forged(9, |receipt| receipt.by.1 = id(9)), InvalidReceipt::Signer);
    assert_eq!(forged(ALPHA, |receipt| receipt.month = OCTOBER), InvalidReceipt::Mismatch);
}
