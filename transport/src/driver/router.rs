//! Keeps this node's ports forwarded by UPnP.
//!
//! libp2p looks for the router and its public address only once. But the network may come up after the node, and a router forgets
//! its mappings when it restarts, so the node regularly starts over.

use std::{collections::BTreeMap, pin::Pin, time::Duration};

use kernel::{Backoff, Span};
use libp2p::{
    Multiaddr,
    core::transport::ListenerId,
    swarm::{FromSwarm, NetworkBehaviour as _, NewListenAddr},
    upnp,
};
use tokio::time::{Sleep, sleep};

use super::Driver;
use crate::{event::Event, listen, swarm::port_mapping};

/// The pauses between searches. Even the first is longer than a search takes.
const BACKOFF: Backoff = Backoff { first: Span::secs(15), longest: Span::secs(300) };
/// The time for a new address to get its route.
const ROUTE_DELAY: Duration = Duration::from_secs(2);
/// The searches that may fail before a mapping counts as lost. Each depends on a single datagram.
const MAX_MISSES: u8 = 2;

pub(super) struct Router {
    /// The addresses that it forwards to this node, with the number of searches since it confirmed each.
    mapped: BTreeMap<Multiaddr, u8>,
    /// The searches since the machine got its last address.
    searches: u32,
    pub(super) next_search: Pin<Box<Sleep>>,
}

impl Router {
    pub(super) fn new() -> Self {
        Self { mapped: BTreeMap::new(), searches: 0, next_search: Box::pin(sleep(BACKOFF.first.to_std())) }
    }

    pub(super) fn mapped(&self) -> Vec<String> {
        self.mapped.keys().map(Multiaddr::to_string).collect()
    }

    /// Brings the next search forward, because the machine has a new address.
    pub(super) fn search_soon(&mut self) {
        let at = self.next_search.deadline().min(sleep(ROUTE_DELAY).deadline());
        self.next_search.as_mut().reset(at);
        self.searches = 0;
    }

    pub(super) fn postpone(&mut self) {
        self.next_search.set(sleep(BACKOFF.wait(self.searches).to_std()));
    }

    fn begin_search(&mut self) {
        self.postpone();
        self.searches = self.searches.saturating_add(1);
        for (address, _) in self.mapped.extract_if(.., |_, misses| *misses == MAX_MISSES) {
            tracing::warn!(%address, "the router no longer forwards a port to this node");
        }
        self.mapped.values_mut().for_each(|misses| *misses += 1);
    }

    /// Records a mapping, which replaces those of an earlier public address. Returns whether it is new.
    fn confirm(&mut self, address: &Multiaddr) -> bool {
        self.mapped.retain(|known, _| listen::ip(known) == listen::ip(address));
        self.mapped.insert(address.clone(), 0).is_none()
    }
}

impl Driver {
    pub(super) fn set_port_mapping(&mut self, is_on: bool) {
        if self.swarm.behaviour().upnp.is_enabled() == is_on {
            return;
        }
        self.swarm.behaviour_mut().upnp = is_on.then(port_mapping).into();
        self.router = Router::new();
        if is_on {
            self.search_router();
        }
    }

    pub(super) fn search_router(&mut self) {
        self.router.begin_search();
        let addresses: Vec<_> = self.swarm.listeners().cloned().collect();
        let Some(upnp) = self.swarm.behaviour_mut().upnp.as_mut() else { return };
        upnp.inner = upnp::tokio::Behaviour::default();
        for addr in &addresses {
            upnp.on_swarm_event(FromSwarm::NewListenAddr(NewListenAddr { listener_id: ListenerId::next(), addr }));
        }
    }

    pub(super) fn handle_mapping(&mut self, event: upnp::Event) {
        match event {
            upnp::Event::NewExternalAddr { external_addr, .. } if self.router.confirm(&external_addr) => {
                tracing::info!(address = %external_addr, "the router is now forwarding a port to this node");
                self.outbox.send_event(Event::Listening { address: external_addr.to_string() });
            }
            // The next search comes long before libp2p would renew a mapping.
            upnp::Event::NewExternalAddr { .. } | upnp::Event::ExpiredExternalAddr { .. } => {}
            upnp::Event::GatewayNotFound => tracing::debug!("no router offers UPnP"),
            upnp::Event::NonRoutableGateway if BACKOFF.wait(self.router.searches) == BACKOFF.longest => {}
            upnp::Event::NonRoutableGateway => {
                tracing::info!("the router has no public address, so it can't forward a port");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[tokio::test]
    async fn mapping_survives_a_lost_search_but_not_a_new_public_address() {
        let [old, new] = ["/ip4/198.51.100.1/tcp/1", "/ip4/198.51.100.2/tcp/1"];
        let mut router = Router::new();
        assert_eq!([old, old, new].map(|address| router.confirm(&address.parse().unwrap())), [true, false, true]);
        (0..MAX_MISSES).for_each(|_| router.begin_search());
        assert_eq!(router.mapped(), [new]);
        router.begin_search();
        assert!(router.mapped().is_empty());
    }
}
