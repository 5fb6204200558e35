//! Programs outside Tombolo, on a machine that offers half of its cores and memory.

use kernel::Quantity;
use rear_proto::gpu::Device;

use super::*;
use crate::OutsideUse;

fn using(cpu: &str, memory: &str) -> OutsideUse {
    OutsideUse { machine: resources("8", "16Gi"), used: resources(cpu, memory), ..OutsideUse::default() }
}

impl Node {
    /// Repeats a report every five seconds.
    fn measure(&mut self, seconds: u64, report: &OutsideUse) -> String {
        (0..seconds / 5).map(|_| describe(&self.handle(Input::OutsideUse(report.clone()))) + &self.pass(5)).collect()
    }
}

#[test]
fn busy_cores_are_first_withheld_then_reclaimed_then_lent_again() {
    let mut n = lent(&["1"; 3]);
    let busy = using("5900m", "1Gi");
    n.measure(30, &busy);
    assert!(n.manager.withheld().is_zero());
    assert_eq!(n.measure(270, &busy), "");
    assert_eq!(n.order_as(4, MIRA, cores("1")), DENIED);
    assert_eq!(n.measure(30, &busy), "Notice(3,OutsideUse)");
    n.measure(295, &using("4", "1Gi"));
    assert_eq!(n.manager.withheld(), resources("2", "0"));
    n.measure(5, &using("4", "1Gi"));
    assert!(n.manager.withheld().is_zero());
}

#[test]
fn memory_is_withheld_at_once_and_reclaimed_when_it_stays_low() {
    let mut n = lent(&["1", "1"]);
    assert_eq!(n.measure(5, &using("0", "15Gi")), "");
    assert_eq!([n.order_as(3, MIRA, cores("1")), n.order_as(4, OWNER, cores("1"))], [DENIED, GRANTED]);
    let low = OutsideUse { is_memory_low: true, ..using("0", "13Gi") };
    assert_eq!([n.measure(5, &low), n.measure(5, &low)], ["", "Notice(2,OutsideUse)"]);
    n.pass(300);
    assert!(n.manager.withheld().is_zero(), "reports that have stopped must not count for ever");
}

#[test]
fn only_the_cards_that_the_owner_uses_are_taken_back() {
    let mut config = config();
    config.gpus = Some(["a", "b", "c", "d"].map(|name| Device { name: name.to_owned(), ..Device::default() }).into());
    config.offers[0].base.gpu = Quantity::units(4);
    config.offers[0].kind = Kind::K8Slice(K8Slice { runtimes: vec!["oci".to_owned()], ..K8Slice::default() });
    let part = Resources { gpu: Quantity::units(1), ..cores("1") };
    let mut n = Node::new(config);
    n.start_server(1, MIRA, part);
    n.start_server(2, MIRA, part);
    let report = OutsideUse { gpus: vec!["a".to_owned(), "c".to_owned()], ..using("0", "0") };
    assert_eq!(n.measure(5, &report), "Notice(1,OutsideUse)");
    n.leave(1, None);
    assert_eq!([n.order_as(3, MIRA, part), n.order_as(4, MIRA, part)], [GRANTED, DENIED]);
    assert_eq!(n.manager.devices_of(&allocation(3)), ["d"]);
}
