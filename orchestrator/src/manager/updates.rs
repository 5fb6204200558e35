//! Carries out the commands that change a live intent.
//!
//! Each change begins as a *proposal*. If a changed replica must stay at the provider that has its data, a *probe*
//! first asks that provider whether it has room. The response to the command waits for all probes.

use kernel::{IntentId, Ticket};
use manager_messages::ToOrchestrator;
use rear_proto::{Code, Refusal};

use super::{Manager, respond};
use crate::{
    intent::Intent,
    intent_state::IntentState,
    messages::Effect,
    replica::set::ReplicaSet,
    rollout::{
        proposal::Proposal,
        revision::Revision,
        submissions::{learn_images, learn_rules},
    },
};

impl Manager {
    /// Handles a new submission of a live intent.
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
        // Otherwise, two jobs could wait for each other.
        if !intent.earlier_jobs().is_empty() {
            let text = "a job that waits for other jobs can't replace a workload: give it another name";
            return respond(ticket, id, Err(Refusal::new(Code::Malformed, text)), cx);
        }
        let Some(state) = self.intents.get(&id) else {
            let refusal = Refusal::new(Code::NotFound, format!("there is no active workload {id}"));
            return respond(ticket, id, Err(refusal), cx);
        };
        intent.user = state.intent().user;
        let revision = Revision::submission(state.submissions.as_stored(&state.set, intent.clone()), deletes_data);

        // If a move to this very version is under way, let it continue instead of starting it again.
        if !deletes_data
            && let Some(volume_move) = &state.volume_move
            && volume_move.intent == revision.intent
            && volume_move.stopped.is_empty()
        {
            return respond(ticket, id, Ok(()), cx);
        }

        if !self.is_submitted(&id, &intent) {
            return self.propose(cx, id, Proposal::new(ticket, revision, Some(intent)));
        }

        // The submission equals the current version, so it needs no rollout. It still cancels a move to another
        // version, and may bring details that the comparison ignores.
        self.with(cx, id, |state, cx| {
            state.supersede_move(cx);
            learn_images(cx, &mut state.set, &intent);
            learn_rules(cx, &mut state.set, &intent);
            state.submissions.renew_pulls(cx, &mut state.set, &intent);
        });
        respond(ticket, id, Ok(()), cx);
    }

    /// Begins to move an intent to another domain. This replaces a move that is under way, unless that move leads to
    /// the same domain.
    pub(super) fn move_to(
        &mut self,
        cx: &mut kernel::Context<'_, Effect>,
        ticket: Ticket,
        id: IntentId,
        domain: String,
    ) {
        let Some(IntentState { set, volume_move: Some(running), .. }) = self.intents.get(&id) else {
            return self.revise(cx, ticket, id, |set| Ok(Revision::move_to(set, domain)));
        };

        // Services that only the running move has stopped must not stay stopped after the new move.
        let revision = Revision { stopped: running.stopped_before.clone(), ..Revision::move_to(set, domain) };
        match revision.intent.check() {
            Err(invalid) => respond(ticket, id, Err(Refusal::new(Code::Malformed, invalid.why)), cx),
            Ok(()) if running.intent.place.domains == revision.intent.place.domains => respond(ticket, id, Ok(()), cx),
            Ok(()) => self.propose(cx, id, Proposal::new(ticket, revision, None)),
        }
    }

    /// Carries out a command that derives the next version of an intent from its current version.
    pub(super) fn revise(
        &mut self,
        cx: &mut kernel::Context<'_, Effect>,
        ticket: Ticket,
        id: IntentId,
        next: impl FnOnce(&ReplicaSet) -> Result<Revision, Refusal>,
    ) {
        self.with(cx, id, IntentState::clear_move_failure);
        match self.next_revision(id, next) {
            Ok(Some(revision)) => self.propose(cx, id, Proposal::new(ticket, revision, None)),
            Ok(None) => respond(ticket, id, Ok(()), cx),
            Err(refusal) => respond(ticket, id, Err(refusal), cx),
        }
    }

    /// Derives and checks the next version of an intent. Returns `None` if that version would change nothing.
    fn next_revision(
        &self,
        id: IntentId,
        next: impl FnOnce(&ReplicaSet) -> Result<Revision, Refusal>,
    ) -> Result<Option<Revision>, Refusal> {
        let Some(state) = self.intents.get(&id) else {
            return Err(Refusal::new(Code::NotFound, format!("there is no workload {id}")));
        };
        state.check_live()?;
        let revision = next(&state.set)?;
        revision.intent.check().map_err(|invalid| Refusal::new(Code::Malformed, invalid.why))?;
        if revision.changes(&state.set) { Ok(Some(revision)) } else { Ok(None) }
    }

    /// Checks a proposal and sends its probes. A proposal that needs no probes is applied at once.
    fn propose(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId, proposal: Proposal) {
        let ticket = proposal.ticket;
        if let Err(refusal) = self.check_growth_limit(id, &proposal.revision) {
            return respond(ticket, id, Err(refusal), cx);
        }

        let mut result = Ok(());
        self.with(cx, id, |state, cx| result = state.propose(cx, proposal));
        match result {
            Ok(()) => self.apply_if_confirmed(cx, id),
            Err(refusal) => respond(ticket, id, Err(refusal), cx),
        }
    }

    /// Applies an intent's proposal and responds to its command, if all its probes have succeeded.
    fn apply_if_confirmed(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId) {
        let Some(state) = self.intents.get_mut(&id) else { return };
        let Some(proposal) = state.proposal.take_if(|proposal| proposal.is_confirmed()) else { return };

        let mut result = Ok(());
        self.with(cx, id, |state, cx| {
            proposal.end_probes(cx);
            result = state.apply(cx, &proposal.revision);
            if result.is_ok()
                && state.volume_move.is_none()
                && let Some(submitted) = &proposal.submitted
            {
                state.submissions.renew_pulls(cx, &mut state.set, submitted);
            }
        });

        // The change may have removed schedules. Their runs are deleted, but not the runs' data.
        self.delete_runs(cx, id, false);
        respond(proposal.ticket, id, result, cx);
    }

    /// Handles the answer to a probe. Returns `false` if the message is about something else.
    pub(super) fn follow_probe(&mut self, cx: &mut kernel::Context<'_, Effect>, message: &ToOrchestrator) -> bool {
        let (request, refusal) = match message {
            ToOrchestrator::Held { request } => (*request, None),
            ToOrchestrator::Failed { request, refusal } => (*request, Some(refusal)),
            _ => return false,
        };
        let Some(owner) = self.requests.owner(request) else { return false };
        // A probe belongs to no replica.
        if owner.replica != usize::MAX {
            return false;
        }

        self.with(cx, owner.intent, |state, cx| state.probed(cx, request, refusal));
        self.apply_if_confirmed(cx, owner.intent);
        true
    }
}
