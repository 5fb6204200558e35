//! Input from files, standard input and pipes: encodings, size limits, and readers that close the output.

use std::{
    fs,
    io::{Read as _, Write as _},
    path::Path,
    process::{Command, Stdio},
};

use crate::support::{self, flavour, page, refused, rows, text};
use serde_json::json;
use tokio::io::AsyncWriteExt as _;
use tombolo::sandbox::Node;

const OFFER: &str = "name: küste
characteristics: { architecture: amd64, cpu: 2, memory: 1Gi, pods: \"4\" }
price: { amount: 0.10, currency: EUR }
location: { country: NO }
properties: { tags: [on, 1.10] }
";

/// Encodes a text as Windows editors and PowerShell (`>`) do: UTF-8 and both kinds of UTF-16, with a byte-order mark
/// and CRLF.
fn encodings(text: &str) -> [Vec<u8>; 3] {
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let order = |order: fn(u16) -> [u8; 2]| windows.encode_utf16().flat_map(order).collect();
    [windows.clone().into_bytes(), order(u16::to_le_bytes), order(u16::to_be_bytes)]
}

/// Runs a command with this standard input.
async fn run_with_input(node: &Node, args: &[&str], input: &[u8]) -> std::process::Output {
    let mut child =
        node.program().args(args).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // A command that stops reading at its limit closes the pipe, so ignore the error.
    let _ = child.stdin.take().unwrap().write_all(input).await;
    child.wait_with_output().await.unwrap()
}

fn stderr_text(output: &std::process::Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn files_are_read_in_the_encoding_that_they_were_saved_in() {
    let sandbox = support::sandbox();
    let mut node = sandbox.create_domain("node", "test", "").await.unwrap();
    let intent = page(&sandbox, "hello");
    let written = fs::read_to_string(&intent).unwrap();
    for bytes in encodings(OFFER) {
        let file = sandbox.path().join("offer.yaml");
        fs::write(&file, &bytes).unwrap();
        node.json(&["flavours", "offer", file.to_str().unwrap()]).await.unwrap();
        let offered = flavour(&node).await;
        assert_eq!(offered["location"]["country"], "NO");
        assert_eq!(offered["properties"]["tags"], json!(["on", "1.10"]));
    }
    for (number, bytes) in encodings(&written).into_iter().enumerate() {
        fs::write(&intent, &bytes).unwrap();
        node.json(&["submit", intent.to_str().unwrap()]).await.unwrap();
        assert_eq!(rows(&node.get("/v1/intents").await.unwrap()).len(), number + 1);
    }
    node.stop().await.unwrap();
    for name in ["config.toml", "api.token"] {
        let path = node.dir().join(name);
        let sound = fs::read_to_string(&path).unwrap();
        for bytes in encodings(&sound) {
            fs::write(&path, bytes).unwrap();
            node.start().await.unwrap();
            node.expect(&["status"]).await.unwrap();
            node.stop().await.unwrap();
        }
        fs::write(&path, sound).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn standard_input_is_read_up_to_the_limit_of_a_file() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("node", "test", "").await.unwrap();
    let intent = fs::read_to_string(page(&sandbox, "hello")).unwrap();
    let intent = intent.replace("./hello.wasm", sandbox.path().join("hello.wasm").to_str().unwrap());
    let submitted = run_with_input(&node, &["submit", "-"], intent.as_bytes()).await;
    assert!(submitted.status.success(), "{}", stderr_text(&submitted));
    let offered = run_with_input(&node, &["flavours", "offer", "-"], OFFER.as_bytes()).await;
    assert!(offered.status.success(), "{}", stderr_text(&offered));

    let endless = vec![b'#'; 3 << 20];
    for args in [&["submit", "-"][..], &["flavours", "offer", "-"]] {
        let output = run_with_input(&node, args, &endless).await;
        assert!(!output.status.success(), "{args:?}: {}", stderr_text(&output));
        assert!(stderr_text(&output).contains("standard input"), "{args:?}: {}", stderr_text(&output));
        assert!(stderr_text(&output).contains("exceeds the limit"), "{args:?}: {}", stderr_text(&output));
    }
    for args in [&["submit", "/dev/zero"][..], &["flavours", "offer", "/dev/zero"]] {
        refused(&node.command(args).await.unwrap(), 1, &["/dev/zero", "exceeds the limit"]);
    }
    assert_eq!(rows(&node.get("/v1/intents").await.unwrap()).len(), 1);
}

fn tombolo(dir: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tombolo"));
    command.current_dir(dir).env("TOMBOLO_DATA_DIR", dir.join("data")).args(args);
    command
}

#[test]
fn closed_output_ends_a_command_quietly() {
    let dir = tempfile::tempdir().unwrap();
    for args in [&["completions", "bash"][..], &["completions", "zsh"], &["--help"]] {
        let mut child = tombolo(dir.path(), args).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        drop(child.stdout.take());
        let mut output = String::new();
        child.stderr.take().unwrap().read_to_string(&mut output).unwrap();
        let status = child.wait().unwrap();
        assert_eq!((status.code(), output.as_str()), (Some(0), ""), "{args:?}");
    }
    // Close standard error, too, so that the command can't print the reason.
    let mut child = tombolo(dir.path(), &["status"]).stderr(Stdio::piped()).spawn().unwrap();
    drop(child.stderr.take());
    assert_eq!(child.wait().unwrap().code(), Some(3), "the exit code does not depend on standard error");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_followed_log_ends_with_its_reader() {
    let sandbox = support::sandbox();
    let mut node = sandbox.create_domain("node", "test", &support::offer("1", "1Gi", 8)).await.unwrap();
    let id = support::submit(&node, &page(&sandbox, "quiet")).await;
    support::running(&node, &id).await;
    // The workload prints nothing, so no failed output can end the command.
    let mut child = node.program().args(["logs", "--follow", &id]).stdout(Stdio::piped()).spawn().unwrap();
    drop(child.stdout.take());
    assert_eq!(child.wait().await.unwrap().code(), Some(0));
    node.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_daemon_keeps_running_if_its_log_is_not_read() {
    let sandbox = support::sandbox();
    let mut node = sandbox.create_domain("node", "test", "").await.unwrap();
    node.stop().await.unwrap();
    let mut daemon = node.program();
    daemon.args(["run", "-vv"]).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut daemon = daemon.spawn().unwrap();
    drop(daemon.stderr.take());
    let mut ready = tokio::io::BufReader::new(daemon.stdout.take().unwrap());
    let mut line = String::new();
    tokio::io::AsyncBufReadExt::read_line(&mut ready, &mut line).await.unwrap();
    assert!(line.starts_with("ready"), "{line}");
    for _ in 0..3 {
        node.expect(&["status"]).await.unwrap();
    }
    assert!(daemon.try_wait().unwrap().is_none(), "the daemon keeps running");
}

#[tokio::test(flavor = "multi_thread")]
async fn intents_table_has_whole_names_and_reasons_for_programs() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("node", "test", "").await.unwrap();
    let name = "a-name-that-is-as-long-as-names-may-be-and-therefore-very-long";
    let id = support::submit(&node, &page(&sandbox, name)).await;
    node.until("/v1/intents", |table| table[0]["reason"].as_str().is_some_and(|reason| reason.len() > 20))
        .await
        .unwrap();
    let table = node.expect(&["intents"]).await.unwrap();
    let intent = &node.json(&["intents"]).await.unwrap()[0];
    assert!([&id[..12], name, text(intent, "problem")].iter().all(|word| table.contains(word)), "{table}");
}

#[tokio::test(flavor = "multi_thread")]
async fn hints_name_a_command_for_this_node() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("node", "test", "").await.unwrap();
    for args in [["partner", "list"], ["zone", "list"], ["subscription", "list"], ["federation", "show"]] {
        let table = node.expect(&args).await.unwrap();
        assert!(table.contains("supernode"), "{args:?}: {table}");
        assert!(!table.contains("try `"), "{args:?}: {table}");
    }
    let dir = node.dir().to_str().unwrap();
    let hint = node.expect(&["candidates"]).await.unwrap();
    assert!(hint.contains(&format!("`tombolo discover --data-dir {dir}`")), "{hint}");

    let file = page(&sandbox, "box");
    let container = fs::read_to_string(&file).unwrap().replace("wasm: ./hello.wasm", "image: nginx");
    fs::File::create(&file).unwrap().write_all(container.as_bytes()).unwrap();
    let output = node.command(&["submit", file.to_str().unwrap()]).await.unwrap();
    refused(&output, 1, &["no known node can run containers", "wasm"]);
}
