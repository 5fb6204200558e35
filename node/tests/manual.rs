//! Manual commands for the automatic steps of an intent: discover, reserve, purchase, renew, release and offer. Also
//! rules for joining a domain, and the treatment of removed members and strangers.

use std::fs;

use crate::support::{self, Pair, available, fetch, flavour, offer, page, refused, resources, rows, running, text};
use kernel::{Key, NodeId, Resources, Span};
use rear_proto::{
    Code, Request, Response, Selector,
    membership::Role,
    message::{EndReason, Join, Keepalive, List, Release, Scope},
};
use serde_json::{Value, json};

/// Returns the contract with this id from a node's table.
async fn contract(node: &tombolo::sandbox::Node, id: &str) -> Value {
    let table = node.get("/v1/contracts").await.unwrap();
    rows(&table)
        .iter()
        .find(|contract| text(contract, "id") == id)
        .cloned()
        .unwrap_or_else(|| panic!("{id}: {table:#}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn discover_lists_matches_and_explains_mismatches() {
    let pair = Pair::new(&offer("4", "4Gi", 8), "").await;
    let borrower = &pair.borrower;
    let provider = &pair.provider;
    let ours = flavour(provider).await;

    let found =
        borrower.json(&["discover", "cpu>=2, memory>=1Gi, arch=amd64, price<=0.10EUR/h, location=IT"]).await.unwrap();
    let candidate = &found["candidates"][0];
    for field in ["id", "owner", "kind", "characteristics", "available", "price", "location", "policies"] {
        assert_eq!(candidate[field], ours[field], "{field}");
    }
    assert_eq!(candidate["provider"], provider.id());
    assert_eq!(candidate["seenVia"], provider.id());
    assert_eq!(candidate["rank"], 1);
    assert!(!text(candidate, "why").is_empty());
    assert_eq!((&found["partial"], &found["silent"]), (&json!(false), &json!(0)));
    let known = borrower.json(&["candidates"]).await.unwrap();
    assert_eq!(known[0]["id"], ours["id"], "discovered offers are stored");

    let cases = [("cpu>=5", "cpu"), ("arch=arm64", "arm64"), ("location=DE", "DE"), ("price<=0.000001EUR/h", "price")];
    for (selector, filter) in cases {
        let none = borrower.json(&["discover", selector, "--explain"]).await.unwrap();
        assert!(rows(&none["candidates"]).is_empty(), "{selector}: {none:#}");
        let out = &none["ruledOut"][0];
        assert_eq!(out["candidate"]["id"], ours["id"], "{selector}: {none:#}");
        assert!(text(out, "filter").contains(filter), "{selector}: {none:#}");
        assert!(out["has"].is_string(), "{selector}: {none:#}");
    }
    let explanation = borrower.expect(&["discover", "cpu>=5", "--explain"]).await.unwrap();
    assert!(explanation.contains("no flavour matches"), "{explanation}");
    assert!(explanation.contains("excluded by cpu>=5"), "{explanation}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hold_takes_capacity_and_its_purchase_is_a_contract_that_carries_an_intent() {
    let pair = Pair::new(&offer("4", "4Gi", 8), "").await;
    let borrower = &pair.borrower;
    let provider = &pair.provider;
    let before = available(provider).await;
    let found = borrower.json(&["discover"]).await.unwrap();
    let id = text(&found["candidates"][0], "id");

    let held = borrower.json(&["reserve", id, "--cpu", "1", "--memory", "256Mi", "--hold"]).await.unwrap();
    assert_eq!(held["state"], "Held");
    assert!(held["purchaseWithinS"].as_u64() > Some(0), "{held:#}");
    let reservation = text(&held, "reservation");
    let partition = Resources {
        cpu: "1".parse().unwrap(),
        memory: "256Mi".parse().unwrap(),
        pods: "1".parse().unwrap(),
        ..Resources::default()
    };
    assert_eq!(available(provider).await.checked_add(&partition), Some(before), "a hold takes capacity at once");
    for node in [borrower, provider] {
        let table = node.json(&["reservations"]).await.unwrap();
        assert_eq!((text(&table[0], "id"), text(&table[0], "state")), (reservation, "Held"), "{table:#}");
        assert_eq!(resources(&table[0]["partition"]), partition);
    }

    let signed = borrower.json(&["purchase", reservation]).await.unwrap();
    let id = text(&signed, "contract");
    assert_eq!(contract(borrower, id).await["digest"], contract(provider, id).await["digest"]);
    assert_eq!(
        available(provider).await.checked_add(&partition),
        Some(before),
        "a purchase takes no additional capacity"
    );
    let repeated = borrower.json(&["purchase", reservation]).await;
    assert!(repeated.is_err() || repeated.unwrap()["contract"] == id, "one hold makes one contract");

    // The intent runs on the reserved capacity, and makes no contract of its own.
    let file = page(&pair.sandbox, "page");
    let submitted = borrower.json(&["submit", "--contract", id, file.to_str().unwrap()]).await.unwrap();
    let intent = running(borrower, text(&submitted, "id")).await;
    assert!(fetch(&intent).await.unwrap().contains(provider.id()));
    assert_eq!(support::live_contracts(borrower).await.len(), 1);

    let end = contract(provider, id).await["end"].as_u64().unwrap();
    borrower.expect(&["renew", id]).await.unwrap();
    for node in [borrower, provider] {
        assert!(contract(node, id).await["end"].as_u64().unwrap() > end, "a renewal extends the contract");
    }
    assert_eq!(contract(borrower, id).await["digest"], contract(provider, id).await["digest"]);

    borrower.expect(&["delete", "page", "--wait"]).await.unwrap();
    // The end of the intent may or may not end a manual contract. Once that is released, nothing is left.
    borrower.command(&["release", id]).await.unwrap();
    support::released(borrower).await;
    support::released(provider).await;
    support::restored(provider, &before).await;
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_released_hold_and_a_lapsed_one_give_everything_back() {
    let pair = Pair::new(&offer("4", "4Gi", 8), "[contract]\npurchase-within = \"3s\"").await;
    let borrower = &pair.borrower;
    let provider = &pair.provider;
    let before = available(provider).await;
    let found = borrower.json(&["discover"]).await.unwrap();
    let id = text(&found["candidates"][0], "id");

    let held = borrower.json(&["reserve", id, "--cpu", "1", "--memory", "256Mi", "--hold"]).await.unwrap();
    borrower.expect(&["release", text(&held, "reservation")]).await.unwrap();
    assert_eq!(available(provider).await, before);

    let held = borrower.json(&["reserve", id, "--cpu", "1", "--memory", "256Mi", "--hold"]).await.unwrap();
    assert_ne!(available(provider).await, before);
    let reservation = text(&held, "reservation");
    let lapsed =
        |table: &Value| rows(table).iter().any(|one| text(one, "id") == reservation && text(one, "state") == "Expired");
    provider.until("/v1/reservations", lapsed).await.unwrap();
    assert_eq!(available(provider).await, before);
    let late = borrower.command(&["purchase", reservation]).await.unwrap();
    assert_eq!(late.code, Some(1), "{late:?}");
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_contract_that_nothing_uses_lapses() {
    let pair = Pair::new(&offer("4", "4Gi", 8), "").await;
    let before = available(&pair.provider).await;
    let found = pair.borrower.json(&["discover"]).await.unwrap();
    let id = text(&found["candidates"][0], "id");
    let args = ["reserve", id, "--cpu", "1", "--memory", "256Mi", "--activate-within", "3s"];
    let signed = pair.borrower.json(&args).await.unwrap();
    assert!(!text(&signed, "contract").is_empty(), "{signed:#}");
    support::released(&pair.provider).await;
    support::released(&pair.borrower).await;
    support::restored(&pair.provider, &before).await;
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_offer_of_a_file_is_found_and_a_withdrawn_one_is_not() {
    let pair = Pair::new("", "").await;
    let borrower = &pair.borrower;
    let provider = &pair.provider;
    assert!(rows(&borrower.json(&["discover"]).await.unwrap()["candidates"]).is_empty());
    let file = pair.sandbox.path().join("offer.yaml");
    let text_of = "name: spare\ncharacteristics: { architecture: amd64, cpu: 2, memory: 1Gi, pods: 4 }\n\
        policies: { partitionable: { min: { cpu: 100m, memory: 32Mi, pods: 1 }, step: { cpu: 100m, memory: 16Mi, pods: 1 } } }\n\
        price: { amount: 0.05, currency: EUR }\n";
    fs::write(&file, text_of).unwrap();
    let offered = provider.json(&["flavours", "offer", file.to_str().unwrap()]).await.unwrap();
    let id = text(&offered, "flavour");
    let found = borrower.json(&["discover", "cpu>=2"]).await.unwrap();
    assert_eq!(found["candidates"][0]["id"], id);

    // Contracts on a withdrawn flavour continue.
    let file = page(&pair.sandbox, "page");
    let submitted = support::submit(borrower, &file).await;
    let intent = running(borrower, &submitted).await;
    provider.expect(&["flavours", "withdraw", id]).await.unwrap();
    assert!(
        rows(&borrower.json(&["discover"]).await.unwrap()["candidates"]).is_empty(),
        "a withdrawn flavour is not offered"
    );
    assert!(fetch(&intent).await.unwrap().contains(provider.id()));
    refused(&provider.command(&["flavours", "withdraw", &"0".repeat(id.len())]).await.unwrap(), 1, &["NotFound"]);
    fs::write(pair.sandbox.path().join("bad.yaml"), text_of.replace("cpu: 2", "cpu: two")).unwrap();
    let bad = pair.sandbox.path().join("bad.yaml");
    refused(&provider.command(&["flavours", "offer", bad.to_str().unwrap()]).await.unwrap(), 1, &["bad.yaml", "two"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_member_is_refused_and_its_contracts_end() {
    let pair = Pair::new(&offer("4", "4Gi", 8), "").await;
    let borrower = &pair.borrower;
    let provider = &pair.provider;
    let before = available(provider).await;
    let members = provider.json(&["domain", "members"]).await.unwrap();
    assert!(rows(&members).iter().any(|member| text(member, "node") == borrower.id()), "{members:#}");
    let id = support::submit(borrower, &page(&pair.sandbox, "page")).await;
    running(borrower, &id).await;

    provider.expect(&["domain", "remove", borrower.id()]).await.unwrap();
    support::released(provider).await;
    support::restored(provider, &before).await;
    let gone = |members: &Value| {
        rows(members)
            .iter()
            .all(|one| text(one, "node") != borrower.id() || (one["revoked"] == true && one["connected"] == false))
    };
    provider.until("/v1/domain/members", gone).await.unwrap();
    let found = borrower.json(&["discover"]).await.unwrap();
    assert!(
        rows(&found["candidates"]).iter().all(|one| text(one, "provider") != provider.id())
            || found["asked"] == 0
            || found["silent"].as_u64() > Some(0),
        "{found:#}"
    );
    assert!(support::live_contracts(provider).await.is_empty(), "a removed member has no contracts");

    // The node was notified before it was disconnected. It says so in its status, and when it refuses an intent.
    let names_it =
        |status: &Value| status[0]["warning"].as_str().is_some_and(|warning| warning.contains("removed from domain"));
    borrower.until("/v1/status", names_it).await.unwrap();
    let page = page(&pair.sandbox, "again");
    refused(
        &borrower.command(&["submit", page.to_str().unwrap()]).await.unwrap(),
        1,
        &["removed from domain", "invite"],
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn stranger_finds_no_offers_and_gets_no_contract() {
    let sandbox = support::sandbox();
    let ours = sandbox.create_domain("ours", "ours", &offer("4", "4Gi", 8)).await.unwrap();
    let before = available(&ours).await;
    // A node of another domain that knows the address.
    let address = &ours.addresses()[0];
    let stranger =
        sandbox.create_domain("stranger", "theirs", &format!("bootstrap = [\"{address}\"]\n")).await.unwrap();
    let found = stranger.json(&["discover"]).await.unwrap();
    assert!(rows(&found["candidates"]).is_empty(), "{found:#}");
    let id = text(&flavour(&ours).await, "id").to_owned();
    let args = ["reserve", &id, "--provider", ours.id(), "--cpu", "1", "--memory", "256Mi"];
    assert_eq!(stranger.command(&args).await.unwrap().code, Some(1));
    assert_eq!(available(&ours).await, before);
    let members = ours.json(&["domain", "members"]).await.unwrap();
    assert!(rows(&members).iter().all(|member| text(member, "node") != stranger.id()), "{members:#}");
}

#[tokio::test(flavor = "multi_thread")]
async fn strangers_always_get_the_same_refusal() {
    let sandbox = support::sandbox();
    let ours = sandbox.create_domain("ours", "ours", &offer("4", "4Gi", 8)).await.unwrap();
    let to: NodeId = ours.id().parse().unwrap();
    // A separate program that speaks the protocol but is no member.
    let (handle, mut events) = transport::start(transport::Config::new([7; 32])).await.unwrap();
    tokio::spawn(async move { while events.next().await.is_some() {} });
    handle.know(to, ours.addresses().to_vec());
    let list = List {
        query: kernel::QueryId([1; 16]),
        selector: Selector::default(),
        limit: 8,
        scope: Scope::Own,
        exclude: Vec::new(),
        hops_left: 0,
        trail: Vec::new(),
        deadline: Span::secs(5),
        only: None,
        with_data: None,
        with_busy: false,
    };
    let release = Release {
        key: Key([1; 16]),
        buyer: handle.id(),
        reason: EndReason::Released,
        vacate: false,
        withdraw_standby: false,
    };
    let requests = [
        Request::List(list),
        Request::Release(release),
        Request::Keepalive(Keepalive { contracts: vec![kernel::ContractId([1; 16])], shares: Vec::new() }),
        Request::Join(Join { secret: [1; 16], node: handle.id(), role: Role::Node }),
    ];
    for request in requests {
        let name = request.name();
        let response = daemon::net::ask_once(&handle, to, request, Span::secs(30)).await.unwrap();
        assert_eq!(response.answer, Response::Refused(Code::NotAMember.into()), "{name}");
        assert!(response.steps.is_empty(), "{name}");
    }
    handle.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn api_requires_the_token() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("node", "test", "").await.unwrap();
    let api = node.api().unwrap();
    let http = reqwest::Client::new();
    for token in [None, Some(""), Some("wrong")] {
        let mut asking = http.get(format!("{api}/v1/status"));
        if let Some(token) = token {
            asking = asking.bearer_auth(token);
        }
        let response = asking.send().await.unwrap();
        assert_eq!(response.status(), 401);
        assert_eq!(response.headers()["content-type"], "application/problem+json");
        assert_eq!(response.json::<Value>().await.unwrap()["reason"], "Unauthorised");
    }
    assert_eq!(http.get(format!("{api}/healthz")).send().await.unwrap().status(), 200);
    let missing = node.get("/v1/intents/00000000000000000000000000000000").await.unwrap();
    assert_eq!(missing["reason"], "NotFound");
}
