//! The certificates that an issuer signs, and its response to JOIN.

use kernel::{NodeId, Span, Time};
use rear_proto::{
    Code, Refusal, Response, Row, Signed,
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

    /// Returns the row of a new proof of membership that makes this node a supernode. Returns `None` unless this node
    /// is an issuer, since only an issuer can choose its own role.
    pub fn as_supernode(&self, now: Time) -> Option<Row> {
        if !self.is_issuer() {
            return None;
        }
        let list = self.trust.as_ref()?.list().clone();
        let certificate = self.certify(now, self.me, Role::Supernode)?;
        Some(record::own(&Credentials { list, certificate }))
    }

    /// Returns the response to a successful JOIN: the node's credentials, the domain's description, and some members to
    /// connect to.
    pub(crate) fn joined(
        &self,
        peers: &Peers,
        now: Time,
        newcomer: &NodeId,
        certificate: Signed<Certificate>,
        has_user: bool,
    ) -> Response {
        let Some(trust) = &self.trust else { return not_a_member().into() };

        // Only a few members are named, so the connected ones come first.
        let connected = self.reachable_members(now, newcomer).filter(|(node, _)| peers.is_connected(node));
        let disconnected = self.reachable_members(now, newcomer).filter(|(node, _)| !peers.is_connected(node));
        let first_contacts = connected
            .chain(disconnected)
            .map(|(node, member)| Party { node: *node, addresses: member.addresses.to_vec() })
            .take(self.config.peers.min(rear_proto::limits::MAX_PEERS))
            .collect();

        let is_supernode = certificate.claimed().is_some_and(|certificate| certificate.role == Role::Supernode);
        Response::Joined(Joined {
            credentials: Credentials { list: trust.list().clone(), certificate },
            descriptor: trust.descriptor().cloned(),
            peers: first_contacts,
            secret: self.secret.as_ref().filter(|_| is_supernode).map(|secret| secret.0),
            has_user,
        })
    }

    /// Checks that this node has an address to put into a token, and that the token's lifetime is allowed. `invitee`
    /// describes the token's recipient in the refusal, as in "a new node".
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

    /// Returns the domain, if this node is one of its issuers. `to_do` names the refused action otherwise, as in
    /// "invite nodes".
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
