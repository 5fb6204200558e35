//! The restart: restores the manager's rows, and resumes its work.

use kernel::{Digest, NodeId, Time};
use rear_proto::{
    RecordError, Signed, Table,
    flavour::Party,
    local::DomainSecret,
    membership::{Credentials, Descriptor, Role},
    record::decode,
    signed::alike,
};

use super::Manager;
use crate::{
    domain_trust::DomainTrust,
    member_table::Member,
    messages::{Context, Effect},
    record::{
        self, DescriptorRecord, MemberRecord, OwnRecord, PeersRecord, RevokedRecord, RosterRecord, SecretRecord,
        TokenRecord, UserLimitRecord,
    },
    timers::Timer,
};

/// The domain's descriptor and removals from disk, until [`Manager::start`] can check them against the clock.
#[derive(Debug, Default)]
pub(super) struct Restored {
    pub(super) descriptor: Option<Signed<Descriptor>>,
    pub(super) revoked: Vec<(NodeId, Time)>,
}

impl Manager {
    /// Restores a stored row. The rows of each table must come in the order of their keys.
    ///
    /// # Errors
    /// When the row can't be read, or its signatures are wrong.
    pub fn restore(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        match table {
            Table::Membership => self.restore_membership(key, value),
            Table::Members => {
                let node = NodeId(record::key32(table, key)?);
                let MemberRecord { certificate, addresses } = decode(table, value)?;
                let claimed =
                    certificate.claimed().ok_or_else(|| record::damaged(table, "its certificate cannot be read"))?;
                let member = Member::new(&certificate, claimed.expires, alike::list(addresses));
                let member = member.filter(|member| *member.node() == node);
                self.members
                    .put(member.ok_or_else(|| record::damaged(table, "its certificate belongs to another node"))?);
                Ok(())
            }
            Table::Tokens => {
                let digest = Digest(record::key32(table, key)?);
                let token: TokenRecord = decode(table, value)?;
                self.timers.set(Timer::TokenEnds(digest), token.expires);
                self.tokens.put(digest, token);
                Ok(())
            }
            Table::Partners => self.restore_partners(key, value),
            Table::Interconnect => self.restore_links(key, value),
            Table::Governance => self.restore_governance_message(key, value),
            Table::Starts
            | Table::Intents
            | Table::Flavours
            | Table::Allocations
            | Table::Ratings
            | Table::Candidates
            | Table::Reservations
            | Table::Contracts
            | Table::Renewals
            | Table::Keys
            | Table::Peerings
            | Table::Workloads
            | Table::Subscriptions
            | Table::Ended
            | Table::Library
            | Table::Tasks => Err(record::damaged(table, "the Federation Manager does not use this table")),
        }
    }

    fn restore_membership(&mut self, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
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
        } else if key.starts_with(record::USER_LIMIT) {
            let UserLimitRecord { user, limit } = decode(table, value)?;
            self.user_limits.insert(user, limit);
        } else if let Some(issuer) = key.strip_prefix(record::ROSTER) {
            let RosterRecord { roster } = decode(table, value)?;
            self.rosters.insert(NodeId(record::key32(table, issuer)?), roster);
        } else if let Some(node) = key.strip_prefix(record::LAPSED) {
            let record::LapsedRecord { user } = decode(table, value)?;
            self.lapsed.insert(NodeId(record::key32(table, node)?), user);
        } else if let Some(node) = key.strip_prefix(record::REVOKED) {
            let RevokedRecord { until } = decode(table, value)?;
            self.restored.revoked.push((NodeId(record::key32(table, node)?), until));
        } else {
            return Err(record::damaged(table, format!("unknown key '{}'", String::from_utf8_lossy(key))));
        }
        Ok(())
    }

    /// Starts the manager after the restore: announces the credentials, drops expired entries, and connects to the
    /// known members. `run` is the number of this run, higher than those of earlier ones.
    pub fn start(&mut self, now: Time, run: u32, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        self.run = run;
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
        self.create_secret(cx);
        self.send_secret(cx);
        if !self.user_limits.is_empty() || !self.rosters.is_empty() {
            self.announce_user_limits(cx);
        }
        let removals: Vec<(NodeId, Time)> = self.revoked().map(|(node, until)| (*node, *until)).collect();
        for (node, until) in removals {
            self.timers.set(Timer::RevocationEnds(node), until);
            // The transport forgets removed nodes at a restart.
            if until > now && node != self.me {
                cx.emit(Effect::MemberGone { node, removed: true });
            }
        }
        self.reverify_members(cx, |_| true);
        let live: Vec<Party> = self
            .members
            .iter()
            .filter(|(node, _)| self.is_live(now, node))
            .map(|(node, member)| Party { node: *node, addresses: member.addresses.to_vec() })
            .chain(self.bootstrap.iter().filter(|peer| !self.members.contains(&peer.node)).cloned())
            .collect();
        self.keep_supernodes(cx);
        for party in live {
            self.keep_connected(cx, party);
        }
        self.restore_federations(cx);
        self.resume_partners(cx);
        self.resume_partner_requests(now);
        self.schedule_renewal(now);
        self.update_description(cx);
    }
}
