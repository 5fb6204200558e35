//! Jobs as scripts and Makefiles use them: quoted commands, `--quiet`, and chains that fail.

use tombolo::sandbox::Output;

use crate::{
    containers::{IMAGE, SETTINGS},
    jobs::{Lab, finish},
};

async fn run(lab: &Lab, options: &str, script: &str) -> Output {
    let line = format!("job run --image {IMAGE} --cpu 100m --memory 256Mi --disk 64Mi {options} --");
    let mut command = lab.program(&Vec::from_iter(line.split(' ')));
    command.arg(script);
    finish(command).await
}

#[tokio::test(flavor = "multi_thread")]
async fn without_bash_a_script_only_runs_if_it_means_the_same_in_sh() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let output = run(&lab, "--rm", "echo hidden &>/dev/null; echo '{1..3}'").await;
    assert_eq!((output.code, &*output.stdout), (Some(0), "{1..3}\n"), "{output:?}");

    let output = run(&lab, "--rm", "echo begun; echo {1..3}").await;
    assert_eq!((output.code, &*output.stdout), (Some(127), ""), "{output:?}");
    assert!(output.stderr.contains("`{1..3} or {a,b}` needs bash"), "{output:?}");

    let output = run(&lab, "--rm --setup a=(b)", "true|true").await;
    assert!(output.stderr.contains("`NAME=(…)` needs bash"), "{output:?}");
    assert_eq!(run(&lab, "--rm", "true|true").await.code, Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn quiet_job_prints_only_its_output_and_its_failures() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    lab.write("data", "1\n");
    let output = run(&lab, "-q --in data --tasks 2 --out results", "cat data; echo >results/line").await;
    assert_eq!((output.code, &*output.stdout, &*output.stderr), (Some(0), "1\n1\n", ""));

    let output = run(&lab, "-q --tasks 2", "exit 3").await;
    assert_eq!(output.code, Some(1), "{output:?}");
    assert!(output.stderr.contains("exited with code 3"), "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn command_fails_when_an_earlier_job_has_failed_and_its_job_stays() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    run(&lab, "--name first --detach", "test -e fixed").await;
    run(&lab, "--name second --detach --after first", "echo second").await;
    let foreground = run(&lab, "--name third --after second", "echo third").await;
    let waiting = finish(lab.program(&["job", "wait", "third"])).await;
    for output in [foreground, waiting] {
        assert_eq!(output.code, Some(125), "{output:?}");
        assert!(output.stderr.contains("first has failed"), "{output:?}");
    }

    lab.write("fixed", "");
    finish(lab.program(&["job", "retry", "first", "--in", "fixed", "--detach"])).await;
    let output = finish(lab.program(&["job", "attach", "third"])).await;
    assert_eq!((output.code, &*output.stdout), (Some(0), "third\n"), "{output:?}");
}
