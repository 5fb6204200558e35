//! HELLOs to and from *foreign* nodes, which are nodes of other domains, and the consequences for partners and relationships.

use kernel::{NodeId, Time};
use rear_proto::{
    Signed,
    membership::{self, Certificate, Role},
    message::{Access, Hello, Received},
};

use super::Manager;
use crate::{
    messages::Context,
    partners::{ForeignNode, NodeChange},
    peers::limit_addresses,
    view::view,
};

impl Manager {
    /// Adds the state of the partnership to a HELLO, if it is for a supernode of a current or former partner.
    pub(super) fn add_partner_report(&self, to: &NodeId, hello: &mut Hello) {
        if let Some(partner) = self.partners.partner_of(&self.own_domain, to) {
            let domain = partner.trust.domain().key;
            let grants_access = partner.is_on() && self.federations.business_ban(&self.partners, &domain).is_none();
            hello.access = Some(if grants_access { Access::Granted } else { Access::Denied });
            hello.received = self
                .interconnect()
                .relationship(&domain)
                .map(|relationship| Received { last: relationship.partner_epoch() });
        } else if self.own_domain.role() == Role::Supernode
            && self.partners.iter().any(|(_, partner)| !partner.is_live() && partner.lists(to))
        {
            // This is how the supernode of a removed partner learns that the partnership has ended.
            hello.access = Some(Access::Ended);
        }
    }

    /// Handles the HELLO of a node that is not a member.
    pub(super) fn handle_foreign_hello(&mut self, cx: &mut Context<'_>, from: NodeId, hello: &Hello) {
        let Some(credentials) = &hello.credentials else { return };
        let Some(domain) = credentials.list.claimed().map(|list| list.domain.key) else { return };
        let is_own = self.own_domain.trust().is_some_and(|trust| trust.domain().key == domain);
        if is_own || self.own_domain.is_blocked(&from) || from == self.me {
            return;
        }

        match self.own_domain.role() {
            Role::Node => {}
            Role::Catalogue => {
                // A visitor is forgotten when it disconnects, so don't add a node that has disconnected already.
                if self.peers.is_connected(&from) {
                    self.partners.update_visitor(cx.now, from, credentials, hello.descriptor.as_ref());
                }
            }
            Role::Supernode => {
                let proven = if self.partners.get_live(&domain).is_some() {
                    let (proven, is_news) = self.partners.learn_partner(&mut self.env, cx.now, &from, &domain, hello);
                    if is_news {
                        self.partner_changed(cx, domain);
                    }
                    proven
                } else if self.partners.is_configured(&from) {
                    // The configuration lists the node as a catalogue, whose domain needn't be a partner.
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

    /// Applies what a partner's supernode says about the partnership in its HELLO: whether this domain has access, and
    /// which of this domain's statements the partner has received last.
    fn apply_partner_report(&mut self, cx: &mut Context<'_>, from: &NodeId, hello: &Hello) {
        let Some(domain) = self.partners.note_access(cx.now, from, hello) else { return };
        if hello.access == Some(Access::Ended) {
            self.zones.partner_left(cx, &mut self.env, view!(self), domain);
        } else if let Some(received) = hello.received {
            self.zones.statement_received(cx, &mut self.env, view!(self), domain, received.last);
        }
        self.federations.sync_with(cx, &mut self.env, &self.peers, &self.own_domain, &self.partners, *from);
        self.receipts.signer_connected(&mut self.env, cx.now, from);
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
        let foreign = ForeignNode::new(certificate, proven, addresses);
        match self.partners.add_node(cx, &mut self.env, &mut self.peers, &self.own_domain, node, foreign) {
            NodeChange::Refused => {}
            NodeChange::Forgotten => self.zones.announce_partners(cx, view!(self)),
            NodeChange::Unchanged => self.announce_peer(cx, node),
            NodeChange::Supernode => {
                self.announce_peer(cx, node);
                self.zones.announce_partners(cx, view!(self));
                self.keep_partner(cx, &proven.domain.key);
                self.pools.schedule(&mut self.env, &self.federations, cx.now);
            }
            NodeChange::Catalogue(party) => {
                self.announce_peer(cx, node);
                self.keep_connected(cx, party);
            }
        }
    }

    /// Forgets a foreign node whose certificate has expired, and sends it HELLO in case it has a new certificate.
    pub(super) fn foreign_ends(&mut self, cx: &mut Context<'_>, node: NodeId) {
        if !self.partners.is_valid_foreign(&self.own_domain, cx.now, &node) {
            self.partners.forget_foreign(cx, &mut self.env, &mut self.peers, &node);
            self.zones.announce_partners(cx, view!(self));
            self.send_hello(cx, node);
        }
    }

    /// Returns whether a node is a member, or a foreign node that this node deals with.
    pub fn knows(&self, now: Time, node: &NodeId) -> bool {
        if self.own_domain.is_live(now, node) {
            return true;
        }
        let Some(foreign) = self.partners.foreign().get(node) else { return false };
        self.partners.realm(&self.own_domain, now, node, foreign).is_some()
    }
}
