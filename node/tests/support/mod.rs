//! Shared code of the tests with real daemons: creates domains and intents, and reads tables.
#![allow(dead_code, unreachable_pub, clippy::unwrap_used, clippy::expect_used, clippy::panic)]

pub mod borders;
pub mod https;

use std::{fs, io::Write as _, path::PathBuf, time::Duration};

use kernel::Resources;
use serde_json::Value;
use tombolo::sandbox::{Node, Output, Sandbox};

/// Components: `HELLO` serves a page that names the node, `BATCH` prints a few lines and ends.
pub const HELLO: &[u8] = include_bytes!("../../../examples/hello.wasm");
pub const BATCH: &[u8] = include_bytes!("../../../examples/batch.wasm");

/// Timeouts that are short enough to wait for, and long enough for a busy machine.
pub const FAST: &str = r#"
[contract]
lease = "3s"
repeat-after = "200ms"
[transport]
ping-every = "1s"
ping-failures = 3
redial-most = "500ms"
[vfabric]
grace = "1s"
longest-retry = "1s"
[rear]
settle = "1s"
"#;

/// Adds the longest time for which a contract lasts without contact.
pub fn lasting(settings: &str, span: &str) -> String {
    settings.replace("[contract]", &format!("[contract]\nmax-away = \"{span}\""))
}

/// Reports that this machine can't run a test. With `TOMBOLO_NO_SKIP`, which CI sets, the test fails instead.
pub fn skip(reason: &str) {
    assert!(std::env::var_os("TOMBOLO_NO_SKIP").is_none(), "TOMBOLO_NO_SKIP forbids skipping this test: {reason}");
    // Unlike `eprintln!`, this is shown for a test that passes.
    std::io::stderr().write_all(format!("skipped: {reason}\n").as_bytes()).unwrap();
}

pub fn sandbox() -> Sandbox {
    let docker = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/support/users-docker");
    Sandbox::new(env!("CARGO_BIN_EXE_tombolo")).unwrap().with_variable("TOMBOLO_DOCKER", docker)
}

/// Returns the settings of an offer that can be sold in steps of 0.1 cores and 16 MiB.
pub fn offer(cpu: &str, memory: &str, pods: u32) -> String {
    format!(
        r#"
[[offer]]
name = "spare"
characteristics = {{ architecture = "amd64", cpu = "{cpu}", memory = "{memory}", pods = "{pods}" }}
policies = {{ partitionable = {{ min = {{ cpu = "100m", memory = "32Mi", pods = "1" }}, step = {{ cpu = "100m", memory = "16Mi", pods = "1" }} }} }}
price = {{ amount = "0.08", currency = "EUR", period = "hour" }}
location = {{ country = "IT" }}
"#
    )
}

/// A provider and a borrower of one domain.
pub struct Pair {
    // Declared before the sandbox, so that the processes end before their directories are removed.
    pub provider: Node,
    pub borrower: Node,
    pub sandbox: Sandbox,
}

impl Pair {
    pub async fn new(offer: &str, settings: &str) -> Self {
        let sandbox = sandbox();
        // An offer is a TOML array of tables, so the other settings must come before it.
        let provider = sandbox.create_domain("provider", "test", &format!("{settings}\n{offer}")).await.unwrap();
        let borrower = sandbox.join("consumer", &provider, settings).await.unwrap();
        Self { provider, borrower, sandbox }
    }

    pub async fn stop(&mut self) {
        self.borrower.stop().await.unwrap();
        self.provider.stop().await.unwrap();
    }

    /// Shuts both nodes down, and audits their ledgers, each alone and against the other.
    pub async fn audited(mut self) {
        self.stop().await;
        audit(&self.provider, &self.borrower).await;
    }
}

/// Audits two ledgers, each alone and against the other.
pub async fn audit(one: &Node, other: &Node) {
    for (this, that) in [(one, other), (other, one)] {
        let ledger = that.dir().join("ledger");
        for args in [vec!["audit"], vec!["audit", "--against", ledger.to_str().unwrap()]] {
            let report = this.json(&args).await.unwrap();
            assert_eq!(report["ok"], true, "{args:?} at {}: {report:#}", this.dir().display());
        }
    }
}

/// Writes an intent and the components that it may use, and returns the intent's path.
pub fn intent(sandbox: &Sandbox, name: &str, spec: &str) -> PathBuf {
    fs::write(sandbox.path().join("hello.wasm"), HELLO).unwrap();
    fs::write(sandbox.path().join("batch.wasm"), BATCH).unwrap();
    let file = sandbox.path().join(format!("{name}.yaml"));
    let text = format!("apiVersion: tombolo/v1\nkind: Intent\nmetadata: {{ name: {name} }}\nspec:\n{spec}");
    fs::write(&file, text).unwrap();
    file
}

/// Writes an intent for a page with half a core, and returns its path.
pub fn page(sandbox: &Sandbox, name: &str) -> PathBuf {
    pages(sandbox, name, 1)
}

/// Writes an intent for several replicas of the page, and returns its path.
pub fn pages(sandbox: &Sandbox, name: &str, replicas: u32) -> PathBuf {
    let spec = format!(
        "  workloads:
    - name: web
      wasm: ./hello.wasm
      resources: {{ cpu: 500m, memory: 64Mi }}
      ports: [{{ name: http, port: 80 }}]
      env: {{ GREETING: hello }}
      replicas: {replicas}
  term: 1h
"
    );
    intent(sandbox, name, &spec)
}

/// Changes an intent so that it fails at once if there is no capacity.
pub fn without_wait(file: PathBuf) -> PathBuf {
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, format!("{text}  wait: 0s\n")).unwrap();
    file
}

/// Submits an intent without waiting, and returns its id.
pub async fn submit(node: &Node, file: &std::path::Path) -> String {
    let response = node.json(&["submit", file.to_str().unwrap()]).await.unwrap();
    text(&response, "id").to_owned()
}

/// Waits until an intent runs; panics if it fails.
pub async fn running(node: &Node, id: &str) -> Value {
    let intent = node.follow(id, has_result).await.unwrap();
    assert_eq!(intent["phase"], "Running", "{intent:#}\n{}", node.log());
    intent
}

/// Returns whether an intent runs or has ended.
pub fn has_result(intent: &Value) -> bool {
    matches!(text(intent, "phase"), "Running" | "Succeeded" | "Failed" | "Deleted")
}

/// Fetches the page of an intent's first workload.
pub async fn fetch(intent: &Value) -> Result<String, String> {
    let url = intent.pointer("/workloads/0/endpoints/0/url").and_then(Value::as_str).ok_or("no endpoint")?;
    let response = reqwest::get(url).await.map_err(|error| error.to_string())?;
    let response = response.error_for_status().map_err(|error| error.to_string())?;
    response.text().await.map_err(|error| error.to_string())
}

/// Repeats a question to another program, which sends no events, until it has an answer.
pub async fn ask_until<T, F: Future<Output = Option<T>>>(ask: impl Fn() -> F) -> T {
    let asking = async {
        loop {
            match ask().await {
                Some(answer) => return answer,
                None => tokio::task::yield_now().await,
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(180), asking).await.expect("must have an answer in time")
}

pub fn text<'a>(value: &'a Value, field: &str) -> &'a str {
    value.get(field).and_then(Value::as_str).unwrap_or_default()
}

pub fn rows(table: &Value) -> &[Value] {
    table.as_array().map_or(&[], Vec::as_slice)
}

/// Reads amounts of resources from JSON.
pub fn resources(value: &Value) -> Resources {
    let of = |name: &str| value.get(name).and_then(Value::as_str).unwrap_or("0").parse().unwrap();
    Resources { cpu: of("cpu"), memory: of("memory"), pods: of("pods"), storage: of("storage"), gpu: of("gpu") }
}

/// Returns a node's only flavour.
pub async fn flavour(node: &Node) -> Value {
    let table = node.get("/v1/flavours").await.unwrap();
    assert_eq!(rows(&table).len(), 1, "{table:#}");
    table[0].clone()
}

/// Returns the available resources of a node's only flavour.
pub async fn available(node: &Node) -> Resources {
    resources(&flavour(node).await["available"])
}

/// Waits until a flavour's whole base is available again. A released allocation takes capacity until its workloads are
/// gone.
pub async fn restored(node: &Node, base: &Resources) {
    node.until("/v1/flavours", |table| resources(&rows(table)[0]["available"]) == *base).await.unwrap();
}

/// Returns the live contracts of a node: id and digest, in order.
pub async fn live_contracts(node: &Node) -> Vec<(String, String)> {
    let table = node.get("/v1/contracts").await.unwrap();
    let live = rows(&table).iter().filter(|contract| matches!(text(contract, "state"), "Signed" | "Active"));
    let mut live: Vec<_> =
        live.map(|contract| (text(contract, "id").to_owned(), text(contract, "digest").to_owned())).collect();
    live.sort();
    live
}

/// Returns the live allocations of a node: type and status.
pub async fn live_allocations(node: &Node) -> Vec<(String, String)> {
    let table = node.get("/v1/allocations").await.unwrap();
    let live = rows(&table).iter().filter(|allocation| text(allocation, "status") != "Released");
    live.map(|allocation| (text(allocation, "type").to_owned(), text(allocation, "status").to_owned())).collect()
}

/// Waits until a node has no live contracts, reservations, allocations or virtual routers.
pub async fn released(node: &Node) {
    let none = |field: &'static str, over: &'static [&'static str]| {
        move |table: &Value| rows(table).iter().all(|row| over.contains(&text(row, field)))
    };
    node.until("/v1/contracts", none("state", &["Released", "Expired", "Lost"])).await.unwrap();
    node.until("/v1/reservations", none("state", &["Purchased", "Released", "Expired"])).await.unwrap();
    node.until("/v1/allocations", none("status", &["Released"])).await.unwrap();
    node.until("/v1/routers", |table| rows(table).is_empty()).await.unwrap();
}

/// Checks that a command failed with this exit code, and printed one line of error with all of `words`.
#[track_caller]
pub fn refused(output: &Output, code: i32, expected: &[&str]) {
    assert_eq!(output.code, Some(code), "{output:?}");
    let lines: Vec<_> = output.stderr.lines().filter(|line| line.starts_with("tombolo: ")).collect();
    assert_eq!(lines.len(), 1, "exactly one line of error: {output:?}");
    for word in expected {
        assert!(lines[0].contains(word), "'{word}' is missing: {output:?}");
    }
}

/// Returns bytes that depend on a seed, and neither repeat nor shrink in compression.
pub(crate) fn noise(seed: &str, length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    let mut random = <rand::rngs::StdRng as rand::SeedableRng>::from_seed(kernel::Digest::of(seed.as_bytes()).0);
    rand::Rng::fill_bytes(&mut random, &mut bytes);
    bytes
}
