//! The results of jobs that are stopped, restored or damaged, with real daemons and a real engine.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    process::Stdio,
    time::{Duration, UNIX_EPOCH},
};

use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt as _, BufReader};

use crate::{
    containers::SETTINGS,
    jobs::{Lab, finish},
    support::{ask_until, rows, text},
};

#[tokio::test(flavor = "multi_thread")]
async fn lost_result_is_an_error_until_a_retry_computes_it_again() {
    let Some(mut lab) = Lab::new(SETTINGS).await else { return };
    let script = "echo {}; [ {} != b ] || busybox seq 30000 >results/large";
    finish(lab.run("--detach --each x=a,b,c --at-once 1 --out results", script)).await;
    assert_eq!(finish(lab.program(&["job", "wait", "batch"])).await.code, Some(0));
    assert!(finish(lab.program(&["backup", "../small"])).await.stdout.contains("pass --results"));
    finish(lab.program(&["backup", "--results", "--library", "../copy"])).await;

    // Task 1 loses its entry in the journal, and task 2 its archive.
    let copy = lab.folder.join("../copy");
    let only = |folder| fs::read_dir(folder).unwrap().next().unwrap().unwrap().path();
    let job = only(copy.join("results"));
    for file in [job.join("journal"), only(job.join("archives"))] {
        let mut bytes = fs::read(&file).unwrap();
        bytes[600] ^= 1;
        fs::write(file, bytes).unwrap();
    }
    lab.pair.borrower.kill().await.unwrap();
    fs::remove_dir_all(lab.pair.borrower.dir()).unwrap();
    assert_eq!(finish(lab.program(&["restore", "../copy"])).await.code, Some(0));
    lab.pair.borrower.start().await.unwrap();
    for (command, code) in [("show", 1), ("wait", 125), ("logs", 1), ("attach", 125), ("fetch", 1)] {
        let output = finish(lab.program(&["job", command, "batch"])).await;
        assert!(output.code == Some(code), "{output:?}");
        assert!(output.stderr.contains("(1, 2) are missing or damaged"), "{output:?}");
    }
    assert_eq!(lab.read("results/3/stdout"), "c\n");
    let refusal = lab.pair.borrower.get("/v1/intents/batch/download").await.unwrap();
    assert!(text(&refusal, "detail").contains("missing or damaged"), "{refusal}");
    let output = finish(lab.program(&["job", "retry", "batch"])).await;
    assert_eq!((output.code, &*output.stdout), (Some(0), "a\nb\n"), "{output:?}");
    assert!(lab.read("results/2/large").ends_with("\n30000\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_training_delivers_its_files_and_a_retry_replaces_them() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let script = "cd $TOMBOLO_CHECKPOINT; [ -e epoch ] && echo final >$OLDPWD/results/model && exit; \
                  trap 'echo 7 >epoch; echo early >$OLDPWD/results/model; echo saved; exit' TERM; \
                  busybox sleep 600 & echo begun; wait";
    let mut child = lab.run("--rm --out results", script).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    assert_eq!(lines.next_line().await.unwrap().as_deref(), Some("begun"));
    kill_process(Pid::from_raw(child.id().unwrap().cast_signed()).unwrap(), Signal::INT).unwrap();
    assert_eq!(lines.next_line().await.unwrap().as_deref(), Some("saved"));
    assert_eq!((child.wait().await.unwrap().code(), &*lab.read("results/model")), (Some(130), "early\n"));
    assert!(finish(lab.program(&["job", "show", "batch"])).await.stdout.contains("batch/1 has a checkpoint"));
    finish(lab.program(&["job", "fetch", "batch", "--checkpoint"])).await;
    assert_eq!(lab.read("checkpoints/batch/1/epoch"), "7\n");
    let output = finish(lab.program(&["job", "retry", "batch"])).await;
    assert_eq!((output.code, &*lab.read("results/model")), (Some(0), "final\n"), "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn tasks_have_their_values_before_they_have_results() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let script = "[ {x}{y} = a1 ] || exec busybox sleep 600";
    finish(lab.run("--detach --each x=a,b,c --each y=1 --at-once 1", script)).await;
    lab.until(|tasks| tasks["succeeded"] == 1 && tasks["running"][0]["task"] == 2).await;
    let page = lab.pair.borrower.get("/v1/intents/batch/tasks").await.unwrap();
    let tasks: Vec<_> = rows(&page["tasks"]).iter().map(|row| (text(row, "state"), text(row, "value"))).collect();
    assert_eq!(tasks, [("running", "b 1"), ("succeeded", "a 1"), ("pending", "c 1")]);
    assert_eq!(page["tasks"][1]["result"]["value"], "a 1");
    lab.pair.borrower.expect(&["delete", "batch", "--wait"]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn event_of_a_failed_job_names_it_once() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    finish(lab.run("", "exit 3")).await;
    let events = lab.pair.borrower.get("/v1/intents/batch/events").await.unwrap();
    let failure = rows(&events).iter().find(|row| row["kind"] == "failed").unwrap();
    assert_eq!(text(failure, "text").matches("batch").count(), 1, "{failure}");
}

#[tokio::test(flavor = "multi_thread")]
async fn job_is_unfetched_until_a_command_has_written_all_its_results() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let is_unfetched = async || finish(lab.program(&["job", "list"])).await.stdout.contains("unfetched");
    finish(lab.run("--detach --tasks 2 --at-once 1 --out results", "echo a >results/model")).await;
    for command in [["job", "wait", "batch"], ["job", "logs", "batch"], ["job", "fetch", "batch/1"]] {
        assert_eq!(finish(lab.program(&command)).await.code, Some(0));
        assert!(is_unfetched().await, "{command:?}");
    }
    // This caller has missed the results.
    lab.pair
        .borrower
        .client()
        .unwrap()
        .post("/v1/intents/batch/fetched", &serde_json::json!({ "after": 0 }))
        .await
        .unwrap();
    assert!(is_unfetched().await);
    finish(lab.program(&["job", "fetch", "batch"])).await;
    assert!(!is_unfetched().await);
}

/// Returns the contents and the owner's permissions of each file, the target of each link, and the folders.
fn contents(folder: &Path) -> BTreeMap<PathBuf, String> {
    let entries = ignore::WalkBuilder::new(folder).standard_filters(false).build().map(Result::unwrap);
    let describe = |path: &Path| {
        let mode = path.symlink_metadata().unwrap().mode() & !0o077;
        format!("{mode:o} {:?} {:?}", path.read_link().ok(), fs::read_to_string(path).ok())
    };
    entries.map(|entry| (entry.path().strip_prefix(folder).unwrap().to_owned(), describe(entry.path()))).collect()
}

/// Checks that the download has what `job fetch` writes to the lab's empty folder, and that it doesn't count as a fetch.
async fn compare_download(lab: &Lab) {
    let archive = lab.pair.borrower.client().unwrap().bytes("/v1/intents/batch/download").await.unwrap();
    let unpacked = tempfile::tempdir().unwrap();
    tar::Archive::new(&*archive).unpack(unpacked.path()).unwrap();
    assert!(finish(lab.program(&["job", "list"])).await.stdout.contains("unfetched"));
    assert_eq!(finish(lab.program(&["job", "fetch", "batch"])).await.code, Some(0));
    assert_eq!(contents(&unpacked.path().join("batch")), contents(&lab.folder));
}

#[tokio::test(flavor = "multi_thread")]
async fn download_of_a_stopped_sweep_has_what_fetch_writes() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let script = "echo {}; echo {} >shared/own; echo same >shared/same; cd results; echo {} >model; busybox chmod +x model; \
                  busybox seq 30000 >large; busybox mkdir empty; busybox touch .envrc; busybox ln -s model best; \
                  busybox ln -s /etc/none outside; [ {} != b ] || exit 3; [ {} != d ] || exec busybox sleep 600";
    finish(lab.run("--detach --each x=a,b,c,d,e --at-once 1 --out results --out shared:all", script)).await;
    lab.until(|tasks| tasks["succeeded"] == 2 && tasks["running"][0]["task"] == 4).await;
    while finish(lab.program(&["job", "logs", "batch/4"])).await.stdout.is_empty() {}
    finish(lab.program(&["job", "stop", "batch"])).await;
    compare_download(&lab).await;
    for (name, text) in [
        ("results/1/best", "a\n"),
        ("results/failed/2/model", "b\n"),
        ("results/failed/4/stdout", "d\n"),
        ("all/own.batch-3", "c\n"),
    ] {
        assert_eq!(lab.read(name), text);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn download_of_a_single_task_has_what_fetch_writes() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    finish(lab.run("--detach --out .", "echo output; busybox mkdir a; echo text >a/b; busybox ln -s a/b link")).await;
    finish(lab.program(&["job", "wait", "batch"])).await;
    compare_download(&lab).await;
    assert_eq!(lab.read("link"), "text\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn files_beside_the_outputs_are_named_and_survive_a_delete_until_they_are_fetched() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let script = "echo 1 >results/score; echo 2 >model; echo 3 | busybox tee edited sent >$TOMBOLO_CHECKPOINT/state";
    lab.write("edited", "old\n");
    lab.write("sent", "old\n");
    let output = finish(lab.run("--in . --out results", script)).await;
    assert!(output.stderr.contains("model") && output.stderr.contains("--all"), "{output:?}");
    assert!(!lab.folder.join("model").exists());
    let refusal = finish(lab.program(&["delete", "batch"])).await;
    assert!(refusal.code != Some(0) && refusal.stderr.contains("--delete-data"), "{refusal:?}");

    lab.write("edited", "the user's\n");
    finish(lab.program(&["job", "fetch", "--all", "batch"])).await;
    assert_eq!(["model", "checkpoints/batch/1/state"].map(|file| lab.read(file)), ["2\n", "3\n"]);
    assert_eq!(["sent", "edited", "edited.batch"].map(|file| lab.read(file)), ["3\n", "the user's\n", "3\n"]);
    lab.pair.borrower.expect(&["delete", "batch"]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn resumed_task_removes_the_outputs_that_it_deletes_and_refuses_edits_that_it_would_ignore() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let script = "cd results; [ -e early ] || { echo 1 | busybox tee early >log; exit 3; }; busybox mv early late";
    assert_eq!(finish(lab.run("--resume --out results", script)).await.code, Some(3));
    lab.write("results/log", "edited\n");
    let refusal = finish(lab.program(&["job", "retry", "batch", "--in", "."])).await;
    assert!(refusal.stderr.contains("you have changed results/log"), "{refusal:?}");
    assert_eq!(finish(lab.program(&["job", "retry", "batch"])).await.code, Some(0));
    assert_eq!((lab.folder.join("results/early").exists(), &*lab.read("results/late")), (false, "1\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_takes_the_place_of_the_folder_that_the_task_has_replaced() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    fs::create_dir_all(lab.folder.join("model/shards")).unwrap();
    lab.write("model/shards/0", "part\n");
    let output = finish(lab.run("--in . --out .", "busybox rm -r model; echo merged >model")).await;
    assert!(lab.folder.join("model").is_file(), "{output:?}");
    assert_eq!(lab.read("model"), "merged\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn scattered_folders_keep_their_times() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    for name in ["a", "b"] {
        fs::create_dir(lab.folder.join(name)).unwrap();
        lab.write(&format!("{name}/reads"), name);
        fs::File::open(lab.folder.join(name)).unwrap().set_modified(UNIX_EPOCH + Duration::from_secs(1000)).unwrap();
    }
    let options = "--in . --each x=a,b,a --scatter --at-once 1 --keep-order";
    let output = finish(lab.run(options, "busybox stat -c %Y {}")).await;
    assert_eq!(output.stdout, "1000\n1000\n1000\n", "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn second_fetch_does_not_bring_back_a_failed_attempt() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    finish(lab.run("--tasks 2 --retries 1 --out results", "echo 1 >results/a; [ $TOMBOLO_ATTEMPT = 2 ]")).await;
    assert_eq!(finish(lab.program(&["job", "fetch", "batch"])).await.code, Some(0));
    assert_eq!((lab.folder.join("results/failed").exists(), &*lab.read("results/2/a")), (false, "1\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn following_fetch_extends_the_log_of_a_running_task_in_place() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let script = "exec 3>results/log; echo 1 >&3; until [ -e go ]; do busybox sleep 0.1; done; echo 2 >&3; \
                  exec busybox sleep 600";
    finish(lab.run("--detach --out results", script)).await;
    let mut follower = lab.program(&["job", "fetch", "--follow", "batch"]).spawn().unwrap();
    let log = lab.folder.join("results/log");
    let until = async |text: &str| {
        ask_until(|| async { fs::read_to_string(&log).ok().filter(|found| found == text) }).await;
        log.metadata().unwrap().ino()
    };
    let first = until("1\n").await;
    lab.write("go", "");
    let output = finish(lab.program(&["cp", "go", "batch:go"])).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    assert_eq!(until("1\n2\n").await, first);
    finish(lab.program(&["job", "stop", "batch"])).await;
    follower.wait().await.unwrap();
    assert_eq!(lab.read("results/log"), "1\n2\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_of_a_whole_folder_takes_an_edited_input_but_refuses_an_edited_output() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    lab.write("settings", "old\n");
    let script = "[ -e log ] && exec cat settings; echo 1 | busybox tee log >settings; exit 3";
    assert_eq!(finish(lab.run("--resume --in . --out .", script)).await.code, Some(3));
    lab.write("settings", "corrected\n");
    lab.write("log", "edited\n");
    let refusal = finish(lab.program(&["job", "retry", "batch", "--in", "."])).await;
    assert!(refusal.stderr.contains("you have changed log, but"), "{refusal:?}");
    fs::remove_file(lab.folder.join("log")).unwrap();
    let output = finish(lab.program(&["job", "retry", "batch", "--in", "."])).await;
    assert_eq!((output.code, &*output.stdout), (Some(0), "corrected\n"), "{output:?}");
}
