//! Warnings when two nodes run with the same key.

use crate::common::*;
use federation::Input;
use kernel::Span;

fn doubled(by: u8, refused: bool) -> Input {
    Input::DuplicateReported { by: id(by), refused, address: "/ip4/10.0.0.7/tcp/9".to_owned() }
}

#[test]
fn duplicates_show_a_warning_with_remedy() {
    let mut net = Net::domain(2);
    for refused in [true, false] {
        net.input(2, doubled(1, refused));
        let warning = net.warning(2).unwrap();
        assert!(warning.contains("/ip4/10.0.0.7/tcp/9"), "{warning}");
        assert!(warning.contains("init --join"), "{warning}");
        assert_eq!(warning.contains("refuses this one"), refused, "{warning}");
        let duplicate = net.nodes[&2].manager.peers().duplicate(net.now).unwrap();
        assert_eq!((duplicate.refused, duplicate.by), (refused, id(1)));
    }
}

#[test]
fn duplicate_warning_expires() {
    let mut net = Net::domain(2);
    net.input(2, doubled(1, true));
    net.advance(Span::secs(179));
    assert!(net.warning(2).is_some());
    net.advance(Span::secs(1));
    assert_eq!(net.warning(2), None);
}

#[test]
fn duplicate_reports_of_strangers_are_ignored() {
    let mut net = Net::domain(2);
    net.input(2, doubled(9, true));
    assert_eq!(net.warning(2), None);
}
