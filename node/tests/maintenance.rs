//! Creates, backs up and restores nodes, also after interrupted attempts and on a full disk.

use std::{
    fs,
    os::unix::{fs::PermissionsExt as _, process::CommandExt as _},
    path::Path,
    process::{Command, Output},
};

use crate::support::{self, FAST, Pair, available, offer, page, refused, rows, running, submit, text};
use tombolo::sandbox::{Node, PrivateDisk};

/// Returns the sorted names of all files in a directory.
fn names(dir: &Path) -> Vec<String> {
    let mut names: Vec<_> =
        fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

/// Runs the program without `TOMBOLO_DATA_DIR`; `change` can adjust the command.
fn program(args: &[&str], change: impl FnOnce(&mut Command)) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tombolo"));
    command.args(args).env_remove("TOMBOLO_DATA_DIR");
    change(&mut command);
    command.output().unwrap()
}

/// A user who owns nothing on this machine but the files that tests give to it.
const NOBODY: u32 = 65_534;

/// Copies the program to `folder`, and runs the copy as the user `nobody`, who often can't open the original.
fn program_as_nobody(folder: &Path, args: &[&str]) -> Output {
    let copy = folder.join("tombolo");
    // `cp` writes the file, since parallel tests start programs, which would inherit the open file from this process. Linux
    // refuses to run a file that is open for writing.
    if !copy.exists() {
        assert!(Command::new("cp").args([env!("CARGO_BIN_EXE_tombolo"), path(&copy)]).status().unwrap().success());
    }
    Command::new(copy).args(args).env_remove("TOMBOLO_DATA_DIR").uid(NOBODY).gid(NOBODY).output().unwrap()
}

fn path(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// Renames the key back to its temporary name, as if `init` had been interrupted before its last step.
fn interrupt_init(node: &Node) {
    fs::rename(node.dir().join("node.key"), node.dir().join("node.key.new")).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_a_running_node_continues_from_its_state() {
    let sandbox = support::sandbox();
    let mut node = sandbox.create_domain("node", "test", &format!("{FAST}\n{}", offer("4", "4Gi", 8))).await.unwrap();
    let intent = submit(&node, &page(&sandbox, "page")).await;
    running(&node, &intent).await;
    let copy = sandbox.path().join("copies/today");
    let model = sandbox.path().join("model");
    fs::write(&model, "model 1").unwrap();
    node.expect(&["library", "publish", "heart:1", path(&model)]).await.unwrap();
    let copied = node.json(&["backup", path(&copy), "--library"]).await.unwrap();
    assert_eq!((text(&copied, "node"), &copied["components"]), (node.id(), &1.into()), "{copied:#}");
    assert_eq!(fs::metadata(&copy).unwrap().permissions().mode() & 0o777, 0o700);
    for file in ["node.key", "domain.key", "api.token", "ledger"] {
        assert_eq!(fs::metadata(copy.join(file)).unwrap().permissions().mode() & 0o777, 0o600, "{file}");
    }
    let before = names(&copy);
    refused(&node.command(&["backup", path(&copy)]).await.unwrap(), 1, &[path(&copy), "nothing was changed"]);
    refused(&node.command(&["restore", path(&copy)]).await.unwrap(), 1, &["already contains a node"]);
    assert_eq!(names(&copy), before);
    // This intent is not in the backup.
    submit(&node, &page(&sandbox, "later")).await;
    node.kill().await.unwrap();

    let mut restored = sandbox.node("restored");
    restored.expect(&["restore", path(&copy)]).await.unwrap();
    restored.start().await.unwrap();
    assert_eq!(restored.id(), node.id());
    let rerun = running(&restored, &intent).await;
    assert_eq!(text(&rerun, "name"), "page");
    assert_eq!(rows(&restored.get("/v1/intents").await.unwrap()).len(), 1);
    let fetched = sandbox.path().join("fetched");
    restored.expect(&["library", "fetch", "heart:1", "--to", path(&fetched)]).await.unwrap();
    assert_eq!(fs::read_to_string(fetched.join("model")).unwrap(), "model 1");
    restored.stop().await.unwrap();
    let asleep = sandbox.path().join("asleep");
    restored.expect(&["backup", path(&asleep), "--library"]).await.unwrap();
    assert_eq!(names(&asleep), before, "a backup also works without a daemon");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_ledger_and_its_key_are_enough_to_run_and_the_rest_is_made_again() {
    let sandbox = support::sandbox();
    let mut node = sandbox.create_domain_as("node", "test", "supernode", &offer("4", "4Gi", 8)).await.unwrap();
    let base = available(&node).await;
    node.stop().await.unwrap();
    for file in ["config.toml", "api.token", "domain.key", "lock"] {
        fs::remove_file(node.dir().join(file)).unwrap();
    }
    fs::remove_dir_all(node.dir().join("tables")).unwrap();
    fs::remove_dir_all(node.dir().join("modules")).unwrap();
    let id = node.id().to_owned();
    node.start().await.unwrap();
    let status = &node.json(&["status"]).await.unwrap()[0];
    assert_eq!((text(status, "id"), text(status, "role")), (&id[..], "supernode"));
    assert_eq!(available(&node).await, base, "the offers are the same as before");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_init_that_was_cut_short_anywhere_can_be_repeated() {
    let sandbox = support::sandbox();
    // The files that an interrupted `init` leaves, in the order in which it writes them.
    let order = ["lock", "node.key.new", "config.toml", "api.token", "ledger", "domain.key"];
    for there in 1..=order.len() {
        let mut node = sandbox.node(&format!("node-{there}"));
        node.expect(&["init", "--domain", "first", "--no-offer"]).await.unwrap();
        interrupt_init(&node);
        for file in &order[there..] {
            fs::remove_file(node.dir().join(file)).unwrap();
        }
        node.expect(&["init", "--domain", "second", "--no-offer"]).await.unwrap();
        node.start().await.unwrap();
        assert_eq!(node.json(&["status"]).await.unwrap()[0]["domain"]["name"], "second", "{:?}", &order[..there]);
        node.stop().await.unwrap();
        let mut all = names(node.dir());
        all.retain(|name| name.ends_with(".new"));
        assert_eq!(all, [""; 0]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_without_key_is_not_overwritten_by_init() {
    let sandbox = support::sandbox();
    let mut node = sandbox.create_domain("node", "test", "").await.unwrap();
    node.stop().await.unwrap();
    let ledger = fs::read(node.dir().join("ledger")).unwrap();
    fs::rename(node.dir().join("node.key"), sandbox.path().join("safe")).unwrap();
    refused(&node.command(&["init", "--domain", "new"]).await.unwrap(), 1, &["contains a ledger", "node.key"]);
    assert_eq!(fs::read(node.dir().join("ledger")).unwrap(), ledger);
    // `init` also keeps a ledger that this program can't read, and another program's file with that name.
    let unreadable = sandbox.node("unreadable");
    fs::create_dir_all(unreadable.dir()).unwrap();
    let accounts = "2026-01-01 opening balance\n    assets  10 EUR\n";
    fs::write(unreadable.dir().join("ledger"), accounts).unwrap();
    refused(&unreadable.command(&["init", "--no-offer"]).await.unwrap(), 1, &["contains a ledger", "node.key"]);
    assert_eq!(fs::read_to_string(unreadable.dir().join("ledger")).unwrap(), accounts);
    // A node that lost its ledger is not treated as a new one either.
    fs::rename(sandbox.path().join("safe"), node.dir().join("node.key")).unwrap();
    fs::remove_file(node.dir().join("ledger")).unwrap();
    refused(&node.command(&["run"]).await.unwrap(), 1, &["no ledger", "from a backup"]);
    assert!(!node.dir().join("ledger").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_join_keeps_the_token_valid() {
    let sandbox = support::sandbox();
    let issuer = sandbox.create_domain("issuer", "test", "").await.unwrap();
    let invited = issuer.json(&["domain", "invite"]).await.unwrap();
    let token = text(&invited, "token");
    let members = async || rows(&issuer.get("/v1/domain/members").await.unwrap()).len();
    let before = members().await;
    let nowhere = sandbox.node("issuer/config.toml/node");
    refused(&nowhere.command(&["init", "--join", token, "--no-offer"]).await.unwrap(), 1, &["config.toml/node"]);
    assert_eq!(members().await, before, "no node has joined");
    let mut node = sandbox.node("node");
    node.expect(&["init", "--join", token, "--no-offer"]).await.unwrap();
    // The issuer has accepted the node, but power fails before the node records that.
    interrupt_init(&node);
    node.expect(&["init", "--join", token, "--no-offer"]).await.unwrap();
    node.start().await.unwrap();
    assert_eq!(members().await, before + 1, "both attempts together add one member");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_domain_gets_only_a_name_that_its_nodes_can_read() {
    let sandbox = support::sandbox();
    let long = "x".repeat(257);
    let longest = "x".repeat(256);
    for name in ["", "two\nlines", &long] {
        let node = sandbox.node("refused");
        let output = node.command(&["init", "--domain", name]).await.unwrap();
        assert_eq!(output.code, Some(2), "{output:?}");
        assert!(output.stderr.contains("--domain"), "{output:?}");
        assert!(output.stderr.contains("domain name"), "{output:?}");
        assert!(!node.dir().exists());
    }
    let node = sandbox.create_domain("longest", &longest, "").await.unwrap();
    assert_eq!(node.json(&["status"]).await.unwrap()[0]["domain"]["name"], *longest);
}

#[tokio::test(flavor = "multi_thread")]
async fn tilde_is_expanded_without_a_shell() {
    let sandbox = support::sandbox();
    let home = sandbox.path().join("home");
    fs::create_dir(&home).unwrap();
    let with_home = |command: &mut Command| {
        command.env("HOME", &home).current_dir(sandbox.path());
    };
    let output = program(&["init", "--data-dir=~/node", "--no-offer"], with_home);
    assert!(output.status.success(), "{output:?}");
    let copied = program(&["backup", "~/copy"], |command| {
        with_home(command);
        command.env("TOMBOLO_DATA_DIR", "~/node");
    });
    assert!(copied.status.success(), "{copied:?}");
    assert!(home.join("node/node.key").exists());
    assert!(home.join("copy/node.key").exists());
    assert!(!sandbox.path().join("~").exists());
    // A node in a directory that is really named `~` is still found.
    fs::create_dir(sandbox.path().join("~")).unwrap();
    fs::rename(home.join("node"), sandbox.path().join("~/node")).unwrap();
    let audited = program(&["audit", "--data-dir=~/node"], with_home);
    assert!(audited.status.success(), "{audited:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn node_of_another_user_is_reported() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("node", "test", "").await.unwrap();
    let dir = node.dir().to_owned();
    let is_root = rustix::process::geteuid().is_root();
    fs::set_permissions(sandbox.path(), fs::Permissions::from_mode(0o755)).unwrap();
    // Only root can run the program as another user. Without root, take the access to the directory away instead.
    let mode = if is_root { 0o700 } else { 0o000 };
    fs::set_permissions(&dir, fs::Permissions::from_mode(mode)).unwrap();
    let copy = sandbox.path().join("copy");
    for args in [&["status"][..], &["run"], &["audit"], &["repair"], &["backup", path(&copy)], &["init"]] {
        let args = [args, &["--data-dir", path(&dir)]].concat();
        let output = if is_root { program_as_nobody(sandbox.path(), &args) } else { program(&args, |_| {}) };
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(1), "{args:?}: {stderr}");
        assert!(stderr.contains("permission denied"), "{args:?}: {stderr}");
        assert!(stderr.contains(path(&dir)), "{args:?}: {stderr}");
    }
    fs::set_permissions(&dir, fs::Permissions::from_mode(0o700)).unwrap();
}

#[test]
fn files_that_another_user_left_in_a_node_are_named() {
    use std::os::unix::fs::chown;

    if !rustix::process::geteuid().is_root() {
        return support::skip("only root can run programs as another user");
    }
    let sandbox = support::sandbox();
    fs::set_permissions(sandbox.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let dir = sandbox.path().join("node");
    fs::create_dir(&dir).unwrap();
    chown(&dir, Some(NOBODY), Some(NOBODY)).unwrap();
    let as_nobody = |args: &[&str]| program_as_nobody(sandbox.path(), &[args, &["--data-dir", path(&dir)]].concat());
    let init = as_nobody(&["init", "--no-offer"]);
    assert!(init.status.success(), "{init:?}");
    // The state after `sudo tombolo repair`.
    let tables = dir.join("tables");
    fs::create_dir(&tables).unwrap();
    fs::set_permissions(&tables, fs::Permissions::from_mode(0o700)).unwrap();
    let output = as_nobody(&["run"]);
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    assert!(stderr.contains("permission denied"), "{stderr}");
    assert!(stderr.contains(path(&tables)), "{stderr}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_audit_accepts_an_older_ledger_and_reports_a_cut_one() {
    let mut pair = Pair::new(&offer("4", "4Gi", 8), FAST).await;
    let first = submit(&pair.borrower, &page(&pair.sandbox, "first")).await;
    running(&pair.borrower, &first).await;
    let old = pair.sandbox.path().join("old");
    pair.provider.expect(&["backup", path(&old.join("provider"))]).await.unwrap();
    pair.borrower.expect(&["backup", path(&old.join("consumer"))]).await.unwrap();
    pair.borrower.expect(&["delete", &first, "--wait"]).await.unwrap();
    let second = submit(&pair.borrower, &page(&pair.sandbox, "second")).await;
    running(&pair.borrower, &second).await;
    pair.stop().await;
    for (node, other) in [(&pair.provider, "consumer"), (&pair.borrower, "provider")] {
        let ledger = old.join(other).join("ledger");
        let report = node.json(&["audit", "--against", path(&ledger)]).await.unwrap();
        assert_eq!(report["ok"], true, "{report:#}");
    }
    let ledger = pair.provider.dir().join("ledger");
    let whole = fs::read(&ledger).unwrap();
    fs::write(&ledger, &whole[..whole.len() - 7]).unwrap();
    let report = pair.provider.json(&["audit"]).await.unwrap();
    let offset = report["cutOff"]["offset"].as_u64().unwrap();
    let bytes = report["cutOff"]["bytes"].as_u64().unwrap();
    assert_eq!(offset + bytes, whole.len() as u64 - 7, "{report:#}");
    assert!(pair.provider.expect(&["audit"]).await.unwrap().contains("incomplete"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_reports_a_full_disk_and_starts_again() {
    /// Enough for a node and some intents, in MiB.
    const DISK_MIB: u64 = 24;
    let sandbox = support::sandbox();
    let mut node = sandbox.node("node");
    match PrivateDisk::new(node.dir(), DISK_MIB).await {
        Ok(disk) => node.use_disk(disk),
        // The system may not permit it.
        Err(error) => return support::skip(&format!("cannot create a small disk: {error:#}")),
    }
    // A container engine would not see this disk, and would fail its trial.
    node.expect(&["init", "--domain", "test", "--no-offer", "--runtime", "wasm"]).await.unwrap();
    node.configure("listen = [\"/ip4/127.0.0.1/tcp/0\"]\nmdns = false\n[storage]\nfloor-mib = 2").unwrap();
    node.configure(&offer("1", "1Gi", 8)).unwrap();
    node.start().await.unwrap();
    let intent = submit(&node, &page(&sandbox, "page")).await;
    running(&node, &intent).await;

    // Fill the disk to the last byte, so that nothing can be recorded.
    let mut filler = fs::File::create(node.dir().join("filler")).unwrap();
    while std::io::Write::write_all(&mut filler, &[0; 4096]).is_ok() {}
    node.until("/v1/status", |status| text(&status[0], "warning").contains("this node's disk")).await.unwrap();
    let output = node.expect(&["status"]).await.unwrap();
    assert!(output.contains("warning: this node's disk is nearly full"), "{output}");
    // This does not fit into the rest of the ledger's last page. So its record must wait, and all later ones, too.
    let greeting = "x".repeat(8 << 10);
    let spec = format!(
        "  workloads: [{{ name: web, wasm: ./hello.wasm, resources: {{ cpu: 100m, memory: 32Mi }}, env: {{ GREETING: {greeting} }} }}]\n"
    );
    let large = support::intent(&sandbox, "large", &spec);
    let _waiting = node.program().arg("submit").arg(&large).spawn().unwrap();
    node.until("/v1/intents", |intents| rows(intents).len() == 2).await.unwrap();
    let deleted = node.command(&["delete", &intent, "--wait", "--timeout", "1s"]).await.unwrap();
    refused(&deleted, 1, &["within 1s"]);
    node.kill().await.unwrap();
    node.start().await.unwrap();
    assert!(text(&node.json(&["status"]).await.unwrap()[0], "warning").contains("this node's disk"));
    // An open file would keep its disk space.
    drop(filler);
    fs::remove_file(node.dir().join("filler")).unwrap();
    node.until("/v1/status", |status| status[0]["warning"].is_null()).await.unwrap();
    node.expect(&["delete", &intent, "--wait"]).await.unwrap();
}
