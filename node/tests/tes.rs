//! `tombolo tes` with real daemons. The tests that run tasks need Docker and a static busybox.

mod nextflow;
mod requests;

use std::{
    fs,
    os::unix::fs::{PermissionsExt as _, symlink},
    path::{Path, PathBuf},
    process::Stdio,
    sync::Once,
    time::Duration,
};

use reqwest::{Method, RequestBuilder, StatusCode};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    process::{Child, Command},
};
use tombolo::sandbox::Node;

use crate::{
    containers::{SETTINGS, docker},
    jobs::{Lab, finish},
    support::ask_until,
};

/// Busybox with all its programs, whose user isn't root, and whose working folder isn't `/`.
const IMAGE: &str = "tombolo/test-tes:1";
/// Leaves the processors to the daemons.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A running `tombolo tes`, which is killed when it is dropped.
struct Server {
    process: Child,
    url: String,
    token: String,
}

impl Server {
    /// Starts one for a folder, with its state beside that.
    async fn start(node: &Node, folder: &Path) -> Self {
        let mut command = tes(node, folder);
        command.args(["--port", "0", "--disk", "32Mi", "--no-local-images", "--folder"]).arg(folder);
        let mut process = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let line = BufReader::new(process.stdout.take().unwrap()).lines().next_line().await.unwrap().unwrap();
        let token = fs::read_to_string(state_of(folder).join("tombolo/tes/token")).unwrap();
        Self { process, url: line.trim_prefix("serving TES at ").to_owned(), token }
    }

    fn anonymous(&self, method: Method, path: &str) -> RequestBuilder {
        reqwest::Client::builder().no_proxy().build().unwrap().request(method, format!("{}/v1/{path}", self.url))
    }

    async fn send(&self, method: Method, path: &str, body: String) -> (StatusCode, Value) {
        let response = self.anonymous(method, path).bearer_auth(&self.token).body(body).send().await.unwrap();
        (response.status(), response.json().await.unwrap())
    }

    async fn get(&self, path: &str) -> Value {
        let (status, body) = self.send(Method::GET, path, String::new()).await;
        assert_eq!(status, StatusCode::OK, "{body}");
        body
    }

    async fn create(&self, task: &Value) -> String {
        let (status, body) = self.send(Method::POST, "tasks", task.to_string()).await;
        assert_eq!(status, StatusCode::OK, "{body}");
        body["id"].as_str().unwrap().to_owned()
    }

    /// Waits until a task has one of these states, or has ended, and returns it in full.
    async fn until(&self, id: &str, states: &[&str]) -> Value {
        let ended = ["COMPLETE", "EXECUTOR_ERROR", "SYSTEM_ERROR", "CANCELED"];
        ask_until(|| async {
            tokio::time::sleep(POLL_INTERVAL).await;
            let task = self.get(&format!("tasks/{id}?view=FULL")).await;
            let state = task["state"].as_str().unwrap();
            let has_arrived = states.contains(&state) || ended.contains(&state);
            has_arrived.then_some(task)
        })
        .await
    }

    /// Runs a task, and checks the state in which it ends.
    async fn run(&self, task: &Value, state: &str) -> Value {
        let ended = self.until(&self.create(task).await, &[]).await;
        assert_eq!(ended["state"], state, "{ended:#}");
        ended
    }
}

fn state_of(folder: &Path) -> PathBuf {
    folder.with_file_name("state")
}

fn tes(node: &Node, folder: &Path) -> Command {
    let mut command = node.program();
    command.env("XDG_STATE_HOME", state_of(folder)).arg("tes");
    command
}

/// Returns two nodes and a server; `None` if this machine can't run containers.
async fn lab() -> Option<(Lab, Server)> {
    static IMPORT: Once = Once::new();
    let lab = Lab::new(SETTINGS).await?;
    IMPORT.call_once(|| {
        let root = lab.pair.sandbox.path().join("image");
        fs::create_dir_all(root.join("bin")).unwrap();
        fs::copy("/bin/busybox", root.join("bin/busybox")).unwrap();
        let programs = std::process::Command::new("/bin/busybox").arg("--list").output().unwrap().stdout;
        for program in String::from_utf8(programs).unwrap().lines().filter(|program| *program != "busybox") {
            symlink("busybox", root.join("bin").join(program)).unwrap();
        }
        let archive = root.with_extension("tar");
        let tar = std::process::Command::new("tar").arg("-C").arg(&root).arg("-cf").arg(&archive).arg(".").status();
        assert!(tar.unwrap().success());
        docker(&["import", "-c", "USER 1234", "-c", "WORKDIR /bin", archive.to_str().unwrap(), IMAGE]).unwrap();
    });
    let server = Server::start(&lab.pair.borrower, &lab.folder).await;
    Some((lab, server))
}

/// Returns a small task that runs a script.
fn task(script: &str) -> Value {
    json!({"executors": [{"image": IMAGE, "command": ["sh", "-c", script]}], "resources": {"ram_gb": 0.25}})
}

fn exit_codes(task: &Value) -> Vec<i64> {
    let run = task["logs"].as_array().unwrap().last().unwrap();
    run["logs"].as_array().unwrap().iter().map(|log| log["exit_code"].as_i64().unwrap()).collect()
}

fn system_log(task: &Value) -> String {
    task["logs"].as_array().unwrap().last().unwrap()["system_logs"].to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn files_have_their_paths_and_all_text_stays_text() {
    let Some((lab, server)) = lab().await else { return };
    fs::create_dir_all(lab.folder.join("index/.cache")).unwrap();
    lab.write("index/.cache/small", "hidden");
    fs::File::create(lab.folder.join("index/large")).unwrap().set_len(9 << 20).unwrap();
    lab.write("a: b", "linked");
    fs::create_dir(lab.folder.join("few")).unwrap();
    symlink("../a: b", lab.folder.join("few/link")).unwrap();
    let odd = "it's $(id) `id` {#} {} * \\\n";
    let script = r#"printf %s "$1$ODD" >/out/text; find /in -type f | sort; cat /in/few/link - >&2; pwd >/out/folder
        ! touch /in/index/new 2>/dev/null && mkdir /out/empty && ln -s /in/index/.cache/small /out/link && chmod +x /out/text"#;
    let at = |name: &str| lab.folder.join(name);
    let task = json!({
        "inputs": [
            {"url": at("index"), "path": "/in/index/"},
            {"url": format!("file://{}", at("few").display()), "path": "/in/few"},
            {"content": odd, "path": "/'$(id)"},
        ],
        "outputs": [
            {"url": at("new/out"), "path": "/out", "type": "DIRECTORY"},
            {"url": at("errors"), "path": "/logs/errors"},
            {"url": at("optional"), "path": "/out/optional"},
        ],
        "executors": [
            {"image": IMAGE, "command": ["missing"], "ignore_error": true, "workdir": "/first"},
            {
                "image": IMAGE, "command": ["sh", "-c", script, "sh", odd], "env": {"ODD": odd},
                "stdin": "/'$(id)", "stderr": "/logs/errors",
            },
        ],
        "resources": {"ram_gb": 0.25},
    });
    let ended = server.run(&task, "COMPLETE").await;

    assert_eq!(exit_codes(&ended), [127, 0]);
    assert_eq!(ended["logs"][0]["logs"][1]["stdout"], "/in/few/link\n/in/index/.cache/small\n/in/index/large\n");
    assert_eq!(lab.read("new/out/text"), odd.repeat(2));
    assert_eq!(lab.read("new/out/folder"), "/bin\n");
    assert_eq!(lab.read("new/out/link"), "hidden");
    assert_eq!(lab.read("errors"), format!("linked{odd}"));
    assert!(at("new/out/empty").is_dir());
    assert_ne!(at("new/out/text").metadata().unwrap().permissions().mode() & 0o100, 0);
    assert!(system_log(&ended).contains("not written these outputs: /out/optional"), "{ended:#}");
    let listed = json!({"url": at("new/out/link"), "path": "/out/link", "size_bytes": "6"});
    assert!(ended["logs"][0]["outputs"].as_array().unwrap().contains(&listed), "{ended:#}");
    lab.pair.borrower.until("/v1/intents", |all| all[0]["phase"] == "Deleted").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn limits_and_broken_outputs_fail_the_task_with_their_reasons() {
    let Some((lab, server)) = lab().await else { return };
    let ended = server.run(&task("dd if=/dev/zero of=/dev/null bs=400M count=1; true"), "EXECUTOR_ERROR").await;
    assert_eq!(exit_codes(&ended), [137]);

    let mut broken = task("echo 0 >/out/code; ln -s nowhere /out/link");
    broken["outputs"] = json!([{"url": lab.folder.join("out"), "path": "/out", "type": "DIRECTORY"}]);
    let ended = server.run(&broken, "SYSTEM_ERROR").await;
    assert!(system_log(&ended).contains("cannot collect the outputs"), "{ended:#}");
    assert_eq!(fs::read_dir(&lab.folder).unwrap().count(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn tasks_survive_restarts_and_can_be_cancelled() {
    let Some((mut lab, mut server)) = lab().await else { return };
    let mut waiting = task("until [ -e /go ]; do sleep 0.1; done; echo done >/out/file");
    waiting["outputs"] = json!([{"url": lab.folder.join("file"), "path": "/out/file"}]);
    let kept = server.create(&waiting).await;
    let cancelled = server.create(&task("sleep 600")).await;
    for id in [&kept, &cancelled] {
        assert_eq!(server.until(id, &["RUNNING"]).await["state"], "RUNNING");
    }

    server.process.kill().await.unwrap();
    let server = Server::start(&lab.pair.borrower, &lab.folder).await;
    lab.pair.borrower.stop().await.unwrap();
    let (status, _) = server.send(Method::POST, &format!("tasks/{cancelled}:cancel"), String::new()).await;
    assert_eq!(status, StatusCode::OK);
    assert_eq!(server.get(&format!("tasks/{cancelled}")).await["state"], "CANCELING");
    lab.pair.borrower.start().await.unwrap();

    assert_eq!(server.until(&cancelled, &[]).await["state"], "CANCELED");
    ask_until(|| async {
        finish(lab.program(&["exec", &kept, "--", "touch", "/go"])).await.code.filter(|code| *code == 0)
    })
    .await;
    assert_eq!(server.until(&kept, &[]).await["state"], "COMPLETE");
    assert_eq!(lab.read("file"), "done\n");
    let jobs = lab.pair.borrower.until("/v1/intents", |_| true).await.unwrap();
    assert_eq!(jobs.as_array().unwrap().len(), 2);
}
