//! Repairs of a loan between real nodes.

use super::{Machine, until};
use crate::{
    containers::{create_image, docker, import, leftovers},
    support::{self, refused, text},
};

#[tokio::test(flavor = "multi_thread")]
async fn a_provider_without_an_address_joins_by_the_borrowers_reply() {
    let sandbox = support::sandbox();
    let [ben, mira] = ["ben", "mira"].map(|name| Machine::new(&sandbox, name));
    let (token, _) = ben.first(&["lend", "--to", "mira", "--cpu", "1"]).await;
    ben.run(&["node", "stop"]).await;
    let failed = mira.0.command(&[&["join", &token][..], &super::LOOPBACK].concat()).await.unwrap();
    refused(&failed, 1, &["cannot reach ben at 127.0.0.1:"]);
    let reply = failed.stderr.split_whitespace().find(|word| word.starts_with("tombolo-partner-")).unwrap();

    ben.0.configure("listen = []").unwrap();
    ben.run(&["node", "start"]).await;
    assert!(ben.run(&["join", reply]).await.contains("mira, which has now joined"));
    until(async || mira.0.json(&["loans"]).await.unwrap()[0]["limit"]["cpu"] == "1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_borrower_finds_its_provider_again_by_a_new_line() {
    let sandbox = support::sandbox();
    let [ben, mira] = ["ben", "mira"].map(|name| Machine::new(&sandbox, name));
    mira.first(&["join", &ben.first(&["lend", "--to", "mira"]).await.0]).await;
    // Mira only dials out, as behind a router, and Ben moves.
    for (machine, listen) in [(&mira, "[]"), (&ben, "[\"/ip4/127.0.0.2/tcp/0\"]")] {
        machine.run(&["node", "stop"]).await;
        machine.0.configure(&format!("listen = {listen}")).unwrap();
    }
    let joined = mira.run(&["join", &ben.run(&["lend", "--to", "mira"]).await]).await;
    assert!(joined.contains("ben, which is connected again"), "{joined}");
    mira.run(&["partner", "ping", "ben"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_laptop_gets_the_limit_and_the_data_of_a_stolen_one() {
    if !create_image() {
        return;
    }
    let sandbox = support::sandbox();
    let [ben, stolen, new] = ["ben", "stolen", "new"].map(|name| Machine::with_engine(&sandbox, name));
    let image = "tombolo-lent-heir:1";
    import(image, "page");
    stolen.first(&["join", &ben.first(&["lend", "--to", "mira", "--cpu", "1"]).await.0]).await;
    ben.0.configure(&format!("[runtime]\nshared-images = [\"{image}\"]")).unwrap();
    ben.run(&["lend"]).await;
    let file = sandbox.path().join("compose.yaml");
    let compose = format!(
        "name: shop\nservices:\n  db:\n    image: {image}\n    command: [busybox, httpd, -f]\n    cpus: 0.1\n    mem_limit: 32m\n    \
         volumes: ['data:/data']\nvolumes:\n  data:\n"
    );
    std::fs::write(&file, compose).unwrap();
    let submit = ["submit", "--wait", file.to_str().unwrap()];
    let exec = |command: &'static str| ["exec", "shop", "--", "busybox", "sh", "-c", command];
    stolen.run(&submit).await;
    stolen.run(&exec("echo rows >/data/table")).await;

    let token = ben.run(&["lend", "--to", "mira", "--replace"]).await;
    until(async || ben.active_contracts().await.is_empty()).await;
    refused(&stolen.0.command(&["join", &token]).await.unwrap(), 1, &["with a new key"]);
    let (joined, _) = new.first(&["join", &token]).await;
    assert!(joined.contains("cpu 1,"), "{joined}");
    new.run(&submit).await;
    assert_eq!(new.run(&exec("busybox cat /data/table")).await.trim(), "rows");

    new.run(&["delete", "--wait", "shop"]).await;
    new.run(&submit).await;
    assert_eq!(new.run(&exec("busybox ls /data")).await.trim(), "", "the data passes only once");
    ben.run(&["lend", "--stop", "--to", "mira", "--delete-data"]).await;
    let id = text(&ben.status().await, "id").to_owned();
    until(async || leftovers(&id).is_empty()).await;
    docker(&["rmi", image]);
}
