//! The domain's signed description, which lists its supernodes and its removed nodes. Only issuers sign one.

use std::collections::BTreeMap;

use kernel::{NodeId, Time};
use rear_proto::{
    Signed,
    flavour::Party,
    limits::MAX_SUPERNODES,
    membership::{Descriptor, Role},
};

use super::OwnDomain;
use crate::{
    domain_trust::DescriptorChanges,
    env::Env,
    messages::{Context, Effect},
    peers::Peers,
    record,
    timers::Timer,
};

impl OwnDomain {
    /// Returns whether this node must sign a new description now. One that has to wait gets a timer.
    pub(crate) fn needs_description(&self, env: &mut Env, peers: &Peers, now: Time) -> bool {
        let Some(trust) = self.trust.as_ref().filter(|_| self.is_issuer()) else { return false };
        if trust.is_outdated(now) {
            return true;
        }
        if trust.describes(&self.supernodes(peers, now)) {
            return false;
        }
        if let Some(last) = self.last_described
            && last + self.config.describe_every > now
        {
            env.timers.set(Timer::Describe, last + self.config.describe_every);
            return false;
        }
        true
    }

    /// Signs and stores a new description; `false` if this node can't.
    pub(crate) fn describe(&mut self, cx: &mut Context<'_>, env: &mut Env, peers: &Peers) -> bool {
        let now = cx.now;
        if !self.is_issuer() {
            return false;
        }
        let supernodes = self.supernodes(peers, now);
        let Some(trust) = &mut self.trust else { return false };
        let Some(descriptor) = trust.describe(&self.signer, supernodes, now, self.config.descriptor_life) else {
            return false;
        };
        trust.learn_descriptor(&descriptor, now);
        self.last_described = Some(now);
        env.timers.cancel(&Timer::Describe);
        cx.emit(Effect::Keep(record::descriptor(&descriptor)));
        self.schedule_reissue(env, now);
        true
    }

    /// Returns the domain's supernodes for a new description.
    ///
    /// A supernode reports its own addresses to its peers. For a disconnected one the last description remains valid,
    /// so that two issuers with different information do not contradict each other forever. For the same reason,
    /// another issuer's entry for a supernode that is unknown here remains valid.
    fn supernodes(&self, peers: &Peers, now: Time) -> Vec<Party> {
        let described = self.trust.as_ref().and_then(|trust| trust.described());
        let mut supernodes: BTreeMap<NodeId, Vec<String>> = described
            .into_iter()
            .flat_map(|descriptor| &descriptor.supernodes)
            .map(|party| (party.node, party.addresses.clone()))
            .collect();
        let is_anothers = described.is_some_and(|descriptor| descriptor.issuer != self.me);
        supernodes.retain(|node, _| {
            let is_mine = *node == self.me && self.role == Role::Supernode;
            is_mine
                || (is_anothers && *node != self.me && !self.members.contains(node) && !self.is_revoked(node))
                || self.is_own_supernode(now, node)
        });
        if self.role == Role::Supernode {
            let own = supernodes.entry(self.me).or_default();
            let addresses = self.addresses_for_others();
            if !addresses.is_empty() {
                *own = addresses;
            }
        }
        for (node, _) in self.members.iter().filter(|(node, _)| self.is_own_supernode(now, node)) {
            let (known, told) =
                (supernodes.entry(*node).or_default(), self.outer_addresses_of(node).unwrap_or_default());
            if !told.is_empty() && (known.is_empty() || peers.is_connected(node)) {
                *known = told;
            }
        }
        supernodes.into_iter().map(|(node, addresses)| Party { node, addresses }).take(MAX_SUPERNODES).collect()
    }

    /// Schedules the renewal of the domain's description at half of its lifetime.
    pub(crate) fn schedule_reissue(&self, env: &mut Env, now: Time) {
        env.timers.cancel(&Timer::RenewDescription);
        if !self.is_issuer() {
            return;
        }
        let Some(trust) = &self.trust else { return };
        let Some(descriptor) = trust.described() else { return };
        // A description that expires with the issuer list can't be renewed beyond it.
        if descriptor.expires < trust.issuers().expires {
            let half = self.config.descriptor_life.divided(2);
            let at = descriptor.expires - half;
            env.timers.set_later(Timer::RenewDescription, now, at);
        }
    }

    pub(crate) fn learn_description(&mut self, now: Time, descriptor: &Signed<Descriptor>) -> DescriptorChanges {
        self.trust.as_mut().map(|trust| trust.learn_descriptor(descriptor, now)).unwrap_or_default()
    }
}
