//! Kills a node (SIGKILL) at different points of an intent's life, then restarts it. No contract is lost or differs
//! between its parties, the workload runs again, and all capacity is released in the end.

use crate::support::{
    self, FAST, Pair, available, fetch, has_result, live_contracts, offer, page, running, submit, text,
};
use serde_json::Value;

/// When the process is killed, by the intent's progress.
#[derive(Debug, Clone, Copy)]
enum Moment {
    /// The borrower has accepted the intent; nothing more is known.
    Submitted,
    /// The borrower has recorded this step.
    Step(u64),
    /// The intent is in this phase.
    Phase(&'static str),
    /// The intent runs.
    Running,
    /// The user has deleted the intent.
    Deleting,
}

const MOMENTS: &[Moment] = &[
    Moment::Submitted,
    Moment::Phase("Discovering"),
    Moment::Step(7),
    Moment::Phase("Reserving"),
    Moment::Step(14),
    Moment::Step(20),
    Moment::Phase("Peering"),
    Moment::Step(28),
    Moment::Phase("Deploying"),
    Moment::Running,
    Moment::Deleting,
];

impl Moment {
    fn has_come(self, intent: &Value) -> bool {
        let past = |number| support::rows(&intent["steps"]).iter().any(|step| step["step"].as_u64() >= Some(number));
        let is_reached = match self {
            Self::Submitted => true,
            Self::Step(number) => past(number),
            Self::Phase(phase) => text(intent, "phase") == phase,
            Self::Running | Self::Deleting => intent["phase"] == "Running",
        };
        // The phase may be over before the test reads the intent.
        is_reached || has_result(intent)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Victim {
    Borrower,
    Provider,
}

async fn kill_at_each_moment(victim: Victim) {
    let mut pair = Pair::new(&offer("4", "4Gi", 32), FAST).await;
    let base = available(&pair.provider).await;
    for (at, &moment) in MOMENTS.iter().enumerate() {
        let id = submit(&pair.borrower, &page(&pair.sandbox, &format!("page-{at}"))).await;
        pair.borrower.follow(&id, |intent| moment.has_come(intent)).await.unwrap();
        if matches!(moment, Moment::Deleting) {
            pair.borrower.expect(&["delete", &id]).await.unwrap();
        }
        let killed = match victim {
            Victim::Borrower => &mut pair.borrower,
            Victim::Provider => &mut pair.provider,
        };
        killed.kill().await.unwrap();
        killed.start().await.unwrap();

        if !matches!(moment, Moment::Deleting) {
            runs_again(&pair, &id, moment).await;
            pair.borrower.expect(&["delete", &id]).await.unwrap();
        }
        // A borrower that was killed after the end of the deletion knows nothing of the intent.
        let is_deleted = |intent: &Value| intent["phase"] == "Deleted" || intent["reason"] == "NotFound";
        let deleted = pair.borrower.follow(&id, is_deleted).await;
        deleted.unwrap_or_else(|error| panic!("{victim:?} at {moment:?}: {error:#}"));
        support::released(&pair.borrower).await;
        support::released(&pair.provider).await;
        support::restored(&pair.provider, &base).await;
    }
    pair.audited().await;
}

/// Waits until the intent's page can be fetched, and both parties have the same live contract and no other.
async fn runs_again(pair: &Pair, id: &str, moment: Moment) {
    let mut seen = String::new();
    let waiting = async {
        // No event reports that a page is reachable, so retry.
        let mut timer = tokio::time::interval(std::time::Duration::from_millis(50));
        loop {
            timer.tick().await;
            let intent = pair.borrower.follow(id, has_result).await.unwrap();
            assert_eq!(intent["phase"], "Running", "{moment:?}: {intent:#}\n{}", pair.borrower.log());
            let page = fetch(&intent).await;
            let ours = live_contracts(&pair.borrower).await;
            let theirs = live_contracts(&pair.provider).await;
            seen = format!("page {page:?}, consumer {ours:?}, provider {theirs:?}, intent {intent:#}");
            if page.is_ok_and(|page| page.contains(pair.provider.id())) && ours.len() == 1 && ours == theirs {
                return;
            }
        }
    };
    let patience = std::time::Duration::from_secs(60);
    let result = tokio::time::timeout(patience, waiting).await;
    result.unwrap_or_else(|_| panic!("{moment:?}: the intent does not run again: {seen}\n{}", pair.borrower.log()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_borrower_killed_at_any_moment_loses_no_contract_and_runs_its_intent() {
    kill_at_each_moment(Victim::Borrower).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_provider_killed_at_any_moment_loses_no_contract_and_runs_the_workload_again() {
    kill_at_each_moment(Victim::Provider).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_contract_of_a_running_workload_outlives_a_crash_of_either_party() {
    // The default lease leaves enough time for a restart, even on a busy machine.
    let mut pair = Pair::new(&offer("4", "4Gi", 32), "[transport]\nping-every = \"1s\"\nredial-most = \"500ms\"").await;
    let id = submit(&pair.borrower, &page(&pair.sandbox, "page")).await;
    running(&pair.borrower, &id).await;
    let agreed = live_contracts(&pair.borrower).await;
    assert_eq!(agreed.len(), 1);
    for victim in [Victim::Borrower, Victim::Provider] {
        let killed = match victim {
            Victim::Borrower => &mut pair.borrower,
            Victim::Provider => &mut pair.provider,
        };
        killed.kill().await.unwrap();
        killed.start().await.unwrap();
        runs_again(&pair, &id, Moment::Running).await;
        assert_eq!(live_contracts(&pair.borrower).await, agreed, "{victim:?}");
    }
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_intent_moves_if_its_provider_stays_dead() {
    let sandbox = support::sandbox();
    let settings = format!("{FAST}\n{}", offer("1", "1Gi", 8));
    let mut founder = sandbox.create_domain("founder", "test", FAST).await.unwrap();
    let mut one = sandbox.join("one", &founder, &settings).await.unwrap();
    let mut two = sandbox.join("two", &founder, &settings).await.unwrap();
    let base = available(&one).await;
    let borrower = sandbox.join("consumer", &founder, FAST).await.unwrap();
    for provider in [&one, &two] {
        let knows = |table: &Value| support::rows(table).iter().any(|peer| text(peer, "node") == provider.id());
        borrower.until("/v1/peers", knows).await.unwrap();
    }
    let id = submit(&borrower, &page(&sandbox, "page")).await;
    let first = running(&borrower, &id).await;
    let (killed, other) =
        if fetch(&first).await.unwrap().contains(one.id()) { (&mut one, &mut two) } else { (&mut two, &mut one) };
    killed.kill().await.unwrap();

    let elsewhere = |intent: &Value| intent["phase"] == "Running" && intent["workloads"][0]["node"] == other.id();
    let second = borrower.follow(&id, elsewhere).await.unwrap();
    assert!(fetch(&second).await.unwrap().contains(other.id()));
    assert_eq!(live_contracts(&borrower).await, live_contracts(other).await);

    // The restarted provider finds that it has lost the contract, and releases the capacity.
    killed.start().await.unwrap();
    support::released(killed).await;
    support::restored(killed, &base).await;
    borrower.expect(&["delete", &id, "--wait"]).await.unwrap();
    assert_eq!(available(other).await, base);
    founder.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_borrower_that_stays_dead_gives_the_capacity_back_after_its_time_without_contact() {
    let mut pair = Pair::new(&offer("4", "4Gi", 32), &support::lasting(FAST, "5s")).await;
    let base = available(&pair.provider).await;
    let id = submit(&pair.borrower, &page(&pair.sandbox, "page")).await;
    running(&pair.borrower, &id).await;
    pair.borrower.kill().await.unwrap();
    support::released(&pair.provider).await;
    support::restored(&pair.provider, &base).await;
    let lost = pair.provider.get("/v1/contracts").await.unwrap();
    assert_eq!(lost[0]["state"], "Lost", "{lost:#}");
}

#[tokio::test(flavor = "multi_thread")]
async fn accepted_intent_survives_a_crash_without_peers() {
    let sandbox = support::sandbox();
    let mut node = sandbox.create_domain("only", "test", &format!("{FAST}\n{}", offer("4", "4Gi", 32))).await.unwrap();
    let id = submit(&node, &page(&sandbox, "home")).await;
    node.kill().await.unwrap();
    node.start().await.unwrap();
    let intent = running(&node, &id).await;
    assert!(fetch(&intent).await.unwrap().contains(node.id()));
    node.kill().await.unwrap();
    node.start().await.unwrap();
    let restarted =
        node.follow(&id, |intent| intent["phase"] == "Running" && intent["workloads"][0]["endpoints"][0].is_object());
    assert!(fetch(&restarted.await.unwrap()).await.is_ok());
    let report = node.json(&["audit"]).await.unwrap();
    assert_eq!(report["ok"], true, "{report:#}");
}
