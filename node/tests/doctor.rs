//! `tombolo doctor` finds ordinary faults, and its remedies work.

use std::{fs, os::unix::fs::PermissionsExt as _, process::Command};

use serde_json::Value;
use tombolo::sandbox::Node;

use crate::support::{Pair, borders::TwoDomains, offer, page, rows, sandbox, submit, text};

/// Returns the checks with a problem, and whether the command succeeded.
fn problems(node: &Node) -> (Vec<(String, String)>, bool) {
    problems_after(node, "")
}

/// Does the same after a command of a shell.
fn problems_after(node: &Node, before: &str) -> (Vec<(String, String)>, bool) {
    let mut command = Command::new("sh");
    command.args(["-c", &format!("{before}\nexec \"$0\" doctor --json --data-dir \"$1\"")]);
    let output = command.arg(env!("CARGO_BIN_EXE_tombolo")).arg(node.dir()).output().unwrap();
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(report["ok"], output.status.success());
    let found = rows(&report["checks"]).iter().filter_map(|check| {
        let remedy = check.get("remedy")?.as_str()?;
        // The disk of this machine may be slow.
        Some((text(check, "id").to_owned(), remedy.to_owned()))
    });
    (found.filter(|(id, _)| id != "disk-speed").collect(), output.status.success())
}

fn has(node: &Node, id: &str, remedy: &str) -> bool {
    let (problems, _) = problems(node);
    let found = problems.iter().any(|(check, text)| check == id && text.contains(remedy));
    assert!(found, "no {id}: {problems:?}");
    found
}

#[tokio::test(flavor = "multi_thread")]
async fn faults_of_a_machine_are_found_without_a_daemon() {
    let sandbox = sandbox();
    let missing = sandbox.node("missing");
    assert!(has(&missing, "data-directory", "tombolo init"));
    let mut node = sandbox.create_domain("node", "test", "").await.unwrap();
    assert_eq!(problems(&node), (Vec::new(), true));
    node.stop().await.unwrap();
    assert!(has(&node, "daemon", "tombolo node start"));

    let config = node.dir().join("config.toml");
    let before = fs::read_to_string(&config).unwrap();
    let change = |text: &str| fs::write(&config, format!("{text}\n{before}")).unwrap();
    change("colour = 1");
    assert!(has(&node, "configuration", "config.toml"));
    fs::write(&config, before.replace("[storage]", "[storage]\nfloor-mib = 100000000000")).unwrap();
    assert!(has(&node, "disk-space", "storage.floor-mib"));
    fs::write(&config, format!("{before}\n{}", offer("4000", "4Gi", 8))).unwrap();
    assert!(has(&node, "offers", "[[offer]]"));
    fs::write(&config, &before).unwrap();

    let ledger = node.dir().join("ledger");
    let intact = fs::read(&ledger).unwrap();
    let mut damaged = intact.clone();
    let middle = damaged.len() / 2;
    damaged[middle] ^= 1;
    fs::write(&ledger, damaged).unwrap();
    assert!(has(&node, "ledger", "tombolo audit"));
    fs::write(&ledger, intact).unwrap();

    let dir = node.dir().to_owned();
    let key = node.dir().join("node.key");
    let set = |path: &std::path::Path, mode| fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    set(&dir, 0o755);
    set(&key, 0o644);
    assert!(has(&node, "data-directory", "chmod 600"));
    set(&dir, 0o700);
    set(&key, 0o600);
    node.start().await.unwrap();
    assert_eq!(problems(&node), (Vec::new(), true));
    let later = fs::metadata(&config).unwrap().modified().unwrap() + std::time::Duration::from_secs(3600);
    fs::File::open(&config).unwrap().set_modified(later).unwrap();
    assert!(has(&node, "restart", "restart the daemon"));
}

#[tokio::test(flavor = "multi_thread")]
async fn limits_and_ports_of_the_machine_are_checked() {
    let sandbox = sandbox();
    let mut node = sandbox.create_domain("node", "test", "").await.unwrap();
    node.stop().await.unwrap();
    let ids = |before: &str| -> Vec<String> { problems_after(&node, before).0.into_iter().map(|(id, _)| id).collect() };
    assert_eq!(ids("ulimit -n 1000"), ["open-files", "daemon"]);
    assert_eq!(ids(""), ["daemon"]);

    let config = node.dir().join("config.toml");
    let before = fs::read_to_string(&config).unwrap();
    let change = |text: &str| {
        let key = text.split(' ').next().unwrap();
        let others: String =
            before.lines().filter(|line| !line.starts_with(key)).map(|line| format!("{line}\n")).collect();
        fs::write(&config, format!("{text}\n{others}")).unwrap();
    };
    change("api = \"0.0.0.0:0\"");
    assert_eq!(ids(""), ["api", "daemon"]);
    let other = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = other.local_addr().unwrap().port();
    change(&format!("listen = [\"/ip4/127.0.0.1/tcp/{port}\"]"));
    assert_eq!(ids(""), ["daemon", "listen"]);
    drop(other);
    assert_eq!(ids(""), ["daemon"]);
    fs::write(&config, before.replacen("[vfabric]", "[vfabric]\nruntimes = [\"wasm\", \"oci\"]", 1)).unwrap();
    assert_eq!(ids("export DOCKER_HOST=unix:///nowhere"), ["containers", "daemon"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_and_refusing_nodes_are_found() {
    let mut domains = TwoDomains::new(&offer("2", "2Gi", 8), "").await;
    domains.sp.expect(&["partner", "suspend", "alpha"]).await.unwrap();
    domains.sc.until("/v1/partners", |partners| rows(partners)[0]["uses"] == false).await.unwrap();
    assert!(has(&domains.sc, "partner", "partner resume"));
    domains.sp.expect(&["partner", "resume", "alpha"]).await.unwrap();
    domains.sc.until("/v1/partners", |partners| rows(partners)[0]["uses"] == true).await.unwrap();
    assert_eq!(problems(&domains.sc), (Vec::new(), true));

    domains.sc.stop().await.unwrap();
    domains.c.until("/v1/peers", |peers| rows(peers).iter().all(|peer| peer["connected"] == false)).await.unwrap();
    assert!(has(&domains.c, "supernodes", "start one of them"));
    domains.sc.start().await.unwrap();
    domains.c.wait_for_peer(&domains.sc).await.unwrap();
    assert_eq!(problems(&domains.c), (Vec::new(), true));

    // The limit counts one intent.
    let config = domains.c.dir().join("config.toml");
    let before = fs::read_to_string(&config).unwrap();
    for (text, expected) in [("[orchestrator]\nintents = 1", vec!["limits"]), ("[orchestrator]", vec![])] {
        domains.c.stop().await.unwrap();
        fs::write(&config, before.replacen("[orchestrator]", text, 1)).unwrap();
        domains.c.start().await.unwrap();
        domains.c.wait_for_peer(&domains.sc).await.unwrap();
        if !expected.is_empty() {
            submit(&domains.c, &page(&domains.sandbox, "page")).await;
        }
        let ids: Vec<_> = problems(&domains.c).0.into_iter().map(|(id, _)| id).collect();
        assert_eq!(ids, expected);
    }
    domains.sc.expect(&["domain", "remove", domains.c.id()]).await.unwrap();
    domains.c.until("/v1/status", |status| !rows(&rows(status)[0]["warnings"]).is_empty()).await.unwrap();
    let (found, _) = problems(&domains.c);
    assert_eq!(found.iter().map(|(id, _)| id.as_str()).collect::<Vec<_>>(), ["removed"], "{found:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn warnings_of_the_daemon_are_checks() {
    let pair = Pair::new(&offer("1", "1Gi", 8), "").await;
    pair.provider.expect(&["node", "drain"]).await.unwrap();
    assert!(has(&pair.provider, "draining", "tombolo node drain --end"));
    pair.provider.expect(&["node", "drain", "--end"]).await.unwrap();
    assert_eq!(problems(&pair.provider), (Vec::new(), true));
}
