//! The supernodes that share a pool with this one. The transport relays for them, and reaches them through relays.

use std::{collections::BTreeSet, sync::Arc};

use kernel::{DomainKey, NodeId, Span, Time};

use super::Pools;
use crate::{env::Env, governance::FormerMember, interconnect::Interconnect, timers::Timer, view::DomainView};

/// How long a former member can still use the relays, to fetch its data. Providers keep data for as long by default.
const RELAY_GRACE: Span = Span::secs(7 * 86_400);

impl Pools {
    /// Returns the supernodes of other domains that share a pool with this one; `None` if there have never been any.
    pub(crate) const fn peers(&self) -> Option<&Arc<BTreeSet<NodeId>>> {
        self.peers.as_ref()
    }

    pub(crate) fn update_peers(&mut self, env: &mut Env, view: DomainView<'_>, interconnect: &Interconnect, now: Time) {
        let Some(me) = view.own_domain.key() else { return };
        let grace_end =
            |former: &FormerMember| Some(former.at + RELAY_GRACE).filter(|end| !former.at_once && now < *end);
        let mut domains: BTreeSet<DomainKey> = view.federations.undecided().pairs().map(|(_, other)| other).collect();
        let mut next_end = None;
        for (_, pool) in view.federations.all_pools().filter(|(id, _)| view.federations.pool(id).is_some()) {
            let leaving = pool.former_members.iter().filter_map(|(key, former)| Some((key, grace_end(former)?)));
            let all: Vec<&DomainKey> = pool.members.keys().chain(leaving.clone().map(|(key, _)| key)).collect();
            if all.contains(&&me) {
                domains.extend(all);
                next_end = leaving.map(|(_, end)| end).chain(next_end).min();
            }
        }
        let partners = view.partners.live().filter(|(key, _)| domains.contains(key));
        let met = partners.flat_map(|(key, partner)| view.partners.supernodes_of(view.own_domain, key, partner));
        let all = met
            .chain(view.federations.unmet_members(view.own_domain, interconnect, view.partners).into_values().flatten())
            .map(|party| party.node);
        let peers: BTreeSet<NodeId> = all.filter(|node| !view.own_domain.is_blocked(node)).collect();
        if self.peers.as_deref().map_or(!peers.is_empty(), |known| *known != peers) {
            self.peers = Some(Arc::new(peers));
        }
        if let Some(end) = next_end {
            env.timers.set_earlier(Timer::Pools, end);
        }
    }
}
