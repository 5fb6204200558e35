//! The members of a pool that this domain introduces to each other, and those that were introduced to it.

use std::collections::BTreeMap;

use kernel::{DomainKey, FederationId, Reach, planted::Mutation};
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

/// The size of [`POOL_MEMBERS`], less the length of the list.
const MAX_BYTES: usize = 4 * MAX_EXTENSION - 8;

/// The supernodes of one member that are introduced. Connected ones come first.
const MAX_SUPERNODES: usize = 3;

impl Federations {
    /// Adds the members that this domain introduces to a partner to the extensions of a statement.
    pub(crate) fn introduce_pool_members(
        &self,
        peers: &Peers,
        own_domain: &OwnDomain,
        partners: &Partners,
        to: &DomainKey,
        extensions: &mut Extensions,
    ) {
        let Some(me) = self.domain else { return };
        let is_introduced = |key: &DomainKey| self.own_pools().any(|(_, pool)| introduces(pool, &me, [to, key]));
        if !self.own_pools().any(|(_, pool)| pool.members.contains_key(to)) {
            return;
        }
        let mut members = Vec::new();
        for (key, partner) in partners.live().filter(|(key, _)| is_introduced(key)) {
            let mut supernodes = partners.supernodes_of(own_domain, key, partner);
            if supernodes.len() > MAX_SUPERNODES {
                supernodes.sort_by_key(|party| !peers.is_connected(&party.node));
            }
            members.extend(supernodes.into_iter().take(MAX_SUPERNODES).map(|party| (*key, party)));
        }
        let Some(room) = MAX_BYTES.checked_div(members.len()) else { return };
        for member in &mut members {
            member.1.addresses.sort_by_key(|address| std::cmp::Reverse(Reach::of_address(address)));
            while codec::size(member) > room && member.1.addresses.pop().is_some() {}
        }
        POOL_MEMBERS.write(extensions, &members);
    }

    /// Returns the supernodes of the members that sponsors have introduced, unless those are or were partners.
    pub(crate) fn unmet_members(
        &self,
        own_domain: &OwnDomain,
        interconnect: &Interconnect,
        partners: &Partners,
    ) -> BTreeMap<DomainKey, Vec<Party>> {
        let mut unmet = BTreeMap::<_, Vec<Party>>::new();
        let Some(me) = self.domain else { return unmet };
        for (by, link) in interconnect.links() {
            for (key, party) in link.partner_statement().and_then(|theirs| theirs.get(POOL_MEMBERS)).unwrap_or_default()
            {
                let is_unmet = partners.get(&key).is_none() && party.node != own_domain.me();
                if is_unmet && self.own_pools().any(|(_, pool)| introduces(pool, by, [&me, &key])) {
                    let supernodes = unmet.entry(key).or_default();
                    supernodes.push(Party { addresses: limit_addresses(party.addresses), ..party });
                    supernodes.truncate(2 * MAX_SUPERNODES);
                }
            }
        }
        unmet
    }

    /// Returns a pool of which a domain is a member, with the name that it has there. Of a domain's supernodes, only the one that
    /// manages the other members has the zones for the pool, so only that one may meet a new member.
    pub(crate) fn common_pool(
        &self,
        interconnect: &Interconnect,
        key: &DomainKey,
    ) -> Option<(FederationId, &Membership, &str)> {
        self.own_pools().find_map(|(id, pool)| {
            let is_mistaken = Mutation::ApproveFormer.is_active() && pool.former_members.contains_key(key);
            let name =
                pool.members.get(key).map(|member| member.domain.name.as_str()).or(is_mistaken.then_some("former"))?;
            pool.members.keys().any(|member| interconnect.link(member).is_some()).then_some((id, pool, name))
        })
    }
}

/// Returns whether a domain introduces two members to each other: it has proposed the admission of one of them.
fn introduces(pool: &Membership, by: &DomainKey, both: [&DomainKey; 2]) -> bool {
    let [one, other] = both.map(|key| pool.members.get(key).filter(|_| key != by));
    both[0] != both[1] && one.zip(other).is_some_and(|(one, other)| one.sponsor == *by || other.sponsor == *by)
}
