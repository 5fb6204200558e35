//! Introduces the members of a pool to each other, so that each pair of them can become partners.
//!
//! A member's *sponsor* is the domain that proposed its admission. In its STATEMENTs, a sponsor tells the member about
//! the supernodes of the other members, and the others about the supernodes of that member.

use std::collections::BTreeMap;

use kernel::{DomainKey, FederationId, Reach, planted::Bug};
use rear_proto::{flavour::Party, wire::codec};
use serde::Serialize;

use super::Federations;
use crate::{
    governance::Membership,
    interconnect::Interconnect,
    membership::OwnDomain,
    partners::Partners,
    peers::{Peers, limit_addresses},
};

/// The bytes that a list of introductions should take. In a longer list, each entry has fewer addresses.
const LIST_BYTES: usize = 32 << 10;

/// The bytes of an introduced supernode with a few addresses.
const SUPERNODE_BYTES: usize = 256;

/// Maximum number of supernodes to introduce of one member. Connected ones are preferred.
const MAX_SUPERNODES: usize = 3;

impl Federations {
    /// Returns the supernodes of the members that this domain introduces to the partner `to`.
    pub(crate) fn introduce_pool_members(
        &self,
        peers: &Peers,
        own_domain: &OwnDomain,
        partners: &Partners,
        to: &DomainKey,
    ) -> Vec<(DomainKey, Party)> {
        let Some(me) = self.domain.filter(|_| self.is_pool_member(to)) else { return Vec::new() };
        let is_introduced = |key| self.own_pools().any(|(_, pool)| introduces(pool, &me, to, key));
        let members: Vec<_> = partners.live().filter(|(key, _)| is_introduced(*key)).collect();
        let per_member = (LIST_BYTES / SUPERNODE_BYTES / members.len().max(1)).clamp(1, MAX_SUPERNODES);

        let mut introduced = Vec::new();
        for (key, partner) in members {
            let mut supernodes = partners.supernodes_of(own_domain, key, partner);
            if supernodes.len() > per_member {
                supernodes.sort_by_key(|party| !peers.is_connected(&party.node));
            }
            introduced.extend(supernodes.into_iter().take(per_member).map(|party| (*key, party)));
        }
        with_best_addresses(introduced)
    }

    /// Returns the supernodes of the members that sponsors have introduced to this domain, except for members that are
    /// or were its partners.
    pub(crate) fn unmet_members(
        &self,
        own_domain: &OwnDomain,
        interconnect: &Interconnect,
        partners: &Partners,
    ) -> BTreeMap<DomainKey, Vec<Party>> {
        let mut unmet = BTreeMap::<_, Vec<Party>>::new();
        let Some(me) = self.domain else { return unmet };
        for (sponsor, relationship) in interconnect.relationships() {
            let Some(statement) = relationship.partner_statement() else { continue };
            for (key, party) in statement.introductions.pool_members.iter().cloned() {
                let is_unmet = partners.get(&key).is_none() && party.node != own_domain.me();
                if is_unmet && self.own_pools().any(|(_, pool)| introduces(pool, sponsor, &me, &key)) {
                    let supernodes = unmet.entry(key).or_default();
                    supernodes.push(party);
                    supernodes.truncate(2 * MAX_SUPERNODES);
                }
            }
        }
        unmet
    }

    /// Returns one of this domain's pools of which the domain `key` is a member: its id, its membership, and the name
    /// that the domain has in it.
    ///
    /// Only pools whose other members this supernode manages count. Of a domain's supernodes, only that one has the
    /// zones for the pool, so only that one may meet a new member.
    pub(crate) fn common_pool(
        &self,
        interconnect: &Interconnect,
        key: &DomainKey,
    ) -> Option<(FederationId, &Membership, &str)> {
        for (id, pool) in self.own_pools() {
            let admits_former_member = Bug::ApproveFormer.is_active() && pool.former_members.contains_key(key);
            let name = match pool.members.get(key) {
                Some(member) => member.domain.name.as_str(),
                None if admits_former_member => "former",
                None => continue,
            };
            let manages_members = pool.members.keys().any(|member| interconnect.relationship(member).is_some());
            if manages_members {
                return Some((id, pool, name));
            }
        }
        None
    }
}

/// Returns whether `sponsor` introduces two other members to each other, which it does if it has proposed the admission
/// of either.
fn introduces(pool: &Membership, sponsor: &DomainKey, one: &DomainKey, other: &DomainKey) -> bool {
    if one == other || one == sponsor || other == sponsor {
        return false;
    }
    let Some(one) = pool.members.get(one) else { return false };
    let Some(other) = pool.members.get(other) else { return false };
    one.sponsor == *sponsor || other.sponsor == *sponsor
}

/// Drops addresses from a list of introductions until it fits into [`LIST_BYTES`]. Every entry stays, and keeps at least
/// its address with the widest reach.
pub(crate) fn with_best_addresses<D: Serialize>(mut list: Vec<(D, Party)>) -> Vec<(D, Party)> {
    let bytes_per_entry = LIST_BYTES / list.len().max(1);
    for (domain, supernode) in &mut list {
        supernode.addresses.sort_by_key(|address| std::cmp::Reverse(Reach::of_address(address)));
        supernode.addresses = limit_addresses(std::mem::take(&mut supernode.addresses));
        while supernode.addresses.len() > 1 && codec::size(&(&*domain, &*supernode)) > bytes_per_entry {
            supernode.addresses.pop();
        }
    }
    list
}

#[cfg(test)]
mod tests {
    use kernel::NodeId;
    use rear_proto::{limits::MAX_MEMBERS, wire::frame::MAX_REQUEST};

    use super::*;

    #[test]
    fn every_member_of_the_largest_pool_is_introduced_with_its_best_address() {
        let public = "/ip4/130.192.0.1/udp/7401/quic-v1".to_owned();
        let mut addresses = vec!["/ip4/10.0.0.1/udp/7401/quic-v1".to_owned(); 15];
        addresses.push(public.clone());
        let entry = (DomainKey([1; 32]), Party { node: NodeId([2; 32]), addresses });
        let list = with_best_addresses(vec![entry; MAX_MEMBERS]);
        assert_eq!(list.iter().filter(|(_, supernode)| supernode.addresses[0] == public).count(), MAX_MEMBERS);
        assert!(codec::size(&list) < MAX_REQUEST as usize / 4);
    }
}
