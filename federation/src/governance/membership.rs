//! The members and the statute (the rules) of a federation after a set of decisions.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{Digest, DomainKey, Time};
use rear_proto::{
    flavour::Domain,
    governance::{Ballot, Change, FederationRules, Policy, Proposal},
    limits::MAX_MEMBERS,
};

use super::{ABSENCE_PERIOD, GovernanceError, absent_member};

/// A private set of host names that some members of a federation share.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Network {
    /// Two networks have the same name only after concurrent decisions.
    pub name: String,
    /// Members of the federation; never empty.
    pub members: BTreeSet<DomainKey>,
    /// When its creation was decided.
    pub created_at: Time,
}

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
    /// The domain, with the name that it had when it joined.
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
    /// The networks, each by the digest of the proposal that created it.
    pub networks: BTreeMap<Digest, Network>,
    /// The number of decisions that have passed. Like the epoch, it leaves out decisions on networks, which don't
    /// change the federation itself.
    pub count: u64,
    /// Identifies this membership: a digest of the previous epoch and the last proposal that passed.
    pub epoch: Digest,
}

impl Membership {
    /// Returns the first membership of a new federation, or `None` if the proposal doesn't create one.
    ///
    /// `digest` is the proposal's digest, and `at` the time of the decision.
    pub(super) fn created(proposal: &Proposal, digest: Digest, at: Time) -> Option<Self> {
        let Change::CreateFederation { name, description, statute, members } = &proposal.purpose else { return None };

        let mut first_members = BTreeMap::new();
        for domain in members {
            let member = Member {
                domain: domain.clone(),
                initiator: domain.key == proposal.initiator,
                sponsor: proposal.initiator,
                joined_by: digest,
                joined_at: at,
            };
            first_members.insert(domain.key, member);
        }

        Some(Self {
            name: name.clone(),
            description: description.clone(),
            standing: FederationStatus::Activated,
            statute: statute.clone(),
            is_pool: statute.pool,
            members: first_members,
            former_members: BTreeMap::new(),
            networks: BTreeMap::new(),
            count: 1,
            epoch: next_epoch(&Digest([0; 32]), &digest),
        })
    }

    /// Returns the member that proposed the federation, unless it has left.
    pub fn founder(&self) -> Option<&Domain> {
        self.members.values().find(|member| member.initiator).map(|member| &member.domain)
    }

    /// Applies a proposal that has passed. `digest` is the proposal's digest, and `at` the time of the decision.
    ///
    /// If two concurrent decisions make the same change, it is made only once. Decisions after the end of the
    /// federation have no effect.
    pub(super) fn apply_decision(&mut self, proposal: &Proposal, digest: Digest, at: Time) {
        if !proposal.purpose.concerns_network() {
            self.count += 1;
            self.epoch = next_epoch(&self.epoch, &digest);
        }
        if self.standing == FederationStatus::Dissolved {
            return;
        }

        match &proposal.purpose {
            Change::CreateFederation { .. } => {}
            Change::AddMember { member } => {
                self.former_members.remove(&member.key);
                self.members.entry(member.key).or_insert_with(|| Member {
                    domain: member.clone(),
                    initiator: false,
                    sponsor: proposal.initiator,
                    joined_by: digest,
                    joined_at: at,
                });
            }
            Change::RemoveMember { member, at_once } => {
                if self.members.remove(member).is_some() {
                    self.former_members.insert(*member, FormerMember { by: digest, at, at_once: *at_once });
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
            Change::CreateNetwork { name, members } => self.create_network(digest, name, members, at),
            Change::DissolveNetwork { network } => {
                self.networks.remove(network);
            }
            Change::LeaveNetwork { network } => self.leave_networks(&proposal.initiator, |id| id == network),
        }
    }

    /// Returns the electorate and the policy for a proposal.
    ///
    /// A domain must agree to its own admission. It has no vote on its own removal, unless it is said to be absent. A
    /// domain that wants to leave decides alone.
    ///
    /// # Errors
    /// When the change can't be proposed in this federation, with the reason.
    pub fn ballot(&self, proposal: &Proposal) -> Result<Ballot, GovernanceError> {
        if self.standing == FederationStatus::Dissolved {
            return Err(GovernanceError::Dissolved);
        }
        if !self.members.contains_key(&proposal.initiator) {
            return Err(GovernanceError::NoMember(proposal.initiator));
        }

        // By default, all members vote, and no particular member has to agree.
        let mut electorate: BTreeSet<DomainKey> = self.members.keys().copied().collect();
        let mut consents = BTreeSet::new();
        match &proposal.purpose {
            Change::CreateFederation { .. } => return Err(GovernanceError::OtherFederation),
            Change::AddMember { member } => {
                if self.members.contains_key(&member.key) {
                    return Err(GovernanceError::WrongMembership { domain: member.key, is_member: true });
                }
                if self.members.len() >= MAX_MEMBERS {
                    return Err(GovernanceError::Full);
                }
                electorate.insert(member.key);
                consents.insert(member.key);
            }
            Change::RemoveMember { member, at_once } => {
                if !self.members.contains_key(member) {
                    return Err(GovernanceError::WrongMembership { domain: *member, is_member: false });
                }
                let is_leaving = *member == proposal.initiator;
                if absent_member(proposal).is_some() {
                    // The member stays in the electorate, so that it can object.
                    let is_long_enough = proposal.ends.since(proposal.opened) >= ABSENCE_PERIOD;
                    if !self.is_pool || !is_long_enough || *at_once || is_leaving {
                        return Err(GovernanceError::Absence);
                    }
                } else if is_leaving {
                    electorate = BTreeSet::from([*member]);
                    consents.insert(*member);
                } else {
                    electorate.remove(member);
                }
            }
            Change::DissolveFederation | Change::ChangePolicy { .. } => {}
            Change::CreateNetwork { name, members } => {
                return self.new_network_ballot(&proposal.initiator, name, members);
            }
            Change::DissolveNetwork { network } => {
                electorate = self.network_of(&proposal.initiator, network)?.members.clone();
            }
            Change::LeaveNetwork { network } => {
                self.network_of(&proposal.initiator, network)?;
                electorate = BTreeSet::from([proposal.initiator]);
                consents.insert(proposal.initiator);
            }
        }
        Ok(Ballot { policy: self.statute.policy, electorate, consents })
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

/// Returns the epoch that follows `epoch` when the proposal with this digest passes.
fn next_epoch(epoch: &Digest, proposal: &Digest) -> Digest {
    Digest::derive("tombolo membership epoch 1", &[epoch.as_bytes(), proposal.as_bytes()])
}
