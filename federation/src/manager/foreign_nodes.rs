//! Nodes of other domains: partners' supernodes and catalogues, which this supernode deals with, and visitors at a
//! catalogue. The partner's newest known issuer list and description determine its valid nodes.

use std::sync::Arc;

use kernel::{DomainKey, NodeId, Time};
use rear_proto::{
    Signed,
    extensions::{
        Extended as _,
        hello::{GRANTS_ACCESS, LAST_RECEIVED, RUN},
    },
    flavour::Party,
    limits::{MAX_ADDRESSES, MAX_SUPERNODES},
    local::{Caller, Realm},
    membership::{self, Certificate, Role},
    message::Hello,
    signed::alike,
};

use super::{Manager, peer::limit_addresses};
use crate::{
    member_table::Addresses,
    messages::{Context, Effect, PartnerView},
    partners::{self, Partner},
    record::{self, ForeignRecord},
    timers::Timer,
};

/// Value of [`GRANTS_ACCESS`] for a domain that is no longer a partner.
const HAS_ENDED: u8 = 2;

/// Maximum number of changes to a partner's issuer list or description within `rate_window`. A domain that signs a new
/// description each second needs as many. Each takes up to 200 KiB in the ledger and in a message to every member.
pub(super) const MAX_PARTNER_CHANGES: u32 = 20;

/// A node of another domain with verified credentials.
#[derive(Debug, Clone)]
pub(super) struct ForeignNode {
    pub(super) domain: DomainKey,
    pub(super) certificate: Signed<Certificate>,
    pub(super) role: Role,
    pub(super) expires: Time,
    pub(super) addresses: Addresses,
}

impl ForeignNode {
    fn record(&self) -> ForeignRecord {
        ForeignRecord { certificate: self.certificate.clone(), addresses: self.addresses.to_vec() }
    }
}

impl Manager {
    /// Returns a node's identity as a caller, and its role in its domain.
    pub(crate) fn caller(&self, now: Time, node: &NodeId) -> (Caller, Role) {
        if let Some(member) = self.members.get(node).filter(|_| self.is_live(now, node)) {
            return (Caller::Member(member.role()), member.role());
        }
        match self.foreign.get(node).and_then(|foreign| Some((foreign, self.realm(now, node, foreign)?))) {
            Some((foreign, Realm::Partner(domain))) => {
                let on = self.partners.get(&domain).is_some_and(Partner::is_on) && self.business_ban(&domain).is_none();
                return (Caller::Partner { domain, on }, foreign.role);
            }
            Some((foreign, Realm::Catalogue)) => {
                return (Caller::Visitor { domain: foreign.domain }, foreign.role);
            }
            Some((_, Realm::Own)) | None => {}
        }
        match self.visitors.get(node).filter(|visitor| visitor.until > now) {
            Some(visitor) => (Caller::Visitor { domain: visitor.domain }, visitor.role),
            None => (Caller::Stranger, Role::Node),
        }
    }

    /// Returns the realm of another domain's node; `None` if this node does not deal with it.
    pub(super) fn realm(&self, now: Time, node: &NodeId, foreign: &ForeignNode) -> Option<Realm> {
        if self.role != Role::Supernode || foreign.expires <= now {
            return None;
        }
        match foreign.role {
            Role::Supernode => self.partners.get_live(&foreign.domain).map(|_| Realm::Partner(foreign.domain)),
            Role::Catalogue => self.is_configured(node).then_some(Realm::Catalogue),
            Role::Node => None,
        }
    }

    fn is_configured(&self, node: &NodeId) -> bool {
        self.config.catalogues.iter().any(|catalogue| catalogue.node == *node)
    }

    /// Returns the partner that a node is a supernode of, by the node's credentials or the partner's description.
    fn partner_of(&self, node: &NodeId) -> Option<&Partner> {
        if self.role != Role::Supernode {
            return None;
        }
        match self.foreign.get(node) {
            Some(foreign) => self.partners.get_live(&foreign.domain).filter(|_| foreign.role == Role::Supernode),
            None => self.partners.live().map(|(_, partner)| partner).find(|partner| partner.lists(node)),
        }
    }

    /// Returns whether another domain's node may know this node's addresses.
    pub(super) fn may_know_addresses(&self, node: &NodeId) -> bool {
        self.role == Role::Supernode && (self.is_configured(node) || self.partner_of(node).is_some())
    }

    /// Adds the extensions for another domain's node to a HELLO.
    pub(super) fn add_foreign_extensions(&self, to: &NodeId, hello: &mut Hello) {
        if self.may_know_addresses(to) || self.visitors.get(to).is_some() {
            hello.set(RUN, &self.run);
        }
        if let Some(partner) = self.partner_of(to) {
            let domain = partner.trust.domain().key;
            hello.set(GRANTS_ACCESS, &u8::from(partner.is_on() && self.business_ban(&domain).is_none()));
            if let Some(link) = self.interconnect().link(&domain) {
                hello.set(LAST_RECEIVED, &link.partner_epoch());
            }
        } else if self.role == Role::Supernode
            && self.partners.iter().any(|(_, partner)| !partner.is_live() && partner.lists(to))
        {
            hello.set(GRANTS_ACCESS, &HAS_ENDED);
        }
    }

    /// Handles the HELLO of a node that is not a member.
    pub(super) fn handle_foreign_hello(&mut self, cx: &mut Context<'_>, from: NodeId, hello: &Hello) {
        let Some(credentials) = &hello.credentials else { return };
        let Some(domain) = credentials.list.claimed().map(|list| list.domain.key) else { return };
        let is_own = self.trust.as_ref().is_some_and(|trust| trust.domain().key == domain);
        if is_own || self.is_blocked(&from) || from == self.me {
            return;
        }
        match self.role {
            Role::Node => {}
            Role::Catalogue => {
                // Visitors are removed when they disconnect, so only connected nodes are added.
                if self.peers.contains_key(&from) {
                    let descriptor = hello.descriptor.as_ref();
                    self.visitors.update(cx.now, from, credentials, descriptor, self.config.visitors);
                }
            }
            Role::Supernode => {
                let proven = if self.partners.get_live(&domain).is_some() {
                    self.learn_partner(cx, &from, &domain, hello)
                } else if self.is_configured(&from) {
                    credentials.verify(&domain, &from, cx.now).ok()
                } else {
                    None
                };
                if let Some(proven) = proven {
                    let addresses = limit_addresses(hello.addresses.clone());
                    self.admit_foreign(cx, from, &credentials.certificate, &proven, addresses);
                    self.apply_partner_report(cx, &from, hello);
                }
            }
        }
    }

    /// Applies a partner's issuer list and description from a HELLO. Returns the sender's verified identity.
    fn learn_partner(
        &mut self,
        cx: &mut Context<'_>,
        from: &NodeId,
        domain: &DomainKey,
        hello: &Hello,
    ) -> Option<membership::Member> {
        let now = cx.now;
        let credentials = hello.credentials.as_ref()?;
        let trust = &mut self.partners.get_mut(domain)?.trust;
        let is_known = credentials.list == *trust.list()
            && hello.descriptor.as_ref().is_none_or(|descriptor| trust.descriptor() == Some(descriptor));
        // Each change is stored and sent to the whole domain. A partner with too many is asked again later.
        if !is_known && let Err(after) = self.news.check(now, domain, 1, MAX_PARTNER_CHANGES) {
            self.timers.set_later(Timer::Hello(*from), now, now + after);
            return trust.verify(&credentials.certificate, from, now).ok();
        }
        let mut is_news = partners::is_short(&credentials.list) && trust.learn_list(&credentials.list, now);
        let proven = trust.verify(&credentials.certificate, from, now).ok();
        if let (Some(_), Some(descriptor)) = (&proven, &hello.descriptor) {
            is_news |= partners::learn_descriptor(trust, descriptor, now);
        }
        if is_news {
            self.partner_changed(cx, *domain);
        }
        proven
    }

    /// Applies the report of a partner's supernode on the partnership.
    fn apply_partner_report(&mut self, cx: &mut Context<'_>, from: &NodeId, hello: &Hello) {
        let Some(foreign) = self.foreign.get(from).filter(|foreign| foreign.role == Role::Supernode) else { return };
        let Some(partner) = self.partners.get_mut(&foreign.domain) else { return };
        partner.last_heard = Some(cx.now);
        match hello.get(GRANTS_ACCESS) {
            Some(1) => partner.grants_access = Some(true),
            Some(0 | HAS_ENDED) => partner.grants_access = Some(false),
            Some(_) | None => {}
        }
        let domain = foreign.domain;
        if hello.get(GRANTS_ACCESS) == Some(HAS_ENDED) {
            self.partner_left(cx, domain);
        } else if let Some(number) = hello.get(LAST_RECEIVED) {
            self.statement_received(cx, domain, number);
        }
        self.sync_with(cx, *from);
        self.signer_connected(cx.now, from);
    }

    /// Records the time of a message from a partner; the agent calls this for each of them.
    pub fn record_contact(&mut self, now: Time, node: &NodeId) {
        if let Some(foreign) = self.foreign.get(node)
            && let Some(partner) = self.partners.get_mut(&foreign.domain)
        {
            partner.last_heard = Some(now);
        }
    }

    /// Admits another domain's node, whose credentials the caller has verified.
    pub(super) fn admit_foreign(
        &mut self,
        cx: &mut Context<'_>,
        node: NodeId,
        certificate: &Signed<Certificate>,
        proven: &membership::Member,
        addresses: Vec<String>,
    ) {
        let domain = proven.domain.key;
        let is_revoked = self.partners.get(&domain).is_some_and(|partner| partner.trust.is_revoked(&node));
        let mut presented = ForeignNode {
            domain,
            certificate: certificate.clone(),
            role: proven.role,
            expires: proven.expires,
            addresses: Addresses::default(),
        };
        if is_revoked || self.is_live(cx.now, &node) {
            return;
        }
        if self.realm(cx.now, &node, &presented).is_none() {
            // Its newer certificate may give it another role.
            if self.foreign.get(&node).is_some_and(|known| known.expires < presented.expires) {
                self.forget_foreign(cx, &node);
                self.announce(cx);
            }
            return;
        }
        if !self.foreign.contains_key(&node) && !self.make_room_for_foreign(cx, &domain) {
            return;
        }
        if let Some(known) = self.foreign.get(&node) {
            presented.addresses = Arc::clone(&known.addresses);
            // Of two certificates, the one that expires later is newer.
            if known.domain == domain && known.expires >= presented.expires {
                presented.certificate = known.certificate.clone();
                (presented.role, presented.expires) = (known.role, known.expires);
            }
        }
        if !addresses.is_empty() {
            presented.addresses = alike::list(addresses);
        }
        let before = self.foreign.get(&node);
        let is_new = before.is_none_or(|known| known.record() != presented.record());
        let (is_partner, expires) = (presented.role == Role::Supernode, presented.expires);
        let party = Party { node, addresses: presented.addresses.to_vec() };
        if is_new && is_partner {
            cx.emit(Effect::Keep(record::foreign(&node, Some(&presented.record()))));
        }
        self.foreign.insert(node, presented);
        self.timers.set(Timer::ForeignEnds(node), expires);
        self.announce_peer(cx, node);
        if !is_new {
            return;
        }
        if is_partner {
            self.announce(cx);
            self.keep_partner(cx, &domain);
            self.pools_changed(cx.now);
        } else {
            self.keep_connected(cx, party);
        }
    }

    /// Makes space for another supernode of a partner; `false` if all known ones are connected.
    fn make_room_for_foreign(&mut self, cx: &mut Context<'_>, domain: &DomainKey) -> bool {
        let known = || self.nodes_of(domain);
        if known().count() < MAX_SUPERNODES {
            return true;
        }
        let disconnected = known().filter(|(node, _)| !self.peers.contains_key(node));
        let Some(node) = disconnected.min_by_key(|(node, foreign)| (foreign.expires, **node)).map(|(node, _)| *node)
        else {
            return false;
        };
        self.foreign.remove(&node);
        self.kept.remove(&node);
        self.timers.cancel(&Timer::ForeignEnds(node));
        cx.emit(Effect::Keep(record::foreign(&node, None)));
        true
    }

    /// Verifies the known nodes of another domain again, after its issuer list, description or state has changed.
    pub(super) fn reverify_foreign(&mut self, cx: &mut Context<'_>, domain: &DomainKey) {
        let nodes: Vec<NodeId> = self.nodes_of(domain).map(|(node, _)| *node).collect();
        for node in nodes {
            if !self.is_valid_foreign(cx.now, &node) {
                self.forget_foreign(cx, &node);
            }
        }
    }

    fn is_valid_foreign(&self, now: Time, node: &NodeId) -> bool {
        let Some(foreign) = self.foreign.get(node) else { return false };
        let is_certified = match self.partners.get_live(&foreign.domain) {
            Some(partner) => {
                let trust = &partner.trust;
                !trust.is_revoked(node) && trust.verify(&foreign.certificate, node, now).is_ok()
            }
            None => true,
        };
        is_certified && !self.is_blocked(node) && self.realm(now, node, foreign).is_some()
    }

    fn forget_foreign(&mut self, cx: &mut Context<'_>, node: &NodeId) {
        let Some(foreign) = self.foreign.remove(node) else { return };
        if foreign.role == Role::Supernode {
            cx.emit(Effect::Keep(record::foreign(node, None)));
        }
        self.kept.remove(node);
        self.timers.cancel(&Timer::ForeignEnds(*node));
        if let Some(peer) = self.peers.get_mut(node) {
            peer.announced = None;
        }
        // Only its own domain can remove a node permanently; here it may present new credentials.
        cx.emit(Effect::MemberGone { node: *node, removed: false });
    }

    /// Handles an expired certificate of another domain's node, which may have a new one.
    pub(super) fn foreign_ends(&mut self, cx: &mut Context<'_>, node: NodeId) {
        if !self.is_valid_foreign(cx.now, &node) {
            self.forget_foreign(cx, &node);
            self.announce(cx);
            self.send_hello(cx, node);
        }
    }

    /// Verifies the stored nodes of other domains at the start.
    pub(super) fn resume_foreign(&mut self, cx: &mut Context<'_>) {
        let nodes: Vec<NodeId> = self.foreign.keys().copied().collect();
        for node in nodes {
            if self.is_valid_foreign(cx.now, &node) {
                if let Some(foreign) = self.foreign.get(&node) {
                    self.timers.set(Timer::ForeignEnds(node), foreign.expires);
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
    pub(super) fn nodes_of(&self, domain: &DomainKey) -> impl Iterator<Item = (&NodeId, &ForeignNode)> {
        self.foreign.iter().filter(move |(_, foreign)| foreign.domain == *domain)
    }

    /// Returns the connected nodes of another domain.
    pub(super) fn connected_nodes_of(&self, domain: &DomainKey) -> impl Iterator<Item = (&NodeId, &ForeignNode)> {
        self.nodes_of(domain).filter(|(node, _)| self.peers.contains_key(node))
    }

    /// Returns a partner's supernodes, with the addresses that they report and those in the partner's description.
    pub(super) fn supernodes_of(&self, domain: &DomainKey, partner: &Partner) -> Vec<Party> {
        let mut supernodes = std::collections::BTreeMap::new();
        for party in partner.trust.described().into_iter().flat_map(|descriptor| &descriptor.supernodes) {
            let is_out = partner.trust.is_revoked(&party.node) || self.is_blocked(&party.node);
            if !is_out && !self.belongs_elsewhere(domain, &party.node) {
                supernodes.insert(party.node, limit_addresses(party.addresses.clone()));
            }
        }
        for (node, foreign) in self.nodes_of(domain) {
            if foreign.role == Role::Supernode {
                let addresses = supernodes.entry(*node).or_default();
                // Addresses that it reports itself come first: usually they are newer.
                let described = std::mem::replace(addresses, foreign.addresses.to_vec());
                addresses.extend(described.into_iter().filter(|one| !foreign.addresses.contains(one)));
                addresses.truncate(MAX_ADDRESSES);
            }
        }
        supernodes.into_iter().map(|(node, addresses)| Party { node, addresses }).collect()
    }

    /// Returns whether a node does not belong to the given domain. A domain may list any node as its supernode, but
    /// must not change the known addresses of other domains' nodes.
    fn belongs_elsewhere(&self, domain: &DomainKey, node: &NodeId) -> bool {
        *node == self.me
            || self.members.contains(node)
            || self.foreign.get(node).is_some_and(|foreign| foreign.domain != *domain)
            || self.trust.as_ref().is_some_and(|trust| trust.lists_supernode(node))
    }

    /// Returns whether a node is a member, or another domain's node that this one deals with.
    pub fn knows(&self, now: Time, node: &NodeId) -> bool {
        let has_realm = |foreign: &ForeignNode| self.realm(now, node, foreign).is_some();
        self.is_live(now, node) || self.foreign.get(node).is_some_and(has_realm)
    }

    pub(super) fn partner_view(&self, domain: &DomainKey, partner: &Partner) -> PartnerView {
        PartnerView {
            name: partner.name.clone(),
            domain: partner.trust.domain().clone(),
            state: partner.state,
            grants_access: partner.grants_access,
            last_heard: partner.last_heard,
            supernodes: self
                .supernodes_of(domain, partner)
                .into_iter()
                .map(|party| {
                    let is_connected = self.is_announced(&party.node);
                    (party, is_connected)
                })
                .collect(),
            ban_reason: self.business_ban(domain),
        }
    }
}
