//! Applies the changes in federations to partners, zones and pools.
//!
//! A change comes from an action of this domain, such as a vote, or from MINUTES, the exchange in which two supernodes
//! send each other the governance messages that the other lacks.

use kernel::{Digest, FederationId, NodeId};
use rear_proto::{Refusal, Response, governance::GovernanceMessage, message::GovernanceSync};

use super::Manager;
use crate::{
    commands::FederationAction,
    federations::ActionOutcome,
    governance::GovernanceChanges,
    messages::{Context, not_a_member},
    view::view,
};

impl Manager {
    /// Carries out an action of this domain in a federation, such as a proposal or a vote, and applies its
    /// consequences.
    pub(super) fn execute_action(&mut self, cx: &mut Context<'_>, action: FederationAction) -> Result<Digest, Refusal> {
        let ActionOutcome { result, changed, deleted } =
            self.federations.act(&mut self.env, &self.own_domain, cx.now, action)?;
        self.apply_changes(cx, changed);
        if let Some(deleted) = deleted {
            self.federations.report_deletion(cx, &mut self.env, &self.peers, &self.own_domain, &self.partners, deleted);
        }
        result
    }

    /// Stores changed governance messages, applies their effects on business with partners, and passes the messages on.
    pub(super) fn apply_changes(&mut self, cx: &mut Context<'_>, changed: GovernanceChanges) {
        self.federations.store_changes(cx, &changed);

        let new_messages = changed.messages;
        let has_decision = new_messages.iter().any(|(_, message)| matches!(message, GovernanceMessage::Decided(_)));
        if has_decision {
            self.federations.end_contracts(cx, &self.partners, &new_messages);
            self.zones.announce_partners(cx, view!(self));
            self.zones.follow_memberships(cx, &mut self.env, view!(self));
            // Partners must learn whether they may use this domain's offers.
            self.send_news(cx);
        }

        if !new_messages.is_empty() {
            self.federations.send_new_messages(cx, &mut self.env, &self.peers, &self.own_domain, &self.partners);
            self.pools.schedule(&mut self.env, &self.federations, cx.now);
        }
        self.federations.next_count(&mut self.env, &self.own_domain, cx.now);
    }

    /// Handles a peer's response to MINUTES, or the failure to get a response.
    pub(super) fn handle_sync_response(
        &mut self,
        cx: &mut Context<'_>,
        node: NodeId,
        federation: FederationId,
        answer: Result<Response, Refusal>,
    ) {
        let Some(mut exchange) = self.federations.take_exchange(node, federation) else {
            return;
        };
        let Some(domain) = self.federations.sync_domain(&self.own_domain, &self.partners, cx.now, &node) else {
            return;
        };

        let mut answer = match answer {
            Ok(Response::Minutes(answer)) if answer.federation == federation => answer,
            Ok(_) | Err(_) => {
                // A domain that has ended the partnership would refuse every retry. If it becomes a partner again, its
                // HELLO starts the next exchange.
                let has_left =
                    self.interconnect().relationship(&domain).is_some_and(|relationship| relationship.has_left());
                if !has_left || exchange.is_outdated {
                    self.federations.retry_sync(cx, &mut self.env, node);
                }
                return;
            }
        };
        if answer.is_deleted {
            let changed = self.federations.handle_deletion(cx.now, &domain, &federation);
            self.apply_changes(cx, changed);
            return;
        }

        let has_news = self.apply_messages(cx, std::mem::take(&mut answer.minutes));
        if has_news {
            // The exchange has made progress, even if the peer's summary is the same as before.
            exchange.theirs = None;
        }
        self.federations.continue_exchange(cx, &mut self.env, &self.peers, (node, domain), exchange, answer);
    }

    /// Applies messages from a peer. Returns whether any of them was new.
    fn apply_messages(&mut self, cx: &mut Context<'_>, messages: Vec<GovernanceMessage>) -> bool {
        let Some((changed, is_news)) = self.federations.receive(&self.own_domain, &self.partners, cx.now, messages)
        else {
            return false;
        };
        self.apply_changes(cx, changed);
        is_news
    }

    /// Handles MINUTES: applies a peer's messages about a federation, and responds with the messages that the peer
    /// lacks.
    pub(super) fn handle_sync(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        mut sync: GovernanceSync,
    ) -> Result<Response, Refusal> {
        let Some(domain) = self.federations.sync_domain(&self.own_domain, &self.partners, cx.now, &from) else {
            return Err(not_a_member());
        };
        if self.federations.governance().is_none() {
            return Err(not_a_member());
        }
        if self.partners.foreign().contains_key(&from) {
            self.zones.check_message_rate(cx.now, &domain)?;
        }

        if sync.is_deleted {
            let changed = self.federations.handle_deletion(cx.now, &domain, &sync.federation);
            self.apply_changes(cx, changed);
        }
        self.apply_messages(cx, std::mem::take(&mut sync.minutes));
        self.federations.sync_response(domain, sync)
    }
}
