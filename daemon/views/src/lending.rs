//! The state of this machine as a provider.

use agent::Managers;
use daemon_schema::{Amounts, Guest, LendingStatus};
use kernel::{NodeId, Time};

use crate::providers::partner_names;

/// Returns the lending terms and the guests of this node, whose id is `me`.
pub fn status(managers: &Managers, now: Time, me: NodeId) -> LendingStatus {
    let names = partner_names(managers, now);
    let guest = |allocation: &rear::Allocation| {
        let leaving = allocation.guest.as_ref().and_then(|guest| guest.leaving);
        Guest {
            allocation: allocation.id,
            borrower: allocation.share().and_then(|share| names.get(&share.partner).cloned()),
            resources: Amounts(allocation.resources),
            notice: allocation.guest.as_ref().map(|guest| guest.notice),
            deadline: leaving.map(|notice| notice.deadline),
            cause: leaving.map(|notice| notice.cause.name().into()),
        }
    };
    let guests: Vec<_> = managers.rear.guests().map(guest).collect();
    let terms = managers.rear.lending();
    let closed = managers.rear.closed();
    let has_loan = || federation::loan_zone(&me).parse().is_ok_and(|zone| !managers.federation.loans(&zone).is_empty());
    LendingStatus {
        lent: terms.is_notice_chosen || !guests.is_empty() || has_loan() || has_hosted_guests(managers),
        notice: terms.notice,
        hours: terms.hours.as_ref().map(ToString::to_string),
        paused: terms.pause.is_some(),
        paused_until: terms.pause.and_then(|pause| pause.until),
        closed: closed.is_some(),
        resumes_at: closed.and_then(|closed| closed.until),
        withheld: Amounts(managers.rear.withheld()),
        guests,
    }
}

/// Returns whether other domains have used this machine. That is all an ordinary member knows of its supernode's loans.
fn has_hosted_guests(managers: &Managers) -> bool {
    let own: Vec<_> =
        managers.rear.flavours().filter(|flavour| !flavour.base.cpu.is_zero()).map(|flavour| flavour.id).collect();
    managers.rear.kept().any(|allocation| allocation.share().is_some())
        || managers
            .contract
            .contracts()
            .any(|contract| own.contains(&contract.flavour) && managers.contract.is_abroad(&contract.id))
}
