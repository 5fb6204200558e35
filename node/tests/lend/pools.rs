//! Pools of real nodes, and the receipts between their members.

use std::fs;

use serde_json::{Value, json};
use tombolo::sandbox::Sandbox;

use super::{Machine, until};
use crate::support::{self, page, refused, rows, text};

/// Ben founds a pool and lends nothing, Carla lends, and Mira only borrows.
async fn campus(sandbox: &Sandbox) -> [Machine; 3] {
    let [ben, carla, mira] = ["ben", "carla", "mira"].map(|name| Machine::new(sandbox, name));
    let (token, said) = ben.first(&["lend", "--pool", "campus", "--to", "carla", "--no-offer"]).await;
    assert!(said.contains("campus, newly created"), "{said}");
    assert!(said.contains("lends    nothing"), "{said}");
    let (_, said) = carla.first(&["join", &token, "--lend"]).await;
    assert!(said.contains("all members of pool campus"), "{said}");
    assert!(said.contains("--stop --pool campus"), "{said}");
    let (_, said) = mira.first(&["join", &ben.run(&["lend", "--pool", "campus", "--to", "mira"]).await]).await;
    assert!(said.contains("lends    nothing"), "{said}");
    [ben, carla, mira]
}

async fn loans(machine: &Machine) -> Vec<String> {
    let all = machine.0.json(&["loans"]).await.unwrap();
    rows(&all).iter().map(|row| ["direction", "partner", "state"].map(|field| text(row, field)).join(" ")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn members_trade_directly_until_the_loan_to_the_pool_ends() {
    let sandbox = support::sandbox();
    let [ben, carla, mira] = campus(&sandbox).await;
    until(async || loans(&mira).await == ["borrowed carla active"]).await;
    let typo = ben.0.command(&["lend", "--pool", "campsu", "--to", "dan"]).await.unwrap();
    refused(&typo, 1, &["it belongs to campus", "--yes"]);
    refused(&mira.0.command(&["lend", "--pool", "campus", "--to", "dan"]).await.unwrap(), 1, &["only ben"]);
    ben.run(&["node", "stop"]).await;

    let file = page(&sandbox, "page");
    mira.serves(&["submit", "--wait", file.to_str().unwrap()], "page", "").await;
    assert_eq!(carla.0.json(&["ps"]).await.unwrap()[0]["owner"], "mira");

    // Without a name, these commands mean the pool, and invite nobody.
    let lent = carla.0.json(&["lend", "--cpu", "1"]).await.unwrap();
    assert!(lent["isPool"] == true, "{lent}");
    assert!(lent["token"].is_null(), "{lent}");
    assert!(lent["limit"]["cpu"] == "1", "{lent}");
    refused(&carla.0.command(&["lend", "--stop", "--to", "mira"]).await.unwrap(), 1, &["--pool campus", "suspend"]);
    let ended = carla.run(&["lend", "--stop"]).await;
    assert!(ended.contains("ended the loan to pool campus, and 1 contract"), "{ended}");
    assert!(carla.active_contracts().await.is_empty());
    assert!(loans(&carla).await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_receipt_verifies_offline_unless_a_figure_was_changed() {
    let sandbox = support::sandbox();
    let [_ben, carla, mira] = campus(&sandbox).await;
    let file = page(&sandbox, "page");
    mira.serves(&["submit", "--wait", file.to_str().unwrap()], "page", "").await;
    let signed = async || carla.0.json(&["usage", "--receipts", "--partner", "mira"]).await.unwrap();
    until(async || signed().await[0]["agreed"]["lent"]["coreHours"].as_f64() > Some(0.0)).await;
    assert!(mira.run(&["usage", "--receipts"]).await.contains("borrowed"));

    let anybody = sandbox.node("anybody");
    let file = sandbox.path().join("receipts.json");
    let receipts = signed().await;
    let verify = async |content: &Value| {
        // As an editor on Windows would save it.
        fs::write(&file, format!("\u{feff}{content:#}").replace('\n', "\r\n")).unwrap();
        anybody.command(&["usage", "--verify", file.to_str().unwrap()]).await.unwrap()
    };
    let output = verify(&receipts).await;
    assert!(output.code == Some(0), "{output:?}");
    assert!(output.stdout.contains(") lent mira ("), "{output:?}");
    for (field, value) in [
        ("/0/agreed/lent/coreHours", Value::from(7)),
        ("/0/sides/1/counted/borrowed/gibHours", Value::from(7)),
        ("/0/sides/1/domain", Value::from("dan")),
        ("/0/month", Value::from("2020-01")),
    ] {
        let mut changed = receipts.clone();
        *changed.pointer_mut(field).unwrap() = value;
        refused(&verify(&changed).await, 1, &["receipt 1", "differ from those that were signed"]);
    }
    refused(&verify(&carla.0.json(&["usage"]).await.unwrap()).await, 1, &["no receipts", "--receipts"]);
}

async fn members(machine: &Machine) -> Value {
    let pool = machine.0.json(&["federation", "show", "campus"]).await.unwrap();
    let mut names: Vec<_> = rows(&pool["members"]).iter().map(|member| text(member, "domain").to_owned()).collect();
    names.sort();
    names.into()
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_node_leaves_its_pool_and_its_lab_can_return_under_its_name() {
    let sandbox = support::sandbox();
    let [ben, carla, mira] = campus(&sandbox).await;
    until(async || loans(&mira).await == ["borrowed carla active"]).await;
    mira.run(&["node", "remove", "--yes"]).await;
    until(async || members(&carla).await == json!(["ben", "carla"])).await;

    let invite = ["lend", "--pool", "campus", "--to", "mira"];
    assert!(ben.0.command(&invite).await.unwrap().stderr.contains("--replace"));
    mira.first(&["join", &ben.run(&[&invite[..], &["--replace"]].concat()).await]).await;
    until(async || loans(&carla).await.contains(&"lent mira active".to_owned())).await;
}
