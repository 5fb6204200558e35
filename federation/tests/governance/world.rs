//! Several domains with their governance states, which exchange messages as a test allows.

use std::collections::BTreeSet;

use federation::governance::{ActingIssuer, GovernanceChanges, GovernanceState, State};
use kernel::{Digest, DomainKey, FederationId, Rng, Span, Time};
use rear_proto::{
    Refusal, Signed, Signer,
    flavour::Domain,
    governance::{Change, Decision, FederationRules, GovernanceMessage, Outcome, Policy, Proposal, Vote},
    membership::IssuerList,
};

use super::DAY;

/// A domain, with its governance state and the messages that it keeps over a restart.
pub(super) struct DomainNode {
    pub(super) governance: GovernanceState,
    pub(super) stored: Vec<GovernanceMessage>,
    pub(super) issuer: Signer,
    pub(super) domain: Domain,
    pub(super) list: Signed<IssuerList>,
}

pub(super) struct World {
    pub(super) domains: Vec<DomainNode>,
    pub(super) now: Time,
    /// Domains on different sides can't exchange messages.
    pub(super) side: Vec<usize>,
    pub(super) rng: Rng,
}

pub(super) fn signer(n: usize) -> Signer {
    let mut secret = [1; 32];
    secret[..8].copy_from_slice(&(n as u64 + 1).to_le_bytes());
    Signer::from_secret(&secret)
}

impl World {
    pub(super) fn new(count: usize) -> Self {
        let domain_node = |n: usize| {
            let key = signer(n * 2);
            let issuer = signer(n * 2 + 1);
            let domain = Domain { key: DomainKey(key.id().0), name: format!("domain-{n}") };
            let list =
                IssuerList { domain: domain.clone(), number: 1, issuers: vec![issuer.id()], expires: Time(u64::MAX) };
            DomainNode {
                governance: GovernanceState::new(domain.key),
                stored: Vec::new(),
                issuer,
                domain,
                list: Signed::new(list, &key),
            }
        };
        Self {
            domains: (0..count).map(domain_node).collect(),
            now: Time(1_000_000),
            side: vec![0; count],
            rng: Rng::from_seed([7; 32]),
        }
    }

    pub(super) fn key(&self, n: usize) -> DomainKey {
        self.domains[n].domain.key
    }

    pub(super) fn apply<T>(
        &mut self,
        n: usize,
        act: impl FnOnce(&mut GovernanceState, Time, &ActingIssuer<'_>, &mut GovernanceChanges) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        let now = self.now;
        let mut changed = GovernanceChanges::default();
        let DomainNode { governance, stored, issuer, domain, list } = &mut self.domains[n];
        let by = ActingIssuer { domain: domain.key, signer: issuer, list };
        let result = act(governance, now, &by, &mut changed);
        stored.retain(|message| changed.obsolete.iter().all(|(_, obsolete)| message.id() != *obsolete));
        stored.extend(changed.messages.into_iter().map(|(_, message)| message));
        result
    }

    pub(super) fn propose(
        &mut self,
        n: usize,
        federation: Option<FederationId>,
        purpose: Change,
    ) -> Result<Digest, Refusal> {
        let nonce = self.rng.bytes();
        self.apply(n, |governance, now, by, changed| {
            governance.propose(now, by, federation, purpose, DAY, nonce, changed)
        })
    }

    pub(super) fn vote(&mut self, n: usize, proposal: Digest, yes: bool) -> Result<(), Refusal> {
        self.apply(n, |governance, now, by, changed| governance.vote(now, by, &proposal, yes, String::new(), changed))
    }

    /// Lets a domain vote yes on all proposals that it may vote on.
    pub(super) fn agree(&mut self, n: usize, id: FederationId) {
        let me = self.key(n);
        let proposals: Vec<Digest> = self.domains[n]
            .governance
            .open(&id)
            .filter(|(_, _, ballot, cast)| ballot.electorate.contains(&me) && !cast.contains_key(&me))
            .map(|(digest, ..)| digest)
            .collect();
        for proposal in proposals {
            self.vote(n, proposal, true).unwrap();
        }
    }

    /// Sends a domain the messages that it lacks and may see. Returns whether any was new.
    pub(super) fn sync(&mut self, from: usize, to: usize) -> bool {
        let viewer = self.key(to);
        let topics: Vec<FederationId> = self.domains[from].governance.visible_federations(&viewer).collect();
        let mut is_news = false;
        for id in topics {
            let me = self.key(from);
            let have = self.domains[to].governance.message_ids(&id, &me);
            let messages = self.domains[from].governance.missing_messages(&id, &viewer, &have, 1 << 20);
            is_news |= self
                .apply(to, |governance, now, by, changed| {
                    governance.add_messages(now, messages, changed);
                    governance.count(now, by.signer, changed);
                    Ok(!changed.messages.is_empty())
                })
                .unwrap();
        }
        is_news
    }

    /// Exchanges messages until no domain has new ones.
    pub(super) fn sync_all(&mut self) {
        let count = self.domains.len();
        loop {
            let mut is_news = false;
            for from in 0..count {
                for to in (0..count).filter(|to| *to != from) {
                    if self.side[from] == self.side[to] {
                        is_news |= self.sync(from, to);
                    }
                }
            }
            if !is_news {
                return;
            }
        }
    }

    /// Restarts a domain with its stored messages, in reverse order.
    pub(super) fn restart(&mut self, n: usize) {
        let mut stored = std::mem::take(&mut self.domains[n].stored);
        stored.reverse();
        self.domains[n].governance = GovernanceState::new(self.key(n));
        self.apply(n, |governance, now, _, changed| {
            governance.add_messages(now, stored, changed);
            Ok(())
        })
        .unwrap();
    }

    pub(super) fn advance(&mut self, span: Span) {
        self.now = self.now + span;
        for n in 0..self.domains.len() {
            self.apply(n, |governance, now, by, changed| {
                governance.cast_silent_votes(now, by, changed);
                governance.count(now, by.signer, changed);
                Ok(())
            })
            .unwrap();
        }
    }

    /// Sends messages to a domain. Returns how many were new.
    pub(super) fn receive(&mut self, n: usize, messages: Vec<GovernanceMessage>) -> usize {
        self.apply(n, |governance, now, _, changed| {
            governance.add_messages(now, messages, changed);
            Ok(changed.messages.len())
        })
        .unwrap()
    }

    /// Signs a vote of a domain without using its governance state.
    pub(super) fn forge(&self, n: usize, proposal: Digest, decision: bool, remark: &str) -> Signed<Vote> {
        let DomainNode { issuer, domain, .. } = &self.domains[n];
        let vote =
            Vote { proposal, elector: domain.key, by: issuer.id(), decision, at: self.now, remark: remark.to_owned() };
        Signed::new(vote, issuer)
    }

    /// Like `forge`, as a governance message.
    pub(super) fn forged(&self, n: usize, proposal: Digest, decision: bool, remark: &str) -> GovernanceMessage {
        GovernanceMessage::Voted { vote: self.forge(n, proposal, decision, remark), list: self.domains[n].list.clone() }
    }

    /// Returns a proposal as its initiator has signed it.
    pub(super) fn proposed(&self, n: usize, id: FederationId, proposal: Digest) -> Signed<Proposal> {
        let all = self.domains[n].governance.missing_messages(&id, &self.key(n), &BTreeSet::new(), usize::MAX);
        let is_it = |message: &GovernanceMessage| message.id() == proposal;
        match all.into_iter().find(is_it) {
            Some(GovernanceMessage::Proposed { proposal, .. }) => proposal,
            other => panic!("{other:?}"),
        }
    }

    /// Signs a domain's decision on its own proposal without using its governance state.
    pub(super) fn decide(
        &self,
        n: usize,
        proposal: Signed<Proposal>,
        votes: &[Signed<Vote>],
        outcome: Outcome,
        at: Time,
    ) -> GovernanceMessage {
        let lists = self.domains.iter().filter(|domain_node| {
            let is_its = |vote: &Signed<Vote>| vote.claimed().unwrap().elector == domain_node.domain.key;
            domain_node.domain.key == self.key(n) || votes.iter().any(is_its)
        });
        let lists = lists.map(|domain_node| domain_node.list.clone()).collect();
        let votes = votes.to_vec();
        GovernanceMessage::Decided(Signed::new(
            Decision { proposal, votes, lists, outcome, at },
            &self.domains[n].issuer,
        ))
    }

    /// Creates a federation of the first `count` domains.
    pub(super) fn federation(&mut self, policy: Policy, count: usize) -> FederationId {
        let id = FederationId(self.propose(0, None, self.founding(policy, count)).unwrap().0);
        self.sync_all();
        (1..count).for_each(|n| self.agree(n, id));
        self.sync_all();
        assert!((0..count).all(|n| self.state(n, id) == Some(State::Activated)));
        id
    }

    pub(super) fn founding(&self, policy: Policy, count: usize) -> Change {
        let mut members: Vec<Domain> =
            self.domains[..count].iter().map(|domain_node| domain_node.domain.clone()).collect();
        members.sort_by_key(|domain| domain.key);
        Change::CreateFederation {
            name: "archipelago".to_owned(),
            description: String::new(),
            statute: statute(policy),
            members,
        }
    }

    pub(super) fn state(&self, n: usize, id: FederationId) -> Option<State> {
        self.domains[n].governance.federations().find(|(known, _)| *known == id).map(|(_, state)| state)
    }

    pub(super) fn outcome(&self, n: usize, id: FederationId, proposal: Digest) -> Option<Outcome> {
        let log = self.domains[n].governance.chronicle(&id).ok()?;
        Some(log.decision(&proposal)?.claimed()?.outcome)
    }

    pub(super) fn members(&self, n: usize, id: FederationId) -> BTreeSet<DomainKey> {
        let log = self.domains[n].governance.chronicle(&id).ok();
        log.into_iter().flat_map(|chronicle| chronicle.membership().members.keys().copied()).collect()
    }

    pub(super) fn add(&self, n: usize) -> Change {
        Change::AddMember { member: self.domains[n].domain.clone() }
    }

    pub(super) fn remove(&self, n: usize) -> Change {
        Change::RemoveMember { member: self.key(n), at_once: false }
    }
}

pub(super) fn statute(policy: Policy) -> FederationRules {
    FederationRules { policy, closed: false, least_term: Span::ZERO, pool: false }
}
