//! A member's copy of its user's jobs at the lab's node: their names, their changes, and what a restore has lost.

use crate::{
    lab_queue::start_job,
    lab_route::{lab, laptop_of_ana},
    support::{self, page, refused, rows, submit, text},
};

/// More cores than the lab has, so that a job keeps waiting.
const TOO_LARGE: [&str; 2] = ["--cpu", "999"];

#[tokio::test(flavor = "multi_thread")]
async fn a_short_name_at_the_lab_is_no_prefix_of_a_local_id() {
    let sandbox = support::sandbox();
    let lab = lab(&sandbox, "").await;
    let laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    let name = loop {
        let id = submit(&laptop, &page(&sandbox, "local")).await;
        if id.starts_with(char::is_alphabetic) {
            break id[..1].to_owned();
        }
        laptop.expect(&["delete", "--wait", &id]).await.unwrap();
    };
    start_job(&sandbox, &laptop, &name, &TOO_LARGE).await;

    let job = laptop.get(&format!("/v1/intents/{name}")).await.unwrap();
    assert_eq!(job["name"], name);
    assert!(job["lab"].is_string());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_only_gets_the_jobs_that_have_changed() {
    let sandbox = support::sandbox();
    let lab = lab(&sandbox, "").await;
    let laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    start_job(&sandbox, &laptop, "old", &TOO_LARGE).await;
    laptop.expect(&["job", "stop", "old"]).await.unwrap();
    lab.follow("old@ana", |job| job["phase"] == "Failed").await.unwrap();

    // A late event may still reach the old job.
    loop {
        let whole = laptop.get("/lab/v1/lab/jobs").await.unwrap();
        assert_eq!(whole["whole"], true);
        assert_eq!(text(&whole["jobs"][0], "name"), "old");
        let next = format!("/lab/v1/lab/jobs?run={}&change={}", whole["run"], whole["change"]);
        let changes = laptop.get(&next).await.unwrap();
        assert_eq!(changes["whole"], false);
        if rows(&changes["jobs"]).is_empty() {
            break;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_that_a_restore_has_lost_stays_listed_until_it_is_deleted() {
    let sandbox = support::sandbox();
    let mut lab = lab(&sandbox, "").await;
    let mut laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    let backup = sandbox.path().join("backup").display().to_string();
    lab.expect(&["backup", &backup]).await.unwrap();
    start_job(&sandbox, &laptop, "train", &TOO_LARGE).await;
    laptop.stop().await.unwrap();

    lab.stop().await.unwrap();
    let dead = sandbox.path().join("dead");
    std::fs::rename(lab.dir(), &dead).unwrap();
    lab.expect(&["restore", &backup]).await.unwrap();
    // Its member knows it by this port.
    std::fs::copy(dead.join("listened"), lab.dir().join("listened")).unwrap();
    lab.start().await.unwrap();
    laptop.start().await.unwrap();

    laptop.until("/v1/intents", |jobs| jobs[0]["lost"] == true).await.unwrap();
    assert!(laptop.expect(&["job", "list"]).await.unwrap().contains("restored from an earlier backup"));
    let fetched = laptop.command(&["job", "fetch", "train"]).await.unwrap();
    refused(&fetched, 1, &["restored from an earlier backup"]);
    laptop.expect(&["delete", "train"]).await.unwrap();
    assert!(rows(&laptop.get("/v1/intents").await.unwrap()).is_empty());
}
