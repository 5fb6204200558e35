//! The output of containers in the log of their workload.

use std::sync::Arc;
use std::time::Duration;

use driver::Status;
use driver::backend::Backend as _;
use driver::logs::{LogChunk, LogStream};
use memory_cluster::Fault;

use crate::provider::{Provider, Setup, WEB, container, job, soon, web, web_with};

/// Waits until the log has this many lines, and returns those that it has stored.
async fn lines(provider: &Provider, count: u64) -> Vec<String> {
    soon(provider.driver.log(WEB).unwrap().follow().wait_for(|next| *next >= count)).await.unwrap();
    provider.driver.log(WEB).unwrap().read(0).lines.into_iter().map(|line| line.text).collect()
}

#[tokio::test(start_paused = true)]
async fn lines_have_the_time_of_the_node_instead_of_that_of_the_cluster() {
    let mut setup = Setup::new();
    setup.config.clock = Some(Arc::new(|| 42));
    let provider = setup.start().await;
    let pod = provider.run(web()).await;
    ["first", "", "two words"].iter().for_each(|text| provider.api.print(&pod, "main", text));
    assert_eq!(lines(&provider, 3).await, ["first", "", "two words"]);
    let LogChunk { lines, next } = provider.driver.log(WEB).unwrap().read(2);
    assert_eq!((lines.len(), lines[0].at_ms, lines[0].stream, next), (1, Some(42), LogStream::Stdout, 3));
}

#[tokio::test(start_paused = true)]
async fn log_has_the_output_of_init_containers_and_of_all_others() {
    let provider = Provider::new().await;
    let spec = web_with(|spec| {
        spec.pod.init_containers.push(container("migrate"));
        spec.pod.containers.push(container("proxy"));
    });
    let pod = provider.schedule(spec).await;
    provider.kubelet.run_init(&pod);
    provider.api.print(&pod, "migrate", "migrated");
    lines(&provider, 1).await;
    provider.kubelet.run(&pod, true);
    provider.api.print(&pod, "proxy", "listening");
    lines(&provider, 2).await;
    provider.api.print(&pod, "main", "serving");
    assert_eq!(lines(&provider, 3).await, ["migrated", "listening", "serving"]);
}

#[tokio::test(start_paused = true)]
async fn broken_stream_continues_without_lost_or_repeated_lines() {
    let (provider, pod) = Provider::running(web()).await;
    ["one", "two"].iter().for_each(|text| provider.api.print(&pod, "main", text));
    lines(&provider, 2).await;
    let faults = provider.fail(2, "GET", "/log", Fault::Refused(500));
    provider.api.close_logs();
    provider.api.print(&pod, "main", "three");
    assert_eq!(lines(&provider, 3).await, ["one", "two", "three"]);
    assert!(faults() == 2);
    assert!(provider.calls("GET", "sinceTime=") == 3);
}

#[tokio::test(start_paused = true)]
async fn last_lines_of_a_job_are_there_when_its_end_is_reported() {
    let provider = Provider::new().await;
    let pod = provider.schedule(job()).await;
    provider.api.print(&pod, "main", "broken");
    provider.kubelet.exit(&pod, 3);
    provider.end(WEB).await;
    assert_eq!(lines(&provider, 0).await, ["broken"]);
}

#[tokio::test(start_paused = true)]
async fn end_of_a_job_is_reported_after_the_last_line_of_a_slow_stream() {
    let (provider, pod) = Provider::running(job()).await;
    provider.api.delay_logs(Duration::from_secs(1));
    let printed: Vec<_> = (1..=10).map(|number| number.to_string()).collect();
    printed.iter().for_each(|text| provider.api.print(&pod, "main", text));
    provider.kubelet.exit(&pod, 0);
    provider.end(WEB).await;
    assert_eq!(lines(&provider, 0).await, printed);
}

#[tokio::test(start_paused = true)]
async fn log_tells_of_a_crash_between_the_runs_of_a_container() {
    let (provider, pod) = Provider::running(web()).await;
    provider.api.print(&pod, "main", "before");
    lines(&provider, 1).await;
    provider.kubelet.exit(&pod, 3);
    provider.back_off(WEB).await;
    provider.kubelet.run(&pod, true);
    provider.api.print(&pod, "main", "after");
    assert_eq!(lines(&provider, 3).await, ["before", "exited with code 3", "after"]);
    assert_eq!(provider.driver.log(WEB).unwrap().read(1).lines[0].stream, LogStream::Driver);
}

#[tokio::test(start_paused = true)]
async fn log_continues_with_the_pod_that_replaces_a_lost_one() {
    let (provider, pod) = Provider::running(web()).await;
    provider.api.print(&pod, "main", "before");
    lines(&provider, 1).await;
    provider.remove(&pod);
    provider.kubelet.run(&provider.scheduled(WEB).await, true);
    provider.api.print(&pod, "main", "after");
    assert_eq!(lines(&provider, 3).await, ["before", "the cluster removed its pod", "after"]);
}

#[tokio::test(start_paused = true)]
async fn next_run_has_the_output_from_the_time_in_which_the_node_was_down() {
    let (mut provider, pod) = Provider::running(web()).await;
    provider.restart().await;
    provider.api.print(&pod, "main", "meanwhile");
    provider.start(web()).await;
    provider.until_status(WEB, &Status::Running).await;
    assert_eq!(lines(&provider, 1).await, ["meanwhile"]);
}

#[tokio::test(start_paused = true)]
async fn full_log_drops_its_oldest_lines() {
    let mut setup = Setup::new();
    setup.config.log_bytes = 2500;
    let provider = setup.start().await;
    let pod = provider.run(web()).await;
    let texts = ["a", "b", "c"].map(|letter| letter.repeat(1000));
    texts.iter().for_each(|text| provider.api.print(&pod, "main", text));
    assert_eq!(lines(&provider, 3).await, texts[1..]);
}

#[tokio::test(start_paused = true)]
async fn log_ends_with_its_workload() {
    let (provider, pod) = Provider::running(web()).await;
    provider.api.print(&pod, "main", "serving");
    lines(&provider, 1).await;
    let mut following = provider.driver.log(WEB).unwrap().follow();
    provider.stop(WEB).await;
    assert!(soon(following.wait_for(|_| false)).await.is_err());
    assert!(provider.driver.log(WEB).is_none());
}
