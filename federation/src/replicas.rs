//! Replication between the domain's supernodes. Each partner is managed by one supernode, which alone counts the
//! partner's quota use. The others show its zones, refer partners to it, and can take its place.
//!
//! ```text
//!  managing supernode ── KEEPING ──► another: shows the zones, names the managing one
//!  managing supernode is removed from the domain ──► take over ──► a zone opens again when every node in it has heard of the removal
//! ```
//! Nodes that know of the removal have ended all contracts with the old supernode, so no capacity is granted twice.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{DomainKey, NodeId, Resources};
use manager_messages::{OpenZone, ZoneTerms};
use rear_proto::{
    Code, Refusal, Signed,
    flavour::Party,
    membership::Descriptor,
    operator::{ManagedState, Nodes, PartnerLinkState, Zone, ZoneId, ZoneResponse},
};

use crate::{
    interconnect::{HttpPartner, Interconnect},
    membership::OwnDomain,
    messages::{Context, Effect, not_a_member},
    record::{self, FenceRecord, ReplicaRecord, ReplicatedLinkRecord},
};

/// The zones and partner links of the domain's other supernodes, as those have sent them.
#[derive(Debug, Default)]
pub(crate) struct Replicas {
    by_supernode: BTreeMap<NodeId, Replica>,
    /// Fences: removed supernodes that this one has replaced, each with the members that know of the removal.
    fences: BTreeMap<NodeId, BTreeSet<NodeId>>,
}

/// The zones and partner links of another supernode.
#[derive(Debug, Clone)]
pub(crate) struct Replica {
    pub(crate) state: ManagedState,
    pub(crate) links: BTreeMap<DomainKey, PartnerLinkState>,
}

impl Replicas {
    /// Returns whether a key of the table `interconnect` belongs to this part.
    pub(crate) fn has_key(key: &[u8]) -> bool {
        [record::REPLICA, record::REPLICATED_LINK, record::FENCE].iter().any(|prefix| key.starts_with(prefix))
    }

    pub(crate) fn contains(&self, supernode: &NodeId) -> bool {
        self.by_supernode.contains_key(supernode)
    }

    /// Returns all replicas, including those of removed supernodes.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Replica> {
        self.by_supernode.values()
    }

    /// Handles KEEPING: the zones and partners that another supernode of the domain manages.
    pub(crate) fn handle_keeping(
        &mut self,
        cx: &mut Context<'_>,
        own_domain: &OwnDomain,
        from: NodeId,
        state: ManagedState,
    ) -> Result<(), Refusal> {
        if !own_domain.is_own_supernode(cx.now, &from) {
            return Err(not_a_member());
        }
        let known = self.by_supernode.get(&from);
        let mut links = known.map(|known| known.links.clone()).unwrap_or_default();
        let is_later = known.is_none_or(|known| known.state.number <= state.number);
        for link in &state.dealings {
            let numbers = |state: &PartnerLinkState| {
                let certificates = HttpPartner::replicated(&state.ours).map(|web| web.certificates.changes());
                (state.ours.number, state.theirs.as_ref().map(|theirs| theirs.number), certificates)
            };
            if links.get(&link.partner).is_none_or(|known| numbers(known) <= numbers(link)) {
                links.insert(link.partner, link.clone());
            }
        }
        let mut state = if is_later { state } else { known.map_or(state, |known| known.state.clone()) };
        state.dealings.clear();
        links.retain(|partner, _| state.partners.contains(partner));
        let replica = Replica { state, links };
        let before = self.by_supernode.get(&from).map(|known| &known.links);
        let known_link = |partner: &DomainKey| before.and_then(|before| before.get(partner));
        for (partner, link) in replica.links.iter().filter(|(partner, link)| known_link(partner) != Some(*link)) {
            cx.emit(Effect::Keep(record::replicated_link(&from, partner, Some(link))));
        }
        for partner in
            before.into_iter().flat_map(BTreeMap::keys).filter(|partner| !replica.links.contains_key(*partner))
        {
            cx.emit(Effect::Keep(record::replicated_link(&from, partner, None)));
        }
        cx.emit(Effect::Keep(record::replica(&from, Some(&ReplicaRecord { state: replica.state.clone() }))));
        self.by_supernode.insert(from, replica);
        Ok(())
    }

    /// Returns the zones that other supernodes manage and partners may see, each with the supernode that manages it.
    pub(crate) fn open_zones(&self, own_domain: &OwnDomain) -> Vec<OpenZone> {
        let mut open = Vec::new();
        for (supernode, replica) in self.valid(own_domain) {
            if !own_domain.members().contains(supernode) {
                continue;
            }
            let addresses =
                own_domain.outer_addresses_of(supernode).unwrap_or_else(|| own_domain.described_addresses(supernode));
            let supernode = Party { node: *supernode, addresses };
            for zone in &replica.state.zones {
                let granted = replica.links.values().filter_map(|link| {
                    let is_wanted = link.theirs.as_ref().is_some_and(|theirs| theirs.wants.contains_key(&zone.info.id));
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
    pub(crate) fn supernode_of_zone(&self, own_domain: &OwnDomain, zone: &ZoneId) -> Option<NodeId> {
        let has_zone = |replica: &Replica| replica.state.zones.iter().any(|known| known.info.id == *zone);
        self.valid(own_domain).find(|(_, replica)| has_zone(replica)).map(|(supernode, _)| *supernode)
    }

    /// Returns the other supernode that manages a partner, if there is one.
    pub(crate) fn supernode_of(&self, own_domain: &OwnDomain, partner: &DomainKey) -> Option<NodeId> {
        self.valid(own_domain)
            .find(|(_, replica)| replica.state.partners.contains(partner))
            .map(|(supernode, _)| *supernode)
    }

    /// Refuses a command for a partner that another supernode manages.
    pub(crate) fn check_home(
        &self,
        own_domain: &OwnDomain,
        interconnect: &Interconnect,
        partner: &DomainKey,
    ) -> Result<(), Refusal> {
        match self.supernode_of(own_domain, partner).filter(|_| interconnect.link(partner).is_none()) {
            None => Ok(()),
            Some(supernode) => {
                let text = format!("another supernode manages this partner: run the command on {supernode}");
                Err(Refusal::new(Code::Unavailable, text))
            }
        }
    }

    /// Returns the domain's zones that other supernodes manage, each with that supernode.
    pub(crate) fn zones(&self) -> impl Iterator<Item = (NodeId, &Zone)> {
        self.by_supernode
            .iter()
            .flat_map(|(supernode, replica)| replica.state.zones.iter().map(|zone| (*supernode, zone)))
    }

    /// Returns the partner links that other supernodes manage.
    pub(crate) fn links(&self, own_domain: &OwnDomain) -> impl Iterator<Item = &PartnerLinkState> {
        self.valid(own_domain).flat_map(|(_, replica)| replica.links.values())
    }

    /// Returns the replicas of the supernodes that were not removed.
    fn valid(&self, own_domain: &OwnDomain) -> impl Iterator<Item = (&NodeId, &Replica)> {
        self.by_supernode.iter().filter(|(supernode, _)| !own_domain.is_revoked(supernode))
    }

    /// Hands over the replica of a removed supernode, and fences that supernode's zones.
    pub(crate) fn release(
        &mut self,
        cx: &mut Context<'_>,
        own_domain: &OwnDomain,
        supernode: NodeId,
    ) -> Result<Replica, Refusal> {
        if !self.contains(&supernode) {
            return Err(Refusal::new(
                Code::NotFound,
                format!("this node has no record of any zones or partners managed by node {supernode}"),
            ));
        }
        if own_domain.members().get(&supernode).is_some() && !own_domain.is_revoked(&supernode) {
            let text = format!(
                "node {supernode} is still a member of the domain and could still give partners access to zones: \
                 remove it first, with `tombolo domain remove`"
            );
            return Err(Refusal::new(Code::Closed, text));
        }
        let Replica { state, links } = self.by_supernode.remove(&supernode).ok_or(Code::NotFound)?;
        cx.emit(Effect::Keep(record::replica(&supernode, None)));
        cx.emit_all(links.keys().map(|partner| Effect::Keep(record::replicated_link(&supernode, partner, None))));
        cx.emit(Effect::Keep(record::fence(&supernode, Some(&FenceRecord {}))));
        self.fences.insert(supernode, BTreeSet::new());
        Ok(Replica { state, links })
    }

    /// Checks whether the description that a member knows contains the removal of a replaced supernode. Returns whether
    /// that is new.
    pub(crate) fn update_fences(&mut self, from: NodeId, descriptor: &Signed<Descriptor>) -> bool {
        let Some(descriptor) = descriptor.claimed().filter(|_| !self.fences.is_empty()) else { return false };
        let mut is_news = false;
        for (supernode, informed) in &mut self.fences {
            if descriptor.revoked.iter().any(|revocation| revocation.node == *supernode) {
                is_news |= informed.insert(from);
            }
        }
        is_news
    }

    /// Returns whether a node in a zone may still have contracts with a replaced supernode.
    pub(crate) fn is_fenced(&self, own_domain: &OwnDomain, nodes: &Nodes) -> bool {
        let is_inside = |node: &NodeId| match nodes {
            Nodes::Listed(nodes) => nodes.contains(node),
            // It is not certain which nodes have the label.
            Nodes::Labelled { .. } => true,
        };
        let members = || own_domain.members().iter().map(|(node, _)| *node).filter(|node| !own_domain.is_revoked(node));
        // A removal is remembered until all older certificates have expired; after that the fence is not needed.
        let mut fences = self.fences.iter().filter(|(supernode, _)| own_domain.is_revoked(supernode));
        fences.any(|(_, informed)| members().any(|node| is_inside(&node) && !informed.contains(&node)))
    }

    pub(crate) fn restore(&mut self, key: &[u8], value: &[u8]) -> Result<(), rear_proto::RecordError> {
        let table = rear_proto::Table::Interconnect;
        if let Some(node) = key.strip_prefix(record::REPLICA) {
            let ReplicaRecord { state } = rear_proto::record::decode(table, value)?;
            self.by_supernode.insert(NodeId(record::key32(table, node)?), Replica { state, links: BTreeMap::new() });
        } else if let Some(key) = key.strip_prefix(record::REPLICATED_LINK) {
            let ReplicatedLinkRecord { dealing: link } = rear_proto::record::decode(table, value)?;
            // Rows are restored in the order of their keys, so the row of the supernode comes first.
            let supernode = NodeId(record::key32(table, key.get(..32).unwrap_or_default())?);
            if let Some(replica) = self.by_supernode.get_mut(&supernode) {
                replica.links.insert(link.partner, link);
            }
        } else if let Some(node) = key.strip_prefix(record::FENCE) {
            self.fences.insert(NodeId(record::key32(table, node)?), BTreeSet::new());
        } else {
            return Err(record::unknown_key(table, key));
        }
        Ok(())
    }
}
