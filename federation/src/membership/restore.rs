//! Restores the domain's rows after a restart, and checks them against the clock.

use kernel::{NodeId, Time};
use rear_proto::{
    RecordError, Signed, Table,
    flavour::Party,
    local::DomainSecret,
    membership::{Credentials, Descriptor, Role},
    record::decode,
    signed::alike,
};

use super::{Member, OwnDomain};
use crate::{
    domain_trust::DomainTrust,
    env::Env,
    messages::{Context, Effect},
    peers::Peers,
    record::{self, DescriptorRecord, MemberRecord, NameRecord, OwnRecord, PeersRecord, RevokedRecord, SecretRecord},
    timers::Timer,
};

/// The domain's description and removals from disk. They wait here until the node starts, because checking them needs
/// the time.
#[derive(Debug, Default)]
pub(super) struct Restored {
    descriptor: Option<Signed<Descriptor>>,
    revoked: Vec<(NodeId, Time)>,
}

impl OwnDomain {
    pub(crate) fn restore_member(&mut self, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        let table = Table::Members;
        let node = NodeId(record::key32(table, key)?);
        let MemberRecord { certificate, addresses } = decode(table, value)?;
        let claimed = certificate.claimed().ok_or_else(|| record::damaged(table, "its certificate cannot be read"))?;
        let member = Member::new(&certificate, claimed.expires, alike::list(addresses))
            .filter(|member| *member.node() == node)
            .ok_or_else(|| record::damaged(table, "its certificate belongs to another node"))?;
        self.members.put(member);
        Ok(())
    }

    pub(crate) fn restore(&mut self, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        let table = Table::Membership;
        if key == record::OWN {
            let OwnRecord { credentials: Credentials { list, certificate } } = decode(table, value)?;
            let trust = DomainTrust::new(&list).ok_or_else(|| {
                record::damaged(
                    table,
                    "this domain's list of the nodes that may admit members has an invalid signature",
                )
            })?;
            self.trust = Some(trust);
            self.role = certificate.claimed().map_or(Role::Node, |own| own.role);
            self.own = Some(certificate);
        } else if key == record::DESCRIPTOR {
            let DescriptorRecord { descriptor } = decode(table, value)?;
            self.restored.descriptor = Some(descriptor);
        } else if key == record::SECRET {
            let SecretRecord { secret } = decode(table, value)?;
            self.secret = Some(DomainSecret(secret));
        } else if key == record::PEERS {
            let PeersRecord { peers } = decode(table, value)?;
            self.bootstrap = peers;
        } else if let Some(node) = key.strip_prefix(record::NAME) {
            let NameRecord { name } = decode(table, value)?;
            self.names.insert(NodeId(record::key32(table, node)?), name);
        } else if let Some(node) = key.strip_prefix(record::REVOKED) {
            let RevokedRecord { until } = decode(table, value)?;
            self.restored.revoked.push((NodeId(record::key32(table, node)?), until));
        } else {
            return Err(record::unknown_key(table, key));
        }
        Ok(())
    }

    /// Applies the stored description and removals, and passes on the credentials and the domain's secret.
    pub(crate) fn resume_credentials(&mut self, cx: &mut Context<'_>, env: &mut Env) {
        let now = cx.now;
        let Restored { descriptor, revoked } = std::mem::take(&mut self.restored);
        if let Some(trust) = &mut self.trust {
            for (node, until) in revoked {
                trust.revoke(node, until);
            }
            if let Some(descriptor) = &descriptor {
                trust.learn_descriptor(descriptor, now);
            }
        }
        self.send_credentials(cx);
        self.create_secret(cx, env);
        self.send_secret(cx);
    }

    /// Announces the stored removals again, and drops the members whose certificates have expired.
    pub(crate) fn resume_members(&mut self, cx: &mut Context<'_>, env: &mut Env, peers: &mut Peers) {
        let now = cx.now;
        let removals: Vec<(NodeId, Time)> = self.revoked().map(|(node, until)| (*node, *until)).collect();
        for (node, until) in removals {
            env.timers.set(Timer::RevocationEnds(node), until);
            // The transport forgets removed nodes at a restart.
            if until > now && node != self.me {
                cx.emit(Effect::MemberGone { node, removed: true });
            }
        }
        self.reverify_members(cx, env, peers, |_| true);
        for (node, _) in self.members.iter() {
            self.expect_absence(env, now, *node);
        }
    }

    /// Returns the nodes to connect to at the start: the valid members, and the nodes that the issuer named when this
    /// node joined, unless those are in the member table.
    pub(crate) fn first_contacts(&self, now: Time) -> Vec<Party> {
        let live = self.members.iter().filter(|(node, _)| self.is_live(now, node));
        let members = live.map(|(node, member)| Party { node: *node, addresses: member.addresses.to_vec() });
        let named = self.bootstrap.iter().filter(|peer| !self.members.contains(&peer.node)).cloned();
        members.chain(named).collect()
    }
}
