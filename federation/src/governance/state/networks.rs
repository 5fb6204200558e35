//! Networks in the governance state: the proposals that they forbid.

use kernel::Time;
use rear_proto::{
    Code, Refusal,
    governance::{Change, Proposal},
};

use super::GovernanceState;
use crate::governance::{Membership, Network, network::oldest};

impl GovernanceState {
    /// Returns this domain's network with this name, together with the membership of its federation.
    ///
    /// Two supernodes of the domain may have agreed to different networks of that name at the same time. Only the
    /// oldest counts then.
    pub fn own_network(&self, name: &str) -> Option<(&Membership, &Network)> {
        oldest(self.memberships(), &self.me, name)
    }

    /// Returns whether this domain has voted yes on a proposal to create a network with this name, in any federation,
    /// and that proposal can still pass.
    fn awaits_network(&self, name: &str) -> bool {
        self.federations.values().flat_map(|entry| &entry.open_proposals).any(|(digest, open)| {
            let creates_network =
                matches!(&open.proposal.purpose, Change::CreateNetwork { name: proposed, .. } if proposed == name);
            let has_agreed = open.votes.get(&self.me).is_some_and(|cast| cast.decision);
            creates_network && has_agreed && !self.is_stalled(digest)
        })
    }

    /// Checks that this domain may vote yes on a proposal, given the networks that exist or are proposed.
    ///
    /// These rules only bind the voter, and don't affect the validity of a decision. They depend on what the voter
    /// knows, and all members must accept the same decisions.
    pub(super) fn check_consent(&self, now: Time, proposal: &Proposal) -> Result<(), Refusal> {
        let Some(id) = &proposal.federation else { return Ok(()) };
        if let Change::DissolveFederation = proposal.purpose
            && let Some(network) = self.chronicle(id)?.membership().networks.values().next()
        {
            let name = &network.name;
            let text = format!(
                "the federation still has the network '{name}': its members must dissolve it first, with `tombolo \
                 federation propose network {name} --dissolve`"
            );
            return Err(Refusal::new(Code::Closed, text));
        }

        let Change::CreateNetwork { name, .. } = &proposal.purpose else { return Ok(()) };
        // Workloads name a network without its federation, so the name must be unique in all of this domain's
        // federations.
        if let Some((federation, _)) = self.own_network(name) {
            let federation = &federation.name;
            let text = format!(
                "this domain already belongs to a network '{name}', in federation {federation}: choose another name"
            );
            return Err(Refusal::new(Code::Closed, text));
        }
        if self.awaits_network(name) {
            let text = format!(
                "this domain has already agreed to another proposal to create a network '{name}': wait for the \
                 outcome of that vote, or choose another name"
            );
            return Err(Refusal::new(Code::Closed, text));
        }

        let may_be_dissolved = self.open(id).any(|(digest, other, ..)| {
            other.purpose == Change::DissolveFederation && now < other.ends && !self.is_stalled(&digest)
        });
        if may_be_dissolved {
            let text = "the members are voting on dissolving the federation: wait for the outcome";
            return Err(Refusal::new(Code::Closed, text));
        }
        Ok(())
    }
}
