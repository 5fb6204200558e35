//! Tests of offers while the container engine is unusable, or its disk is below the floor.

use serde_json::json;

use super::*;
use crate::EngineState;

fn running(name: &str, runtimes: &[&str]) -> Offer {
    let characteristics = json!({ "cpu": "4", "memory": "8Gi", "runtimes": runtimes });
    let price = json!({ "amount": "0.8", "currency": "EUR" });
    let policies = json!({ "partitionable": {} });
    let offer = json!({ "name": name, "characteristics": characteristics, "price": price, "policies": policies });
    serde_json::from_value(offer).unwrap()
}

#[test]
fn full_disk_of_the_engine_pauses_only_offers_with_containers_and_ends_nothing() {
    let offers = vec![running("edge", &["oci"]), running("components", &["wasm"])];
    let mut n = Node::new(Config { offers, ..Config::default() });
    let order = |n: &mut Node, number| describe(&n.handle(reserve(number, resources("1", "1Gi"), "9EUR/h")));
    assert!(order(&mut n, 1).contains("Granted"));

    check(&n.handle(Input::EngineDisk { has_room: false }), "OwnGone");
    assert!(n.handle(Input::EngineDisk { has_room: false }).is_empty());
    assert_eq!(n.manager.flavours().count(), 1);
    assert!(order(&mut n, 2).contains("Denied(Unavailable)"));

    let out = n.handle(Input::EngineDisk { has_room: true });
    assert!(matches!(out[..], [Effect::Discovery(ToDiscovery::OwnChanged(_))]));
    assert!(order(&mut n, 3).contains("Granted"));
}

#[test]
fn containers_are_only_offered_while_the_engine_is_ready() {
    let ready = || Input::Engine(EngineState::Ready { isolation: String::new() });
    let unusable = || Input::Engine(EngineState::Unusable { cause: String::new(), remedy: String::new() });
    let kinds = |n: &Node| n.manager.flavours().map(|flavour| flavour.kind).collect::<Vec<_>>();
    for (runtimes, rest, announcement, answer) in [
        (
            &["wasm", "oci", rear_proto::tasks::WORKERS][..],
            vec![running("edge", &["wasm"]).kind],
            "OwnChanged",
            "Granted",
        ),
        (&["oci"], Vec::new(), "OwnGone", "Denied(Unavailable)"),
    ] {
        let offer = running("edge", runtimes);
        let mut n =
            Node::new(Config { offers: vec![offer.clone()], engine: Some(EngineState::Testing), ..Config::default() });
        assert_eq!(kinds(&n), rest);
        n.handle(ready());
        assert_eq!(kinds(&n), [offer.kind]);
        assert!(describe(&n.handle(reserve(1, resources("1", "1Gi"), "9EUR/h"))).contains("Granted"));

        let out = n.handle(unusable());
        assert!(out.len() == 1, "{out:?}");
        assert!(format!("{out:?}").contains(announcement), "{out:?}");
        assert!(n.handle(unusable()).is_empty());
        assert_eq!(kinds(&n), rest);
        assert!(describe(&n.handle(reserve(2, resources("1", "1Gi"), "9EUR/h"))).contains(answer));
    }
}
