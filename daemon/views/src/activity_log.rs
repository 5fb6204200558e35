//! The lines of the default log: one for each join and removal of a node, for the start and the end of each contract,
//! and for the end of each job or other workload.
//!
//! A line is written when the agent decides, so a crash before the rows are on disk can repeat it. Names are fields,
//! which the log quotes and escapes. The reasons of failures are left out, because they may quote a user's command.

use std::collections::{BTreeMap, BTreeSet};

use agent::{Batch, Event, Managers, Output, Watch};
use daemon_host::host::Observer;
use kernel::{ContractId, IntentId, NodeId, Span, Time};
use orchestrator::{Phase, view::TasksView};
use rear_proto::{
    Response, Table,
    local::Side,
    membership::{Certificate, Role},
    user::UserName,
};

use crate::providers::Names;

/// How long the line of a join waits for the node's name, which only arrives once the new node's daemon runs. That is
/// enough to type the command that starts it.
const NAME_TIMEOUT: Span = Span::secs(60);

/// Writes the lines, and passes all events on to another observer.
pub struct ActivityLog {
    next: Box<dyn Observer>,
    stage: Stage,
    /// The joins whose lines wait for a name.
    joins: BTreeMap<NodeId, Join>,
    removed: BTreeSet<NodeId>,
    live_contracts: BTreeSet<ContractId>,
    /// Whether each intent that isn't deleted has ended.
    has_ended: BTreeMap<IntentId, bool>,
}

/// How far the agent has come with its start.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Restored,
    Starting,
    Running,
}

/// A node that this node has admitted.
struct Join {
    at: Time,
    role: Role,
    user: Option<UserName>,
    is_temporary: bool,
}

impl ActivityLog {
    /// Makes the observer for an agent that has yet to start.
    pub fn new(next: Box<dyn Observer>) -> Self {
        Self {
            next,
            stage: Stage::Restored,
            joins: BTreeMap::new(),
            removed: BTreeSet::new(),
            live_contracts: BTreeSet::new(),
            has_ended: BTreeMap::new(),
        }
    }

    /// Notes what earlier runs have logged. `batch` is that of the agent's start.
    fn note_start(&mut self, batch: &Batch, managers: &Managers) {
        let live = managers.contract.contracts().filter(|contract| contract.state.is_live());
        self.live_contracts = live.map(|contract| contract.id).collect();
        for output in &batch.outputs {
            // The start repeats the stored removals, and ends the contracts that have expired in the meantime.
            if let Output::Block(node) = output {
                self.removed.insert(*node);
            } else if let Output::Changed(Watch::Contract(id)) = output {
                self.live_contracts.insert(*id);
            }
        }
        for id in managers.orchestrator.ids() {
            self.note_phase(id, managers.orchestrator.phase(&id));
        }
    }

    fn log_batch(&mut self, now: Time, batch: &Batch, managers: &Managers) {
        let mut contracts = BTreeSet::new();
        let mut intents = BTreeSet::new();
        for output in &batch.outputs {
            if let Output::Changed(Watch::Contract(id)) = output {
                contracts.insert(*id);
            } else if let Output::Changed(Watch::Intent(id)) = output {
                intents.insert(*id);
            } else if let Output::Block(node) = output {
                self.log_removal(*node, managers);
            } else if let Output::Reply { response, .. } = output
                && let Response::Joined(joined) = &response.answer
                && let Some(certificate) = joined.credentials.certificate.claimed()
            {
                self.note_join(now, certificate, batch, managers);
            }
        }

        let own_domain = managers.federation.own_domain();
        let is_due =
            |node: &NodeId, join: &mut Join| own_domain.name(node).is_some() || now.since(join.at) >= NAME_TIMEOUT;
        for (node, join) in self.joins.extract_if(.., is_due) {
            join.log(node, own_domain.name(&node));
        }
        for id in contracts {
            self.log_contract(now, id, managers);
        }
        for id in intents {
            let has_just_ended = self.note_phase(id, managers.orchestrator.phase(&id));
            if has_just_ended {
                log_end(id, managers);
            }
        }
    }

    /// Notes a response to JOIN, if it admits a node. Renewals and repeats get the same response.
    fn note_join(&mut self, now: Time, certificate: &Certificate, batch: &Batch, managers: &Managers) {
        // A join uses up its token, except that any number of temporary members share one.
        let is_temporary = certificate.temporary.is_some();
        let changed_table = if is_temporary { Table::Members } else { Table::Tokens };
        if !batch.rows.iter().any(|row| row.table == changed_table) {
            return;
        }
        let user = match certificate.temporary {
            Some(member) => member.user,
            None => user_of(&certificate.node, managers),
        };
        self.joins.insert(certificate.node, Join { at: now, role: certificate.role, user, is_temporary });
    }

    fn log_removal(&mut self, node: NodeId, managers: &Managers) {
        let own_domain = managers.federation.own_domain();
        self.removed.retain(|node| own_domain.is_revoked(node));
        // Another issuer may extend a removal, which then arrives again.
        let is_new = self.removed.insert(node);
        if !is_new {
            return;
        }

        let name = own_domain.name(&node);
        if let Some(join) = self.joins.remove(&node) {
            join.log(node, name);
        }
        let user = user_of(&node, managers);
        tracing::info!(%node, name, user = user.as_ref().map(UserName::as_str), "a node was removed from the domain");
    }

    fn log_contract(&mut self, now: Time, id: ContractId, managers: &Managers) {
        let Some(contract) = managers.contract.contract(&id) else {
            // The node lists so few ended contracts that it has already dropped this one.
            self.live_contracts.remove(&id);
            tracing::info!(contract = %id, "a contract has ended");
            return;
        };
        let is_new = self.live_contracts.insert(id);
        let mut events = Vec::new();
        if is_new {
            events.push(("a contract was signed", None));
        }
        if let Some(reason) = contract.reason {
            self.live_contracts.remove(&id);
            events.push(("a contract has ended", Some(reason.name())));
        }

        let names = Names::new(managers, now);
        let peer = match contract.role {
            Side::Consumer => contract.seller,
            Side::Provider => contract.buyer,
        };
        let user = managers.contract.named_user(&id);
        for (text, reason) in events {
            let buyer = names.or_id(&contract.buyer);
            let seller = names.or_id(&contract.seller);
            let amount = contract.partition.to_string();
            tracing::info!(
                contract = %id,
                request = %contract.request,
                role = contract.part.name(),
                buyer = buyer.as_str(),
                seller = seller.as_str(),
                %peer,
                user = user.as_ref().map(UserName::as_str),
                amount = amount.as_str(),
                price = %contract.price,
                reason,
                "{text}"
            );
        }
    }

    /// Notes an intent's phase, which is `None` once it is forgotten. Returns whether the intent has just ended.
    fn note_phase(&mut self, id: IntentId, phase: Option<Phase>) -> bool {
        let Some(phase) = phase.filter(|phase| *phase != Phase::Deleted) else {
            let had_ended = self.has_ended.remove(&id);
            return had_ended == Some(false);
        };
        let had_ended = self.has_ended.insert(id, phase.has_ended());
        phase.has_ended() && had_ended != Some(true)
    }
}

impl Observer for ActivityLog {
    fn before_event(&mut self, now: Time, event: Option<&Event>) {
        self.next.before_event(now, event);
        // A correction of the clock is an event that can come before the start.
        if self.stage == Stage::Restored && event.is_none() {
            self.stage = Stage::Starting;
        }
    }

    fn after_decision(&mut self, now: Time, batch: &Batch, managers: &Managers) {
        self.next.after_decision(now, batch, managers);
        if self.stage == Stage::Starting {
            self.note_start(batch, managers);
            self.stage = Stage::Running;
        }
        if self.stage == Stage::Running {
            self.log_batch(now, batch, managers);
        }
    }

    fn needs_all_outputs(&self) -> bool {
        self.next.needs_all_outputs()
    }
}

impl Drop for ActivityLog {
    /// Writes the lines that still wait for a name, because the next run won't know of them.
    fn drop(&mut self) {
        for (node, join) in &self.joins {
            join.log(*node, None);
        }
    }
}

impl Join {
    fn log(&self, node: NodeId, name: Option<&str>) {
        tracing::info!(
            %node,
            name,
            role = self.role.name(),
            user = self.user.as_ref().map(UserName::as_str),
            temporary = self.is_temporary.then_some(true),
            "a node has joined the domain"
        );
    }
}

/// Returns the user for whom a member was invited.
fn user_of(node: &NodeId, managers: &Managers) -> Option<UserName> {
    managers.federation.rosters().member_users().get(node).copied()
}

/// Writes the line of an intent that has ended.
fn log_end(id: IntentId, managers: &Managers) {
    let Some(intent) = managers.orchestrator.intent(&id) else { return };
    let name = intent.name.as_str();
    let user = intent.user.or(managers.federation.rosters().node_user());
    let user = user.as_ref().map(UserName::as_str);
    let phase = intent.phase.name();
    let Some(tasks) = &intent.tasks else {
        tracing::info!(%id, name, user, state = phase, "a workload has ended");
        return;
    };
    let is_stopped = tasks.is_stopped && intent.phase == Phase::Failed;
    let state = if is_stopped { "Stopped" } else { phase };
    let TasksView { count, succeeded, failed, .. } = *tasks;
    tracing::info!(%id, name, user, state, tasks = count, succeeded, failed, "a job has ended");
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the positions of the phases at which an intent ends.
    fn ends(phases: &[Option<Phase>]) -> Vec<usize> {
        let mut log = ActivityLog::new(Box::new(()));
        let mut ends = Vec::new();
        for (position, phase) in phases.iter().enumerate() {
            let has_just_ended = log.note_phase(IntentId([1; 16]), *phase);
            if has_just_ended {
                ends.push(position);
            }
        }
        ends
    }

    #[test]
    fn an_intent_ends_once_unless_it_is_retried() {
        let [running, failed, succeeded, deleted] =
            [Phase::Running, Phase::Failed, Phase::Succeeded, Phase::Deleted].map(Some);
        assert_eq!(ends(&[running, succeeded, succeeded, deleted, None]), [1]);
        assert_eq!(ends(&[running, deleted, deleted, None]), [1]);
        assert_eq!(ends(&[failed, failed, running, succeeded]), [0, 3]);
    }
}
