//! What tasks get and what they use, with real daemons and a real engine.

use serde_json::Value;

use crate::{
    containers::{IMAGE, SETTINGS},
    jobs::{Lab, finish},
};

/// Needs a little more than the 2Gi that a task gets by default.
const HUNGRY: &str = "busybox dd if=/dev/zero of=/dev/null ibs=1100M obs=1101M count=1";

#[tokio::test(flavor = "multi_thread")]
async fn memory_grows_unless_the_user_has_chosen_it() {
    let Some(lab) = Lab::with_memory("5Gi", SETTINGS).await else { return };
    let run = |options: &[&str]| {
        let mut command = lab.program(&["job", "run", "--image", IMAGE, "--disk", "64Mi"]);
        command.args(options).args(["--", "/bin/sh", "-c", HUNGRY]);
        finish(command)
    };

    let chosen = run(&["--name", "chosen", "--memory", "2Gi"]).await;
    assert_eq!(chosen.code, Some(137), "{chosen:?}");

    let grown = run(&["--name", "grown"]).await;
    assert_eq!(grown.code, Some(0), "{grown:?}");
    assert!(grown.stderr.contains("4Gi"), "{grown:?}");
    lab.pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn record_and_table_have_the_processor_time_of_a_task() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let script = "[ {kind} = idle ] || busybox seq 300000 >/dev/null";
    let output = finish(lab.run("--each kind=idle,busy --out results", script)).await;
    assert_eq!(output.code, Some(0), "{output:?}");

    let shown = finish(lab.program(&["job", "show", "--json", "batch"])).await;
    let status = &serde_json::from_str::<Value>(&shown.stdout).unwrap()["record"]["status"];
    let busy = status["usage"]["2"]["cpuMs"].as_u64().unwrap();
    assert_ne!(busy, 0, "{status}");
    assert_eq!(status["mostUsed"]["cpuMs"], busy);

    let table = lab.read("results/tasks.tsv");
    let lines: Vec<_> = table.lines().collect();
    assert!(lines[0].ends_with("\tkind\tcpu_seconds\tpeak_gpu_memory"), "{table}");
    assert!(lines[2].ends_with(&format!("\tbusy\t{}.{:03}\t", busy / 1000, busy % 1000)), "{table}");
}
