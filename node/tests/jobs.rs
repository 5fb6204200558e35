//! `tombolo job` with real daemons and a real engine. Without Docker and a static busybox, these tests only say so.

use std::{
    fs,
    os::unix::fs::{FileExt as _, PermissionsExt as _},
    path::PathBuf,
    process::Stdio,
};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader},
    process::Command,
};
use tombolo::sandbox::Output;

use crate::{
    containers::{IMAGE, SETTINGS, container_offer, create_image, leftovers},
    metrics::traffic,
    support::{FAST, Pair, available, intent, lasting, resources, restored},
};

/// Two nodes, and the folder in which the borrower's user works.
pub(crate) struct Lab {
    pub(crate) pair: Pair,
    pub(crate) folder: PathBuf,
}

impl Lab {
    pub(crate) async fn new(settings: &str) -> Option<Self> {
        Self::with_memory("1Gi", settings).await
    }

    /// Like [`Self::new`], with a provider that lends this much memory.
    pub(crate) async fn with_memory(memory: &str, settings: &str) -> Option<Self> {
        if !create_image() {
            return None;
        }
        let sizes = format!("storage = \"8Gi\", memory = \"{memory}\"");
        let offer = container_offer("2", 8).replacen("memory = \"1Gi\"", &sizes, 1);
        let pair = Pair::new(&offer, settings).await;
        let folder = pair.sandbox.path().join("my project");
        fs::create_dir(&folder).unwrap();
        Some(Self { pair, folder })
    }

    pub(crate) fn program(&self, args: &[&str]) -> Command {
        let mut command = self.pair.borrower.program();
        command.current_dir(&self.folder).args(args);
        command
    }

    /// Returns `job run` with these options and a script.
    pub(crate) fn run(&self, options: &str, script: &str) -> Command {
        let mut command = self.program(&["job", "run", "--name", "batch", "--image", IMAGE]);
        command.args("--cpu 100m --memory 256Mi --disk 64Mi".split(' ').chain(options.split_whitespace()));
        command.args(["--", "/bin/sh", "-c", script]);
        command
    }

    pub(crate) fn write(&self, file: &str, text: &str) {
        fs::write(self.folder.join(file), text).unwrap();
    }

    pub(crate) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.folder.join(file)).unwrap()
    }

    pub(crate) async fn until(&self, mut condition: impl FnMut(&Value) -> bool) {
        self.pair.borrower.until("/v1/intents", |all| condition(&all[0]["tasks"])).await.unwrap();
    }
}

pub(crate) async fn finish(mut command: Command) -> Output {
    let done = command.output().await.unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    Output { code: done.status.code(), stdout: text(done.stdout), stderr: text(done.stderr) }
}

#[tokio::test(flavor = "multi_thread")]
async fn folder_goes_there_and_files_output_and_exit_code_come_back() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let before = available(&lab.pair.provider).await;
    lab.write("data.txt", "42 apples\n");
    lab.write(".env", "secret");
    lab.write(".tomboloignore", ".env");
    let script = "cat data.txt >results/copy; busybox ls -A; echo '$(HOME) warns' >&2; exit 3";
    let output = finish(lab.run("--in . --out results", script)).await;
    assert_eq!((output.code, &*output.stdout), (Some(3), "data.txt\nresults\n"), "{output:?}");
    assert!(output.stderr.contains("$(HOME) warns\n"), "{output:?}");
    assert_eq!(lab.read("results/copy"), "42 apples\n");
    assert_eq!(finish(lab.program(&["job", "logs", "batch"])).await.stdout, output.stdout);
    assert_eq!(finish(lab.program(&["job", "wait", "batch"])).await.code, Some(3));
    restored(&lab.pair.provider, &before).await;
    lab.pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_line_is_a_task_and_retry_runs_only_the_failed_one() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    // As a spreadsheet program on Windows saves it.
    lab.write("prompts.txt", "\u{feff}one\r\ntwo words\r\n'; exit 9 #\r\n");
    let script = "[ {#}$TOMBOLO_ATTEMPT != 21 ] && echo {} >results/answer && echo {#}";
    let output = finish(lab.run("--each prompts.txt --at-once 2 --keep-order --out results", script)).await;
    assert_eq!((output.code, &*output.stdout), (Some(1), "1\n3\n"), "{output:?}");
    assert!(output.stderr.contains("2 succeeded, 1 failed (2: exited with code 1)"), "{output:?}");

    let output = finish(lab.program(&["job", "retry", "batch", "--failed"])).await;
    assert_eq!((output.code, &*output.stdout), (Some(0), "2\n"), "{output:?}");
    let answers = [1, 2, 3].map(|task| lab.read(&format!("results/{task}/answer")));
    assert_eq!(answers, ["one\n", "two words\n", "'; exit 9 #\n"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn scattered_files_only_reach_their_tasks_and_a_retry_replaces_them() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let long = "c".repeat(120);
    fs::create_dir_all(lab.folder.join("data/b")).unwrap();
    for (name, text) in [("a", "1"), ("b/x", "2"), ("b/y", "3"), ("b.txt", "bad"), (&long, "5"), ("all", "0")] {
        lab.write(&format!("data/{name}"), text);
    }
    lab.write("list", &format!("./data/a\ndata/b/\ndata/b.txt\ndata/{long}\n"));
    let options = "--in . --each list --scatter --at-once 1 --keep-order";
    let script = ": {}; seen=$(cat $(busybox find data -type f | busybox sort)); [ $seen != 0bad ] && echo $seen";
    let output = finish(lab.run(options, script)).await;
    assert_eq!((output.code, &*output.stdout), (Some(1), "10\n023\n05\n"), "{output:?}");

    let fails = async |command, reason| {
        let output = finish(command).await;
        assert!(output.code != Some(0), "{output:?}");
        assert!(output.stderr.contains(reason), "{output:?}");
    };
    let retry = |source| lab.program(&["job", "retry", "batch", "--in", source]);
    fails(retry("data"), "nothing to scatter").await;
    fs::File::create(lab.folder.join("data/b.txt")).unwrap().set_len(30 << 20).unwrap();
    fails(lab.run(options, script), "raise --disk").await;
    fails(retry("."), "retry with a larger --disk").await;
    // As after bit rot, the file's size and time stay the same.
    let blobs = ignore::WalkBuilder::new(lab.pair.borrower.dir().join("library")).standard_filters(false).build();
    let blob = blobs.flatten().find(|entry| entry.metadata().unwrap().len() > 30 << 20).unwrap();
    let stored_at = blob.metadata().unwrap().modified().unwrap();
    fs::set_permissions(blob.path(), fs::Permissions::from_mode(0o644)).unwrap();
    let file = fs::File::options().write(true).open(blob.path()).unwrap();
    file.write_all_at(b"x", 1 << 20).and_then(|()| file.set_modified(stored_at)).unwrap();
    fails(lab.program(&["job", "retry", "batch"]), "damaged or missing").await;
    lab.write("data/b.txt", "4");
    fs::remove_file(lab.folder.join("data/a")).unwrap();
    let output = finish(retry(".")).await;
    assert!(output.stderr.contains("'data/a' matches none of the new input files"), "{output:?}");
    assert_eq!((output.code, &*output.stdout), (Some(0), "04\n"), "{output:?}");
    std::os::unix::fs::symlink("data/b", lab.folder.join("latest")).unwrap();
    fails(lab.run(options, script), "pass --follow-links").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn intent_file_has_the_same_files_and_tasks() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    lab.write("a.csv", "1");
    lab.write("b.csv", "2");
    let spec = format!(
        "  workloads:
    - name: copy
      image: {IMAGE}
      command: [/bin/sh, -c, 'cat {{}} >results/{{.}}.txt']
      resources: {{ cpu: 100m, memory: 256Mi, storage: 64Mi }}
      in: my project
      out: results
      tasks: {{ each: '*.csv' }}
"
    );
    lab.pair.borrower.expect(&["submit", intent(&lab.pair.sandbox, "batch", &spec).to_str().unwrap()]).await.unwrap();
    let output = finish(lab.program(&["job", "attach", "batch"])).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    assert_eq!([lab.read("results/1/a.txt"), lab.read("results/2/b.txt")], ["1", "2"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn output_comes_live_and_an_interrupt_without_a_terminal_stops_the_job() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let before = available(&lab.pair.provider).await;
    let mut child = lab.run("", "echo begun; busybox sleep 600").stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    assert_eq!(lines.next_line().await.unwrap().as_deref(), Some("begun"));
    kill_process(Pid::from_raw(child.id().unwrap().cast_signed()).unwrap(), Signal::INT).unwrap();
    assert_eq!(child.wait().await.unwrap().code(), Some(130));
    restored(&lab.pair.provider, &before).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn live_output_is_sent_once_and_is_whole_in_the_result() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let live = String::from_iter((1..=500_000).map(|number| format!("{number}\n")));
    let script = "busybox seq 500000; until [ -e go ]; do busybox sleep 0.1; done; echo end; echo file >result";
    let mut child = lab.run("--out result", script).stdout(Stdio::piped()).spawn().unwrap();
    let mut stdout = child.stdout.take().unwrap();
    let mut printed = vec![0; live.len()];
    stdout.read_exact(&mut printed).await.unwrap();
    let id = lab.pair.borrower.get("/v1/intents").await.unwrap()[0]["id"].as_str().unwrap().to_owned();
    let run = lab.pair.borrower.get(&format!("/v1/intents/{id}/output?task=1")).await.unwrap()["run"].clone();
    let last_line = format!("/v1/intents/{id}/output?task=1&run={run}&stdout={}", live.len() - 3);
    assert_eq!(lab.pair.borrower.get(&last_line).await.unwrap()["stdout"], "MDAK");

    let before = traffic(&lab.pair.borrower).await;
    lab.pair.borrower.command(&["exec", "batch", "--", "/bin/sh", "-c", ": >/job/work/go"]).await.unwrap();
    stdout.read_to_end(&mut printed).await.unwrap();
    assert_eq!(child.wait().await.unwrap().code(), Some(0));
    assert!(traffic(&lab.pair.borrower).await - before < 200_000.0);
    let all = live + "end\n";
    assert!(printed == all.as_bytes());
    assert_eq!(lab.read("result"), "file\n");
    assert!(finish(lab.program(&["job", "logs", "batch"])).await.stdout == all);
}

#[tokio::test(flavor = "multi_thread")]
async fn provider_runs_the_waiting_tasks_of_a_borrower_that_is_off_and_then_frees_its_cores() {
    let fast = lasting(FAST, "1h").replace("[vfabric]\n", SETTINGS);
    let Some(mut lab) = Lab::new(&fast).await else { return };
    let before = available(&lab.pair.provider).await;
    // The tasks that a worker has in advance are not all.
    let script = "busybox sleep 0.5; busybox hostname >results/host; echo {#}";
    assert_eq!(finish(lab.run("--detach --tasks 24 --at-once 2 --out results", script)).await.stdout, "batch\n");
    lab.until(|tasks| tasks["succeeded"].as_u64() >= Some(4) && tasks["running"][1].is_object()).await;
    lab.pair.borrower.kill().await.unwrap();
    lab.pair.provider.until("/v1/flavours", |all| resources(&all[0]["available"]).cpu == before.cpu).await.unwrap();

    lab.pair.borrower.start().await.unwrap();
    let output = finish(lab.program(&["job", "attach", "batch"])).await;
    let mut printed: Vec<u32> = output.stdout.lines().map(|line| line.parse().unwrap()).collect();
    printed.sort_unstable();
    assert_eq!((output.code, printed), (Some(0), (1..=24).collect()), "{output:?}");
    assert!((1..=24).all(|task| !lab.read(&format!("results/{task}/host")).is_empty()));
    restored(&lab.pair.provider, &before).await;
    lab.pair.provider.until("/v1/status", |_| leftovers(lab.pair.provider.id()).is_empty()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn tasks_inherit_files_and_daemons_only_in_a_shared_folder() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    lab.write("list", "");
    let script = "echo -n f >>list; echo -n t >>/dev/shm/list; cat list /dev/shm/list; busybox ps | busybox grep -c '[s]leep 600$'; \
                  busybox setsid busybox sleep 600 & until busybox ps | busybox grep -q '[s]leep 600$'; do :; done";
    for (option, code, expected) in [("", 1, "ft0\nft0\n"), ("--shared-folder", 0, "ft0\nfftt1\n")] {
        let output = finish(lab.run(&format!("--rm --in . --tasks 2 --at-once 1 {option}"), script)).await;
        assert_eq!((output.code, &*output.stdout), (Some(code), expected), "{output:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn task_can_share_all_its_memory_and_fails_if_any_process_exceeds_it() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let script = "echo $OMP_NUM_THREADS; busybox df -m /dev/shm | busybox awk 'END { print $2 }'; \
                  busybox dd if=/dev/zero bs=300M count=1 | cat >/dev/null";
    let output = finish(lab.run("", script)).await;
    assert_eq!((output.code, &*output.stdout), (Some(137), "1\n256\n"), "{output:?}");
    assert!(output.stderr.contains("256Mi with --memory"), "{output:?}");
}
