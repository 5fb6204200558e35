//! The options of `job run` and `job retry`, with real daemons and a real engine.

use std::{fs::File, process::Stdio};

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};

use crate::{
    containers::SETTINGS,
    jobs::{Lab, finish},
};

#[tokio::test(flavor = "multi_thread")]
async fn retry_with_a_repaired_script_keeps_the_columns_and_standard_input() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    lab.write("runs.csv", "sample,rate\r\na,0.1\r\n\"b, c\",0.2\r\n");
    lab.write("data", "piped");
    lab.write("old.sh", "[ $2 = 0.1 ] && echo old \"$@\" $(cat) >'OUT:[1]'");
    lab.write("new.sh", "echo new \"$@\" $(cat) >'OUT:[1]'");
    let run = |options: &str| {
        let options = format!("--each runs.csv --at-once 1 --in old.sh:bin/run --out-file OUT:[1] {options}");
        let mut command = lab.run(&options, "/bin/sh bin/run {sample} {rate} {=LR}");
        command.stdin(File::open(lab.folder.join("data")).unwrap());
        finish(command)
    };

    let output = run("--dry-run").await;
    assert!(output.stdout.contains("/bin/sh bin/run a 0.1 "), "{output:?}");
    assert!(["2 tasks", "--stdin"].iter().all(|part| output.stderr.contains(part)), "{output:?}");
    let output = run("--out {rate}.txt").await;
    assert!(output.code == Some(125), "{output:?}");
    assert!(!output.stderr.contains("sending"), "{output:?}");

    let output = run("--stdin").await;
    assert_eq!(output.code, Some(1), "{output:?}");
    let output = finish(lab.program(&["job", "retry", "batch", "--in", "new.sh:bin/run", "--memory", "300MB"])).await;
    assert!(output.code == Some(0), "{output:?}");
    assert!(output.stderr.contains("new copy"), "{output:?}");
    let results = [1, 2].map(|task| lab.read(&format!("results/{task}/OUT:[1]")));
    assert_eq!(results, ["old a 0.1 {LR} piped\n", "new b, c 0.2 {LR} piped\n"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn job_with_a_checkpoint_survives_rm_and_can_start_over_with_all_its_sources() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    lab.write("code", "echo wrong >$TOMBOLO_CHECKPOINT/state; busybox sleep 600");
    lab.write("data", "right");
    let output = finish(lab.run("--rm --time 3s --in code --in data --out results", "/bin/sh code")).await;
    assert!(output.code == Some(124), "{output:?}");
    assert!(output.stderr.contains("has a checkpoint"), "{output:?}");

    lab.write("code", "cat $TOMBOLO_CHECKPOINT/state || cat data");
    let output = finish(lab.program(&["job", "retry", "batch", "--in", "code"])).await;
    assert!(output.code == Some(125), "{output:?}");
    assert!(output.stderr.contains("--in code --in data"), "{output:?}");
    let output =
        finish(lab.program(&["job", "retry", "batch", "--in", "code", "--in", "data", "--from-start", "--time=1h"]))
            .await;
    assert_eq!((output.code, &*output.stdout), (Some(0), "right"), "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn input_that_changes_after_it_was_listed_is_named_unless_it_is_the_commands_own_output() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    lab.write("index", "old");
    let mut command = lab.run("--stdin --in .", "true");
    let mut job = command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut stderr = BufReader::new(job.stderr.take().unwrap());
    let mut said = String::new();
    // The command lists the files, and then waits for the end of its standard input.
    while !said.contains("sending 1 file") {
        assert_ne!(stderr.read_line(&mut said).await.unwrap(), 0, "{said}");
    }
    lab.write("index", "old, and a part that wasn't listed");
    drop(job.stdin.take());
    stderr.read_to_string(&mut said).await.unwrap();
    assert!(job.wait().await.unwrap().success(), "{said}");
    assert!(said.contains("/index changed"), "{said}");

    let log = File::create(lab.folder.join("log")).unwrap();
    let status = lab.run("--in .", "true").stderr(log).status().await.unwrap();
    let said = lab.read("log");
    assert!(status.success(), "{said}");
    assert!(said.contains("sending 2 files"), "{said}");
    assert!(!said.contains("warning"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn job_names_its_price_and_its_total() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let output = finish(lab.run("", "true")).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    assert!(output.stderr.contains(" charges 0."), "{output:?}");
    assert!(output.stderr.contains("EUR in total"), "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn node_buys_nothing_above_its_own_maximum_price() {
    let Some(lab) = Lab::new(&format!("{SETTINGS}[rear]\nmax-price = \"0EUR/h\"\n")).await else { return };
    let output = finish(lab.run("--wait 5s --max-price 9EUR/h", "true")).await;
    assert_eq!(output.code, Some(125), "{output:?}");
    assert!(output.stderr.contains("rear.max-price"), "{output:?}");
    assert_eq!(lab.pair.borrower.json(&["contracts"]).await.unwrap(), serde_json::json!([]));
}
