//! Introduces the members of a pool to each other, so that each pair of them can become partners.
//!
//! A member's *sponsor* is the domain that proposed its admission. In its STATEMENTs, a sponsor tells the member about
//! the supernodes of the other members, and the others about the supernodes of that member.

use std::collections::BTreeMap;

use kernel::{DomainKey, FederationId, Reach, planted::Bug};
use rear_proto::{
    Extensions,
    extensions::{Extended as _, statement::POOL_MEMBERS},
    flavour::Party,
    limits::MAX_EXTENSION,
    wire::codec,
};

use super::Federations;
use crate::{
    governance::Membership,
    interconnect::Interconnect,
    membership::OwnDomain,
    partners::Partners,
    peers::{Peers, limit_addresses},
};

/// The space for members in the extension [`POOL_MEMBERS`]: its maximum size, less room for the length of the list.
const MAX_BYTES: usize = 4 * MAX_EXTENSION - 8;

/// Maximum number of supernodes to introduce of one member. If it has more, connected ones are preferred.
const MAX_SUPERNODES: usize = 3;

impl Federations {
    /// Adds the supernodes of the members that this domain introduces to the partner `to` to the extensions of a
    /// statement.
    pub(crate) fn introduce_pool_members(
        &self,
        peers: &Peers,
        own_domain: &OwnDomain,
        partners: &Partners,
        to: &DomainKey,
        extensions: &mut Extensions,
    ) {
        let Some(me) = self.domain else { return };
        if !self.is_pool_member(to) {
            return;
        }

        let mut members = Vec::new();
        for (key, partner) in partners.live() {
            if !self.own_pools().any(|(_, pool)| introduces(pool, &me, to, key)) {
                continue;
            }
            let mut supernodes = partners.supernodes_of(own_domain, key, partner);
            if supernodes.len() > MAX_SUPERNODES {
                supernodes.sort_by_key(|party| !peers.is_connected(&party.node));
            }
            members.extend(supernodes.into_iter().take(MAX_SUPERNODES).map(|party| (*key, party)));
        }
        if members.is_empty() {
            return;
        }

        let bytes_per_entry = MAX_BYTES / members.len();
        for entry in &mut members {
            shrink_to_fit(entry, bytes_per_entry);
        }
        POOL_MEMBERS.write(extensions, &members);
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
        for (sponsor, link) in interconnect.links() {
            let Some(statement) = link.partner_statement() else { continue };
            for (key, party) in statement.get(POOL_MEMBERS).unwrap_or_default() {
                let is_unmet = partners.get(&key).is_none() && party.node != own_domain.me();
                if is_unmet && self.own_pools().any(|(_, pool)| introduces(pool, sponsor, &me, &key)) {
                    let supernodes = unmet.entry(key).or_default();
                    supernodes.push(Party { addresses: limit_addresses(party.addresses), ..party });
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
            let manages_members = pool.members.keys().any(|member| interconnect.link(member).is_some());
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

/// Drops addresses from an entry of [`POOL_MEMBERS`] until it fits into `max_bytes` or has none left. The addresses
/// with the widest reach are dropped last.
fn shrink_to_fit(entry: &mut (DomainKey, Party), max_bytes: usize) {
    let (_, supernode) = entry;
    supernode.addresses.sort_by_key(|address| std::cmp::Reverse(Reach::of_address(address)));
    while codec::size(entry) > max_bytes {
        let (_, supernode) = entry;
        if supernode.addresses.pop().is_none() {
            break;
        }
    }
}
