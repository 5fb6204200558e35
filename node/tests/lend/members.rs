//! What a member's laptop sees of its lab's pool, and the command `pool`.

use serde_json::{Value, json};
use tombolo::sandbox::Sandbox;

use super::{LOOPBACK, Machine, until};
use crate::support::{self, page, refused, rows, text};

/// Bio founds a pool and lends a machine. The lab that it invites as `chem` calls itself `chem-srv`, and has a laptop.
async fn campus(sandbox: &Sandbox) -> [Machine; 3] {
    let [bio, chem, laptop] = ["bio", "chem-srv", "laptop"].map(|name| Machine::new(sandbox, name));
    bio.first(&["pool", "create", "campus", "--cpu", "1"]).await;
    chem.first(&["join", &bio.run(&["pool", "invite", "chem"]).await, "--lend"]).await;
    let token = chem.run(&["domain", "invite", "--user", "mira"]).await;
    laptop.run(&[&["join", &token, "--no-offer"][..], &LOOPBACK].concat()).await;
    until(async || machines(&laptop).await == ["chem available", "bio available"]).await;
    [bio, chem, laptop]
}

async fn machines(machine: &Machine) -> Vec<String> {
    let all = machine.0.json(&["machines"]).await.unwrap();
    rows(&all).iter().map(|row| format!("{} {}", text(row, "lab"), text(row, "state"))).collect()
}

async fn show(machine: &Machine, name: &str) -> Value {
    machine.0.json(&["intents", "show", name]).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_laptop_names_the_lab_that_runs_its_workload_even_after_a_restart() {
    let sandbox = support::sandbox();
    let [bio, _chem, laptop] = campus(&sandbox).await;
    let file = page(&sandbox, "page");
    laptop.serves(&["submit", "--wait", "--where", "domain=bio", file.to_str().unwrap()], "page", "").await;
    assert!(laptop.run(&["intents", "show", "page"]).await.contains("was placed on bio"));
    assert!(laptop.run(&["explain", "page"]).await.contains("runs on bio"));
    until(async || laptop.0.json(&["usage"]).await.unwrap()[0]["partner"] == "bio").await;

    laptop.run(&["node", "stop"]).await;
    laptop.run(&["node", "start"]).await;
    until(async || show(&laptop, "page").await["phase"] == "Running").await;
    let replica = &show(&laptop, "page").await["workloads"][0];
    assert_eq!(replica["node"], bio.status().await["id"]);
    assert_eq!(laptop.0.json(&["ps"]).await.unwrap()[0]["provider"], "bio");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_laptop_shows_partners_loans_and_machines_as_its_server_does() {
    let sandbox = support::sandbox();
    let [bio, chem, laptop] = campus(&sandbox).await;
    assert!(laptop.run(&["partner", "list"]).await.contains("1 of 1"));
    assert_eq!(laptop.run(&["loans"]).await, chem.run(&["loans"]).await);
    assert_eq!(laptop.run(&["pool"]).await.lines().nth(2), chem.run(&["pool"]).await.lines().nth(2));
    let borrowed = laptop.0.json(&["machines"]).await.unwrap()[1].clone();
    assert_eq!((&borrowed["total"]["cpu"], &borrowed["name"]), (&json!("1"), &Value::Null), "{borrowed}");

    bio.run(&["lend", "--hours", "Mon-Sun (Europe/Rome)"]).await;
    bio.run(&["lend", "--pause"]).await;
    until(async || machines(&laptop).await == ["chem available", "bio paused"]).await;
    assert!(laptop.run(&["machines"]).await.contains("Mon-Sun (Europe/Rome)"));
    bio.run(&["node", "stop"]).await;
    until(async || machines(&laptop).await == ["chem available", "bio offline"]).await;

    let share = laptop.0.command(&["library", "share", "notes", "--partner", "bio"]).await.unwrap();
    refused(&share, 1, &["publish and share the item on"]);
    refused(&laptop.0.command(&["pool", "leave", "--yes"]).await.unwrap(), 1, &["run this command on"]);
    refused(&laptop.0.command(&["pool", "create", "other"]).await.unwrap(), 1, &["run this command on"]);
    assert_eq!(laptop.0.json(&["flavours"]).await.unwrap(), json!([]));

    chem.run(&["node", "stop"]).await;
    until(async || machines(&laptop).await == ["chem offline"]).await;
    assert!(laptop.run(&["loans"]).await.contains("isn't connected"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lab_knows_its_name_in_the_pool_and_a_wrong_name_fails_at_once() {
    let sandbox = support::sandbox();
    let [_bio, chem, laptop] = campus(&sandbox).await;
    let file = page(&sandbox, "page");
    let file = file.to_str().unwrap();
    let typo = laptop.0.command(&["submit", "--where", "domain=boi", file]).await.unwrap();
    refused(&typo, 1, &["no domain called 'boi'", "chem (your own), bio"]);

    laptop.serves(&["submit", "--wait", "--where", "domain=bio", file], "page", "").await;
    refused(&laptop.0.command(&["move", "page", "--to", "chme"]).await.unwrap(), 1, &["chem (your own), bio"]);
    laptop.run(&["move", "page", "--to", "chem"]).await;
    assert_eq!(show(&laptop, "page").await["workloads"][0]["node"], chem.status().await["id"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_avoids_its_lab_by_the_name_in_the_pool_while_the_server_is_off() {
    let sandbox = support::sandbox();
    let [_bio, chem, _laptop] = campus(&sandbox).await;
    let desktop = Machine::new(&sandbox, "desktop");
    let token = chem.run(&["domain", "invite"]).await;
    desktop.run(&[&["join", &token, "--offer"][..], &LOOPBACK].concat()).await;
    until(async || machines(&desktop).await.contains(&"bio available".to_owned())).await;
    chem.run(&["node", "stop"]).await;
    desktop.run(&["node", "stop"]).await;
    desktop.run(&["node", "start"]).await;

    let away = support::without_wait(page(&sandbox, "away"));
    let away = away.to_str().unwrap();
    desktop.0.command(&["submit", "--where", "domain not in (chem)", away]).await.unwrap();
    until(async || matches!(text(&show(&desktop, "away").await, "phase"), "Failed" | "Running")).await;
    assert_eq!(show(&desktop, "away").await["phase"], "Failed");

    let file = page(&sandbox, "page");
    let file = file.to_str().unwrap();
    let unknown = desktop.0.command(&["submit", "--where", "domain not in (chme)", file]).await.unwrap();
    refused(&unknown, 1, &["knows no lab called 'chme'", "chem (your own), bio"]);
    desktop.serves(&["submit", "--wait", "--where", "domain=chem", file], "page", "").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn labs_remove_another_by_a_vote_and_leave_after_a_question() {
    let sandbox = support::sandbox();
    let [bio, chem, laptop] = campus(&sandbox).await;
    let astro = Machine::new(&sandbox, "astro");
    astro.first(&["join", &bio.run(&["pool", "invite", "astro"]).await, "--lend"]).await;
    until(async || laptop.run(&["status"]).await.contains("pool campus: chem (yours), astro, bio")).await;

    refused(&bio.0.command(&["pool", "remove", "astor", "--yes"]).await.unwrap(), 1, &["choose from astro, chem"]);
    assert!(bio.run(&["pool", "remove", "astro", "--yes"]).await.starts_with("voted to remove astro"));
    until(async || chem.run(&["status"]).await.contains("to agree, run `tombolo pool remove astro`")).await;
    chem.run(&["pool", "remove", "astro", "--yes"]).await;
    until(async || laptop.run(&["status"]).await.contains("astro left pool campus")).await;
    let file = page(&sandbox, "page");
    let too_late = laptop.0.command(&["submit", "--where", "astro", file.to_str().unwrap()]).await.unwrap();
    refused(&too_late, 1, &["'astro' is no longer in a pool", "choose from chem (your own), bio"]);
    until(async || astro.run(&["status"]).await.contains("campus (left)")).await;

    let unconfirmed = chem.0.command(&["pool", "leave"]).await.unwrap();
    refused(&unconfirmed, 1, &["--yes"]);
    assert!(unconfirmed.stderr.contains("stops your lab's workloads"), "{unconfirmed:?}");
    assert_eq!(chem.run(&["pool", "leave", "--yes"]).await.trim(), "left pool campus");
    until(async || bio.run(&["status"]).await.contains("chem left pool campus")).await;
    until(async || machines(&laptop).await == ["chem-srv available"]).await;
    assert!(laptop.run(&["status"]).await.contains("campus (left)"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_script_offers_a_member_only_with_the_option_and_may_add_it_later() {
    let sandbox = support::sandbox();
    let [lab, laptop] = ["lab", "laptop"].map(|name| Machine::new(&sandbox, name));
    lab.first(&["lend"]).await;
    let token = lab.run(&["domain", "invite", "--user", "ana"]).await;
    let offers = async || support::rows(&laptop.0.json(&["flavours"]).await.unwrap()).len();

    let (joined, _) = laptop.first(&["join", &token]).await;
    assert!(joined.contains("repeat this command with --offer"), "{joined}");
    assert_eq!(offers().await, 0);
    laptop.run(&["join", &token, "--offer"]).await;
    assert_eq!(offers().await, 1);
}
