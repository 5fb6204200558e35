//! The values of sweeps and the layout of their results, with real daemons and a real engine.

use crate::{
    containers::SETTINGS,
    jobs::{Lab, finish},
};

#[tokio::test(flavor = "multi_thread")]
async fn values_arrive_in_variables_also_in_a_rerun() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let variables = r#"-e LR={lr} -e JSON={"seed":{#},"more":{}}"#;
    let options = format!("--each lr=1,{{#}} --at-once 1 --keep-order --out results {variables}");
    let output = finish(lab.run(&options, "echo $LR $JSON")).await;
    let second = "{#} {\"seed\":2,\"more\":{}}\n";
    assert_eq!(output.stdout, format!("1 {{\"seed\":1,\"more\":{{}}}}\n{second}"), "{output:?}");

    let rerun = format!("job rerun batch/2 {variables}");
    let output = finish(lab.program(&Vec::from_iter(rerun.split(' ')))).await;
    assert_eq!(output.stdout, second, "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn script_with_an_array_runs_as_its_refusal_advises() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    lab.write("job.sh", "#!/bin/sh\n#SBATCH --array=1-2\necho $SLURM_ARRAY_TASK_ID\n");
    let remedy = "--tasks 2 -e SLURM_ARRAY_TASK_ID={#}";
    let output = finish(lab.run("--in .", "/bin/sh job.sh")).await;
    assert_eq!(output.code, Some(125), "{output:?}");
    assert!(output.stderr.contains(remedy), "{output:?}");

    let output = finish(lab.run(&format!("--in . --keep-order --at-once 1 {remedy}"), "/bin/sh job.sh")).await;
    assert_eq!(output.stdout, "1\n2\n", "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn sweep_of_one_task_has_the_layout_of_any_other() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let output = finish(lab.run("--rm --each lr=1,2 --at-once 1 --out results", "echo {lr} >results/score")).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    let output = finish(lab.run("--rm --each lr=9 --out results", "echo {lr} >results/score")).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    assert_eq!(lab.read("results/1/score"), "9\n");
    assert_eq!(lab.read("results/.earlier/1/2/score"), "2\n");
    assert_eq!(lab.read("results/tasks.tsv").lines().count(), 2);

    let output = finish(lab.program(&["job", "rerun", "results/record.yaml"])).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    assert_eq!(lab.read("results/1/score"), "9\n");
    assert!(!lab.folder.join("results/score").exists());
    let output = finish(lab.program(&["job", "rerun", "results/record.yaml/1", "--name", "one"])).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    assert_eq!(lab.read("results/reruns/1.one/score"), "9\n");

    let output = finish(lab.run("--dry-run --each lr=9", "train")).await;
    assert!(output.stdout.contains("train 9"), "{output:?}");

    let output = finish(lab.run("--rm --tasks 1 --out counted", "echo {#} >counted/score; exit 3")).await;
    assert_eq!(output.code, Some(3), "{output:?}");
    assert_eq!(lab.read("counted/failed/1/score"), "1\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn record_of_a_plain_job_with_a_count_stays_plain() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    finish(lab.run("--out results", "echo a >results/score")).await;
    let shown = finish(lab.program(&["job", "show", "--json", "batch"])).await.stdout;
    let mut shown: serde_json::Value = serde_json::from_str(&shown).unwrap();
    shown["record"]["spec"]["workloads"][0]["tasks"] = serde_json::json!({ "count": 1, "atOnce": 1, "retries": 0 });
    lab.write("record.json", &shown.to_string());

    let output = finish(lab.program(&["job", "rerun", "record.json"])).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    assert!(!lab.folder.join("results/1").exists());
}
