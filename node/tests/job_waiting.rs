//! Jobs that no provider can take right now. No container starts, so these tests need no engine.

use std::collections::BTreeSet;

use futures::future::join_all;

use crate::support::{Pair, offer, text};

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_jobs_wait_for_an_offline_member_under_their_own_names() {
    let mut pair = Pair::new(&offer("2", "1Gi", 8), "").await;
    pair.provider.stop().await.unwrap();
    let node = &pair.borrower;
    let run = ["job", "run", "--detach", "--image", "box"];
    let unnamed = [&run[..], &["echo"]].concat();
    let names = join_all((0..4).map(|_| node.expect(&unnamed))).await;
    let names: BTreeSet<_> = names.iter().map(|name| name.as_ref().unwrap().trim()).collect();
    assert_eq!(names, ["echo-1", "echo-2", "echo-3", "echo-4"].into());

    let is_offline = |problem: &str| problem.ends_with("is offline");
    let job = node.follow("echo-4", |job| job["problem"].as_str().is_some_and(is_offline)).await.unwrap();
    let shown = node.expect(&["job", "show", "echo-4"]).await.unwrap();
    assert!(shown.contains("is offline; times out in 24h"), "{shown}");
    let status = node.expect(&["status"]).await.unwrap();
    assert!(status.contains("job echo-4 hasn't finished (state: waiting)"), "{status}");

    let again = node.command(&[&run[..], &["--name", "echo-4", "echo"]].concat()).await.unwrap();
    assert!(again.stdout == "echo-4\n", "{again:?}");
    assert!(again.stderr.contains(text(&job, "id")), "{again:?}");
}
