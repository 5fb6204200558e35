//! The paths of links, which providers report to their borrower so that it can show them.

use std::collections::BTreeMap;

use kernel::{ContractId, Key};
use manager_messages::RemoteReplica;
use network::networks::{
    Call, Guest, Reply,
    wire::{MAX_RESPONSE, Path},
};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};

use super::failure_of;
use crate::tunnel::{
    Tunnels,
    failure::Failure,
    messages::{read, write},
};

/// The tokens of the replicas that a workload reaches without its borrower, each with its path.
type Report = Vec<(Key, Path)>;

/// At a borrower: the latest report for the workload under each contract.
#[derive(Default)]
pub(super) struct Reports(Mutex<BTreeMap<ContractId, Report>>);

/// The way that new connections from one replica to another take.
pub struct ReplicaPath<'a> {
    pub from: &'a RemoteReplica,
    pub to: &'a RemoteReplica,
    /// `None` if they pass through this node.
    pub path: Option<Path>,
}

impl Tunnels {
    /// Returns the paths from each of an intent's replicas to those that serve connections.
    pub fn paths_between<'a>(&self, replicas: &'a [RemoteReplica]) -> Vec<ReplicaPath<'a>> {
        let mut paths = Vec::new();
        let Ok(networks) = self.networks() else { return paths };
        for from in replicas.iter().filter(|replica| replica.is_running) {
            let report = networks.state.reports.0.lock().get(&from.contract).cloned();
            let neighbours = replicas.iter().filter(|to| !from.strangers.contains(&to.component));
            for to in neighbours.filter(|to| to.is_serving() && to.contract != from.contract) {
                // A provider without a permit reports nothing, but does connect the replicas on one machine itself.
                if report.is_none() && from.provider == to.provider {
                    continue;
                }
                let token = self.token(to.contract, from.contract, &to.workload);
                let reported = report.iter().flatten().find(|(known, _)| Some(*known) == token);
                paths.push(ReplicaPath { from, to, path: reported.map(|(_, path)| *path) });
            }
        }
        paths
    }

    /// Sends a borrower the paths of its workload, and each change. Returns why that has ended.
    pub(in crate::tunnel) async fn send_paths(&self, guest: Guest, stream: &mut (impl AsyncWrite + Unpin)) -> Failure {
        let sending = async {
            let mut replies = self.networks().map_err(Failure::Refused)?.call(Call::Paths(guest));
            let mut sent = None;
            loop {
                let report = match replies.next().await {
                    Reply::Paths(report) => report,
                    other => return Ok::<_, Failure>(failure_of(other)),
                };
                if sent.as_ref() != Some(&report) {
                    write(stream, &report, MAX_RESPONSE).await?;
                    stream.flush().await?;
                    sent = Some(report);
                }
            }
        };
        match sending.await {
            Ok(failure) | Err(failure) => failure,
        }
    }

    /// Keeps the reports of a contract's provider, until it closes the stream.
    pub(in crate::tunnel) async fn receive_paths(&self, contract: ContractId, stream: &mut (impl AsyncRead + Unpin)) {
        while let Ok(report) = read::<Report>(stream, MAX_RESPONSE).await
            && let Ok(networks) = self.networks()
        {
            let mut reports = networks.state.reports.0.lock();
            if reports.insert(contract, report).is_none() {
                reports.retain(|contract, _| self.0.routers.of(contract).is_some());
            }
        }
    }
}
