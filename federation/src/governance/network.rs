//! The networks of a federation: their members after a set of decisions, and the ballots on them.

use std::collections::BTreeSet;

use kernel::{Digest, DomainKey, Time};
use rear_proto::{
    governance::{Ballot, Policy},
    limits::partner_name,
};

use super::{GovernanceError, MAX_NETWORKS, Membership, Network};
use crate::interconnect::local_name;

impl Membership {
    /// Returns the last part of the names that a member shares in networks: `alpha` in `trainer.alpha`.
    pub fn host_suffix(&self, member: &DomainKey) -> Option<String> {
        self.members.get(member).map(|member| local_name(&member.domain.name))
    }

    /// Returns the network that a member means by this name, with its id: the oldest network of that name to which the
    /// member belongs.
    pub fn used_network(&self, member: &DomainKey, name: &str) -> Option<(&Digest, &Network)> {
        let named =
            self.networks.iter().filter(|(_, network)| network.name == name && network.members.contains(member));
        named.min_by_key(|(id, network)| (network.created_at, **id))
    }

    /// Adds a network, without the domains that a concurrent decision has removed from the federation.
    pub(super) fn create_network(&mut self, id: Digest, name: &str, members: &[DomainKey], at: Time) {
        let members: BTreeSet<_> = members.iter().filter(|member| self.members.contains_key(member)).copied().collect();
        if !members.is_empty() {
            self.networks.insert(id, Network { name: name.to_owned(), members, created_at: at });
        }
    }

    /// Removes a domain from the networks that `leaves` selects by id. A network ends with its last member.
    pub(super) fn leave_networks(&mut self, member: &DomainKey, leaves: impl Fn(&Digest) -> bool) {
        self.networks.retain(|id, network| {
            if leaves(id) {
                network.members.remove(member);
            }
            !network.members.is_empty()
        });
    }

    /// Returns the ballot on a new network: its future members vote, and each must agree.
    pub(super) fn new_network_ballot(
        &self,
        initiator: &DomainKey,
        name: &str,
        members: &[DomainKey],
    ) -> Result<Ballot, GovernanceError> {
        if !members.contains(initiator) {
            return Err(GovernanceError::OutsideNetwork(name.to_owned()));
        }
        if self.networks.values().any(|network| network.name == name) {
            return Err(GovernanceError::NetworkExists(name.to_owned()));
        }
        if self.networks.len() >= MAX_NETWORKS {
            return Err(GovernanceError::TooManyNetworks);
        }

        // Host names end with the name of a member, so these names must be valid and distinct.
        let mut suffixes = BTreeSet::new();
        for member in members {
            let Some(suffix) = self.host_suffix(member) else {
                return Err(GovernanceError::WrongMembership { domain: *member, is_member: false });
            };
            if partner_name(&suffix).is_err() || !suffixes.insert(suffix.clone()) {
                return Err(GovernanceError::HostSuffix(suffix));
            }
        }

        let all: BTreeSet<DomainKey> = members.iter().copied().collect();
        Ok(Ballot { policy: Policy::All, electorate: all.clone(), consents: all })
    }

    /// Returns a network, if `member` belongs to it and so may make proposals about it.
    pub(super) fn network_of(&self, member: &DomainKey, id: &Digest) -> Result<&Network, GovernanceError> {
        let network = self.networks.get(id).ok_or(GovernanceError::UnknownNetwork)?;
        if !network.members.contains(member) {
            return Err(GovernanceError::OutsideNetwork(network.name.clone()));
        }
        Ok(network)
    }
}

/// Returns the network that a domain means by this name in any of these federations, with that federation: the oldest
/// network of that name to which the domain belongs.
pub(super) fn oldest<'a>(
    federations: impl Iterator<Item = &'a Membership>,
    member: &DomainKey,
    name: &str,
) -> Option<(&'a Membership, &'a Network)> {
    let used = federations.filter_map(|federation| {
        let (id, network) = federation.used_network(member, name)?;
        Some((federation, id, network))
    });
    let (federation, _, network) = used.min_by_key(|(_, id, network)| (network.created_at, **id))?;
    Some((federation, network))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use kernel::Span;
    use rear_proto::governance::FederationRules;

    use super::*;
    use crate::governance::FederationStatus;

    const ME: DomainKey = DomainKey([1; 32]);
    const OTHER: DomainKey = DomainKey([2; 32]);

    /// Returns a federation whose networks are all named `lab`; each has an id, a member and a time.
    fn federation(networks: &[(u8, DomainKey, Time)]) -> Membership {
        let network = |&(id, member, created_at): &(u8, DomainKey, Time)| {
            (Digest([id; 32]), Network { name: "lab".to_owned(), members: [member].into(), created_at })
        };
        Membership {
            name: "islands".to_owned(),
            description: String::new(),
            standing: FederationStatus::Activated,
            is_pool: false,
            statute: FederationRules { policy: Policy::All, closed: false, least_term: Span::ZERO, pool: false },
            members: BTreeMap::new(),
            former_members: BTreeMap::new(),
            networks: networks.iter().map(network).collect(),
            count: 1,
            epoch: Digest([0; 32]),
        }
    }

    #[test]
    fn domain_uses_only_the_oldest_of_its_networks_with_one_name() {
        let one = federation(&[(1, ME, Time(40)), (2, ME, Time(30)), (3, OTHER, Time(10)), (4, ME, Time(50))]);
        let other = federation(&[(5, ME, Time(20))]);
        assert_eq!(one.used_network(&ME, "lab").map(|(id, _)| *id), Some(Digest([2; 32])));
        for all in [[&one, &other], [&other, &one]] {
            assert_eq!(oldest(all.into_iter(), &ME, "lab").map(|(_, network)| network.created_at), Some(Time(20)));
            assert_eq!(oldest(all.into_iter(), &ME, "ward"), None);
        }
    }
}
