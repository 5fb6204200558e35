//! Stories 2, 3 and 4 with real daemons: compares the recorded steps with the documented tables and the contracts of
//! each hop, and checks that no id or address crosses the border.

use std::fs;

use crate::support::{
    self, available, borders::TwoDomains, fetch, live_contracts, offer, released, rows, running, submit, text,
};
use serde_json::Value;
use tombolo::sandbox::Node;

/// A row of a table: the step's number, and the actors with their managers, in any order.
type Line = (u64, &'static [(&'static str, &'static str)]);

/// Steps 1 to 6 of every story.
const BEGINNING: &[Line] = &[
    (1, &[("C", "SH")]),
    (2, &[("C", "NO")]),
    (3, &[("C", "NO")]),
    (4, &[("C", "NO")]),
    (5, &[("C", "REAR")]),
    (6, &[("C", "REAR")]),
];

/// Steps 7 to 14 of story 2.
const TWO_DISCOVERY: &[Line] = &[
    (7, &[("C", "DM")]),
    (8, &[("S", "DM")]),
    (9, &[("S", "DM")]),
    (10, &[("S", "DM")]),
    (11, &[("C", "DM")]),
    (12, &[("C", "DM")]),
    (13, &[("C", "REAR"), ("C", "REAR")]),
    (14, &[("C", "CM")]),
];

/// Steps 15 to 18, if the borrower has its contract with the provider itself.
const DIRECT: &[Line] =
    &[(15, &[("P", "CM")]), (16, &[("P", "REAR")]), (17, &[("P", "REAR")]), (18, &[("P", "CM"), ("P", "NM")])];

/// Steps 15 to 18, if the supernode relays the contract.
const THROUGH: &[Line] = &[
    (15, &[("S", "CM"), ("P", "CM")]),
    (16, &[("P", "REAR")]),
    (17, &[("P", "REAR")]),
    (18, &[("P", "CM"), ("P", "NM"), ("S", "CM"), ("S", "NM")]),
];

/// The rest of story 2.
const TWO_REST: &[Line] = &[
    (19, &[("C", "CM"), ("C", "NM")]),
    (20, &[("C", "REAR")]),
    (21, &[("C", "REAR")]),
    (22, &[("C", "VFM")]),
    (23, &[("P", "VFM")]),
    (24, &[("P", "VFM")]),
    (25, &[("P", "REAR")]),
    (26, &[("P", "VFM")]),
    (27, &[("C", "VFM")]),
    (28, &[("C", "REAR")]),
    (29, &[("C", "REAR")]),
    (30, &[("C", "NO")]),
    (31, &[("C", "NO")]),
];

/// Steps 7 to 13 of story 3.
const THREE_DISCOVERY: &[Line] = &[
    (7, &[("C", "DM")]),
    (8, &[("SC", "DM")]),
    (9, &[("SC", "DM")]),
    (10, &[("SC", "DM")]),
    (11, &[("SP", "DM")]),
    (12, &[("SP", "DM")]),
    (13, &[("SP", "DM")]),
];

/// Steps 7 to 13 of story 4.
const FOUR_DISCOVERY: &[Line] = &[
    (7, &[("C", "DM")]),
    (8, &[("SC", "DM")]),
    (9, &[("SC", "DM")]),
    (10, &[("SC", "DM")]),
    (11, &[("K", "DM")]),
    (12, &[("K", "DM")]),
    (13, &[("SC", "DM")]),
];

/// Steps 14 to 41 of stories 3 and 4.
const BORDER_REST: &[Line] = &[
    (14, &[("SC", "DM")]),
    (15, &[("SC", "DM")]),
    (16, &[("C", "DM")]),
    (17, &[("C", "DM")]),
    (18, &[("C", "REAR")]),
    (19, &[("C", "REAR")]),
    (20, &[("C", "CM")]),
    (21, &[("SC", "CM")]),
    (22, &[("SP", "CM")]),
    (23, &[("P", "CM")]),
    (24, &[("P", "REAR")]),
    (25, &[("P", "REAR")]),
    (26, &[("P", "CM"), ("P", "NM")]),
    (27, &[("SP", "CM"), ("SP", "NM")]),
    (28, &[("SC", "CM"), ("SC", "NM")]),
    (29, &[("C", "CM"), ("C", "NM")]),
    (30, &[("C", "REAR")]),
    (31, &[("C", "REAR")]),
    (32, &[("C", "VFM")]),
    (33, &[("P", "VFM")]),
    (34, &[("P", "VFM")]),
    (35, &[("P", "REAR")]),
    (36, &[("P", "VFM")]),
    (37, &[("C", "VFM")]),
    (38, &[("C", "REAR")]),
    (39, &[("C", "REAR")]),
    (40, &[("C", "NO")]),
    (41, &[("C", "NO")]),
];

#[tokio::test(flavor = "multi_thread")]
async fn story_two_a_the_supernode_provides_itself() {
    let sandbox = support::sandbox();
    let s = sandbox.create_domain_as("s", "alpha", "supernode", &offer("4", "4Gi", 32)).await.unwrap();
    let c = sandbox.join_as("c", &s, "node", "").await.unwrap();
    let base = available(&s).await;
    let id = submit(&c, &support::page(&sandbox, "page")).await;
    let intent = running(&c, &id).await;
    let mut names = vec![(c.id(), "C"), (s.id(), "S")];
    // The supernode is also the provider, so it performs the provider's steps from 15 on.
    names.push((s.id(), "P"));
    check(&intent, 2, &[BEGINNING, TWO_DISCOVERY, DIRECT, TWO_REST].concat(), &names);
    assert_eq!(live_contracts(&c).await, live_contracts(&s).await);
    assert!(fetch(&intent).await.unwrap().contains(s.id()));
    c.expect(&["delete", &id, "--wait"]).await.unwrap();
    assert_eq!(available(&s).await, base);
}

#[tokio::test(flavor = "multi_thread")]
async fn story_two_b_supernode_may_die_after_discovery() {
    let sandbox = support::sandbox();
    let mut s = sandbox.create_domain_as("s", "alpha", "supernode", support::FAST).await.unwrap();
    let p = sandbox.join_as("p", &s, "node", &format!("{}{}", support::FAST, offer("4", "4Gi", 32))).await.unwrap();
    let c = sandbox.join_as("c", &s, "node", support::FAST).await.unwrap();
    wait_for_offer(&s, &p).await;
    let base = available(&p).await;
    let id = submit(&c, &support::page(&sandbox, "page")).await;
    let intent = running(&c, &id).await;
    check(
        &intent,
        2,
        &[BEGINNING, TWO_DISCOVERY, DIRECT, TWO_REST].concat(),
        &[(c.id(), "C"), (s.id(), "S"), (p.id(), "P")],
    );
    assert_eq!(live_contracts(&c).await, live_contracts(&p).await);
    assert!(live_contracts(&s).await.is_empty(), "the supernode is not on the path");

    s.kill().await.unwrap();
    // Keepalives and page requests go directly to the provider, so they still work without the supernode.
    c.until("/v1/ratings", |table| rows(table).iter().any(|one| text(one, "peer") == p.id())).await.unwrap();
    assert_eq!(fetch(&intent).await.unwrap().trim_end(), format!("hello from {}", p.id()));
    c.expect(&["delete", &id, "--wait"]).await.unwrap();
    assert_eq!(available(&p).await, base);
}

#[tokio::test(flavor = "multi_thread")]
async fn story_two_c_a_node_that_can_only_dial_out_is_reached_through_the_supernode() {
    let sandbox = support::sandbox();
    let s = sandbox.create_domain_as("s", "alpha", "supernode", "").await.unwrap();
    let outward = "announce = false\n";
    let p = sandbox.join_as("p", &s, "node", &format!("{outward}{}", offer("4", "4Gi", 32))).await.unwrap();
    let c = sandbox.join_as("c", &s, "node", outward).await.unwrap();
    wait_for_offer(&s, &p).await;
    let base = available(&p).await;
    let id = submit(&c, &support::page(&sandbox, "page")).await;
    let intent = running(&c, &id).await;
    check(
        &intent,
        2,
        &[BEGINNING, TWO_DISCOVERY, THROUGH, TWO_REST].concat(),
        &[(c.id(), "C"), (s.id(), "S"), (p.id(), "P")],
    );
    is_active(&s, "Forwarding").await;
    assert!(fetch(&intent).await.unwrap().contains(p.id()), "within a domain, the page names the provider");
    c.expect(&["delete", &id, "--wait"]).await.unwrap();
    assert_eq!(available(&p).await, base);
    for node in [&c, &s, &p] {
        released(node).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn story_three_hides_nodes_across_the_border() {
    let domains = TwoDomains::new(&offer("4", "4Gi", 32), "").await;
    let TwoDomains { c, sc, sp, p, sandbox } = &domains;
    let base = available(p).await;
    let id = submit(c, &support::page(sandbox, "page")).await;
    let intent = running(c, &id).await;
    check(&intent, 3, &[BEGINNING, THREE_DISCOVERY, BORDER_REST].concat(), &[(c.id(), "C"), (sc.id(), "SC")]);
    chain(&[c, sc, sp, p]).await;
    is_active(c, "VirtualNode").await;
    for relay in [sc, sp] {
        is_active(relay, "Forwarding").await;
        relay.until("/v1/routers", |table| rows(table).len() == 1 && rows(table)[0]["bytesUp"] != 0).await.unwrap();
    }
    is_active(p, "Node").await;
    assert_eq!(fetch(&intent).await.unwrap().trim_end(), "hello from beta", "the page names only the domain");
    let logs = c.expect(&["logs", &id]).await.unwrap();
    assert!(!logs.contains(p.id()));

    assert!(!knows_identity(c, p), "the consumer must not store the provider's id or addresses");
    assert!(!knows_identity(sc, p), "its supernode must not store them either");
    assert!(!knows_identity(p, c), "the provider must not store the consumer's id or addresses");
    assert!(!knows_identity(sp, c), "its supernode must not store them either");

    c.expect(&["delete", &id, "--wait"]).await.unwrap();
    assert_eq!(available(p).await, base, "the whole capacity is available again");
    for node in domains.nodes() {
        released(node).await;
    }
    domains.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn story_four_needs_the_catalogue_only_for_discovery() {
    let sandbox = support::sandbox();
    let mut k = sandbox.create_domain_as("k", "market", "catalogue", "").await.unwrap();
    let uses = format!("[federation]\ncatalogues = [\"{}\"]\n", k.addresses()[0]);
    let near = format!("{uses}[discovery]\nask-partners = false\n");
    let sc = sandbox.create_domain_as("sc", "alpha", "supernode", &near).await.unwrap();
    let sp = sandbox
        .create_domain_as("sp", "beta", "supernode", &format!("{uses}{}", support::borders::EXPOSE))
        .await
        .unwrap();
    let p = sandbox.join_as("p", &sp, "node", &offer("4", "4Gi", 32)).await.unwrap();
    let c = sandbox.join_as("c", &sc, "node", "").await.unwrap();
    sandbox.make_partners(&sc, &sp, "beta", "alpha").await.unwrap();
    sc.wait_for_peer(&k).await.unwrap();
    k.until("/v1/status", |status| status.pointer("/0/catalogued").is_some_and(|count| *count != 0)).await.unwrap();
    let domains = TwoDomains { c, sc, sp, p, sandbox };
    domains.ready().await;
    let TwoDomains { c, sc, sp, p, sandbox } = &domains;
    let base = available(p).await;
    let id = submit(c, &support::page(sandbox, "page")).await;
    let intent = running(c, &id).await;
    check(&intent, 4, &[BEGINNING, FOUR_DISCOVERY, BORDER_REST].concat(), &[(c.id(), "C"), (sc.id(), "SC")]);
    chain(&[c, sc, sp, p]).await;
    assert!(live_contracts(&k).await.is_empty(), "a catalogue is party to no contract");
    for node in [c, sc] {
        assert!(!knows_identity(node, p), "the provider's id and addresses must not cross the border");
    }
    assert!(!knows_identity(&k, p), "the catalogue must not store them either");

    k.stop().await.unwrap();
    assert_eq!(fetch(&intent).await.unwrap().trim_end(), "hello from beta");
    c.expect(&["delete", &id, "--wait"]).await.unwrap();
    assert_eq!(available(p).await, base);
    for node in domains.nodes() {
        released(node).await;
    }
    domains.audited().await;
}

/// Waits until a node's only live allocation has this type and is active. Relays learn of the first traffic with a
/// short delay.
async fn is_active(node: &Node, kind: &str) {
    let live = |table: &Value| -> Vec<(String, String)> {
        let live = rows(table).iter().filter(|allocation| text(allocation, "status") != "Released");
        live.map(|allocation| (text(allocation, "type").to_owned(), text(allocation, "status").to_owned())).collect()
    };
    node.until("/v1/allocations", |table| live(table) == [(kind.to_owned(), "Active".to_owned())]).await.unwrap();
}

/// Waits until a supernode has an offer of a node.
async fn wait_for_offer(supernode: &Node, node: &Node) {
    let of_node = |table: &Value| rows(table).iter().any(|one| text(one, "owner") == node.id());
    supernode.until("/v1/candidates", of_node).await.unwrap();
}

/// Checks a chain of contracts: both parties of each hop have the same contract, and each contract names the next one.
async fn chain(parties: &[&Node]) {
    let mut behind = Value::Null;
    for (hop, pair) in parties.windows(2).enumerate() {
        let buyer = pair[0];
        let seller = pair[1];
        let at_buyer = between(buyer, buyer.id(), seller.id()).await;
        let at_seller = between(seller, buyer.id(), seller.id()).await;
        for field in ["id", "digest", "partition", "price", "start", "end", "backedBy"] {
            assert_eq!(at_buyer[field], at_seller[field], "{field} of hop {hop}");
        }
        if hop > 0 {
            assert_eq!(behind, at_buyer["digest"], "the contract of hop {hop} backs the previous one");
        }
        let roles = [
            (&at_buyer, if hop == 0 { "consumer" } else { "forwarder" }),
            (&at_seller, if hop + 2 == parties.len() { "provider" } else { "forwarder" }),
        ];
        for (contract, role) in roles {
            assert_eq!(contract["role"], role, "hop {hop}: {contract:#}");
        }
        behind = at_buyer["backedBy"].clone();
    }
    assert_eq!(behind, Value::Null, "nothing backs the provider's own contract");
}

async fn between(node: &Node, buyer: &str, seller: &str) -> Value {
    let table = node.get("/v1/contracts").await.unwrap();
    let of_both = |one: &&Value| {
        text(one, "buyer") == buyer
            && text(one, "seller") == seller
            && matches!(text(one, "state"), "Signed" | "Active")
    };
    let found: Vec<_> = rows(&table).iter().filter(of_both).collect();
    assert_eq!(found.len(), 1, "{table:#}");
    found[0].clone()
}

/// Returns whether a node's files contain another node's id, as bytes or as text, or one of its addresses.
fn knows_identity(node: &Node, other: &Node) -> bool {
    let id: kernel::NodeId = other.id().parse().unwrap();
    let mut needles = vec![id.0.to_vec(), other.id().as_bytes().to_vec()];
    needles.extend(other.addresses().iter().map(|address| address.split("/p2p/").next().unwrap().as_bytes().to_vec()));
    fn contains_any(directory: &std::path::Path, needles: &[Vec<u8>]) -> bool {
        fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).any(|path| {
            if path.is_dir() {
                return contains_any(&path, needles);
            }
            let bytes = fs::read(&path).unwrap();
            needles.iter().any(|needle| bytes.windows(needle.len()).any(|window| window == needle))
        })
    }
    contains_any(node.dir(), &needles)
}

/// Compares the recorded steps with a table: the same steps, actors and order, with times that never decrease.
///
/// A node may be several actors, for example a supernode that is also the provider.
#[track_caller]
fn check(intent: &Value, story: u64, table: &[Line], names: &[(&str, &str)]) {
    assert_eq!(intent["story"], story, "{:#}", intent["steps"]);
    let mut remaining: Vec<_> = rows(&intent["steps"]).iter().collect();
    let mut last = 0;
    for step in &remaining {
        let at = step["atMs"].as_u64().unwrap();
        assert!(at >= last, "times never decrease: {:#}", intent["steps"]);
        last = at;
        assert_eq!(step["story"], story, "{step:#}");
    }
    let is = |node: &str, actor: &str| names.iter().any(|(id, name)| *id == node && *name == actor) || node == actor;
    for (number, actors) in table {
        let recorded: Vec<_> = remaining.drain(..actors.len().min(remaining.len())).collect();
        let mut expected = actors.to_vec();
        for step in &recorded {
            let at = expected.iter().position(|(actor, manager)| {
                step["step"] == *number && text(step, "manager") == *manager && is(text(step, "node"), actor)
            });
            let at = at.unwrap_or_else(|| panic!("expected step {number} by {expected:?}, got {step:#}"));
            expected.remove(at);
        }
        assert!(expected.is_empty(), "step {number} by {expected:?} is missing: {:#}", intent["steps"]);
    }
    assert!(remaining.is_empty(), "unexpected steps: {remaining:#?}");
}
