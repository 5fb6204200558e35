//! Turns the operator's commands into inputs for the managers.

use federation::commands::{CommandContext, OperatorCommand, UsedContract};
use kernel::{IntentId, Ticket};
use orchestrator::view::{Condition, LaterLines, LogPlace};
use rear::{EvictionCommand, EvictionOrder};
use rear_proto::{Code, Refusal, local::Side, workload::LogLine};

use super::Agent;
use crate::{
    command::{Command, CommandResponse},
    event::{Batch, Output},
    managers::ManagerId,
    route::ManagerInput,
};

impl Agent {
    /// Returns the log lines that the operator requests, and the number of the next line, if the replica has ended and
    /// its intent stores the lines. Returns `None` for any other command, which a manager has to handle.
    pub(super) fn kept_log(&self, command: &Command) -> Option<(Vec<LogLine>, u64)> {
        let Command::Logs { intent, workload, from, wait: _ } = command else { return None };
        match self.managers.orchestrator.log_of(intent, workload.as_deref())?.place {
            LogPlace::Live(_) => None,
            LogPlace::Kept(lines) => Some(LogLine::read_from(lines, *from)),
        }
    }

    /// Returns the refusal of new intents and orders, if this node was removed from its domain.
    pub(super) fn removal(&self) -> Option<Refusal> {
        let removal = self.managers.federation.own_domain().removal()?;
        Some(Refusal::new(Code::NotAMember, removal.to_string()))
    }

    /// Queues the input for a command, or carries the command out at once.
    ///
    /// # Errors
    /// When this node can't carry out the command now.
    pub(super) fn handle_command(
        &mut self,
        ticket: Ticket,
        command: Command,
        batch: &mut Batch,
    ) -> Result<(), Refusal> {
        if matches!(command, Command::Submit { .. } | Command::Reserve { .. })
            && let Some(refusal) = self.removal()
        {
            return Err(refusal);
        }

        let input = match command {
            Command::Submit { id, intent, contract } => {
                to_orchestrator(orchestrator::Input::Submit { ticket, id, intent, contract })
            }
            Command::Update { id, intent } => to_orchestrator(orchestrator::Input::Update { ticket, id, intent }),
            Command::Delete(id) => to_orchestrator(orchestrator::Input::Delete { ticket, id, deletes_data: false }),
            Command::DeleteWithData(id) => {
                to_orchestrator(orchestrator::Input::Delete { ticket, id, deletes_data: true })
            }
            Command::DeleteData(id) => to_orchestrator(orchestrator::Input::DeleteData { ticket, id }),
            Command::Restore(id) => to_orchestrator(orchestrator::Input::Restore { ticket, id }),
            Command::Control(id, control) => to_orchestrator(orchestrator::Input::Control { ticket, id, control }),
            Command::Logs { intent, workload, from, wait } => {
                let log = self.managers.orchestrator.whole_log(&intent, workload.as_deref(), u64::MAX);
                let Some(LaterLines::Live(request, _)) = log.map(|log| log.later) else {
                    return Err(Refusal::new(Code::NotFound, self.explain_missing_log(intent, workload.as_deref())));
                };
                ManagerInput::Vfabric(vfabric::Input::Logs { ticket, request, from, wait })
            }
            Command::Discover { selector, k, explain } => {
                ManagerInput::Discovery(discovery::Input::Discover { ticket, selector, k, explain })
            }
            Command::Offer(offer) => ManagerInput::Rear(rear::Input::Offer { ticket, offer }),
            Command::Withdraw(flavour) => ManagerInput::Rear(rear::Input::Withdraw { ticket, flavour }),
            Command::Drain(on) => ManagerInput::Rear(rear::Input::Drain { ticket, on }),
            Command::Lending(change) => ManagerInput::Rear(rear::Input::Lending { ticket, change }),
            Command::Evict { allocation, owner, name, reason } => {
                let fingerprints = self.managers.vfabric.provider().fingerprints(allocation);
                let command = EvictionCommand::Evict(EvictionOrder { allocation, owner, name, fingerprints, reason });
                ManagerInput::Rear(rear::Input::Eviction { ticket, command: Box::new(command) })
            }
            Command::UndoEviction(id) => {
                ManagerInput::Rear(rear::Input::Eviction { ticket, command: Box::new(EvictionCommand::Undo(id)) })
            }
            Command::RemoveArchived(manifest) => {
                self.changed[ManagerId::Contract as usize] = true;
                batch.rows.extend(self.managers.contract.remove_archived(&manifest)?);
                let result = Ok(CommandResponse::Rear(rear::messages::CommandResponse::Released));
                batch.outputs.push(Output::Respond { ticket, result });
                return Ok(());
            }
            Command::Reserve { flavour, provider, need, exactly, mode, term, activate_within, key } => {
                ManagerInput::Rear(rear::Input::OperatorReserve {
                    ticket,
                    flavour,
                    provider,
                    need,
                    exactly,
                    mode,
                    term,
                    activate_within,
                    key,
                })
            }
            Command::Purchase(key) => ManagerInput::Rear(rear::Input::OperatorPurchase { ticket, key }),
            Command::Renew(contract) => ManagerInput::Contract(contract::Input::RenewByHand { ticket, contract }),
            Command::Release(id) => {
                ManagerInput::Rear(rear::Input::OperatorRelease { ticket, id, deletes_data: false })
            }
            Command::ReleaseWithData(id) => {
                ManagerInput::Rear(rear::Input::OperatorRelease { ticket, id, deletes_data: true })
            }
            Command::Invite { role, ttl } => ManagerInput::Federation(federation::Input::Invite { ticket, role, ttl }),
            Command::Remove(node) => ManagerInput::Federation(federation::Input::Remove { ticket, node }),
            Command::PartnerInvite { name, ttl } => {
                ManagerInput::Federation(federation::Input::PartnerInvite { ticket, name, ttl })
            }
            Command::PartnerAccept { token, name } => {
                ManagerInput::Federation(federation::Input::PartnerAccept { ticket, token, name })
            }
            Command::PartnerSwitch { name, on } => {
                ManagerInput::Federation(federation::Input::SetPartnerAccess { ticket, name, on })
            }
            Command::PartnerRemove { name, force } => {
                let uses = self.contracts_in_use();
                ManagerInput::Federation(federation::Input::PartnerRemove { ticket, name, force, uses })
            }
            Command::Operate(verb) => {
                // The guarantees of a zone depend on its nodes' offers, which only Discovery knows. So copy the offers
                // for the commands that share a zone.
                let is_share = matches!(
                    verb,
                    OperatorCommand::Share { .. } | OperatorCommand::ShareAll { .. } | OperatorCommand::Lend { .. }
                );
                let offers =
                    if is_share { self.managers.discovery.offers_of_domain().cloned().collect() } else { Vec::new() };
                let known = CommandContext { uses: self.contracts_in_use(), offers };
                ManagerInput::Federation(federation::Input::OperatorCommand { ticket, verb: Box::new(verb), known })
            }
            Command::Follow(command) => ManagerInput::Discovery(discovery::Input::PullCommand { ticket, command }),
            Command::Library(command) => {
                let credentials = self.managers.federation.own_domain().credentials().map(Box::new);
                ManagerInput::Library(Box::new(library::Input::Command { ticket, command, credentials }))
            }
            Command::Folders(command) => {
                ManagerInput::Library(Box::new(library::Input::FolderCommand { ticket, command }))
            }
            Command::Handover(command) => ManagerInput::Handover(Box::new(handover::Input { ticket, command })),
            Command::MeasureResults(sizes) => {
                batch.outputs.push(Output::Respond { ticket, result: Ok(CommandResponse::Noted) });
                to_orchestrator(orchestrator::Input::ResultSizes(sizes))
            }
            Command::Gateway { partner, report } => {
                ManagerInput::Federation(federation::Input::Gateway { ticket, partner, report })
            }
            Command::Govern(act) => {
                ManagerInput::Federation(federation::Input::FederationAction { ticket, act: Box::new(act) })
            }
        };
        self.queue.push(input);
        Ok(())
    }

    /// Returns the reason why an intent, or the named workload of it, has no replica whose log could be read.
    fn explain_missing_log(&self, intent: IntentId, workload: Option<&str>) -> String {
        if let Some(hint) = self.managers.orchestrator.schedule_log_hint(intent, workload) {
            return hint;
        }
        if let Some(hint) = self.managers.orchestrator.waiting_hint(&intent, workload) {
            return hint;
        }
        if let Some(view) = self.managers.orchestrator.intent(&intent)
            && view.standing.condition == Condition::Stopped
        {
            return format!("'{}' is stopped, and this node doesn't keep such logs when it restarts", view.name);
        }
        let which = match workload {
            Some(name) => format!(" with a service '{name}'"),
            None => String::new(),
        };
        format!("there is no running workload {intent}{which}")
    }

    /// Returns the live contracts that this node has bought, with the partner's zone if it is known.
    fn contracts_in_use(&self) -> Vec<UsedContract> {
        let mut used = Vec::new();
        for contract in self.managers.contract.contracts() {
            if contract.state.is_live() && contract.role == Side::Consumer {
                let zone_name = self.managers.discovery.zone_of(&contract.seller, contract.flavour);
                let zone = zone_name.and_then(|name| name.parse().ok());
                used.push(UsedContract { seller: contract.seller, zone, contract: contract.id });
            }
        }
        used
    }
}

fn to_orchestrator(input: orchestrator::Input) -> ManagerInput {
    ManagerInput::Orchestrator(Box::new(input))
}
