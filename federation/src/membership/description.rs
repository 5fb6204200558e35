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
    /// Returns whether this node must sign a new description now.
    ///
    /// If only the supernodes or their addresses have changed, descriptions are at least `describe_every` apart. If
    /// that delays one, this sets a timer for it.
    pub(crate) fn needs_description(&self, env: &mut Env, peers: &Peers, now: Time) -> bool {
        let Some(trust) = &self.trust else { return false };
        if !self.is_issuer() {
            return false;
        }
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

    /// Signs and stores a new description. Returns `false` if this node can't sign one.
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
    /// This starts from the last description, and only changes what this node knows better, so that two issuers with
    /// different information don't contradict each other forever. A disconnected supernode therefore keeps its
    /// described addresses, and another issuer's entry for a supernode that is unknown here stays.
    fn supernodes(&self, peers: &Peers, now: Time) -> Vec<Party> {
        let mut supernodes: BTreeMap<NodeId, Vec<String>> = BTreeMap::new();
        if let Some(descriptor) = self.trust.as_ref().and_then(|trust| trust.described()) {
            let is_by_other_issuer = descriptor.issuer != self.me;
            for Party { node, addresses } in &descriptor.supernodes {
                let is_this_supernode = *node == self.me && self.role == Role::Supernode;
                let is_unknown = *node != self.me && !self.members.contains(node) && !self.is_revoked(node);
                if is_this_supernode || (is_by_other_issuer && is_unknown) || self.is_own_supernode(now, node) {
                    supernodes.insert(*node, addresses.clone());
                }
            }
        }

        if self.role == Role::Supernode {
            let described = supernodes.entry(self.me).or_default();
            let addresses = self.addresses_for_others();
            if !addresses.is_empty() {
                *described = addresses;
            }
        }

        // Each supernode reports its own addresses to its peers, so this node is up to date on the connected ones.
        let certified = self.members.iter().filter(|(_, member)| member.role() == Role::Supernode);
        for (node, _) in certified.filter(|(node, _)| self.is_live(now, node)) {
            let described = supernodes.entry(*node).or_default();
            let reported = self.outer_addresses_of(node).unwrap_or_default();
            if !reported.is_empty() && (described.is_empty() || peers.is_connected(node)) {
                *described = reported;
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

    /// Applies a description of this domain that another node has sent, if an issuer has signed it.
    pub(crate) fn learn_description(&mut self, now: Time, descriptor: &Signed<Descriptor>) -> DescriptorChanges {
        match &mut self.trust {
            Some(trust) => trust.learn_descriptor(descriptor, now),
            None => DescriptorChanges::default(),
        }
    }
}
