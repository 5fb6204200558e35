//! Sends this supernode's zones and partner links to the domain's other supernodes, which keep them as replicas.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{DomainKey, NodeId, Time};
use rear_proto::{
    Epoch, Extensions, Refusal, Request, Response,
    extensions::{
        Extended as _,
        keeping::{FEDERATION_SHARES, WRITTEN_NAMES},
    },
    limits::MAX_EXTENSION,
    operator::{ManagedState, Zone, ZoneId},
    wire::codec,
};

use super::{Zones, links::run_number};
use crate::{
    env::{Env, MAX_CONTENT, PendingRequest},
    interconnect::{Interconnect, PartnerLink, local_name},
    membership::OwnDomain,
    messages::{Context, Effect},
    record,
    replicas::Replica,
    timers::Timer,
    view::DomainView,
    warning::{Warning, WarningKind},
};

/// The progress of replicating this node's zones and partner links.
#[derive(Debug, Default)]
pub(super) struct Replication {
    changes: u64,
    /// Changed partner links that each supernode has not received yet.
    unsent: BTreeMap<NodeId, BTreeSet<DomainKey>>,
    /// Partner links that are too large for a message, so that the other supernodes lack their latest state.
    pub(super) oversized: BTreeSet<DomainKey>,
}

impl Zones {
    /// Schedules an update to the domain's other connected supernodes, after a change to this node's zones or partners.
    pub(super) fn schedule_update(
        &mut self,
        env: &mut Env,
        view: DomainView<'_>,
        now: Time,
        partner: Option<DomainKey>,
    ) {
        self.replication.changes += 1;
        for node in view.own_domain.other_supernodes(view.peers, now) {
            self.replication.unsent.entry(node).or_default().extend(partner);
            env.timers.set_earlier(Timer::Replicate(node), now + self.config.spread_every);
        }
    }

    /// Schedules a full update to another supernode that has connected, if this node manages any zones or partners.
    pub(crate) fn schedule_full_update(&mut self, env: &mut Env, view: DomainView<'_>, now: Time, node: NodeId) {
        let interconnect = &self.interconnect;
        let is_idle = interconnect.links().next().is_none() && interconnect.zones().next().is_none();
        if is_idle || !view.own_domain.other_supernodes(view.peers, now).contains(&node) {
            return;
        }
        let all: BTreeSet<DomainKey> = interconnect.links().map(|(partner, _)| *partner).collect();
        self.replication.unsent.insert(node, all);
        env.timers.set_earlier(Timer::Replicate(node), now + self.config.spread_every);
    }

    /// Sends another supernode the changes that it has not received, as many as fit; the rest follows after its
    /// response.
    pub(crate) fn send_update(&mut self, cx: &mut Context<'_>, env: &mut Env, view: DomainView<'_>, node: NodeId) {
        if !view.own_domain.other_supernodes(view.peers, cx.now).contains(&node) {
            return;
        }
        let mut unsent = self.replication.unsent.remove(&node).unwrap_or_default();
        // There may be more room for them now.
        unsent.extend(&self.replication.oversized);
        let interconnect = &self.interconnect;
        let mut state = ManagedState {
            number: Epoch { starts: env.run, changes: self.replication.changes },
            federator: interconnect.federator().cloned(),
            zones: interconnect.zones().map(|(_, zone)| zone.clone()).collect(),
            partners: interconnect.links().map(|(partner, _)| *partner).collect(),
            dealings: Vec::new(),
            extensions: Extensions::new(),
        };
        let names = written_names(interconnect);
        if !names.is_empty() {
            state.set(WRITTEN_NAMES, &names);
        }
        if !self.federation_shares.is_empty() {
            state.set(FEDERATION_SHARES, &self.federation_shares);
        }
        let free = MAX_CONTENT.saturating_sub(codec::size(&state));
        let (mut bytes, mut left, mut fit_again) = (0, BTreeSet::new(), Vec::new());
        for partner in unsent {
            let Some(link) = interconnect.link(&partner).map(|link| link.replica(partner)) else { continue };
            let size = codec::size(&link);
            if size > free {
                self.replication.oversized.insert(partner);
                continue;
            }
            if self.replication.oversized.remove(&partner) {
                fit_again.push(partner);
            }
            if bytes + size <= free {
                bytes += size;
                state.dealings.push(link);
            } else {
                left.insert(partner);
            }
        }
        if !left.is_empty() {
            self.replication.unsent.insert(node, left);
        }
        let to = view.peers.party(node);
        env.send_request(cx, PendingRequest::Keeping, to, Request::Keeping(Box::new(state)));
        // The other supernodes lack them, too.
        for partner in fit_again {
            self.schedule_update(env, view, cx.now, Some(partner));
        }
    }

    pub(crate) fn handle_keeping_response(
        &mut self,
        env: &mut Env,
        view: DomainView<'_>,
        now: Time,
        node: NodeId,
        answer: &Result<Response, Refusal>,
    ) {
        if !matches!(answer, Ok(Response::Noted)) {
            self.schedule_full_update(env, view, now, node);
            env.timers.set_later(Timer::Replicate(node), now, now + self.config.hello_retry.times(8));
        } else if self.replication.unsent.contains_key(&node) {
            env.timers.set_later(Timer::Replicate(node), now, now);
        }
    }

    /// Returns the warning that a partner link is too large to replicate to another supernode of the domain.
    pub(crate) fn replication_warning(&self, own_domain: &OwnDomain, now: Time) -> Option<Warning> {
        let link = self.replication.oversized.iter().find_map(|partner| self.interconnect.link(partner))?;
        let is_other = |node: &NodeId| *node != self.me && own_domain.is_own_supernode(now, node);
        if !own_domain.members().iter().any(|(node, _)| is_other(node)) {
            return None;
        }
        let text = format!(
            "the record of partner {} is too large to copy to this domain's other supernodes (the limit is {} \
             KiB, including all zones), so a supernode that replaces this node would lack the latest changes",
            link.name(),
            MAX_CONTENT >> 10
        );
        Some(Warning::new(
            WarningKind::Replication,
            text,
            "share fewer zones with the partner, or shorten their descriptions",
        ))
    }

    /// Manages the zones and partners of a removed supernode from now on.
    pub(crate) fn adopt_replica(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        Replica { state, links }: Replica,
    ) {
        let shares = state.get(FEDERATION_SHARES).unwrap_or_default();
        let mut names = state.get(WRITTEN_NAMES).unwrap_or_default();
        // Another supernode may have taken its place before.
        let free = |zone: &Zone| view.replicas.supernode_of_zone(view.own_domain, &zone.info.id).is_none();
        let earlier: Vec<ZoneId> = self.interconnect.zones().map(|(zone, _)| zone.clone()).collect();
        let zones: Vec<Zone> = state.zones.into_iter().filter(free).collect();
        let later: Vec<ZoneId> = zones.iter().map(|zone| zone.info.id.clone()).collect();
        for zone in zones {
            cx.emit(Effect::Keep(record::zone(&zone.info.id, Some(&zone))));
            self.interconnect.restore_zone(zone);
        }
        if let Some(federator) = state.federator.filter(|_| self.interconnect.federator().is_none()) {
            self.interconnect.restore_federator(federator);
            self.keep_federator(cx);
            self.plan_notifications(env, cx.now);
        }
        self.share_new_zones(cx, env, view, &later);
        self.adopt_federation_shares(cx, env, view, shares);
        for (partner, link) in links {
            if self.interconnect.link(&partner).is_none()
                && view.replicas.supernode_of(view.own_domain, &partner).is_none()
            {
                let mut link = PartnerLink::from_replica(link, run_number(cx.now), self.me);
                link.written_name = names.remove(&partner).filter(|written| local_name(written) == link.name());
                self.interconnect.restore_edge(partner, link);
                self.share_if_all(view, &earlier, &partner);
                self.link_changed(cx, env, view, partner);
            }
        }
    }
}

/// Returns the partners' written names, as many as fit into an extension.
fn written_names(interconnect: &Interconnect) -> BTreeMap<DomainKey, String> {
    let written = interconnect.links().filter_map(|(partner, link)| Some((*partner, link.written_name.clone()?)));
    let mut names = BTreeMap::new();
    for (partner, name) in written {
        names.insert(partner, name);
        if codec::size(&names) > MAX_EXTENSION {
            names.remove(&partner);
            break;
        }
    }
    names
}
