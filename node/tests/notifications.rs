//! A node passes the ends of jobs, and its own problems, to its operator's command.

use std::{fs, path::Path, time::Duration};

use serde_json::{Value, json};
use tombolo::sandbox::{Node, Sandbox};

use crate::{
    lab_route::{lab, laptop_of_ana},
    support::{self, ask_until, page, rows, text},
};

/// Appends each event to `events`, unless the file `broken` exists or the event is about the job `poison`.
const COMMAND: &str = r#"cd "$0"; event=$(cat); test -e broken && exit 7
case $event in *'"name":"poison"'*) exit 8;; esac
printf '%s\n' "$event" >>events"#;

/// Makes a task fail, and must never appear in an event.
const MISSING_INPUT: &str = "INPUT=/private-path";

fn settings(sandbox: &Sandbox, check_every: &str) -> String {
    let command = json!(["sh", "-c", COMMAND, sandbox.path()]);
    format!("[notify]\ncommand = {command}\ncheck-every = \"{check_every}\"\n")
}

/// Runs a job to its end, and returns whether it has succeeded.
async fn run_job(sandbox: &Sandbox, node: &Node, name: &str, options: &[&str]) -> bool {
    // This writes the component.
    page(sandbox, "unused");
    let mut command = node.program();
    command.current_dir(sandbox.path()).args(["job", "run", "--memory", "64Mi", "--name", name]);
    command.args(options).arg("batch.wasm").output().await.unwrap().status.success()
}

fn read_events(folder: &Path) -> Vec<Value> {
    let lines = fs::read_to_string(folder.join("events")).unwrap_or_default();
    // The command may be in the middle of the last line.
    lines.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}

/// Waits until the command has got this many events with a value at a JSON pointer, and returns all such events.
async fn events(sandbox: &Sandbox, pointer: &str, value: &str, count: usize) -> Vec<Value> {
    ask_until(move || async move {
        tokio::time::sleep(Duration::from_millis(50)).await;
        let mut found = read_events(sandbox.path());
        found.retain(|event| event.pointer(pointer).and_then(Value::as_str) == Some(value));
        (found.len() >= count).then_some(found)
    })
    .await
}

fn warns(status: &Value) -> bool {
    rows(&status[0]["warnings"]).iter().any(|warning| warning["kind"] == "notifications")
}

#[tokio::test(flavor = "multi_thread")]
async fn failure_of_a_deleted_job_outlasts_a_failing_command_and_a_crash() {
    let sandbox = support::sandbox();
    let broken = sandbox.path().join("broken");
    fs::write(&broken, "").unwrap();
    let mut lab = lab(&sandbox, &settings(&sandbox, "1h")).await;
    let mut laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    assert!(!run_job(&sandbox, &laptop, "sweep", &["--tasks", "2", "-e", MISSING_INPUT]).await);
    laptop.expect(&["delete", "--wait", "--delete-data", "sweep"]).await.unwrap();
    laptop.stop().await.unwrap();

    lab.until("/v1/status", warns).await.unwrap();
    let report = lab.command(&["doctor"]).await.unwrap().stdout;
    assert!(report.contains("`notify.command` failed"), "{report}");
    lab.kill().await.unwrap();
    fs::remove_file(&broken).unwrap();
    lab.start().await.unwrap();

    let event = events(&sandbox, "/job/name", "sweep", 1).await.remove(0);
    assert_eq!(event["type"], "job-ended");
    assert_eq!(event["job"]["user"], "ana");
    assert_eq!(event["job"]["outcome"], "failed");
    assert_eq!(event["job"]["tasks"], json!({ "count": 2, "succeeded": 0, "failed": 2 }));
    assert!(text(&event, "text").starts_with("job sweep@ana failed: "), "{event}");
    assert!(!event.to_string().contains("private-path"), "{event}");
    lab.until("/v1/status", |status| !warns(status)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn each_job_chooses_and_a_failing_event_holds_up_no_other() {
    let sandbox = support::sandbox();
    let node = lab(&sandbox, &settings(&sandbox, "1h")).await;
    assert!(run_job(&sandbox, &node, "poison", &["--notify", "end"]).await);
    assert!(run_job(&sandbox, &node, "plain", &[]).await);
    assert!(!run_job(&sandbox, &node, "muted", &["--notify", "never", "-e", MISSING_INPUT]).await);
    assert!(run_job(&sandbox, &node, "removed", &["--notify", "end", "--rm"]).await);
    assert_eq!(events(&sandbox, "/job/name", "removed", 1).await[0]["job"]["outcome"], "succeeded");
    assert_eq!(read_events(sandbox.path()).len(), 1);

    let mut rerun = node.program();
    rerun.current_dir(sandbox.path()).args(["job", "rerun", "--name", "again", "poison"]);
    let output = rerun.output().await.unwrap();
    assert!(output.status.success(), "{output:?}");
    events(&sandbox, "/job/name", "again", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn retried_job_causes_a_new_event() {
    let sandbox = support::sandbox();
    let node = lab(&sandbox, &settings(&sandbox, "1h")).await;
    assert!(!run_job(&sandbox, &node, "twice", &["-e", MISSING_INPUT]).await);
    node.program().current_dir(sandbox.path()).args(["job", "retry", "twice"]).output().await.unwrap();
    let both = events(&sandbox, "/job/name", "twice", 2).await;
    assert_ne!(both[0]["id"], both[1]["id"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn lab_without_a_command_refuses_a_request_and_never_announces_its_earlier_jobs() {
    let sandbox = support::sandbox();
    let mut lab = lab(&sandbox, "").await;
    let laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    assert!(!run_job(&sandbox, &laptop, "early", &["-e", MISSING_INPUT]).await);
    let component = sandbox.path().join("batch.wasm");
    let refused = laptop.command(&["job", "run", "--notify", "end", component.to_str().unwrap()]).await.unwrap();
    assert!(refused.stderr.contains("your lab's node can't send notifications"), "{refused:?}");
    assert_eq!(rows(&lab.get("/v1/intents").await.unwrap()).len(), 1);

    lab.stop().await.unwrap();
    lab.configure(&settings(&sandbox, "1h")).unwrap();
    lab.start().await.unwrap();
    assert!(!run_job(&sandbox, &lab, "late", &["-e", MISSING_INPUT]).await);
    events(&sandbox, "/job/name", "late", 1).await;
    assert_eq!(read_events(sandbox.path()).len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn problem_is_announced_once_and_its_end_after_a_restart() {
    let sandbox = support::sandbox();
    let mut node = lab(&sandbox, &settings(&sandbox, "200ms")).await;
    node.expect(&["node", "drain"]).await.unwrap();
    let appeared = events(&sandbox, "/problem/id", "draining", 1).await.remove(0);
    assert_eq!(appeared["type"], "problem-appeared");
    assert!(text(&appeared, "text").contains("drain --end"), "{appeared}");

    node.stop().await.unwrap();
    node.start().await.unwrap();
    node.expect(&["node", "drain", "--end"]).await.unwrap();
    let resolved = |event: &Value| event["type"] == "problem-resolved";
    let mut all = events(&sandbox, "/problem/id", "draining", 2).await;
    if !all.iter().any(resolved) {
        // The node has stopped before it could note the command's success.
        all = events(&sandbox, "/problem/id", "draining", 3).await;
    }
    assert!(all.last().is_some_and(resolved), "{all:?}");
    assert!(all.iter().all(|event| resolved(event) || event["id"] == appeared["id"]), "{all:?}");
}
