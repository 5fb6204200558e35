//! An operator follows a request across two domains, and finds what has happened in the default log.

use std::fs;

use tombolo::sandbox::{Node, Sandbox};

use crate::{
    lab_route::{lab, laptop_of_ana},
    support::{self, Pair, ask_until, borders::TwoDomains, offer, page, released, rows, running, submit, text},
};

/// Returns the lines in the whole log of the node in the folder `name` that contain all of `words`.
fn logged(sandbox: &Sandbox, name: &str, words: &[&str]) -> Vec<String> {
    let log = fs::read_to_string(sandbox.path().join(format!("{name}.log"))).unwrap();
    log.lines().filter(|line| words.iter().all(|word| line.contains(word))).map(str::to_owned).collect()
}

/// Returns the value in the last line of the form `name: value`.
fn value<'a>(printed: &'a str, name: &str) -> &'a str {
    let prefix = format!("{name}: ");
    let value = printed.lines().rev().find_map(|line| line.trim_start().strip_prefix(prefix.as_str()));
    value.unwrap_or_else(|| panic!("no {name}: {printed}"))
}

async fn restart(node: &mut Node) {
    node.stop().await.unwrap();
    node.start().await.unwrap();
    // The response shows that the agent has started.
    node.get("/v1/contracts").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn every_hop_finds_a_request_by_the_id_in_the_borrowers_steps() {
    let mut domains = TwoDomains::new(&offer("4", "4Gi", 8), "").await;
    let id = submit(&domains.c, &page(&domains.sandbox, "page")).await;
    let intent = running(&domains.c, &id).await;

    let brief = domains.c.expect(&["intents", "show", "page", "--steps"]).await.unwrap();
    assert!(!brief.contains("selector: "), "{brief}");
    restart(&mut domains.c).await;
    let steps = domains.c.expect(&["intents", "show", "page", "--steps", "-v"]).await.unwrap();
    assert!(value(&steps, "selector").contains("cpu>=500m"), "{steps}");
    assert_eq!(value(&steps, "offers"), "1");
    assert!(value(&steps, "amount").contains("cpu 500m"), "{steps}");
    assert_eq!(value(&steps, "contract"), text(&intent["workloads"][0], "contract"));
    let request = value(&steps, "request");

    let hops = [("c", &domains.c, 1), ("sc", &domains.sc, 2), ("sp", &domains.sp, 2), ("p", &domains.p, 1)];
    for (name, node, contracts) in hops {
        let found = node.json(&["contracts", "--request", &request[..12]]).await.unwrap();
        assert_eq!(rows(&found).len(), contracts, "{name}: {found:#}");
    }
    let others = domains.p.json(&["contracts", "--request", &"0".repeat(32)]).await.unwrap();
    assert!(rows(&others).is_empty(), "{others:#}");

    domains.c.expect(&["delete", "page", "--wait"]).await.unwrap();
    for (name, node, contracts) in hops {
        released(node).await;
        for event in ["a contract was signed", "a contract has ended"] {
            let lines = logged(&domains.sandbox, name, &[event, request]);
            assert_eq!(lines.len(), contracts, "{name}: {lines:#?}");
        }
    }
    for (name, hidden) in [("sp", &domains.c), ("p", &domains.c), ("c", &domains.p), ("sc", &domains.p)] {
        assert!(logged(&domains.sandbox, name, &[hidden.id()]).is_empty(), "{name} names a node behind the border");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn discover_and_reserve_show_what_they_have_sent() {
    let pair = Pair::new(&offer("4", "4Gi", 8), "").await;
    let printed = pair.borrower.expect(&["discover", "cpu>=1", "-v"]).await.unwrap();
    assert_eq!(value(&printed, "selector"), "cpu>=1");
    assert!(printed.contains("(LIST_FLAVOURS): 1 matching offer"), "{printed}");

    let flavour = support::flavour(&pair.provider).await;
    let reserve = ["reserve", text(&flavour, "id"), "--cpu", "1", "--memory", "256Mi", "--hold", "-v"];
    let printed = pair.borrower.expect(&reserve).await.unwrap();
    assert_eq!(value(&printed, "flavour"), text(&flavour, "id"));
    let held = pair.provider.json(&["reservations", "--request", value(&printed, "request")]).await.unwrap();
    assert_eq!(text(&held[0], "id"), value(&printed, "reservation"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_join_an_ended_job_and_a_removal_are_logged_once_across_restarts() {
    let sandbox = support::sandbox();
    let mut lab = lab(&sandbox, "").await;
    let laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    // This writes the component.
    page(&sandbox, "unused");
    let component = sandbox.path().join("batch.wasm");
    let run = ["job", "run", "--detach", "--name", "night", "--memory", "64Mi", component.to_str().unwrap()];
    laptop.expect(&run).await.unwrap();
    ask_until(|| async { logged(&sandbox, "lab", &["a job has ended"]).pop() }).await;
    // A response waits until all earlier rows are on disk, including the job's end.
    lab.expect(&["domain", "invite"]).await.unwrap();

    restart(&mut lab).await;
    lab.expect(&["domain", "remove", laptop.id()]).await.unwrap();
    restart(&mut lab).await;

    for words in [
        &["a node has joined the domain", laptop.id(), "name=", "user=\"ana\""][..],
        &["a job has ended", "name=\"night\"", "user=\"ana\"", "state=\"Succeeded\""],
        &["a node was removed from the domain", laptop.id()],
    ] {
        let lines = logged(&sandbox, "lab", &words[..1]);
        assert_eq!(lines.len(), 1, "{words:?}: {lines:#?}");
        assert_eq!(logged(&sandbox, "lab", words), lines, "{words:?}");
    }
}
