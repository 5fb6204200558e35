//! Carries out the commands that change a live intent. Their response may have to wait for providers.

use kernel::{IntentId, Ticket};
use manager_messages::ToOrchestrator;
use rear_proto::{Code, Refusal};

use super::{Manager, respond};
use crate::{
    intent::Intent,
    messages::Effect,
    replica::set::ReplicaSet,
    rollout::{
        proposal::Proposal,
        revision::Revision,
        submissions::{learn_images, learn_rules},
    },
};

impl Manager {
    pub(super) fn update(
        &mut self,
        cx: &mut kernel::Context<'_, Effect>,
        ticket: Ticket,
        id: IntentId,
        mut intent: Intent,
        deletes_data: bool,
    ) {
        if let Err(invalid) = intent.check() {
            return respond(ticket, id, Err(Refusal::new(Code::Malformed, invalid.to_string())), cx);
        }
        let Some(state) = self.intents.get(&id) else {
            return respond(
                ticket,
                id,
                Err(Refusal::new(Code::NotFound, format!("there is no active workload {id}"))),
                cx,
            );
        };
        intent.user = state.intent().user;
        let revision = Revision::submission(state.submissions.as_stored(&state.set, intent.clone()), deletes_data);
        if !deletes_data
            && state.volume_move.as_ref().is_some_and(|it| it.intent == revision.intent && it.stopped.is_empty())
        {
            return respond(ticket, id, Ok(()), cx);
        }

        if !self.is_submitted(&id, &intent) {
            return self.propose(cx, id, Proposal::new(ticket, revision, Some(intent)));
        }
        self.with(cx, id, |state, cx| {
            state.supersede_move(cx);
            learn_images(cx, &mut state.set, &intent);
            learn_rules(cx, &mut state.set, &intent);
            state.submissions.renew_pulls(cx, &mut state.set, &intent);
        });
        respond(ticket, id, Ok(()), cx);
    }

    /// Begins a move. It replaces a running one, unless that leads to the same domain.
    pub(super) fn move_to(
        &mut self,
        cx: &mut kernel::Context<'_, Effect>,
        ticket: Ticket,
        id: IntentId,
        domain: String,
    ) {
        let Some((set, running)) = self.intents.get(&id).and_then(|it| Some((&it.set, it.volume_move.as_ref()?)))
        else {
            return self.revise(cx, ticket, id, |set| Ok(Revision::move_to(set, domain)));
        };
        let revision = Revision { stopped: running.stopped_before.clone(), ..Revision::move_to(set, domain) };
        match revision.intent.check() {
            Err(invalid) => respond(ticket, id, Err(Refusal::new(Code::Malformed, invalid.why)), cx),
            Ok(()) if running.intent.place.domains == revision.intent.place.domains => respond(ticket, id, Ok(()), cx),
            Ok(()) => self.propose(cx, id, Proposal::new(ticket, revision, None)),
        }
    }

    /// Carries out a command that derives the next version of an intent from the present one.
    pub(super) fn revise(
        &mut self,
        cx: &mut kernel::Context<'_, Effect>,
        ticket: Ticket,
        id: IntentId,
        next: impl FnOnce(&ReplicaSet) -> Result<Revision, Refusal>,
    ) {
        self.with(cx, id, |state, cx| cx.is_dirty |= state.move_failure.take().is_some());
        let state =
            self.intents.get(&id).ok_or_else(|| Refusal::new(Code::NotFound, format!("there is no workload {id}")));
        let revision = state.and_then(|state| {
            state.check_live()?;
            let revision = next(&state.set)?;
            revision.intent.check().map_err(|invalid| Refusal::new(Code::Malformed, invalid.why))?;
            Ok(revision.changes(&state.set).then_some(revision))
        });
        match revision {
            Ok(Some(revision)) => self.propose(cx, id, Proposal::new(ticket, revision, None)),
            unchanged => respond(ticket, id, unchanged.map(drop), cx),
        }
    }

    fn propose(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId, proposal: Proposal) {
        let ticket = proposal.ticket;
        let mut result = self.check_growth_limit(id, &proposal.revision);
        if result.is_ok() {
            self.with(cx, id, |state, cx| result = state.propose(cx, proposal));
        }
        if result.is_ok() { self.apply_if_confirmed(cx, id) } else { respond(ticket, id, result, cx) }
    }

    fn apply_if_confirmed(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId) {
        let confirmed = self.intents.get_mut(&id).and_then(|state| state.proposal.take_if(|it| it.is_confirmed()));
        let Some(proposal) = confirmed else { return };
        let mut result = Ok(());
        self.with(cx, id, |state, cx| {
            proposal.end_probes(cx);
            result = state.apply(cx, &proposal.revision);
            if let (Ok(()), Some(submitted), None) = (&result, &proposal.submitted, &state.volume_move) {
                state.submissions.renew_pulls(cx, &mut state.set, submitted);
            }
        });
        self.delete_runs(cx, id, false);
        respond(proposal.ticket, id, result, cx);
    }

    /// Handles the answer to a probe; returns `None` if the message is about something else.
    pub(super) fn follow_probe(
        &mut self,
        cx: &mut kernel::Context<'_, Effect>,
        message: &ToOrchestrator,
    ) -> Option<()> {
        let (request, refusal) = match message {
            ToOrchestrator::Held { request } => (*request, None),
            ToOrchestrator::Failed { request, refusal } => (*request, Some(refusal)),
            _ => return None,
        };
        let id = self.requests.owner(request).filter(|owner| owner.replica == usize::MAX)?.intent;
        self.with(cx, id, |state, cx| state.probed(cx, request, refusal));
        self.apply_if_confirmed(cx, id);
        Some(())
    }
}
