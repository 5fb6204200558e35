//! *Foreign* nodes, which belong to other domains: the partners' supernodes and the catalogues that this supernode
//! deals with, and the visitors at a catalogue.
//!
//! Which nodes of a partner are valid depends on the newest issuer list and description that are known of it.

use std::sync::Arc;

use kernel::{DomainKey, NodeId, Time};
use rear_proto::{
    Signed,
    flavour::Party,
    limits::{MAX_ADDRESSES, MAX_SUPERNODES},
    local::Realm,
    membership::{self, Certificate, Credentials, Descriptor, Role},
    message::{Access, Hello},
    signed::alike,
};

use super::{Partner, Partners, is_short, learn_descriptor};
use crate::{
    domain_trust::DomainTrust,
    env::Env,
    membership::OwnDomain,
    messages::{Context, Effect},
    peers::{Addresses, Peers, limit_addresses},
    record::{self, ForeignRecord},
    timers::Timer,
};

/// Maximum number of changes to a partner's issuer list or description within `rate_window`.
///
/// This is enough for a domain that signs a new description each second. There must be a limit, because each change
/// takes up to 200 KiB in the ledger and in a message to every member.
const MAX_PARTNER_CHANGES: u32 = 20;

/// A node of another domain with verified credentials.
#[derive(Debug, Clone)]
pub(crate) struct ForeignNode {
    pub(crate) domain: DomainKey,
    certificate: Signed<Certificate>,
    pub(crate) role: Role,
    pub(crate) expires: Time,
    pub(crate) addresses: Addresses,
}

impl ForeignNode {
    pub(crate) fn new(certificate: &Signed<Certificate>, proven: &membership::Member, addresses: Vec<String>) -> Self {
        let addresses = if addresses.is_empty() { Addresses::default() } else { alike::list(addresses) };
        Self {
            domain: proven.domain.key,
            certificate: certificate.clone(),
            role: proven.role,
            expires: proven.expires,
            addresses,
        }
    }

    fn record(&self) -> ForeignRecord {
        ForeignRecord { certificate: self.certificate.clone(), addresses: self.addresses.to_vec() }
    }
}

/// What the credentials of another domain's node have changed.
pub(crate) enum NodeChange {
    /// The credentials weren't accepted.
    Refused,
    /// The node was known, but no longer has a role that this node deals with.
    Forgotten,
    /// The node is known with this certificate and these addresses.
    Unchanged,
    /// A partner's supernode is new, or has a new certificate or addresses.
    Supernode,
    /// A catalogue is new, or has a new certificate or addresses.
    Catalogue(Party),
}

impl Partners {
    /// Returns what a foreign node is to this node: a partner's supernode or a catalogue. Returns `None` if this node
    /// does not deal with it. Only supernodes deal with foreign nodes.
    pub(crate) fn realm(
        &self,
        own_domain: &OwnDomain,
        now: Time,
        node: &NodeId,
        foreign: &ForeignNode,
    ) -> Option<Realm> {
        if own_domain.role() != Role::Supernode || foreign.expires <= now {
            return None;
        }
        match foreign.role {
            Role::Supernode if self.get_live(&foreign.domain).is_some() => Some(Realm::Partner(foreign.domain)),
            Role::Catalogue if self.is_configured(node) => Some(Realm::Catalogue),
            Role::Supernode | Role::Catalogue | Role::Node => None,
        }
    }

    /// Returns whether a node is one of the catalogues in this node's configuration.
    pub(crate) fn is_configured(&self, node: &NodeId) -> bool {
        self.config.catalogues.iter().any(|catalogue| catalogue.node == *node)
    }

    /// Returns the partner of which a node is a supernode, according to the node's credentials, or to the partner's
    /// description if the node hasn't presented any.
    pub(crate) fn partner_of(&self, own_domain: &OwnDomain, node: &NodeId) -> Option<&Partner> {
        if own_domain.role() != Role::Supernode {
            return None;
        }
        match self.foreign.get(node) {
            Some(foreign) if foreign.role == Role::Supernode => self.get_live(&foreign.domain),
            Some(_) => None,
            None => self.live().map(|(_, partner)| partner).find(|partner| partner.lists(node)),
        }
    }

    /// Returns whether another domain's node may know this node's addresses.
    pub(crate) fn may_know_addresses(&self, own_domain: &OwnDomain, node: &NodeId) -> bool {
        own_domain.role() == Role::Supernode
            && (self.is_configured(node) || self.partner_of(own_domain, node).is_some())
    }

    pub(crate) fn update_visitor(
        &mut self,
        now: Time,
        from: NodeId,
        credentials: &Credentials,
        descriptor: Option<&Signed<Descriptor>>,
    ) {
        self.visitors.update(now, from, credentials, descriptor, self.config.visitors);
    }

    pub(crate) fn forget_visitor(&mut self, node: &NodeId) {
        self.visitors.forget(node);
    }

    /// Applies a partner's issuer list and description from a HELLO.
    ///
    /// Returns the sender's identity if its certificate is valid, and whether the partner's record has changed.
    pub(crate) fn learn_partner(
        &mut self,
        env: &mut Env,
        now: Time,
        from: &NodeId,
        domain: &DomainKey,
        hello: &Hello,
    ) -> (Option<membership::Member>, bool) {
        let Some(credentials) = &hello.credentials else { return (None, false) };
        let Some(partner) = self.by_domain.get_mut(domain) else { return (None, false) };
        let trust = &mut partner.trust;

        // Each change is stored and sent to the whole domain. If the partner makes too many, ignore this one, and greet
        // the sender again later to catch up.
        let is_known = credentials.list == *trust.list()
            && hello.descriptor.as_ref().is_none_or(|descriptor| trust.descriptor() == Some(descriptor));
        if !is_known && let Err(retry_after) = self.news.check(now, domain, 1, MAX_PARTNER_CHANGES) {
            env.timers.set_later(Timer::Hello(*from), now, now + retry_after);
            return (trust.verify(&credentials.certificate, from, now).ok(), false);
        }

        // The list comes first, since the certificate may be from an issuer that only the new list names.
        let mut has_changed = false;
        if is_short(&credentials.list) {
            has_changed = trust.learn_list(&credentials.list, now);
        }
        let proven = trust.verify(&credentials.certificate, from, now).ok();
        if proven.is_some()
            && let Some(descriptor) = &hello.descriptor
        {
            has_changed |= learn_descriptor(trust, descriptor, now);
        }
        (proven, has_changed)
    }

    /// Notes whether a partner grants this domain access, according to the HELLO of one of its supernodes. Returns that
    /// partner, or `None` if the sender is no partner's supernode.
    pub(crate) fn note_access(&mut self, now: Time, from: &NodeId, hello: &Hello) -> Option<DomainKey> {
        let domain = self.foreign.get(from).filter(|foreign| foreign.role == Role::Supernode)?.domain;
        let partner = self.get_mut(&domain)?;
        partner.last_heard = Some(now);
        if let Some(access) = hello.access {
            partner.grants_access = Some(access == Access::Granted);
        }
        Some(domain)
    }

    /// Records the time of a message from a partner's node. The agent calls this for every such message.
    pub(crate) fn record_contact(&mut self, now: Time, node: &NodeId) {
        if let Some(foreign) = self.foreign.get(node)
            && let Some(partner) = self.by_domain.get_mut(&foreign.domain)
        {
            partner.last_heard = Some(now);
        }
    }

    /// Stores a foreign node that has presented verified credentials, if this node deals with it.
    pub(crate) fn add_node(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        peers: &mut Peers,
        own_domain: &OwnDomain,
        node: NodeId,
        mut presented: ForeignNode,
    ) -> NodeChange {
        let domain = presented.domain;
        let is_revoked = self.get(&domain).is_some_and(|partner| partner.trust.is_revoked(&node));
        if is_revoked || own_domain.is_live(cx.now, &node) {
            return NodeChange::Refused;
        }
        if self.realm(own_domain, cx.now, &node, &presented).is_none() {
            // A known node may have a newer certificate with another role, which replaces the role that it had.
            if self.foreign.get(&node).is_some_and(|known| known.expires < presented.expires) {
                self.forget_foreign(cx, env, peers, &node);
                return NodeChange::Forgotten;
            }
            return NodeChange::Refused;
        }
        if !self.foreign.contains_key(&node) && !self.make_room_for_foreign(cx, env, peers, &domain) {
            return NodeChange::Refused;
        }

        // Keep the known addresses and certificate, unless the node has presented newer ones.
        if let Some(known) = self.foreign.get(&node) {
            if presented.addresses.is_empty() {
                presented.addresses = Arc::clone(&known.addresses);
            }
            // Of two certificates, the one that expires later is newer.
            if known.domain == domain && known.expires >= presented.expires {
                presented.certificate = known.certificate.clone();
                presented.role = known.role;
                presented.expires = known.expires;
            }
        }

        let change = if self.foreign.get(&node).is_some_and(|known| known.record() == presented.record()) {
            NodeChange::Unchanged
        } else if presented.role == Role::Supernode {
            cx.emit(Effect::Keep(record::foreign(&node, Some(&presented.record()))));
            NodeChange::Supernode
        } else {
            NodeChange::Catalogue(Party { node, addresses: presented.addresses.to_vec() })
        };
        env.timers.set(Timer::ForeignEnds(node), presented.expires);
        self.foreign.insert(node, presented);
        change
    }

    /// Makes space for another node of a domain, if necessary by forgetting its disconnected node whose certificate
    /// expires first. Returns `false` if there is no space, because all its known nodes are connected.
    fn make_room_for_foreign(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        peers: &mut Peers,
        domain: &DomainKey,
    ) -> bool {
        if self.nodes_of(domain).count() < MAX_SUPERNODES {
            return true;
        }
        let disconnected = self.nodes_of(domain).filter(|(node, _)| !peers.is_connected(node));
        let Some((&node, _)) = disconnected.min_by_key(|(node, foreign)| (foreign.expires, **node)) else {
            return false;
        };

        self.foreign.remove(&node);
        peers.release(&node);
        env.timers.cancel(&Timer::ForeignEnds(node));
        cx.emit(Effect::Keep(record::foreign(&node, None)));
        true
    }

    /// Verifies the known nodes of another domain again, after its issuer list, description or state has changed.
    pub(crate) fn reverify_foreign(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        peers: &mut Peers,
        own_domain: &OwnDomain,
        domain: &DomainKey,
    ) {
        let nodes: Vec<NodeId> = self.nodes_of(domain).map(|(node, _)| *node).collect();
        for node in nodes {
            if !self.is_valid_foreign(own_domain, cx.now, &node) {
                self.forget_foreign(cx, env, peers, &node);
            }
        }
    }

    /// Returns whether this node still deals with a known foreign node, given what it now knows of that node's domain.
    pub(crate) fn is_valid_foreign(&self, own_domain: &OwnDomain, now: Time, node: &NodeId) -> bool {
        let Some(foreign) = self.foreign.get(node) else { return false };
        let is_certified = match self.get_live(&foreign.domain) {
            Some(partner) => {
                let trust = &partner.trust;
                !trust.is_revoked(node) && trust.verify(&foreign.certificate, node, now).is_ok()
            }
            None => true,
        };
        is_certified && !own_domain.is_blocked(node) && self.realm(own_domain, now, node, foreign).is_some()
    }

    pub(crate) fn forget_foreign(&mut self, cx: &mut Context<'_>, env: &mut Env, peers: &mut Peers, node: &NodeId) {
        let Some(foreign) = self.foreign.remove(node) else { return };
        if foreign.role == Role::Supernode {
            cx.emit(Effect::Keep(record::foreign(node, None)));
        }
        peers.release(node);
        env.timers.cancel(&Timer::ForeignEnds(*node));

        // The node doesn't count as removed, because only its own domain can remove it. It may present new credentials.
        peers.announce_gone(cx, *node, false);
    }

    /// Verifies the stored nodes of other domains at the start.
    pub(super) fn resume_foreign(&mut self, cx: &mut Context<'_>, env: &mut Env, own_domain: &OwnDomain) {
        let nodes: Vec<NodeId> = self.foreign.keys().copied().collect();
        for node in nodes {
            if self.is_valid_foreign(own_domain, cx.now, &node) {
                if let Some(foreign) = self.foreign.get(&node) {
                    env.timers.set(Timer::ForeignEnds(node), foreign.expires);
                }
            } else {
                self.foreign.remove(&node);
                cx.emit(Effect::Keep(record::foreign(&node, None)));
            }
        }
    }

    pub(super) fn restore_foreign(
        &mut self,
        node: NodeId,
        stored: ForeignRecord,
    ) -> Result<(), rear_proto::RecordError> {
        let ForeignRecord { certificate, addresses } = stored;
        let table = rear_proto::Table::Partners;
        let claimed = certificate.claimed().ok_or_else(|| record::damaged(table, "its certificate cannot be read"))?;
        let Certificate { domain, role, expires, .. } = *claimed;
        let addresses = alike::list(addresses);
        self.foreign.insert(node, ForeignNode { domain, certificate, role, expires, addresses });
        Ok(())
    }

    /// Returns the known nodes of another domain.
    pub(crate) fn nodes_of(&self, domain: &DomainKey) -> impl Iterator<Item = (&NodeId, &ForeignNode)> {
        self.foreign.iter().filter(move |(_, foreign)| foreign.domain == *domain)
    }

    /// Returns the connected nodes of another domain.
    pub(crate) fn connected_nodes_of(
        &self,
        peers: &Peers,
        domain: &DomainKey,
    ) -> impl Iterator<Item = (&NodeId, &ForeignNode)> {
        self.nodes_of(domain).filter(|(node, _)| peers.is_connected(node))
    }

    /// Returns a partner's supernodes, with the addresses that they report and the addresses in the partner's
    /// description.
    pub(crate) fn supernodes_of(&self, own_domain: &OwnDomain, domain: &DomainKey, partner: &Partner) -> Vec<Party> {
        let mut supernodes = std::collections::BTreeMap::new();
        if let Some(descriptor) = partner.trust.described() {
            for party in &descriptor.supernodes {
                let is_excluded = partner.trust.is_revoked(&party.node) || own_domain.is_blocked(&party.node);
                if !is_excluded && !self.belongs_elsewhere(own_domain, domain, &party.node) {
                    supernodes.insert(party.node, limit_addresses(party.addresses.clone()));
                }
            }
        }

        for (node, foreign) in self.nodes_of(domain) {
            if foreign.role == Role::Supernode {
                let addresses = supernodes.entry(*node).or_default();
                // The addresses that the supernode reports itself come first, because they are usually newer.
                let described = std::mem::replace(addresses, foreign.addresses.to_vec());
                addresses.extend(described.into_iter().filter(|address| !foreign.addresses.contains(address)));
                addresses.truncate(MAX_ADDRESSES);
            }
        }
        supernodes.into_iter().map(|(node, addresses)| Party { node, addresses }).collect()
    }

    /// Returns whether a node is known to belong to another domain than the given one. A domain may list any node as
    /// its supernode, but must not be able to change the known addresses of other domains' nodes in that way.
    fn belongs_elsewhere(&self, own_domain: &OwnDomain, domain: &DomainKey, node: &NodeId) -> bool {
        *node == self.me
            || own_domain.members().contains(node)
            || self.foreign.get(node).is_some_and(|foreign| foreign.domain != *domain)
            || own_domain.trust().is_some_and(|trust| trust.lists_supernode(node))
    }

    pub(crate) fn connected_supernodes_of(&self, peers: &Peers, domain: &DomainKey) -> impl Iterator<Item = NodeId> {
        self.connected_nodes_of(peers, domain)
            .filter(|(_, foreign)| foreign.role == Role::Supernode)
            .map(|(node, _)| *node)
    }

    /// Verifies that a node is a supernode of another domain, under the newest issuer list and description among the
    /// known and the presented ones. If it is, returns the trust that results from them, without storing it.
    pub(crate) fn verify_supernode(
        &self,
        now: Time,
        node: &NodeId,
        domain: &DomainKey,
        credentials: &Credentials,
        descriptor: Option<&Signed<Descriptor>>,
    ) -> Option<DomainTrust> {
        if !is_short(&credentials.list) {
            return None;
        }

        // Start from what is known of the domain, so that a removed node can't get in with outdated credentials.
        let mut trust = match self.get(domain) {
            Some(partner) => partner.trust.clone(),
            None => DomainTrust::new(&credentials.list)?,
        };
        trust.learn_list(&credentials.list, now);
        let proven = trust.verify(&credentials.certificate, node, now).ok()?;
        if let Some(descriptor) = descriptor {
            learn_descriptor(&mut trust, descriptor, now);
        }

        if trust.domain().key != *domain || proven.role != Role::Supernode || trust.is_revoked(node) {
            return None;
        }
        Some(trust)
    }
}
