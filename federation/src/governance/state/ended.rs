//! Federations that have ended, because they were dissolved or never created.
//!
//! The domain that initiated such a federation can delete it, and the oldest ones are dropped when space is needed.
//! Other domains may still send its messages afterwards, so its id is remembered, and those messages are refused.

use kernel::{Digest, DomainKey, FederationId, Time};
use rear_proto::{
    Code, Refusal, Signed,
    governance::{Decision, Outcome},
};
use serde::{Deserialize, Serialize};

use super::{
    GovernanceChanges, GovernanceState,
    entry::{FederationEntry, State},
};

/// Maximum number of ended federations to remember by id.
const MAX_ENDED: usize = 4096;

/// An ended federation, of which nothing else is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndedFederation {
    /// When this node deleted or dropped the federation.
    pub at: Time,
    /// Whether the federation was dissolved. If not, the vote on creating it failed, and it could still turn out that
    /// the teller has also signed a decision that created it.
    pub was_dissolved: bool,
    /// Whether the initiating domain has deleted it; the other members are told.
    pub is_deleted: bool,
}

impl GovernanceState {
    /// Deletes a federation that has ended and that this domain initiated.
    ///
    /// # Errors
    /// When there is no such federation, it has not ended, or another domain initiated it.
    pub fn delete(&mut self, now: Time, id: &FederationId, changed: &mut GovernanceChanges) -> Result<(), Refusal> {
        let Some(entry) = self.federations.get(id) else {
            return Err(Refusal::new(Code::NotFound, "there is no such federation"));
        };
        match entry.state() {
            State::Activated => return Err(Refusal::new(Code::Closed, "the federation is active: dissolve it first")),
            State::Pending => {
                return Err(Refusal::new(Code::Closed, "the vote on creating the federation is still open"));
            }
            State::Failed | State::Dissolved => {}
        }
        if entry.initiator(id) != Some(self.me) {
            let text = "only the domain that initiated the federation can delete it; the oldest ended federations \
                 are removed automatically when space is needed";
            return Err(Refusal::new(Code::NotAMember, text));
        }

        self.drop_ended(now, id, true, changed);
        Ok(())
    }

    /// Handles another domain's report that it has deleted a federation. Deletes it here too, if that domain initiated
    /// it and it has ended.
    pub fn handle_deletion(
        &mut self,
        now: Time,
        domain: &DomainKey,
        id: &FederationId,
        changed: &mut GovernanceChanges,
    ) {
        let Some(entry) = self.federations.get(id) else { return };
        if entry.has_ended() && entry.initiator(id) == Some(*domain) {
            self.drop_ended(now, id, true, changed);
        }
    }

    /// Returns the federation that ended first.
    pub(super) fn oldest_ended(&self) -> Option<FederationId> {
        let ended = self.federations.iter().filter(|(_, entry)| entry.has_ended());
        ended.min_by_key(|(id, entry)| (entry.last_decided(), **id)).map(|(id, _)| *id)
    }

    /// Drops the messages of an ended federation, and remembers only its id. `is_deleted` is `true` if the initiator
    /// has deleted the federation, and `false` if it merely makes room for another.
    pub(super) fn drop_ended(
        &mut self,
        now: Time,
        id: &FederationId,
        is_deleted: bool,
        changed: &mut GovernanceChanges,
    ) {
        let was_dissolved = self.federations.get(id).is_some_and(|entry| entry.state() == State::Dissolved);
        self.forget(id, changed);
        let forgotten = EndedFederation { at: now, was_dissolved, is_deleted };
        self.forgotten.insert(*id, forgotten);
        changed.forgotten.push((*id, Some(forgotten)));

        if self.forgotten.len() > MAX_ENDED
            && let Some((&oldest, _)) = self.forgotten.iter().min_by_key(|(id, ended)| (ended.at, **id))
        {
            self.forgotten.remove(&oldest);
            changed.forgotten.push((oldest, None));
        }
    }

    /// Restores the entry of a dropped federation.
    pub fn restore_ended(&mut self, id: FederationId, forgotten: EndedFederation) {
        self.forgotten.insert(id, forgotten);
    }

    /// Returns whether the initiating domain has deleted a federation.
    pub fn is_deleted(&self, id: &FederationId) -> bool {
        self.forgotten.get(id).is_some_and(|ended| ended.is_deleted)
    }

    /// Refuses a message of a dropped federation. `decision` is the content of the message, if that is a decision.
    ///
    /// The exception is a decision that creates a federation whose creation seemed to have failed. Such a decision
    /// takes precedence, so the federation no longer counts as dropped.
    pub(super) fn check_forgotten(
        &mut self,
        id: &FederationId,
        decision: Option<&Decision>,
        changed: &mut GovernanceChanges,
    ) -> Result<(), Refusal> {
        let Some(forgotten) = self.forgotten.get(id) else { return Ok(()) };
        let is_created = decision.is_some_and(|decision| {
            decision.outcome == Outcome::Passed && FederationId(decision.proposal.digest().0) == *id
        });
        if forgotten.was_dissolved || !is_created {
            return Err(Refusal::new(Code::Closed, "the federation has ended, and its records were deleted"));
        }
        self.forgotten.remove(id);
        changed.forgotten.push((*id, None));
        Ok(())
    }
}

impl FederationEntry {
    pub(super) fn has_ended(&self) -> bool {
        match self.state() {
            State::Failed | State::Dissolved => true,
            State::Pending | State::Activated => false,
        }
    }

    /// Returns the domain that proposed to create the federation.
    fn initiator(&self, id: &FederationId) -> Option<DomainKey> {
        let creation = self.decision(&Digest(id.0))?.claimed()?;
        Some(creation.proposal.claimed()?.initiator)
    }

    /// Returns the time of the federation's latest decision.
    fn last_decided(&self) -> Time {
        let logged = self.log.iter().flat_map(|log| log.decisions().map(|(_, decision)| decision));
        let decisions = logged.chain(&self.failed).filter_map(Signed::claimed);
        decisions.map(|decision| decision.at).max().unwrap_or_default()
    }
}
