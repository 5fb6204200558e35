//! A member whose certificate has expired gets a new one with a token. It keeps its key, and so its intents and data.
//!
//! Issuers don't renew an expired certificate by themselves: by then they have forgotten whether its node was removed.

use kernel::{NodeId, Ticket};
use rear_proto::{Code, Refusal, Response, flavour::Party, membership::Token};

use super::{Manager, peer::limit_addresses, requests::PendingRequest};
use crate::{
    commands::CommandResult,
    genesis,
    messages::{CommandResponse, Context, Effect},
    record,
};

impl Manager {
    /// Presents a token to its issuer. The operator gets the result when that has responded.
    pub(super) fn rejoin(&mut self, cx: &mut Context<'_>, ticket: Ticket, token: &Token) -> Result<(), Refusal> {
        let refusal = |text: String| Refusal::new(Code::Malformed, text);
        let domain = self.own_trust()?.domain();
        if token.domain.key != domain.key || token.issuer.node == self.me {
            return Err(refusal(format!(
                "the token isn't from another node of domain {}: ask the domain's administrator for a token from \
                 `tombolo domain invite`",
                domain.name
            )));
        }
        if token.role != self.role {
            let role = self.role.name();
            return Err(refusal(format!(
                "this node's role is {role}: ask for a token from `tombolo domain invite --role {role}`"
            )));
        }
        let request = genesis::join_request(token, self.me, cx.now).map_err(|error| refusal(error.to_string()))?;
        let issuer = Party { node: token.issuer.node, addresses: limit_addresses(token.issuer.addresses.clone()) };
        self.send_request_within(cx, PendingRequest::Rejoin(ticket), issuer, request, self.config.accept_deadline);
        Ok(())
    }

    pub(super) fn handle_rejoin_response(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        issuer: NodeId,
        answer: Result<Response, Refusal>,
    ) {
        let result = self.rejoined(cx, issuer, answer).map(|()| CommandResponse::Operated(CommandResult::Done));
        cx.emit(Effect::Respond { ticket, result });
    }

    fn rejoined(
        &mut self,
        cx: &mut Context<'_>,
        issuer: NodeId,
        answer: Result<Response, Refusal>,
    ) -> Result<(), Refusal> {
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
        self.adopt(cx, joined.credentials.certificate);
        // The certificates and addresses that this node knew are as old as its own.
        let peers = std::iter::once(self.peer_party(issuer)).chain(joined.peers);
        self.bootstrap = peers.filter(|peer| peer.node != self.me).collect();
        cx.emit(Effect::Keep(record::peers(self.bootstrap.clone())));
        for party in self.bootstrap.clone() {
            self.keep_connected(cx, Party { addresses: limit_addresses(party.addresses), ..party });
        }
        for node in self.peers.keys().copied().collect::<Vec<_>>() {
            self.send_hello(cx, node);
        }
        Ok(())
    }
}
