//! Views of the membership: this node's status in its domain, with a warning if the operator should do something, and
//! the known members.

use kernel::{DomainKey, NodeId, Time};
use rear_proto::{
    flavour::Domain,
    membership::{Certificate, Credentials, Role},
};

use super::{Duplicate, Manager};
use crate::{
    clocks::ClockProblem,
    domain_trust::DomainTrust,
    messages::MemberView,
    warning::{Warning, WarningKind},
};

/// This node's status in its domain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    pub domain: Domain,
    /// This node.
    pub node: NodeId,
    pub role: Role,
    /// Whether it may issue certificates.
    pub issuer: bool,
    /// When its certificate or the issuer list expires, whichever is first.
    pub expires: Time,
    /// Number of the issuer list.
    pub list: u64,
    /// Sequence number of the newest domain description, if one is known.
    pub sequence: Option<u64>,
    /// Number of connected members.
    pub connected: usize,
    /// The problems that the operator should fix.
    pub warnings: Vec<Warning>,
}

impl Manager {
    /// Returns the known members by node id, without this node.
    pub fn members(&self) -> impl Iterator<Item = MemberView> {
        self.members.iter().map(|(node, member)| MemberView {
            node: *node,
            name: self.names.get(node).cloned(),
            role: member.role(),
            addresses: member.addresses.to_vec(),
            connected: self.peers.contains_key(node),
            last_heard: member.last_heard(),
            expires: member.expires,
            revoked: self.is_revoked(node),
        })
    }

    /// Returns this node's status in its domain; `None` without a domain.
    pub fn status(&self, now: Time) -> Option<Status> {
        let (trust, own) = (self.trust.as_ref()?, self.own.as_ref()?.claimed()?);
        let membership = self.removal().or_else(|| self.duplicate(now).map(Duplicate::advice));
        let membership = membership.or_else(|| self.certificate_warning(now, trust, own));
        let clock = self.clock_trouble.as_ref().map(ClockProblem::advice);
        let warnings = membership.into_iter().chain(clock).chain(self.replication_warning(now));
        let warnings = warnings.chain(self.proposal_warnings(now)).collect();
        Some(Status {
            domain: trust.domain().clone(),
            node: self.me,
            role: own.role,
            issuer: trust.is_issuer(&self.me),
            expires: own.expires.min(trust.issuers().expires),
            list: trust.issuers().number,
            sequence: trust.described().map(|descriptor| descriptor.sequence),
            connected: self.announced_peers().filter(|node| self.members.contains(node)).count(),
            warnings,
        })
    }

    /// Returns the problem with this node's certificate, if there is one.
    fn certificate_warning(&self, now: Time, trust: &DomainTrust, own: &Certificate) -> Option<Warning> {
        let name = &trust.domain().name;
        if trust.issuers().expires <= now {
            let text = format!(
                "the issuer list of domain {name} (the signed list of nodes that may admit members) has expired, so \
                 no node can prove that it is a member"
            );
            let remedy = "check this machine's clock; if it is correct, create a new domain and invite the members to \
                it, because the list can't be renewed";
            return Some(Warning::new(WarningKind::Issuers, text, remedy));
        }
        let (text, remedy) = if own.expires <= now {
            (
                format!(
                    "this node's certificate has expired, and no issuer of domain {name} (a node that may admit \
                     members) has renewed it, so this node can't prove that it is a member"
                ),
                "ask for a new token from `tombolo domain invite`, and run `tombolo join TOKEN` here, which keeps this node's \
                 workloads and data",
            )
        } else if !trust.is_issuer(&own.issuer) {
            (
                format!(
                    "node {}, which signed this node's membership certificate, is no longer an issuer of domain \
                     {name} (a node that may admit members), so the certificate is no longer valid",
                    own.issuer
                ),
                "start another issuer of the domain, which will renew this node's certificate",
            )
        } else if self.renewal_is_overdue(now, own) {
            (
                format!(
                    "this node's certificate could not be renewed yet: no issuer of domain {name} (a node that may \
                     admit members) has responded"
                ),
                "start the domain's issuer, or check the connection to it",
            )
        } else {
            return None;
        };
        Some(Warning::new(WarningKind::Certificate, text, remedy))
    }

    /// Returns the clock that is so far off that orders are refused, if there is one.
    pub const fn clock_trouble(&self) -> Option<ClockProblem> {
        self.clock_trouble
    }

    /// Returns the warning that this node was removed from its domain.
    pub fn removal(&self) -> Option<Warning> {
        let trust = self.trust.as_ref().filter(|trust| trust.is_revoked(&self.me))?;
        let text =
            format!("this node was removed from domain {}, whose members no longer accept it", trust.domain().name);
        let remedy = "if that was a mistake, ask the domain's administrator for a token (`tombolo domain invite`), and join \
             again with a new key (`tombolo init --join TOKEN`) in an empty data directory";
        Some(Warning::new(WarningKind::Removed, text, remedy))
    }

    /// Returns this node's own addresses, as the transport knows them.
    pub fn own_addresses(&self) -> &[String] {
        &self.addresses
    }

    /// Returns this node's own proof of membership.
    pub fn credentials(&self) -> Option<Credentials> {
        let (trust, certificate) = (self.trust.as_ref()?, self.own.as_ref()?);
        Some(Credentials { list: trust.list().clone(), certificate: certificate.clone() })
    }

    /// Returns whether a node is a valid member: certified, not expired, not removed.
    pub fn is_live(&self, now: Time, node: &NodeId) -> bool {
        self.members.get(node).is_some_and(|member| member.expires > now) && !self.is_revoked(node)
    }

    /// Returns the key of this node's domain.
    pub(super) fn own_domain(&self) -> Option<DomainKey> {
        self.trust.as_ref().map(|trust| trust.domain().key)
    }

    /// Returns this node's role in its domain.
    pub const fn role(&self) -> Role {
        self.role
    }

    pub(crate) fn is_blocked(&self, node: &NodeId) -> bool {
        self.config.blocked.contains(node)
    }

    /// Returns whether this node knows of another's removal from the domain.
    pub fn is_revoked(&self, node: &NodeId) -> bool {
        self.trust.as_ref().is_some_and(|trust| trust.is_revoked(node))
    }

    pub(super) fn revoked(&self) -> impl Iterator<Item = (&NodeId, &Time)> {
        self.trust.iter().flat_map(|trust| trust.revoked())
    }
}
