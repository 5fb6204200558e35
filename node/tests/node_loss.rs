//! Story 3 with one of its four nodes killed (SIGKILL) at each of the steps 20 to 41. With contracts that don't last without contact, the others release
//! everything after a lease, and all agree once the killed node is back.
//!
//! A failpoint suspends the node that performs the step, before it stores or sends anything of it; then the victim is
//! killed. If the victim performs the step itself, the failpoint kills it. `TOMBOLO_STEPS=26,27` tests only those
//! steps.

use std::process::Stdio;

use crate::support::{
    available, borders::TwoDomains, fetch, offer, page, released, restored, rows, running, submit, text,
};
use tombolo::sandbox::Node;

/// Timeouts of one second, and settings that fit them.
const SECOND: &str = r#"
[contract]
lease = "1s"
max-away = "0s"
# On a slow machine, so many unused contracts would earn the consumer a pause.
max-pause = "0s"
activate-within = "1s"
purchase-within = "1s"
repeat-after = "100ms"
answer-within = "2s"
capacity-back-within = "3s"
[transport]
ping-every = "1s"
ping-failures = 2
redial-most = "200ms"
[vfabric]
grace = "500ms"
longest-retry = "500ms"
[rear]
settle = "1s"
"#;

/// The steps, each with the node that performs it and the name of its failpoint.
const STEPS: &[(u64, Party, &str)] = {
    use Party::{C, P, SC, SP};
    &[
        (20, C, "ReserveSent"),
        (21, SC, "ReserveSent"),
        (22, SP, "ReserveSent"),
        (23, P, "ContractDrawn"),
        (24, P, "FlavourReduced"),
        (25, P, "ReservedAtSeller"),
        (26, P, "ContractAnswered"),
        (27, SP, "ContractAnswered"),
        (28, SC, "ContractAnswered"),
        (29, C, "ContractStored"),
        (30, C, "VirtualNodeAllocated"),
        (31, C, "PeeringStarted"),
        (32, C, "ResourceRequestSent"),
        (33, P, "ContractFound"),
        (34, P, "ProviderTold"),
        (35, P, "ProviderActivated"),
        (36, P, "ResourceOfferSent"),
        (37, C, "ConsumerTold"),
        (38, C, "ConsumerActivated"),
        (39, C, "PhasesOver"),
        (40, C, "ManagementResumed"),
        (41, C, "WorkloadDeployed"),
    ]
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Party {
    C,
    SC,
    SP,
    P,
}

fn node(domains: &mut TwoDomains, party: Party) -> &mut Node {
    match party {
        Party::C => &mut domains.c,
        Party::SC => &mut domains.sc,
        Party::SP => &mut domains.sp,
        Party::P => &mut domains.p,
    }
}

/// Tests all steps with one victim.
async fn test_steps(victim: Party) {
    let selected = std::env::var("TOMBOLO_STEPS").unwrap_or_default();
    let selected: Vec<u64> = selected.split(',').filter_map(|step| step.parse().ok()).collect();
    let mut domains = TwoDomains::new(&offer("4", "4Gi", 32), SECOND).await;
    let base = available(&domains.p).await;
    for (step, doer, action) in STEPS.iter().filter(|(step, ..)| selected.is_empty() || selected.contains(step)) {
        eprintln!("killing {victim:?} at step {step}");
        domains.ready().await;
        let when = if victim == *doer { "before" } else { "stop" };
        node(&mut domains, *doer).set_failpoint(when, action).unwrap();
        let name = format!("page-{step}");
        let file = page(&domains.sandbox, &name);
        // Don't wait for the command here: a suspended node does not respond, and a killed one may never accept the
        // intent.
        let submitting = domains.c.program().arg("submit").arg(file).stdout(Stdio::null()).spawn().unwrap();
        node(&mut domains, *doer).wait_until_halted().await.unwrap();
        node(&mut domains, victim).kill().await.unwrap();
        node(&mut domains, *doer).resume();
        let submitted = submitting.wait_with_output().await.unwrap().status.success();
        assert!(submitted || victim == Party::C);

        // The surviving nodes have released everything, and the provider's whole capacity is available again.
        for survivor in [Party::C, Party::SC, Party::SP, Party::P].into_iter().filter(|party| *party != victim) {
            released(node(&mut domains, survivor)).await;
        }
        if victim != Party::P {
            restored(&domains.p, &base).await;
        }

        node(&mut domains, victim).start().await.unwrap();
        domains.ready().await;
        // The intent may continue by itself. In any case it can be deleted, and then nothing is left anywhere.
        let deleted = domains.c.command(&["delete", &name, "--wait"]).await.unwrap();
        assert!(deleted.code == Some(0) || victim == Party::C && deleted.stderr.contains("no workload"), "{deleted:?}");
        for party in [Party::C, Party::SC, Party::SP, Party::P] {
            released(node(&mut domains, party)).await;
        }
        restored(&domains.p, &base).await;
    }
    // Another intent still runs.
    domains.ready().await;
    let id = submit(&domains.c, &page(&domains.sandbox, "last")).await;
    // With leases of one second, a busy machine may move it once more.
    while !fetch(&running(&domains.c, &id).await).await.is_ok_and(|page| page.contains("beta")) {}
    domains.c.expect(&["delete", &id, "--wait"]).await.unwrap();
    domains.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_borrower_may_vanish_at_any_step() {
    test_steps(Party::C).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn its_supernode_may_vanish_at_any_step() {
    test_steps(Party::SC).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_providers_supernode_may_vanish_at_any_step() {
    test_steps(Party::SP).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_provider_may_vanish_at_any_step() {
    test_steps(Party::P).await;
}

/// Timeouts of one hour, so nodes must recover by exchanging messages.
const HOUR: &str = r#"
[contract]
lease = "1h"
[transport]
ping-every = "1s"
redial-most = "200ms"
[vfabric]
check-every = "1h"
"#;

#[tokio::test(flavor = "multi_thread")]
async fn restarted_node_recovers_without_timeouts() {
    let mut domains = TwoDomains::new(&offer("4", "4Gi", 32), HOUR).await;
    let id = submit(&domains.c, &page(&domains.sandbox, "page")).await;
    running(&domains.c, &id).await;
    let contracts = async |node: &Node| {
        let active = |table: &serde_json::Value| rows(table).iter().all(|contract| contract["state"] == "Active");
        let table = node.until("/v1/contracts", active).await.unwrap();
        rows(&table).iter().map(|contract| text(contract, "digest").to_owned()).collect::<Vec<_>>()
    };
    let agreed = contracts(&domains.p).await;
    for victim in [Party::P, Party::SP, Party::SC, Party::C] {
        let killed = node(&mut domains, victim);
        killed.kill().await.unwrap();
        killed.start().await.unwrap();
        let restarted = tokio::time::timeout(std::time::Duration::from_secs(60), async {
            loop {
                // After a restart, the borrower may use another port.
                let intent = domains.c.follow(&id, |intent| intent["phase"] == "Running").await.unwrap();
                if fetch(&intent).await.is_ok_and(|page| page.contains("beta")) {
                    break;
                }
            }
        });
        assert!(restarted.await.is_ok(), "{victim:?}\n{}", domains.p.log());
        assert_eq!(contracts(&domains.p).await, agreed, "{victim:?}");
    }
    domains.c.expect(&["delete", &id, "--wait"]).await.unwrap();
    domains.audited().await;
}
