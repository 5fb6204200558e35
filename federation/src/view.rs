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

/// Read-only access to the parts that know who is who, for those that build on several of them.
#[derive(Clone, Copy)]
pub(crate) struct DomainView<'a> {
    pub(crate) peers: &'a Peers,
    pub(crate) own_domain: &'a OwnDomain,
    pub(crate) partners: &'a Partners,
    pub(crate) federations: &'a Federations,
    pub(crate) replicas: &'a Replicas,
}

/// Creates a [`DomainView`] from the manager's fields. A method would borrow the whole manager, including the part that is
/// about to change.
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
    /// Returns a node's identity as a caller, and its role in its domain.
    pub(crate) fn caller(&self, now: Time, node: &NodeId) -> (Caller, Role) {
        if let Some(member) = self.own_domain.members().get(node).filter(|_| self.own_domain.is_live(now, node)) {
            return (Caller::Member(member.role()), member.role());
        }
        match self
            .partners
            .foreign()
            .get(node)
            .and_then(|foreign| Some((foreign, self.partners.realm(self.own_domain, now, node, foreign)?)))
        {
            Some((foreign, Realm::Partner(domain))) => {
                let on = self.partners.get(&domain).is_some_and(Partner::is_on)
                    && self.federations.business_ban(self.partners, &domain).is_none();
                return (Caller::Partner { domain, on }, foreign.role);
            }
            Some((foreign, Realm::Catalogue)) => {
                return (Caller::Visitor { domain: foreign.domain }, foreign.role);
            }
            Some((_, Realm::Own)) | None => {}
        }
        match self.partners.visitors().get(node).filter(|visitor| visitor.until > now) {
            Some(visitor) => (Caller::Visitor { domain: visitor.domain }, visitor.role),
            None => (Caller::Stranger, Role::Node),
        }
    }

    pub(crate) fn partner_view(&self, domain: &DomainKey, partner: &Partner) -> PartnerView {
        PartnerView {
            name: partner.name.clone(),
            domain: partner.trust.domain().clone(),
            state: partner.state,
            grants_access: partner.grants_access,
            last_heard: partner.last_heard,
            supernodes: self
                .partners
                .supernodes_of(self.own_domain, domain, partner)
                .into_iter()
                .map(|party| {
                    let is_connected = self.peers.is_announced(&party.node);
                    (party, is_connected)
                })
                .collect(),
            ban_reason: self.federations.business_ban(self.partners, domain),
        }
    }
}
