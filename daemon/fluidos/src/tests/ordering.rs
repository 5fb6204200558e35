//! Reservations and purchases.

use daemon_virtual_nodes::ordered_name;
use kernel::{IntentId, Quantity, Span};
use serde_json::{Value, json};
use virtual_node::ClaimPhase;

use super::{Shop, amounts, claim, offer, order, status};
use crate::{
    book::{MAX_ENDED, MAX_RESERVED, RESERVED_FOR},
    messages::Order,
};

fn core() -> Value {
    json!({"cpu": "1", "memory": "1Gi", "pods": "10"})
}

#[test]
fn purchase_buys_the_reserved_part_at_its_place_and_price() {
    let mut shop = Shop::new();
    let flavour = shop.list("").remove(0);
    let reserved = shop.reserve(order(&flavour, json!({"cpu": "900m", "memory": "1Gi", "pods": 10}))).unwrap();
    let id = reserved["transactionID"].as_str().unwrap();
    let buyer = json!({"ID": "n1", "IP": "10.0.0.7:30001", "domain": "example.org", "additionalInformation": {"liqoID": "lisbon"}});
    let configuration = json!({"type": "k8slice", "data": core()});
    let expected = json!({
        "transactionID": id, "flavorID": flavour["flavorID"], "configuration": configuration, "buyer": buyer,
        "clusterID": "lisbon", "expirationTime": "2027-01-15T08:05:00Z",
    });
    assert_eq!((&reserved, shop.intents.len()), (&expected, 0));

    let mut contract = shop.purchase(&reserved).unwrap();
    let sold = contract.as_object_mut().unwrap().remove("flavor").unwrap();
    assert_eq!((&sold["flavorID"], &sold["price"]["amount"]), (&flavour["flavorID"], &json!("0.1")));
    let expected = json!({
        "contractID": format!("contract-{id}"), "transactionID": id, "buyerID": buyer, "buyerClusterID": "lisbon",
        "seller": flavour["owner"], "peeringTargetCredentials": {"clusterID": "tombolo-a", "kubeconfig": ""},
        "expirationTime": "2028-01-15T08:00:00Z", "configuration": configuration,
        "extraInformation": {"tombolo-contract": id, "tombolo-node": format!("tombolo-{}", &id[..8])},
    });
    assert_eq!(contract, expected);
    let intent = &shop.intents[0];
    assert_eq!((&intent.name, intent.capacity), (&ordered_name(&id.parse().unwrap()), Some(amounts("1", "1Gi", 10))));
    let place = json!(intent.place);
    assert_eq!(json!([place["architecture"], place["location"], place["domains"]]), json!(["arm64", "PT", ["beta"]]));
    assert_eq!(intent.ceiling, "0.101EUR/h".parse().ok());
}

#[test]
fn kubeconfig_of_the_buyer_is_not_kept() {
    let mut shop = Shop::new();
    let reserved = shop.reserve_first(core()).unwrap();
    let contract = shop.purchase(&reserved).unwrap();
    assert!(!format!("{reserved} {contract} {:?} {}", shop.book, json!(shop.book)).contains("c2VjcmV0"));
}

#[test]
fn repeated_calls_get_the_same_results_also_after_a_restart() {
    let mut shop = Shop::new();
    let flavour = shop.list("").remove(0);
    let reserved = shop.reserve(order(&flavour, core())).unwrap();
    assert_eq!(shop.reserve(order(&flavour, core())).unwrap(), reserved);
    let contract = shop.purchase(&reserved).unwrap();
    shop.book = serde_json::from_slice(&serde_json::to_vec(&shop.book).unwrap()).unwrap();
    shop.now = shop.now + Span::secs(86_400);
    assert_eq!((shop.purchase(&reserved).unwrap(), shop.intents.len()), (contract, 1));
    assert_ne!(shop.reserve(order(&flavour, core())).unwrap()["transactionID"], reserved["transactionID"]);
}

#[test]
fn buyer_that_orders_all_that_is_listed_leaves_room_for_the_next() {
    let mut shop = Shop::new();
    for _ in 0..4 {
        let flavour = shop.list("filter[cpu][range][min]=2").remove(0);
        let has = &flavour["type"]["data"]["charateristics"];
        let reserved = shop.reserve(order(&flavour, json!({"cpu": "2", "memory": has["memory"], "pods": has["pods"]})));
        shop.purchase(&reserved.unwrap()).unwrap();
    }
    assert!(shop.offers[0].available.is_zero());
    assert!(shop.list("").is_empty());
}

#[test]
fn resource_with_only_an_upper_bound_gets_its_share_up_to_that() {
    let mut shop = Shop::new();
    let flavour = shop.list("filter[cpu][range][min]=4&filter[pods][range][max]=5").remove(0);
    let reserved = shop.reserve(order(&flavour, json!({"cpu": "4", "memory": "0", "pods": "0"}))).unwrap();
    assert_eq!(reserved["configuration"]["data"], json!({"cpu": "4", "memory": "8Gi", "pods": "5"}));
}

#[test]
fn order_beyond_the_offer_or_the_limits_is_refused() {
    let mut shop = Shop::new();
    let flavour = shop.list("").remove(0);
    (shop.limits.size.pods, shop.limits.max_price) = (Quantity::units(20), "0.4EUR/h".parse().ok());
    for (data, expected, reason) in [
        (json!({"cpu": "100"}), 409, "the offer has"),
        (json!({"cpu": "1", "storage": "1Gi"}), 409, "the offer has"),
        (json!({"cpu": "1", "gpu": {"cores": "1"}}), 409, "no GPUs"),
        (json!({"cpu": "1", "pods": "21"}), 403, "virtual-nodes.pods allows only 20"),
        (json!({"cpu": "4500m"}), 403, "virtual-nodes.max-price allows only 0.4EUR/h"),
    ] {
        let failure = shop.reserve(order(&flavour, data)).unwrap_err();
        assert!(failure.status() == expected, "{failure:?}");
        assert!(failure.to_string().contains(reason), "{failure:?}");
    }
    let mut long = order(&flavour, core());
    long["buyerID"]["domain"] = json!("a".repeat(261));
    assert_eq!(status(shop.reserve(long)), 400);
}

#[test]
fn purchase_never_exceeds_the_highest_price_of_the_moment() {
    for highest in ["0.1EUR/h", "0.05EUR/h"] {
        let mut shop = Shop::new();
        let reserved = shop.reserve_first(core()).unwrap();
        shop.limits.max_price = highest.parse().ok();
        shop.purchase(&reserved).unwrap();
        assert_eq!(shop.intents[0].ceiling, highest.parse().ok());
    }
}

#[test]
fn unknown_ids_are_not_found() {
    let mut shop = Shop::new();
    let flavour = shop.list("").remove(0);
    let longer = format!("{}-1", flavour["flavorID"].as_str().unwrap());
    for id in ["", "unknown", "-----", &longer] {
        assert_eq!(status(shop.reserve(order(&json!({"flavorID": id}), core()))), 404, "{id}");
    }
    shop.offers.clear();
    assert_eq!(status(shop.reserve(order(&flavour, core()))), 404);
    assert_eq!(status(shop.purchase(&json!({"transactionID": "07".repeat(16)}))), 404);
}

#[test]
fn reservation_keeps_its_part_until_it_expires() {
    let mut shop = Shop::new();
    let flavour = shop.list("").remove(0);
    let reserved = shop.reserve(order(&flavour, Value::Null)).unwrap();
    assert_eq!((shop.list("").len(), status(shop.reserve(order(&flavour, core())))), (0, 409));
    shop.now = shop.now + RESERVED_FOR;
    assert_eq!((shop.list("").len(), status(shop.purchase(&reserved))), (1, 410));
}

#[test]
fn reservations_count_as_nodes_beside_those_of_pods() {
    let mut shop = Shop::new();
    shop.claims.push(claim(IntentId([7; 16])));
    let reserved: Vec<_> = (0..3).map(|_| shop.reserve_first(core()).unwrap()).collect();
    assert_eq!(status(shop.reserve_first(core())), 403);
    shop.purchase(&reserved[0]).unwrap();
    assert_eq!(status(shop.reserve_first(core())), 403, "a purchase counts once");
    shop.claims[1].phase = ClaimPhase::Ending;
    assert_eq!(status(shop.purchase(&reserved[0])), 410, "its node is deleted");
    shop.claims.pop();
    shop.reserve_first(core()).unwrap();
}

#[test]
fn book_is_bounded() {
    let mut shop = Shop::new();
    shop.limits.nodes = usize::MAX;
    (shop.offers[0].base, shop.offers[0].available) = (amounts("999", "999Gi", 999), amounts("999", "999Gi", 999));
    let first = shop.reserve_first(core()).unwrap();
    shop.now = shop.now + RESERVED_FOR;
    for _ in 0..MAX_ENDED / MAX_RESERVED {
        (0..MAX_RESERVED).for_each(|_| drop(shop.reserve_first(core()).unwrap()));
        assert_eq!((status(shop.reserve_first(core())), status(shop.purchase(&first))), (503, 410));
        shop.now = shop.now + RESERVED_FOR;
    }
    assert_eq!(status(shop.purchase(&first)), 404);
}

#[test]
fn another_offer_must_have_the_standards_of_the_reserved_one() {
    for (standards, is_sold) in [(vec!["ISO27001".to_owned(), "GDPR".to_owned()], true), (Vec::new(), false)] {
        let mut shop = Shop::new();
        let reserved = shop.reserve_first(core()).unwrap();
        shop.offers.insert(0, offer(2));
        shop.offers[0].properties.security_standards.clone_from(&standards);
        let stated = shop.purchase(&reserved).map(|contract| contract["flavor"]["type"]["data"]["properties"].clone());
        assert_eq!(
            stated.ok().map(|contract| contract["securityStandards"].clone()),
            is_sold.then(|| json!(standards))
        );
    }
}

#[test]
fn refusal_of_an_order_quotes_no_kubeconfig() {
    let body = json!({"flavorID": "a", "buyerID": {"ID": "n1", "additionalInformation": "c2VjcmV0"}});
    let failure = Order::parse(body.to_string().as_bytes()).unwrap_err();
    assert!(failure.status() == 400, "{failure}");
    assert!(!failure.to_string().contains("c2VjcmV0"), "{failure}");
}

#[test]
fn purchase_that_its_buyer_has_not_received_is_abandoned_with_its_reservation() {
    let mut shop = Shop::new();
    let reserved: Vec<_> = (0..4).map(|_| shop.reserve_first(core()).unwrap()).collect();
    reserved[..3].iter().for_each(|transaction| drop(shop.purchase(transaction).unwrap()));
    let [_received, repeated, lost] = [0, 1, 2].map(|index| shop.claims[index].id);
    shop.book.take_back(&repeated);
    shop.book.take_back(&lost);
    shop.purchase(&reserved[1]).unwrap();
    shop.claims.push(claim(IntentId([7; 16])));
    assert_eq!(shop.book.abandoned(shop.now, &shop.claims), []);
    assert_eq!(shop.book.abandoned(shop.now + RESERVED_FOR, &shop.claims), [lost]);
    shop.claims[2].phase = ClaimPhase::Ending;
    assert_eq!(shop.book.abandoned(shop.now + RESERVED_FOR, &shop.claims), []);
}

#[test]
fn offer_with_an_empty_country_can_be_purchased() {
    let mut shop = Shop::new();
    shop.offers[0].location.as_mut().unwrap().country = Some(String::new());
    let reserved = shop.reserve_first(core()).unwrap();
    shop.purchase(&reserved).unwrap();
    assert_eq!(shop.intents[0].place.location, None);
}
