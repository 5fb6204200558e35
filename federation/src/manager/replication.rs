//! Replication between the domain's supernodes. Each partner is managed by one supernode, which alone counts the
//! partner's quota use. The others show its zones, refer partners to it, and can take its place.
//!
//! ```text
//!  managing supernode ── KEEPING ──► another: shows the zones, names the managing one
//!  managing supernode is removed from the domain ──► take over ──► a zone opens again when every node in it has heard of the removal
//! ```
//! Nodes that know of the removal have ended all contracts with the old supernode, so no capacity is granted twice.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{DomainKey, NodeId, Resources, Time};
use manager_messages::{OpenZone, ZoneTerms};
use rear_proto::{
    Code, Epoch, Extensions, Refusal, Request, Response, Signed,
    extensions::{
        Extended as _,
        keeping::{FEDERATION_SHARES, WRITTEN_NAMES},
    },
    flavour::Party,
    limits::MAX_EXTENSION,
    membership::{Descriptor, Role},
    operator::{ManagedState, Nodes, PartnerLinkState, Zone, ZoneId, ZoneResponse},
    wire::codec,
};

use super::{
    Manager,
    partner_links::run_number,
    requests::{MAX_CONTENT, PendingRequest},
};
use crate::{
    authorise::not_a_member,
    interconnect::{HttpPartner, Interconnect, PartnerLink, local_name},
    messages::{Context, Effect},
    record::{self, FenceRecord, ReplicaRecord, ReplicatedLinkRecord},
    timers::Timer,
    warning::{Warning, WarningKind},
};

/// Replicated state of the domain's other supernodes, and the progress of replicating this node's.
#[derive(Debug, Default)]
pub(super) struct Replication {
    /// By managing supernode.
    pub(super) replicas: BTreeMap<NodeId, Replica>,
    /// Fences: removed supernodes that this one has replaced, each with the members that know of the removal.
    pub(super) fences: BTreeMap<NodeId, BTreeSet<NodeId>>,
    changes: u64,
    /// Changed partner links that each supernode has not received yet.
    unsent: BTreeMap<NodeId, BTreeSet<DomainKey>>,
    /// Partner links that are too large for a message, so that the other supernodes lack their latest state.
    pub(super) oversized: BTreeSet<DomainKey>,
}

/// The zones and partner links of another supernode.
#[derive(Debug, Clone)]
pub(super) struct Replica {
    pub(super) state: ManagedState,
    pub(super) links: BTreeMap<DomainKey, PartnerLinkState>,
}

impl Manager {
    // -- sending ----------------------------------------------------------------------------------------

    /// Schedules an update to the domain's other connected supernodes, after a change to this node's zones or partners.
    pub(super) fn schedule_update(&mut self, now: Time, partner: Option<DomainKey>) {
        self.replication.changes += 1;
        for node in self.other_supernodes(now) {
            self.replication.unsent.entry(node).or_default().extend(partner);
            self.timers.set_earlier(Timer::Replicate(node), now + self.config.spread_every);
        }
    }

    /// Schedules a full update to another supernode that has connected, if this node manages any zones or partners.
    pub(super) fn schedule_full_update(&mut self, now: Time, node: NodeId) {
        let interconnect = self.interconnect();
        let is_idle = interconnect.links().next().is_none() && interconnect.zones().next().is_none();
        if is_idle || !self.other_supernodes(now).contains(&node) {
            return;
        }
        let all: BTreeSet<DomainKey> = interconnect.links().map(|(partner, _)| *partner).collect();
        self.replication.unsent.insert(node, all);
        self.timers.set_earlier(Timer::Replicate(node), now + self.config.spread_every);
    }

    fn other_supernodes(&self, now: Time) -> Vec<NodeId> {
        if self.role != Role::Supernode {
            return Vec::new();
        }
        self.announced_peers().filter(|node| self.is_own_supernode(now, node)).collect()
    }

    /// Sends another supernode the changes that it has not received, as many as fit; the rest follows after its
    /// response.
    pub(super) fn send_update(&mut self, cx: &mut Context<'_>, node: NodeId) {
        if !self.other_supernodes(cx.now).contains(&node) {
            return;
        }
        let mut unsent = self.replication.unsent.remove(&node).unwrap_or_default();
        // There may be more room for them now.
        unsent.extend(&self.replication.oversized);
        let interconnect = &self.links.interconnect;
        let mut state = ManagedState {
            number: Epoch { starts: self.run, changes: self.replication.changes },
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
        if !self.links.federation_shares.is_empty() {
            state.set(FEDERATION_SHARES, &self.links.federation_shares);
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
        let to = self.peer_party(node);
        self.send_request(cx, PendingRequest::Keeping, to, Request::Keeping(Box::new(state)));
        // The other supernodes lack them, too.
        for partner in fit_again {
            self.schedule_update(cx.now, Some(partner));
        }
    }

    pub(super) fn handle_keeping_response(&mut self, now: Time, node: NodeId, answer: &Result<Response, Refusal>) {
        if !matches!(answer, Ok(Response::Noted)) {
            self.schedule_full_update(now, node);
            self.timers.set_later(Timer::Replicate(node), now, now + self.config.hello_retry.times(8));
        } else if self.replication.unsent.contains_key(&node) {
            self.timers.set_later(Timer::Replicate(node), now, now);
        }
    }

    /// Returns the warning that a partner link is too large to replicate to another supernode of the domain.
    pub(super) fn replication_warning(&self, now: Time) -> Option<Warning> {
        let link = self.replication.oversized.iter().find_map(|partner| self.interconnect().link(partner))?;
        let is_other = |node: &NodeId| *node != self.me && self.is_own_supernode(now, node);
        if !self.members.iter().any(|(node, _)| is_other(node)) {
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

    // -- receiving --------------------------------------------------------------------------------------

    /// Handles KEEPING: the zones and partners that another supernode of the domain manages.
    pub(super) fn handle_keeping(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        state: ManagedState,
    ) -> Result<Response, Refusal> {
        if !self.is_own_supernode(cx.now, &from) {
            return Err(not_a_member());
        }
        let known = self.replication.replicas.get(&from);
        let mut links = known.map(|known| known.links.clone()).unwrap_or_default();
        let is_later = known.is_none_or(|known| known.state.number <= state.number);
        for link in &state.dealings {
            let numbers = |it: &PartnerLinkState| {
                let certificates = HttpPartner::replicated(&it.ours).map(|web| web.certificates.changes());
                (it.ours.number, it.theirs.as_ref().map(|theirs| theirs.number), certificates)
            };
            if links.get(&link.partner).is_none_or(|known| numbers(known) <= numbers(link)) {
                links.insert(link.partner, link.clone());
            }
        }
        let mut state = if is_later { state } else { known.map_or(state, |known| known.state.clone()) };
        state.dealings.clear();
        links.retain(|partner, _| state.partners.contains(partner));
        let replica = Replica { state, links };
        let before = self.replication.replicas.get(&from).map(|known| &known.links);
        let known_link = |partner: &DomainKey| before.and_then(|before| before.get(partner));
        for (partner, link) in replica.links.iter().filter(|(partner, link)| known_link(partner) != Some(*link)) {
            cx.emit(Effect::Keep(record::replicated_link(&from, partner, Some(link))));
        }
        for partner in before.into_iter().flat_map(BTreeMap::keys).filter(|it| !replica.links.contains_key(*it)) {
            cx.emit(Effect::Keep(record::replicated_link(&from, partner, None)));
        }
        cx.emit(Effect::Keep(record::replica(&from, Some(&ReplicaRecord { state: replica.state.clone() }))));
        self.replication.replicas.insert(from, replica);
        self.announce(cx);
        self.update_visible_zones(cx);
        Ok(Response::Noted)
    }

    /// Returns the zones that other supernodes manage and partners may see, each with the supernode that manages it.
    pub(super) fn zones_elsewhere(&self) -> Vec<OpenZone> {
        let mut open = Vec::new();
        for (supernode, replica) in self.valid_replicas() {
            if !self.members.contains(supernode) {
                continue;
            }
            let addresses = self.outer_addresses_of(supernode).unwrap_or_else(|| self.described_addresses(supernode));
            let supernode = Party { node: *supernode, addresses };
            for zone in &replica.state.zones {
                let granted = replica.links.values().filter_map(|link| {
                    let is_wanted = link.theirs.as_ref().is_some_and(|it| it.wants.contains_key(&zone.info.id));
                    let Some(ZoneResponse::Granted { grant, .. }) = link.ours.grants.get(&zone.info.id) else {
                        return None;
                    };
                    let is_shared = link.ours.shares.contains_key(&zone.info.id);
                    let left = grant.quota.limit;
                    // Only the managing supernode knows how much of a guarantee is used, and it checks each order.
                    let terms = || ZoneTerms {
                        supernode: Some(supernode.clone()),
                        left,
                        guaranteed_left: Resources::default(),
                    };
                    (is_wanted && is_shared).then(|| (link.partner, terms()))
                });
                let viewers: BTreeMap<DomainKey, ZoneTerms> = granted.collect();
                if !viewers.is_empty() {
                    let (id, nodes) = (zone.info.id.clone(), zone.nodes.clone());
                    open.push(OpenZone { id, nodes, viewers, is_guarded: false });
                }
            }
        }
        open
    }

    /// Returns the other supernode that manages a zone with this name, if there is one.
    pub(super) fn supernode_of_zone(&self, zone: &ZoneId) -> Option<NodeId> {
        let has_zone = |replica: &Replica| replica.state.zones.iter().any(|it| it.info.id == *zone);
        self.valid_replicas().find(|(_, replica)| has_zone(replica)).map(|(supernode, _)| *supernode)
    }

    /// Returns the other supernode that manages a partner, if there is one.
    pub(super) fn supernode_of(&self, partner: &DomainKey) -> Option<NodeId> {
        self.valid_replicas().find(|(_, it)| it.state.partners.contains(partner)).map(|(supernode, _)| *supernode)
    }

    /// Refuses a command for a partner that another supernode manages.
    pub(super) fn check_home(&self, partner: &DomainKey) -> Result<(), Refusal> {
        match self.supernode_of(partner).filter(|_| self.interconnect().link(partner).is_none()) {
            None => Ok(()),
            Some(supernode) => {
                let text = format!("another supernode manages this partner: run the command on {supernode}");
                Err(Refusal::new(Code::Unavailable, text))
            }
        }
    }

    /// Returns the domain's zones that other supernodes manage, each with that supernode.
    pub fn kept_elsewhere(&self) -> impl Iterator<Item = (NodeId, &Zone)> {
        self.replication
            .replicas
            .iter()
            .flat_map(|(supernode, replica)| replica.state.zones.iter().map(|zone| (*supernode, zone)))
    }

    /// Returns the partner links that other supernodes manage.
    pub(super) fn links_elsewhere(&self) -> impl Iterator<Item = &PartnerLinkState> {
        self.valid_replicas().flat_map(|(_, replica)| replica.links.values())
    }

    /// Returns the replicas of the supernodes that were not removed.
    fn valid_replicas(&self) -> impl Iterator<Item = (&NodeId, &Replica)> {
        self.replication.replicas.iter().filter(|(supernode, _)| !self.is_revoked(supernode))
    }

    // -- takeover ---------------------------------------------------------------------------------------

    /// Takes the place of a supernode that was removed from the domain, and manages its zones and partners from now on.
    pub(super) fn take_over(&mut self, cx: &mut Context<'_>, supernode: NodeId) -> Result<(), Refusal> {
        if !self.replication.replicas.contains_key(&supernode) {
            return Err(Refusal::new(
                Code::NotFound,
                format!("this node has no record of any zones or partners managed by node {supernode}"),
            ));
        }
        if self.members.get(&supernode).is_some() && !self.is_revoked(&supernode) {
            let text = format!(
                "node {supernode} is still a member of the domain and could still give partners access to zones: \
                 remove it first, with `tombolo domain remove`"
            );
            return Err(Refusal::new(Code::Closed, text));
        }
        let Some(Replica { state, links }) = self.replication.replicas.remove(&supernode) else { return Ok(()) };
        cx.emit(Effect::Keep(record::replica(&supernode, None)));
        cx.emit_all(links.keys().map(|partner| Effect::Keep(record::replicated_link(&supernode, partner, None))));
        cx.emit(Effect::Keep(record::fence(&supernode, Some(&FenceRecord {}))));
        self.replication.fences.insert(supernode, BTreeSet::new());
        let shares = state.get(FEDERATION_SHARES).unwrap_or_default();
        let mut names = state.get(WRITTEN_NAMES).unwrap_or_default();
        // Another supernode may have taken its place before.
        let free = |zone: &Zone| self.supernode_of_zone(&zone.info.id).is_none();
        let earlier: Vec<ZoneId> = self.interconnect().zones().map(|(zone, _)| zone.clone()).collect();
        let zones: Vec<Zone> = state.zones.into_iter().filter(free).collect();
        let later: Vec<ZoneId> = zones.iter().map(|zone| zone.info.id.clone()).collect();
        for zone in zones {
            cx.emit(Effect::Keep(record::zone(&zone.info.id, Some(&zone))));
            self.links.interconnect.restore_zone(zone);
        }
        if let Some(federator) = state.federator.filter(|_| self.interconnect().federator().is_none()) {
            self.links.interconnect.restore_federator(federator);
            self.keep_federator(cx);
            self.plan_notifications(cx.now);
        }
        self.share_new_zones(cx, &later);
        self.adopt_federation_shares(cx, shares);
        for (partner, link) in links {
            if self.interconnect().link(&partner).is_none() && self.supernode_of(&partner).is_none() {
                let mut link = PartnerLink::from_replica(link, run_number(cx.now), self.me);
                link.written_name = names.remove(&partner).filter(|written| local_name(written) == link.name());
                self.links.interconnect.restore_edge(partner, link);
                self.share_if_all(&earlier, &partner);
                self.link_changed(cx, partner);
            }
        }
        // Each member responds with the description of the domain that it knows.
        self.send_news(cx);
        Ok(())
    }

    /// Checks whether the description that a member knows contains the removal of a replaced supernode.
    pub(super) fn update_fences(&mut self, cx: &mut Context<'_>, from: NodeId, descriptor: &Signed<Descriptor>) {
        let Some(descriptor) = descriptor.claimed().filter(|_| !self.replication.fences.is_empty()) else { return };
        let mut is_news = false;
        for (supernode, informed) in &mut self.replication.fences {
            if descriptor.revoked.iter().any(|revocation| revocation.node == *supernode) {
                is_news |= informed.insert(from);
            }
        }
        if is_news {
            self.update_visible_zones(cx);
        }
    }

    /// Returns whether a node in a zone may still have contracts with a replaced supernode.
    pub(super) fn is_fenced(&self, nodes: &Nodes) -> bool {
        let is_inside = |node: &NodeId| match nodes {
            Nodes::Listed(nodes) => nodes.contains(node),
            // It is not certain which nodes have the label.
            Nodes::Labelled { .. } => true,
        };
        let members = || self.members.iter().map(|(node, _)| *node).filter(|node| !self.is_revoked(node));
        // A removal is remembered until all older certificates have expired; after that the fence is not needed.
        let mut fences = self.replication.fences.iter().filter(|(supernode, _)| self.is_revoked(supernode));
        fences.any(|(_, informed)| members().any(|node| is_inside(&node) && !informed.contains(&node)))
    }

    pub(super) fn restore_replicas(&mut self, key: &[u8], value: &[u8]) -> Result<(), rear_proto::RecordError> {
        let table = rear_proto::Table::Interconnect;
        if let Some(node) = key.strip_prefix(record::REPLICA) {
            let ReplicaRecord { state } = rear_proto::record::decode(table, value)?;
            self.replication
                .replicas
                .insert(NodeId(record::key32(table, node)?), Replica { state, links: BTreeMap::new() });
        } else if let Some(key) = key.strip_prefix(record::REPLICATED_LINK) {
            let ReplicatedLinkRecord { dealing: link } = rear_proto::record::decode(table, value)?;
            // Rows are restored in the order of their keys, so the row of the supernode comes first.
            let supernode = NodeId(record::key32(table, key.get(..32).unwrap_or_default())?);
            if let Some(replica) = self.replication.replicas.get_mut(&supernode) {
                replica.links.insert(link.partner, link);
            }
        } else if let Some(node) = key.strip_prefix(record::FENCE) {
            self.replication.fences.insert(NodeId(record::key32(table, node)?), BTreeSet::new());
        } else {
            return Err(record::damaged(table, format!("unknown key '{}'", String::from_utf8_lossy(key))));
        }
        Ok(())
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
