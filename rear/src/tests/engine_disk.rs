//! Tests of offers while the disk of the container engine is below its floor.

use serde_json::json;

use super::*;

fn running(name: &str, runtime: &str) -> Offer {
    let characteristics = json!({ "cpu": "4", "memory": "8Gi", "runtimes": [runtime] });
    let (price, policies) = (json!({ "amount": "0.8", "currency": "EUR" }), json!({ "partitionable": {} }));
    let offer = json!({ "name": name, "characteristics": characteristics, "price": price, "policies": policies });
    serde_json::from_value(offer).unwrap()
}

#[test]
fn full_disk_of_the_engine_pauses_only_offers_with_containers_and_ends_nothing() {
    let offers = vec![running("edge", "oci"), running("components", "wasm")];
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
