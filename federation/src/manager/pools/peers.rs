//! The supernodes that share a pool with this one. The transport relays for them, and reaches them through relays.

use std::{collections::BTreeSet, sync::Arc};

use kernel::{DomainKey, NodeId, Span, Time};

use super::Manager;
use crate::{governance::FormerMember, timers::Timer};

/// How long a former member can still use the relays, to fetch its data. Providers keep data for as long by default.
const RELAY_GRACE: Span = Span::secs(7 * 86_400);

impl Manager {
    /// Returns the supernodes of other domains that share a pool with this one; `None` if there have never been any.
    pub const fn pool_peers(&self) -> Option<&Arc<BTreeSet<NodeId>>> {
        self.pools.peers.as_ref()
    }

    pub(super) fn update_pool_peers(&mut self, now: Time) {
        let Some(me) = self.own_domain() else { return };
        let grace_end = |it: &FormerMember| Some(it.at + RELAY_GRACE).filter(|end| !it.at_once && now < *end);
        let mut domains: BTreeSet<DomainKey> = self.pools.undecided.pairs().map(|(_, other)| other).collect();
        let mut next_end = None;
        for (_, pool) in self.all_pools().filter(|(id, _)| self.pool(id).is_some()) {
            let leaving = pool.former_members.iter().filter_map(|(key, it)| Some((key, grace_end(it)?)));
            let all: Vec<&DomainKey> = pool.members.keys().chain(leaving.clone().map(|(key, _)| key)).collect();
            if all.contains(&&me) {
                domains.extend(all);
                next_end = leaving.map(|(_, end)| end).chain(next_end).min();
            }
        }
        let partners = self.partners.live().filter(|(key, _)| domains.contains(key));
        let met = partners.flat_map(|(key, partner)| self.supernodes_of(key, partner));
        let all = met.chain(self.unmet_members().into_values().flatten()).map(|party| party.node);
        let peers: BTreeSet<NodeId> = all.filter(|node| !self.is_blocked(node)).collect();
        if self.pools.peers.as_deref().map_or(!peers.is_empty(), |known| *known != peers) {
            self.pools.peers = Some(Arc::new(peers));
        }
        if let Some(end) = next_end {
            self.timers.set_earlier(Timer::Pools, end);
        }
    }
}
