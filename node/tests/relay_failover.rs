//! Two supernodes in each of two domains: if the supernode that relays a contract is killed, the intent runs again
//! through the other one.

use crate::support::{
    self, FAST, available,
    borders::{EXPOSE, is_connected},
    fetch, offer, page, released, restored, rows, running, submit, text,
};
use serde_json::Value;
use tombolo::sandbox::Node;

#[tokio::test(flavor = "multi_thread")]
async fn intent_fails_over_to_the_other_supernode() {
    let sandbox = support::sandbox();
    // The provider ends the contracts of a lost supernode after that time.
    let settings = &support::lasting(FAST, "6s");
    let exposing = format!("{settings}\n{EXPOSE}");
    let sc = sandbox.create_domain_as("sc", "alpha", "supernode", settings).await.unwrap();
    let sp = sandbox.create_domain_as("sp", "beta", "supernode", &exposing).await.unwrap();
    let sc2 = sandbox.join_as("sc2", &sc, "supernode", settings).await.unwrap();
    let sp2 = sandbox.join_as("sp2", &sp, "supernode", &exposing).await.unwrap();
    let p = sandbox.join_as("p", &sp, "node", &format!("{settings}\n{}", offer("4", "4Gi", 32))).await.unwrap();
    let c = sandbox.join_as("c", &sc, "node", settings).await.unwrap();
    // Make the domains partners at one supernode of each; the other supernodes learn of it.
    sandbox.make_partners(&sc, &sp, "beta", "alpha").await.unwrap();
    for (borrower_side, provider_side) in [([&sc, &sc2], [&sp, &sp2]), ([&sp, &sp2], [&sc, &sc2])] {
        for supernode in borrower_side {
            let all = |table: &Value| provider_side.iter().all(|other| is_connected(table, other.id()));
            supernode.until("/v1/partners", all).await.unwrap();
        }
    }
    for (node, supernode) in [(&c, &sc2), (&p, &sp2)] {
        node.wait_for_peer(supernode).await.unwrap();
        node.until("/v1/partners", |table| !rows(table).is_empty()).await.unwrap();
    }
    for supernode in [&sp, &sp2] {
        let is_offered = |table: &Value| rows(table).iter().any(|one| text(one, "owner") == p.id());
        supernode.until("/v1/candidates", is_offered).await.unwrap();
    }
    let base = available(&p).await;
    let mut borrower_side = [sc, sc2];
    let mut provider_side = [sp, sp2];

    let id = submit(&c, &page(&sandbox, "page")).await;
    running(&c, &id).await;
    let first = seller(&c, |_| true).await;
    let at = borrower_side.iter().position(|supernode| supernode.id() == first).unwrap();
    borrower_side[at].kill().await.unwrap();
    let second = seller(&c, |seller| seller != first).await;
    assert_eq!(second, borrower_side[1 - at].id());
    assert_eq!(fetch(&running(&c, &id).await).await.unwrap().trim_end(), "hello from beta");

    let relay = &borrower_side[1 - at];
    let through = seller(relay, |_| true).await;
    let on = provider_side.iter().position(|supernode| supernode.id() == through).unwrap();
    provider_side[on].kill().await.unwrap();
    let other = seller(relay, |seller| seller != through).await;
    assert_eq!(other, provider_side[1 - on].id());
    assert_eq!(fetch(&running(&c, &id).await).await.unwrap().trim_end(), "hello from beta");

    c.expect(&["delete", &id, "--wait"]).await.unwrap();
    restored(&p, &base).await;
    for node in [&c, relay, &provider_side[1 - on], &p] {
        released(node).await;
    }
}

/// Waits until a node has bought an active contract from a seller that `wanted` accepts; returns the seller.
async fn seller(node: &Node, matches: impl Fn(&str) -> bool) -> String {
    let of = |table: &Value| -> Option<String> {
        let is_bought = |one: &&Value| text(one, "buyer") == node.id() && text(one, "state") == "Active";
        let sellers = rows(table).iter().filter(is_bought).map(|one| text(one, "seller").to_owned());
        sellers.into_iter().find(|seller| matches(seller))
    };
    let table = node.until("/v1/contracts", |table| of(table).is_some()).await.unwrap();
    of(&table).unwrap()
}
