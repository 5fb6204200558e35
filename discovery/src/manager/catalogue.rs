//! Answers queries at a catalogue: each domain gets the offers signed for it, and no others.

use kernel::Ticket;
use rear_proto::{Action, Code, Refusal, Response, Trace, local::Caller, message::List};

use super::{Manager, feeds::domain_of};
use crate::messages::{Context, Effect};

impl Manager {
    /// Answers a LIST_FLAVOURS with the offers for the sender's domain. A catalogue never queries other nodes.
    pub(super) fn answer_from_catalogue(
        &self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        caller: &Caller,
        list: &List,
        trace: Trace,
    ) -> Result<(), Refusal> {
        let viewer = domain_of(caller, self.visibility.own_domain()).ok_or(Code::NotAMember)?;
        let listed = self.feed_state.catalogue.list(cx.now, viewer, list, &self.config);
        cx.emit(Effect::StepDone(trace, Action::PublishedLookedUp));
        cx.emit(Effect::StepDone(trace, Action::ListAnswered));
        cx.emit(Effect::Reply { ticket, answer: Response::Published(listed) });
        Ok(())
    }
}
