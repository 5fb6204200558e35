//! A read-only view of the domains that this node knows: its own, its partners, and their federations.

use kernel::{DomainKey, NodeId, Time};
use rear_proto::{
    local::{Caller, Realm},
    membership::Role,
};

use crate::{
    federations::Federations,
    membership::OwnDomain,
    messages::PartnerView,
    partners::{Partner, Partners},
    peers::Peers,
    replicas::Replicas,
};

/// Read-only access to the parts that know the nodes and domains, for the parts that depend on several of them.
#[derive(Clone, Copy)]
pub(crate) struct DomainView<'a> {
    pub(crate) peers: &'a Peers,
    pub(crate) own_domain: &'a OwnDomain,
    pub(crate) partners: &'a Partners,
    pub(crate) federations: &'a Federations,
    pub(crate) replicas: &'a Replicas,
}

/// Creates a [`DomainView`] from the manager's fields. A method would borrow the whole manager, including the part that
/// is about to change.
macro_rules! view {
    ($manager:expr) => {
        $crate::view::DomainView {
            peers: &$manager.peers,
            own_domain: &$manager.own_domain,
            partners: &$manager.partners,
            federations: &$manager.federations,
            replicas: &$manager.replicas,
        }
    };
}

pub(crate) use view;

impl DomainView<'_> {
    /// Returns what kind of caller a node is, and the node's role in its own domain. A stranger counts as a plain node.
    pub(crate) fn caller(&self, now: Time, node: &NodeId) -> (Caller, Role) {
        if let Some(member) = self.own_domain.members().get(node)
            && self.own_domain.is_live(now, node)
        {
            return (Caller::Member(member.role()), member.role());
        }

        if let Some(foreign) = self.partners.foreign().get(node) {
            match self.partners.realm(self.own_domain, now, node, foreign) {
                Some(Realm::Partner(domain)) => {
                    let on = self.partners.get(&domain).is_some_and(Partner::is_on)
                        && self.federations.business_ban(self.partners, &domain).is_none();
                    return (Caller::Partner { domain, on }, foreign.role);
                }
                // A catalogue of another domain that this supernode uses counts as a visitor.
                Some(Realm::Catalogue) => return (Caller::Visitor { domain: foreign.domain }, foreign.role),
                Some(Realm::Own) | None => {}
            }
        }

        match self.partners.visitors().get(node) {
            Some(visitor) if visitor.until > now => (Caller::Visitor { domain: visitor.domain }, visitor.role),
            Some(_) | None => (Caller::Stranger, Role::Node),
        }
    }

    /// Returns a partner as it is shown to the operator.
    pub(crate) fn partner_view(&self, domain: &DomainKey, partner: &Partner) -> PartnerView {
        let mut supernodes = Vec::new();
        for party in self.partners.supernodes_of(self.own_domain, domain, partner) {
            let is_connected = self.peers.is_announced(&party.node);
            supernodes.push((party, is_connected));
        }

        PartnerView {
            name: partner.name.clone(),
            domain: partner.trust.domain().clone(),
            state: partner.state,
            grants_access: partner.grants_access,
            last_heard: partner.last_heard,
            supernodes,
            ban_reason: self.federations.business_ban(self.partners, domain),
        }
    }
}
