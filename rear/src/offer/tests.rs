//! Tests of valid offers, and of the error for each invalid one.
#![allow(clippy::unwrap_used)]

use kernel::Quantity;
use rear_proto::wire::codec;
use serde_json::{Value, json};

use super::*;

fn edge() -> Value {
    json!({
        "name": "edge",
        "characteristics": { "architecture": "amd64", "cpu": "4", "memory": "8Gi", "pods": 16 },
        "policies": { "partitionable": { "min": { "cpu": "250m" }, "step": { "cpu": "250m", "memory": "64Mi" } } },
        "price": { "amount": 0.80, "currency": "EUR" },
        "location": { "country": "IT" },
        "properties": { "latencyMs": 12, "tags": ["ssd"] },
    })
}

#[track_caller]
fn refused(change: impl FnOnce(&mut Value), sentence: &str) {
    let mut text = edge();
    change(&mut text);
    let error = serde_json::from_value::<Offer>(text).unwrap_err().to_string();
    assert!(error.contains(sentence), "{error}");
}

#[test]
fn missing_fields_get_defaults() {
    let offer: Offer = serde_json::from_value(edge()).unwrap();
    assert_eq!(offer.kind.name(), "K8Slice");
    assert_eq!(offer.expires_in, EXPIRES_IN);
    assert_eq!(offer.price.priced, [Resource::Cpu, Resource::Memory]);
    assert_eq!(offer.base.to_string(), "cpu 4, memory 8Gi, pods 16");
}

#[test]
fn invalid_offers_are_refused_with_a_reason() {
    refused(|offer| offer["characteristics"] = json!({}), "offer 'edge' is empty: every resource is zero");
    refused(|offer| offer["characteristics"]["cpu"] = json!("-1"), "negative");
    refused(|offer| offer["characteristics"]["cpus"] = json!("1"), "unknown field `cpus`");
    refused(
        |offer| offer["characteristics"]["os"] = json!("linux"),
        "offer 'edge' is of kind K8Slice, which has no 'os'",
    );
    refused(|offer| offer["characteristics"]["runtimes"] = json!([]), "offer 'edge' doesn't specify a runtime");
    refused(|offer| offer["policies"]["partitionable"]["min"]["cpu"] = json!(5), "cpu 5, which exceeds its total of 4");
    refused(
        |offer| offer["policies"]["partitionable"]["step"]["gpu"] = json!(1),
        "gpu 1, which exceeds its total of 0",
    );
    refused(
        |offer| offer["policies"]["aggregatable"] = json!({"minCount": 3, "maxCount": 2}),
        "combine between 3 and 2 instances",
    );
    refused(|offer| offer["price"]["currency"] = json!("euro"), "three capital letters");
    refused(|offer| offer["price"]["amount"] = json!(-1), "amount of money");
    refused(|offer| offer["price"]["priced"] = json!(["gpu"]), "none of the resources listed in 'priced'");
    refused(|offer| drop(offer.as_object_mut().unwrap().remove("price")), "missing field `price`");
    refused(|offer| offer["name"] = json!(""), "needs a name");
    refused(|offer| offer["expiresIn"] = json!("0s"), "expires in 0s");
    refused(|offer| offer["location"]["latitude"] = json!("95"), "not a number from -90 to 90");
    refused(|offer| offer["surprise"] = json!(1), "unknown field `surprise`");
    refused(|offer| offer["kind"] = json!("Service"), "which has no 'architecture'");
}

#[test]
fn every_kind_round_trips_in_text_and_binary() {
    let particulars = [
        ("K8Slice", json!({"cpu": 1, "gpu": 1, "gpuModel": "A2", "runtimes": ["oci"], "architecture": "arm64"})),
        ("VM", json!({"cpu": 1, "os": "linux", "architecture": "arm64"})),
        ("Service", json!({"pods": 1, "name": "db", "category": "database", "hosting": ["Shared"]})),
        ("Sensor", json!({"pods": 1, "sensorType": "temperature", "samplingRateMillis": 500})),
    ];
    for (kind, characteristics) in particulars {
        let mut text = edge();
        text["kind"] = json!(kind);
        text["characteristics"] = characteristics;
        text["policies"] = json!({"aggregatable": {"minCount": 1, "maxCount": 2}});
        let offer: Offer = serde_json::from_value(text).unwrap();
        assert_eq!(offer.kind.name(), kind);
        assert_eq!(serde_json::from_value::<Offer>(serde_json::to_value(&offer).unwrap()).unwrap(), offer);
        assert_eq!(codec::decode::<Offer>(&codec::encode(&offer)).unwrap(), offer);
    }
}

#[test]
fn flavour_id_depends_only_on_node_and_name() {
    let offer: Offer = serde_json::from_value(edge()).unwrap();
    let dearer = Offer { expires_in: Span::secs(1), ..offer.clone() };
    let other = Offer { name: "core".to_owned(), ..offer.clone() };
    assert_eq!(offer.flavour(&NodeId([1; 32])), dearer.flavour(&NodeId([1; 32])));
    assert_ne!(offer.flavour(&NodeId([1; 32])), offer.flavour(&NodeId([2; 32])));
    assert_ne!(offer.flavour(&NodeId([1; 32])), other.flavour(&NodeId([1; 32])));
}

fn database() -> Value {
    json!({
        "name": "postgres",
        "kind": "Service",
        "characteristics": { "name": "postgres", "category": "database", "seats": 20 },
        "price": { "amount": 2, "currency": "EUR" },
        "endpoints": [{ "name": "sql", "port": 5432, "to": "127.0.0.1:5433" }],
        "account": { "create": "./add.sh", "remove": "./drop.sh" },
    })
}

#[test]
fn each_buyer_of_a_service_takes_one_seat() {
    let offer: Offer = serde_json::from_value(database()).unwrap();
    let rule = offer.policies.partitionable.unwrap();
    let [one, all] = [1, 20].map(Quantity::units);
    assert_eq!((offer.base.pods, rule.min.pods, rule.step.pods), (all, one, all));
    let mut whole = database();
    whole["characteristics"].as_object_mut().unwrap().remove("seats");
    let offer: Offer = serde_json::from_value(whole).unwrap();
    assert_eq!((offer.base.pods, offer.policies.partitionable), (one, None));
}

#[test]
fn other_nodes_learn_the_ports_of_a_service_and_not_its_addresses() {
    let mut offer: Offer = serde_json::from_value(database()).unwrap();
    assert_eq!(serde_json::from_value::<Offer>(serde_json::to_value(&offer).unwrap()).unwrap(), offer);
    let known: Vec<_> = offer.properties.additional.iter().map(|(name, value)| format!("{name}={value}")).collect();
    assert_eq!(known, ["ports=sql:5432", "service=postgres"]);
    offer.resolve_paths(|path| Ok::<_, ()>(path.replace("./", "/srv/"))).unwrap();
    let access = offer.access.unwrap();
    let commands = AccountSource::Commands { create: "/srv/add.sh".into(), remove: Some("/srv/drop.sh".into()) };
    assert_eq!((access.endpoints[0].to.as_str(), access.account), ("127.0.0.1:5433", commands));
}

#[test]
fn invalid_services_are_refused_with_a_reason() {
    let refused = |change: fn(&mut Value), sentence: &str| {
        let mut text = database();
        change(&mut text);
        let error = serde_json::from_value::<Offer>(text).unwrap_err().to_string();
        assert!(error.contains(sentence), "{error}");
    };
    refused(|offer| offer["endpoints"] = json!([]), "needs 1 to 16 'endpoints'");
    refused(|offer| offer["endpoints"][0]["port"] = json!(0), "invalid name or port in 'endpoints[0]'");
    refused(|offer| offer["endpoints"][0]["to"] = json!("localhost"), "such as 127.0.0.1:5432");
    refused(
        |offer| {
            let again = offer["endpoints"][0].clone();
            offer["endpoints"].as_array_mut().unwrap().push(again);
        },
        "repeats a name or port in 'endpoints[1]'",
    );
    refused(|offer| offer["account"]["file"] = json!("shared.env"), "either 'create' or 'file' in 'account'");
    refused(|offer| offer["account"]["create"] = json!(""), "invalid path in 'account'");
    refused(|offer| offer["characteristics"]["seats"] = json!(0), "every resource is zero");
    refused(|offer| offer["kind"] = json!("Sensor"), "which has no");
}
