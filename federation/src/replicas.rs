//! Replication between the domain's supernodes.
//!
//! Each partner is managed by one supernode, its *home*, which alone counts the partner's use of its quotas. The home
//! sends its zones and relationships to the domain's other supernodes in KEEPING requests. They keep this *replica* in
//! order to show the zones, to refer partners to the home, and to take the home's place if it is removed from the
//! domain.
//!
//! ```text
//!  home ── KEEPING ──► another supernode: shows the zones, and names the home
//!  home is removed ──► take over ──► a zone opens again when every node in it has heard of the removal
//! ```
//!
//! Until then, the zone is *fenced*. Nodes that know of the removal have ended all contracts with the old supernode, so
//! no capacity is granted twice.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{DomainKey, NodeId, Resources};
use manager_messages::{OpenZone, ZoneTerms};
use rear_proto::{
    Code, Epoch, Refusal, Signed,
    flavour::Party,
    membership::Descriptor,
    operator::{ManagedState, Nodes, RelationshipState, Zone, ZoneId, ZoneResponse},
};

use crate::{
    interconnect::Interconnect,
    membership::OwnDomain,
    messages::{Context, Effect, not_a_member},
    record::{self, FenceRecord, ReplicaRecord, ReplicatedRelationshipRecord},
};

/// The zones and relationships of the domain's other supernodes, as those supernodes have sent them.
#[derive(Debug, Default)]
pub(crate) struct Replicas {
    by_supernode: BTreeMap<NodeId, Replica>,
    /// The removed supernodes that this node has replaced, each with the members that know of the removal.
    fences: BTreeMap<NodeId, BTreeSet<NodeId>>,
}

/// The zones and relationships of another supernode.
#[derive(Debug, Clone)]
pub(crate) struct Replica {
    pub(crate) state: ManagedState,
    pub(crate) relationships: BTreeMap<DomainKey, RelationshipState>,
}

impl Replicas {
    /// Returns whether a key of the table `interconnect` belongs to this part.
    pub(crate) fn has_key(key: &[u8]) -> bool {
        [record::REPLICA, record::REPLICATED_RELATIONSHIP, record::FENCE].iter().any(|prefix| key.starts_with(prefix))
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

        // A request only has the relationships with some partners, and requests can overtake each other. Keep the latest version
        // of each relationship, whichever request it comes in.
        let mut relationships = known.map(|known| known.relationships.clone()).unwrap_or_default();
        for relationship in &state.dealings {
            if relationships
                .get(&relationship.partner)
                .is_none_or(|known| relationship_version(known) <= relationship_version(relationship))
            {
                relationships.insert(relationship.partner, relationship.clone());
            }
        }

        let mut state = match known {
            Some(known) if known.state.number > state.number => known.state.clone(),
            Some(_) | None => state,
        };
        // The relationships are stored in rows of their own.
        state.dealings.clear();
        relationships.retain(|partner, _| state.partners.contains(partner));

        for (partner, relationship) in &relationships {
            let known_relationship = known.and_then(|known| known.relationships.get(partner));
            if known_relationship != Some(relationship) {
                cx.emit(Effect::Keep(record::replicated_relationship(&from, partner, Some(relationship))));
            }
        }
        if let Some(known) = known {
            for partner in known.relationships.keys().filter(|partner| !relationships.contains_key(*partner)) {
                cx.emit(Effect::Keep(record::replicated_relationship(&from, partner, None)));
            }
        }
        cx.emit(Effect::Keep(record::replica(&from, Some(&ReplicaRecord { state: state.clone() }))));
        self.by_supernode.insert(from, Replica { state, relationships });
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
                let mut viewers: BTreeMap<DomainKey, ZoneTerms> = BTreeMap::new();
                for relationship in replica.relationships.values() {
                    let Some(limit) = granted_limit(relationship, &zone.info.id) else { continue };
                    // Only the managing supernode knows how much of a guarantee is used, and it checks each order.
                    let terms = ZoneTerms {
                        supernode: Some(supernode.clone()),
                        left: limit,
                        guaranteed_left: Resources::default(),
                    };
                    viewers.insert(relationship.partner, terms);
                }
                if !viewers.is_empty() {
                    open.push(OpenZone {
                        id: zone.info.id.clone(),
                        nodes: zone.nodes.clone(),
                        viewers,
                        is_guarded: false,
                    });
                }
            }
        }
        open
    }

    /// Returns the other supernode that manages a zone with this name, if there is one.
    pub(crate) fn supernode_of_zone(&self, own_domain: &OwnDomain, zone: &ZoneId) -> Option<NodeId> {
        self.valid(own_domain)
            .find(|(_, replica)| replica.state.zones.iter().any(|known| known.info.id == *zone))
            .map(|(supernode, _)| *supernode)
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
        let is_managed_here = interconnect.relationship(partner).is_some();
        if !is_managed_here && let Some(supernode) = self.supernode_of(own_domain, partner) {
            let text = format!("another supernode manages this partner: run the command on {supernode}");
            return Err(Refusal::new(Code::Unavailable, text));
        }
        Ok(())
    }

    /// Returns the domain's zones that other supernodes manage, each with that supernode.
    pub(crate) fn zones(&self) -> impl Iterator<Item = (NodeId, &Zone)> {
        self.by_supernode
            .iter()
            .flat_map(|(supernode, replica)| replica.state.zones.iter().map(|zone| (*supernode, zone)))
    }

    /// Returns the relationships that other supernodes manage.
    pub(crate) fn relationships(&self, own_domain: &OwnDomain) -> impl Iterator<Item = &RelationshipState> {
        self.valid(own_domain).flat_map(|(_, replica)| replica.relationships.values())
    }

    /// Returns the replicas of the supernodes that were not removed.
    fn valid(&self, own_domain: &OwnDomain) -> impl Iterator<Item = (&NodeId, &Replica)> {
        self.by_supernode.iter().filter(|(supernode, _)| !own_domain.is_revoked(supernode))
    }

    /// Removes and returns the replica of a removed supernode, so that this node can take over its zones and partners.
    /// The zones are fenced until their nodes know of the removal.
    pub(crate) fn take_removed(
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

        let replica = self.by_supernode.remove(&supernode).ok_or(Code::NotFound)?;
        cx.emit(Effect::Keep(record::replica(&supernode, None)));
        for partner in replica.relationships.keys() {
            cx.emit(Effect::Keep(record::replicated_relationship(&supernode, partner, None)));
        }
        cx.emit(Effect::Keep(record::fence(&supernode, Some(&FenceRecord {}))));
        self.fences.insert(supernode, BTreeSet::new());
        Ok(replica)
    }

    /// Notes which removals of replaced supernodes the member `from` knows of, according to the description that it has
    /// sent. Returns whether that member wasn't known to have heard of one of them before.
    pub(crate) fn update_fences(&mut self, from: NodeId, descriptor: &Signed<Descriptor>) -> bool {
        let Some(descriptor) = descriptor.claimed() else { return false };
        let mut has_changed = false;
        for (supernode, informed) in &mut self.fences {
            if descriptor.revoked.iter().any(|revocation| revocation.node == *supernode) {
                has_changed |= informed.insert(from);
            }
        }
        has_changed
    }

    /// Returns whether a node in a zone may still have contracts with a replaced supernode.
    pub(crate) fn is_fenced(&self, own_domain: &OwnDomain, nodes: &Nodes) -> bool {
        for (supernode, informed) in &self.fences {
            // A removal is remembered until all older certificates have expired. After that, the fence is not needed.
            if !own_domain.is_revoked(supernode) {
                continue;
            }
            for (node, _) in own_domain.members().iter() {
                let may_be_in_zone = match nodes {
                    Nodes::Listed(listed) => listed.contains(node),
                    // It is not certain which nodes have the label, so every member counts.
                    Nodes::Labelled { .. } => true,
                };
                if may_be_in_zone && !own_domain.is_revoked(node) && !informed.contains(node) {
                    return true;
                }
            }
        }
        false
    }

    pub(crate) fn restore(&mut self, key: &[u8], value: &[u8]) -> Result<(), rear_proto::RecordError> {
        let table = rear_proto::Table::Interconnect;
        if let Some(node) = key.strip_prefix(record::REPLICA) {
            let ReplicaRecord { state } = rear_proto::record::decode(table, value)?;
            self.by_supernode
                .insert(NodeId(record::key32(table, node)?), Replica { state, relationships: BTreeMap::new() });
        } else if let Some(key) = key.strip_prefix(record::REPLICATED_RELATIONSHIP) {
            let ReplicatedRelationshipRecord { dealing: relationship } = rear_proto::record::decode(table, value)?;
            // Rows are restored in the order of their keys, so the row of the supernode comes first.
            let supernode = NodeId(record::key32(table, key.get(..32).unwrap_or_default())?);
            if let Some(replica) = self.by_supernode.get_mut(&supernode) {
                replica.relationships.insert(relationship.partner, relationship);
            }
        } else if let Some(node) = key.strip_prefix(record::FENCE) {
            self.fences.insert(NodeId(record::key32(table, node)?), BTreeSet::new());
        } else {
            return Err(record::unknown_key(table, key));
        }
        Ok(())
    }
}

/// Returns the key that orders the versions of a relationship: the number of this domain's statement, the number of the
/// partner's statement, and how often the certificates of an HTTP partner have changed.
fn relationship_version(relationship: &RelationshipState) -> (Epoch, Option<Epoch>, Option<u64>) {
    let their_number = relationship.theirs.as_ref().map(|theirs| theirs.number);
    let certificate_changes = relationship.web.as_ref().map(|web| web.certificates.changes);
    (relationship.ours.number, their_number, certificate_changes)
}

/// Returns a partner's limit in a zone, if the partner may use the zone: this domain shares it, the partner wants it,
/// and that request has been granted.
fn granted_limit(relationship: &RelationshipState, zone: &ZoneId) -> Option<Resources> {
    let is_shared = relationship.ours.shares.contains_key(zone);
    let is_wanted = relationship.theirs.as_ref().is_some_and(|theirs| theirs.wants.contains_key(zone));
    if !is_shared || !is_wanted {
        return None;
    }
    let Some(ZoneResponse::Granted { grant, .. }) = relationship.ours.grants.get(zone) else { return None };
    Some(grant.quota.limit)
}
