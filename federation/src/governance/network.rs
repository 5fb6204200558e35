//! The networks of a federation: their members after a set of decisions, and the ballots on them.

use std::collections::BTreeSet;

use kernel::{Digest, DomainKey, Time};
use rear_proto::{
    governance::{Ballot, Policy},
    limits::partner_name,
};

use super::{GovernanceError, Membership};
use crate::interconnect::local_name;

/// Maximum number of networks of one federation: its status lists all of them with their members.
pub(super) const MAX_NETWORKS: usize = 64;

/// A private set of names that some members of a federation share.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Network {
    /// Two networks have the same name only after concurrent decisions.
    pub name: String,
    /// Members of the federation; never empty.
    pub members: BTreeSet<DomainKey>,
    /// When its creation was decided.
    pub created_at: Time,
}

impl Membership {
    /// Returns the last part of the names that a member shares in networks: `alpha` in `trainer.alpha`.
    pub fn host_suffix(&self, member: &DomainKey) -> Option<String> {
        self.members.get(member).map(|member| local_name(&member.domain.name))
    }

    /// Adds a network, without the domains that a concurrent decision has removed from the federation.
    pub(super) fn create_network(&mut self, by: Digest, name: &str, members: &[DomainKey], at: Time) {
        let members: BTreeSet<_> = members.iter().filter(|it| self.members.contains_key(it)).copied().collect();
        if !members.is_empty() {
            self.networks.insert(by, Network { name: name.to_owned(), members, created_at: at });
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
        let mut suffixes = BTreeSet::new();
        for member in members {
            let outside = GovernanceError::WrongMembership { domain: *member, is_member: false };
            let suffix = self.host_suffix(member).ok_or(outside)?;
            if partner_name(&suffix).is_err() || !suffixes.insert(suffix.clone()) {
                return Err(GovernanceError::HostSuffix(suffix));
            }
        }
        let all: BTreeSet<DomainKey> = members.iter().copied().collect();
        Ok(Ballot { policy: Policy::All, electorate: all.clone(), consents: all })
    }

    /// Returns a network about which a domain may make proposals.
    pub(super) fn network_of(&self, member: &DomainKey, id: &Digest) -> Result<&Network, GovernanceError> {
        let network = self.networks.get(id).ok_or(GovernanceError::UnknownNetwork)?;
        if !network.members.contains(member) {
            return Err(GovernanceError::OutsideNetwork(network.name.clone()));
        }
        Ok(network)
    }
}
