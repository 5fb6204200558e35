//! `lend` and `join` on machines without a node, and with one. Without Docker and a static busybox, the first test only says so.

mod components;
mod data;
mod exposure;
mod limits;
mod members;
mod pools;
mod read_only;
mod repair;
mod without_proc;

use std::{
    fs,
    process::{Command, Stdio},
};

use serde_json::Value;
use tombolo::sandbox::{Node, Sandbox};

use crate::{
    containers::{create_image, docker, import},
    support::{self, fetch, page, refused, rows, text},
};

const LOOPBACK: [&str; 2] = ["--listen", "/ip4/127.0.0.1/udp/0/quic-v1"];

/// Waits for a condition, as `Node::until` does for daemons that the sandbox has started.
async fn until(condition: impl AsyncFn() -> bool) {
    let met = async { while !condition().await {} };
    tokio::time::timeout(std::time::Duration::from_secs(90), met).await.unwrap();
}

/// A machine whose daemon the commands start in the background. The daemon ends with the test.
struct Machine(Node);

impl Machine {
    /// Returns a machine without a container engine, so that its borrowers may run WebAssembly.
    fn new(sandbox: &Sandbox, name: &str) -> Self {
        let mut node = sandbox.node(name);
        node.use_engine(format!("unix://{}/no-engine", sandbox.path().display()));
        Self(node)
    }

    fn with_engine(sandbox: &Sandbox, name: &str) -> Self {
        Self(sandbox.node(name))
    }

    /// Runs a command that creates the node, in a domain with the machine's name.
    async fn first(&self, args: &[&str]) -> (String, String) {
        let output = self.0.command(&[args, &LOOPBACK, &["--domain", &self.0.name()]].concat()).await.unwrap();
        assert_eq!(output.code, Some(0), "{output:?}");
        (output.stdout, output.stderr)
    }

    async fn run(&self, args: &[&str]) -> String {
        self.0.expect(args).await.unwrap()
    }

    /// Submits a workload, and waits for its page.
    async fn serves(&self, submit: &[&str], name: &str, part: &str) {
        self.run(submit).await;
        let intent = self.0.json(&["intents", "show", name]).await.unwrap();
        // A container runs before its program listens.
        until(async || fetch(&intent).await.is_ok_and(|page| page.contains(part))).await;
    }

    async fn status(&self) -> Value {
        self.0.json(&["status"]).await.unwrap()[0].clone()
    }

    async fn active_contracts(&self) -> Vec<Value> {
        let all = self.0.json(&["contracts"]).await.unwrap();
        rows(&all).iter().filter(|contract| contract["state"] == "Active").cloned().collect()
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        let mut stop = Command::new(env!("CARGO_BIN_EXE_tombolo"));
        let _ = stop.args(["node", "stop", "--data-dir"]).arg(self.0.dir()).output();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn two_labs_get_from_nothing_to_a_container_at_the_other_one() {
    if !create_image() {
        return;
    }
    let sandbox = support::sandbox();
    let ben = Machine::with_engine(&sandbox, "ben");
    let mira = Machine::with_engine(&sandbox, "mira");
    let (token, terms) = ben.first(&["lend", "--limit", "cpu=1,memory=256Mi"]).await;
    for part in
        ["cpu 1, memory 256", "free of charge", "docker.io", "borrower's library", "no host", "node stop", "--stop"]
    {
        assert!(terms.contains(part), "{part}: {terms}");
    }
    let (joined, _) = mira.first(&["join", &token]).await;
    for part in ["cpu 1, memory 256", "ben", "tombolo job run"] {
        assert!(joined.contains(part), "{part}: {joined}");
    }

    let login = mira.0.json(&["library", "login"]).await.unwrap();
    let config = sandbox.path().join("docker");
    let client = |args: &[&str]| docker(&[&["--config", config.to_str().unwrap()], args].concat()).unwrap();
    let registry = text(&login, "registry");
    let user = text(&login, "user");
    let token = text(&login, "token");
    let image = format!("{registry}/lent:1");
    import(&image, "page of a borrower\n");
    client(&["login", registry, "--username", user, "--password", token]);
    client(&["push", &image]);
    client(&["rmi", &image]);
    let submit =
        "submit --name web --image library.internal/lent:1 --port 80 --memory 64Mi -- busybox httpd -f -h /www";
    mira.serves(&submit.split(' ').collect::<Vec<_>>(), "web", "page of a borrower").await;
    for machine in [&ben, &mira] {
        let listed = machine.run(&["ps"]).await;
        assert!(listed.contains("library.internal/lent:1@sha256:"), "{listed}");
    }

    let large = "job run --detach --name large --image library.internal/lent:1 --cpu 100m --memory 512Mi --disk 64Mi";
    mira.run(&large.split(' ').collect::<Vec<_>>()).await;
    while !mira.run(&["job", "show", "large"]).await.contains("is too large for") {}
    let explained = mira.run(&["explain", "large"]).await;
    assert!(explained.contains("too large for the loan"), "{explained}");
    assert!(!explained.contains("released enough"), "{explained}");

    assert!(ben.run(&["lend", "--stop"]).await.contains("ended the loan to mira, and 1 contract"));
    assert!(ben.active_contracts().await.is_empty());
    // The container's own files stay until somebody deletes them.
    let kept = ben.0.json(&["allocations", "--state", "kept"]).await.unwrap();
    ben.run(&["release", text(&kept[0], "id"), "--delete-data"]).await;
    let id = text(&ben.0.json(&["status"]).await.unwrap()[0], "id").to_owned();
    while !crate::containers::leftovers(&id).is_empty() {}
    for image in docker(&["images", "--quiet", "library.internal/lent"]).unwrap().lines() {
        docker(&["rmi", image]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_plain_node_without_offers_becomes_a_provider_and_remembers_its_loan() {
    let sandbox = support::sandbox();
    let mut ben = Machine::new(&sandbox, "ben");
    let mira = Machine::new(&sandbox, "mira");
    ben.run(&["init", "--role", "node", "--no-offer", "--runtime", "wasm"]).await;
    ben.0.use_loopback().unwrap();
    ben.0.configure("name = \"lab-of-ben\"").unwrap();
    ben.0.start().await.unwrap();
    let lost = ben.run(&["lend", "--to", "mira", "--limit", "cpu=1", "--price", "2EUR/d", "--reach", "a.test"]).await;
    let config = ben.0.dir().join("config.toml");
    let starts = async || ben.0.json(&["status"]).await.unwrap()[0]["starts"].clone();
    let before = (fs::read_to_string(&config).unwrap(), starts().await);
    ben.run(&["lend"]).await;
    let again = ben.0.command(&["lend", "--price", "2EUR/d", "--reach", "a.test"]).await.unwrap();
    assert!(["cpu 1,", "2 EUR/day", "a.test"].iter().all(|part| again.stderr.contains(part)), "{again:?}");
    assert_eq!((fs::read_to_string(&config).unwrap(), starts().await), before, "a repetition changes nothing");
    ben.run(&["node", "stop"]).await;
    ben.run(&["node", "start"]).await;

    let output = mira.0.command(&[&["join", &lost][..], &LOOPBACK].concat()).await.unwrap();
    refused(&output, 1, &["does not accept this token"]);
    let joined = mira.run(&["join", &again.stdout]).await;
    assert!(joined.contains("lab-of-ben"), "{joined}");
    assert!(joined.contains("2 EUR/day"), "{joined}");
    let file = page(&sandbox, "page");
    mira.serves(&["submit", "--wait", file.to_str().unwrap()], "page", "").await;
    assert_eq!(ben.active_contracts().await.len(), 1);

    assert_eq!(ben.run(&["lend", "--limit", "cpu=1500m"]).await, "", "the borrower needs no invitation");
    while mira.0.json(&["zone", "list"]).await.unwrap()[0]["limit"]["cpu"] != "1500m" {}
    mira.run(&["delete", "page", "--wait"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_gets_the_command_with_which_its_supernode_lends_it() {
    let sandbox = support::sandbox();
    let [head, member, mira] = ["head", "member", "mira"].map(|name| Machine::new(&sandbox, name));
    head.first(&["lend"]).await;
    let token = head.run(&["domain", "invite"]).await;
    assert!(member.first(&["join", &token]).await.0.contains("of domain head"));
    refused(&mira.0.command(&["join", "tombolo-join-x"]).await.unwrap(), 2, &["not an invitation"]);
    assert_eq!(mira.0.command(&["lend", "--reach", "http://a.test/"]).await.unwrap().code, Some(2));
    assert!(!mira.0.dir().exists());

    let output = member.0.command(&["lend", "--to", "mira", "--limit", "cpu=1"]).await.unwrap();
    refused(&output, 1, &["only a supernode", "--to mira --limit cpu=1"]);
    let command = output.stderr.rsplit('`').nth(1).unwrap();
    let token = head.run(&command.split(' ').skip(1).collect::<Vec<_>>()).await;
    mira.first(&["join", &token]).await;
    let file = page(&sandbox, "page");
    mira.serves(&["submit", "--wait", file.to_str().unwrap()], "page", "head").await;
    assert_eq!(member.active_contracts().await.len(), 1);
    member.run(&["lend", "--notice", "5s"]).await;
    assert_eq!(member.status().await["lending"]["guests"][0]["notice"], "2m");
    head.run(&["lend", "--to", "mira"]).await;
    let ended = head.run(&["lend", "--stop", "--node", command.split(' ').nth(3).unwrap()]).await;
    assert!(ended.contains("can still use other machines"), "{ended}");
    until(async || member.active_contracts().await.is_empty()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_terms_are_those_of_the_running_daemon_and_name_all_ways_to_the_machine() {
    let sandbox = support::sandbox();
    let ben = Machine::with_engine(&sandbox, "ben");
    let mira = Machine::new(&sandbox, "mira");
    let (token, terms) = ben.first(&["lend", "--to", "mira", "--reach", "*"]).await;
    assert!(terms.contains("the whole web"), "{terms}");
    assert!(!terms.contains("and more"), "{terms}");
    mira.first(&["join", &token]).await;
    let status = async || ben.0.json(&["status"]).await.unwrap()[0].clone();
    let before = status().await;
    ben.run(&["zone", "create", "everything", "--node", text(&before, "id")]).await;
    ben.run(&["zone", "share", "everything", "--partner", "mira"]).await;

    let by_hand = "[runtime]\nreach = []\nshared-images = [\"own:1\"]\n[[discovery.expose]]\npartners = [\"*\"]";
    ben.0.configure(by_hand).unwrap();
    let terms = ben.0.command(&["lend"]).await.unwrap().stderr;
    for part in ["no hosts on", "through zone everything"] {
        assert!(terms.contains(part), "{part}: {terms}");
    }
    assert_eq!(terms.contains("own:1"), terms.contains("containers with images"), "{terms}");
    assert_ne!(status().await["starts"], before["starts"]);

    let config = ben.0.dir().join("config.toml");
    let elsewhere = sandbox.path().join("kept.toml");
    fs::rename(&config, &elsewhere).unwrap();
    std::os::unix::fs::symlink(&elsewhere, &config).unwrap();
    ben.run(&["lend", "--reach", "a.test"]).await;
    assert!(config.is_symlink());
    assert!(fs::read_to_string(&elsewhere).unwrap().contains("a.test"));
    assert!(ben.run(&["lend", "--stop"]).await.contains("can still use this machine through zone everything"));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_daemon_gets_a_signal_and_one_of_node_run_becomes_a_supernode() {
    let sandbox = support::sandbox();
    let mut mira = Machine::new(&sandbox, "mira");
    let ben = Machine::new(&sandbox, "ben");
    mira.run(&["init", "--no-offer", "--runtime", "wasm"]).await;
    mira.0.use_loopback().unwrap();
    mira.0.configure("[transport]\nmap-ports = false\nport-443 = false").unwrap();
    let lock = ledger::DirLock::take(mira.0.dir()).unwrap();
    refused(&mira.0.command(&["node", "stop"]).await.unwrap(), 1, &["is not a daemon"]);
    drop(lock);

    let mut plain = Command::new(env!("CARGO_BIN_EXE_tombolo"));
    plain.args(["node", "run", "--data-dir"]).arg(mira.0.dir()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut plain = plain.spawn().unwrap();
    while mira.0.json(&["status"]).await.is_err() {
        assert_eq!(plain.try_wait().unwrap(), None);
    }
    let (token, _) = ben.first(&["lend"]).await;
    assert!(mira.run(&["join", &token]).await.contains("borrows"));
    assert!(plain.wait().unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_frees_the_machine_and_outlasts_a_restart() {
    let sandbox = support::sandbox();
    let [ben, mira, carla] = ["ben", "mira", "carla"].map(|name| Machine::new(&sandbox, name));
    let (token, _) = ben.first(&["lend", "--to", "mira", "--notice", "1s"]).await;
    assert!(mira.first(&["join", &token]).await.0.contains("of 1s"));
    mira.run(&["submit", "--wait", page(&sandbox, "guest").to_str().unwrap()]).await;
    assert!(ben.run(&["lend", "--pause", "3h"]).await.contains("the machine is yours until"));
    assert!(ben.active_contracts().await.is_empty());

    ben.run(&["node", "stop"]).await;
    ben.run(&["node", "start"]).await;
    assert_eq!(ben.status().await["lending"]["paused"], true);
    let (joined, _) = carla.first(&["join", &ben.run(&["lend", "--to", "carla"]).await]).await;
    assert!(joined.contains("ben has paused lending"), "{joined}");
    assert!(joined.contains("of 1s"), "{joined}");
    ben.run(&["submit", "--wait", page(&sandbox, "own").to_str().unwrap()]).await;

    ben.run(&["lend", "--notice", "none"]).await;
    ben.run(&["lend", "--resume"]).await;
    until(async || !ben.active_contracts().await.is_empty()).await;
    let paused = ben.0.command(&["lend", "--pause"]).await.unwrap();
    assert!(paused.code == Some(1), "{paused:?}");
    assert!(paused.stderr.contains("1 workload of mira will keep running"), "{paused:?}");
    assert_eq!(ben.status().await["lending"]["paused"], true);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_members_firm_loan_stays_firm_after_its_guests_have_left() {
    let sandbox = support::sandbox();
    let [head, member, mira] = ["head", "member", "mira"].map(|name| Machine::new(&sandbox, name));
    head.first(&["lend"]).await;
    member.first(&["join", &head.run(&["domain", "invite"]).await, "--offer"]).await;
    let status = member.status().await;
    let id = text(&status, "id");
    refused(&head.0.command(&["lend", "--node", id, "--pause"]).await.unwrap(), 2, &["without --node"]);
    mira.first(&["join", &head.run(&["lend", "--node", id, "--to", "mira"]).await]).await;
    mira.run(&["submit", "--wait", page(&sandbox, "page").to_str().unwrap()]).await;
    mira.run(&["delete", "page", "--wait"]).await;
    until(async || rows(&member.status().await["lending"]["guests"]).is_empty()).await;
    member.run(&["node", "stop"]).await;
    refused(&member.0.command(&["lend", "--pause"]).await.unwrap(), 3, &["may still be running"]);
    refused(&member.0.command(&["lend"]).await.unwrap(), 1, &["only a supernode"]);
    assert_eq!(member.status().await["lending"]["notice"], Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn notice_and_hours_change_without_a_restart_or_a_new_invitation() {
    let sandbox = support::sandbox();
    let ben = Machine::new(&sandbox, "ben");
    for wrong in [["--notice", "2h"], ["--hours", "nights"], ["--pause", "0s"], ["--pause", "--to=mira"]] {
        assert_eq!(ben.0.command(&["lend", wrong[0], wrong[1]]).await.unwrap().code, Some(2), "{wrong:?}");
    }
    assert!(ben.first(&["lend", "--to", "mira"]).await.1.contains("within 2m"));
    let before = ben.status().await;
    assert_eq!(ben.run(&["lend", "--notice", "none", "--hours", "Sat-Sun (Europe/Rome)"]).await, "");
    ben.run(&["lend", "--to", "carla"]).await;
    let after = ben.status().await;
    assert_eq!(after["starts"], before["starts"]);
    assert_eq!(after["lending"]["notice"], Value::Null);
    assert_eq!(after["lending"]["hours"], "Sat-Sun (Europe/Rome)");
    assert_eq!(ben.0.json(&["lend", "--hours", "always"]).await.unwrap()["hours"], Value::Null);
}

#[test]
fn local_times_need_a_time_zone_that_can_be_read() {
    let sandbox = support::sandbox();
    for option in ["--hours=Sat-Sun", "--pause=18:00"] {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_tombolo"));
        command.env("TOMBOLO_DATA_DIR", sandbox.path().join("ben")).env("TZ", "Europe/Room");
        // --replace lacks --to, so that no node is created even if the time is accepted.
        let output = command.args(["lend", option, "--replace"]).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(error.contains("cannot read the time zone TZ=\"Europe/Room\""), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drain_lasts_until_its_owner_ends_it() {
    let sandbox = support::sandbox();
    let ben = Machine::new(&sandbox, "ben");
    let offers = async || rows(&ben.0.json(&["flavours"]).await.unwrap()).len();
    ben.first(&["lend"]).await;
    let before = offers().await;
    ben.run(&["node", "drain"]).await;
    let terms = ben.0.command(&["lend", "--reach", "a.test"]).await.unwrap().stderr;
    assert!(terms.contains("tombolo node drain --end"), "{terms}");
    assert_eq!(offers().await, 0);
    ben.run(&["node", "stop"]).await;
    let started = ben.0.command(&["node", "start"]).await.unwrap().stderr;
    assert!(started.contains("tombolo node drain --end"), "{started}");
    assert_eq!(offers().await, 0);
    ben.run(&["node", "drain", "--end"]).await;
    ben.run(&["node", "stop"]).await;
    ben.run(&["node", "start"]).await;
    assert_eq!(offers().await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_an_offer_refuses_pauses_and_hours() {
    let sandbox = support::sandbox();
    let mira = Machine::new(&sandbox, "mira");
    let ben = Machine::new(&sandbox, "ben");
    let (token, _) = ben.first(&["lend", "--hours", "Mon-Sun (UTC)"]).await;
    mira.first(&["join", &token]).await;
    for option in ["--pause", "--hours=Sat (UTC)"] {
        let refused = mira.0.command(&["lend", option]).await.unwrap();
        assert!(refused.code == Some(1), "{}", refused.stderr);
        assert!(refused.stderr.contains("doesn't offer its own"), "{}", refused.stderr);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn loans_are_listed_in_both_directions_with_open_invitations() {
    let sandbox = support::sandbox();
    let [ben, mira] = ["ben", "mira"].map(|name| Machine::new(&sandbox, name));
    let (token, _) = ben.first(&["lend", "--to", "mira", "--limit", "cpu=1,memory=1Gi"]).await;
    mira.first(&["join", &token]).await;
    ben.run(&["lend", "--to", "carla"]).await;
    refused(&ben.0.command(&["lend"]).await.unwrap(), 1, &["carla, mira", "tombolo loans"]);
    let for_all = ben.0.command(&["lend", "--reach", "a.test"]).await.unwrap();
    assert!(for_all.code == Some(0), "{for_all:?}");
    assert!(for_all.stderr.contains("all borrowers"), "{for_all:?}");
    mira.run(&["submit", "--wait", page(&sandbox, "page").to_str().unwrap()]).await;
    let guest = ben.0.json(&["ps"]).await.unwrap()[0].clone();
    assert_eq!(guest["owner"], "mira");

    let lent = ben.0.json(&["loans"]).await.unwrap();
    let borrowed = mira.0.json(&["loans"]).await.unwrap();
    let all = rows(&lent).iter().chain(rows(&borrowed));
    let all: Vec<_> =
        all.map(|row| ["direction", "partner", "state"].map(|field| text(row, field)).join(" ")).collect();
    assert_eq!(all, ["lent carla invited", "lent mira active", "borrowed ben active"]);
    for loan in [&lent[1], &borrowed[0]] {
        assert_eq!((text(&loan["limit"], "memory"), &loan["used"]["cpu"]), ("1Gi", &guest["reserved"]["cpu"]));
    }
    assert!(ben.run(&["loans"]).await.contains("the invitation to carla is valid until"));

    mira.run(&["delete", "page", "--wait"]).await;
    ben.run(&["lend", "--stop", "--to", "carla"]).await;
    ben.run(&["lend", "--pause", "3h"]).await;
    let left = ben.run(&["loans"]).await;
    assert!(left.contains("to mira is paused until"), "{left}");
    assert!(!left.contains("carla"), "{left}");
    crate::support::ask_until(|| async { mira.run(&["loans"]).await.contains("from ben is paused").then_some(()) })
        .await;
}

/// Returns a provider, and a borrower that runs the application `page` there.
async fn loan_with_a_page(sandbox: &Sandbox) -> [Machine; 2] {
    let [ben, mira] = ["ben", "mira"].map(|name| Machine::new(sandbox, name));
    let (token, _) = ben.first(&["lend", "--to", "mira"]).await;
    mira.first(&["join", &token]).await;
    mira.run(&["submit", "--wait", page(sandbox, "page").to_str().unwrap()]).await;
    [ben, mira]
}

#[tokio::test(flavor = "multi_thread")]
async fn evicted_workload_stays_away_and_holds_up_no_other() {
    let sandbox = support::sandbox();
    let [ben, mira] = loan_with_a_page(&sandbox).await;
    ben.run(&["evict", "page", "--reason", "too loud"]).await;
    let problem = async || mira.0.json(&["intents", "show", "page"]).await.unwrap()["problem"].to_string();
    until(async || problem().await.contains("waiting for another machine")).await;
    assert!(problem().await.contains("too loud"));
    assert!(ben.run(&["evict", "--list"]).await.contains("too loud"));
    mira.run(&["submit", "--wait", page(&sandbox, "other").to_str().unwrap()]).await;
    assert_eq!(rows(&ben.0.json(&["contracts"]).await.unwrap()).len(), 2);

    ben.run(&["release", text(&ben.active_contracts().await[0], "id")]).await;
    ben.run(&["evict", "--undo", "mira/page"]).await;
    until(async || mira.0.json(&["intents", "show", "page"]).await.unwrap()["phase"] == "Running").await;
    let first = ben.active_contracts().await.remove(0);
    ben.run(&["release", text(&first, "id"), "--allow-return"]).await;
    let evicted = ben.run(&["evict", "--list"]).await;
    assert!(evicted.contains("other"), "{evicted}");
    assert!(!evicted.contains("page"), "{evicted}");
}

#[tokio::test(flavor = "multi_thread")]
async fn borrower_learns_that_its_loan_has_ended_and_that_its_provider_is_removed() {
    let sandbox = support::sandbox();
    let [ben, mira] = loan_with_a_page(&sandbox).await;
    let warns = async |text: &str| mira.status().await["warnings"].to_string().contains(text);
    ben.run(&["lend", "--stop"]).await;
    until(async || warns("ben has ended the loan").await).await;
    for command in [&["loans"][..], &["intents", "show", "page"]] {
        until(async || mira.0.command(command).await.unwrap().stderr.contains("ben has ended the loan")).await;
    }
    ben.run(&["lend", "--to", "mira"]).await;
    until(async || !warns("ended").await && !ben.active_contracts().await.is_empty()).await;

    let unconfirmed = ben.0.command(&["node", "remove"]).await.unwrap();
    assert!(unconfirmed.code == Some(1), "{unconfirmed:?}");
    assert!(unconfirmed.stderr.contains("workloads of mira"), "{unconfirmed:?}");
    let notes = ben.0.dir().join("notes.txt");
    fs::write(&notes, "mine").unwrap();
    assert_eq!(ben.0.json(&["node", "remove", "--yes"]).await.unwrap()["kept"], serde_json::json!([notes]));
    until(async || warns("ben has ended the partnership").await).await;
    assert!(ben.run(&["node", "remove", "--yes"]).await.contains("no node"));
    assert!(notes.exists());
}
