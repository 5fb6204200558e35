//! Workloads on another node: commands that run to their end, their logs, and several replicas or none.

use std::process::Stdio;

use crate::support::{
    self, FAST, Pair, available, fetch, has_result, intent, live_contracts, offer, pages, rows, running, submit, text,
};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, BufReader};

/// The output of `batch`, in order, after the line that names the node.
const PRINTED: &[&str] = &["argument 1: red", "argument 2: green", "step 1 of 3", "step 2 of 3", "step 3 of 3", "done"];

#[tokio::test(flavor = "multi_thread")]
async fn a_command_runs_to_its_end_elsewhere_and_its_log_is_read_here() {
    let pair = Pair::new(&offer("4", "4Gi", 8), "").await;
    let borrower = &pair.borrower;
    let provider = &pair.provider;
    let before = available(provider).await;
    let spec = "  workloads:
    - name: batch
      wasm: ./batch.wasm
      args: [red, green]
      resources: { cpu: 500m, memory: 64Mi }
  term: 1h
";
    let file = intent(&pair.sandbox, "batch", spec);
    // The command succeeds at once, which `--wait` accepts like running.
    borrower.expect(&["submit", file.to_str().unwrap(), "--wait"]).await.unwrap();
    let list = borrower.get("/v1/intents").await.unwrap();
    let id = text(&list[0], "id").to_owned();
    let intent = borrower.follow(&id, |intent| intent["phase"] == "Succeeded").await.unwrap();
    let workload = &intent["workloads"][0];
    assert_eq!((text(workload, "status"), text(workload, "node")), ("Succeeded", provider.id()));
    // The contract has ended, so nothing more is paid.
    support::released(borrower).await;
    support::restored(provider, &before).await;

    // `logs -f` prints the log of an ended workload, and ends.
    let logs = borrower.expect(&["logs", "batch", "-f"]).await.unwrap();
    let mut lines: Vec<_> = logs.lines().collect();
    assert_eq!(lines.remove(0), format!("batch on {}", provider.id()));
    // Standard output and standard error arrive separately, so lines may be in another order.
    lines.sort_unstable();
    let mut printed = PRINTED.to_vec();
    printed.sort_unstable();
    assert_eq!(lines, printed);
    borrower.expect(&["delete", &id, "--wait"]).await.unwrap();
    assert_eq!(available(provider).await, before);
    pair.audited().await;
}

/// Returns a command that prints a line to standard error and fails.
fn failing_component() -> Vec<u8> {
    let text = r#"(component
        (import "wasi:io/error@0.2.3" (instance $errors (export "error" (type (sub resource)))))
        (alias export $errors "error" (type $error))
        (import "wasi:io/streams@0.2.3" (instance $streams
            (export "output-stream" (type $out (sub resource)))
            (alias outer 1 $error (type $e)) (export "error" (type $error (eq $e)))
            (type $why (variant (case "last-operation-failed" (own $error)) (case "closed")))
            (export "stream-error" (type $failed (eq $why)))
            (export "[method]output-stream.blocking-write-and-flush"
                (func (param "self" (borrow $out)) (param "contents" (list u8)) (result (result (error $failed)))))))
        (alias export $streams "output-stream" (type $out))
        (import "wasi:cli/stderr@0.2.3" (instance $stderr
            (alias outer 1 $out (type $o)) (export "output-stream" (type $stream (eq $o)))
            (export "get-stderr" (func (result (own $stream))))))
        (core module $libc (memory (export "memory") 1) (data (i32.const 100) "no database\n"))
        (core instance $libc (instantiate $libc))
        (core func $get (canon lower (func $stderr "get-stderr")))
        (core func $write (canon lower (func $streams "[method]output-stream.blocking-write-and-flush")
            (memory (core memory $libc "memory"))))
        (core module $m
            (import "host" "get" (func $get (result i32)))
            (import "host" "write" (func $write (param i32 i32 i32 i32)))
            (func (export "run") (result i32)
                (call $write (call $get) (i32.const 100) (i32.const 12) (i32.const 16))
                (i32.const 1)))
        (core instance $i (instantiate $m
            (with "host" (instance (export "get" (func $get)) (export "write" (func $write))))))
        (func $run (result (result)) (canon lift (core func $i "run")))
        (instance $exported (export "run" (func $run)))
        (export "wasi:cli/run@0.2.3" (instance $exported)))"#;
    wat::parse_str(text).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_job_keeps_its_reason_and_its_log_over_restarts_and_does_not_run_again() {
    let mut pair = Pair::new(&offer("4", "4Gi", 8), FAST).await;
    let before = available(&pair.provider).await;
    std::fs::write(pair.sandbox.path().join("fails.wasm"), failing_component()).unwrap();
    let spec = |restart: &str| {
        format!("  workloads: [{{ name: w, wasm: ./fails.wasm, resources: {{ cpu: 100m, memory: 64Mi }}{restart} }}]\n")
    };
    let once = submit(&pair.borrower, &intent(&pair.sandbox, "once", &spec(", restart: never"))).await;
    pair.borrower.follow(&once, |intent| intent["phase"] == "Failed").await.unwrap();
    support::released(&pair.borrower).await;
    for _ in 0..2 {
        let shown = pair.borrower.expect(&["intents", "show", "once"]).await.unwrap();
        assert!(shown.contains("\nfailed: w "), "{shown}");
        assert!(shown.contains("ended with an error"), "{shown}");
        assert_eq!(pair.borrower.expect(&["logs", "once"]).await.unwrap(), "no database\n");
        for node in [&mut pair.provider, &mut pair.borrower] {
            node.stop().await.unwrap();
            node.start().await.unwrap();
        }
    }
    support::released(&pair.provider).await;
    support::restored(&pair.provider, &before).await;
    assert_eq!(pair.borrower.expect(&["delete", "once", "--wait"]).await.unwrap().lines().count(), 1);

    // A workload that is restarted repeatedly shows the reason.
    let loops = submit(&pair.borrower, &intent(&pair.sandbox, "loops", &spec(""))).await;
    let has_reason = |intent: &Value| text(intent, "reason").contains("ended with an error; restarting it");
    let intent = pair.borrower.follow(&loops, has_reason).await.unwrap();
    assert_eq!(intent["phase"], "Deploying", "{intent:#}");
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn wait_tells_whether_a_job_has_succeeded() {
    let pair = Pair::new(&offer("4", "4Gi", 8), FAST).await;
    std::fs::write(pair.sandbox.path().join("fails.wasm"), failing_component()).unwrap();
    for (name, code) in [("batch", 0), ("fails", 1)] {
        let resources = "resources: { cpu: 100m, memory: 64Mi }";
        let spec = format!("  workloads: [{{ name: w, wasm: ./{name}.wasm, restart: never, {resources} }}]\n");
        submit(&pair.borrower, &intent(&pair.sandbox, name, &spec)).await;
        let waited = pair.borrower.command(&["wait", name]).await.unwrap();
        assert_eq!(waited.code, Some(code), "{waited:?}");
    }
    running(&pair.borrower, &submit(&pair.borrower, &pages(&pair.sandbox, "page", 1)).await).await;
    let waited = pair.borrower.command(&["wait", "page", "--timeout", "100ms"]).await.unwrap();
    support::refused(&waited, 1, &["page is still Running"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_followed_log_goes_on_as_the_workload_prints() {
    let pair = Pair::new(&offer("4", "4Gi", 8), "").await;
    let id = submit(&pair.borrower, &pages(&pair.sandbox, "page", 1)).await;
    let intent = running(&pair.borrower, &id).await;
    let mut following = pair.borrower.program().args(["logs", "page", "-f"]).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(following.stdout.take().unwrap()).lines();
    // Each request logs one line; wait for it before the next request.
    for _ in 0..3 {
        fetch(&intent).await.unwrap();
        let line = tokio::time::timeout(std::time::Duration::from_secs(60), lines.next_line()).await;
        assert_eq!(line.expect("a log line within a minute").unwrap().as_deref(), Some("served /"));
    }
    following.kill().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_run_all_or_none() {
    // Capacity for two replicas of half a core.
    let pair = Pair::new(&offer("1", "4Gi", 8), "").await;
    let borrower = &pair.borrower;
    let provider = &pair.provider;
    let before = available(provider).await;

    let three = submit(borrower, &support::without_wait(pages(&pair.sandbox, "three", 3))).await;
    let three = borrower.follow(&three, has_result).await.unwrap();
    assert_eq!(three["phase"], "Failed", "{three:#}");
    assert!(text(&three, "reason").contains("Unavailable"), "{three:#}");
    support::released(provider).await;
    // The reservations for the first two are released.
    support::restored(provider, &before).await;
    let table = provider.get("/v1/contracts").await.unwrap();
    assert!(rows(&table).is_empty(), "no contract is made if only some replicas fit: {table:#}");

    let two = submit(borrower, &pages(&pair.sandbox, "two", 2)).await;
    let two = running(borrower, &two).await;
    let workloads = rows(&two["workloads"]);
    assert_eq!(workloads.len(), 2, "{two:#}");
    for workload in workloads {
        assert_eq!((text(workload, "status"), text(workload, "node")), ("Running", provider.id()));
        let url = workload["endpoints"][0]["url"].as_str().unwrap();
        assert!(reqwest::get(url).await.unwrap().text().await.unwrap().contains(provider.id()));
    }
    assert_eq!(live_contracts(borrower).await, live_contracts(provider).await);
    borrower.expect(&["delete", "two", "--wait"]).await.unwrap();
    assert_eq!(available(provider).await, before);
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_intent_with_several_workloads_runs_each() {
    let pair = Pair::new(&offer("4", "4Gi", 8), "").await;
    let spec = "  workloads:
    - name: web
      wasm: ./hello.wasm
      resources: { cpu: 500m, memory: 64Mi }
      ports: [{ name: http, port: 80 }]
    - name: batch
      wasm: ./batch.wasm
      resources: { cpu: 200m, memory: 64Mi }
";
    let id = submit(&pair.borrower, &intent(&pair.sandbox, "both", spec)).await;
    let both = running(&pair.borrower, &id).await;
    assert_eq!(rows(&both["workloads"]).len(), 2);
    let logs = format!("/v1/intents/{id}/logs?workload=batch");
    let logs = pair.borrower.until(&logs, |chunk| rows(&chunk["lines"]).len() >= 5).await.unwrap();
    assert!(text(&logs["lines"][0], "text").contains(pair.provider.id()));
    pair.borrower.expect(&["delete", &id, "--wait"]).await.unwrap();
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn price_and_place_limits_are_respected() {
    let pair = Pair::new(&offer("4", "4Gi", 8), "").await;
    let workload = "  workloads:
    - name: web
      wasm: ./hello.wasm
      resources: { cpu: 500m, memory: 64Mi }
";
    let cases = [
        ("dear", "  price: { max: 0.000001, currency: EUR, period: hour }\n"),
        ("abroad", "  where: { location: DE }\n"),
        ("currency", "  price: { max: 100, currency: USD, period: hour }\n"),
    ];
    for (name, condition) in cases {
        let file = support::without_wait(intent(&pair.sandbox, name, &format!("{workload}{condition}")));
        let id = submit(&pair.borrower, &file).await;
        let failed = pair.borrower.follow(&id, has_result).await.unwrap();
        assert_eq!(failed["phase"], "Failed", "{failed:#}");
        assert!(text(&failed, "reason").len() > 10, "{failed:#}");
    }
    let allowed = "  price: { max: 0.05, currency: EUR, period: hour }\n  where: { location: IT }\n";
    let id = submit(&pair.borrower, &intent(&pair.sandbox, "allowed", &format!("{workload}{allowed}"))).await;
    running(&pair.borrower, &id).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_browser_opens_a_page_under_its_own_host_name() {
    let pair = Pair::new(&offer("4", "4Gi", 8), "").await;
    let id = submit(&pair.borrower, &pages(&pair.sandbox, "hello", 1)).await;
    let running = running(&pair.borrower, &id).await;
    let endpoint = &running["workloads"][0]["endpoints"][0];
    let url = text(endpoint, "url");
    let page = text(endpoint, "page");
    let address: std::net::SocketAddr = url.trim_start_matches("http://").trim_end_matches('/').parse().unwrap();
    assert_eq!(page, format!("http://web.hello.localhost:{}/", address.port()));
    let no_redirects = reqwest::redirect::Policy::none();
    let browser = reqwest::Client::builder().redirect(no_redirects).resolve("web.hello.localhost", address);
    let browser = browser.user_agent("Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0").build();
    let open = async |url: &str| {
        let request = browser.as_ref().unwrap().get(url).header("connection", "keep-alive");
        request.header("sec-fetch-mode", "navigate").send().await.unwrap()
    };
    let redirect = open(url).await;
    assert_eq!((redirect.status().as_u16(), redirect.headers()["location"].to_str().unwrap()), (307, page));
    assert!(open(page).await.text().await.unwrap().contains(pair.provider.id()));
    assert!(fetch(&running).await.unwrap().contains(pair.provider.id()));
}
