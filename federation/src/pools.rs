//! Pools: federations whose founder admits members by invitation, and whose members become partners automatically.
//!
//! - When a domain has accepted an invitation, the founder proposes `AddMember`, and all nodes vote yes automatically
//!   (`federations/admission.rs`).
//! - After the decision, the founder's STATEMENT introduces the members to each other. They become partners by sending
//!   each other an ACCEPT without a secret (`pools/meeting.rs`).
//! - The transport relays connections for the members' supernodes (`pools/peers.rs`).
//! - If a member vanishes, a proposal to remove it passes unless its node objects. A new key may then get the member's
//!   name (`manager/pool_commands.rs`).
//!
//! To lend to a pool is to share a zone with the pool's federation. The votes and the log are the same as in any
//! federation.

mod meeting;
mod peers;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kernel::{Digest, DomainKey, FederationId, NodeId, Time};
use rear_proto::partner::PartnerToken;

use crate::{config::Config, env::Env, federations::Federations, timers::Timer};

/// This supernode's contacts with the other members of its pools.
#[derive(Debug, Default)]
pub(crate) struct Pools {
    config: Arc<Config>,
    /// The members that this supernode is asking to become partners, with the number of failed attempts.
    meetings: BTreeMap<DomainKey, u32>,
    /// The supernodes of other domains that share a pool with this domain; `None` if there have never been any.
    peers: Option<Arc<BTreeSet<NodeId>>>,
    /// The pools of the invitations that this node has used since it started, by the digest of each secret.
    invitations: BTreeMap<Digest, FederationId>,
}

impl Pools {
    pub(crate) fn new(config: Arc<Config>) -> Self {
        Self { config, ..Self::default() }
    }

    /// Returns the pool that an invitation was for, once this node has used it. The token itself doesn't say.
    pub(crate) fn pool_of_token(&self, token: &PartnerToken) -> Option<FederationId> {
        self.invitations.get(&Digest::of(&token.secret)).copied()
    }

    /// Notes a change in something that pools depend on. The pools are updated once the current input has been handled.
    pub(crate) fn schedule(&self, env: &mut Env, federations: &Federations, now: Time) {
        let has_pools =
            !federations.undecided().is_empty() || self.peers.is_some() || federations.all_pools().next().is_some();
        if has_pools {
            env.timers.set_earlier(Timer::Pools, now);
        }
    }

    /// Remembers the pool that a used invitation was for.
    pub(crate) fn note_token(&mut self, token: &PartnerToken, pool: FederationId) {
        self.invitations.insert(Digest::of(&token.secret), pool);
    }
}
