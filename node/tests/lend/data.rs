//! How a provider stops the workloads of its borrowers, and finds and deletes their data.

use super::{Machine, until};
use crate::{
    containers::{create_image, docker, import, leftovers},
    support::{self, rows, text},
};

#[tokio::test(flavor = "multi_thread")]
async fn provider_deletes_the_data_of_one_workload_or_of_one_borrower() {
    if !create_image() {
        return;
    }
    let sandbox = support::sandbox();
    let [ben, mira, carla] = ["ben", "mira", "carla"].map(|name| Machine::with_engine(&sandbox, name));
    let image = "tombolo-lent-data:1";
    import(image, "page");
    mira.first(&["join", &ben.first(&["lend", "--to", "mira"]).await.0]).await;
    ben.0.configure(&format!("[runtime]\nshared-images = [\"{image}\"]")).unwrap();
    carla.first(&["join", &ben.run(&["lend", "--to", "carla"]).await]).await;
    for (owner, name) in [(&mira, "one"), (&mira, "two"), (&carla, "three")] {
        let submit = format!("submit --name {name} --image {image} --cpu 100m --memory 32Mi -- busybox httpd -f");
        owner.run(&submit.split(' ').collect::<Vec<_>>()).await;
    }

    let running = ben.0.json(&["ps"]).await.unwrap();
    let one = rows(&running).iter().find(|row| row["name"] == "one").unwrap();
    ben.run(&["release", text(one, "contract"), "--delete-data"]).await;
    let kept = ben.0.json(&["allocations", "--state", "kept"]).await.unwrap();
    assert!(rows(&kept).is_empty(), "{kept}");

    let stored = async || {
        let all = ben.0.json(&["ps", "--disk"]).await.unwrap();
        Vec::from_iter(rows(&all).iter().map(|row| ["owner", "name", "state"].map(|field| text(row, field)).join(" ")))
    };
    let ended = ben.run(&["lend", "--stop", "--to", "mira"]).await;
    assert!(ended.contains("--to mira --delete-data"), "{ended}");
    assert!(!ended.contains("allocation"), "{ended}");
    assert_eq!(stored().await, ["carla three active", "mira two kept"]);
    for incomplete in ["--stop", "--to=mira"] {
        assert_eq!(ben.0.command(&["lend", incomplete, "--delete-data"]).await.unwrap().code, Some(2));
    }
    ben.run(&["lend", "--stop", "--to", "mira", "--delete-data"]).await;
    assert_eq!(stored().await, ["carla three active"]);
    ben.run(&["lend", "--stop", "--to", "carla", "--delete-data"]).await;
    assert!(stored().await.is_empty());
    let id = text(&ben.status().await, "id").to_owned();
    until(async || leftovers(&id).is_empty()).await;
    docker(&["rmi", image]);
}

#[tokio::test(flavor = "multi_thread")]
async fn eviction_of_one_replica_is_named_after_its_service() {
    let sandbox = support::sandbox();
    let [ben, mira] = super::loan_with_a_page(&sandbox).await;
    mira.run(&["scale", "page", "2"]).await;
    until(async || rows(&ben.0.json(&["ps"]).await.unwrap()).len() == 2).await;
    let running = ben.0.json(&["ps"]).await.unwrap();
    let evicted = ben.0.json(&["evict", text(&running[1], "name")]).await.unwrap();
    assert!(text(&running[1], "name").ends_with("-2"), "{evicted}");
    assert!(!text(&evicted[0], "name").ends_with("-2"), "{evicted}");
    ben.run(&["evict", "--undo", text(&evicted[0], "name")]).await;
}
