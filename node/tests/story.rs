//! Story 1 with two real daemons: compares the recorded steps with the documented table, and the contract at both
//! nodes.

use crate::support::{
    self, Pair, available, fetch, live_allocations, live_contracts, offer, resources, rows, running, text,
};

/// The actors of each step: `C` is the borrower, `P` the provider. Actors of the same step may come in any order.
const STORY_ONE: &[(u64, &[(char, &str)])] = &[
    (1, &[('C', "SH")]),
    (2, &[('C', "NO")]),
    (3, &[('C', "NO")]),
    (4, &[('C', "NO")]),
    (5, &[('C', "REAR")]),
    (6, &[('C', "REAR")]),
    (7, &[('C', "DM")]),
    (8, &[('P', "DM")]),
    (9, &[('P', "DM")]),
    (10, &[('C', "DM")]),
    (11, &[('C', "DM")]),
    (12, &[('C', "REAR")]),
    (13, &[('C', "REAR")]),
    (14, &[('C', "CM")]),
    (15, &[('P', "CM")]),
    (16, &[('P', "REAR")]),
    (17, &[('P', "REAR")]),
    (18, &[('P', "CM"), ('P', "NM")]),
    (19, &[('C', "CM"), ('C', "NM")]),
    (20, &[('C', "REAR")]),
    (21, &[('C', "REAR")]),
    (22, &[('C', "VFM")]),
    (23, &[('P', "VFM")]),
    (24, &[('P', "VFM")]),
    (25, &[('P', "REAR")]),
    (26, &[('P', "VFM")]),
    (27, &[('C', "VFM")]),
    (28, &[('C', "REAR")]),
    (29, &[('C', "REAR")]),
    (30, &[('C', "NO")]),
    (31, &[('C', "NO")]),
];

#[tokio::test(flavor = "multi_thread")]
async fn a_recorded_story_is_the_table_of_story_one_and_all_is_given_back() {
    let pair = Pair::new(&offer("4", "4Gi", 32), "").await;
    let borrower = &pair.borrower;
    let provider = &pair.provider;
    let before = available(provider).await;

    // Submit the project's own example, as a user would.
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/hello.yaml");
    let printed = borrower.expect(&["submit", file, "--wait", "-v"]).await.unwrap();
    let id = printed.lines().next().unwrap().to_owned();
    assert!(printed.contains("step 31"), "a line for each step: {printed}");
    let intent = running(borrower, &id).await;

    check_story(&intent, borrower.id(), provider.id());

    let page = fetch(&intent).await.unwrap();
    assert_eq!(page.trim_end(), format!("hello from {}", provider.id()));
    assert_eq!(intent["workloads"][0]["node"], provider.id());
    assert_eq!(intent["workloads"][0]["status"], "Running");

    let contracts = live_contracts(borrower).await;
    assert_eq!(contracts.len(), 1);
    assert_eq!(contracts, live_contracts(provider).await, "the same contract and digest at both");
    let active = |kind: &str| vec![(kind.to_owned(), "Active".to_owned())];
    assert_eq!(live_allocations(borrower).await, active("VirtualNode"));
    assert_eq!(live_allocations(provider).await, active("Node"));

    // The flavour shrank by exactly the partition.
    let table = provider.get("/v1/contracts").await.unwrap();
    let partition = resources(&rows(&table).iter().find(|one| text(one, "id") == contracts[0].0).unwrap()["partition"]);
    assert!(!partition.is_zero());
    assert_eq!(available(provider).await.checked_add(&partition), Some(before));

    borrower.expect(&["delete", "hello", "--wait"]).await.unwrap();
    assert_eq!(available(provider).await, before, "the whole capacity is available again");
    support::released(borrower).await;
    support::released(provider).await;
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_intent_uses_known_candidates_without_a_query() {
    let pair = Pair::new(&offer("4", "4Gi", 32), "").await;
    let first = support::submit(&pair.borrower, &support::page(&pair.sandbox, "first")).await;
    running(&pair.borrower, &first).await;
    let second = support::submit(&pair.borrower, &support::page(&pair.sandbox, "second")).await;
    let second = running(&pair.borrower, &second).await;
    let steps: Vec<_> = rows(&second["steps"]).iter().filter_map(|step| step["step"].as_u64()).collect();
    assert!(steps.contains(&5), "known candidates are used without a query: {steps:?}");
    assert!(!steps.contains(&7), "known candidates are used without a query: {steps:?}");
    assert_eq!(live_contracts(&pair.borrower).await.len(), 2, "a pair of nodes can have several contracts");
    assert_eq!(live_contracts(&pair.borrower).await, live_contracts(&pair.provider).await);
    assert!(fetch(&second).await.unwrap().contains(pair.provider.id()));
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_intent_runs_on_its_own_node_if_it_fits() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("only", "test", &offer("4", "4Gi", 32)).await.unwrap();
    let before = available(&node).await;
    let id = support::submit(&node, &support::page(&sandbox, "home")).await;
    let intent = running(&node, &id).await;
    assert_eq!(intent["story"], 0);
    let steps: std::collections::BTreeSet<_> =
        rows(&intent["steps"]).iter().filter_map(|step| step["step"].as_u64()).collect();
    assert_eq!(steps.into_iter().collect::<Vec<_>>(), [1, 2, 3, 31]);
    assert_eq!(live_allocations(&node).await, [("Local".to_owned(), "Active".to_owned())]);
    assert_ne!(available(&node).await, before, "capacity that local workloads use is not offered");
    assert!(fetch(&intent).await.unwrap().contains(node.id()));
    node.expect(&["delete", &id, "--wait"]).await.unwrap();
    assert_eq!(available(&node).await, before);
}

/// Checks that the recorded steps match the table: the same steps, actors and order.
#[track_caller]
fn check_story(intent: &serde_json::Value, borrower: &str, provider: &str) {
    assert_eq!(intent["story"], 1);
    let role_of = |node: &str| match node {
        node if node == borrower => 'C',
        node if node == provider => 'P',
        other => panic!("unexpected node {other}"),
    };
    let mut recorded: Vec<(u64, Vec<(char, String)>)> = Vec::new();
    let mut last = 0;
    for step in rows(&intent["steps"]) {
        let number = step["step"].as_u64().unwrap();
        let at = step["atMs"].as_u64().unwrap();
        assert!(at >= last, "times never decrease: {:#}", intent["steps"]);
        last = at;
        let actor = (role_of(text(step, "node")), text(step, "manager").to_owned());
        match recorded.last_mut() {
            Some((same, actors)) if *same == number => actors.push(actor),
            _ => recorded.push((number, vec![actor])),
        }
    }
    recorded.iter_mut().for_each(|(_, actors)| actors.sort());
    let table: Vec<(u64, Vec<(char, String)>)> = STORY_ONE
        .iter()
        .map(|(number, actors)| (*number, actors.iter().map(|(who, manager)| (*who, (*manager).to_owned())).collect()))
        .collect();
    assert_eq!(recorded, table);
}
