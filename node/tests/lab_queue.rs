//! A member sees its lab's queue and figures, and the administrator cleans up by user, state and age.

use serde_json::{Value, json};
use tombolo::sandbox::{Node, Sandbox};

use crate::{
    lab_route::{lab, laptop_of_ana},
    support::{self, page, refused, rows, running, submit, text},
    users::User,
};

/// More cores than the lab has, so that a job keeps waiting.
const TOO_LARGE: [&str; 2] = ["--cpu", "999"];

pub(crate) async fn start_job(sandbox: &Sandbox, node: &Node, name: &str, options: &[&str]) {
    // This writes the component.
    page(sandbox, "unused");
    let component = sandbox.path().join("batch.wasm");
    let run = ["job", "run", "--detach", "--memory", "64Mi", "--name", name];
    node.expect(&[&run[..], options, &[component.to_str().unwrap()]].concat()).await.unwrap();
}

async fn listed_jobs(node: &Node, filter: &[&str]) -> Vec<String> {
    let jobs = node.json(&[&["job", "list"], filter].concat()).await.unwrap();
    rows(&jobs).iter().map(|job| text(job, "name").to_owned()).collect()
}

fn row_of<'a>(table: &'a Value, field: &str, value: &str) -> &'a Value {
    let matching: Vec<_> = rows(table).iter().filter(|row| row[field] == value).collect();
    assert_eq!(matching.len(), 1, "{field} = {value}: {table:#}");
    matching[0]
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_sees_who_holds_the_machines_but_nothing_private() {
    let sandbox = support::sandbox();
    let lab = lab(&sandbox, "").await;
    let ben = User::new(&lab, "ben").await;
    running(&lab, &ben.submit(&sandbox).await.unwrap()).await;
    let laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    start_job(&sandbox, &laptop, "large", &TOO_LARGE).await;
    running(&laptop, &submit(&laptop, &page(&sandbox, "thesis")).await).await;

    let has_position = |queue: &Value| rows(queue).iter().any(|row| row["position"]["number"] == 1);
    let queue = laptop.until("/v1/queue", has_position).await.unwrap();
    assert_eq!(rows(&queue).len(), 3, "{queue:#}");
    let his = row_of(&queue, "user", "ben");
    assert!(his["name"].is_null());
    assert_eq!(his["own"], false);
    assert_eq!(his["reserved"]["cpu"], "500m");
    assert_eq!(rows(&his["machines"]).len(), 1);
    let waiting = row_of(&queue, "name", "large");
    assert_eq!(waiting["own"], true);
    assert_eq!(waiting["waitingTasks"], 1);
    assert_eq!(waiting["requested"]["cpu"], "999");
    assert!(row_of(&queue, "name", "thesis")["managedBy"].is_string());
    assert!(laptop.expect(&["queue"]).await.unwrap().contains("ana (you)"));

    // Ben sees the capacity that her laptop holds, too.
    let (_, seen_by_ben) = ben.call("get", "/v1/queue", json!({})).await;
    assert_eq!(rows(&seen_by_ben).iter().filter(|row| row["user"] == "ana").count(), 2, "{seen_by_ben:#}");
    for private in ["large", "thesis", "GREETING"] {
        assert!(!seen_by_ben.to_string().contains(private), "{seen_by_ben:#}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_counts_its_own_work_and_that_at_the_lab_once() {
    let sandbox = support::sandbox();
    let lab = lab(&sandbox, "").await;
    for user in ["ana", "ben"] {
        running(&lab, &User::new(&lab, user).await.submit(&sandbox).await.unwrap()).await;
    }
    let laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    running(&laptop, &submit(&laptop, &page(&sandbox, "thesis")).await).await;

    let users = laptop.json(&["user", "list"]).await.unwrap();
    assert_eq!(row_of(&users, "name", "ana")["used"]["cpu"], "1");
    assert_eq!(row_of(&users, "name", "ana")["intents"], 2);
    assert_eq!(row_of(&users, "name", "ben")["used"]["cpu"], "500m");

    // The lab's node has also lent to the laptop, which counts that as borrowed.
    let usage = laptop.until("/v1/usage?by=user", |usage| rows(usage).len() >= 2).await.unwrap();
    assert_eq!(rows(&usage).len(), 2, "{usage:#}");
    assert_eq!(row_of(&usage, "direction", "own")["user"], "ana");
    row_of(&usage, "direction", "borrowed");
    assert_eq!(laptop.json(&["usage", "--user", "ben"]).await.unwrap(), json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_says_that_it_cannot_reach_the_lab() {
    let sandbox = support::sandbox();
    let mut lab = lab(&sandbox, "").await;
    let laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    start_job(&sandbox, &laptop, "large", &TOO_LARGE).await;
    let status = laptop.json(&["status"]).await.unwrap();
    assert_eq!(status[0]["lab"]["waiting"], 1);

    lab.stop().await.unwrap();
    for command in [&["queue"][..], &["usage"], &["user", "list"]] {
        refused(&laptop.command(command).await.unwrap(), 1, &["cannot reach", "--here"]);
        laptop.expect(&[command, &["--here"]].concat()).await.unwrap();
    }
    assert!(laptop.expect(&["status"]).await.unwrap().contains("your lab's figures are missing"));
}

#[tokio::test(flavor = "multi_thread")]
async fn delete_only_takes_what_job_list_shows_and_asks_first() {
    let sandbox = support::sandbox();
    let lab = lab(&sandbox, "").await;
    let laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    start_job(&sandbox, &laptop, "done", &[]).await;
    laptop.expect(&["job", "wait", "done"]).await.unwrap();
    start_job(&sandbox, &laptop, "large", &TOO_LARGE).await;

    assert_eq!(listed_jobs(&lab, &["--state", "ended", "--user", "ana", "--since", "1d"]).await, ["done"]);
    assert_eq!(listed_jobs(&lab, &["--state", "waiting,running"]).await, ["large"]);
    assert!(listed_jobs(&lab, &["--user", "ben"]).await.is_empty());
    assert!(listed_jobs(&lab, &["--older-than", "1d"]).await.is_empty());

    let unconfirmed = lab.command(&["delete", "--state", "ended", "--delete-data"]).await.unwrap();
    refused(&unconfirmed, 1, &["nothing was deleted", "--yes"]);
    assert!(unconfirmed.stderr.contains("done@ana"), "{unconfirmed:?}");
    for wrong in [&["delete"][..], &["delete", "--yes"], &["delete", "large@ana", "--user", "ana"]] {
        assert_eq!(lab.command(wrong).await.unwrap().code, Some(2), "{wrong:?}");
    }
    lab.expect(&["delete", "--older-than", "1d", "--yes"]).await.unwrap();
    assert_eq!(listed_jobs(&lab, &["--state", "ended"]).await, ["done"]);

    lab.expect(&["delete", "--state", "ended", "--delete-data", "--yes", "--wait"]).await.unwrap();
    assert_eq!(listed_jobs(&lab, &["--state", "ended,waiting"]).await, ["large"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_user_has_no_access_and_the_named_command_deletes_the_rest() {
    let sandbox = support::sandbox();
    let lab = lab(&sandbox, "").await;
    let ana = User::new(&lab, "ana").await;
    let ben = User::new(&lab, "ben").await;
    let hers = ana.submit(&sandbox).await.unwrap();
    let his = ben.submit(&sandbox).await.unwrap();
    let laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    lab.expect(&["domain", "invite", "--user", "ana"]).await.unwrap();
    lab.expect(&["user", "limit", "ana", "--cpu", "2"]).await.unwrap();
    assert!(ben.run(&["user", "remove", "ana"]).await.is_err());
    refused(&laptop.command(&["user", "remove", "ana"]).await.unwrap(), 1, &["on your lab's node"]);

    let said = lab.expect(&["user", "remove", "ana"]).await.unwrap();
    assert!(said.starts_with("removed ana: 1 node, 1 token, 1 invitation, the limit\n"), "{said}");
    assert!(said.contains("app@ana"), "{said}");
    assert!(said.contains("tombolo delete --user ana --delete-data"), "{said}");
    assert!(ana.run(&["queue"]).await.is_err());
    assert_ne!(laptop.get("/v1/lab").await.unwrap()["state"], "ready");
    running(&lab, &hers).await;

    lab.expect(&["delete", "--user", "ana", "--delete-data", "--yes", "--wait"]).await.unwrap();
    running(&lab, &his).await;
    assert_eq!(rows(&lab.json(&["user", "list"]).await.unwrap()).len(), 1);
    refused(&lab.command(&["user", "remove", "ana"]).await.unwrap(), 1, &["there is no user 'ana'"]);
}
