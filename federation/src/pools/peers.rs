//! The supernodes of other domains that share a pool with this domain.
//!
//! The transport relays connections for these nodes, and uses relays to reach them.

use std::{collections::BTreeSet, sync::Arc};

use kernel::{DomainKey, NodeId, Span, Time};

use super::Pools;
use crate::{env::Env, governance::FormerMember, interconnect::Interconnect, timers::Timer, view::DomainView};

/// How long a former member can still use the relays to fetch its data. By default, providers keep data for as long.
const RELAY_GRACE: Span = Span::secs(7 * 86_400);

/// Returns when a former member's grace period ends, or `None` if it is over, or if the member was removed at once.
fn grace_end(former: &FormerMember, now: Time) -> Option<Time> {
    let end = former.at + RELAY_GRACE;
    if !former.at_once && now < end { Some(end) } else { None }
}

impl Pools {
    /// Returns the supernodes of other domains that share a pool with this domain; `None` if there have never been any.
    pub(crate) const fn peers(&self) -> Option<&Arc<BTreeSet<NodeId>>> {
        self.peers.as_ref()
    }

    /// Recalculates the supernodes to relay for, and sets a timer for the end of the next former member's grace period.
    pub(crate) fn update_peers(&mut self, env: &mut Env, view: DomainView<'_>, interconnect: &Interconnect, now: Time) {
        let Some(own_key) = view.own_domain.key() else { return };

        // A founder and a newcomer already trade while the admission is undecided.
        let mut domains: BTreeSet<DomainKey> = view.federations.undecided().pairs().map(|(_, other)| other).collect();
        let mut grace_ends = Vec::new();
        let active_pools = view.federations.all_pools().filter(|(id, _)| view.federations.pool(id).is_some());
        for (_, pool) in active_pools {
            let mut members: Vec<DomainKey> = pool.members.keys().copied().collect();
            let mut ends = Vec::new();
            for (key, former) in &pool.former_members {
                if let Some(end) = grace_end(former, now) {
                    members.push(*key);
                    ends.push(end);
                }
            }
            // This domain may itself be a former member in its grace period.
            if members.contains(&own_key) {
                domains.extend(members);
                grace_ends.extend(ends);
            }
        }

        let mut supernodes = Vec::new();
        for (key, partner) in view.partners.live().filter(|(key, _)| domains.contains(key)) {
            supernodes.extend(view.partners.supernodes_of(view.own_domain, key, partner));
        }
        // A member that isn't a partner yet may need a relay to become one.
        let unmet = view.federations.unmet_members(view.own_domain, interconnect, view.partners);
        supernodes.extend(unmet.into_values().flatten());

        let peers: BTreeSet<NodeId> =
            supernodes.into_iter().map(|party| party.node).filter(|node| !view.own_domain.is_blocked(node)).collect();
        let has_changed = match self.peers.as_deref() {
            Some(known) => *known != peers,
            None => !peers.is_empty(),
        };
        if has_changed {
            self.peers = Some(Arc::new(peers));
        }

        if let Some(end) = grace_ends.into_iter().min() {
            env.timers.set_earlier(Timer::Pools, end);
        }
    }
}
