//! The limit of a loan: how it changes, and what its storage covers.

use serde_json::json;

use super::Machine;
use crate::{
    containers::{create_image, docker, import, leftovers},
    support::{self, ask_until, refused, text},
};

#[tokio::test(flavor = "multi_thread")]
async fn each_option_changes_one_amount_and_a_whole_limit_names_what_it_lifts() {
    let sandbox = support::sandbox();
    let [ben, mira] = ["ben", "mira"].map(|name| Machine::new(&sandbox, name));
    let (_, terms) = ben.first(&["lend", "--to", "mira", "--cpu", "9000", "--memory", "1Gi"]).await;
    assert!(["gpu ", "storage ", "pods ", "offers only cpu"].iter().all(|part| terms.contains(part)), "{terms}");
    mira.first(&["join", &ben.run(&["lend", "--cpu", "1"]).await]).await;
    let limit =
        async |args: &[&str]| ben.0.json(&[&["lend", "--to", "mira"], args].concat()).await.unwrap()["limit"].clone();
    assert_eq!(limit(&["--gpu", "0"]).await, json!({ "cpu": "1", "memory": "1Gi", "gpu": "0" }));
    ben.run(&["lend", "--stop"]).await;
    assert_eq!(limit(&["--cpu", "unlimited"]).await, json!({ "memory": "1Gi", "gpu": "0" }));
    assert_eq!(limit(&["--storage", "all"]).await, json!({ "memory": "1Gi", "gpu": "0" }));
    let replaced = ben.0.command(&["lend", "--limit", "gpu=1"]).await.unwrap();
    assert!(replaced.stderr.contains("removes the limit of memory 1Gi\n"), "{replaced:?}");
    assert_eq!(limit(&[]).await, json!({ "gpu": "1" }));
}

#[tokio::test(flavor = "multi_thread")]
async fn every_command_refuses_amounts_that_cannot_have_been_meant() {
    let sandbox = support::sandbox();
    let node = sandbox.node("none");
    for (command, suggestion) in [
        ("lend --memory 8", "8Gi"),
        ("lend --limit storage=512", "512Mi"),
        ("submit --image a --gpu 0.5", "write 1"),
        ("job run --cpu 4Gi true", "whole cores"),
        ("job retry a --disk 20", "20Gi"),
        ("reserve a --memory 8", "8Gi"),
        ("reserve a --gpu 24Gi", "number of GPUs"),
        ("submit --image a --memory 8B", "8Gi"),
        ("volume resize a 20", "20Gi"),
    ] {
        let output = node.command(&command.split(' ').collect::<Vec<_>>()).await.unwrap();
        assert!(output.code != Some(0), "{command}: {output:?}");
        assert!(output.stderr.contains(suggestion), "{command}: {output:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn storage_limit_on_a_member_covers_images_and_files_and_deletes_nothing() {
    if !create_image() {
        return;
    }
    let sandbox = support::sandbox();
    let [head, member, mira] = ["head", "member", "mira"].map(|name| Machine::with_engine(&sandbox, name));
    head.first(&["lend"]).await;
    member.first(&["join", &head.run(&["domain", "invite"]).await, "--offer"]).await;
    refused(&member.0.command(&["lend", "--storage", "1Mi"]).await.unwrap(), 1, &["--storage 1Mi`"]);
    let id = text(&member.status().await, "id").to_owned();
    let lend = async |storage| head.run(&["lend", "--node", &id, "--to", "mira", "--storage", storage]).await;
    mira.first(&["join", &lend("10Mi").await]).await;

    let image = "tombolo-limited:1";
    import(image, &"0".repeat(20 << 20));
    let archive = sandbox.path().join("limited.tar");
    let archive = archive.to_str().unwrap();
    docker(&["save", "--output", archive, image]).unwrap();
    docker(&["rmi", image]);
    let script =
        "[ -e /file ] && echo still there; busybox dd if=/dev/zero of=/file bs=1M count=0 seek=90; busybox sleep 3600";
    let submit = async |name| {
        let options = ["submit", "--detach", "--name", name, "--image", archive, "--cpu", "100m", "--memory", "64Mi"];
        mira.run(&[&options[..], &["--restart", "on-failure", "--", "/bin/sh", "-c", script]].concat()).await
    };
    let says = async |args: &[&str], words: &str| {
        ask_until(|| async { mira.0.command(args).await.unwrap().stdout.contains(words).then_some(()) }).await;
    };
    submit("large").await;
    says(&["intents", "show", "large"], "your storage limit is 10Mi").await;
    mira.run(&["delete", "large", "--wait", "--delete-data"]).await;

    lend("100Mi").await;
    submit("writer").await;
    says(&["intents", "show", "writer"], "your storage limit is 100Mi").await;
    lend("200Mi").await;
    says(&["logs", "writer"], "still there").await;
    mira.run(&["delete", "writer", "--wait", "--delete-data"]).await;
    ask_until(|| async { leftovers(&id).is_empty().then_some(()) }).await;
    // The next run would take the image for the machine's own.
    let images = docker(&["images", "--format", "{{.Repository}}:{{.Tag}}"]).unwrap();
    for image in images.lines().filter(|line| line.starts_with("library.internal/") && line.contains("limited")) {
        docker(&["rmi", image]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn limit_below_the_current_use_gets_a_warning() {
    let sandbox = support::sandbox();
    let [ben, _mira] = super::loan_with_a_page(&sandbox).await;
    let terms = ben.0.command(&["lend", "--cpu", "1m", "--memory", "4Gi"]).await.unwrap().stderr;
    assert!(terms.contains("over the limit on cpu"), "{terms}");
    assert!(!terms.contains("over the limit on memory"), "{terms}");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_command_warns_of_cores_that_look_like_thousandths() {
    let sandbox = support::sandbox();
    let node = sandbox.node("none");
    let warns = async |command: &str| {
        node.command(&command.split(' ').collect::<Vec<_>>()).await.unwrap().stderr.matches("write 500m").count()
    };
    for command in
        ["submit --image a --cpu 500", "job run --cpu 500 true", "reserve a --cpu 500", "user limit a --cpu 500"]
    {
        assert_eq!(warns(command).await, 1, "{command}");
    }
    assert_eq!(warns("submit --image a --cpu 500m").await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn lend_says_when_it_replaces_an_invitation() {
    let sandbox = support::sandbox();
    let ben = Machine::new(&sandbox, "ben");
    let (_, first) = ben.first(&["lend", "--cpu", "1"]).await;
    let second = ben.0.command(&["lend"]).await.unwrap().stderr;
    assert!(!first.contains("no longer works"), "{first} {second}");
    assert!(second.contains("no longer works"), "{first} {second}");
}

#[tokio::test(flavor = "multi_thread")]
async fn new_terms_keep_the_invitation_that_was_sent() {
    let sandbox = support::sandbox();
    let [ben, mira] = ["ben", "mira"].map(|name| Machine::new(&sandbox, name));
    let (sent, _) = ben.first(&["lend", "--to", "mira", "--cpu", "1"]).await;
    for [option, value] in [["--cpu", "700m"], ["--notice", "5m"], ["--price", "$0,50/h"]] {
        let notes = ben.0.command(&["lend", "--to", "mira", option, value]).await.unwrap().stderr;
        assert!(notes.contains("the earlier invitation still works"), "{notes}");
    }
    let (joined, _) = mira.first(&["join", &sent]).await;
    assert!(joined.contains("0.5 USD/hour"), "{joined}");
    assert_eq!(ben.0.json(&["lend"]).await.unwrap()["limit"]["cpu"], "700m");
}

#[tokio::test(flavor = "multi_thread")]
async fn loans_tell_stored_data_from_reserved_storage() {
    let sandbox = support::sandbox();
    let [ben, mira] = super::loan_with_a_page(&sandbox).await;
    ben.run(&["lend", "--storage", "1Gi"]).await;
    let spec =
        "  workloads: [{ name: web, wasm: ./hello.wasm, resources: { cpu: 100m, memory: 64Mi, storage: 500Mi } }]\n";
    mira.run(&["submit", "--wait", support::intent(&sandbox, "large", spec).to_str().unwrap()]).await;
    let listed = ben.run(&["loans"]).await;
    assert!(listed.contains("/1Gi"), "{listed}");
    assert!(listed.contains("mira is only using 0"), "{listed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn first_loan_through_the_api_has_the_default_notice() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain_as("ben", "beta", "supernode", "").await.unwrap();
    node.client().unwrap().post("/v1/loans", &json!({ "to": "mira" })).await.unwrap();
    assert_eq!(node.json(&["status"]).await.unwrap()[0]["lending"]["notice"], "2m");
}

#[tokio::test(flavor = "multi_thread")]
async fn both_sides_see_the_price_of_a_loan() {
    let sandbox = support::sandbox();
    let [ben, mira] = ["ben", "mira"].map(|name| Machine::new(&sandbox, name));
    let (token, _) = ben.first(&["lend", "--to", "mira", "--price", "50EUR/h"]).await;
    mira.first(&["join", &token]).await;
    for side in [&ben, &mira] {
        super::until(async || side.run(&["loans"]).await.contains("costs 50 EUR/hour")).await;
    }
}
