//! Pools: federations whose founder admits members by invitation, and whose members become partners by themselves.
//!
//! ```text
//!  invitation ──► ACCEPT ──► the founder proposes AddMember ──► all vote yes by themselves ──► decision    federations/admission.rs
//!  decision ──► the founder's STATEMENT introduces the members ──► ACCEPT without a secret ──► partners    pools/meeting.rs
//!  members ──► the nodes for which the transport relays                                                    pools/peers.rs
//!  a member vanishes ──► a removal that passes unless its node objects; a new key may get its name          manager/pool_commands.rs
//! ```
//! Lending to a pool is sharing a zone with its federation. The votes and the log are those of any federation, so a member with an
//! earlier version can take part by hand.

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

    /// Notes that something has changed on which pools depend. They follow when the present input has been handled.
    pub(crate) fn schedule(&self, env: &mut Env, federations: &Federations, now: Time) {
        if !federations.undecided().is_empty() || self.peers.is_some() || federations.all_pools().next().is_some() {
            env.timers.set_earlier(Timer::Pools, now);
        }
    }

    pub(crate) fn note_token(&mut self, token: &PartnerToken, pool: FederationId) {
        self.invitations.insert(Digest::of(&token.secret), pool);
    }
}
