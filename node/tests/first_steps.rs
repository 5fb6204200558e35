//! The output that a newcomer sees first: of `submit --wait`, of `submit --image`, and of the demonstration.

use std::fs;

use crate::{
    containers::{IMAGE, SETTINGS, container_offer, create_image},
    support::{self, Pair, intent, offer, page, refused},
};

#[tokio::test(flavor = "multi_thread")]
async fn submit_names_the_provider_the_price_and_the_address_in_a_few_lines() {
    let pair = Pair::new(&offer("4", "4Gi", 8), "").await;
    let file = page(&pair.sandbox, "page");
    let printed = pair.borrower.expect(&["submit", file.to_str().unwrap(), "--wait"]).await.unwrap();
    let lines: Vec<_> = printed.lines().collect();
    let [_id, "found 1 offer", contract, running, _page, address] = lines[..] else { panic!("{printed}") };
    assert!(contract.starts_with("web: contract with "), "{printed}");
    assert!(contract.ends_with(" EUR/hour"), "{printed}");
    assert!(running.starts_with("running after "), "{printed}");
    let address = address.strip_prefix("web http ").unwrap();
    assert!(reqwest::get(address).await.unwrap().text().await.unwrap().starts_with("hello from"));

    let table = pair.borrower.expect(&["intents", "list"]).await.unwrap();
    let row: Vec<_> = table.lines().nth(1).unwrap().split_whitespace().collect();
    assert!(matches!(row[..], [_, "page", "Running", "running", "1/1", _, shown] if shown == address), "{table}");

    let spec =
        "  wait: 0s\n  workloads: [{ name: web, wasm: 'example:hello', resources: { cpu: 64, memory: 64Mi } }]\n";
    let file = intent(&pair.sandbox, "large", spec);
    let output = pair.borrower.command(&["submit", file.to_str().unwrap(), "--wait"]).await.unwrap();
    refused(&output, 1, &["large failed", "64"]);
    assert!(output.stderr.contains("tombolo explain large"), "{output:?}");
    assert!(!output.stderr.contains("K8Slice"), "{output:?}");
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_image_runs_without_a_file_and_its_options_can_become_one() {
    if !create_image() {
        return;
    }
    let pair = Pair::new(&container_offer("2", 8), SETTINGS).await;
    let node = &pair.borrower;
    let line = |options: &[&'static str], program: &[&'static str]| {
        [&["submit", "--image", IMAGE, "--memory", "64Mi", "--port", "80"], options, &["--"], program].concat()
    };
    let server = ["/bin/busybox", "httpd", "-f", "-h", "/www"];
    let printed = node.expect(&line(&[], &server)).await.unwrap();
    let address = printed.lines().last().unwrap().strip_prefix("test http ").unwrap();
    assert_eq!(reqwest::get(address).await.unwrap().text().await.unwrap(), "page of a container\n");
    refused(&node.command(&line(&[], &server)).await.unwrap(), 1, &["'test' already exists", "--replace", "--name"]);

    let file = pair.sandbox.path().join("saved.yaml");
    fs::write(&file, node.expect(&line(&["--dry-run", "-o", "yaml"], &server)).await.unwrap()).unwrap();
    let again = node.expect(&["submit", "--replace", "--wait", file.to_str().unwrap()]).await.unwrap();
    assert_eq!(again.lines().next(), printed.lines().next(), "the same intent");
    assert_eq!(again.lines().last(), printed.lines().last(), "under the same address");

    let crashing = node.command(&line(&["--name", "crash"], &["/bin/sh", "-c", "exit 3"])).await.unwrap();
    refused(&crashing, 1, &["crash failed", "code 3"]);
    assert!(crashing.stderr.contains("tombolo logs crash"), "{crashing:?}");
    node.expect(&["delete", "test", "crash", "--wait"]).await.unwrap();
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_demonstration_ends_with_the_next_step_and_shows_all_steps_only_on_request() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("idle", "test", "").await.unwrap();
    let brief = node.expect(&["demo", "--stories", "1"]).await.unwrap();
    assert!(brief.contains("hello from"), "{brief}");
    assert!(brief.contains("tombolo lend"), "{brief}");
    assert!(brief.lines().count() < 22, "{brief}");
    assert!(!brief.contains("REAR"), "{brief}");
    let verbose = node.expect(&["demo", "--stories", "1", "-v"]).await.unwrap();
    assert!(verbose.contains("NO: Node Orchestrator"), "{verbose}");
    assert!(verbose.contains("intent received"), "{verbose}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_demonstration_shows_the_hops_of_both_messages() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("idle", "test", "").await.unwrap();
    let output = node.expect(&["demo"]).await.unwrap();
    let messages: Vec<_> = output.lines().filter_map(|line| line.strip_prefix("  message")).map(str::trim).collect();
    let expected = [
        "LIST_FLAVOURS    borrower → provider",
        "RESERVE_FLAVOUR  borrower → provider",
        "LIST_FLAVOURS    borrower → supernode",
        "RESERVE_FLAVOUR  borrower → provider",
        "LIST_FLAVOURS    borrower → SC → SP",
        "RESERVE_FLAVOUR  borrower → SC → SP → provider",
        "LIST_FLAVOURS    borrower → SC → catalogue",
        "RESERVE_FLAVOUR  borrower → SC → SP → provider",
    ];
    assert_eq!(messages, expected, "{output}");
}
