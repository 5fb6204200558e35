//! Networks in the governance state: the proposals that they forbid, and the messages about them.

use std::collections::BTreeSet;

use kernel::{Digest, FederationId, Time};
use rear_proto::{
    Code, Refusal, Signed,
    governance::{Change, GovernanceMessage, Proposal},
};

use super::GovernanceState;
use crate::governance::{Membership, Network, network::oldest};

impl GovernanceState {
    /// Returns this domain's network with this name, with the membership of its federation. Two supernodes of the domain may
    /// have agreed to different ones at the same time: then only the oldest counts.
    pub fn own_network(&self, name: &str) -> Option<(&Membership, &Network)> {
        oldest(self.memberships(), &self.me, name)
    }

    /// Returns whether this domain has voted yes on an open proposal of a network with this name, in any federation.
    fn awaits_network(&self, name: &str) -> bool {
        self.federations.values().flat_map(|entry| &entry.open_proposals).any(|(digest, open)| {
            matches!(&open.proposal.purpose, Change::CreateNetwork { name: proposed, .. } if proposed == name)
                && open.votes.get(&self.me).is_some_and(|cast| cast.decision)
                && !self.is_stalled(digest)
        })
    }

    /// Checks that this domain may vote yes on a proposal.
    ///
    /// The validity of a decision can't depend on this: members with an earlier version know no networks, and all members
    /// must accept the same decisions.
    pub(super) fn check_consent(&self, now: Time, proposal: &Proposal) -> Result<(), Refusal> {
        let Some(id) = &proposal.federation else { return Ok(()) };
        let refused = |text: String| Err(Refusal::new(Code::Closed, text));
        if let Change::DissolveFederation = proposal.purpose
            && let Some(network) = self.chronicle(id)?.membership().networks.values().next()
        {
            let name = &network.name;
            return refused(format!(
                "the federation still has the network '{name}': its members must dissolve it first, with `tombolo \
                 federation propose network {name} --dissolve`"
            ));
        }
        let Change::CreateNetwork { name, .. } = &proposal.purpose else { return Ok(()) };
        // Workloads name a network without its federation.
        if let Some((federation, _)) = self.own_network(name) {
            let federation = &federation.name;
            return refused(format!(
                "this domain already belongs to a network '{name}', in federation {federation}: choose another name"
            ));
        }
        if self.awaits_network(name) {
            return refused(format!(
                "this domain has already agreed to another proposal to create a network '{name}': wait for the \
                 outcome of that vote, or choose another name"
            ));
        }
        let dissolves = |it: &Proposal| it.purpose == Change::DissolveFederation && now < it.ends;
        if self.open(id).any(|(digest, open, ..)| dissolves(open) && !self.is_stalled(&digest)) {
            return refused("the members are voting on dissolving the federation: wait for the outcome".to_owned());
        }
        Ok(())
    }

    /// Returns the ids of a federation's messages that concern networks, as [`Self::message_ids`] names them.
    pub fn network_message_ids(&self, id: &FederationId) -> BTreeSet<Digest> {
        let Some(entry) = self.federations.get(id) else { return BTreeSet::new() };
        let concerns = |proposal: &Signed<Proposal>| proposal.claimed().is_some_and(|it| it.purpose.concerns_network());
        let decisions = self.record(id).into_iter();
        let decided = decisions.filter(|decision| decision.claimed().is_some_and(|it| concerns(&it.proposal)));
        let mut ids: BTreeSet<Digest> = decided.map(Signed::digest).collect();
        for open_proposal in entry.open_proposals.values().filter(|it| concerns(&it.signed)) {
            ids.extend(open_proposal.messages().map(|message| message.id()));
        }
        for votes in entry.conflicting_votes.values().filter(|it| concerns(&it.proposal)) {
            let message = GovernanceMessage::Contradicted(Box::new(votes.clone()));
            ids.extend([votes.first.digest(), votes.second.digest(), message.id()]);
        }
        ids
    }
}
