//! Sends this supernode's zones and relationships to the domain's other supernodes, which keep them as replicas.
//!
//! Each update (KEEPING) contains all zones and the list of all partners, but only the relationships that have changed.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{DomainKey, NodeId, Time};
use rear_proto::{
    Epoch, Refusal, Request, Response,
    operator::{ManagedState, ZoneId},
    wire::codec,
};

use super::{Zones, relationships::run_number};
use crate::{
    env::{Env, MAX_CONTENT, PendingRequest},
    interconnect::{Relationship, local_name},
    membership::OwnDomain,
    messages::{Context, Effect},
    record,
    replicas::Replica,
    timers::Timer,
    view::DomainView,
    warning::{Warning, WarningKind},
};

/// The progress of replicating this node's zones and relationships.
#[derive(Debug, Default)]
pub(super) struct Replication {
    /// The number of changes in this run, by which receivers order the updates.
    changes: u64,
    /// Changed relationships that each supernode has not received yet.
    unsent: BTreeMap<NodeId, BTreeSet<DomainKey>>,
    /// Relationships that are too large for a message, so that the other supernodes lack their latest state.
    pub(super) oversized: BTreeSet<DomainKey>,
}

impl Zones {
    /// Schedules an update to the domain's other connected supernodes, after a change to this node's zones or partners.
    ///
    /// `partner` names the relationship that has changed, if there is one.
    pub(super) fn schedule_update(
        &mut self,
        env: &mut Env,
        view: DomainView<'_>,
        now: Time,
        partner: Option<DomainKey>,
    ) {
        self.replication.changes += 1;
        for node in view.own_domain.other_supernodes(view.peers, now) {
            let unsent = self.replication.unsent.entry(node).or_default();
            if let Some(partner) = partner {
                unsent.insert(partner);
            }
            env.timers.set_earlier(Timer::Replicate(node), now + self.config.spread_every);
        }
    }

    /// Schedules a full update to another supernode that has connected, if this node manages any zones or partners.
    pub(crate) fn schedule_full_update(&mut self, env: &mut Env, view: DomainView<'_>, now: Time, node: NodeId) {
        let interconnect = &self.interconnect;
        let is_idle = interconnect.relationships().next().is_none() && interconnect.zones().next().is_none();
        if is_idle || !view.own_domain.other_supernodes(view.peers, now).contains(&node) {
            return;
        }
        let all: BTreeSet<DomainKey> = interconnect.relationships().map(|(partner, _)| *partner).collect();
        self.replication.unsent.insert(node, all);
        env.timers.set_earlier(Timer::Replicate(node), now + self.config.spread_every);
    }

    /// Sends another supernode the changes that it has not received, as many as fit into one message.
    ///
    /// The rest follows after the supernode's response.
    pub(crate) fn send_update(&mut self, cx: &mut Context<'_>, env: &mut Env, view: DomainView<'_>, node: NodeId) {
        if !view.own_domain.other_supernodes(view.peers, cx.now).contains(&node) {
            return;
        }
        let mut unsent = self.replication.unsent.remove(&node).unwrap_or_default();
        // Try the oversized relationships again, because the zones may leave more room for them than before.
        unsent.extend(&self.replication.oversized);

        let mut state = self.state_without_relationships(env.run);
        let room = MAX_CONTENT.saturating_sub(codec::size(&state));
        let mut used = 0;
        let mut postponed = BTreeSet::new();
        let mut no_longer_oversized = Vec::new();
        for partner in unsent {
            let Some(relationship) = self.interconnect.relationship(&partner) else { continue };
            let replica = relationship.replica(partner);
            let size = codec::size(&replica);
            if size > room {
                self.replication.oversized.insert(partner);
                continue;
            }
            if self.replication.oversized.remove(&partner) {
                no_longer_oversized.push(partner);
            }
            if used + size <= room {
                used += size;
                state.dealings.push(replica);
            } else {
                postponed.insert(partner);
            }
        }
        if !postponed.is_empty() {
            self.replication.unsent.insert(node, postponed);
        }

        let to = view.peers.party(node);
        env.send_request(cx, PendingRequest::Keeping, to, Request::Keeping(Box::new(state)));

        // All the other supernodes lack the relationships that used to be too large, too.
        for partner in no_longer_oversized {
            self.schedule_update(env, view, cx.now, Some(partner));
        }
    }

    /// Returns the part of an update that is always sent, which is everything except the relationships.
    fn state_without_relationships(&self, run: u32) -> ManagedState {
        let interconnect = &self.interconnect;
        let written_names = interconnect
            .relationships()
            .filter_map(|(partner, relationship)| Some((*partner, relationship.written_name.clone()?)));
        ManagedState {
            number: Epoch { starts: run, changes: self.replication.changes },
            federator: interconnect.federator().cloned(),
            zones: interconnect.zones().map(|(_, zone)| zone.clone()).collect(),
            partners: interconnect.relationships().map(|(partner, _)| *partner).collect(),
            dealings: Vec::new(),
            written_names: written_names.collect(),
            federation_shares: self.federation_shares.clone(),
        }
    }

    /// Handles another supernode's response to an update, or the failure to get a response.
    pub(crate) fn handle_keeping_response(
        &mut self,
        env: &mut Env,
        view: DomainView<'_>,
        now: Time,
        node: NodeId,
        answer: &Result<Response, Refusal>,
    ) {
        if !matches!(answer, Ok(Response::Noted)) {
            // The relationships in the failed update are no longer marked as unsent, so send all relationships again after a pause.
            self.schedule_full_update(env, view, now, node);
            env.timers.set_later(Timer::Replicate(node), now, now + self.config.hello_retry.times(8));
        } else if self.replication.unsent.contains_key(&node) {
            env.timers.set_later(Timer::Replicate(node), now, now);
        }
    }

    /// Returns the warning that a relationship is too large to replicate to another supernode of the domain.
    pub(crate) fn replication_warning(&self, own_domain: &OwnDomain, now: Time) -> Option<Warning> {
        let relationship =
            self.replication.oversized.iter().find_map(|partner| self.interconnect.relationship(partner))?;
        let has_other_supernode =
            own_domain.members().iter().any(|(node, _)| *node != self.me && own_domain.is_own_supernode(now, node));
        if !has_other_supernode {
            return None;
        }

        let text = format!(
            "the record of partner {} is too large to copy to this domain's other supernodes (the limit is {} \
             KiB, including all zones), so a supernode that replaces this node would lack the latest changes",
            relationship.name(),
            MAX_CONTENT >> 10
        );
        Some(Warning::new(
            WarningKind::Replication,
            text,
            "share fewer zones with the partner, or shorten their descriptions",
        ))
    }

    /// Takes over the zones and relationships in the replica of a removed supernode.
    pub(crate) fn adopt_replica(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        Replica { state, relationships }: Replica,
    ) {
        let mut written_names = state.written_names;
        let own_zones: Vec<ZoneId> = self.interconnect.zones().map(|(zone, _)| zone.clone()).collect();

        let mut adopted_zones = Vec::new();
        for zone in state.zones {
            // Another supernode may have taken over the zone first.
            if view.replicas.supernode_of_zone(view.own_domain, &zone.info.id).is_some() {
                continue;
            }
            adopted_zones.push(zone.info.id.clone());
            cx.emit(Effect::Keep(record::zone(&zone.info.id, Some(&zone))));
            self.interconnect.restore_zone(zone);
        }

        if let Some(federator) = state.federator
            && self.interconnect.federator().is_none()
        {
            self.interconnect.restore_federator(federator);
            self.keep_federator(cx);
            // HTTP partners can't be notified without a description, so their news may have been waiting.
            self.plan_notifications(env, cx.now);
        }

        // This supernode's partners that get all zones also get the adopted zones.
        self.share_new_zones(cx, env, view, &adopted_zones);
        self.adopt_federation_shares(cx, env, view, state.federation_shares);

        for (partner, replica) in relationships {
            let is_managed = self.interconnect.relationship(&partner).is_some()
                || view.replicas.supernode_of(view.own_domain, &partner).is_some();
            if is_managed {
                continue;
            }
            let mut relationship = Relationship::from_replica(replica, run_number(cx.now), self.me);
            relationship.written_name =
                written_names.remove(&partner).filter(|written| local_name(written) == relationship.name());
            self.interconnect.restore_relationship(partner, relationship);
            // Likewise, an adopted partner that gets all zones also gets the zones that this supernode had before.
            self.share_if_all(view, &own_zones, &partner);
            self.relationship_changed(cx, env, view, partner);
        }
    }
}
