//! The flavours that FLUIDOS sees.

use kernel::Quantity;
use serde_json::{Value, json};

use super::{Shop, amounts, filter, offer, order, status};
use crate::{book::MAX_LISTED, filter::check_services};

/// Returns the cores, memory, pods and price of each flavour.
fn sizes(flavours: &[Value]) -> String {
    let size = |flavour: &Value| {
        let has = &flavour["type"]["data"]["charateristics"];
        [&has["cpu"], &has["memory"], &has["pods"], &flavour["price"]["amount"]]
            .map(|value| value.as_str().unwrap())
            .join(" ")
    };
    flavours.iter().map(size).collect::<Vec<_>>().join(", ")
}

#[test]
fn flavour_has_the_names_that_fluidos_reads() {
    let characteristics = json!({
        "architecture": "arm64", "cpu": "8", "memory": "16Gi", "pods": "80", "storage": "0",
        "gpu": {"model": "", "cores": "0", "memory": "0"},
    });
    let rule = json!({
        "cpuMin": "500m", "memoryMin": "256Mi", "podsMin": "1", "cpuStep": "500m", "memoryStep": "256Mi", "podsStep": "1",
    });
    let expected = json!({
        "flavorID": format!("{}-8000-17179869184-80-0-1", "01".repeat(16)), "providerID": "tombolo-a",
        "type": {"name": "k8slice", "data": {
            "charateristics": characteristics, "policies": {"partitionability": rule},
            "properties": {"latency": 7, "securityStandards": ["ISO27001"]},
        }},
        "networkPropertyType": "", "timestamp": "2027-01-15T08:00:00Z", "availability": true,
        "location": {"latitude": "", "longitude": "", "altitude": "PT", "city": "Faro"},
        "price": {"amount": "0.8", "currency": "EUR", "period": "hourly"},
        "owner": {"ID": "tombolo-a", "IP": "seller:3004", "domain": "alpha", "additionalInformation": {"liqoID": "tombolo-a"}},
    });
    assert_eq!(Shop::new().list(""), [expected]);
}

#[test]
fn listing_has_the_part_that_the_filter_needs() {
    for (query, expected) in [
        ("filter[architecture][match]=arm64", "8 16Gi 80 0.8"),
        ("filter[architecture][match]=amd64", ""),
        ("filter[cpu][range][min]=2", "2 4Gi 20 0.2"),
        ("filter[cpu][range][min]=1&filter[memory][range][min]=8Gi&filter[memory][range][max]=9Gi", "1 8Gi 40 0.4"),
        ("filter[cpu][match]=1200m&filter[pods][match]=50", "1200m 2304Mi 50 0.15"),
        ("filter[cpu][range][max]=4", "4 16Gi 80 0.8"),
        ("filter[cpu][range][max]=100m", ""),
        ("filter[cpu][range][min]=4&filter[cpu][range][max]=2", ""),
        ("filter[cpu][range][min]=9", ""),
        ("filter[pods][range][min]=81", ""),
        ("filter[storage][range][min]=1Gi", ""),
        ("[storage][range][min]=1Gi", ""),
        ("[storage][range][max]=1Gi", "8 16Gi 80 0.8"),
    ] {
        assert_eq!(sizes(&Shop::new().list(query)), expected, "{query}");
    }
}

#[test]
fn unknown_filter_is_refused() {
    for query in [
        "cpu=2",
        "filter[gpu][match]=1",
        "filter[cpu][exact]=1",
        "filter[cpu][range]=1",
        "filter[cpu][match]=two",
        "filter[cpu][match]=-1",
        "filter[architecture][range][min]=a",
    ] {
        assert_eq!(status(filter(query)), 400, "{query}");
    }
    let services = |name: &str| check_services(&[(name.to_owned(), "x".to_owned())]);
    assert_eq!((services("filter[category][match]"), services("filter[tags][match]")), (Ok(()), Ok(())));
    assert_eq!(status(services("filter[cpu][match]")), 400);
}

#[test]
fn listing_has_no_more_than_a_virtual_node_may_have_and_cost() {
    let mut shop = Shop::new();
    shop.offers[0].available = amounts("6", "16Gi", 80);
    shop.limits.size.pods = Quantity::units(30);
    assert_eq!(sizes(&shop.list("")), "6 16Gi 30 0.8");
    shop.limits.max_price = "6EUR/d".parse().ok();
    assert_eq!(sizes(&shop.list("")), "2500m 5Gi 30 0.25");
    let whole = shop.list("").remove(0);
    shop.reserve(order(&whole, Value::Null)).unwrap();
    assert_eq!(sizes(&shop.list("filter[cpu][range][min]=3")), "");
    for too_low in ["0.01EUR/h", "100USD/h"] {
        shop.limits.max_price = too_low.parse().ok();
        assert_eq!(sizes(&shop.list("")), "", "{too_low}");
    }
}

#[test]
fn offer_without_partitions_is_listed_only_if_a_node_may_have_all_of_it() {
    let mut shop = Shop::new();
    shop.offers[0].policies.partitionable = None;
    assert_eq!(sizes(&shop.list("filter[cpu][range][min]=1")), "1 16Gi 80 0.8");
    shop.limits.size.cpu = Quantity::units(4);
    assert_eq!(sizes(&shop.list("filter[cpu][range][min]=1")), "");
    let mut shop = Shop::new();
    let with_gpu = &mut shop.offers[0];
    (with_gpu.base.gpu, with_gpu.available.gpu) = (Quantity::units(1), Quantity::units(1));
    assert_eq!(shop.list("")[0]["type"]["data"]["charateristics"]["gpu"]["cores"], "0");
    shop.offers[0].policies.partitionable = None;
    assert_eq!(sizes(&shop.list("")), "", "it is sold only with its GPU");
}

#[test]
fn no_id_is_listed_twice_and_an_old_one_can_be_ordered() {
    let mut shop = Shop::new();
    let first = shop.list("").remove(0);
    let second = shop.list("").remove(0);
    assert_ne!(first["flavorID"], second["flavorID"], "although the offer is the same");
    assert_eq!(shop.reserve(order(&first, json!({"cpu": "1"}))).unwrap()["flavorID"], first["flavorID"]);
}

#[test]
fn listing_has_the_cheapest_flavours() {
    let mut shop = Shop::new();
    shop.offers = (1..=40).map(offer).collect();
    shop.offers[39].price.period = rear_proto::price::Period::Day;
    let listed = shop.list("");
    assert_eq!((listed.len(), &listed[0]["price"]["period"]), (MAX_LISTED, &json!("daily")));
}
