//! Networks of a federation, and zones that are shared with one, between real daemons.

use std::{fs, path::PathBuf};

use serde_json::Value;
use tombolo::sandbox::{Node, Sandbox};

use crate::{
    containers::{IMAGE, SETTINGS, container_offer, create_image},
    services::LOGIN,
    support::{FAST, intent, offer, page, refused, rows, running, sandbox, submit, text},
};

const FEDERATION: &str = "/v1/federations/islands";
const TRAINER: &str = "  workloads:
    - name: trainer
      wasm: ./hello.wasm
      resources: { cpu: 100m, memory: 64Mi }
      ports: [{ name: http, port: 80, share: lab }, { name: admin, port: 81 }]
";

/// Creates a domain whose supernode has its name.
async fn domain(sandbox: &Sandbox, name: &str, offer: &str) -> Node {
    sandbox.create_domain_as(name, name, "supernode", &format!("{FAST}\n{offer}")).await.unwrap()
}

/// Makes a proposal, lets the voters agree, and waits until all of these nodes know the decision.
async fn decide(proposer: &Node, proposal: &[&str], voters: &[&Node]) {
    let proposed = proposer.json(&[&["federation", "propose"], proposal].concat()).await.unwrap();
    let id = text(&proposed, "proposal");
    let is_open =
        |table: &Value| rows(table).iter().flat_map(|row| rows(&row["proposals"])).any(|proposal| proposal["id"] == id);
    for voter in voters {
        voter.until("/v1/federations", is_open).await.unwrap();
        voter.expect(&["federation", "vote", id, "yes"]).await.unwrap();
    }
    for node in voters.iter().chain([&proposer]) {
        node.until("/v1/federations", |table| !is_open(table)).await.unwrap();
    }
}

/// Makes all others partners of alpha, and founds the federation with the first `members` of them.
async fn found(sandbox: &Sandbox, alpha: &Node, others: &[&Node], members: usize) {
    for other in others {
        sandbox.make_partners(alpha, other, &other.name(), "alpha").await.unwrap();
    }
    let names: Vec<String> = others[..members].iter().map(|other| other.name()).collect();
    decide(alpha, &["create", "islands", "--members", &names.join(",")], &others[..members]).await;
}

/// Waits until a node finds exactly these names in a network.
async fn finds(node: &Node, network: &str, names: &[&str]) {
    let has_names = |value: &Value| value["name"] == network && value["names"] == serde_json::json!(names);
    node.until(FEDERATION, |federation| rows(&federation["networks"]).iter().any(has_names)).await.unwrap();
}

/// Writes an intent for a job that fails unless `http://trainer.alpha:80/` answers, and returns its path.
fn worker(sandbox: &Sandbox, name: &str, fields: &str) -> PathBuf {
    let authority = "(i32.const 16) (i32.const 7)";
    assert!(LOGIN.contains(authority));
    let program = LOGIN.replace("db:5432", "trainer.alpha:80").replace(authority, "(i32.const 16) (i32.const 16)");
    fs::write(sandbox.path().join("worker.wasm"), wat::parse_str(program).unwrap()).unwrap();
    let job = "name: job, wasm: ./worker.wasm, resources: { cpu: 100m, memory: 64Mi }, env: { DB_TOKEN: / }";
    intent(sandbox, name, &format!("  workloads: [{{ {job}, {fields} }}]\n"))
}

/// Waits until an intent has ended, and returns its phase.
async fn outcome(node: &Node, id: &str) -> String {
    let ended = node.follow(id, |intent| matches!(text(intent, "phase"), "Succeeded" | "Failed")).await.unwrap();
    text(&ended, "phase").to_owned()
}

#[tokio::test]
async fn workers_of_two_members_reach_a_trainer_that_a_fourth_member_cannot_find() {
    let sandbox = sandbox();
    let spare = offer("2", "1Gi", 8);
    let (mut alpha, beta, gamma, delta) = tokio::join!(
        domain(&sandbox, "alpha", &spare),
        domain(&sandbox, "beta", &spare),
        domain(&sandbox, "gamma", &spare),
        domain(&sandbox, "delta", &spare),
    );
    // The intents of these two run at their supernodes, under contracts.
    let (alpha_1, beta_1) = tokio::join!(sandbox.join("alpha-1", &alpha, FAST), sandbox.join("beta-1", &beta, FAST));
    let mut alpha_1 = alpha_1.unwrap();
    let beta_1 = beta_1.unwrap();
    found(&sandbox, &alpha, &[&beta, &gamma, &delta], 3).await;
    decide(&alpha, &["network", "lab", "--members", "alpha,beta,gamma"], &[&beta, &gamma]).await;
    decide(&delta, &["network", "ward", "--members", "alpha"], &[&alpha]).await;
    refused(
        &alpha.command(&["federation", "propose", "dissolve", "islands"]).await.unwrap(),
        1,
        &["still has the network"],
    );

    // The workers start first, and try until they find the name.
    let patient = worker(&sandbox, "patient", "networks: [lab]");
    let workers = [(&beta_1, submit(&beta_1, &patient).await), (&gamma, submit(&gamma, &patient).await)];
    let trainer = submit(&alpha_1, &intent(&sandbox, "trainer", TRAINER)).await;
    running(&alpha_1, &trainer).await;
    for (node, id) in workers {
        assert_eq!(outcome(node, &id).await, "Succeeded");
        finds(node, "lab", &["trainer.alpha:80"]).await;
    }

    let once = async |node: &Node, name: &str, networks: &str| {
        let file = worker(&sandbox, name, &format!("networks: [{networks}], restart: never"));
        outcome(node, &submit(node, &file).await).await
    };
    assert_eq!(once(&alpha, "own", "lab").await, "Succeeded");
    assert_eq!(once(&gamma, "outside", "").await, "Failed", "only workloads that name the network find the name");
    assert_eq!(once(&delta, "other", "ward").await, "Failed");
    refused(&delta.command(&["submit", patient.to_str().unwrap()]).await.unwrap(), 1, &["no network 'lab'"]);
    finds(&delta, "ward", &[]).await;
    let lab = &delta.get(FEDERATION).await.unwrap()["networks"][0];
    assert_eq!((text(lab, "name"), rows(&lab["members"]).len(), lab.get("names")), ("lab", 3, None));

    // Neither the supernode nor the trainer's node stores names.
    for node in [&mut alpha_1, &mut alpha] {
        node.stop().await.unwrap();
        node.start().await.unwrap();
    }
    let again = submit(&beta_1, &worker(&sandbox, "again", "networks: [lab]")).await;
    assert_eq!(outcome(&beta_1, &again).await, "Succeeded");

    decide(&gamma, &["network", "lab", "--leave"], &[]).await;
    refused(&gamma.command(&["submit", patient.to_str().unwrap()]).await.unwrap(), 1, &["no network 'lab'"]);
    alpha_1.expect(&["delete", &trainer]).await.unwrap();
    finds(&beta_1, "lab", &[]).await;
}

#[tokio::test]
async fn running_container_finds_a_new_name_and_loses_it_when_its_domain_leaves() {
    if !create_image() {
        return;
    }
    let sandbox = sandbox();
    let spare = container_offer("2", 8);
    let settings = format!("{SETTINGS}\n{spare}");
    let create = async |name| sandbox.create_domain_as(name, name, "supernode", &settings).await.unwrap();
    let (alpha, beta) = tokio::join!(create("alpha"), create("beta"));
    found(&sandbox, &alpha, &[&beta], 1).await;
    decide(&alpha, &["network", "lab", "--members", "beta"], &[&beta]).await;
    let container = |name: &str, command: &str, fields: &str| {
        let resources = "resources: { cpu: 100m, memory: 64Mi }";
        let workload = format!("name: {name}, image: '{IMAGE}', args: [sh, -c, '{command}'], {resources}, {fields}");
        intent(&sandbox, name, &format!("  workloads: [{{ {workload} }}]\n"))
    };
    let script = "echo started; until busybox wget -qO- http://trainer.alpha:8080/; do busybox sleep 0.2; done; \
                  while busybox grep -q trainer.alpha /etc/hosts; do busybox sleep 0.2; done";
    let worker = submit(&beta, &container("worker", script, "networks: [lab], restart: never")).await;
    let prints = async |line: &str| {
        let has_line = |logs: &Value| logs.to_string().contains(line);
        beta.until(&format!("/v1/intents/{worker}/logs"), has_line).await.unwrap();
    };
    running(&beta, &worker).await;
    prints("started").await;
    let server = container(
        "trainer",
        "exec busybox httpd -f -p 8080 -h /www",
        "ports: [{ name: http, port: 8080, share: lab }]",
    );
    let trainer = submit(&alpha, &server).await;
    prints("page of a container").await;
    decide(&beta, &["network", "lab", "--leave"], &[]).await;
    assert_eq!(outcome(&beta, &worker).await, "Succeeded");
    for (node, id) in [(&alpha, &trainer), (&beta, &worker)] {
        node.expect(&["delete", id, "--wait"]).await.unwrap();
    }
}

#[tokio::test]
async fn open_connections_end_when_an_intent_stops_using_or_sharing() {
    if !create_image() {
        return;
    }
    let sandbox = sandbox();
    let spare = container_offer("2", 8);
    let settings = format!("{SETTINGS}\n{spare}");
    let create = async |name| sandbox.create_domain_as(name, name, "supernode", &settings).await.unwrap();
    let (alpha, beta) = tokio::join!(create("alpha"), create("beta"));
    let beta_1 = sandbox.join("beta-1", &beta, FAST).await.unwrap();
    found(&sandbox, &alpha, &[&beta], 1).await;
    decide(&alpha, &["network", "lab", "--members", "beta"], &[&beta]).await;
    let apply = async |node: &Node, name: &str, command: &str, fields: &str| {
        let resources = "resources: { cpu: 100m, memory: 64Mi }";
        let workload = format!("name: {name}, image: '{IMAGE}', args: [sh, -c, '{command}'], {resources}, {fields}");
        let file = intent(&sandbox, name, &format!("  workloads: [{{ {workload} }}]\n"));
        text(&node.json(&["submit", "--replace", file.to_str().unwrap()]).await.unwrap(), "id").to_owned()
    };
    let server = "exec busybox nc -ll -p 8080 -e sh -c \"while echo tick; do busybox sleep 0.2; done\"";
    // It succeeds when its first connection ends.
    let client = "until busybox nc trainer.alpha 8080 | { read line && echo $line && cat >/dev/null; }; \
                  do busybox sleep 0.2; done";
    let trainer = apply(&alpha, "trainer", server, "ports: [{ name: ticks, port: 8080, share: lab }]").await;
    let mut workers = Vec::new();
    for (node, name) in [(&beta_1, "leaving"), (&beta_1, "staying")] {
        workers.push((node, name, apply(node, name, client, "networks: [lab], restart: never").await));
    }
    for (node, _, id) in &workers {
        running(node, id).await;
        node.until(&format!("/v1/intents/{id}/logs"), |logs| logs.to_string().contains("tick")).await.unwrap();
    }
    let (_, _, staying) = workers.pop().unwrap();
    for (node, name, id) in &workers {
        apply(node, name, client, "restart: never").await;
        assert_eq!(outcome(node, id).await, "Succeeded");
        node.expect(&["delete", id, "--wait"]).await.unwrap();
    }
    running(&beta_1, &staying).await;
    apply(&alpha, "trainer", server, "ports: [{ name: ticks, port: 8080 }]").await;
    assert_eq!(outcome(&beta_1, &staying).await, "Succeeded");
    for (node, id) in [(&alpha, &trainer), (&beta_1, &staying)] {
        node.expect(&["delete", id, "--wait"]).await.unwrap();
    }
}

#[tokio::test]
async fn later_member_runs_in_a_zone_that_is_shared_with_the_federation() {
    let sandbox = sandbox();
    let spare = offer("2", "1Gi", 8);
    let (alpha, beta, gamma) =
        tokio::join!(domain(&sandbox, "alpha", &spare), domain(&sandbox, "beta", ""), domain(&sandbox, "gamma", ""));
    found(&sandbox, &alpha, &[&beta, &gamma], 1).await;
    alpha.expect(&["zone", "create", "turin-edge", "--node", alpha.id()]).await.unwrap();
    alpha.expect(&["zone", "share", "turin-edge", "--federation", "islands", "--limit", "cpu=1"]).await.unwrap();
    let is_registered =
        |table: &Value| rows(table).iter().any(|row| row["state"] == "Registered" && row["limit"]["cpu"] == "1");
    beta.until("/v1/zones", is_registered).await.unwrap();
    assert!(alpha.expect(&["zone", "list"]).await.unwrap().contains("federation islands"));
    assert!(rows(&gamma.get("/v1/zones").await.unwrap()).is_empty());
    decide(&alpha, &["add", "islands", "--member", "gamma"], &[&gamma]).await;
    gamma.until("/v1/zones", is_registered).await.unwrap();
    running(&gamma, &submit(&gamma, &page(&sandbox, "page")).await).await;
    decide(&beta, &["remove", "islands", "--member", "beta"], &[]).await;
    beta.until("/v1/zones", |table| rows(table).is_empty()).await.unwrap();
    alpha.expect(&["zone", "unshare", "turin-edge", "--federation", "islands"]).await.unwrap();
    gamma.until("/v1/zones", |table| rows(table).is_empty()).await.unwrap();
}
