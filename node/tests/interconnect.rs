//! Two operators share a zone, run a workload on it, and end their partnership, with real daemons. The tests use the
//! paths for scripts of the interconnect, and commands. A step that comes too early is refused with the obstacles in
//! its way.

use crate::support::{self, FAST, fetch, offer, page, refused, released, rows, running, submit, text};
use serde_json::{Value, json};
use tombolo::sandbox::Node;

/// An operator's node, called through the paths for scripts.
struct Operator<'a> {
    node: &'a Node,
    name: &'static str,
    /// The details that the other operator needs.
    known: Value,
}

impl Operator<'_> {
    async fn post(&self, path: &str, body: Value) -> anyhow::Result<Value> {
        self.node.client().unwrap().post(path, &body).await
    }

    async fn done(&self, path: &str, body: Value) -> Value {
        self.post(path, body.clone()).await.unwrap_or_else(|error| panic!("{path} {body}: {error:#}"))
    }

    /// Checks that a request is refused, with all of `words` in the error.
    async fn refused(&self, path: &str, body: Value, expected: &[&str]) {
        let error = match self.post(path, body.clone()).await {
            Ok(response) => panic!("{path} {body}: {response}"),
            Err(error) => format!("{error:#}"),
        };
        assert!(expected.iter().all(|word| error.contains(word)), "{path} {body}: {error}");
    }

    async fn fetch(&self, path: &str) -> Value {
        self.done(path, json!({})).await
    }

    /// Returns whether this operator may use the other's zones, and whether the other may use its zones.
    async fn roles(&self) -> (bool, bool) {
        let response = self.fetch("/auth/federation/show").await;
        let is = |field: &str| response[0][field] == true;
        (is("PartnerRoleShareZonesWithSelf"), is("PartnerRoleAccessToSelfZones"))
    }
}

/// Creates an operator's self federator, and returns the operator with the details that the other one needs.
async fn created<'a>(node: &'a Node, name: &'static str, country: &str) -> Operator<'a> {
    let operator = Operator { node, name, known: Value::Null };
    let bad = json!({ "operatorid": name, "countrycode": "USA" });
    operator.refused("/auth/federator/self/create", bad, &["USA", "ISO 3166"]).await;
    let body = json!({ "operatorid": name, "countrycode": country, "mcc": "222", "mnc": ["01"] });
    let known = operator.done("/auth/federator/self/create", body).await;
    assert!(!text(&known, "apikey").is_empty(), "{known}");
    assert!(!text(&known, "federationid").is_empty(), "{known}");
    let response = operator.fetch("/auth/federator/self/show").await;
    assert_eq!(
        (&response[0]["operatorid"], &response[0]["apikey"]),
        (&json!(name), &Value::Null),
        "the API key is shown only once"
    );
    Operator { known, ..operator }
}

/// Returns the request with which `own` plans a partnership with `other`.
fn planned(own: &Operator<'_>, other: &Operator<'_>, name: &str) -> Value {
    let mut body = other.known.clone();
    body["name"] = json!(name);
    body["selfoperatorid"] = json!(own.name);
    body["selffederationid"] = own.known["federationid"].clone();
    body
}

#[tokio::test(flavor = "multi_thread")]
async fn a_script_of_the_interconnect_works_from_planning_to_tear_down() {
    let sandbox = support::sandbox();
    let one = sandbox.create_domain_as("one", "alpha", "supernode", FAST).await.unwrap();
    let two = sandbox.create_domain_as("two", "beta", "supernode", FAST).await.unwrap();
    let cloudlet = sandbox.join("cloudlet", &two, &format!("{FAST}\n{}", offer("2", "512Mi", 10))).await.unwrap();
    let op1 = created(&one, "op1", "IT").await;
    let op2 = created(&two, "op2", "FR").await;
    let zone =
        |name: &str| json!({ "zoneid": name, "operatorid": "op2", "countrycode": "FR", "cloudlets": [cloudlet.id()] });
    let on = |name: &str, partner: &str| json!({ "zoneid": name, "selfoperatorid": "op2", "federationname": partner });
    let zones = |names: &[&str]| json!({ "selfoperatorid": "op1", "federationname": "fed2", "zones": names });
    let fed = |name: &str| json!({ "name": name });

    // Plan the partnership, which contacts nobody.
    op1.done("/auth/federation/create", planned(&op1, &op2, "fed2")).await;
    op1.refused("/auth/federation/create", planned(&op1, &op2, "fed3"), &["already a partner", "fed2"]).await;
    let shown = op1.fetch("/auth/federation/show").await;
    assert_eq!(["operatorid", "countrycode"].map(|field| text(&shown[0], field)), ["op2", "FR"], "as planned");
    assert_eq!(op1.roles().await, (false, false));
    op1.done("/auth/federator/self/update", json!({ "OperatorId": "op1", "MCC": "333" })).await;
    assert_eq!(op1.fetch("/auth/federator/self/show").await[0]["mcc"], "333");
    op2.refused("/federator/self/zone/create", json!({ "zoneid": "edge", "cloudlets": [cloudlet.id()] }), &["edge"])
        .await;
    for name in ["edge-zone-1", "edge-zone-2"] {
        op2.done("/federator/self/zone/create", zone(name)).await;
    }
    op2.done("/auth/federation/create", planned(&op2, &op1, "Fed_1")).await;
    for name in ["edge-zone-1", "edge-zone-2", "edge-zone-1"] {
        op2.done("/auth/federator/self/zone/share", on(name, "Fed_1")).await;
    }
    let shared = op2.fetch("/auth/federation/self/zone/show").await;
    assert_eq!((rows(&shared).len(), text(&shared[0], "federationname")), (2, "Fed_1"), "the name as it was written");
    assert_eq!(rows(&op1.fetch("/auth/federation/partner/zone/show").await).len(), 0);

    // Register in one direction; the response contains the zones.
    op1.refused(
        "/auth/federator/partner/zone/register",
        zones(&["edge-zone-1"]),
        &["register with that partner first"],
    )
    .await;
    op1.done("/auth/federation/register", fed("fed2")).await;
    op1.refused("/auth/federation/register", fed("fed2"), &["already"]).await;
    assert_eq!((op1.roles().await, op2.roles().await), ((true, false), (false, true)));
    let offered = op1.fetch("/auth/federation/partner/zone/show").await;
    assert!(rows(&offered).len() == 2, "{offered}");
    assert!(rows(&offered).iter().all(|zone| zone["Registered"] == false), "{offered}");
    op1.refused("/auth/federator/partner/zone/register", zones(&["edge-zone-9"]), &["edge-zone-9"]).await;
    op1.done("/auth/federator/partner/zone/register", zones(&["edge-zone-1", "edge-zone-2"])).await;
    let ours = op1.fetch("/auth/federation/partner/zone/show").await;
    let theirs = op2.fetch("/auth/federation/self/zone/show").await;
    for (borrower, provider) in rows(&ours).iter().zip(rows(&theirs)) {
        assert_eq!((&borrower["Registered"], &provider["Registered"]), (&json!(true), &json!(true)));
        assert_eq!(borrower["revision"], provider["revision"], "both sides show the same request number");
    }

    // The partner receives changed attributes, and zones that are shared later.
    op1.done("/auth/federator/self/update", json!({ "mcc": "444" })).await;
    two.until("/v1/partners", |table| rows(table)[0]["federator"]["mcc"] == "444").await.unwrap();
    op2.done("/auth/federator/self/zone/create", zone("edge-zone-3")).await;
    op2.done("/auth/federator/self/zone/share", on("edge-zone-3", "fed-1")).await;
    assert_eq!(rows(&op1.fetch("/auth/federation/partner/zone/show").await).len(), 3);
    op2.done("/auth/federator/self/zone/unshare", on("edge-zone-3", "fed-1")).await;
    assert_eq!(rows(&op1.fetch("/auth/federation/partner/zone/show").await).len(), 2);
    op2.done("/auth/federator/self/zone/delete", zone("edge-zone-3")).await;

    // Registration in the other direction is independent.
    op2.done("/auth/federation/register", fed("fed-1")).await;
    assert_eq!((op1.roles().await, op2.roles().await), ((true, true), (true, true)));
    op2.done("/auth/federation/deregister", fed("fed-1")).await;
    assert_eq!((op1.roles().await, op2.roles().await), ((true, false), (false, true)));

    // Nothing can be removed while the partner uses it.
    op2.refused("/auth/federator/self/zone/unshare", on("edge-zone-1", "fed-1"), &["registered by fed-1"]).await;
    let first = ["edge-zone-1", "edge-zone-2", "first", "then"];
    op1.refused("/auth/federation/deregister", fed("fed2"), &first).await;
    op1.refused("/auth/federation/delete", fed("fed2"), &first).await;
    op1.done("/auth/federator/partner/zone/deregister", zones(&["edge-zone-1", "edge-zone-2"])).await;
    op1.refused("/auth/federator/partner/zone/deregister", zones(&["edge-zone-1"]), &["not registered"]).await;
    op1.refused("/auth/federation/delete", fed("fed2"), &["registered with fed2"]).await;
    op1.done("/auth/federation/deregister", fed("fed2")).await;
    assert_eq!((op1.roles().await, op2.roles().await), ((false, false), (false, false)));
    op2.refused("/auth/federator/self/zone/delete", zone("edge-zone-1"), &["shared with fed-1"]).await;
    op2.refused("/auth/federator/self/delete", json!({ "operatorid": "op2" }), &["fed-1"]).await;
    // The zones that are still shared are in nobody's way.
    for (operator, partner) in [(&op1, "fed2"), (&op2, "Fed_1")] {
        operator.done("/auth/federation/delete", fed(partner)).await;
    }
    assert_eq!(rows(&op2.fetch("/auth/federation/self/zone/show").await).len(), 0);
    for name in ["edge-zone-1", "edge-zone-2"] {
        op2.done("/auth/federator/self/zone/delete", zone(name)).await;
    }
    for operator in [&op1, &op2] {
        operator.done("/auth/federator/self/delete", json!({ "operatorid": operator.name })).await;
        assert_eq!(rows(&operator.fetch("/auth/federator/self/show").await).len(), 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_goes_by_commands_from_a_zone_to_a_workload_on_it_and_back() {
    let sandbox = support::sandbox();
    let sc = sandbox.create_domain_as("sc", "alpha", "supernode", FAST).await.unwrap();
    let c = sandbox.join("c", &sc, FAST).await.unwrap();
    let sp = sandbox.create_domain_as("sp", "beta", "supernode", FAST).await.unwrap();
    let p = sandbox.join("p", &sp, &format!("{FAST}\n{}", offer("2", "512Mi", 10))).await.unwrap();
    sandbox.make_partners(&sc, &sp, "beta", "alpha").await.unwrap();
    sp.until("/v1/candidates", |table| rows(table).iter().any(|one| text(one, "owner") == p.id())).await.unwrap();

    sp.expect(&["zone", "create", "turin-edge", "--node", p.id(), "--city", "Turin", "--country", "IT"]).await.unwrap();
    let limit = "cpu=500m,memory=128Mi";
    sp.expect(&["zone", "share", "turin-edge", "--partner", "alpha", "--limit", limit]).await.unwrap();
    let found = sc.json(&["discover"]).await.unwrap();
    assert_eq!(rows(&found["candidates"]).len(), 0, "the zone is not registered yet");
    sc.expect(&["zone", "register", "turin-edge", "--partner", "beta"]).await.unwrap();
    let zones = sc.json(&["zone", "list"]).await.unwrap();
    assert_eq!((&zones[0]["state"], &zones[0]["limit"]["cpu"]), (&json!("Registered"), &json!("500m")));

    let intent = running(&c, &submit(&c, &page(&sandbox, "web")).await).await;
    assert!(fetch(&intent).await.unwrap().contains("hello"));
    let used = sp.json(&["zone", "list"]).await.unwrap();
    assert_eq!(used[0]["partners"][0]["used"]["cpu"], "500m", "{used:#}");
    // The node has capacity for another intent, but the quota is used up.
    let other = submit(&c, &support::without_wait(page(&sandbox, "more"))).await;
    let other = c.follow(&other, support::has_result).await.unwrap();
    assert_eq!(other["phase"], "Failed", "{other:#}");

    for (node, args, expected) in [
        (&sp, vec!["zone", "unshare", "turin-edge", "--partner", "alpha"], vec!["contract", "registered by alpha"]),
        (&sc, vec!["zone", "deregister", "turin-edge", "--partner", "beta"], vec!["contract", "tombolo delete"]),
        (&sc, vec!["partner", "deregister", "beta"], vec!["contract", "zone deregister"]),
        (&sc, vec!["partner", "remove", "beta"], vec!["contract", "zone deregister"]),
        (&sp, vec!["zone", "delete", "turin-edge"], vec!["registered by alpha", "zone unshare"]),
    ] {
        refused(&node.command(&args).await.unwrap(), 1, &expected);
    }
    let plan = sc.json(&["partner", "leave-plan", "beta"]).await.unwrap();
    assert_eq!(rows(&plan).len(), 5, "{plan:#}");
    c.expect(&["delete", text(&intent, "id"), "--wait"]).await.unwrap();
    for node in [&c, &sc, &sp, &p] {
        released(node).await;
    }
    // In the plan's order, everything can be removed.
    sc.expect(&["zone", "deregister", "turin-edge", "--partner", "beta"]).await.unwrap();
    sc.expect(&["partner", "deregister", "beta"]).await.unwrap();
    sp.expect(&["partner", "deregister", "alpha"]).await.unwrap();
    sp.expect(&["zone", "unshare", "turin-edge", "--partner", "alpha"]).await.unwrap();
    sp.expect(&["zone", "delete", "turin-edge"]).await.unwrap();
    sp.expect(&["partner", "remove", "alpha"]).await.unwrap();
    sc.until("/v1/partners", |table| rows(table)[0]["hasLeft"] == true).await.unwrap();
    sc.expect(&["partner", "remove", "beta"]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_federation_is_proposed_agreed_to_and_checked_without_any_daemon() {
    let sandbox = support::sandbox();
    let sa = sandbox.create_domain_as("sa", "alpha", "supernode", FAST).await.unwrap();
    let mut sb = sandbox.create_domain_as("sb", "beta", "supernode", FAST).await.unwrap();
    sandbox.make_partners(&sa, &sb, "beta", "alpha").await.unwrap();
    let member = sandbox.join("member", &sb, FAST).await.unwrap();
    let proposed =
        sa.json(&["federation", "propose", "create", "islands", "--members", "beta", "--policy", "All"]).await.unwrap();
    let proposal = text(&proposed, "proposal");
    sb.until("/v1/federations", |table| !rows(table).is_empty()).await.unwrap();
    // A restart during the vote loses nothing.
    sb.kill().await.unwrap();
    sb.start().await.unwrap();
    let open = sb.get("/v1/federations").await.unwrap();
    assert_eq!((&open[0]["state"], &open[0]["proposals"][0]["yes"]), (&json!("Pending"), &json!(1)));
    sb.expect(&["federation", "vote", &proposal[..12], "yes"]).await.unwrap();
    refused(&sb.command(&["federation", "vote", proposal, "no"]).await.unwrap(), 1, &["Closed"]);
    // Other nodes read them at their own daemon, too.
    for node in [&sa, &sb, &member] {
        let is_active = |table: &Value| rows(table).first().is_some_and(|row| row["state"] == "Activated");
        let table = node.until("/v1/federations", is_active).await.unwrap();
        assert_eq!(rows(&table[0]["members"]).len(), 2);
        node.until("/v1/status", |status| status[0]["federations"][0]["name"] == "islands").await.unwrap();
    }
    let record = sb.json(&["federation", "show", "islands"]).await.unwrap();
    assert_eq!(member.json(&["federation", "show", "islands"]).await.unwrap(), record);
    let file = sandbox.path().join("record.json");
    std::fs::write(&file, record.to_string()).unwrap();
    let offline = sandbox.node("nobody");
    let verified = offline.json(&["federation", "verify", file.to_str().unwrap()]).await.unwrap();
    assert_eq!((&verified["ok"], &verified["epoch"]), (&json!(true), &record["epoch"]));
    // Change one letter of the record.
    let signed = text(&record["record"][0], "signed");
    let at = signed.len() / 2;
    let replacement = if &signed[at..=at] == "A" { "B" } else { "A" };
    let forged = record.to_string().replace(signed, &format!("{}{replacement}{}", &signed[..at], &signed[at + 1..]));
    std::fs::write(&file, forged).unwrap();
    let output = offline.command(&["federation", "verify", file.to_str().unwrap()]).await.unwrap();
    assert_eq!(output.code, Some(1), "{output:?}");
}

/// Two domains whose nodes have no direct connection: all communication uses their gateways.
#[tokio::test(flavor = "multi_thread")]
async fn operators_that_speak_http_deal_with_each_other_over_their_gateways() {
    let sandbox = support::sandbox();
    let settings = format!("gateway = [\"127.0.0.1:0\"]\n{FAST}");
    let one = sandbox.create_domain_as("one", "alpha", "supernode", &settings).await.unwrap();
    let mut two = sandbox.create_domain_as("two", "beta", "supernode", &settings).await.unwrap();
    let third = sandbox.create_domain_as("three", "gamma", "supernode", &settings).await.unwrap();
    let cloudlet = sandbox.join("cloudlet", &two, &format!("{FAST}\n{}", offer("2", "3Gi", 10))).await.unwrap();
    two.until("/v1/candidates", |table| !rows(table).is_empty()).await.unwrap();
    let mut operators = Vec::new();
    for (node, name) in [(&one, "op1"), (&two, "op2"), (&third, "op3")] {
        let mut operator = created(node, name, "IT").await;
        operator.known["federationaddr"] = node.get("/v1/federator").await.unwrap()["gateway"].clone();
        operators.push(operator);
    }
    let op1 = &operators[0];
    let op2 = &operators[1];
    let op3 = &operators[2];
    op1.done("/auth/federation/create", planned(op1, op2, "fed2")).await;
    op2.done("/auth/federation/create", planned(op2, op1, "fed1")).await;
    op3.done("/auth/federation/create", planned(op3, op2, "fed2")).await;
    let zone = json!({ "zoneid": "edge-zone-1", "operatorid": "op2", "cloudlets": [cloudlet.id()] });
    op2.done("/auth/federator/self/zone/create", zone).await;
    let on = json!({ "zoneid": "edge-zone-1", "federationname": "fed1" });
    // Partners learn of shared zones only after they have registered, so register first.
    let zones = json!({ "federationname": "fed2", "zones": ["edge-zone-1"] });
    op1.done("/auth/federation/register", json!({ "name": "fed2" })).await;
    assert_eq!((op1.roles().await, op2.roles().await), ((true, false), (false, true)));
    op2.done("/auth/federator/self/zone/share", on.clone()).await;
    one.until("/v1/zones", |table| !rows(table).is_empty()).await.unwrap();
    op1.done("/auth/federator/partner/zone/register", zones.clone()).await;
    let table = one.get("/v1/zones").await.unwrap();
    assert_eq!((&table[0]["state"], &table[0]["limit"]["cpu"]), (&json!("Registered"), &json!("2")), "{table:#}");
    assert_eq!(table[0]["limit"]["memory"], "3Gi");
    let theirs = two.get("/v1/zones").await.unwrap();
    assert_eq!(theirs[0]["partners"][0]["request"], table[0]["request"], "{theirs:#}");
    op2.refused("/auth/federator/self/zone/unshare", on, &["registered by fed1"]).await;

    // A domain that was not planned can't register, and gets no reason.
    drop(op3.post("/auth/federation/register", json!({ "name": "fed2" })).await);
    assert_eq!(op3.roles().await, (false, false));

    // A partner that was down learns of changes when it is back at the same address.
    let at = text(&op2.known, "federationaddr").split(['/', '#']).nth(2).unwrap().to_owned();
    two.kill().await.unwrap();
    let op1 = Operator { node: &one, name: "op1", known: Value::Null };
    op1.done("/auth/federator/partner/zone/deregister", zones).await;
    op1.refused("/auth/federation/deregister", json!({ "name": "fed2" }), &["edge-zone-1"]).await;
    two.configure(&format!("gateway = [\"{at}\"]")).unwrap();
    two.start().await.unwrap();
    let is = |table: &Value, state: &str| rows(table)[0]["state"] == state;
    one.until("/v1/zones", |table| is(table, "Planned")).await.unwrap();
    op1.done("/auth/federation/deregister", json!({ "name": "fed2" })).await;
    let op2 = Operator { node: &two, name: "op2", known: Value::Null };
    op2.done("/auth/federator/self/zone/unshare", json!({ "zoneid": "edge-zone-1", "federationname": "fed1" })).await;
    one.until("/v1/zones", |table| rows(table).is_empty()).await.unwrap();
    assert_eq!((op1.roles().await, op2.roles().await), ((false, false), (false, false)));
}

/// Returns the arguments of `partner add` for an operator, as another one would type them.
fn added<'a>(other: &'a Operator<'_>, name: &'a str) -> Vec<&'a str> {
    let of = |field| text(&other.known, field);
    let id = of("federationid");
    let address = of("federationaddr");
    let secret = of("apikey");
    vec!["partner", "add", name, "--id", id, "--address", address, "--secret", secret]
}

#[tokio::test(flavor = "multi_thread")]
async fn each_operator_adds_the_other_in_one_call() {
    let sandbox = support::sandbox();
    let one = sandbox.create_domain_as("one", "alpha", "supernode", FAST).await.unwrap();
    let two = sandbox.create_domain_as("two", "beta", "supernode", FAST).await.unwrap();
    let op1 = created(&one, "op1", "IT").await;
    let op2 = created(&two, "op2", "FR").await;
    let waits = one.expect(&added(&op2, "beta")).await.unwrap();
    assert!(waits.contains("not confirmed yet"), "{waits}");
    assert!(waits.contains("has not added your domain yet"), "{waits}");
    two.expect(&["zone", "create", "turin-edge", "--node", two.id()]).await.unwrap();
    let done = two.expect(&added(&op1, "alpha")).await.unwrap();
    assert!(done.contains("added partner alpha"), "{done}");
    assert!(!done.contains("not confirmed"), "{done}");
    for node in [&one, &two] {
        let both = |table: &Value| table[0]["registered"] == "Registered" && table[0]["registeredBy"] == "Registered";
        node.until("/v1/partners", both).await.unwrap();
    }
    two.expect(&["zone", "share", "--all", "--partner", "alpha"]).await.unwrap();
    two.expect(&["zone", "create", "milan-edge", "--node", two.id()]).await.unwrap();
    one.until("/v1/zones", |table| rows(table).len() == 2).await.unwrap();
    assert_eq!(two.get("/v1/partners").await.unwrap()[0]["sharesAll"], true);
    two.expect(&["zone", "unshare", "--all", "--partner", "alpha"]).await.unwrap();
    one.until("/v1/zones", |table| rows(table).is_empty()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partner_with_a_new_certificate_is_accepted_in_one_command() {
    let sandbox = support::sandbox();
    let settings = format!("gateway = [\"127.0.0.1:0\"]\n{FAST}");
    let one = sandbox.create_domain_as("one", "alpha", "supernode", &settings).await.unwrap();
    let mut two = sandbox.create_domain_as("two", "beta", "supernode", &settings).await.unwrap();
    let mut op1 = created(&one, "op1", "IT").await;
    let mut op2 = created(&two, "op2", "FR").await;
    for operator in [&mut op1, &mut op2] {
        operator.known["federationaddr"] = operator.node.get("/v1/federator").await.unwrap()["gateway"].clone();
    }
    // Both need the other to be planned.
    drop(one.expect(&added(&op2, "beta")).await.unwrap());
    two.expect(&added(&op1, "alpha")).await.unwrap();
    one.until("/v1/partners", |table| table[0]["registered"] == "Registered").await.unwrap();

    let at = text(&op2.known, "federationaddr").split(['/', '#']).nth(2).unwrap().to_owned();
    two.stop().await.unwrap();
    std::fs::remove_file(two.dir().join("gateway.pem")).unwrap();
    two.configure(&format!("gateway = [\"{at}\"]")).unwrap();
    two.start().await.unwrap();
    // Beta calls alpha, which refuses the unknown certificate and says how to accept it.
    two.command(&["federator", "set", "--mcc", "208"]).await.unwrap();
    let has_command =
        |table: &Value| table[0]["trouble"].as_str().is_some_and(|trouble| trouble.contains("partner certificate"));
    let partner = one.until("/v1/partners", has_command).await.unwrap()[0].clone();
    let command = text(&partner, "trouble").rsplit("'tombolo ").next().unwrap().trim_end_matches('\'');
    one.expect(&command.split(' ').collect::<Vec<_>>()).await.unwrap();
    one.until("/v1/partners", |table| table[0]["federator"]["mcc"] == "208").await.unwrap();
}
