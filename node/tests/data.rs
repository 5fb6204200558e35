//! Data of persistent volumes, which outlives contracts. Without a container engine, these tests only say so.

use std::fs;

use serde_json::Value;

use crate::{
    containers::{SETTINGS, container_offer, create_image, leftovers},
    support::{FAST, Pair, ask_until, fetch, rows, running, submit},
};

const NOTES: &str = include_str!("data/notes.yaml");

/// Creates two nodes, and submits an application whose page is in a volume at the provider; `None` without an engine.
async fn notes() -> Option<(Pair, String, String)> {
    if !create_image() {
        return None;
    }
    let offer = container_offer("2", 8).replace("memory = \"1Gi\"", "memory = \"1Gi\", storage = \"1Gi\"");
    let pair = Pair::new(&offer, &FAST.replace("[vfabric]\n", SETTINGS)).await;
    let file = pair.sandbox.path().join("notes.yaml");
    fs::write(&file, NOTES).unwrap();
    let id = submit(&pair.borrower, &file).await;
    let page = fetch(&running(&pair.borrower, &id).await).await.unwrap();
    assert!(page.starts_with("written "), "{page}");
    Some((pair, id, page))
}

fn is_kept(allocations: &Value) -> bool {
    rows(allocations).iter().any(|row| row["status"] == "Kept")
}

#[tokio::test(flavor = "multi_thread")]
async fn data_outlives_the_absence_of_its_borrower_and_restarts_of_its_provider() {
    let Some((mut pair, id, page)) = notes().await else { return };
    pair.borrower.suspend().await.unwrap();
    // The provider no longer has a task for the pod when the contract ends.
    for _ in 0..2 {
        pair.provider.kill().await.unwrap();
        pair.provider.start().await.unwrap();
        pair.provider.until("/v1/allocations", is_kept).await.unwrap();
    }
    pair.borrower.resume();
    let is_back = |intent: &Value| intent["phase"] == "Running" && intent["workloads"][0]["silent"].is_null();
    let found = ask_until(|| async { fetch(&pair.borrower.follow(&id, is_back).await.unwrap()).await.ok() }).await;
    assert_eq!(found, page);
    pair.borrower.expect(&["delete", &id, "--delete-data", "--wait"]).await.unwrap();
    pair.provider
        .until("/v1/allocations", |all| leftovers(pair.provider.id()).is_empty() && !is_kept(all))
        .await
        .unwrap();
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_data_can_be_restored_or_removed_by_both_sides() {
    let Some((pair, id, page)) = notes().await else { return };
    let deleted = pair.borrower.json(&["delete", &id, "--wait"]).await.unwrap();
    assert_eq!(deleted["kept"][0]["workload"], "notes", "{deleted}");
    pair.provider.until("/v1/allocations", is_kept).await.unwrap();
    pair.borrower.expect(&["intents", "restore", &id]).await.unwrap();
    assert_eq!(fetch(&running(&pair.borrower, &id).await).await.unwrap(), page);

    // Another one starts empty.
    pair.borrower.expect(&["delete", &id, "--wait"]).await.unwrap();
    let file = pair.sandbox.path().join("notes.yaml");
    let other = submit(&pair.borrower, &file).await;
    assert_ne!(fetch(&running(&pair.borrower, &other).await).await.unwrap(), page);

    // The provider's operator has a command, too.
    let kept = pair.provider.until("/v1/allocations", is_kept).await.unwrap();
    let kept = rows(&kept).iter().find(|row| row["status"] == "Kept").unwrap()["id"].as_str().unwrap().to_owned();
    let refused = pair.provider.command(&["release", &kept]).await.unwrap();
    assert!(refused.stderr.contains("--delete-data"), "{refused:?}");
    let token = pair.provider.expect(&["token", "create", "intern", "--scope", "operate"]).await.unwrap();
    let call = reqwest::Client::new().post(format!("{}/v1/release", pair.provider.api().unwrap()));
    let call = call.bearer_auth(token.trim()).json(&serde_json::json!({ "id": kept, "deleteData": true }));
    assert_eq!(call.send().await.unwrap().status(), 403);
    pair.provider.expect(&["release", &kept, "--delete-data"]).await.unwrap();
    pair.provider.until("/v1/allocations", |all| !is_kept(all)).await.unwrap();
    pair.borrower.expect(&["delete", &other, "--delete-data", "--wait"]).await.unwrap();
    pair.provider.until("/v1/status", |_| leftovers(pair.provider.id()).is_empty()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn volume_is_only_overwritten_on_request_and_returns_from_its_archive_or_backup() {
    let Some((pair, id, page)) = notes().await else { return };
    let owner = &pair.borrower;
    let [archive, folder, copy] =
        ["a.tgz", "new", "copy"].map(|name| pair.sandbox.path().join(name).display().to_string());
    let stored = async || {
        owner.expect(&["cp", "notes:/data/index.html", &copy]).await.unwrap();
        fs::read_to_string(&copy).unwrap()
    };
    fs::create_dir(&folder).unwrap();
    fs::write(format!("{folder}/index.html"), "new").unwrap();
    owner.expect(&["volume", "export", "notes", &archive]).await.unwrap();

    let refusal = async || owner.command(&["volume", "import", "notes", &folder]).await.unwrap().stderr;
    assert!(refusal().await.contains("`tombolo stop notes notes`"));
    owner.expect(&["stop", "notes", "notes"]).await.unwrap();
    assert!(refusal().await.contains("--replace"));
    owner.expect(&["volume", "import", "notes", &folder, "--replace"]).await.unwrap();
    assert_eq!(stored().await, "new");

    owner.expect(&["volume", "backup", "notes"]).await.unwrap();
    owner.expect(&["volume", "import", "notes", &archive, "--replace"]).await.unwrap();
    assert_eq!(stored().await, page);
    owner.expect(&["volume", "restore", "notes", "1", "--replace"]).await.unwrap();
    assert_eq!(stored().await, "new");
    owner.expect(&["delete", &id, "--delete-data", "--wait"]).await.unwrap();
    pair.provider.until("/v1/status", |_| leftovers(pair.provider.id()).is_empty()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_service_keeps_its_volume_also_through_versions_that_end() {
    if !create_image() {
        return;
    }
    let offer = container_offer("2", 8).replace("architecture", "storage = \"1Gi\", architecture");
    let pair = Pair::new(&offer, SETTINGS).await;
    let file = pair.sandbox.path().join("diary/compose.yaml");
    fs::create_dir(file.parent().unwrap()).unwrap();
    let change = async |word: &str| {
        fs::write(&file, include_str!("data/compose.yaml").replace("first", word)).unwrap();
        submit(&pair.borrower, &file).await
    };
    let id = change("first").await;
    // The container runs before its program listens.
    let page = async |id: &str| ask_until(|| async { fetch(&running(&pair.borrower, id).await).await.ok() }).await;
    assert_eq!(page(&id).await, "first\n");
    assert_eq!(change("second").await, id);
    assert_eq!(page(&id).await, "first\nsecond\n");

    change("quit").await;
    pair.borrower.follow(&id, |intent| intent["phase"] == "Succeeded").await.unwrap();
    let id = change("third").await;
    assert_eq!(page(&id).await, "first\nsecond\nthird\n");
    pair.borrower.expect(&["delete", &id, "--delete-data", "--wait"]).await.unwrap();
    assert_eq!(leftovers(pair.provider.id()), "");
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn submit_names_the_period_that_a_provider_has_set() {
    if !create_image() {
        return;
    }
    let offer = container_offer("2", 8).replace("memory = \"1Gi\"", "memory = \"1Gi\", storage = \"1Gi\"");
    let pair = Pair::new(&offer, &format!("{SETTINGS}[rear]\nkeep-data = \"3d\"\n")).await;
    let file = pair.sandbox.path().join("notes.yaml");
    fs::write(&file, NOTES).unwrap();
    let submitted = pair.borrower.command(&["submit", file.to_str().unwrap()]).await.unwrap();
    assert!(submitted.stderr.contains("deletes a workload's data 3d after"), "{submitted:?}");
    pair.borrower.expect(&["delete", "notes", "--delete-data", "--wait"]).await.unwrap();
}
