//! A node starts from its ledger and keys, also if its other files are damaged, and tells its losses.

mod damage;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use durable::inventory::ENTRIES;
use kernel::Digest;
use rand::{SeedableRng as _, rngs::StdRng, seq::SliceRandom as _};
use reqwest::StatusCode;
use serde_json::Value;
use tokio::time::{error::Elapsed, timeout};
use tombolo::sandbox::{Node, PrivateDisk, Sandbox};

use self::damage::{damage, paths};
use crate::support::{self, available, fetch, intent, offer, page, refused, rows, running, submit, text};

/// The files that a node can't do without.
const ESSENTIAL: [&str; 3] = ["ledger", "node.key", "domain.key"];
/// Files that protect others, each with that other: the node may refuse to start, or miss a swap, if both are damaged.
const GUARDS: [(&str, &str); 2] = [("config.last", "config.toml"), ("repairs.json", "api.token")];
/// Files that only an operator or a cluster would create.
const PLANTED: [(&str, &str); 3] = [
    ("authorities.pem", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"),
    ("daemon.log", "2026-01-01T00:00:00Z  WARN first\n2026-01-01T00:00:01Z  WARN second\n"),
    ("isolates-pods", "6f1d3c52-7a0e-4c1b-9d5e-0123456789ab"),
];
/// Files that a start removes: those of an earlier version, and one of a job that the ledger lacks.
const LEFTOVERS: [(&str, &str); 5] = [
    ("cluster-flavours.json", "[]"),
    ("fluidos.json", "{\"open\":{},\"ended\":[]}"),
    ("liqo-contracts.json", "[]"),
    ("accounts/00000000000000000000000000000000", "{}"),
    ("results/00000000000000000000000000000000/journal", "\0\0\0\0"),
];
const MODEL: &str = "0.25 0.5 0.125\n0.75 1.0 0.375\n";
/// Files to damage before each start.
const AT_ONCE: usize = 6;

/// A stopped node with many files, and a copy of them.
struct Rich {
    node: Node,
    whole: PathBuf,
    page: String,
    /// A token that may only read.
    reader: String,
    state: [Vec<Value>; 3],
    sandbox: Sandbox,
}

impl Rich {
    async fn new() -> Self {
        let sandbox = support::sandbox();
        let settings = format!("gateway = [\"127.0.0.1:0\"]\n[contract]\nlease = \"30m\"\n{}", offer("4", "4Gi", 8));
        let mut node = sandbox.create_domain_as("node", "test", "supernode", &settings).await.unwrap();
        let model = sandbox.path().join("words.txt");
        fs::write(&model, MODEL).unwrap();
        node.expect(&["library", "publish", "heart:1", model.to_str().unwrap()]).await.unwrap();
        let file = page(&sandbox, "page");
        let mounts = "      mounts: { /models: 'library.internal/heart:1' }\n      replicas:";
        fs::write(&file, fs::read_to_string(&file).unwrap().replace("      replicas:", mounts)).unwrap();
        let page = submit(&node, &file).await;
        running(&node, &page).await;
        let spec = "  workloads: [{ name: large, wasm: ./batch.wasm, resources: { cpu: 64, memory: 64Mi } }]\n";
        submit(&node, &intent(&sandbox, "waits", spec)).await;
        let reader = node.json(&["token", "create", "reader", "--scope", "read"]).await.unwrap();
        let reader = text(&reader, "token").to_owned();
        let state = state(&node).await;
        node.stop().await.unwrap();
        let bundle = format!("bundles/{}", Digest::of(b"\0values"));
        let dir = node.dir().to_owned();
        let plant = |(name, content): (&str, &str)| {
            let path = dir.join(name);
            fs::create_dir_all(path.parent().unwrap()).and_then(|()| fs::write(path, content)).unwrap();
        };
        PLANTED.into_iter().chain([(bundle.as_str(), "\0values")]).for_each(plant);
        node.start().await.unwrap();
        serving(&node, &page).await.unwrap();
        assert_eq!(repaired(&node).await, "");
        node.kill().await.unwrap();
        LEFTOVERS.into_iter().for_each(plant);
        let whole = sandbox.path().join("whole");
        copy(node.dir(), &whole);
        Self { node, whole, page, reader, state, sandbox }
    }

    fn is_whole(&self, name: &str) -> bool {
        fs::read(self.node.dir().join(name)).ok() == fs::read(self.whole.join(name)).ok()
    }

    /// Starts the node after damage, and checks it.
    async fn check(&mut self, done: &str) {
        self.node.start().await.unwrap_or_else(|error| panic!("{done}: {error:#}"));
        let is_needed = |path: &&PathBuf| path.starts_with("modules") || path.starts_with("library/blobs");
        let can_run = paths(&self.whole).iter().filter(is_needed).all(|path| self.is_whole(path.to_str().unwrap()));
        let node = &self.node;
        let told = repaired(&self.node).await;
        assert_eq!(state(node).await[..2], self.state[..2], "{done}");
        assert!(self.is_whole("config.toml"), "{done}: the settings have changed");
        assert!(self.is_whole("gateway.pem") || told.contains("gateway.pem"), "{done}: {told}");

        let read = |folder: &Path, name| fs::read_to_string(folder.join(name)).unwrap().trim().to_owned();
        let admin = read(node.dir(), "api.token");
        let former = read(&self.whole, "api.token");
        assert!(former.starts_with(&admin) || told.contains("api.token"), "{done}: {told}");
        assert_ne!(read(node.dir(), "library/registry.token"), former, "{done}");
        let get = async |path: &str, token: &str| {
            let request = reqwest::Client::new().get(format!("{}{path}", node.api().unwrap()));
            request.bearer_auth(token).send().await.unwrap()
        };
        for weaker in [&self.reader, &read(&self.whole, "library/registry.token"), &read(&self.whole, "isolates-pods")]
        {
            assert!(get("/v1/tokens", weaker).await.status().is_client_error(), "{done}: more rights");
        }
        let reads = get("/v1/status", &self.reader).await.status().is_success();
        assert!(reads || told.contains("tokens.json"), "{done}: {told}");

        let blob = get(&format!("/v1/library/blobs/{}", Digest::of(MODEL.as_bytes())), &admin).await;
        if blob.status() != StatusCode::NOT_FOUND || can_run {
            assert_eq!(blob.text().await.unwrap(), MODEL, "{done}");
        }
        if can_run {
            serving(node, &self.page).await.unwrap_or_else(|error| panic!("{done}: {error}\n{}", node.log()));
            assert_eq!(state(node).await, self.state, "{done}");
        }
        assert!(!node.log().contains("panicked"), "{done}: {}", node.log());
        self.node.stop().await.unwrap_or_else(|error| panic!("{done}: {error:#}"));
    }
}

/// Waits until the page of an intent answers.
async fn serving(node: &Node, id: &str) -> Result<(), Elapsed> {
    let answers = async { while fetch(&node.get(&format!("/v1/intents/{id}")).await.unwrap()).await.is_err() {} };
    timeout(Duration::from_secs(120), answers).await
}

/// Returns a node's intents, its capacity, and its contracts.
async fn state(node: &Node) -> [Vec<Value>; 3] {
    let column =
        async |path, field: &str| rows(&node.get(path).await.unwrap()).iter().map(|row| row[field].clone()).collect();
    [
        column("/v1/intents", "id").await,
        column("/v1/flavours", "characteristics").await,
        column("/v1/contracts", "id").await,
    ]
}

/// Returns the text of the warning about repairs, if there is one.
async fn repaired(node: &Node) -> String {
    let status = node.get("/v1/status").await.unwrap();
    let warning = rows(&status[0]["warnings"]).iter().find(|warning| warning["kind"] == "repaired");
    warning.map(|warning| text(warning, "text").to_owned()).unwrap_or_default()
}

/// Replaces a folder with a copy of another, with the same times and links.
fn copy(from: &Path, to: &Path) {
    let _ = fs::remove_dir_all(to);
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

fn number(variable: &str, default: u64) -> u64 {
    std::env::var(variable).map_or(default, |text| text.parse().unwrap())
}

/// Each pass damages every file and folder once. `TOMBOLO_DAMAGE_PASSES` asks for more, and `TOMBOLO_DAMAGE_SEED` for others.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_starts_after_random_damage_to_all_but_its_ledger_and_keys() {
    let mut rich = Rich::new().await;
    let is_among = |path: &PathBuf, names: &[&str]| names.iter().any(|name| path == Path::new(name));
    let mut all = paths(&rich.whole);
    all.retain(|path| !is_among(path, &ESSENTIAL));
    let is_known = |path: &&PathBuf| ENTRIES.iter().any(|entry| path.starts_with(entry.name));
    assert_eq!(all.iter().find(|path| !is_known(path)), None, "the inventory must have each file");
    let without = |names: &[&str]| all.iter().filter(|path| !is_among(path, names)).cloned().collect::<Vec<_>>();
    let guards = GUARDS.map(|(guard, _)| guard);
    let guarded = GUARDS.map(|(_, guarded)| guarded);
    let unguarded = without(&guarded);
    let not_guarding = without(&guards);

    let first = number("TOMBOLO_DAMAGE_SEED", 1);
    let mut starts = 0;
    for seed in first..first + number("TOMBOLO_DAMAGE_PASSES", 1) {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut shuffled = not_guarding.clone();
        shuffled.shuffle(&mut rng);
        let guards = guards.map(PathBuf::from);
        for (names, others) in
            shuffled.chunks(AT_ONCE).map(|chunk| (chunk, &not_guarding)).chain([(&guards[..], &unguarded)])
        {
            copy(&rich.whole, rich.node.dir());
            let done: Vec<_> = names.iter().map(|name| damage(rich.node.dir(), name, others, &mut rng)).collect();
            rich.check(&format!("seed {seed}: {}", done.join(", "))).await;
            starts += 1;
        }
    }
    eprintln!("{starts} starts after damage to {} files and folders in {}", all.len(), rich.sandbox.path().display());
}

#[tokio::test(flavor = "multi_thread")]
async fn status_doctor_and_metrics_tell_the_repairs_and_losses() {
    let sandbox = support::sandbox();
    let mut node = sandbox.create_domain("node", "test", &offer("4", "4Gi", 8)).await.unwrap();
    let base = available(&node).await;
    let dir = node.dir().to_owned();
    node.expect(&["token", "create", "reader", "--scope", "read"]).await.unwrap();
    node.stop().await.unwrap();
    for name in ["tables/db", "tables/conf", "config.toml"] {
        fs::write(dir.join(name), [0; 4096]).unwrap();
    }
    fs::remove_file(dir.join("tokens.json")).unwrap();
    node.start().await.unwrap();
    assert_eq!(available(&node).await, base);
    assert!(dir.join("tables.damaged-1").is_dir());
    assert!(dir.join("config.toml.damaged").is_file());
    // A restart doesn't end the warning.
    node.kill().await.unwrap();
    node.start().await.unwrap();
    let status = node.expect(&["status"]).await.unwrap();
    let doctor = node.command(&["doctor"]).await.unwrap().stdout;
    for told in ["tables was damaged (rebuilt", "config.toml was damaged", "tokens.json was missing (additional"] {
        assert!(status.contains(told), "{told}: {status}\n{doctor}");
        assert!(doctor.contains(told), "{told}: {status}\n{doctor}");
    }
    let token = fs::read_to_string(dir.join("api.token")).unwrap();
    let metrics = reqwest::Client::new().get(format!("{}/metrics", node.api().unwrap())).bearer_auth(token.trim());
    assert!(metrics.send().await.unwrap().text().await.unwrap().contains("{kind=\"repaired\"} 1"));

    node.stop().await.unwrap();
    for name in ["config.toml", "config.last"] {
        fs::write(dir.join(name), "").unwrap();
    }
    refused(&node.command(&["run"]).await.unwrap(), 1, &["config.toml is missing or damaged", "from a backup"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_damaged_files_starts_on_a_full_disk() {
    let sandbox = support::sandbox();
    let mut node = sandbox.node("node");
    match PrivateDisk::new(node.dir(), 16).await {
        Ok(disk) => node.use_disk(disk),
        // The system may not permit it.
        Err(error) => return support::skip(&format!("cannot create a small disk: {error:#}")),
    }
    node.expect(&["init", "--domain", "test", "--no-offer", "--runtime", "wasm"]).await.unwrap();
    node.use_loopback().unwrap();
    node.configure("[storage]\nfloor-mib = 2").unwrap();
    node.start().await.unwrap();
    node.stop().await.unwrap();
    let dir = node.dir().to_owned();
    let fill = || {
        let mut filler = fs::File::options().append(true).create(true).open(dir.join("filler")).unwrap();
        while std::io::Write::write_all(&mut filler, &[0; 4096]).is_ok() {}
    };
    fs::write(dir.join("tables/conf"), [1; 100]).unwrap();
    fs::remove_dir_all(dir.join("library")).unwrap();
    for name in ["api.port", "listened", "lock", "config.last"] {
        fs::remove_file(dir.join(name)).unwrap();
    }
    fill();
    node.start().await.unwrap();
    assert!(repaired(&node).await.contains("tables was damaged"));
    node.kill().await.unwrap();

    // Commands need the token's file.
    fs::remove_file(dir.join("api.token")).unwrap();
    fill();
    refused(&node.command(&["run"]).await.unwrap(), 1, &["cannot write", "api.token", "No space left"]);
    fs::remove_file(dir.join("filler")).unwrap();
    node.start().await.unwrap();
    assert!(repaired(&node).await.contains("api.token was missing"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_daemon_detaches_from_a_session_outside_its_process_namespace() {
    let unshare = || {
        let mut command = Command::new("unshare");
        command.args(["--pid", "--fork", "--mount-proc"]);
        command
    };
    if !unshare().arg("true").output().is_ok_and(|output| output.status.success()) {
        return support::skip("a process namespace needs root");
    }
    let sandbox = support::sandbox();
    let mut node = sandbox.node("alone");
    node.expect(&["init", "--runtime", "wasm"]).await.unwrap();
    node.use_loopback().unwrap();
    // The daemon ends with the namespace.
    let start = [env!("CARGO_BIN_EXE_tombolo"), "node", "start", "--data-dir"];
    let output = unshare().args(start).arg(node.dir()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}
