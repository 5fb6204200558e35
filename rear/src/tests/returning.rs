//! The buyer's orders for the offer with its data: probes for more room, and stubs.

use manager_messages::RemoteData;
use rear_proto::{Code, flavour::Stub, local::Placement};

use super::*;

const HOUR: Span = Span::secs(3600);

fn send(n: &mut Node, message: ToRear) -> Vec<Effect> {
    n.handle(Input::Manager(message))
}

fn probe(number: u64, on: Placement, selector: &str) -> ToRear {
    ToRear::Probe {
        request: request(number),
        on,
        selector: selector.parse().unwrap(),
        term: HOUR,
        ceiling: Some(rate("0.5EUR/h")),
    }
}

/// Ends the discovery of request 2.
fn discover(n: &mut Node, candidate: Candidate) -> Vec<Effect> {
    send(n, ToRear::Discovered { request: request(2), partial: false, silent: 0 });
    send(n, ToRear::Found { request: request(2), candidates: vec![candidate] })
}

/// Probes beside a contract for one core and 1Gi, of an offer that has only 1Gi left.
fn probing(selector: &str) -> (Node, Vec<Effect>) {
    let mut n = Node::new(Config::default());
    n.handle(acquire("cpu>=1, memory>=1Gi", Mode::Direct));
    let key = placed_order(&send(&mut n, ToRear::Found { request: request(1), candidates: vec![candidate(2)] })).key;
    send(&mut n, ToRear::Signed { request: request(1), key, contract: bought(1, node(2)), trace: OWN });
    check(&send(&mut n, probe(2, Placement::Remote(contract(1)), selector)), "Discover-0");
    let mut offer = candidate(2);
    offer.flavour.available = resources("0", "1Gi");
    let out = discover(&mut n, offer);
    (n, out)
}

#[test]
fn a_probe_holds_only_the_difference_under_a_key_of_its_own() {
    let plan = placed_order(&probing("cpu>=500m, memory>=2Gi").1);
    assert_eq!(
        (plan.partition, plan.mode, plan.is_probe, plan.channel),
        (resources("0", "1Gi"), Mode::Hold, true, None)
    );
    check(&probing("cpu>=500m").1, "Holding");
    check(&probing("cpu>=4").1, "Failed(PriceTooLow)");
    check(&probing("cpu>=5").1, "Failed(TooLarge)");
}

#[test]
fn a_refused_probe_ends_nothing() {
    let (mut n, out) = probing("memory>=2Gi");
    let key = placed_order(&out).key;
    let refused = ToRear::Refused { request: request(2), key, refusal: Code::QuotaExceeded.into() };
    check(&send(&mut n, refused), "Failed(QuotaExceeded)");
}

#[test]
fn local_probes_are_judged_together() {
    let mut n = Node::offering();
    n.handle(look_up(1, "cpu>=3"));
    let on = Placement::Local(n.manager.living().next().unwrap().id);
    check(&send(&mut n, probe(2, on, "cpu>=4")), "Holding");
    check(&send(&mut n, probe(3, on, "cpu>=4")), "Failed(Unavailable)");
}

#[test]
fn a_stub_explains_a_failure_and_takes_only_an_empty_order() {
    for (reason, selector, expected) in [
        (Stub::NotShared, "cpu>=1", "Failed(NotShared)"),
        (Stub::Withdrawn, "cpu>=1", "Failed(Unavailable)"),
        (Stub::NotShared, "", "Start"),
    ] {
        let mut n = Node::new(Config::default());
        let Flavour { origin, provider, domain, .. } = candidate(2).flavour;
        let acquire = ToRear::Acquire {
            request: request(2),
            selector: selector.parse().unwrap(),
            mode: Mode::Direct,
            term: HOUR,
            away: HOUR,
            data: Some(RemoteData { origin, channel: ORIGIN }),
            ceiling: Some(rate("1USD/h")),
            origin: ORIGIN,
            trace: Trace::None,
            options: Default::default(),
            preferences: Box::default(),
        };
        send(&mut n, acquire);
        send(&mut n, ToRear::Found { request: request(2), candidates: Vec::new() });
        let out =
            discover(&mut n, Candidate { flavour: reason.flavour(origin, provider, domain, HOUR), ..candidate(2) });
        check(&out, expected);
        assert!(expected != "Start" || placed_order(&out).partition.is_zero());
    }
}
