//! `logs`: its tail, lines that are gone, and following over restarts.

use std::{process::Stdio, time::Duration};

use crate::support::{self, FAST, Pair, lasting, offer, page, refused, running, submit, text};
use serde_json::Value;
use tokio::io::{AsyncBufRead, AsyncBufReadExt as _, BufReader, Lines};

/// Returns the next line that contains a text.
async fn line_with(lines: &mut Lines<impl AsyncBufRead + Unpin>, part: &str) -> String {
    let find = async {
        loop {
            let line = lines.next_line().await.unwrap().unwrap_or_else(|| panic!("it has ended before '{part}'"));
            if line.contains(part) {
                return line;
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(60), find).await.unwrap_or_else(|_| panic!("no line with '{part}'"))
}

/// Opens a path of the page, which logs one line for it.
async fn visit(intent: &Value, path: &str) {
    let url = format!("{}{path}", text(&intent["workloads"][0]["endpoints"][0], "url"));
    while !reqwest::get(&url).await.is_ok_and(|response| response.status().is_success()) {}
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_lines_are_counted_unless_they_are_before_the_tail() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("node", "alpha", &format!("{FAST}{}", offer("2", "512Mi", 4))).await.unwrap();
    let id = submit(&node, &page(&sandbox, "page")).await;
    let intent = running(&node, &id).await;
    // More than the MiB that a log keeps.
    for number in 0..300 {
        visit(&intent, &format!("{number:04000}")).await;
    }
    node.until(&format!("/v1/intents/{id}/logs?from=299"), |log| log["next"] == 300).await.unwrap();
    let all = node.command(&["logs", &id]).await.unwrap();
    let lines: Vec<_> = all.stdout.lines().collect();
    assert!(all.stderr.contains(&format!(" {} earlier lines were discarded", 300 - lines.len())), "{}", all.stderr);
    let tail = node.command(&["logs", &id, "--tail", "2"]).await.unwrap();
    assert_eq!((tail.stdout.lines().collect::<Vec<_>>(), &*tail.stderr), (lines[lines.len() - 2..].to_vec(), ""));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_followed_log_goes_on_over_restarts_of_both_daemons() {
    let mut pair = Pair::new(&offer("4", "4Gi", 8), &lasting(FAST, "1h")).await;
    let id = submit(&pair.borrower, &page(&pair.sandbox, "page")).await;
    let intent = running(&pair.borrower, &id).await;
    let mut command = pair.borrower.program();
    let mut following =
        command.args(["logs", "page", "-f"]).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(following.stdout.take().unwrap()).lines();
    let mut notes = BufReader::new(following.stderr.take().unwrap()).lines();
    for path in ["one", "two", "three"] {
        visit(&intent, path).await;
        assert_eq!(line_with(&mut lines, "served").await, format!("served /{path}"));
    }

    pair.borrower.stop().await.unwrap();
    line_with(&mut notes, "the daemon isn't responding").await;
    pair.borrower.start().await.unwrap();
    visit(&running(&pair.borrower, &id).await, "four").await;
    line_with(&mut lines, "served /four").await;

    // A component starts again with its provider, and so does its log.
    pair.provider.kill().await.unwrap();
    pair.provider.start().await.unwrap();
    visit(&running(&pair.borrower, &id).await, "five").await;
    line_with(&mut notes, "has restarted this log").await;
    line_with(&mut lines, "served /five").await;

    pair.borrower.expect(&["delete", &id]).await.unwrap();
    assert!(following.wait().await.unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_followed_log_waits_for_the_place_of_its_replica() {
    let pair = Pair::new(&offer("500m", "4Gi", 8), FAST).await;
    let first = submit(&pair.borrower, &page(&pair.sandbox, "first")).await;
    running(&pair.borrower, &first).await;
    let id = submit(&pair.borrower, &page(&pair.sandbox, "second")).await;
    refused(&pair.borrower.command(&["logs", &id, "-f", "--workload", "other"]).await.unwrap(), 1, &["'other'"]);
    let mut command = pair.borrower.program();
    let mut following =
        command.args(["logs", &id, "-f"]).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut notes = BufReader::new(following.stderr.take().unwrap()).lines();
    line_with(&mut notes, "waiting for it").await;
    pair.borrower.expect(&["delete", &first, "--wait"]).await.unwrap();
    visit(&running(&pair.borrower, &id).await, "").await;
    line_with(&mut BufReader::new(following.stdout.take().unwrap()).lines(), "served /").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_outlives_stop_and_start() {
    let pair = Pair::new(&offer("4", "4Gi", 8), FAST).await;
    let node = &pair.borrower;
    let id = submit(node, &page(&pair.sandbox, "page")).await;
    visit(&running(node, &id).await, "one").await;
    node.expect(&["stop", "page"]).await.unwrap();
    assert_eq!(node.expect(&["logs", "page", "-f"]).await.unwrap(), "served /one\n");

    node.expect(&["start", "page", "--wait"]).await.unwrap();
    visit(&running(node, &id).await, "two").await;
    node.until(&format!("/v1/intents/{id}/logs?from=1"), |log| log["next"] == 2).await.unwrap();
    assert_eq!(node.expect(&["logs", "page"]).await.unwrap(), "served /one\nserved /two\n");
    assert_eq!(node.expect(&["logs", "page", "--tail", "1"]).await.unwrap(), "served /two\n");

    node.expect(&["delete", "page", "--wait"]).await.unwrap();
    assert_eq!(node.command(&["logs", &id]).await.unwrap().code, Some(1));
}
