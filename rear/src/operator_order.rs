//! An operator's order: its data and its stage.

use std::collections::VecDeque;

use kernel::{FlavourId, Key, Resources, Span, Ticket};
use rear_proto::{Code, Mode, Refusal, local::Candidate, partition};

use crate::{
    attempt::Attempt,
    messages::{CommandResponse, Context, Effect},
};

/// An operator's order.
#[derive(Debug)]
pub(crate) struct OperatorOrder {
    /// Ticket of the operator that waits, if any.
    pub(crate) ticket: Option<Ticket>,
    pub(crate) flavour: FlavourId,
    pub(crate) need: Resources,
    pub(crate) exactly: bool,
    pub(crate) mode: Mode,
    pub(crate) term: Span,
    pub(crate) activate_within: Span,
    pub(crate) key: Key,
    pub(crate) stage: OperatorOrderStage,
    /// Other sellers of the same flavour.
    pub(crate) attempts: VecDeque<Attempt>,
    pub(crate) tries: u64,
}

kernel::rebase!(OperatorOrder: attempts);

/// The stage of the order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OperatorOrderStage {
    Finding,
    Reserving(Key),
    Held(Key),
    Purchasing(Key),
}

impl OperatorOrder {
    /// Returns an order that asks for nothing yet.
    pub(crate) fn new(ticket: Ticket, key: Key) -> Self {
        Self {
            ticket: Some(ticket),
            flavour: FlavourId([0; 16]),
            need: Resources::default(),
            exactly: true,
            mode: Mode::Hold,
            term: Span::ZERO,
            activate_within: Span::ZERO,
            key,
            stage: OperatorOrderStage::Finding,
            attempts: VecDeque::new(),
            tries: 0,
        }
    }

    /// Responds to the operator, once.
    pub(crate) fn respond(&mut self, cx: &mut Context<'_>, result: Result<CommandResponse, Refusal>) {
        if let Some(ticket) = self.ticket.take() {
            cx.emit(Effect::Respond { ticket, result });
        }
    }

    /// Returns the order for one provider.
    pub(crate) fn attempt(&self, candidate: Candidate, is_of_domain: bool) -> Result<Attempt, Refusal> {
        let flavour = &candidate.flavour;
        let partition = if self.exactly { self.need } else { partition::covering(flavour, &self.need)? };
        partition::check(flavour, &partition)?;
        let price = flavour.price_of(&partition).ok_or_else(|| {
            Refusal::new(Code::TooLarge, format!("flavour {}: the price is too large to compute", flavour.id))
        })?;
        Ok(Attempt::new(candidate, is_of_domain, partition, price))
    }
}
