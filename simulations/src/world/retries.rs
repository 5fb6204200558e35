//! Commands of operators that are retried on failure: making domains partners, and removing nodes.

use agent::{Command, CommandResponse};
use kernel::{IntentId, Span};
use rear_proto::Refusal;

use super::{ScheduledEvent, World, observe::WorldEvent};
use crate::plan::{DomainNo, FaultAct, NodeNo};

/// The validity of invitations, long enough for all partners to accept theirs.
pub(super) const INVITED: Span = Span::secs(3600);
/// The delay between two pairs of partners, so that not all HELLOs are sent at once.
const BETWEEN_PARTNERS: Span = Span::millis(2);
/// The most attempts for a command.
const MOST_TRIES: u32 = 20;

/// A step that waits for the response to a command.
#[derive(Debug, Clone, Copy)]
pub(crate) enum PendingStep {
    /// An invitation of a partner: the index of the pair in the plan, the node that will accept, and the number of
    /// attempts.
    Invited { pair: usize, accepter: NodeNo, tries: u32 },
    /// The acceptance of an invitation.
    Accepted { pair: usize, accepter: NodeNo, tries: u32 },
    /// The deletion of an intent, by its number in the plan.
    Deleted { number: u32 },
    /// The removal of a node from its domain, and the number of attempts.
    Removed { node: NodeNo, tries: u32 },
    /// The removal of a node by a test, which does not retry.
    RemovedByTest { node: NodeNo },
    /// The end of a loan, at the provider's supernode.
    LoanEnded { node: NodeNo },
    /// A command for a domain in a pool.
    Pool { lab: DomainNo, step: PoolStep },
    /// A batch of news from the workers of a job.
    Reported { node: NodeNo, intent: IntentId, batch: u64 },
}

/// A command whose response a pool's operator waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PoolStep {
    Invite,
    Join,
    Lend { machine: NodeNo },
}

impl World {
    /// Schedules the commands that make domains partners; returns the time by which they should be done.
    pub(super) fn plan_partners(&mut self, from: Span) -> Span {
        let mut at = from;
        for pair in 0..self.plan.partners.len() {
            at = at.plus(BETWEEN_PARTNERS);
            self.schedule_after(at, ScheduledEvent::Partner { pair, tries: 1 });
        }
        at.plus(Span::secs(5))
    }

    /// Creates an invitation for a pair of domains.
    pub(super) fn invite(&mut self, pair: usize, tries: u32) {
        let (inviter, accepter) = self.plan.partners[pair];
        let (Some(node), Some(with)) = (self.issuer(inviter), self.issuer(accepter)) else { return };
        let name = self.plan.domains[accepter as usize].name.clone();
        let setup = PendingStep::Invited { pair, accepter: with, tries };
        self.command(node, Command::PartnerInvite { name, ttl: INVITED }, Some(setup));
    }

    /// Accepts the invitation at the other domain.
    pub(super) fn accept(&mut self, pair: usize, accepter: NodeNo, tries: u32) {
        let Some(token) = self.tokens.get(&pair).cloned() else { return };
        let (inviter, _) = self.plan.partners[pair];
        let name = self.plan.domains[inviter as usize].name.clone();
        self.command(
            accepter,
            Command::PartnerAccept { token, name },
            Some(PendingStep::Accepted { pair, accepter, tries }),
        );
    }

    /// Handles the response to a command.
    pub(super) fn handle_response(&mut self, setup: Option<PendingStep>, result: Result<CommandResponse, Refusal>) {
        match (setup, result) {
            (None | Some(PendingStep::Deleted { .. }), _)
            | (Some(PendingStep::Accepted { .. } | PendingStep::Removed { .. }), Ok(_)) => {}
            (Some(PendingStep::RemovedByTest { node }), Ok(_)) => {
                self.notify_observers(&WorldEvent::Struck(&FaultAct::Remove { node }))
            }
            (Some(PendingStep::LoanEnded { node }), Ok(response)) => self.loan_ended(node, response),
            (Some(PendingStep::Pool { lab, step }), Ok(response)) => _ = self.pool_step_done(lab, step, response),
            (
                Some(PendingStep::RemovedByTest { .. } | PendingStep::LoanEnded { .. } | PendingStep::Pool { .. }),
                Err(_),
            ) => {}
            (Some(PendingStep::Reported { node, intent, batch }), result) => {
                self.batch_reported((node, intent), batch, &result)
            }
            (Some(PendingStep::Invited { pair, accepter, tries }), Ok(CommandResponse::PartnerInvited(token))) => {
                // The operators exchange the token outside the system.
                self.tokens.insert(pair, token);
                self.schedule_after(Span::millis(10), ScheduledEvent::Accept { pair, accepter, tries });
            }
            // An earlier attempt succeeded, and only its response was lost.
            (Some(PendingStep::Accepted { pair, accepter, .. }), Err(_)) if self.has_partner(accepter, pair) => {}
            // Bad links may need several attempts. A domain that was admitted by a token but did not receive the
            // response uses the same token again.
            (Some(PendingStep::Invited { pair, tries, .. }), _) if tries < MOST_TRIES => {
                self.schedule_after(Span::secs(1), ScheduledEvent::Partner { pair, tries: tries + 1 });
            }
            (Some(PendingStep::Accepted { pair, accepter, tries }), _) if tries < MOST_TRIES => {
                self.schedule_after(Span::secs(1), ScheduledEvent::Accept { pair, accepter, tries: tries + 1 });
            }
            // An issuer that lost its disk does not know its members yet.
            (Some(PendingStep::Removed { node, tries }), Err(_)) if tries < MOST_TRIES => {
                self.schedule_after(Span::secs(1), ScheduledEvent::Remove { node, tries: tries + 1 });
            }
            (Some(PendingStep::Removed { node, .. }), other) => {
                self.record_violation("setup", node, format!("cannot remove the node: {other:?}"));
            }
            (Some(PendingStep::Invited { accepter, .. } | PendingStep::Accepted { accepter, .. }), other) => {
                self.record_violation("setup", accepter, format!("cannot make the domains partners: {other:?}"));
            }
        }
    }

    /// Removes a node from its domain at the issuer; retries while that is down.
    pub(super) fn remove(&mut self, node: NodeNo, tries: u32) {
        let Some(issuer) = self.issuer(self.domain(node)).filter(|issuer| *issuer != node) else { return };
        if self.is_gone(issuer) {
            return;
        }
        if self.node(issuer).agent.is_none() {
            return self.schedule_after(Span::secs(1), ScheduledEvent::Remove { node, tries });
        }
        let id = self.node(node).id;
        self.command(issuer, Command::Remove(id), Some(PendingStep::Removed { node, tries }));
    }

    /// Returns a domain's first node, which admits and removes the others.
    pub(crate) fn issuer(&self, domain: DomainNo) -> Option<NodeNo> {
        self.plan.nodes.iter().position(|node| node.domain == domain).and_then(|at| NodeNo::try_from(at).ok())
    }

    /// Returns whether a node knows the other domain of a pair as a partner already.
    fn has_partner(&self, node: NodeNo, pair: usize) -> bool {
        let name = &self.plan.domains[self.plan.partners[pair].0 as usize].name;
        let mut partners = self.managers(node).into_iter().flat_map(|manager| manager.federation.partners(self.now));
        partners.any(|partner| partner.name == *name)
    }
}
