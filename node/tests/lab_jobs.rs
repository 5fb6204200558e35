//! A member hands its jobs over to its lab's node, and works with them as with its own.

use std::{fs, process::Stdio};

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tombolo::sandbox::{Node, Sandbox};

use crate::{
    lab_route::{lab, laptop_of_ana},
    support::{self, fetch, intent, page, rows, running, submit, text},
};

/// Starts a job in the background, and returns its view and what the command has said.
async fn start_job(sandbox: &Sandbox, laptop: &Node, options: &[&str]) -> (Value, String) {
    // This writes the component.
    page(sandbox, "unused");
    let mut command = laptop.program();
    command.args(["job", "run", "--detach", "--memory", "64Mi"]).args(options).arg(sandbox.path().join("batch.wasm"));
    let output = command.output().await.unwrap();
    let notes = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success(), "{notes}");
    let name = String::from_utf8(output.stdout).unwrap();
    (laptop.get(&format!("/v1/intents/{}", name.trim())).await.unwrap(), notes)
}

fn page_document() -> Value {
    let workload = json!({
        "name": "web",
        "wasm": "example:hello",
        "resources": { "cpu": "500m", "memory": "64Mi" },
        "ports": [{ "name": "http", "port": 80 }],
    });
    json!({
        "apiVersion": "tombolo/v1",
        "kind": "Intent",
        "metadata": { "name": "page" },
        "spec": { "workloads": [workload] },
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_member_with_a_user_hands_over_and_is_told_so() {
    let sandbox = support::sandbox();
    let lab = lab(&sandbox, "").await;
    for (name, options, hands_over) in [
        ("laptop", &["--user", "ana"][..], true),
        ("server", &[], false),
        ("allocation", &["--user", "ana", "--temporary"], false),
    ] {
        let token = lab.expect(&[&["domain", "invite"], options].concat()).await.unwrap();
        let member = sandbox.node(name);
        let mut init = member.program();
        let output = init.args(["init", "--join", token.trim(), "--runtime", "wasm"]).output().await.unwrap();
        let notes = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{notes}");
        assert_eq!(notes.contains("tombolo job hand-over off"), hands_over, "{name}: {notes}");
        let settings = fs::read_to_string(member.dir().join("config.toml")).unwrap();
        assert_eq!(settings.contains("\nhand-over-jobs = true"), hands_over, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_go_to_the_lab_unless_they_need_the_laptop() {
    let sandbox = support::sandbox();
    let lab = lab(&sandbox, "").await;
    let laptop = laptop_of_ana(&sandbox, &lab, "ready").await;

    let (first, notes) = start_job(&sandbox, &laptop, &[]).await;
    assert!(notes.contains("you can close your laptop"), "{notes}");
    assert_eq!(lab.get(&format!("/v1/intents/{}", text(&first, "id"))).await.unwrap()["user"], "ana");
    laptop.expect(&["job", "attach", "batch-1"]).await.unwrap();
    assert!(laptop.expect(&["job", "show", "batch-1"]).await.unwrap().contains("your lab's node, manages"));

    let (second, _) = start_job(&sandbox, &laptop, &["--here"]).await;
    assert_eq!(second["name"], "batch-2");
    assert!(second["lab"].is_null());
    assert_eq!(second["user"], first["user"]);
    for name in ["batch-1@ana", "batch-2@ana"] {
        laptop.expect(&["job", "wait", name]).await.unwrap();
    }

    let words = sandbox.path().join("words.txt");
    fs::write(&words, "model\n").unwrap();
    laptop.expect(&["library", "publish", "model:1", words.to_str().unwrap()]).await.unwrap();
    let (third, notes) = start_job(&sandbox, &laptop, &["--mount", "/model=library.internal/model:1"]).await;
    assert!(third["lab"].is_null());
    assert!(notes.contains("lacks your model"), "{notes}");

    let spec = "  workloads: [{ name: sweep, wasm: ./batch.wasm, tasks: { count: 2 }, resources: { cpu: 1, memory: 64Mi } }]\n";
    let sweep = submit(&laptop, &intent(&sandbox, "sweep", spec)).await;
    laptop.expect(&["job", "wait", "sweep"]).await.unwrap();
    assert_eq!(lab.get(&format!("/v1/intents/{sweep}")).await.unwrap()["user"], "ana");
    assert_eq!(rows(&lab.get("/v1/intents").await.unwrap()).len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_means_the_same_job_as_if_one_node_had_them_all() {
    let sandbox = support::sandbox();
    let lab = lab(&sandbox, "").await;
    let laptop = laptop_of_ana(&sandbox, &lab, "ready").await;

    // No provider has room for these jobs, so they don't end.
    start_job(&sandbox, &laptop, &["--name", "mix", "--cpu", "999", "--here"]).await;
    let (newer, _) = start_job(&sandbox, &laptop, &["--name", "mix", "--cpu", "999"]).await;
    assert!(newer["lab"].is_string(), "{newer}");

    let (newest, _) = start_job(&sandbox, &laptop, &["--name", "mix", "--cpu", "999", "--here"]).await;
    assert!(newest["lab"].is_null(), "{newest}");
    laptop.expect(&["delete", "--wait", "mix"]).await.unwrap();
    assert_eq!(laptop.get("/v1/intents/mix").await.unwrap()["id"], newer["id"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_laptop_that_starts_offline_knows_the_names_at_the_lab() {
    let sandbox = support::sandbox();
    let mut lab = lab(&sandbox, "").await;
    let mut laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    start_job(&sandbox, &laptop, &[]).await;
    laptop.expect(&["job", "list"]).await.unwrap();
    laptop.stop().await.unwrap();
    lab.stop().await.unwrap();

    laptop.start().await.unwrap();
    assert_eq!(start_job(&sandbox, &laptop, &[]).await.0["name"], "batch-2");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_that_was_kept_from_the_lab_runs_again_without_it() {
    let sandbox = support::sandbox();
    let lab = lab(&sandbox, "").await;
    let laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    start_job(&sandbox, &laptop, &["--name", "private", "--here"]).await;
    laptop.expect(&["job", "wait", "private"]).await.unwrap();

    let output = laptop.program().current_dir(sandbox.path()).args(["job", "rerun", "private"]).output().await.unwrap();
    assert!(output.status.success(), "{output:?}");
    assert!(rows(&lab.get("/v1/intents").await.unwrap()).is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn turning_it_off_on_either_side_only_affects_new_jobs() {
    let sandbox = support::sandbox();
    let mut lab = lab(&sandbox, "").await;
    let mut laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    start_job(&sandbox, &laptop, &["--name", "early"]).await;

    lab.stop().await.unwrap();
    lab.configure("[lab]\naccept-jobs = false\n").unwrap();
    lab.start().await.unwrap();
    laptop.until("/v1/lab", |lab| lab["state"] == "refused").await.unwrap();
    laptop.expect(&["job", "attach", "early"]).await.unwrap();
    assert!(start_job(&sandbox, &laptop, &[]).await.0["lab"].is_null());
    let posted = laptop.client().unwrap().post("/lab/v1/intents", &json!({ "intent": page_document() })).await;
    assert!(format!("{:#}", posted.unwrap_err()).contains("accepts no new jobs"));

    laptop.stop().await.unwrap();
    laptop.configure("[lab]\nhand-over-jobs = false\n").unwrap();
    laptop.start().await.unwrap();
    assert_eq!(laptop.get("/v1/lab").await.unwrap()["state"], "off");
    laptop.expect(&["job", "attach", "early"]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_waits_for_the_lab_and_new_jobs_stay_meanwhile() {
    let sandbox = support::sandbox();
    let mut lab = lab(&sandbox, "").await;
    let laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    start_job(&sandbox, &laptop, &["--name", "early"]).await;
    laptop.expect(&["job", "wait", "early"]).await.unwrap();
    lab.stop().await.unwrap();

    let (late, notes) = start_job(&sandbox, &laptop, &["--name", "late"]).await;
    assert!(late["lab"].is_null());
    assert!(notes.contains("can't be reached, so the job stays here"), "{notes}");
    let listed = laptop.program().args(["job", "list"]).output().await.unwrap();
    assert!(String::from_utf8_lossy(&listed.stderr).contains("cannot reach"));

    let mut attach = laptop.program();
    let mut attach =
        attach.args(["job", "attach", "early"]).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut notes = BufReader::new(attach.stderr.take().unwrap()).lines();
    assert!(notes.next_line().await.unwrap().unwrap().contains("waiting for it"));
    lab.start().await.unwrap();
    assert!(attach.wait().await.unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_lab_still_names_a_provider_that_has_left() {
    let sandbox = support::sandbox();
    let mut lab = sandbox.create_domain("lab", "test", "").await.unwrap();
    let settings = format!("name = \"allocation\"\n{}", support::offer("2", "2Gi", 8));
    let mut provider = sandbox.join("allocation", &lab, &settings).await.unwrap();
    let laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    start_job(&sandbox, &laptop, &["--name", "sweep"]).await;
    laptop.expect(&["job", "wait", "sweep"]).await.unwrap();

    provider.stop().await.unwrap();
    lab.stop().await.unwrap();
    lab.start().await.unwrap();
    assert_eq!(lab.get("/v1/domain/names").await.unwrap()[provider.id()], "allocation");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_port_only_opens_at_the_member_and_keeps_its_number() {
    let sandbox = support::sandbox();
    let lab = lab(&sandbox, "").await;
    let mut laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    let document = page_document();
    let created = laptop.client().unwrap().post("/lab/v1/intents", &json!({ "intent": document })).await.unwrap();
    let id = text(&created, "id");
    assert_eq!(running(&lab, id).await["addresses"][0]["url"], "tcp://member");
    let shown = running(&laptop, id).await;
    fetch(&shown).await.unwrap();
    let listed = laptop.json(&["port", "list", "page"]).await.unwrap();
    assert!(text(&shown["addresses"][0], "url").contains(text(&listed[0], "address")));

    laptop.stop().await.unwrap();
    assert!(fetch(&shown).await.is_err());
    laptop.start().await.unwrap();
    laptop.until("/v1/lab", |lab| lab["state"] == "ready").await.unwrap();
    fetch(&shown).await.unwrap();

    laptop.expect(&["delete", "page", "--wait"]).await.unwrap();
    assert!(fetch(&shown).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_with_a_node_learns_that_the_address_of_her_token_is_ignored() {
    let sandbox = support::sandbox();
    let node = lab(&sandbox, "").await;
    let mut command = node.program();
    command.env("TOMBOLO_API", "http://127.0.0.1:9").env("TOMBOLO_TOKEN", "of-another-node");
    let output = command.args(["job", "list"]).output().await.unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("TOMBOLO_API is ignored"));
}
