//! Tests that responses can be read with unknown fields, and that the JSON format stays the same.

#![allow(clippy::unwrap_used)]

use kernel::{ContractId, FlavourId, NodeId};
use rear_proto::{
    Price as Priced,
    flavour::{self, Kind, Party},
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::*;

fn read<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

/// Returns an offer of four cores, in the form used between nodes.
fn offered(kind: Kind) -> flavour::Flavour {
    let four = read(json!({ "cpu": "4", "memory": "4Gi", "pods": "8" }));
    flavour::Flavour {
        id: FlavourId([1; 16]),
        epoch: flavour::Epoch { starts: 2, changes: 3 },
        owner: NodeId([2; 32]),
        domain: flavour::Domain { key: kernel::DomainKey([3; 32]), name: "home".to_owned() },
        provider: Party { node: NodeId([2; 32]), addresses: Vec::new() },
        kind,
        base: four,
        available: four,
        properties: flavour::Properties::default(),
        policies: flavour::Policies::default(),
        price: Priced {
            priced: vec![kernel::Resource::Cpu],
            ..read(json!({ "amount": "0.8", "currency": "EUR", "period": "hour", "priced": [] }))
        },
        location: None,
        origin: FlavourId([1; 16]),
        expires_in: Span::secs(60),
        lending: Default::default(),
        gpu_price_part: None,
        stub: None,
        hosts: Default::default(),
    }
}

#[test]
fn a_flavour_has_the_characteristics_of_its_kind_and_no_others() {
    let amounts = json!({ "cpu": "4", "memory": "4Gi", "pods": "8", "storage": "0" });
    let with = |fields: Value| {
        let mut all = amounts.clone();
        all.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        all
    };
    let slice =
        flavour::K8Slice { architecture: "amd64".to_owned(), runtimes: vec!["wasm".to_owned()], gpu_model: None };
    let sensor = flavour::Sensor { sensor_type: "temperature".to_owned(), ..flavour::Sensor::default() };
    for (kind, characteristics) in [
        (Kind::K8Slice(slice), with(json!({ "architecture": "amd64", "runtimes": ["wasm"] }))),
        (Kind::Vm(flavour::Vm::default()), with(json!({ "architecture": "", "os": "" }))),
        (Kind::Service(flavour::Service::default()), with(json!({ "name": "", "description": "", "category": "" }))),
        (
            Kind::Sensor(sensor),
            with(json!({ "sensorType": "temperature", "model": "", "manufacturer": "", "access": "" })),
        ),
    ] {
        let shown = json!(Flavour::from(&offered(kind)));
        assert_eq!(shown["characteristics"], characteristics);
        let id = |byte: u8| NodeId([byte; 32]).to_string();
        let all = json!({
            "id": FlavourId([1; 16]).to_string(), "epoch": "2.3", "kind": shown["kind"], "owner": id(2), "domain": "home",
            "provider": id(2), "characteristics": characteristics, "available": amounts,
            "policies": { "partitionable": null, "aggregatable": null },
            "properties": { "latencyMs": null, "securityStandards": [], "tags": [], "additional": {} },
            "price": { "amount": "0.8", "currency": "EUR", "period": "hour", "priced": ["cpu"] },
            "location": null, "expiresInS": 60,
        });
        assert_eq!(shown, all);
        assert_eq!(json!(read::<Flavour>(all.clone())), all);
    }
}

#[test]
fn responses_of_a_newer_daemon_are_read_without_their_new_fields() {
    let mut newer = json!(Flavour::from(&offered(Kind::Vm(flavour::Vm::default()))));
    newer["sharedWith"] = json!(["beta"]);
    newer["available"]["fpga"] = json!("2");
    newer["price"]["priced"] = json!(["cpu", "fpga"]);
    newer["price"]["period"] = json!("year");
    newer["kind"] = json!("Quantum");
    let flavour: Flavour = read(newer);
    assert_eq!(
        (flavour.available.to_string(), &*flavour.price.rate.period),
        ("cpu 4, memory 4Gi, pods 8".to_owned(), "year")
    );
    assert!(
        serde_json::from_value::<AmountsBody>(json!({ "fpga": "2" })).is_err(),
        "a body says no more than is understood"
    );
}

#[test]
fn zones_have_the_fields_of_their_owner_and_no_others() {
    let place = json!({
        "zone": "zone-one1", "nodes": 1, "where": "IT", "geolocation": null, "city": null, "region": null, "locality": null,
        "country": "IT", "owner": "own", "state": "Private",
    });
    let with = |fields: Value| {
        let mut all = place.clone();
        all.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        all
    };
    let node = NodeId([2; 32]);
    for zone in [
        with(json!({ "members": [node], "partners": [], "shortOfGuarantees": null })),
        with(json!({ "members": "site=north", "partners": [], "shortOfGuarantees": null, "warning": "it is short" })),
        with(json!({ "members": [node], "home": node })),
        with(json!({ "request": null })),
        with(json!({ "request": "01", "limit": { "cpu": "8" }, "guaranteed": {}, "home": node, "reason": "no" })),
    ] {
        let read: Zone = read(zone.clone());
        let mut written = json!(read);
        // The reader can't distinguish a zone without a request from one that can't have any.
        if zone.get("request").is_none() {
            written.as_object_mut().unwrap().remove("request");
        }
        assert_eq!(written, zone);
    }
}

#[test]
fn a_removed_partner_is_shown_whole_or_by_its_name() {
    let planned: PartnerRemoved = read(json!({ "name": "beta", "state": "Removed" }));
    assert!(matches!(planned, PartnerRemoved::Planned { .. }));
}

#[test]
fn deals_are_distinguished_by_their_fields() {
    let price = json!({ "amount": "0.1", "currency": "EUR", "period": "hour" });
    for deal in [
        json!({ "reservation": kernel::Key([1; 16]), "state": "Held", "price": price, "purchaseWithinS": 30 }),
        json!({ "contract": ContractId([1; 16]), "price": price }),
        json!({ "flavour": FlavourId([1; 16]) }),
        json!({ "withdrawn": true }),
        json!({ "released": true }),
    ] {
        assert_eq!(json!(read::<Deal>(deal.clone())), deal);
    }
}

#[test]
fn every_error_has_a_reason() {
    let refused = |answer: Value| ApiError::read("404 Not Found", &answer).to_string();
    assert_eq!(refused(json!({ "reason": "NotFound", "title": "x", "detail": "no zone" })), "NotFound: no zone");
    assert_eq!(refused(json!({ "title": "Not here", "detail": "it moved" })), "Not here: it moved");
    assert_eq!(refused(json!([])), "404 Not Found: ");
}
