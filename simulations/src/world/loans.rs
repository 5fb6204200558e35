//! The operators of domains with free machines lend them to partners and end the loans, with the commands that the daemon uses.

use agent::{Command, CommandResponse};
use federation::{
    commands::{CommandResult, OperatorCommand},
    interconnect::Obstacle,
};
use kernel::Rng;

use super::{
    World,
    operators::{pick, zone_of},
    retries::{INVITED, PendingStep},
};
use crate::plan::NodeNo;

impl World {
    /// Lends a random machine to a random partner. If that has it already, the loan ends one time in three.
    pub(super) fn act_on_loans(&mut self, node: NodeNo, drawn: u64) {
        let mut rng = Rng::from_number(drawn);
        let provider = self.domain(node);
        let pairs = self.plan.partners.iter().flat_map(|&(one, other)| [(one, other), (other, one)]);
        let partners = pairs.filter(|(one, _)| *one == provider).map(|(_, other)| other);
        let Some(borrower) = pick(partners.collect(), &mut rng) else { return };
        let Some(machine) = pick(self.machines(provider).map(|node| self.id(node)).collect(), &mut rng) else { return };
        let Ok(zone) = federation::loan_zone(&machine).parse() else { return };
        let (Some(managers), Some(accepter)) = (self.managers(node), self.issuer(borrower)) else { return };
        let [from, to] = [provider, borrower].map(|domain| self.plan.domains[domain as usize].name.clone());
        if !managers.federation.loans(&zone).iter().any(|loan| loan.borrower == to && loan.has_joined) {
            let zone = zone_of(zone, [machine].into());
            let lend = OperatorCommand::Lend {
                zone,
                to: Some(to),
                limit: Vec::new(),
                ttl: INVITED,
                keeps_invitations: false,
                is_separate: false,
            };
            self.command(node, Command::Operate(lend), None);
            self.command(accepter, Command::Operate(OperatorCommand::Borrow(from)), None);
        } else if rng.below(3) == 0 {
            let end = OperatorCommand::EndLoan { zone, to: Some(to) };
            self.command(node, Command::Operate(end), Some(PendingStep::LoanEnded { node }));
        }
    }

    /// Ends the contracts that have outlasted a loan.
    pub(super) fn loan_ended(&mut self, node: NodeNo, response: CommandResponse) {
        let CommandResponse::Operated(CommandResult::Plan(left)) = response else { return };
        for obstacle in left {
            if let Obstacle::Contract { contract, .. } = obstacle {
                self.command(node, Command::Release(contract.0), None);
            }
        }
    }
}
