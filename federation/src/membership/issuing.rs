//! The certificates that an issuer signs, and its response to JOIN.

use kernel::{NodeId, Span, Time};
use rear_proto::{
    Code, Extensions, Refusal, Response, Row, Signed,
    extensions::{Extended as _, joined::SECRET},
    flavour::Party,
    membership::{Certificate, Credentials, Role},
    message::Joined,
};

use super::OwnDomain;
use crate::{genesis, messages::not_a_member, peers::Peers, record};

impl OwnDomain {
    pub(crate) fn is_issuer(&self) -> bool {
        self.trust.as_ref().is_some_and(|trust| trust.is_issuer(&self.me))
    }

    /// Signs a certificate that expires no later than the issuer list.
    pub(crate) fn certify(&self, now: Time, node: NodeId, role: Role) -> Option<Signed<Certificate>> {
        let trust = self.trust.as_ref()?;
        let expires = (now + self.config.certificate_life).min(trust.issuers().expires);
        Some(genesis::certificate(trust.domain().key, node, role, &self.signer, now, expires))
    }

    /// Returns this node's proof of membership as a supernode, if it is an issuer, which chooses its own role.
    pub fn as_supernode(&self, now: Time) -> Option<Row> {
        let list = self.trust.as_ref().filter(|_| self.is_issuer())?.list().clone();
        Some(record::own(&Credentials { list, certificate: self.certify(now, self.me, Role::Supernode)? }))
    }

    pub(crate) fn joined(
        &self,
        peers: &Peers,
        now: Time,
        newcomer: &NodeId,
        certificate: Signed<Certificate>,
    ) -> Response {
        let Some(trust) = &self.trust else { return not_a_member().into() };
        // Connected members come first.
        let others = || self.reachable_members(now, newcomer);
        let connected = others().filter(|(node, _)| peers.is_connected(node));
        let disconnected = others().filter(|(node, _)| !peers.is_connected(node));
        let named = connected
            .chain(disconnected)
            .map(|(node, member)| Party { node: *node, addresses: member.addresses.to_vec() })
            .take(self.config.peers.min(rear_proto::limits::MAX_PEERS))
            .collect();
        let is_supernode = certificate.claimed().is_some_and(|certificate| certificate.role == Role::Supernode);
        let mut joined = Joined {
            credentials: Credentials { list: trust.list().clone(), certificate },
            descriptor: trust.descriptor().cloned(),
            peers: named,
            extensions: Extensions::new(),
        };
        // Only supernodes receive the secret that they share.
        if is_supernode && let Some(secret) = &self.secret {
            joined.set(SECRET, &secret.0);
        }
        Response::Joined(joined)
    }

    /// Checks that the invitee can reach this node, and that the token's lifetime is allowed.
    pub(crate) fn check_invitation(&self, invitee: &str, ttl: Span) -> Result<(), Refusal> {
        if self.addresses.is_empty() {
            let text =
                format!("this node has no address that {invitee} could connect to: restart this node with --listen");
            return Err(Refusal::new(Code::Unavailable, text));
        }
        if ttl == Span::ZERO || ttl > self.config.longest_ttl {
            let text = format!("invalid token lifetime {ttl}: the maximum is {}", self.config.longest_ttl);
            return Err(Refusal::new(Code::Malformed, text));
        }
        Ok(())
    }

    /// Returns the domain, if this node is one of its issuers.
    pub(super) fn authority(&self, to_do: &str) -> Result<rear_proto::flavour::Domain, Refusal> {
        let trust = self.own_trust()?;
        let domain = trust.domain();
        if trust.is_issuer(&self.me) {
            return Ok(domain.clone());
        }
        let issuers: Vec<String> = trust.issuers().issuers.iter().map(ToString::to_string).collect();
        let text = format!(
            "this node is not an issuer of domain {} (a node that manages membership) and cannot {to_do}: run the \
             command on {}",
            domain.name,
            issuers.join(" or ")
        );
        Err(Refusal::new(Code::NotAMember, text))
    }
}
