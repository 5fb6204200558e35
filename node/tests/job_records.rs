//! The records of jobs and `job rerun`, with real daemons and a real engine.

use std::{ffi::OsStr, fs, os::unix::ffi::OsStrExt as _, process::Command};

use serde_json::{Value, json};
use tombolo::sandbox::Output;

use crate::{
    containers::SETTINGS,
    jobs::{Lab, finish},
};

/// Commits all files but the results, and returns the commit.
fn commit(lab: &Lab) -> String {
    let script = "git init -q && git add -A -- . ':!results' && git -c user.name=a -c user.email=a@b commit -qm a && git rev-parse HEAD";
    let output = Command::new("sh").args(["-c", script]).current_dir(&lab.folder).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

async fn job(lab: &Lab, words: &str) -> Output {
    finish(lab.program(&Vec::from_iter(["job"].into_iter().chain(words.split(' '))))).await
}

async fn status(lab: &Lab, name: &str) -> Value {
    let shown = job(lab, &format!("show --json {name}")).await;
    serde_json::from_str::<Value>(&shown.stdout).unwrap()["record"]["status"].clone()
}

fn assert_refused(output: &Output, reasons: &[&str]) {
    assert_eq!(output.code, Some(125), "{output:?}");
    for reason in reasons {
        assert!(output.stderr.contains(reason), "{reason}: {output:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn table_and_record_say_which_input_and_commit_each_task_had() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    lab.write("run.sh", "[ $1 = 2 ] && echo $TOMBOLO_COMMIT >results/commit");
    let first = commit(&lab);
    let options = "--in . --out results --each model.depth=2,3 --each exit==1+1 --at-once 1";
    let output = finish(lab.run(options, "/bin/sh run.sh {model.depth} {exit}")).await;
    assert_eq!(output.code, Some(1), "{output:?}");

    lab.write("run.sh", "echo $TOMBOLO_COMMIT >results/commit");
    let second = commit(&lab);
    lab.write("untracked.sh", "");
    let output = job(&lab, "retry batch --in .").await;
    assert_eq!(output.code, Some(0), "{output:?}");
    assert_eq!(lab.read("results/1/commit").trim(), first);
    assert_eq!(lab.read("results/2/commit").trim(), format!("{second}-dirty"));

    let table = lab.read("results/tasks.tsv");
    let columns: Vec<_> = table.lines().map(|line| Vec::from_iter(line.split('\t').skip(9).take(3))).collect();
    assert_eq!(columns, [["input", "model.depth", "{exit}"], ["1", "2", "'=1+1"], ["2", "3", "'=1+1"]]);
    let status = status(&lab, "batch").await;
    assert_eq!(status["inputs"][0]["commit"], first);
    assert_eq!(status["inputs"][1]["files"].as_object().unwrap().len(), 2, "{status}");
    assert!(status["runs"][1]["image"].as_str().unwrap().contains("sha256:"), "{status}");
    assert!(lab.read("results/record.yaml").contains(&second));

    let reasons = ["for tasks 1, the file run.sh has changed", "untracked.sh is new", &first];
    assert_refused(&job(&lab, "rerun batch").await, &reasons);
    let output = job(&lab, "rerun batch/2").await;
    assert_eq!(output.code, Some(0), "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn later_commit_with_the_same_files_repeats_the_job_and_a_dry_run_only_compares() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    lab.write("code", "");
    let first = commit(&lab);
    let latin = |name: &[u8]| lab.folder.join(OsStr::from_bytes(name));
    fs::write(latin(b"m\xe4ller"), "1").unwrap();
    fs::write(latin(b"m\xfcller"), "2").unwrap();
    let output = finish(lab.run("--in .", "echo $TOMBOLO_COMMIT")).await;
    assert_eq!(output.stdout, format!("{first}-dirty\n"), "{output:?}");
    let second = commit(&lab);

    let dry = job(&lab, "rerun batch --name again --dry-run").await;
    assert_eq!(dry.code, Some(0), "{dry:?}");
    assert!(dry.stdout.contains("TOMBOLO_COMMIT"), "{dry:?}");
    assert_ne!(job(&lab, "show again").await.code, Some(0));

    let again = job(&lab, "rerun batch --name again").await;
    assert_eq!(again.stdout, output.stdout, "{again:?}");
    assert!(again.stderr.contains(&format!("the commit is {second}, but was {first}")), "{again:?}");

    fs::write(latin(b"m\xe4ller"), "3").unwrap();
    let dry = job(&lab, "rerun batch --dry-run").await;
    assert_refused(&dry, &[r"the file m\xE4ller has changed", "1 difference "]);
    assert_eq!(job(&lab, "rerun batch --force").await.stdout, format!("{second}-dirty\n"));

    fs::write(latin(b"m\xe4ller"), "1").unwrap();
    let record = job(&lab, "show batch").await.stdout;
    lab.write("../cut.yaml", record.trim_end().rsplit_once('\n').unwrap().0);
    assert_refused(&job(&lab, "rerun ../cut.yaml").await, &["the end of ../cut.yaml is cut off"]);

    lab.write("../lossy.json", &job(&lab, "show --json batch").await.stdout.replace(r"\\xE4", "\u{fffd}"));
    assert_refused(&job(&lab, "rerun ../lossy.json").await, &["lacks its exact name"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn job_or_one_task_runs_again_unless_something_has_changed() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    fs::create_dir(lab.folder.join("data")).unwrap();
    lab.write("data/on", "hunter2");
    lab.write("code", "no");
    let options = "--in code --mount /data=data --out results --each n=010,yes,1e3 --at-once 1 -e KEY=s3cret";
    let script = "echo {#}/$TOMBOLO_TASKS {n} $KEY $(cat code /data/on) >results/line";
    let output = finish(lab.run(options, script)).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    let record = lab.read("results/record.yaml");
    assert!(!record.contains("s3cret"), "{record}");
    assert!(!record.contains(&kernel::Digest::of(b"hunter2").to_string()), "{record}");

    assert_refused(&job(&lab, "rerun batch").await, &["variables KEY"]);
    assert_refused(&job(&lab, "rerun batch -e KEY=other").await, &["the variable KEY has changed", "1 difference "]);
    assert_refused(&job(&lab, "rerun batch/4 -e KEY=s3cret").await, &["no task 4"]);
    let output = job(&lab, "rerun results/record.yaml/2 -e KEY=s3cret --name one").await;
    assert_eq!(output.code, Some(0), "{output:?}");
    assert!(output.stderr.contains("written to results/reruns/2.one"), "{output:?}");
    assert_eq!(lab.read("results/reruns/2.one/line"), "2/3 yes s3cret nohunter2\n");
    assert_eq!(lab.read("results/record.yaml"), record);

    lab.write("data/on", "hunter3");
    let again = "rerun results/record.yaml -e KEY=s3cret";
    assert_refused(&job(&lab, again).await, &["the mounted file /data/on has changed", "1 difference "]);
    let output = job(&lab, &format!("{again} --force")).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    assert_eq!(lab.read("results/1/line"), "1/3 010 s3cret nohunter3\n");
    assert_eq!(lab.read("results/.earlier/1/1/line"), "1/3 010 s3cret nohunter2\n");
    assert_eq!(lab.read("results/.earlier/1/record.yaml"), record);
    assert!(!lab.folder.join("results/reruns").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn secrets_stay_out_of_the_record_and_are_passed_again() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let options = "--out results --at-once 1 --each url=https://ana:tulip@h/a,https://h/b --each api_key=rose";
    let output =
        finish(lab.run(options, "PGPASSWORD='da$isy 1'; echo $PGPASSWORD {url} {api_key} >results/line")).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    let shown = job(&lab, "show batch").await.stdout;
    for text in [lab.read("results/record.yaml"), lab.read("results/tasks.tsv"), shown] {
        assert!(text.contains("https://<hidden:LOGIN>@h/a"), "{text}");
        for secret in ["tulip", "rose", "isy"] {
            assert!(!text.contains(secret), "{text}");
        }
    }

    lab.write("intent.yaml", lab.read("results/record.yaml").split("\nstatus:").next().unwrap());
    let output = finish(lab.program(&["submit", "intent.yaml"])).await;
    assert_ne!(output.code, Some(0), "{output:?}");
    assert!(output.stderr.contains("has the marker <hidden:"), "{output:?}");
    assert_refused(&job(&lab, "rerun batch --force").await, &["API_KEY", "LOGIN", "PGPASSWORD", "-e NAME"]);
    let output = job(&lab, "rerun batch/2 -e PGPASSWORD=other -e API_KEY=rose").await;
    assert_refused(&output, &["the hidden value PGPASSWORD has changed", "1 difference "]);
    let values = ["-e", "PGPASSWORD=da$isy 1", "-e", "API_KEY=rose", "-e", "LOGIN=ana:tulip"];
    let output = finish(lab.program(&[&["job", "rerun", "results/record.yaml"], &values[..]].concat())).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    assert_eq!(lab.read("results/1/line"), "da$isy 1 https://ana:tulip@h/a rose\n");
    assert!(!lab.read("results/record.yaml").contains("tulip"));
}

#[tokio::test(flavor = "multi_thread")]
async fn record_from_somebody_else_stays_in_the_project_and_checks_the_image() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    lab.write("code", "");
    let output = finish(lab.run("--in code --out made.txt", "echo a >made.txt")).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    let record = serde_json::from_str::<Value>(&job(&lab, "show --json batch").await.stdout).unwrap()["record"].take();
    let edited = async |pointer: &str, value: Value, options: &str| {
        let mut record = record.clone();
        *record.pointer_mut(pointer).unwrap() = value;
        lab.write("theirs.yaml", &record.to_string());
        job(&lab, &format!("rerun theirs.yaml{options}")).await
    };

    lab.write("../private", "");
    lab.write(".env", "");
    std::os::unix::fs::symlink("../private", lab.folder.join("link")).unwrap();
    for source in ["../private", ".env", "link:a", ".."] {
        let output = edited("/status/inputs/0/sources", json!([source]), " --force").await;
        assert_refused(&output, &["hidden or outside this folder"]);
    }
    let output = edited("/spec/workloads/0/out", json!(["made.txt:.."]), " --name theirs").await;
    assert_eq!(output.code, Some(0), "{output:?}");
    assert_eq!(lab.read("theirs/made.txt"), "a\n");

    let other = format!("sha256:{}", "0".repeat(64));
    let output = edited("/status/runs/0/image", json!(other), "").await;
    assert_ne!(output.code, Some(0), "{output:?}");
    assert!(output.stderr.contains(&format!("but was {other}")), "{output:?}");

    finish(lab.program(&["delete", "--wait", "batch"])).await;
    assert_refused(&job(&lab, "rerun batch").await, &["no record"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn job_that_waited_for_another_gets_its_results_again() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let output = finish(lab.run("--out made.txt", "echo prepared >made.txt")).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    let earlier = status(&lab, "batch").await["id"].take();
    let output = finish(lab.run("--after batch", "cat made.txt")).await;
    assert_eq!(output.code, Some(0), "{output:?}");

    lab.write("shown.json", &job(&lab, "show --json batch").await.stdout);
    let output = job(&lab, "rerun shown.json").await;
    assert_eq!((output.code, &*output.stdout), (Some(0), "prepared\n"), "{output:?}");
    finish(lab.program(&["delete", "--wait", earlier.as_str().unwrap()])).await;
    assert_refused(&job(&lab, "rerun shown.json").await, &["made.txt is missing", "--in"]);
    let output = job(&lab, "rerun shown.json --in made.txt").await;
    assert_eq!((output.code, &*output.stdout), (Some(0), "prepared\n"), "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn record_has_the_results_of_an_earlier_job_instead_of_stale_copies() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let output = finish(lab.run("--detach --out new.txt", "echo fresh >new.txt")).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    let earlier = status(&lab, "batch").await["id"].take();
    lab.write("new.txt", "stale\n");
    let output = finish(lab.run("--after batch --in . --out *.txt", "cat new.txt")).await;
    assert_eq!((output.code, &*output.stdout), (Some(0), "fresh\n"), "{output:?}");
    lab.write("shown.json", &job(&lab, "show --json batch").await.stdout);
    let output = job(&lab, "rerun shown.json").await;
    assert_eq!((output.code, &*output.stdout), (Some(0), "fresh\n"), "{output:?}");

    finish(lab.program(&["delete", "--wait", "--delete-data", earlier.as_str().unwrap()])).await;
    assert_refused(&job(&lab, "rerun shown.json").await, &["new.txt has changed"]);
    lab.write("new.txt", "fresh\n");
    let output = job(&lab, "rerun shown.json").await;
    assert_eq!((output.code, &*output.stdout), (Some(0), "fresh\n"), "{output:?}");
}
