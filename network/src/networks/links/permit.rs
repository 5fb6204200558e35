//! What a borrower allows the provider of one of its workloads.
//!
//! Both providers get a permit of their own, in their contracts' authenticated channels. So a permit needs no signature, and
//! the borrower revokes it by sending the next one.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{ContractId, Key};
use manager_messages::{RemoteReplica, ServedPorts};
use serde::{Deserialize, Serialize};

use crate::networks::wire::End;

/// Maximum number of peers in a permit. Every change of a replica sends all permits again, so the traffic grows with the
/// square of this number. The replicas of a larger intent are connected by their borrower.
pub const MAX_PEERS: usize = 128;

/// Allows links between a workload and its peers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Permit {
    /// The workload's ports that the peers may open.
    pub ports: ServedPorts,
    pub peers: Vec<Peer>,
}

/// Another replica of the same intent, which the workload may reach.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    pub end: End,
    /// Stands for the replica in the workload's list of services.
    pub token: Key,
    /// Whether the replica accepts connections now, so that a path to it is worth finding.
    pub is_serving: bool,
}

/// The borrower's record of what it has allowed one workload.
#[derive(Debug)]
pub struct Grant {
    contract: ContractId,
    ports: ServedPorts,
    strangers: BTreeSet<String>,
    peers: BTreeMap<ContractId, RemoteReplica>,
}

impl Grant {
    /// Creates the grant for the workload under a contract.
    pub fn new(contract: ContractId) -> Self {
        Self { contract, ports: ServedPorts::default(), strangers: BTreeSet::new(), peers: BTreeMap::new() }
    }

    /// Returns the contracts of the peers in the last permit. The end of any of them calls for a new permit.
    pub fn contracts(&self) -> impl Iterator<Item = &ContractId> {
        self.peers.keys()
    }

    /// Returns the permit for the intent's present replicas; `None` if no links are needed or allowed.
    ///
    /// `identify` returns the key of a replica's provider and the replica's token, or `None` if its contract has ended. Until
    /// then, a replica that the intent no longer lists remains a peer, because it may need its connections to shut down.
    pub fn renew(
        &mut self,
        replicas: &[RemoteReplica],
        identify: impl Fn(&RemoteReplica) -> Option<([u8; 32], Key)>,
    ) -> Option<Permit> {
        for peer in self.peers.values_mut() {
            peer.is_running = false;
        }
        for replica in replicas {
            if replica.contract == self.contract {
                self.ports = replica.ports.clone();
                self.strangers.clone_from(&replica.strangers);
            } else {
                self.peers.insert(replica.contract, replica.clone());
            }
        }
        self.peers.retain(|_, replica| !self.strangers.contains(&replica.component));

        let mut peers = Vec::new();
        self.peers.retain(|_, replica| {
            let Some((key, token)) = identify(replica) else { return false };
            peers.push(Peer { end: End::new(key, &replica.workload), token, is_serving: replica.is_serving() });
            true
        });

        let has_server = !self.ports.is_empty() || self.peers.values().any(|peer| !peer.ports.is_empty());
        if !has_server || peers.is_empty() || peers.len() > MAX_PEERS {
            return None;
        }
        Some(Permit { ports: self.ports.clone(), peers })
    }
}

#[cfg(test)]
mod tests {
    use kernel::NodeId;
    use manager_messages::ServedPort;
    use rear_proto::wire::codec;

    use super::*;

    fn replica(number: u8) -> RemoteReplica {
        RemoteReplica {
            contract: ContractId([number; 16]),
            provider: NodeId([number; 32]),
            workload: format!("rank-{number}"),
            component: "rank".to_owned(),
            strangers: BTreeSet::new(),
            ports: ServedPorts { has_all_tcp_ports: false, listed: [ServedPort::Tcp(80)].into() },
            is_running: true,
        }
    }

    #[test]
    fn a_replica_that_stops_remains_a_peer_until_its_contract_ends() {
        let is_live = |_: &RemoteReplica| Some(([7; 32], Key([8; 16])));
        let mut grant = Grant::new(replica(1).contract);
        assert_eq!(grant.renew(&[replica(1)], is_live), None);
        assert!(grant.renew(&[replica(1), replica(2)], is_live).unwrap().peers[0].is_serving);
        assert!(!grant.renew(&[replica(1)], is_live).unwrap().peers[0].is_serving);
        assert_eq!(grant.renew(&[replica(1)], |_| None), None);
    }

    #[test]
    fn a_replica_that_becomes_a_stranger_is_no_peer_any_more() {
        let is_live = |_: &RemoteReplica| Some(([7; 32], Key([8; 16])));
        let web = RemoteReplica { component: "web".to_owned(), ..replica(3) };
        let mut grant = Grant::new(replica(1).contract);
        assert_eq!(grant.renew(&[replica(1), replica(2), web.clone()], is_live).unwrap().peers.len(), 2);
        let own = RemoteReplica { strangers: ["web".to_owned()].into(), ..replica(1) };
        let peers = grant.renew(&[own, replica(2), web], is_live).unwrap().peers;
        assert_eq!(Vec::from_iter(peers.iter().map(|peer| peer.end)), [End::new([7; 32], "rank-2")]);
    }

    #[test]
    fn encoding_is_stable() {
        let end = End { key: [7; 32], workload: Key([8; 16]) };
        let permit =
            Permit { ports: replica(1).ports, peers: vec![Peer { end, token: Key([9; 16]), is_serving: true }] };
        let expected = format!("0001005001{}{}{}01", "07".repeat(32), "08".repeat(16), "09".repeat(16));
        assert_eq!(hex::encode(codec::encode(&permit)), expected);
    }
}
