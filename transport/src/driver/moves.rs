//! Notices that this node has a new public address. Its connections then end without a sign, and pings would take half a minute.
//!
//! A node behind NAT checks its connections to its supernodes often. If a response is late, it opens a second connection. If the
//! supernode sees that one at another address, the node closes the connections that came from the old one, and dials again.

use std::{collections::BTreeSet, net::IpAddr, time::Duration};

use kernel::Reach;
use libp2p::{Multiaddr, swarm::ConnectionId};
use tokio::time::timeout;

use super::{
    Connection, Driver,
    check::{Check, LATE_AFTER},
    instances::QueryResult,
};
use crate::{
    listen,
    network::is_quic,
    node_instance::{Answer, Message},
};

/// Time between two checks.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(1500);

/// Returns whether two connections to one address prove that the node has moved. Both of QUIC leave from one port, so a router
/// treats them as one. Those of TCP may leave through different proxies or uplinks.
fn has_moved(old: &Multiaddr, new: &Multiaddr) -> bool {
    let is_other =
        listen::ip(old).zip(listen::ip(new)).is_some_and(|(old, new)| old != new && old.is_ipv4() == new.is_ipv4());
    is_other && is_quic(old) && is_quic(new)
}

impl Driver {
    /// Returns whether a connection leads over the internet to a supernode of this domain.
    fn leads_out(&self, connection: &Connection) -> bool {
        let is_public = connection.seen_at.as_ref().is_some_and(|seen| listen::reach(seen) == Reach::World);
        is_public && connection.dialled && self.introductions.is_supernode(&connection.peer)
    }

    /// Returns whether any connection may need checks.
    pub(super) fn may_move(&self) -> bool {
        self.is_seen_in_public && self.introductions.has_supernodes()
    }

    pub(super) fn check_connections(&mut self) {
        let is_own = |seen: &Multiaddr| self.swarm.listeners().any(|own| listen::ip(own) == listen::ip(seen));
        let is_due = |entry: &Connection| self.leads_out(entry) && !entry.seen_at.as_ref().is_some_and(is_own);
        let due = self
            .connections
            .iter()
            .filter(|(_, entry)| is_due(entry))
            .map(|(id, entry)| (*id, entry.peer, entry.check));
        for (connection, peer, check) in due.collect::<Vec<_>>() {
            let patience = match check {
                Check::Idle(patience) => patience,
                Check::Open => continue,
                // The line may have been down during the last dial.
                Check::Late => {
                    self.dial_beside(connection);
                    continue;
                }
            };
            let Some(answer) = self.send_instance_message(peer, connection, Message::Query) else { continue };
            self.connections.entry(connection).and_modify(|entry| entry.check = Check::Open);
            let results = self.query_results.0.clone();
            self.serving.spawn(async move {
                let check = match timeout(patience, answer).await {
                    Ok(Answer::Instance(_) | Answer::Unknown) => Check::Idle((patience / 2).max(LATE_AFTER)),
                    Ok(Answer::Silence) | Err(_) => Check::Late,
                };
                let _ = results.send(QueryResult::Checked { connection, check }).await;
            });
        }
    }

    pub(super) fn handle_checked(&mut self, connection: ConnectionId, check: Check) {
        self.connections.entry(connection).and_modify(|entry| entry.check = check);
        if check == Check::Late {
            self.dial_beside(connection);
        }
    }

    /// Opens a second connection to the address of a late one. New streams take it, unless both respond at once.
    fn dial_beside(&mut self, late: ConnectionId) {
        let Some((peer, address)) =
            self.connections.get(&late).map(|connection| (connection.peer, connection.address.clone()))
        else {
            return;
        };
        let has_newer = self
            .connections
            .range(late..)
            .skip(1)
            .any(|(_, connection)| connection.peer == peer && connection.address == address);
        // Beyond this, `make_room` would close a connection that may only be congested.
        let has_room = self.connections_with(&peer) < self.shared.config.limits.connections_per_peer / 2;
        if has_room && !has_newer && !self.is_dialling(&peer) {
            self.probe_addresses(peer, vec![address]);
        }
    }

    /// Compares the address at which a supernode sees a connection with those of its late connections.
    pub(super) fn notice_move(&mut self, connection: ConnectionId) {
        let Some(new) = self.connections.get(&connection).filter(|entry| self.leads_out(entry)) else { return };
        let Some(seen) = new.seen_at.clone() else { return };
        let late =
            self.connections.range(..connection).filter(|(_, old)| old.peer == new.peer && old.check == Check::Late);
        let old = late.filter_map(|(_, old)| old.seen_at.as_ref()).find(|old| has_moved(old, &seen));
        if let Some(old) = old.and_then(listen::ip) {
            tracing::info!(address = %seen, "this node has a new public address, and is reconnecting to its peers");
            self.close_from(old);
        }
    }

    /// Closes the connections that peers see at a former address.
    fn close_from(&mut self, old: IpAddr) {
        let is_lost = |entry: &Connection| entry.seen_at.as_ref().and_then(listen::ip) == Some(old);
        let mut lost = BTreeSet::new();
        for (connection, entry) in self.connections.iter().filter(|(_, entry)| is_lost(entry)) {
            self.swarm.close_connection(*connection);
            lost.insert(entry.peer);
        }
        self.introductions.moved(lost);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn only_another_address_of_quic_with_the_same_version_of_ip_is_a_move() {
        for (old, new, is_so) in [
            ("/ip4/198.51.100.2/udp/1/quic-v1", "/ip4/198.51.100.9/udp/1/quic-v1", true),
            ("/ip4/198.51.100.2/tcp/1", "/ip4/198.51.100.9/tcp/2", false),
            ("/ip4/198.51.100.2/udp/1/quic-v1", "/ip4/198.51.100.2/udp/2/quic-v1", false),
            ("/ip4/198.51.100.2/tcp/1", "/ip4/198.51.100.2/tcp/2", false),
            ("/ip4/198.51.100.2/udp/1/quic-v1", "/ip6/2001:db8::2/udp/1/quic-v1", false),
        ] {
            assert_eq!(has_moved(&old.parse().unwrap(), &new.parse().unwrap()), is_so, "{old} {new}");
        }
    }
}
