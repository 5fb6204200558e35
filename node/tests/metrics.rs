//! The metrics of a real daemon, and the files that use them.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

use serde_json::Value;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpListener,
};
use tombolo::sandbox::Node;

use crate::support::{FAST, Pair, borders::TwoDomains, offer, pages, running, submit, text};

/// Reads the metrics with a token that may only read.
async fn scrape(node: &Node) -> String {
    let created = node.json(&["token", "create", &format!("scrape-{}", rand::random::<u32>())]).await.unwrap();
    let url = format!("{}/metrics", node.api().unwrap());
    let request = reqwest::Client::new().get(url).bearer_auth(text(&created, "token"));
    request.send().await.unwrap().error_for_status().unwrap().text().await.unwrap()
}

fn value(metrics: &str, name: &str) -> f64 {
    let line = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    line.unwrap_or_else(|| panic!("no {name} in\n{metrics}")).parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn capacity_adds_up_while_an_intent_runs() {
    let pair = Pair::new(&offer("4", "4Gi", 8), "").await;
    let cores = |metrics: &str| {
        ["free", "held", "allocated"]
            .map(|state| value(metrics, &format!("tombolo_capacity_cpu_cores{{state=\"{state}\"}}")))
    };
    assert_eq!(cores(&scrape(&pair.provider).await), [4.0, 0.0, 0.0]);
    let id = submit(&pair.consumer, &pages(&pair.sandbox, "page", 1)).await;
    running(&pair.consumer, &id).await;
    let [free, held, allocated] = cores(&scrape(&pair.provider).await);
    assert!(allocated > 0.0 && (free + held + allocated - 4.0).abs() < 1e-9, "{free} {held} {allocated}");
    let metrics = scrape(&pair.consumer).await;
    assert_eq!(value(&metrics, "tombolo_intents{phase=\"Running\"}"), 1.0);
    assert_eq!(value(&metrics, "tombolo_intent_phase_duration_seconds_count{phase=\"deploy\"}"), 1.0);
    pair.audited().await;
}

/// Returns the names of metrics in a file.
fn names(file: &Path) -> BTreeSet<String> {
    let text = fs::read_to_string(file).unwrap();
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    words.filter(|word| word.starts_with("tombolo_") || word.starts_with("process_")).map(str::to_owned).collect()
}

/// Returns the page with all metrics that nodes have served: their types, labels and help texts.
fn reference(metrics: &str) -> String {
    let described = |prefix: &str| -> BTreeMap<&str, &str> {
        metrics.lines().filter_map(|line| line.strip_prefix(prefix)?.split_once(' ')).collect()
    };
    let (kinds, helps) = (described("# TYPE "), described("# HELP "));
    let mut page = "# All metrics\n\n`just reference` writes this page from the program. [monitoring.md](../guides/monitoring.md) says how to \
                    read them.\n\n| metric | type | labels | meaning |\n|---|---|---|---|\n"
        .to_owned();
    for (family, kind) in kinds {
        let name = if kind == "counter" { format!("{family}_total") } else { family.to_owned() };
        let sample = if kind == "histogram" { format!("{name}_sum{{") } else { format!("{name}{{") };
        let pairs = metrics.lines().find_map(|line| line.strip_prefix(&sample)?.split_once('}')).unwrap_or_default().0;
        let labels: Vec<_> =
            pairs.split(',').filter_map(|pair| Some(format!("`{}`", pair.split_once('=')?.0))).collect();
        page += &format!("| `{name}` | {kind} | {} | {} |\n", labels.join(", "), helps[family]);
    }
    page
}

#[tokio::test(flavor = "multi_thread")]
async fn alerts_the_dashboard_and_the_reference_use_metrics_that_exist() {
    let domains = TwoDomains::new(&offer("4", "4Gi", 8), FAST).await;
    let id = submit(&domains.c, &pages(&domains.sandbox, "page", 1)).await;
    running(&domains.c, &id).await;
    let mut metrics = scrape(&domains.c).await;
    domains.c.expect(&["delete", &id, "--wait"]).await.unwrap();
    for node in domains.nodes() {
        metrics += &scrape(node).await;
    }
    let known: BTreeSet<_> = metrics.lines().filter_map(|line| line.split(['{', ' ']).next()).collect();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let (page, wanted) = (root.join("docs/reference/metrics.md"), reference(&metrics));
    if std::env::var_os("TOMBOLO_WRITE_DOCS").is_some() {
        fs::write(&page, &wanted).unwrap();
    }
    assert_eq!(
        fs::read_to_string(page).unwrap(),
        wanted,
        "docs/reference/metrics.md differs from the program: run `just reference`"
    );
    let deploy = root.join("deploy");
    for file in ["prometheus/alerts.yaml", "grafana/tombolo.json"] {
        let used = names(&deploy.join(file));
        let missing: Vec<_> = used.iter().filter(|name| !known.contains(name.as_str())).collect();
        assert!(used.len() > 5 && missing.is_empty(), "{file}: {missing:?}");
    }
}

/// Accepts one request, and returns its JSON.
async fn collected(listener: TcpListener) -> Value {
    let (stream, _) = listener.accept().await.unwrap();
    let mut stream = BufReader::new(stream);
    let mut length = 0;
    loop {
        let mut line = String::new();
        stream.read_line(&mut line).await.unwrap();
        match line.trim().split_once(": ") {
            Some((name, value)) if name.eq_ignore_ascii_case("content-length") => length = value.parse().unwrap(),
            None if line.trim().is_empty() => break,
            _ => {}
        }
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await.unwrap();
    stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}").await.unwrap();
    serde_json::from_slice(&body).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_intent_is_one_trace_with_its_phases_and_steps() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let traces = format!("traces = \"http://{}/v1/traces\"", listener.local_addr().unwrap());
    let pair = Pair::new(&offer("4", "4Gi", 8), &traces).await;
    let id = submit(&pair.consumer, &pages(&pair.sandbox, "page", 1)).await;
    let trace = collected(listener).await;
    let spans = trace.pointer("/resourceSpans/0/scopeSpans/0/spans").and_then(Value::as_array).unwrap();
    assert!(spans.iter().all(|span| span["traceId"] == id), "{trace:#}");
    let names: Vec<_> = spans.iter().map(|span| text(span, "name")).collect();
    assert_eq!(names[..5], ["page", "discover", "reserve", "peer", "deploy"]);
    assert_eq!(spans.len(), 5 + running(&pair.consumer, &id).await["steps"].as_array().unwrap().len());
    for span in &spans[1..] {
        let parent = spans.iter().find(|parent| parent["spanId"] == span["parentSpanId"]).unwrap();
        let time = |span: &Value, name| text(span, name).parse::<u128>().unwrap();
        assert!(time(span, "endTimeUnixNano") >= time(span, "startTimeUnixNano"), "{span:#}");
        assert!(time(span, "endTimeUnixNano") <= time(parent, "endTimeUnixNano"), "{span:#}\n{parent:#}");
    }
}
