//! This node's proof of membership, and what it entitles the node to do for its domain.

use kernel::Time;
use manager_messages::{ToContract, ToDiscovery};
use rear_proto::{
    Code, Refusal,
    flavour::{Domain, Party},
    local::DomainSecret,
    membership::{Certificate, Credentials, Role},
    message::Accept,
    partner::PartnerToken,
};

use super::OwnDomain;
use crate::{
    domain_trust::DomainTrust,
    env::Env,
    messages::{Context, Effect, not_a_member},
    record,
    warning::{Warning, WarningKind},
};

impl OwnDomain {
    /// Creates the secret of a domain that was founded before domains had secrets. Only a sole issuer may do so: two
    /// issuers would create two different secrets.
    pub(super) fn create_secret(&mut self, cx: &mut Context<'_>, env: &mut Env) {
        let issuers = self.trust.as_ref().map(|trust| trust.issuers().issuers.as_slice());
        if self.secret.is_none() && issuers == Some(&[self.me]) {
            let secret = DomainSecret(env.rng.bytes());
            cx.emit(Effect::Keep(record::secret(&secret)));
            self.secret = Some(secret);
        }
    }

    /// Sends the domain's secret to Discovery, if this node is a supernode.
    pub(super) fn send_secret(&self, cx: &mut Context<'_>) {
        if self.role == Role::Supernode
            && let Some(secret) = &self.secret
        {
            cx.emit(Effect::Discovery(ToDiscovery::Secret(secret.clone())));
        }
    }

    /// Sends this node's proof of membership to Contract.
    pub(super) fn send_credentials(&self, cx: &mut Context<'_>) {
        if let Some(credentials) = self.credentials() {
            cx.emit(Effect::Contract(ToContract::Credentials(Box::new(credentials))));
        }
    }

    /// Stores this node's proof of membership, and sends it to Contract.
    pub(super) fn store_credentials(&self, cx: &mut Context<'_>) {
        if let Some(credentials) = self.credentials() {
            cx.emit(Effect::Keep(record::own(&credentials)));
        }
        self.send_credentials(cx);
    }

    /// Returns the token with which another domain can accept the invitation that has this secret.
    pub(crate) fn partner_token(&self, secret: [u8; 16], expires: Time) -> Result<PartnerToken, Refusal> {
        let inviter = Party { node: self.me, addresses: self.addresses_for_others() };
        Ok(PartnerToken { domain: self.acting_domain()?, inviter, secret, expires })
    }

    /// Like [`Self::trust`], but with a refusal for the operator if this node has no domain.
    pub(crate) fn own_trust(&self) -> Result<&DomainTrust, Refusal> {
        let text = "this node doesn't belong to a domain: run 'tombolo init' first";
        self.trust.as_ref().ok_or_else(|| Refusal::new(Code::NotFound, text))
    }

    /// Returns the domain, if this node may act for it towards other domains. Only supernodes may.
    pub(crate) fn acting_domain(&self) -> Result<Domain, Refusal> {
        let domain = self.own_trust()?.domain();
        if self.role == Role::Supernode {
            return Ok(domain.clone());
        }

        let has_supernode = self.members.iter().any(|(_, member)| member.role() == Role::Supernode);
        let remedy = if has_supernode {
            "run the command on one of them"
        } else if self.is_issuer() {
            "set `role = \"supernode\"` in config.toml, and restart this node to make it a supernode"
        } else {
            "to add a supernode, run `tombolo domain invite --role supernode` on the domain's first node"
        };
        let text = format!(
            "this node isn't a supernode of domain {}, and only supernodes manage partners: {remedy}",
            domain.name
        );
        Err(Refusal::new(Code::NotAMember, text))
    }

    /// Returns the ACCEPT with which this domain presents the secret of another domain's invitation.
    pub(crate) fn accept_request(&self, secret: [u8; 16]) -> Result<Accept, Refusal> {
        Ok(Accept {
            secret,
            credentials: self.credentials().ok_or_else(not_a_member)?,
            descriptor: self.trust.as_ref().and_then(|trust| trust.descriptor().cloned()),
            addresses: self.addresses_for_others(),
            message: String::new(),
            pool: None,
        })
    }

    /// Returns the problem with this node's certificate, if there is one.
    pub(crate) fn certificate_warning(&self, now: Time, trust: &DomainTrust, own: &Certificate) -> Option<Warning> {
        if self.is_here_temporarily() && now < own.expires && !trust.is_revoked(&self.me) {
            return None;
        }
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

    /// Returns a warning if this node was removed from its domain.
    pub fn removal(&self) -> Option<Warning> {
        let trust = self.trust.as_ref().filter(|trust| trust.is_revoked(&self.me))?;
        let text =
            format!("this node was removed from domain {}, whose members no longer accept it", trust.domain().name);
        let remedy = "if that was a mistake, ask the domain's administrator for a token (`tombolo domain invite`), and join \
             again with a new key (`tombolo init --join TOKEN`) in an empty data directory";
        Some(Warning::new(WarningKind::Removed, text, remedy))
    }

    /// Returns this node's own addresses, as the transport knows them.
    pub fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// Returns this node's own proof of membership.
    pub fn credentials(&self) -> Option<Credentials> {
        let trust = self.trust.as_ref()?;
        let certificate = self.own.as_ref()?;
        Some(Credentials { list: trust.list().clone(), certificate: certificate.clone() })
    }
}
