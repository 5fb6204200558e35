//! A member whose certificate has expired gets a new one with a token. It keeps its key, and so its intents and data.
//!
//! Issuers don't renew an expired certificate without a token: by then they have forgotten whether its node was
//! removed.

use kernel::{NodeId, Ticket};
use rear_proto::{Code, Refusal, Response, flavour::Party, membership::Token};

use super::OwnDomain;
use crate::{
    env::{Env, PendingRequest},
    genesis,
    messages::{Context, Effect},
    peers::{Peers, limit_addresses},
    record,
};

impl OwnDomain {
    /// Presents a token to its issuer. The operator gets the result once the issuer has responded.
    pub(crate) fn rejoin(
        &self,
        cx: &mut Context<'_>,
        env: &mut Env,
        ticket: Ticket,
        token: &Token,
    ) -> Result<(), Refusal> {
        let domain = self.own_trust()?.domain();
        if token.domain.key != domain.key || token.issuer.node == self.me {
            let text = format!(
                "the token isn't from another node of domain {}: ask the domain's administrator for a token from \
                 `tombolo domain invite`",
                domain.name
            );
            return Err(Refusal::new(Code::Malformed, text));
        }
        if token.role != self.role {
            let role = self.role.name();
            let text =
                format!("this node's role is {role}: ask for a token from `tombolo domain invite --role {role}`");
            return Err(Refusal::new(Code::Malformed, text));
        }

        let request = genesis::join_request(token, self.me, cx.now)
            .map_err(|error| Refusal::new(Code::Malformed, error.to_string()))?;
        let issuer = Party { node: token.issuer.node, addresses: limit_addresses(token.issuer.addresses.clone()) };
        env.send_request_within(cx, PendingRequest::Rejoin(ticket), issuer, request, self.config.accept_deadline);
        Ok(())
    }

    /// Adopts the certificate in an issuer's response. Returns the members that the issuer has named.
    pub(crate) fn adopt_rejoined(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        issuer: NodeId,
        answer: Result<Response, Refusal>,
    ) -> Result<Vec<Party>, Refusal> {
        let joined = match answer {
            Ok(Response::Joined(joined)) => joined,
            Ok(Response::Refused(refusal)) | Err(refusal) => {
                let text = match refusal.code() {
                    Code::NotAMember => {
                        "the token has expired or been used, or this node was removed from the domain: ask for a new token"
                    }
                    Code::Timeout | Code::Unavailable => {
                        "cannot reach the node that created the token: check that it is running, and try again"
                    }
                    _ => return Err(refusal),
                };
                return Err(Refusal::new(refusal.code(), text));
            }
            Ok(_) => return Err(Refusal::new(Code::Malformed, format!("unexpected response type from node {issuer}"))),
        };

        let trust = self.trust.as_mut().ok_or(Code::NotFound)?;
        let proven = joined.credentials.verify(&trust.domain().key, &self.me, cx.now);
        if !proven.is_ok_and(|proven| proven.role == self.role) {
            let text =
                "the new certificate isn't valid for this node: check this machine's clock, and ask for a new token";
            return Err(Refusal::new(Code::NotAMember, text));
        }

        trust.learn_list(&joined.credentials.list, cx.now);
        self.adopt(cx, env, joined.credentials.certificate);
        Ok(joined.peers)
    }

    /// Replaces the members to connect to first with the issuer and the members that it has named, and returns them.
    ///
    /// The addresses that this node knew before are as old as its expired certificate.
    pub(crate) fn replace_bootstrap(
        &mut self,
        cx: &mut Context<'_>,
        peers: &Peers,
        issuer: NodeId,
        named: Vec<Party>,
    ) -> Vec<Party> {
        let all = std::iter::once(peers.party(issuer)).chain(named);
        self.bootstrap = all.filter(|peer| peer.node != self.me).collect();
        cx.emit(Effect::Keep(record::peers(self.bootstrap.clone())));
        self.bootstrap.clone()
    }
}
