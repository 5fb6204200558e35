//! Tasks that their provider or their user interrupts, with real daemons and a real engine.

use std::process::Stdio;

use tokio::io::{AsyncBufReadExt as _, BufReader};

use crate::{
    containers::SETTINGS,
    jobs::{Lab, finish},
    support::{available, restored},
};

#[tokio::test(flavor = "multi_thread")]
async fn task_saves_its_work_when_its_provider_is_drained_and_when_its_job_is_stopped() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let before = available(&lab.pair.provider).await;
    // The model is too large to travel with its report.
    let script = "n=$(cat $TOMBOLO_CHECKPOINT/n 2>/dev/null)x; [ $n = xxx ] && exit; \
                  trap 'echo $n >$TOMBOLO_CHECKPOINT/n; busybox yes $n | busybox head -n 99999 >results/model; exit' TERM; \
                  echo run $n of attempt $TOMBOLO_ATTEMPT; busybox sleep 600 & wait";
    let mut child = lab.run("--out results", script).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    assert_eq!(lines.next_line().await.unwrap().as_deref(), Some("run x of attempt 1"));
    lab.pair.provider.expect(&["node", "drain"]).await.unwrap();
    lab.pair.provider.expect(&["node", "drain", "--end"]).await.unwrap();
    assert_eq!(lines.next_line().await.unwrap().as_deref(), Some("run xx of attempt 1"));

    lab.pair.borrower.expect(&["job", "stop", "batch"]).await.unwrap();
    assert!(!child.wait().await.unwrap().success());
    assert!(lab.read("results/model") == "xx\n".repeat(99_999));
    for command in [&["intents"][..], &["job", "list"], &["intents", "show", "batch"], &["explain", "batch"]] {
        let shown = lab.pair.borrower.expect(command).await.unwrap().to_lowercase();
        assert!(shown.contains("stopped"), "{shown}");
        assert!(!shown.contains("failed"), "{shown}");
    }
    assert_eq!(lab.pair.borrower.get("/v1/intents/batch").await.unwrap()["phase"], "Failed");
    let output = finish(lab.program(&["job", "retry", "batch"])).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    restored(&lab.pair.provider, &before).await;
}
