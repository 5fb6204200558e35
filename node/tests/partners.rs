//! Partner domains with real daemons: they stay partners over restarts, suspend and remove each other, and learn no
//! addresses of nodes that only dial out.

use crate::support::{self, FAST, refused, rows, text};
use serde_json::Value;
use tombolo::sandbox::{Node, Sandbox};

/// Creates two partner domains, and returns their supernodes.
async fn two_domains(sandbox: &Sandbox) -> (Node, Node) {
    let sa = sandbox.create_domain_as("sa", "alpha", "supernode", FAST).await.unwrap();
    let sb = sandbox.create_domain_as("sb", "beta", "supernode", FAST).await.unwrap();
    sandbox.make_partners(&sa, &sb, "beta", "alpha").await.unwrap();
    (sa, sb)
}

/// Waits until a node has exactly one partner, and `wanted` accepts it.
async fn partner_is(node: &Node, condition: impl Fn(&Value) -> bool) -> Value {
    let table = node.until("/v1/partners", |table| rows(table).len() == 1 && condition(&table[0])).await.unwrap();
    table[0].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn partners_stay_partners_over_a_clean_end_and_a_kill() {
    let sandbox = support::sandbox();
    let (mut sa, mut sb) = two_domains(&sandbox).await;
    let partner = partner_is(&sa, |partner| partner["state"] == "Active" && partner["uses"] == true).await;
    assert_eq!((text(&partner, "name"), text(&partner, "domain"), &partner["usedBy"]), ("beta", "beta", &true.into()));
    assert_eq!(text(&partner["supernodes"][0], "node"), sb.id());
    let status = sa.get("/v1/status").await.unwrap();
    assert_eq!((&status[0]["role"], &status[0]["partners"]), (&"supernode".into(), &1.into()));
    let peers = sa.get("/v1/peers").await.unwrap();
    assert_eq!(
        (text(&peers[0], "node"), text(&peers[0], "realm"), text(&peers[0], "domain")),
        (sb.id(), "partner", "beta")
    );

    sb.kill().await.unwrap();
    partner_is(&sa, |partner| partner["state"] == "Silent").await;
    sb.start().await.unwrap();
    sa.wait_for_partner_node(&sb).await.unwrap();
    sb.wait_for_partner_node(&sa).await.unwrap();
    sa.stop().await.unwrap();
    sb.stop().await.unwrap();
    // The first to start finds its partner down, and connects once that is up.
    sa.start().await.unwrap();
    assert_eq!(partner_is(&sa, |_| true).await["key"], partner["key"]);
    sb.start().await.unwrap();
    sa.wait_for_partner_node(&sb).await.unwrap();
    sb.wait_for_partner_node(&sa).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn each_side_can_suspend_and_remove_the_other() {
    let sandbox = support::sandbox();
    let (mut sa, sb) = two_domains(&sandbox).await;
    let node = sandbox.join_as("node", &sa, "node", FAST).await.unwrap();
    partner_is(&node, |partner| partner["state"] == "Active" && partner["usedBy"] == true).await;

    let shown = sa.json(&["partner", "suspend", "beta"]).await.unwrap();
    assert_eq!((&shown["state"], &shown["usedBy"]), (&"Suspended".into(), &false.into()));
    partner_is(&sb, |partner| partner["uses"] == false && partner["state"] == "Active").await;
    partner_is(&node, |partner| partner["state"] == "Suspended").await;
    // The suspension survives a crash, and the command can be repeated.
    sa.kill().await.unwrap();
    sa.start().await.unwrap();
    partner_is(&sa, |partner| partner["state"] == "Suspended").await;
    sa.expect(&["partner", "suspend", "beta"]).await.unwrap();
    sa.expect(&["partner", "resume", "beta"]).await.unwrap();
    partner_is(&sb, |partner| partner["uses"] == true).await;

    sa.expect(&["partner", "remove", "beta"]).await.unwrap();
    for member in [&sa, &node] {
        member.until("/v1/partners", |table| rows(table).is_empty()).await.unwrap();
    }
    refused(&sa.command(&["partner", "suspend", "beta"]).await.unwrap(), 1, &["NotFound", "beta"]);
    // The other domain keeps its own record, which shows that this partner has left.
    partner_is(&sb, |partner| partner["state"] == "Left" && partner["usedBy"] == false).await;
    // The two can become partners again, with a new token.
    sb.expect(&["partner", "remove", "alpha"]).await.unwrap();
    sandbox.make_partners(&sb, &sa, "alpha", "beta").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_only_dials_out_has_no_known_address() {
    let sandbox = support::sandbox();
    let supernode = sandbox.create_domain_as("supernode", "alpha", "supernode", FAST).await.unwrap();
    for (name, settings) in [("deaf", "listen = []\n"), ("quiet", "announce = false\n")] {
        let node = sandbox.join_as(name, &supernode, "node", &format!("{settings}{FAST}")).await.unwrap();
        assert_eq!(node.addresses().is_empty(), name == "deaf");
        let is_it = |peer: &&Value| text(peer, "node") == node.id();
        let up = |peers: &Value| rows(peers).iter().find(is_it).is_some_and(|peer| peer["connected"] == true);
        let peers = supernode.until("/v1/peers", up).await.unwrap();
        let peer = rows(&peers).iter().find(is_it).unwrap();
        assert_eq!(peer["addresses"], Value::Array(Vec::new()), "{name}: {peer:#}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_runs_only_in_its_own_role() {
    let sandbox = support::sandbox();
    let mut supernode = sandbox.create_domain_as("first", "alpha", "supernode", "").await.unwrap();
    for role in ["supernode", "catalogue", "node"] {
        let node = sandbox.join_as(role, &supernode, role, "").await.unwrap();
        assert_eq!(node.get("/v1/status").await.unwrap()[0]["role"], role);
    }
    let status = supernode.until("/v1/status", |status| rows(&status[0]["supernodes"]).len() == 1).await.unwrap();
    assert!(status[0]["supernodes"][0]["connected"].is_boolean());
    let catalogue = sandbox.catalogue("market", "").await.unwrap();
    assert_eq!(catalogue.get("/v1/status").await.unwrap()[0]["role"], "catalogue");

    supernode.stop().await.unwrap();
    for other in ["node", "catalogue"] {
        let run = supernode.command(&[other, "run"]).await.unwrap();
        refused(&run, 1, &["certificate", "supernode", other]);
    }
    supernode.start().await.unwrap();
    let token = supernode.json(&["domain", "invite", "--role", "supernode"]).await.unwrap();
    let other = sandbox.node("other");
    let init = other.command(&["init", "--join", text(&token, "token"), "--role", "catalogue"]).await.unwrap();
    refused(&init, 2, &["--role catalogue", "for a supernode"]);
    assert!(!other.dir().exists(), "the refused command creates nothing");
    other.expect(&["init", "--join", text(&token, "token"), "--role", "supernode", "--no-offer"]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_node_of_a_domain_can_become_its_supernode() {
    let sandbox = support::sandbox();
    let mut first = sandbox.create_domain("first", "alpha", FAST).await.unwrap();
    let member = sandbox.join("member", &first, FAST).await.unwrap();
    let remedy = "set `role = \"supernode\"` in config.toml";
    refused(&first.command(&["partner", "invite", "--name", "beta"]).await.unwrap(), 1, &[remedy]);
    for partner in ["beta", "gamma"] {
        first.stop().await.unwrap();
        let config = first.dir().join("config.toml");
        let settings = std::fs::read_to_string(&config).unwrap().replace("role = \"supernode\"\n", "");
        std::fs::write(&config, format!("role = \"supernode\"\n{settings}")).unwrap();
        first.start().await.unwrap();
        first.expect(&["partner", "invite", "--name", partner]).await.unwrap();
        let knows = |status: &Value| {
            rows(&status[0]["supernodes"]).iter().any(|row| row["node"] == first.id() && row["connected"] == true)
        };
        member.until("/v1/status", knows).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_explanation_names_the_partners_that_have_nothing_that_fits() {
    let sandbox = support::sandbox();
    let digests = format!("{FAST}\n[discovery]\ndigests = true\n");
    let sa = sandbox.create_domain_as("sa", "alpha", "supernode", &digests).await.unwrap();
    let sb = sandbox.create_domain_as("sb", "beta", "supernode", &digests).await.unwrap();
    sandbox.make_partners(&sa, &sb, "beta", "alpha").await.unwrap();
    let remark = "domain beta reports no matching offers";
    // The partner's digest arrives shortly after the partnership is made.
    let deadline = std::time::Duration::from_secs(60);
    let found = tokio::time::timeout(deadline, async {
        loop {
            let found = sa.json(&["discover", "cpu>=1000", "--explain"]).await.unwrap();
            if !rows(&found["remarks"]).is_empty() {
                break found;
            }
        }
    });
    assert_eq!(found.await.unwrap()["remarks"], serde_json::json!([remark]));
    let explanation = sa.expect(&["discover", "cpu>=1000", "--explain"]).await.unwrap();
    assert!(explanation.contains(remark), "{explanation}");
    let plain = sa.json(&["discover", "cpu>=1000"]).await.unwrap();
    assert_eq!(plain["remarks"], serde_json::json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn peers_have_the_name_that_this_domain_gives_a_partner() {
    let sandbox = support::sandbox();
    let create = |name: &'static str| sandbox.create_domain_as(name, "home", "supernode", FAST);
    let sa = create("sa").await.unwrap();
    let sb = create("sb").await.unwrap();
    sandbox.make_partners(&sa, &sb, "ben", "mira").await.unwrap();
    let peers = sa.until("/v1/peers", |peers| !rows(peers).is_empty()).await.unwrap();
    assert_eq!(text(&peers[0], "domain"), "ben");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_zones_of_a_deregistered_partner_do_not_look_usable() {
    let sandbox = support::sandbox();
    let (sa, sb) = two_domains(&sandbox).await;
    sb.expect(&["zone", "create", "turin-edge", "--node", sb.id(), "--country", "IT"]).await.unwrap();
    sb.expect(&["zone", "share", "turin-edge", "--partner", "alpha"]).await.unwrap();
    sa.until("/v1/zones", |zones| rows(zones).len() == 1).await.unwrap();
    partner_is(&sa, |partner| partner["uses"] == true).await;
    sa.expect(&["partner", "deregister", "beta"]).await.unwrap();
    partner_is(&sa, |partner| partner["uses"] == false).await;
    sa.until("/v1/zones", |zones| rows(zones).is_empty()).await.unwrap();
}
