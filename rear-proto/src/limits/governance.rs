//! Validation of proposals, votes and decisions.

use kernel::Span;

use super::{
    MAX_GOVERNANCE_IDS, MAX_GOVERNANCE_MESSAGES, MAX_MEMBERS, MAX_PARENTS, MAX_TERM, MAX_TEXT, at_most, label, longest,
    malformed, text,
};
use crate::{
    governance::{Change, Decision, FederationRules, Proposal, Vote},
    message::GovernanceSync,
    refusal::Refusal,
};

/// The longest time for votes on a proposal.
const MAX_VOTING: Span = Span::secs(90 * 86_400);

impl FederationRules {
    fn check(&self) -> Result<(), Refusal> {
        longest("minimum term", self.least_term, MAX_TERM)
    }
}

impl Change {
    fn check(&self) -> Result<(), Refusal> {
        match self {
            Self::CreateFederation { name, description, statute, members } => {
                label("federation name", name)?;
                text("description", description, MAX_TEXT)?;
                statute.check()?;
                at_most("members", members.len(), MAX_MEMBERS)?;
                members.iter().try_for_each(crate::flavour::Domain::validate)?;
                if members.is_empty() || !members.is_sorted_by(|a, b| a.key < b.key) {
                    return Err(malformed("the list of members", "must be sorted, without duplicates, and not empty"));
                }
                Ok(())
            }
            Self::AddMember { member } => member.validate(),
            Self::ChangePolicy { statute } => statute.check(),
            Self::CreateNetwork { name, members } => {
                label("network name", name)?;
                at_most("members", members.len(), MAX_MEMBERS)?;
                if members.len() < 2 || !members.is_sorted_by(|a, b| a < b) {
                    return Err(malformed(
                        "the list of members",
                        "must have two or more domains, sorted and without duplicates",
                    ));
                }
                Ok(())
            }
            Self::RemoveMember { .. }
            | Self::DissolveFederation
            | Self::DissolveNetwork { .. }
            | Self::LeaveNetwork { .. } => Ok(()),
        }
    }
}

impl Proposal {
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        self.purpose.check()?;
        let creates = matches!(self.purpose, Change::CreateFederation { .. });
        if creates != self.federation.is_none() || creates != self.parents.is_empty() {
            return Err(malformed(
                "the proposal",
                "must name a federation and the decisions that it builds on, unless it creates a federation",
            ));
        }
        at_most("parents", self.parents.len(), MAX_PARENTS)?;
        if !self.parents.is_sorted_by(|a, b| a < b) {
            return Err(malformed("the proposal", "must list its parents sorted and without duplicates"));
        }
        if self.ends <= self.opened {
            return Err(malformed("the proposal", "ends before it begins"));
        }
        longest("voting time", self.ends.since(self.opened), MAX_VOTING)
    }
}

impl Vote {
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        text("remark", &self.remark, MAX_TEXT)
    }
}

impl Decision {
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        at_most("votes", self.votes.len(), MAX_MEMBERS)?;
        at_most("lists of issuers", self.lists.len(), MAX_MEMBERS + 1)
    }
}

impl GovernanceSync {
    pub(super) fn validate(&self) -> Result<(), Refusal> {
        at_most("ids of governance messages", self.have.len(), MAX_GOVERNANCE_IDS)?;
        at_most("governance messages", self.minutes.len(), MAX_GOVERNANCE_MESSAGES)
    }
}
