//! The members and the statute of a federation after a set of decisions.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{Digest, DomainKey, Time};
use rear_proto::{
    extensions::{Extended as _, rules},
    flavour::Domain,
    governance::{Ballot, Change, FederationRules, Policy, Proposal},
    limits::MAX_MEMBERS,
};

use super::{ABSENCE_PERIOD, GovernanceError, Network, absent_member};

/// Whether a federation is active.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FederationStatus {
    /// Active.
    Activated,
    /// Ended by its members, or because the last member has left.
    Dissolved,
}

/// A member of a federation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// The domain, with its name at that time.
    pub domain: Domain,
    /// Whether the domain proposed the federation.
    pub initiator: bool,
    /// The domain that proposed its admission.
    pub sponsor: DomainKey,
    /// The proposal that made it a member.
    pub joined_by: Digest,
    /// When that proposal was decided.
    pub joined_at: Time,
}

/// A former member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FormerMember {
    /// The proposal that ended its membership.
    pub by: Digest,
    /// When that proposal was decided.
    pub at: Time,
    /// Whether contracts with it end at once.
    pub at_once: bool,
}

/// The result of a set of decisions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Membership {
    /// The federation's name.
    pub name: String,
    /// The federation's purpose, for people.
    pub description: String,
    /// Whether the federation is active.
    pub standing: FederationStatus,
    /// The rules for its members.
    pub statute: FederationRules,
    /// Whether it was created as a pool. A change of the rules doesn't affect that.
    pub is_pool: bool,
    pub members: BTreeMap<DomainKey, Member>,
    pub former_members: BTreeMap<DomainKey, FormerMember>,
    /// By the proposal that created each.
    pub networks: BTreeMap<Digest, Network>,
    /// Number of decisions that passed. Like the epoch, it leaves out those on networks, which earlier versions lack.
    pub count: u64,
    /// Identifies this membership: a digest of the previous epoch and the last proposal that passed.
    pub epoch: Digest,
}

impl Membership {
    /// Returns the first membership of a new federation; `None` if the proposal has another purpose.
    pub(super) fn created(proposal: &Proposal, by: Digest, at: Time) -> Option<Self> {
        let Change::CreateFederation { name, description, statute, members } = &proposal.purpose else { return None };
        let member = |domain: &Domain| {
            let initiator = domain.key == proposal.initiator;
            (
                domain.key,
                Member { domain: domain.clone(), initiator, sponsor: proposal.initiator, joined_by: by, joined_at: at },
            )
        };
        Some(Self {
            name: name.clone(),
            description: description.clone(),
            standing: FederationStatus::Activated,
            statute: statute.clone(),
            is_pool: statute.has(rules::POOL),
            members: members.iter().map(member).collect(),
            former_members: BTreeMap::new(),
            networks: BTreeMap::new(),
            count: 1,
            epoch: linked(&Digest([0; 32]), &by),
        })
    }

    /// Returns the member that proposed the federation, unless it has left.
    pub fn founder(&self) -> Option<&Domain> {
        self.members.values().find(|member| member.initiator).map(|member| &member.domain)
    }

    /// Applies a decision that passed. If two concurrent decisions have the same effect, it is applied once. Decisions
    /// after the end of the federation have no effect.
    pub(super) fn apply_decision(&mut self, proposal: &Proposal, by: Digest, at: Time) {
        if !proposal.purpose.concerns_network() {
            self.count += 1;
            self.epoch = linked(&self.epoch, &by);
        }
        if self.standing == FederationStatus::Dissolved {
            return;
        }
        match &proposal.purpose {
            Change::CreateFederation { .. } => {}
            Change::AddMember { member } => {
                self.former_members.remove(&member.key);
                let joins = || Member {
                    domain: member.clone(),
                    initiator: false,
                    sponsor: proposal.initiator,
                    joined_by: by,
                    joined_at: at,
                };
                self.members.entry(member.key).or_insert_with(joins);
            }
            Change::RemoveMember { member, at_once } => {
                if self.members.remove(member).is_some() {
                    self.former_members.insert(*member, FormerMember { by, at, at_once: *at_once });
                }
                self.leave_networks(member, |_| true);
                if self.members.is_empty() {
                    self.standing = FederationStatus::Dissolved;
                }
            }
            Change::DissolveFederation => {
                self.standing = FederationStatus::Dissolved;
                // The voters knew of no network, but a concurrent decision may have created one.
                self.networks.clear();
            }
            Change::ChangePolicy { statute } => self.statute = statute.clone(),
            Change::CreateNetwork { name, members } => self.create_network(by, name, members, at),
            Change::DissolveNetwork { network } => drop(self.networks.remove(network)),
            Change::LeaveNetwork { network } => self.leave_networks(&proposal.initiator, |id| id == network),
        }
    }

    /// Returns the electorate and the policy for a proposal.
    ///
    /// A domain must agree to its own admission; it has no vote on its own removal, unless it is said to be absent; a domain that leaves decides alone.
    ///
    /// # Errors
    /// When this can't be proposed here, with the reason.
    pub fn ballot(&self, proposal: &Proposal) -> Result<Ballot, GovernanceError> {
        if self.standing == FederationStatus::Dissolved {
            return Err(GovernanceError::Dissolved);
        }
        if !self.members.contains_key(&proposal.initiator) {
            return Err(GovernanceError::NoMember(proposal.initiator));
        }
        let all: BTreeSet<DomainKey> = self.members.keys().copied().collect();
        let policy = self.statute.policy;
        let ballot = |electorate, consents| Ballot { policy, electorate, consents };
        match &proposal.purpose {
            Change::CreateFederation { .. } => Err(GovernanceError::OtherFederation),
            Change::AddMember { member } => {
                if all.contains(&member.key) {
                    return Err(GovernanceError::WrongMembership { domain: member.key, is_member: true });
                }
                if all.len() >= MAX_MEMBERS {
                    return Err(GovernanceError::Full);
                }
                let with = all.into_iter().chain([member.key]).collect();
                Ok(ballot(with, [member.key].into()))
            }
            Change::RemoveMember { member, at_once } => {
                if !all.contains(member) {
                    return Err(GovernanceError::WrongMembership { domain: *member, is_member: false });
                }
                if absent_member(proposal).is_some() {
                    let is_long_enough = proposal.ends.since(proposal.opened) >= ABSENCE_PERIOD;
                    if !self.is_pool || !is_long_enough || *at_once || *member == proposal.initiator {
                        return Err(GovernanceError::Absence);
                    }
                    return Ok(ballot(all, BTreeSet::new()));
                }
                if *member == proposal.initiator {
                    let alone = BTreeSet::from([*member]);
                    return Ok(ballot(alone.clone(), alone));
                }
                Ok(ballot(all.into_iter().filter(|domain| domain != member).collect(), BTreeSet::new()))
            }
            Change::DissolveFederation | Change::ChangePolicy { .. } => Ok(ballot(all, BTreeSet::new())),
            Change::CreateNetwork { name, members } => self.new_network_ballot(&proposal.initiator, name, members),
            Change::DissolveNetwork { network } => {
                Ok(ballot(self.network_of(&proposal.initiator, network)?.members.clone(), BTreeSet::new()))
            }
            Change::LeaveNetwork { network } => {
                self.network_of(&proposal.initiator, network)?;
                let alone = BTreeSet::from([proposal.initiator]);
                Ok(ballot(alone.clone(), alone))
            }
        }
    }
}

/// Returns the ballot on the creation of a federation: all its future members vote, and each must agree.
///
/// # Errors
/// When the proposal has another purpose, or its initiator is not among the members.
pub(super) fn creation_ballot(proposal: &Proposal) -> Result<Ballot, GovernanceError> {
    let Change::CreateFederation { members, .. } = &proposal.purpose else {
        return Err(GovernanceError::OtherFederation);
    };
    let all: BTreeSet<DomainKey> = members.iter().map(|domain| domain.key).collect();
    if !all.contains(&proposal.initiator) {
        return Err(GovernanceError::InitiatorNotMember);
    }
    Ok(Ballot { policy: Policy::All, electorate: all.clone(), consents: all })
}

fn linked(before: &Digest, decided: &Digest) -> Digest {
    Digest::derive("tombolo membership epoch 1", &[before.as_bytes(), decided.as_bytes()])
}
