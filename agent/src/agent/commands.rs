//! Turns the operator's commands into inputs for the managers.

use federation::commands::{CommandContext, OperatorCommand, UsedContract};
use kernel::Ticket;
use orchestrator::view::LogPlace;
use rear_proto::{Code, Refusal, local::Side, workload::LogLine};

use super::Agent;
use crate::{command::Command, route::ManagerInput};

impl Agent {
    /// Returns the log lines that the operator requests, if the replica has ended and its intent stores them.
    pub(super) fn kept_log(&self, command: &Command) -> Option<(Vec<LogLine>, u64)> {
        let Command::Logs { intent, workload, from, wait: _ } = command else { return None };
        match self.managers.orchestrator.log_of(intent, workload.as_deref())?.place {
            LogPlace::Live(_) => None,
            LogPlace::Kept(lines) => Some(LogLine::read_from(lines, *from)),
        }
    }

    /// Returns the refusal of new intents and orders, if this node was removed from its domain.
    pub(super) fn removal(&self) -> Option<Refusal> {
        self.managers
            .federation
            .own_domain()
            .removal()
            .map(|removal| Refusal::new(Code::NotAMember, removal.to_string()))
    }

    /// Returns the input for a command.
    ///
    /// # Errors
    /// When this node can't carry out the command now.
    pub(super) fn command_input(&self, ticket: Ticket, command: Command) -> Result<ManagerInput, Refusal> {
        if matches!(command, Command::Submit { .. } | Command::Reserve { .. })
            && let Some(refusal) = self.removal()
        {
            return Err(refusal);
        }
        let intents = |input| ManagerInput::Orchestrator(Box::new(input));
        Ok(match command {
            Command::Submit { id, intent, contract } => {
                intents(orchestrator::Input::Submit { ticket, id, intent, contract })
            }
            Command::Update { id, intent } => intents(orchestrator::Input::Update { ticket, id, intent }),
            Command::Delete(id) => intents(orchestrator::Input::Delete { ticket, id, deletes_data: false }),
            Command::DeleteWithData(id) => intents(orchestrator::Input::Delete { ticket, id, deletes_data: true }),
            Command::DeleteData(id) => intents(orchestrator::Input::DeleteData { ticket, id }),
            Command::Restore(id) => intents(orchestrator::Input::Restore { ticket, id }),
            Command::Control(id, control) => intents(orchestrator::Input::Control { ticket, id, control }),
            Command::Logs { intent, workload, from, wait } => {
                let request = self.managers.orchestrator.request_of(&intent, workload.as_deref()).ok_or_else(|| {
                    let hint = self.managers.orchestrator.schedule_log_hint(intent, workload.as_deref());
                    let hint = hint.or_else(|| self.managers.orchestrator.waiting_hint(&intent, workload.as_deref()));
                    let which = workload.map_or_else(String::new, |name| format!(" with a service '{name}'"));
                    Refusal::new(
                        Code::NotFound,
                        hint.unwrap_or_else(|| format!("there is no running workload {intent}{which}")),
                    )
                })?;
                ManagerInput::Vfabric(vfabric::Input::Logs { ticket, request, from, wait })
            }
            Command::Discover { selector, k, explain } => {
                ManagerInput::Discovery(discovery::Input::Discover { ticket, selector, k, explain })
            }
            Command::Offer(offer) => ManagerInput::Rear(rear::Input::Offer { ticket, offer }),
            Command::Withdraw(flavour) => ManagerInput::Rear(rear::Input::Withdraw { ticket, flavour }),
            Command::Drain(on) => ManagerInput::Rear(rear::Input::Drain { ticket, on }),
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
                // The guarantees of a zone depend on its nodes' offers.
                let is_share = matches!(
                    verb,
                    OperatorCommand::Share { .. } | OperatorCommand::ShareAll { .. } | OperatorCommand::Lend { .. }
                );
                let offers = is_share.then(|| self.managers.discovery.offers_of_domain().cloned().collect());
                let known = CommandContext { uses: self.contracts_in_use(), offers: offers.unwrap_or_default() };
                ManagerInput::Federation(federation::Input::OperatorCommand { ticket, verb: Box::new(verb), known })
            }
            Command::Follow(command) => ManagerInput::Discovery(discovery::Input::PullCommand { ticket, command }),
            Command::Library(command) => {
                let credentials = self.managers.federation.own_domain().credentials().map(Box::new);
                ManagerInput::Library(Box::new(library::Input::Command { ticket, command, credentials }))
            }
            Command::Gateway { partner, report } => {
                ManagerInput::Federation(federation::Input::Gateway { ticket, partner, report })
            }
            Command::Govern(act) => {
                ManagerInput::Federation(federation::Input::FederationAction { ticket, act: Box::new(act) })
            }
        })
    }

    /// Returns the live contracts that this node has bought, with the partner's zone if it is known.
    fn contracts_in_use(&self) -> Vec<UsedContract> {
        let live = self.managers.contract.contracts().filter(|it| it.state.is_live() && it.role == Side::Consumer);
        live.map(|it| {
            let zone = self.managers.discovery.zone_of(&it.seller, it.flavour);
            UsedContract { seller: it.seller, zone: zone.and_then(|zone| zone.parse().ok()), contract: it.id }
        })
        .collect()
    }
}
