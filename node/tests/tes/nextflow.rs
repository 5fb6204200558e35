//! The kinds of task that Nextflow's plugin nf-ga4gh 1.8 sends. Nextflow itself can't be installed from the registries that CI uses.

use std::fs;

use serde_json::{Value, json};

use super::{IMAGE, exit_codes, lab};
use crate::jobs::Lab;

/// Stands in for the wrapper that Nextflow writes.
const WRAPPER: &str = "sh .command.sh >.command.out 2>.command.err; code=$?; printf $code >.exitcode; exit $code";

/// Returns the task of a process, with its own folder. An output with a `*` is sent as a pattern.
fn process(lab: &Lab, folder: &str, script: &str, outputs: &[&str]) -> Value {
    fs::create_dir_all(lab.folder.join(folder)).unwrap();
    lab.write(&format!("{folder}/.command.sh"), script);
    lab.write(&format!("{folder}/.command.run"), WRAPPER);
    let url = url_of(lab, folder);
    let file = |name: &str| json!({"url": format!("{url}/{name}"), "path": format!("/work/{name}"), "type": "FILE"});
    let pattern =
        |name: &str| json!({"url": url, "path": format!("/work/{name}"), "path_prefix": "/work", "type": "FILE"});
    let names = [".command.out", ".command.err", ".command.log", ".exitcode"].iter().chain(outputs);
    let outputs: Vec<_> = names.map(|name| if name.contains('*') { pattern(name) } else { file(name) }).collect();
    let command = ["sh", "-o", "pipefail", "-c", "sh /work/.command.run 2>&1 | tee /work/.command.log"];
    json!({
        "name": folder,
        "inputs": [file(".command.sh"), file(".command.run")],
        "outputs": outputs,
        "executors": [{"image": IMAGE, "command": command, "workdir": "/work"}],
        "resources": {"cpu_cores": 1, "ram_gb": 0.25, "backend_parameters_strict": false},
        "tags": {"cost": "42"},
    })
}

/// The plugin doesn't encode the space in the folder's name.
fn url_of(lab: &Lab, name: &str) -> String {
    format!("file://{}", lab.folder.join(name).display())
}

fn add(task: &mut Value, list: &str, item: Value) {
    task[list].as_array_mut().unwrap().push(item);
}

fn visible_names(lab: &Lab, folder: &str) -> String {
    let entries = fs::read_dir(lab.folder.join(folder)).unwrap();
    let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.retain(|name| !name.starts_with('.'));
    names.sort();
    names.join(" ")
}

#[tokio::test(flavor = "multi_thread")]
async fn process_reads_the_output_of_another_with_a_script_of_the_pipeline() {
    let Some((lab, server)) = lab().await else { return };
    let ended = server.run(&process(&lab, "first", "echo hello >'a[1] %20.txt'", &["a[1] %20.txt"]), "COMPLETE").await;
    assert_eq!(ended["tags"]["cost"], "42");
    assert_eq!(lab.read("first/.exitcode"), "0");

    // Scripts have the same path in the container as on this machine.
    lab.write("shout", "tr a-z A-Z");
    let shout = lab.folder.join("shout");
    let mut second = process(&lab, "second", &format!("sh '{}' <staged/in.txt", shout.display()), &[]);
    add(&mut second, "inputs", json!({"url": url_of(&lab, "shout"), "path": shout}));
    add(&mut second, "inputs", json!({"url": url_of(&lab, "first/a[1] %20.txt"), "path": "/work/staged/in.txt"}));
    server.run(&second, "COMPLETE").await;
    assert_eq!(lab.read("second/.command.out"), "HELLO\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_attempt_has_its_own_exit_code_and_its_log() {
    let Some((lab, server)) = lab().await else { return };
    for code in [42, 7] {
        let folder = format!("attempt-{code}");
        let task = process(&lab, &folder, &format!("echo wrong >&2; exit {code}"), &["never.txt"]);
        assert_eq!(exit_codes(&server.run(&task, "EXECUTOR_ERROR").await), [code]);
        assert_eq!(lab.read(&format!("{folder}/.command.err")), "wrong\n");
    }
    server.run(&process(&lab, "last attempt", "true", &[]), "COMPLETE").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn patterns_return_alternatives_optional_files_folders_and_stored_files() {
    let Some((lab, server)) = lab().await else { return };
    let script = "set -e; mkdir chunks stats results plain
        touch a1.txt a2.txt a3.txt x.txt é é2 chunks/a.txt chunks/b.log stats/count results/.c plain/d part.1 stored";
    let alternatives = ["*1.txt", "*2.txt"];
    let optional = ["x.tx[*t]", "missing.tx[*t]", "[*é]"];
    let folders = ["chunk[*s]/*.txt", "stat[*s]/count", "result[*s]", "plain"];
    let mut task = process(&lab, "task", script, &[&alternatives[..], &optional, &folders].concat());
    add(
        &mut task,
        "outputs",
        json!({"url": url_of(&lab, "store/run"), "path": "/work/part.*", "path_prefix": "/work"}),
    );
    add(&mut task, "outputs", json!({"url": url_of(&lab, "store/run/stored"), "path": "/work/stored"}));
    server.run(&task, "COMPLETE").await;

    assert_eq!(visible_names(&lab, "task"), "a1.txt a2.txt chunks plain results stats x.txt é");
    assert_eq!(visible_names(&lab, "task/chunks"), "a.txt");
    assert_eq!(visible_names(&lab, "store/run"), "part.1 stored");
    for file in ["stats/count", "results/.c", "plain/d"] {
        assert_eq!(lab.read(&format!("task/{file}")), "");
    }
}
