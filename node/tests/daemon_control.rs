//! How commands start, stop and wait for the daemon.

mod autostart;

use std::{fs, os::unix::fs::PermissionsExt as _, process::Stdio, time::Duration};

use serde_json::json;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    process::Command,
    time::timeout,
};
use tombolo::sandbox::{Node, Sandbox};

use crate::support::{self, Pair, offer, refused};

const PROGRAM: &str = env!("CARGO_BIN_EXE_tombolo");
const DEADLINE: Duration = Duration::from_secs(180);

/// A user with a stopped node and a temporary home directory, in which mocks replace the system's launchers.
struct User {
    node: Node,
    home: Sandbox,
}

impl User {
    async fn new() -> Self {
        let home = support::sandbox();
        let mut node = home.node("ben's 100% $node & co");
        node.expect(&["init", "--no-offer", "--runtime", "wasm"]).await.unwrap();
        node.use_loopback().unwrap();
        node.configure("[transport]\nmap-ports = false\nport-443 = false").unwrap();
        std::os::unix::fs::symlink(PROGRAM, home.path().join("tombolo")).unwrap();
        let user = Self { node, home };
        for program in ["systemctl", "loginctl", "crontab"] {
            user.mock(program, "exit 1");
        }
        user
    }

    fn mock(&self, program: &str, script: &str) {
        let file = self.home.path().join(program);
        fs::write(&file, format!("#!/bin/sh\n{script}\n")).unwrap();
        fs::set_permissions(file, fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// Runs a shell command, checks its exit code, and returns all of its output.
    async fn shell(&self, line: &str, code: i32) -> String {
        let home = self.home.path();
        let mut command = Command::new("/bin/sh");
        command.args(["-c", &format!("exec 2>&1; {line}")]).current_dir(home).stdin(Stdio::null()).kill_on_drop(true);
        command.env_clear().env("HOME", home).env("TOMBOLO_DATA_DIR", self.node.dir());
        command.env("PATH", format!("{}:/usr/bin:/bin", home.display()));
        command.env("DOCKER_HOST", format!("unix://{}/no-engine", home.display()));
        let output = timeout(DEADLINE, command.output()).await.unwrap().unwrap();
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        assert_eq!(output.status.code(), Some(code), "{line}: {text}");
        text
    }

    /// Does the same on a terminal, and types the answer once a question has appeared.
    async fn on_terminal(&self, line: &str, answer: &str) -> String {
        let typist = format!(r"stdbuf -o0 tr ']' '\n' <screen | sed -un 's,.*y/N$,{answer},p'");
        let terminal = format!("script -qfec {} screen", shell_words::quote(line));
        self.shell(&format!("[ -p screen ] || mkfifo screen; {typist} | {terminal}"), 0).await
    }
}

impl Drop for User {
    fn drop(&mut self) {
        let _ = std::process::Command::new(PROGRAM).args(["node", "stop", "--data-dir"]).arg(self.node.dir()).output();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_api_describes_and_stops_the_daemon_but_not_for_a_copy_of_its_directory() {
    let sandbox = support::sandbox();
    let mut node = sandbox.create_domain("node", "test", "").await.unwrap();
    let process = node.get("/v1/daemon").await.unwrap();
    assert_eq!((&process["processId"], &process["service"]), (&json!(node.process_id()), &json!(false)));

    let copy = sandbox.node("copy");
    fs::create_dir(copy.dir()).unwrap();
    let _lock = ledger::DirLock::take(copy.dir()).unwrap();
    for file in ["node.key", "api.address", "api.token", "lock", "daemon.lock"] {
        fs::copy(node.dir().join(file), copy.dir().join(file)).unwrap();
    }
    refused(&copy.command(&["node", "stop"]).await.unwrap(), 1, &["can't identify"]);

    // Without this file, no signal can be sent.
    fs::remove_file(node.dir().join("lock")).unwrap();
    node.expect(&["node", "stop"]).await.unwrap();
    assert!(node.wait_for_exit().await.unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_daemon_without_an_api_is_stopped_by_a_signal() {
    let sandbox = support::sandbox();
    let mut node = sandbox.create_domain("node", "test", "").await.unwrap();
    let holder = system::other_process::Badge::holder(&node.dir().join("daemon.lock"));
    assert_eq!(holder.map(|holder| holder.as_raw_pid().unsigned_abs()), node.process_id());
    // A daemon that started on a full disk may lack that lock.
    for missing in [&["api.address"][..], &["api.address", "daemon.lock"]] {
        missing.iter().for_each(|file| fs::remove_file(node.dir().join(file)).unwrap());
        node.expect(&["node", "stop"]).await.unwrap();
        assert!(node.wait_for_exit().await.unwrap().success());
        node.start().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_commands_on_a_terminal_start_a_stopped_daemon() {
    let user = User::new().await;
    for (line, code) in [("tombolo intent new | tombolo submit -", 3), ("tombolo job run --detach --image box", 125)] {
        user.shell(line, code).await;
        user.on_terminal(&format!("{line} --dry-run; {line} --json; true"), "").await;
        user.on_terminal(&format!("set -m; sh -c '{line}; [ $? = {code} ]' || exit"), "").await;
        user.shell("tombolo status", 3).await;
        let said = user.on_terminal(&format!("{line}; tombolo status"), "").await;
        assert!(said.contains("started this node's daemon"), "{said}");
        assert!(user.shell("tombolo node stop", 0).await.contains("has stopped"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn job_run_outlasts_a_restart_but_gives_up_on_a_stopped_daemon() {
    let mut pair = Pair::new(&offer("2", "1Gi", 8), "").await;
    pair.provider.stop().await.unwrap();
    let mut runs = [("hasty", "1s"), ("patient", "")].map(|(name, limit)| {
        let mut command = pair.borrower.program();
        command.args(["job", "run", "--name", name, "--image", "box", "echo"]).env("TOMBOLO_DAEMON_WAIT", limit);
        let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
        (BufReader::new(child.stderr.take().unwrap()).lines(), child)
    });
    let mut says = async |run: usize, part: &str| {
        let mut line = String::new();
        while !line.contains(part) {
            let next = timeout(DEADLINE, runs[run].0.next_line()).await.expect(part).unwrap();
            line = next.unwrap_or_else(|| panic!("expected '{part}', but the last line is '{line}'"));
        }
    };
    says(0, "in the queue").await;
    says(1, "in the queue").await;
    pair.borrower.stop().await.unwrap();
    says(0, "tombolo job attach hasty").await;
    says(1, "for up to 10m").await;
    pair.borrower.start().await.unwrap();
    says(1, "responding again").await;
    assert_eq!(runs[0].1.wait().await.unwrap().code(), Some(125));
}

#[tokio::test(flavor = "multi_thread")]
async fn simultaneous_commands_start_one_daemon_that_keeps_none_of_their_files() {
    let user = User::new().await;
    let said = user.shell("for n in 1 2 3; do flock --shared mine tombolo node start & done; wait", 0).await;
    assert_eq!(said.matches("already running").count(), 2, "{said}");
    user.shell("flock --nonblock mine tombolo node stop", 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn job_run_gives_up_on_a_daemon_that_hangs_during_the_submission() {
    let hung = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let home = tempfile::tempdir().unwrap();
    let mut command = Command::new(PROGRAM);
    command.args(["job", "run", "--name", "a", "--image", "example.test/box", "--api"]);
    command.arg(hung.local_addr().unwrap().to_string()).arg("echo").env_clear().kill_on_drop(true);
    command.env("HOME", home.path()).env("TOMBOLO_TOKEN", "any").env("TOMBOLO_DAEMON_WAIT", "1s");
    let output = timeout(DEADLINE, command.output()).await.unwrap().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("did not answer within 10 s"), "{output:?}");
    assert_eq!(output.status.code(), Some(125));
}

/// Serves every request like a daemon with these headers. Returns its address, and the first lines of the requests.
async fn mock_daemon(headers: &'static str) -> (String, tokio::sync::mpsc::Receiver<String>) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (seen, requests) = tokio::sync::mpsc::channel(64);
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut lines = BufReader::new(&mut stream).lines();
            let _ = seen.try_send(lines.next_line().await.ok().flatten().unwrap_or_default());
            while lines.next_line().await.is_ok_and(|line| line.is_some_and(|line| !line.is_empty())) {}
            let response = format!("HTTP/1.1 200 OK\r\n{headers}connection: close\r\ncontent-length: 2\r\n\r\n[]");
            let _ = stream.write_all(response.as_bytes()).await;
        }
    });
    (address, requests)
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_name_a_daemon_of_another_version_before_they_change_anything() {
    let home = tempfile::tempdir().unwrap();
    for (headers, advice) in [("", "restart the daemon there"), ("tombolo-version: 99.0.0\r\n", "upgrade this program")]
    {
        let (address, mut requests) = mock_daemon(headers).await;
        for words in ["peers", "partner suspend ben", "doctor"] {
            let mut command = Command::new(PROGRAM);
            command.args(words.split(' ')).args(["--api", &address]).env_clear().kill_on_drop(true);
            command.env("HOME", home.path()).env("TOMBOLO_TOKEN", "any");
            let output = timeout(DEADLINE, command.output()).await.unwrap().unwrap();
            let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            assert!(said.contains(advice), "{words}: {said}");
            assert_eq!(output.status.code(), Some(1), "{words}");
        }
        while let Ok(request) = requests.try_recv() {
            assert!(request.is_empty() || request.starts_with("GET "), "{request}");
        }
    }
}
