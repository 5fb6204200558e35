//! A borrower's view into its pods: their states, and calls to their containers.

use std::collections::BTreeSet;

use rear_proto::pod::{ContainerReport, PodAction, PodCall, PodReport, PodRequest, Upgrade};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    sync::watch,
};

use super::*;

fn report(restarts: u32) -> PodReport {
    PodReport { is_ready: true, containers: vec![ContainerReport { restarts, ..ContainerReport::default() }] }
}

fn exec() -> PodRequest {
    let upgrade = Some(Upgrade { method: "POST".to_owned(), headers: Vec::new() });
    PodCall { action: PodAction::PortForward { ports: vec![80] }, upgrade }.into()
}

#[tokio::test]
async fn borrower_follows_the_states_of_its_pods() {
    let (borrower, provider) = pair();
    let names = watch::Sender::new(BTreeSet::new());
    let (reports, mut received) = mpsc::channel(8);
    let tunnels = borrower.tunnels.clone();
    let following = tokio::spawn({
        let names = names.subscribe();
        async move { tunnels.follow_pods(CONTRACT, names, reports).await }
    });
    names.send_replace(BTreeSet::from(["web".to_owned()]));
    provider.fake.report.send_replace(report(0));
    assert_eq!(soon(received.recv()).await, Some(("web".to_owned(), report(0))));
    provider.fake.report.send_replace(report(1));
    assert_eq!(soon(received.recv()).await, Some(("web".to_owned(), report(1))));
    borrower.tunnels.remove(CONTRACT);
    assert!(soon(following).await.unwrap().is_err());
}

#[tokio::test]
async fn bytes_of_a_call_pass_unchanged_in_both_directions() {
    let (borrower, mut provider) = pair();
    let (answer, mut client) = soon(borrower.tunnels.call_pod(CONTRACT, "web", &exec())).await.unwrap();
    assert_eq!(answer.status, 101);
    let mut pod = provider.accepts().await;
    client.write_all(b"\0input").await.unwrap();
    client.flush().await.unwrap();
    let mut received = [0; 6];
    soon(pod.read_exact(&mut received)).await.unwrap();
    assert_eq!(&received, b"\0input");
    pod.write_all(b"output").await.unwrap();
    soon(client.read_exact(&mut received)).await.unwrap();
    assert_eq!(&received, b"output");
}

#[tokio::test]
async fn calls_reach_only_pods_of_the_same_contract() {
    let (borrower, provider) = pair();
    let refusal = soon(borrower.tunnels.call_pod(CONTRACT, "other", &exec())).await.err().unwrap();
    assert!(refusal.text().contains("allocation/other"), "{refusal}");
    let refusal = soon(borrower.tunnels.call_pod(ContractId([8; 16]), "web", &exec())).await.err().unwrap();
    assert_eq!(refusal.code(), Code::Closed);
    // The provider can't call into the borrower's node.
    assert!(soon(provider.tunnels.call_pod(CONTRACT, "web", &exec())).await.is_err());
}
