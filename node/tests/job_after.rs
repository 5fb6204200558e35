//! Jobs that wait for other jobs, with real daemons and a real engine.

use std::{
    fs,
    os::unix::fs::{FileExt as _, PermissionsExt as _},
};

use tombolo::sandbox::Output;

use crate::{
    containers::{IMAGE, SETTINGS},
    jobs::{Lab, finish},
    metrics::traffic,
    support::{noise, text},
};

async fn command(lab: &Lab, line: &str) -> Output {
    finish(lab.program(&Vec::from_iter(line.split(' ')))).await
}

async fn submit(lab: &Lab, options: &str, script: &str) -> Output {
    let line = format!("job run --detach --image {IMAGE} --cpu 100m --memory 256Mi --disk 64Mi --in . {options}");
    let mut command = lab.program(&Vec::from_iter(line.split(' ')));
    command.args(["--", "/bin/sh", "-c", script]);
    finish(command).await
}

#[tokio::test(flavor = "multi_thread")]
async fn last_step_gets_the_results_of_all_earlier_steps_instead_of_stale_copies() {
    let Some(mut lab) = Lab::new(SETTINGS).await else { return };
    for folder in ["prepared", "results/1", "results/7"] {
        fs::create_dir_all(lab.folder.join(folder)).unwrap();
    }
    for file in ["prepared/data", "prepared/old", "results/1/old", "results/7/score", "results/notes"] {
        lab.write(file, "stale\n");
    }
    let prepare = "[ -e fixed ] && busybox rm prepared/old && echo new >prepared/data && echo x >prepared/.envrc";
    let sweep = "echo $(cat prepared/data) {} >results/score";
    let summarise = "[ -e checked ] && busybox ls prepared results results/1 && cat results/*/score prepared/data && \
                     [ -e prepared/.envrc ]";
    for (options, script) in [
        ("--name prepare --out prepared", prepare),
        ("--name sweep --after prepare --each x=a,b --out results", sweep),
        ("--name summarise --after sweep", summarise),
    ] {
        let output = submit(&lab, options, script).await;
        assert_eq!(output.code, Some(0), "{output:?}");
    }
    let refusal = submit(&lab, "--after sweep --each prepared/data", "true").await;
    assert!(refusal.stderr.contains("without the results of prepare"), "{refusal:?}");
    submit(&lab, "--name twin --after prepare --tasks 2 --out results", "true").await;
    let refusal = submit(&lab, "--after sweep --after twin", "true").await;
    assert!(refusal.stderr.contains("one would replace the other's"), "{refusal:?}");
    assert_eq!(command(&lab, "delete twin").await.code, Some(0));

    assert_eq!(command(&lab, "job wait prepare").await.code, Some(1));
    lab.pair.borrower.kill().await.unwrap();
    lab.pair.borrower.start().await.unwrap();
    for line in ["job show summarise", "job list", "explain sweep"] {
        let output = command(&lab, line).await;
        assert!(output.stdout.contains("prepare has failed"), "{output:?}");
    }
    let refusal = command(&lab, "delete prepare").await;
    assert!(refusal.stderr.contains("is waiting for the results of 'prepare'"), "{refusal:?}");

    lab.write("fixed", "");
    assert_eq!(command(&lab, "job retry prepare --in . --detach").await.code, Some(0));
    assert_eq!(command(&lab, "job wait summarise").await.code, Some(1));
    lab.write("checked", "");
    let output = command(&lab, "job retry summarise --in .").await;
    let listing = "prepared:\ndata\n\nresults:\n1\n2\nnotes\nrecord.yaml\ntasks.tsv\n\nresults/1:\nscore\n";
    assert_eq!(output.stdout, format!("{listing}new a\nnew b\nnew\n"), "{output:?}");
    assert_eq!(output.code, Some(0), "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_step_of_a_chain_only_sends_what_is_new() {
    let Some(mut lab) = Lab::new(SETTINGS).await else { return };
    fs::write(lab.folder.join("genome"), noise("genome", 4 << 20)).unwrap();
    let first = "busybox head -c 4000000 /dev/urandom >state/large && busybox ln state/large state/twin";
    submit(&lab, "--name first --out state", first).await;
    submit(&lab, "--name second --after first --out state", "busybox rm state/large && echo 2 >state/step").await;
    assert_eq!(command(&lab, "job wait second").await.code, Some(0));

    let sent = traffic(&lab.pair.borrower).await;
    submit(&lab, "--name third --after second", "busybox ls state && busybox wc -c <state/twin").await;
    assert_eq!(command(&lab, "job wait third").await.code, Some(0));
    assert!(command(&lab, "job logs third").await.stdout.ends_with("twin\n4000000\n"));
    assert!(traffic(&lab.pair.borrower).await - sent < 1e6);
    let record = command(&lab, "job show third").await.stdout;
    assert!(record.contains("state/twin"), "{record}");
    assert_eq!(command(&lab, "job list").await.stdout.matches("Succeeded").count(), 3);

    // A job that has released the earlier results gets them again if it has lost its own.
    let id = lab.pair.borrower.get("/v1/intents/second").await.unwrap();
    for file in fs::read_dir(lab.pair.borrower.dir().join("results").join(text(&id, "id"))).unwrap() {
        let _ = fs::write(file.unwrap().path(), "");
    }
    lab.pair.borrower.kill().await.unwrap();
    lab.pair.borrower.start().await.unwrap();
    let output = command(&lab, "job retry second").await;
    assert_eq!(output.code, Some(0), "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_input_only_sends_its_changes_and_keeps_its_permissions() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    fs::write(lab.folder.join("genome"), noise("genome", 4 << 20)).unwrap();
    lab.write("notes", "nobody may keep this");
    fs::set_permissions(lab.folder.join("genome"), fs::Permissions::from_mode(0o640)).unwrap();
    submit(&lab, "--name first", "true").await;
    assert_eq!(command(&lab, "job wait first").await.code, Some(0));

    fs::remove_file(lab.folder.join("notes")).unwrap();
    fs::File::options()
        .write(true)
        .open(lab.folder.join("genome"))
        .unwrap()
        .write_all_at(b"edit", (4 << 20) - 4)
        .unwrap();
    let sent = traffic(&lab.pair.borrower).await;
    submit(&lab, "--name second", "busybox ls && busybox stat -c %a genome && busybox tail -c 4 genome").await;
    assert_eq!(command(&lab, "job wait second").await.code, Some(0));
    assert_eq!(command(&lab, "job logs second").await.stdout.trim_end(), "genome\n640\nedit");
    assert!(traffic(&lab.pair.borrower).await - sent < 1e6);
}

#[tokio::test(flavor = "multi_thread")]
async fn fetching_an_earlier_step_leaves_the_files_of_a_later_one_in_place() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    submit(&lab, "--name first --out run", "echo 1 >run/state; exit 1").await;
    submit(&lab, "--name second --after-any first --out run", "echo 2 >>run/state").await;
    submit(&lab, "--name third --after second --out run", "echo 3 >>run/state").await;
    assert_eq!(command(&lab, "job wait third").await.code, Some(0));
    command(&lab, "job fetch third").await;
    let refusal = command(&lab, "delete first second third").await.stderr;
    assert!(refusal.contains("fetch first") && refusal.contains("fetch second"), "{refusal}");
    command(&lab, "job fetch first").await;
    assert_eq!(["run/state", "run/state.first"].map(|file| lab.read(file)), ["1\n2\n3\n", "1\n"]);
}
