//! Tests of offers with GPUs: their check against the machine, the devices of allocations, faults, and prices.

use kernel::Quantity;
use rear_proto::{
    Code, Selector,
    gpu::{Description, Device, Fault, Vendor},
    price::Margin,
};
use serde_json::{Value, json};

use super::*;

fn device(name: &str, model: &str) -> Device {
    let description = Description {
        model: Some(model.to_owned()),
        memory: "23034Mi".parse().ok(),
        vendor: Some(Vendor::Nvidia),
        ..Description::default()
    };
    Device { name: name.to_owned(), description, ..Device::default() }
}

fn two_cards() -> Vec<Device> {
    vec![device("a", "NVIDIA L4"), device("b", "NVIDIA L4")]
}

/// Returns an offer of 4 cores for 0.8 EUR/h, and of GPUs for 0.6 each.
fn with_gpus(name: &str, more: &Value) -> Offer {
    let mut characteristics = json!({ "cpu": "4", "memory": "8Gi", "gpu": 2, "runtimes": ["oci"] });
    characteristics.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    let price = json!({ "amount": "0.8", "currency": "EUR", "perGpu": "0.6" });
    let policies = json!({ "partitionable": {} });
    serde_json::from_value(
        json!({ "name": name, "characteristics": characteristics, "price": price, "policies": policies }),
    )
    .unwrap()
}

fn machine(devices: Vec<Device>) -> Node {
    Node::new(Config { offers: vec![with_gpus("edge", &json!({}))], gpus: Some(devices), ..Config::default() })
}

fn part(gpus: &str) -> Resources {
    Resources { gpu: gpus.parse().unwrap(), ..resources("1", "1Gi") }
}

impl Node {
    fn sell(&mut self, number: u8, gpus: &str) -> String {
        let out = self.handle(reserve(number, part(gpus), "9EUR/h"));
        describe(&out).rsplit(' ').next().unwrap().to_owned()
    }

    fn devices(&self, number: u8) -> String {
        self.manager.devices_of(&allocation(number)).concat()
    }

    fn flavour(&self) -> Flavour {
        self.manager.flavours().next().unwrap()
    }
}

#[test]
fn each_contract_has_its_own_device_also_after_a_restart() {
    let mut n = machine(two_cards());
    assert_eq!([n.sell(1, "1"), n.sell(2, "1")], ["Granted(0.8EUR/h)"; 2]);
    assert_eq!(n.sell(3, "1"), format!("Denied({})", Code::Unavailable));
    n.config.gpus.as_mut().unwrap().reverse();
    n.restart();
    assert_eq!([n.devices(1), n.devices(2)], ["a", "b"]);
}

#[test]
fn the_only_device_passes_from_an_unused_sale_to_the_next_order() {
    let mut n = machine(vec![device("a", "NVIDIA L4")]);
    n.sell(1, "1");
    assert!(n.flavour().available.gpu.is_zero());
    n.handle(Input::Unused(rear_proto::unused::UnusedSale { allocation: allocation(1), buyer: None, share: 50 }));
    assert_eq!(n.flavour().available.gpu, Quantity::units(1));
    n.sell(2, "0");
    assert_eq!(n.devices(1), "a", "an order that fits beside it displaces nothing");
    let out = n.handle(reserve(3, part("1"), "9EUR/h"));
    let ends_first = |effect: &Effect| matches!(effect, Effect::Contract(ToContract::Evict { allocation: of }) if *of == allocation(1));
    assert!(out.iter().any(ends_first), "{out:?}");
    assert_eq!([n.devices(1), n.devices(3)], ["", "a"]);
}

#[test]
fn device_is_sold_again_only_after_its_workloads_are_gone() {
    let mut n = machine(two_cards());
    n.sell(1, "2");
    n.handle(Input::Manager(ToRear::Bind { allocation: allocation(1), contract: contract(1) }));
    n.handle(Input::Manager(ToRear::Close { allocation: allocation(1), reason: EndReason::Released }));
    assert!(n.sell(2, "1").starts_with("Denied"));
    n.handle(Input::Manager(ToRear::Cleared { allocation: allocation(1), left: None }));
    assert!(n.sell(2, "2").starts_with("Granted"));
}

#[test]
fn configured_offer_shows_only_the_gpus_of_the_machine() {
    let mut n = machine(Vec::new());
    assert_eq!((n.flavour().base.gpu, n.flavour().price.amount.to_string()), (Quantity::ZERO, "0.8".to_owned()));
    assert_eq!((n.sell(1, "1"), n.manager.gpu_shortages().count()), (format!("Denied({})", Code::TooLarge), 1));
    n.handle(Input::Gpus(vec![device("a", "NVIDIA L4")]));
    assert_eq!(
        Description::of(&n.flavour()).unwrap().counted(n.flavour().base.gpu.to_units()),
        "1 × NVIDIA L4, 22.5 GiB"
    );
}

#[test]
fn part_of_a_gpu_is_not_sold() {
    assert_eq!(machine(two_cards()).sell(1, "500m"), format!("Denied({})", Code::NotAStep));
}

#[test]
fn offer_that_the_machine_cannot_supply_is_refused() {
    let mut n = machine([two_cards(), vec![device("c", "NVIDIA L40S")]].concat());
    n.config.offers = vec![with_gpus("edge", &json!({ "gpuModel": "L4" }))];
    n.restart();
    for (characteristics, sentence) in [
        (json!({ "gpu": 1, "runtimes": ["wasm"] }), "doesn't run containers"),
        (json!({ "gpu": "1500m" }), "not a whole number"),
        (json!({ "gpu": 1 }), "doesn't say which GPUs"),
        (json!({ "gpu": 1, "gpuModel": "A100" }), "describes GPUs that this machine doesn't have"),
        (json!({ "gpu": 1, "gpuModel": "L40S", "gpuMemory": "48Gi" }), "describes GPUs that this machine doesn't have"),
        (json!({ "gpu": 2, "gpuModel": "L40S" }), "has 2 GPUs, but this machine has 1 × NVIDIA L40S"),
        (json!({ "gpu": 1, "gpuModel": "L4" }), "that are already in other offers"),
    ] {
        let text = refusal_text(
            &n.handle(Input::Offer { ticket: Ticket(1), offer: Box::new(with_gpus("more", &characteristics)) }),
        );
        assert!(text.contains(sentence), "{text}");
    }
    let offer = Box::new(with_gpus("more", &json!({ "gpu": 1, "gpuModel": "L40S" })));
    check(&n.handle(Input::Offer { ticket: Ticket(1), offer }), "Ok(Offered)");
}

#[test]
fn two_configured_offers_never_sell_one_device_twice() {
    let mut n = machine(two_cards());
    n.config.offers.push(with_gpus("twin", &json!({})));
    n.restart();
    let out = n.handle(reserve(1, part("2"), "9EUR/h"));
    let sold_out = |effect: &&Effect| matches!(effect, Effect::Discovery(ToDiscovery::OwnChanged(effect)) if effect.available.gpu.is_zero());
    assert_eq!(out.iter().filter(sold_out).count(), 2);
}

#[test]
fn memory_errors_end_the_contract_of_that_gpu_at_once() {
    let mut n = machine(two_cards());
    n.sell(1, "1");
    n.sell(2, "1");
    let mut devices = two_cards();
    devices[1].fault = Some(Fault::MemoryErrors);
    let out = n.handle(Input::Gpus(devices));
    check(&out, "Evict");
    assert!(out.iter().any(
        |effect| matches!(effect, Effect::Contract(ToContract::Evict { allocation: id }) if *id == allocation(2))
    ));
    n.handle(Input::Manager(ToRear::Close { allocation: allocation(2), reason: EndReason::Released }));
    assert_eq!(n.flavour().available.gpu, Quantity::ZERO);
    n.handle(Input::Gpus(two_cards()));
    assert_eq!(n.flavour().available.gpu, Quantity::units(1));
}

#[test]
fn missing_gpu_ends_its_contract_only_after_four_reports_in_a_row() {
    let mut n = machine(two_cards());
    n.sell(1, "1");
    let reports = [false, false, false, true, false, false, false, false];
    let mut report = |is_there| describe(&n.handle(Input::Gpus(if is_there { two_cards() } else { Vec::new() })));
    assert_eq!(reports.map(&mut report), ["", "", "", "", "", "", "", "Evict"]);
}

#[test]
fn new_readings_announce_nothing() {
    let mut devices = two_cards();
    devices[0].usage.busy_percent = Some(50);
    let mut n = machine(two_cards());
    assert!(n.handle(Input::Gpus(devices.clone())).is_empty());
    assert_eq!(n.manager.gpus(), devices);
}

#[test]
fn gpu_that_was_sold_without_a_device_gets_one_at_the_start() {
    let mut n = Node::new(Config { gpus: None, ..machine(Vec::new()).config });
    n.sell(1, "1");
    n.config.gpus = Some(two_cards());
    n.restart();
    assert_eq!(n.devices(1), "a");
}

#[test]
fn price_of_gpus_comes_on_top_and_survives_a_margin() {
    let mut flavour = machine(two_cards()).flavour();
    let price = |flavour: &Flavour, gpus| flavour.price_of(&part(gpus)).unwrap().amount.to_string();
    assert_eq!(["0", "1", "2"].map(|gpus| price(&flavour, gpus)), ["0.2", "0.8", "1.4"]);
    // Released buyers compute this, and order with it as their ceiling.
    let released = |gpus| flavour.price.of(&part(gpus), &flavour.base).unwrap().amount.to_string();
    assert_eq!(["0", "1", "2"].map(released), ["0.5", "1", "2"]);
    flavour.price.amount = "10%".parse::<Margin>().unwrap().on(flavour.price.amount).unwrap();
    assert_eq!(price(&flavour, "1"), "0.88");
}

#[test]
fn selectors_choose_by_the_facts_of_the_machine() {
    let flavour = machine(two_cards()).flavour();
    let check =
        |text: &str| text.parse::<Selector>().unwrap().check(&flavour, None).err().map(|mismatch| mismatch.to_string());
    assert_eq!(check("gpu>=1, gpu-memory>=24GB, gpu-model=l4, gpu-vendor=nvidia, gpu-share=whole"), None);
    assert_eq!(check("gpu-memory>=40Gi").unwrap(), "gpu-memory>=40Gi: it has 23034Mi");
    assert_eq!(check("gpu-compute>=8.0").unwrap(), "gpu-compute>=8.0: it has GPUs without a known gpu-compute");
}

#[test]
fn text_of_an_offer_keeps_its_gpus() {
    let offer =
        with_gpus("edge", &json!({ "gpuMemory": "24Gi", "gpuVendor": "amd", "gpuShare": "mig", "gpuDriver": "6.10" }));
    let text = serde_json::to_value(&offer).unwrap();
    assert_eq!((&text["characteristics"]["gpuMemory"], &text["price"]["perGpu"]), (&json!("24Gi"), &json!("0.6")));
    assert_eq!(serde_json::from_value::<Offer>(text).unwrap(), offer);
}

#[test]
fn renamed_device_is_not_sold_a_second_time() {
    let mut n = machine(two_cards());
    n.sell(1, "1");
    let mut renamed = two_cards();
    renamed[0].name = "uuid".to_owned();
    n.handle(Input::Gpus(renamed.clone()));
    assert_eq!(n.flavour().available.gpu, Quantity::ZERO);
    renamed[0].aliases = vec!["a".to_owned()];
    (0..5).for_each(|_| check(&n.handle(Input::Gpus(renamed.clone())), ""));
    n.sell(2, "1");
    assert_eq!(n.devices(2), "b");
}

#[test]
fn unchecked_gpu_keeps_its_workloads_and_gets_no_others() {
    let mut n = machine(two_cards());
    n.sell(1, "1");
    let unchecked: Vec<_> =
        two_cards().into_iter().map(|card| Device { fault: Some(Fault::Unchecked), ..card }).collect();
    (0..5).for_each(|_| check(&n.handle(Input::Gpus(unchecked.clone())), ""));
    assert_eq!(n.flavour().available.gpu, Quantity::ZERO);
}

#[test]
fn missing_gpu_leaves_the_price_of_the_other() {
    let mut offer = Offer { gpu_price: None, ..with_gpus("edge", &json!({})) };
    offer.price.priced.push(kernel::Resource::Gpu);
    let sell =
        |gpus| Node::new(Config { offers: vec![offer.clone()], gpus: Some(gpus), ..Config::default() }).sell(1, "1");
    assert_eq!([sell(two_cards()), sell(vec![device("a", "NVIDIA L4")])], ["Granted(0.4EUR/h)"; 2]);
}

#[test]
fn gpu_with_unsafe_hooks_is_only_sold_within_the_domain() {
    let mut cards = two_cards();
    cards[0].has_unsafe_hooks = true;
    let mut n = machine(cards);
    assert_eq!(n.flavour().available.gpu, Quantity::units(2));
    assert_eq!(n.flavour().lending.lendable.unwrap().gpu, Quantity::units(1));
    for number in [1, 2] {
        let mut order = reserve(number, part("1"), "9EUR/h");
        if let Input::Manager(ToRear::Reserve { borrower, .. }) = &mut order {
            **borrower = Borrower::Foreign;
        }
        n.handle(order);
    }
    n.sell(3, "1");
    assert_eq!([n.devices(1), n.devices(2), n.devices(3)], ["b", "", "a"]);
}
